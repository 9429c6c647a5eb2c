//! The plan of one pass of a flatten: which market orders close the positions of an account, which positions must wait, and which
//! remain as *rests*. Nothing here does I/O or reads a clock.
//!
//! A closing order must never reverse a position, or sell *holdings*: coins that are in no position. A futures exchange enforces that,
//! so there its own positions decide. On Spot nothing does, so the log decides, once it agrees with the exchange's balance.

use std::collections::{BTreeMap, BTreeSet};

use domain::limits::FLATTEN_ROUNDS_MAX;
use domain::orders::command::Close;
use domain::orders::id::OrderId;
use domain::orders::order::{Order, TermAndTime};
use domain::orders::report::Text;
use domain::orders::{PositionSide, Side};
use domain::trading::flatten::{Rest, RestKind};
use domain::trading::futures::PositionName;
use domain::trading::venue::{Instrument, Market};
use domain::trading::{BlockCause, PositionKey, Subject, Total, TradingBlock};
use domain::{AccountId, Asset, Decimal, State, StrategyId, Symbol};
use venue::Holdings;

use super::inquiry::needs_operator;
use crate::limits::{CLOSING_ORDERS_PER_PASS, CLOSING_PARTS_MAX};
use crate::rules::Rules;

const UNOWNED: &str = "no strategy has the position";

/// The log and the exchange, as one pass sees them.
pub(super) struct Pass<'a> {
    pub(super) state: &'a State,
    pub(super) present: TermAndTime,
    pub(super) subject: &'a Subject,
    pub(super) account: &'a AccountId,
    pub(super) holdings: &'a Holdings,
    pub(super) rules: &'a Rules,
    /// See [`awaited_orders`].
    pub(super) awaited: BTreeMap<Symbol, OrderId>,
    /// Positions on which the exchange has disagreed for longer than its read lag, each with its quantity in the log.
    pub(super) settled: BTreeMap<PositionKey, Total>,
    /// Positions whose last round is too recent for another.
    pub(super) pausing: BTreeSet<PositionKey>,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) orders: Vec<Close>,
    pub(super) rests: Vec<Rest>,
    /// The first reason why the flatten cannot end yet.
    pub(super) waits_for: Option<String>,
    /// Positions on which the exchange and the log disagree, each with its quantity in the log.
    pub(super) doubted: BTreeMap<PositionKey, Total>,
}

/// Reason why a pass sends no order for a position.
enum Hindrance {
    /// A later pass may.
    Wait(String),
    /// The position remains.
    Rest(String),
}

