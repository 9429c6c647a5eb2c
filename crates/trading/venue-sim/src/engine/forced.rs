//! Forced orders: the exchange closes a position by liquidation, auto-deleveraging (ADL) or settlement.
//!
//! The market maker takes the other side at one price, outside the order book and without commission. A
//! liquidation first expires the account's orders in the contract, and afterwards charges a fee from the
//! margin that is left. If the loss exceeds the margin, the insurance fund pays the difference instead.

use rust_decimal::Decimal;

use super::account::HOUSE;
use super::algo::AlgoStatus;
use super::event::{Cause, Trade};
use super::income::{INSURANCE_CLEAR, NewIncome};
use super::market_executor::MarketExecutor;
use super::order::{ExpiryReason, NewOrder, Order, Side, Terms, TimeInForce};
use super::rejection::Rejection;
use super::{Engine, Margin, PositionSide};
use crate::amount::{add, mul, share, sub};
use crate::wire_enum::words;

/// The fee of a liquidation as a part of its notional: 1.25 %, as for BTCUSDT at Binance.
pub const LIQUIDATION_FEE_RATE: Decimal = Decimal::from_parts(125, 0, 0, false, 4);

words! {
    /// The reason for a forced order.
    Forced {
        Liquidation = "liquidation",
        Adl = "adl",
        Settlement = "settlement",
    }
}

impl Forced {
    /// Returns the client order id of a forced order. Clients recognise the kind by its prefix.
    fn client_order_id(self, order_id: u64) -> String {
        match self {
            Forced::Liquidation => format!("autoclose-{order_id}"),
            Forced::Adl => "adl_autoclose".into(),
            Forced::Settlement => format!("settlement_autoclose-{order_id}"),
        }
    }
}

/// The closing of a position by the exchange.
#[derive(Clone, Debug)]
pub struct ForcedClose {
    pub kind: Forced,
    pub account: String,
    pub symbol: String,
    pub position_side: PositionSide,
    /// Above zero, and at most the size of the position.
    pub quantity: Decimal,
    pub price: Decimal,
}

impl Engine {
    /// Liquidates every position whose balance has fallen to its maintenance margin.
    pub(super) fn liquidate_uncovered(&mut self, at_ms: i64) {
        let accounts = self.accounts.keys().filter(|account| *account != HOUSE);
        let uncovered: Vec<ForcedClose> =
            accounts.flat_map(|account| self.due_liquidations(account)).collect();
        for close in uncovered {
            self.force(at_ms, &close).expect("the position is open");
        }
    }

    /// Returns the liquidations that an account needs. Its cross positions share one balance, so all are
    /// liquidated together. An isolated position has its own.
    fn due_liquidations(&self, account: &str) -> Vec<ForcedClose> {
        let margin = self.margin_of_positions(account);
        let is_cross_uncovered = margin.cross_balance(self.wallet(account)) <= margin.cross_maintenance;

        let mut closes = Vec::new();
        for symbol in self.accounts[account].contracts() {
            let market = &self.markets[symbol];
            let positions = market.positions_of(account);
            let price = market.mark_price();
            for (position_side, position) in positions.open() {
                let is_uncovered = if positions.is_isolated() {
                    positions.isolated_surplus(position_side, price) <= Decimal::ZERO
                } else {
                    is_cross_uncovered
                };
                if is_uncovered {
                    closes.push(ForcedClose {
                        kind: Forced::Liquidation,
                        account: account.into(),
                        symbol: symbol.clone(),
                        position_side,
                        quantity: position.quantity.abs(),
                        price,
                    });
                }
            }
        }
        closes
    }

    /// Returns the margin of all positions of an account at the mark prices, without its open orders.
    fn margin_of_positions(&self, account: &str) -> Margin {
        let markets = self.accounts[account].contracts().iter().map(|symbol| &self.markets[symbol]);
        markets.map(|market| Margin::of_all(&market.positions_of(account), market.mark_price())).sum()
    }

    /// Closes a position or a part of it by a forced order, and returns the id of that order. After a
    /// liquidation it also books the fee, or the payment of the insurance fund.
    pub(super) fn force(&mut self, at_ms: i64, close: &ForcedClose) -> Result<u64, Rejection> {
        let ForcedClose { account, symbol, position_side, quantity, .. } = close;
        let positions = self.market_mut(symbol)?.positions_of(account);
        let before = *positions.of(*position_side);
        if *quantity <= Decimal::ZERO || *quantity > before.quantity.abs() {
            return Err(Rejection::NothingToReduce);
        }

        let side = if before.quantity > Decimal::ZERO { Side::Sell } else { Side::Buy };
        let order_id = self.execute_on(symbol, at_ms, |executor| executor.force(close, side))?;
        self.emit_account_events(at_ms, Cause::Order);
        if close.kind != Forced::Liquidation {
            return Ok(order_id);
        }

        // An isolated position has only its share of the isolated wallet, with the profit or loss of this
        // close.
        let margin_left = if positions.is_isolated() {
            let after = *self.markets[symbol].positions_of(account).of(*position_side);
            add(before.part_of(before.isolated_wallet, *quantity), sub(after.realized, before.realized))
        } else {
            self.margin_of_positions(account).cross_balance(self.wallet(account))
        };

        // If the loss exceeds the margin, `margin_left` and so the fee are negative: the insurance fund pays
        // the account.
        let fee = share(mul(close.price, *quantity), LIQUIDATION_FEE_RATE).min(margin_left);
        if !fee.is_zero() {
            self.pay_income(at_ms, NewIncome::new(account, Some(symbol), INSURANCE_CLEAR, -fee))?;
        }
        Ok(order_id)
    }
}

impl MarketExecutor<'_> {
    /// Places the forced order on `side` and fills it against the market maker at once. Returns its id.
    fn force(&mut self, close: &ForcedClose, side: Side) -> u64 {
        let ForcedClose { kind, position_side, price, quantity, .. } = *close;
        if kind == Forced::Liquidation {
            for id in self.market.order_ids_of(&close.account) {
                self.expire(id, ExpiryReason::Liquidation);
            }
            self.close_algos(&close.account, AlgoStatus::Expired);
        }

        let id = self.market.next_order_id();
        let new = NewOrder {
            account: close.account.clone(),
            client_order_id: kind.client_order_id(id),
            time_in_force: TimeInForce::Ioc,
            terms: Terms { reduce_only: true, position_side, ..Terms::default() },
            ..NewOrder::of_house(&close.symbol, side, price, quantity)
        };
        let order = Order { forced: Some(kind), ..Order::new(id, new, self.at_ms) };
        // The counterpart is the market maker's opposite order. `true`: the forced order is active at once.
        let counter_id = self.admit_counterpart(&order, quantity);
        self.admit(order, true);

        // Both sides are settled, but the trade is not published: it does not move the last price. The flag
        // is whether the side is the maker.
        let trade = Trade {
            id: self.market.next_trade_id(),
            symbol: close.symbol.clone(),
            price,
            quantity,
            quote: self.market.amount(price, quantity),
            at_ms: self.at_ms,
            is_buyer_maker: side == Side::Sell,
        };
        self.settle(id, &trade, false);
        self.settle(counter_id, &trade, true);
        self.expire_excess_reductions();
        id
    }
}
