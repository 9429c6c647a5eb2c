//! The parts of an order's execution that only futures have: margin, reduction, settlement and amendment.
//!
//! [`MarketExecutor`] calls them where spot locks and pays balances. A failed check is a [`Rejection`] and
//! changes nothing.

use rust_decimal::Decimal;

use super::event::{Event, Execution, Fill, Trade};
use super::income::{COMMISSION, Income, REALIZED_PNL};
use super::margin::Margin;
use super::market_executor::{FEE_ASSET_PER_QUOTE, MarketExecutor};
use super::order::{ExpiryReason, Order, OrderType};
use super::plan::Plan;
use super::rejection::Rejection;
use super::{Amendment, FEE_ASSET, HOUSE, Product, filter};
use crate::amount::{mul, share};

/// The part of a fee that an account pays if it pays in BNB: 90 %, as at Binance.
const DISCOUNTED_PART: Decimal = Decimal::from_parts(9, 0, 0, false, 1);

impl MarketExecutor<'_> {
    /// Returns whether the account has enough margin for the order. An order that does not increase the used
    /// margin is always allowed. `planned_quote` is the value of its immediate trades, at which an order
    /// without a limit price counts.
    pub(super) fn affords(&self, order: &Order, planned_quote: Decimal) -> bool {
        if order.account == HOUSE || order.terms.reduce_only {
            return true;
        }

        let worth =
            if order.order_type.has_price() { mul(order.price, order.remaining()) } else { planned_quote };
        let elsewhere: Margin = self.others.values().map(|market| market.margin(&order.account, None)).sum();
        let before = elsewhere.and(&self.market.margin(&order.account, None));
        let after = elsewhere.and(&self.market.margin(&order.account, Some((order, worth))));

        let wallet = self.accounts[&order.account].wallet(&self.market.symbol.quote);
        after.initial() <= before.initial() || after.available(wallet) >= Decimal::ZERO
    }

    /// Cuts a reduce-only order to the quantity that it can still reduce. Returns false if that is zero. A
    /// stop with `closePosition` gets all of that quantity. Any other order stays as it is, and gives true.
    pub(super) fn cut_to_position(&self, order: &mut Order) -> bool {
        if !order.terms.reduce_only && !order.terms.close_position {
            return true;
        }

        // A resting exit must not keep a stop or a market order from closing the position. So these two can
        // take all of it, and other orders only the part that no other reduce-only order claims.
        let has_priority = order.algo_id.is_some() || order.order_type == OrderType::Market;
        let quantity_max =
            if has_priority { self.market.closable_by(order) } else { self.market.reducible_by(order) };
        order.quantity =
            if order.terms.close_position { quantity_max } else { order.quantity.min(quantity_max) };
        !order.quantity.is_zero()
    }

    /// Expires reduce-only orders that exceed the position, and the stops that depend on a closed one.
    pub(super) fn expire_excess_reductions(&mut self) {
        if self.market.product == Product::Spot {
            return;
        }
        for id in self.market.beyond_position() {
            self.expire(id, ExpiryReason::NothingToReduce);
        }
        self.expire_stops_without_position();
    }

    /// Applies a futures trade to the account's position, and books realized profit and commission.
    pub(super) fn settle_futures(&mut self, order: &Order, trade: &Trade, is_maker: bool) -> Fill {
        let positions = self.market.positions.entry(order.account.clone()).or_default();
        let realized = positions.trade(order, trade.price, trade.quantity);

        let account = self.accounts.get_mut(&order.account).expect("an order has an account");
        let profit_asset = account.modes.settlement_asset(&self.market.symbol.quote).to_owned();
        account.receive(&profit_asset, realized);
        account.note_position(&order.symbol);

        // A fee is paid in BNB only if the account has enough of it, and it does not round to zero there.
        let rate = if order.forced.is_some() {
            Decimal::ZERO
        } else {
            self.commission.rate(&order.account, is_maker)
        };
        let in_bnb = share(trade.quote, rate * DISCOUNTED_PART * FEE_ASSET_PER_QUOTE);
        let burns = account.modes.fee_burn && !in_bnb.is_zero() && account.of(FEE_ASSET).free >= in_bnb;
        let (commission_asset, commission) = if burns {
            (FEE_ASSET.to_owned(), in_bnb)
        } else {
            (profit_asset.clone(), share(trade.quote, rate))
        };
        account.withdraw(&commission_asset, commission);
        self.collect_fee(commission_asset.clone(), commission);

        let fill = Fill { commission, commission_asset, realized, ..Fill::of(order, trade, is_maker) };
        self.report_income(&fill, &profit_asset);
        fill
    }

    /// Reports the income of a fill. Both rows have the same transaction id, which is unique only within a
    /// type.
    fn report_income(&mut self, fill: &Fill, profit_asset: &str) {
        *self.report_ids += 1;
        let profit = (REALIZED_PNL, fill.realized, profit_asset);
        let commission = (COMMISSION, -fill.commission, fill.commission_asset.as_str());
        for (kind, amount, asset) in [profit, commission] {
            if amount.is_zero() {
                continue;
            }
            self.events.push(Event::Income(Box::new(Income {
                id: *self.report_ids,
                account: fill.account.clone(),
                symbol: Some(fill.symbol.clone()),
                kind: kind.into(),
                amount,
                asset: asset.into(),
                trade_id: Some(fill.trade_id),
                at_ms: self.at_ms,
            })));
        }
    }

    /// Changes the price and the quantity of a resting limit order. It keeps its ids and loses its priority.
    /// The order is cancelled instead if the new quantity is already filled, or if it is post-only and would
    /// trade.
    pub(super) fn modify(&mut self, id: u64, amendment: &Amendment) -> Result<(), Rejection> {
        let before = self.market.open[&id].clone();
        let Amendment { price, quantity, modify_id, .. } = *amendment;
        let order =
            Order { price, quantity, updated_ms: self.at_ms, working_ms: Some(self.at_ms), ..before.clone() };
        self.check_amendment(&before, &order, amendment)?;

        let is_filled = quantity <= order.executed;
        let plan = if is_filled { Plan::default() } else { Plan::of(&order, self.market) };
        if is_filled || (order.only_makes() && !plan.steps.is_empty()) {
            // A futures cancel has no client id of its own.
            self.cancel(&[id], "");
            return Ok(());
        }

        if order.terms.reduce_only && order.remaining() > self.market.reducible_by(&order) {
            return Err(Rejection::NothingToReduce);
        }
        if !self.affords(&order, plan.quote) {
            return Err(Rejection::InsufficientMargin);
        }

        // The order leaves the book and executes like a new one: it can trade at once, and its rest joins the
        // end of its price level.
        self.market.book.remove(&before);
        self.market.admit(order.clone());
        self.report(order, Execution::Amendment, |report| report.modify_id = modify_id);
        self.execute_plan(id, plan);
        self.trigger();
        Ok(())
    }

    /// Checks that an amendment is allowed and passes the filters. `before` is the resting order, and `order`
    /// is its amended form.
    fn check_amendment(&self, before: &Order, order: &Order, amendment: &Amendment) -> Result<(), Rejection> {
        if before.order_type != OrderType::Limit || before.side != amendment.side {
            return Err(Rejection::NotAmendable);
        }
        if amendment.reduce_only && !before.terms.reduce_only {
            return Err(Rejection::NotReduceOnly);
        }
        if (before.price, before.quantity) == (order.price, order.quantity) {
            return Err(Rejection::NoChange);
        }

        // In one-way mode, the minimum notional is waived only if the amendment itself has `reduceOnly`.
        let mut new = order.as_new();
        new.terms.reduce_only &= amendment.reduce_only || !new.terms.position_side.is_both();
        self.check_market_and_mode(&new)?;
        filter::check_amounts(&new, self.market, self.at_ms)
    }
}