impl Pass<'_> {
    pub(super) fn plan(&self, market: Market) -> Plan {
        let mut plan = Plan::default();
        match market {
            Market::Spot => self.plan_sales(&mut plan),
            Market::Linear => self.plan_reductions(&mut plan),
        }

        // An open order can still make a position. One in a halted symbol cannot, and could not be canceled either.
        let mut awaited = self.awaited.iter().filter(|(symbol, _)| self.halt(symbol).is_none());
        plan.waits_for = awaited.next().map(|(symbol, order)| awaiting(symbol, *order)).or(plan.waits_for);
        plan
    }

    /// Plans a reducing order for each side that the exchange shows.
    fn plan_reductions(&self, plan: &mut Plan) {
        let logged = self.logged_positions().map(|key| (key.symbol, key.position_side));
        let names: BTreeSet<PositionName> = logged.chain(self.holdings.positions.keys().cloned()).collect();

        for name in names {
            let (symbol, side) = &name;
            let shown = self.holdings.positions.get(&name).map_or(Total::ZERO, |shown| shown.quantity.into());
            match self.state.position_to_flatten(self.subject, self.account, symbol, *side) {
                Some(key) => {
                    let orders = self.reduce(&key, shown, plan);
                    plan.add(symbol, *side, shown, orders);
                }
                None if is_in_scope(self.subject, symbol, None) => {
                    plan.add(symbol, *side, shown, rest(UNOWNED))
                }
                None => {}
            }
        }
    }

    /// Returns the orders that close a futures position, of which the exchange shows this quantity.
    fn reduce(&self, key: &PositionKey, shown: Total, plan: &mut Plan) -> Result<Vec<Close>, Hindrance> {
        let logged = self.state.trading().account_position(self.account, &key.symbol, key.position_side);
        let instrument = self.check_symbol(&key.symbol)?;

        // While the query may lag, only the part on which both agree is closed. An order for more would be refused.
        let mut quantity = shown;
        if shown != logged && !self.has_lasted(key, logged, plan) {
            quantity = shown.clamp(logged.min(Total::ZERO), logged.max(Total::ZERO));
            if quantity.is_zero() {
                return wait(format!("the exchange shows {shown} in {}, and the log {logged}", key.symbol));
            }
        }
        if quantity.is_zero() {
            return Ok(Vec::new());
        }

        let side = if quantity > Total::ZERO { Side::Sell } else { Side::Buy };
        let parts = self.parts(&key.symbol, instrument, quantity.decimal().absolute())?;
        self.next_round(key, side, parts)
    }

    /// Plans a sale for each long position of a strategy. They share the free balances.
    fn plan_sales(&self, plan: &mut Plan) {
        let trading = self.state.trading();
        let mut free = self.holdings.free.clone();
        for key in self.logged_positions() {
            let orders = self.sell(&key, &mut free, plan);
            plan.add(&key.symbol, key.position_side, trading.quantity(&key), orders);
        }

        for key in trading.counters.positions.keys() {
            let is_unowned = key.account == *self.account && key.holder.strategy().is_none();
            let quantity = trading.quantity(key);
            if is_unowned && quantity > Total::ZERO && is_in_scope(self.subject, &key.symbol, None) {
                plan.add(&key.symbol, key.position_side, quantity, rest(UNOWNED));
            }
        }
    }

    /// Returns the orders that sell a Spot position, and takes their quantity from the `free` balances.
    fn sell(
        &self,
        key: &PositionKey,
        free: &mut BTreeMap<Asset, Decimal>,
        plan: &mut Plan,
    ) -> Result<Vec<Close>, Hindrance> {
        let logged = self.state.trading().quantity(key);
        let instrument = self.check_symbol(&key.symbol)?;
        if logged < Total::ZERO {
            return rest("the position is short, and on Spot a flatten only sells");
        }

        let wanted = self.state.flattenable(key).decimal();
        if !wanted.is_positive() {
            return rest("open or unassigned sales, or trades in another symbol, cover the position");
        }
        self.sale_parts(key, instrument, wanted)?;

        // A balance that differs can mean a sale that the log lacks. One that is not free can be from before the cancels.
        let base = &instrument.base;
        let available = free.entry(base.clone()).or_default();
        if (!self.is_balance_as_logged(base) || *available < wanted) && !self.has_lasted(key, logged, plan) {
            return wait(format!(
                "the balance of {base} does not confirm the position in {} yet",
                key.symbol
            ));
        }

        let Ok(parts) = self.sale_parts(key, instrument, wanted.min(*available)) else {
            return rest(format!("only {} {base} are free", Total::from(*available)));
        };
        let orders = self.next_round(key, Side::Sell, parts)?;
        *available = orders.iter().fold(*available, |left, order| left.saturating_minus(order.quantity));
        Ok(orders)
    }

    /// Returns the positions of the account that the log has for strategies in the scope.
    fn logged_positions(&self) -> impl Iterator<Item = PositionKey> {
        self.state.positions_to_flatten(self.subject).into_iter().filter(|key| key.account == *self.account)
    }

    /// Returns the instrument of a symbol whose positions can be judged now.
    fn check_symbol(&self, symbol: &Symbol) -> Result<&Instrument, Hindrance> {
        let Some(instrument) = self.state.trading().configuration.instrument_of(self.account, symbol) else {
            return rest("the desk does not have the symbol");
        };
        if let Some(block) = self.halt(symbol) {
            return rest(block.to_string());
        }

        match self.awaited.get(symbol) {
            Some(order) => wait(awaiting(symbol, *order)),
            None => Ok(instrument),
        }
    }

    /// Returns the block of a symbol that the exchange has halted or removed.
    fn halt(&self, symbol: &Symbol) -> Option<&TradingBlock> {
        let block = self.state.trading().reconciled.blocks.get(self.account)?.symbols.get(symbol)?;
        matches!(block.cause, BlockCause::Halted | BlockCause::UnknownSymbol).then_some(block)
    }

    /// Notes that the exchange disagrees about a position. Returns whether it has done so for longer than its read lag.
    fn has_lasted(&self, key: &PositionKey, logged: Total, plan: &mut Plan) -> bool {
        plan.doubted.insert(key.clone(), logged);
        self.settled.get(key) == Some(&logged)
    }

    /// Returns whether the exchange shows the expected balance. One with a finding does not count: that can be an unseen sale.
    fn is_balance_as_logged(&self, asset: &Asset) -> bool {
        let expected =
            self.state.trading().balances.get(self.account).map(|logged| logged.of(asset).expected());
        expected == self.holdings.balances.get(asset).map(|actual| Total::from(*actual))
    }

    /// Splits a sale into orders. Unlike a reducing order of futures, it must reach the minimum notional.
    fn sale_parts(
        &self,
        key: &PositionKey,
        instrument: &Instrument,
        quantity: Decimal,
    ) -> Result<Vec<Decimal>, Hindrance> {
        let parts = self.parts(&key.symbol, instrument, quantity)?;

        let minimum = self.listed(&key.symbol, instrument).notional_min;
        let price = self.state.trading().market_price(
            self.account,
            &key.symbol,
            self.state.wall_ms().unwrap_or_default(),
        );
        if price.is_some_and(|price| instrument.valuation(price).notional(parts[0]) < minimum.into()) {
            return rest(format!("below the minimum order of {minimum} {}", instrument.quote));
        }
        Ok(parts)
    }

    /// Splits a quantity into market orders that the exchange accepts. There is at least one.
    fn parts(
        &self,
        symbol: &Symbol,
        instrument: &Instrument,
        quantity: Decimal,
    ) -> Result<Vec<Decimal>, Hindrance> {
        let Instrument { step, quantity_min, quantity_max, .. } = *self.listed(symbol, instrument);
        let market_max = self.rules.get(symbol).and_then(|rules| rules.as_ref()?.market_quantity_max);
        let largest = market_max.map_or(quantity_max, |market_max| market_max.min(quantity_max));

        let parts = split(quantity, step, largest);
        if parts.first().is_none_or(|smallest| *smallest < quantity_min) {
            return rest(format!(
                "below the minimum order of {} {}",
                quantity_min.max(step),
                instrument.base
            ));
        }
        Ok(parts)
    }

    /// Returns the exchange's rules of a symbol, or else those of the `desk`. A coarser step in the desk must not leave a rest.
    fn listed<'a>(&'a self, symbol: &Symbol, desk: &'a Instrument) -> &'a Instrument {
        self.rules.get(symbol).and_then(|rules| rules.as_ref()?.instrument.as_ref()).unwrap_or(desk)
    }

    /// Returns the orders of a position's next round, if it has one left and may begin it now.
    fn next_round(
        &self,
        key: &PositionKey,
        side: Side,
        parts: Vec<Decimal>,
    ) -> Result<Vec<Close>, Hindrance> {
        let mass_cancel = self.state.trading().switches.mass_cancels.get(self.subject);
        let rounds =
            mass_cancel.and_then(|mass_cancel| mass_cancel.flatten.as_ref()?.rounds.get(key).copied());
        let round = rounds.unwrap_or(0) + 1;
        if round > FLATTEN_ROUNDS_MAX {
            return rest(format!("still open after {FLATTEN_ROUNDS_MAX} rounds{}", self.last_failure(key)));
        }
        if self.pausing.contains(key) {
            return wait(format!(
                "{} is still open after round {}{}",
                key.symbol,
                round - 1,
                self.last_failure(key)
            ));
        }
        if let Some(reason) = self.state.reasons_against_closing(self.subject, key, self.present).first() {
            return wait(format!("{}: {reason}", key.symbol));
        }

        let close = |quantity| Close {
            subject: self.subject.clone(),
            position: key.clone(),
            side,
            quantity,
            round,
            wall_ms: None,
        };
        Ok(parts.into_iter().map(close).collect())
    }

    /// Describes the exchange's refusal of a position's last closing order, after a colon. Empty if there was none.
    fn last_failure(&self, key: &PositionKey) -> String {
        let last =
            self.state.orders().iter().rev().find(|order| order.is_closing && order.position_key() == *key);
        match last.and_then(|order| order.venue.refused.as_ref()) {
            Some(rejection) => format!(": {} ({})", rejection.message, rejection.code),
            None => String::new(),
        }
    }
}

