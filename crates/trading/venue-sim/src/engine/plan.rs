//! Plans the trades of a taker order against the book, before anything changes.
//!
//! The engine plans each new order, and each stop when it triggers. It needs the plan to reject an order as a
//! whole: post-only, fill-or-kill, or without enough balance. Planning cannot fail: without a match the plan
//! is empty.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use rust_decimal::Decimal;

use super::account::HOUSE;
use super::market::Market;
use super::order::{Order, SelfTradePrevention, Side};
use super::position::PositionSide;
use crate::amount::{add, lots, sub};

/// One step of a taker order through the book.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Step {
    Trade {
        maker: u64,
        price: Decimal,
        quantity: Decimal,
    },
    /// The order met another one of its own account.
    Prevent {
        maker: u64,
        price: Decimal,
        mode: SelfTradePrevention,
    },
    /// The order met another one of its own account, and both lose this quantity.
    Decrement {
        maker: u64,
        price: Decimal,
        quantity: Decimal,
    },
}

/// The steps of a taker order, with their totals.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub(crate) steps: Vec<Step>,
    /// Traded quantity, in the base asset.
    pub(crate) quantity: Decimal,
    /// Traded amount, in the quote asset.
    pub(crate) quote: Decimal,
    /// Quantity that expires because the order meets its own account, in the base asset.
    pub(crate) prevented: Decimal,
    /// The value of the decremented quantity, in the quote asset.
    decremented_quote: Decimal,
    /// The quantity that each position of a maker account trades in this plan.
    makers: BTreeMap<(String, PositionSide), Decimal>,
}

impl Plan {
    /// Plans what `order` does at once, in price-time priority.
    pub(crate) fn of(order: &Order, market: &Market) -> Plan {
        let mut plan = Plan::default();
        for (price, ids) in market.book.levels(order.side.other()) {
            if order.order_type.has_price() && !crosses(order, price) {
                break;
            }
            for maker in ids {
                let wanted = plan.wanted(order, price, market.symbol.lot.step);
                if wanted.is_zero() || plan.plan_against(order, market, *maker, price, wanted).is_break() {
                    return plan;
                }
            }
        }
        plan
    }

    /// Returns the quantity still wanted at a price, in the base asset.
    fn wanted(&self, order: &Order, price: Decimal, step: Decimal) -> Decimal {
        if order.quote_quantity.is_zero() {
            sub(order.remaining(), add(self.quantity, self.prevented))
        } else {
            lots(sub(order.quote_quantity, add(self.quote, self.decremented_quote)), price, step)
        }
    }

    /// Plans what the taker `order` does with one maker order, for at most `wanted`: a trade, or the
    /// prevention of a self-trade. Breaks if the taker expires, so that no further step is possible.
    fn plan_against(
        &mut self,
        order: &Order,
        market: &Market,
        maker: u64,
        price: Decimal,
        wanted: Decimal,
    ) -> ControlFlow<()> {
        let maker = &market.open[&maker];
        let mode = order.self_trade_prevention;

        // The market maker is exempt from self-trade prevention: it takes its own quotes to move the last
        // price.
        let is_own = maker.account == order.account && order.account != HOUSE;
        if is_own && mode == SelfTradePrevention::Decrement {
            let quantity = wanted.min(maker.remaining());
            self.steps.push(Step::Decrement { maker: maker.id, price, quantity });
            self.prevented = add(self.prevented, quantity);
            self.decremented_quote = add(self.decremented_quote, market.amount(price, quantity));
            return ControlFlow::Continue(());
        }
        if is_own && mode != SelfTradePrevention::None {
            self.steps.push(Step::Prevent { maker: maker.id, price, mode });
            if mode == SelfTradePrevention::ExpireMaker {
                return ControlFlow::Continue(());
            }
            // With the other modes the taker expires, with all that it still wanted.
            self.prevented = wanted;
            return ControlFlow::Break(());
        }

        // A reduce-only maker offers nothing once earlier steps have closed its position.
        let quantity = wanted.min(self.offered(maker, market));
        if quantity.is_zero() {
            return ControlFlow::Continue(());
        }

        let traded = self.makers.entry((maker.account.clone(), maker.terms.position_side)).or_default();
        *traded = add(*traded, quantity);
        self.steps.push(Step::Trade { maker: maker.id, price, quantity });
        self.quantity = add(self.quantity, quantity);
        self.quote = add(self.quote, market.amount(price, quantity));
        ControlFlow::Continue(())
    }

    /// Returns the quantity that a maker order can trade. A reduce-only order is limited to what the plan
    /// leaves of its position.
    fn offered(&self, maker: &Order, market: &Market) -> Decimal {
        if !maker.terms.reduce_only {
            return maker.remaining();
        }
        let traded =
            self.makers.get(&(maker.account.clone(), maker.terms.position_side)).copied().unwrap_or_default();
        let left = sub(market.closable_by(maker), traded);
        maker.remaining().min(left.max(Decimal::ZERO))
    }
}

/// Returns whether the order's limit price allows a trade at `price`.
fn crosses(order: &Order, price: Decimal) -> bool {
    match order.side {
        Side::Buy => price <= order.price,
        Side::Sell => price >= order.price,
    }
}