impl Plan {
    /// Adds the decision about a position of this quantity.
    fn add(
        &mut self,
        symbol: &Symbol,
        position_side: PositionSide,
        quantity: Total,
        orders: Result<Vec<Close>, Hindrance>,
    ) {
        match orders {
            // The next pass takes the positions for which this one has no room.
            Ok(orders) if self.orders.len() < CLOSING_ORDERS_PER_PASS => self.orders.extend(orders),
            Ok(_) => {}
            Err(Hindrance::Wait(reason)) => _ = self.waits_for.get_or_insert(reason),
            Err(Hindrance::Rest(_)) if quantity.is_zero() => {}
            Err(Hindrance::Rest(cause)) => {
                self.rests.push(Rest {
                    symbol: symbol.clone(),
                    position_side,
                    quantity,
                    cause: Text::new(&cause),
                    kind: RestKind::Final,
                });
            }
        }
    }
}

/// Returns an order for each symbol whose position can still change, or is not complete in the log: one that the kill switch must
/// cancel, a closing order that is open, or one that lacks fills.
pub(super) fn awaited_orders(
    state: &State,
    subject: &Subject,
    account: &AccountId,
) -> BTreeMap<Symbol, OrderId> {
    let orders = state.orders();
    let is_closing = |order: &Order| order.is_closing && order.end_at_venue().is_none();
    let lacks_fills = |order: &Order| order.flags().fills_pending && !needs_operator(order);

    let resting = orders.symbols_in_use(account).flat_map(|(symbol, _)| orders.resting(account, symbol));
    let unfinished = orders.pending(account).chain(resting).filter(|order| {
        (is_closing(order) || lacks_fills(order)) && is_in_scope(subject, order.symbol(), order.strategy())
    });

    let open = state
        .trading()
        .switches
        .mass_cancels
        .get(subject)
        .and_then(|mass_cancel| mass_cancel.open.get(account));
    let uncanceled = open.into_iter().flatten().filter_map(|id| orders.get(*id));

    // An order that the exchange has forgotten needs an operator, and must not keep a position open.
    uncanceled
        .chain(unfinished)
        .filter(|order| !order.flags().forgotten)
        .map(|order| (order.symbol().clone(), order.id))
        .collect()
}

/// Returns whether a kill switch covers a position, given that it covers the account.
fn is_in_scope(subject: &Subject, symbol: &Symbol, holder: Option<&StrategyId>) -> bool {
    match subject {
        Subject::All | Subject::Venue(_) | Subject::Account(_) => true,
        Subject::Strategy(strategy) => holder == Some(strategy),
        Subject::Symbol(covered) => covered == symbol,
        Subject::Trader(_) => false,
    }
}

/// Splits a quantity into as few multiples of `step` as possible, none above `largest`, the smallest first. They are nearly equal, so
/// that no remainder falls below the minimum order.
fn split(quantity: Decimal, step: Decimal, largest: Decimal) -> Vec<Decimal> {
    let largest = largest.rounded_down_to(step);
    let mut left = quantity.rounded_down_to(step);
    let suffices = |count: &u64| largest.times(Decimal::from(*count)).is_none_or(|room| room >= left);
    let count = (1..CLOSING_PARTS_MAX as u64).find(suffices).unwrap_or(CLOSING_PARTS_MAX as u64);

    let mut parts = Vec::new();
    for remaining in (1..=count).rev() {
        let part =
            left.divided_by(Decimal::from(remaining)).unwrap_or_default().rounded_down_to(step).min(largest);
        if part.is_positive() {
            parts.push(part);
            left = left.saturating_minus(part);
        }
    }
    parts
}

fn awaiting(symbol: &Symbol, order: OrderId) -> String {
    format!("order {order} in {symbol} is open, unknown, or lacks fills")
}

fn wait<T>(reason: String) -> Result<T, Hindrance> {
    Err(Hindrance::Wait(reason))
}

fn rest<T>(cause: impl Into<String>) -> Result<T, Hindrance> {
    Err(Hindrance::Rest(cause.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(quantity: &str, step: &str, largest: &str) -> Vec<String> {
        let parts = split(quantity.parse().unwrap(), step.parse().unwrap(), largest.parse().unwrap());
        parts.into_iter().map(|part| Total::from(part).to_string()).collect()
    }

    #[test]
    fn quantity_is_split_into_even_parts() {
        assert_eq!(parts("125", "0.001", "125"), ["125"]);
        assert_eq!(parts("125.001", "0.001", "125"), ["62.5", "62.501"]);
        assert_eq!(parts("29.9", "1", "10.5"), ["9", "10", "10"]);
        assert!(parts("0.0009", "0.001", "125").is_empty());
    }

    #[test]
    fn one_round_has_limited_parts() {
        assert_eq!(parts("1000", "1", "2"), ["2"; CLOSING_PARTS_MAX]);
    }
}
