//! The plan of one pass of a flatten: which market orders close the positions of an account, which positions
//! must wait, and which remain as residuals. Nothing here does I/O or reads a clock.
//!
//! A closing order must never reverse a position, or sell holdings. A futures exchange enforces that, so
//! there its own positions decide. On Spot nothing does, so the log decides, once it agrees with the
//! exchange's balance.
//!
//! A flatten repeats its passes until nothing is left to do, and gives each position a limited number of
//! rounds of closing orders.

use std::collections::{BTreeMap, BTreeSet};

use domain::desk::kill_switch;
use domain::limits::FLATTEN_ROUNDS_MAX;
use domain::orders::command::{Close, StopStep};
use domain::orders::id::OrderId;
use domain::orders::order::{Order, TermAndTime};
use domain::orders::report::Text;
use domain::orders::{PositionSide, Side};
use domain::trading::flatten::{Residual, ResidualKind};
use domain::trading::futures::PositionName;
use domain::trading::venue::{Instrument, Market};
use domain::trading::{BlockCause, PositionKey, Subject, Total, TradingBlock};
use domain::{AccountId, Asset, Decimal, State, StrategyId, Symbol};
use venue::{Holdings, RowSubject, UnreadableRow};

use crate::limits::{CLOSING_ORDERS_PER_PASS, CLOSING_PARTS_MAX};
use crate::reconciler::needs_operator;
use crate::rules::Rules;

/// The log keeps only this text, and that of [`dust`]. Readers tell the two causes by their first words.
pub(super) const UNOWNED: &str = "no strategy has the position";

/// The log and the exchange, as one pass sees them.
pub(super) struct Pass<'a> {
    pub(super) state: &'a State,
    pub(super) present: TermAndTime,
    pub(super) subject: &'a Subject,
    pub(super) account: &'a AccountId,
    pub(super) holdings: &'a Holdings,
    pub(super) rules: &'a Rules,
    pub(super) read_lag_ms: u64,
    /// Whether the flatten has ended on the account, so that only its residuals are left to close.
    pub(super) has_ended: bool,
    /// See [`awaited_orders`].
    pub(super) awaited: BTreeMap<Symbol, OrderId>,
    /// Positions on which the exchange has disagreed for longer than its read lag, each with its quantity in
    /// the log.
    pub(super) settled: BTreeMap<PositionKey, Total>,
    /// Positions whose last round is too recent for another.
    pub(super) pausing: BTreeSet<PositionKey>,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) orders: Vec<Close>,
    /// Orders for futures positions that have used up their rounds. The flatten does not wait for them.
    pub(super) retries: Vec<Close>,
    pub(super) stop_steps: BTreeMap<OrderId, StopStep>,
    pub(super) residuals: Vec<Residual>,
    /// The symbols of those residuals that are left because of a halt.
    pub(super) halted: BTreeSet<Symbol>,
    /// The first reason why the flatten cannot end yet.
    pub(super) waits_for: Option<String>,
    /// Positions on which the exchange and the log disagree, each with its quantity in the log.
    pub(super) doubted: BTreeMap<PositionKey, Total>,
}

/// Reason why a pass sends no order for a position.
pub(super) enum SkipReason {
    /// A later pass may.
    Wait(String),
    /// The position remains.
    Residual(String, ResidualKind),
}

impl Pass<'_> {
    /// Returns the orders to send in this pass, the positions that remain, and the reason why the flatten
    /// cannot end yet.
    pub(super) fn plan(&self, market: Market) -> Plan {
        let mut plan = Plan::default();
        match market {
            Market::Spot => self.plan_sales(&mut plan),
            Market::Linear => self.plan_reductions(&mut plan),
        }

        // An open order can still make a position. One in a halted symbol can be filled as soon as the halt
        // ends, before its cancel arrives. Only a removed symbol never trades again.
        let is_blocked_as = |symbol: &Symbol, cause| self.halt(symbol).is_some_and(|it| it.cause == cause);
        let mut awaited = self.awaited.iter().filter(|it| !is_blocked_as(it.0, BlockCause::UnknownSymbol));
        plan.waits_for = awaited.next().map(|(symbol, order)| awaiting(symbol, *order)).or(plan.waits_for);

        let left = plan.residuals.iter().map(|residual| residual.symbol.clone());
        plan.halted = left.filter(|symbol| is_blocked_as(symbol, BlockCause::Halted)).collect();

        // Retries that overlap could keep the flatten from ever ending.
        let mut awaited = self.awaited.values().filter_map(|id| self.state.orders().get(*id));
        if !self.has_ended && awaited.any(|order| order.is_closing) {
            plan.retries.clear();
        }
        plan
    }

    /// Plans a reducing order for each side that the exchange shows.
    fn plan_reductions(&self, plan: &mut Plan) {
        let logged = self.logged_positions().map(|key| (key.symbol, key.position_side));
        let names: BTreeSet<PositionName> = logged.chain(self.holdings.positions.keys().cloned()).collect();

        for name in names {
            let (symbol, side) = &name;
            let shown = self.shown_quantity(&name);

            // Without a key, no strategy in the scope has the position. It is then a residual if the scope
            // covers its symbol.
            match kill_switch::position_to_flatten(
                self.state.desk(),
                self.subject,
                self.account,
                symbol,
                *side,
            ) {
                Some(key) => {
                    let orders = self.reduce(&key, shown, plan);
                    plan.add(symbol, *side, shown, orders);
                }
                None if is_in_scope(self.subject, symbol, None) => {
                    plan.add(symbol, *side, shown, residual(UNOWNED))
                }
                None => {}
            }
        }

        // The flatten must not call a position closed that the exchange may still have.
        let is_covered = |row: &&UnreadableRow| match &row.subject {
            RowSubject::Position(Some(symbol)) => self.covers(symbol),
            RowSubject::Position(None) => true,
            RowSubject::Balance(_) | RowSubject::Order(_) => false,
        };
        let unreadable = UnreadableRow::describe(self.holdings.unreadable.iter().filter(is_covered));
        plan.waits_for = plan.waits_for.take().or(unreadable);
    }

    /// Returns the quantity of a position at the exchange. If its row cannot be read, that of the log stands
    /// in: a reducing order for too much does no harm.
    fn shown_quantity(&self, name: &PositionName) -> Total {
        if self.holdings.is_unknown(name) {
            return self.state.trading().account_position(self.account, &name.0, name.1);
        }
        self.holdings.positions.get(name).map_or(Total::ZERO, |shown| shown.quantity.into())
    }

    fn covers(&self, symbol: &Symbol) -> bool {
        let owner = self.state.trading().configuration.owner_of(self.account, symbol);
        is_in_scope(self.subject, symbol, owner)
    }

    /// Returns the orders that close a futures position, of which the exchange shows this quantity.
    fn reduce(&self, key: &PositionKey, shown: Total, plan: &mut Plan) -> Result<Vec<Close>, SkipReason> {
        let logged = self.state.trading().account_position(self.account, &key.symbol, key.position_side);
        self.check_symbol(&key.symbol, ResidualKind::Retried)?;

        // While the query may lag, only the part on which both agree is closed. An order for more would be
        // refused.
        let mut quantity = shown;
        if shown != logged && !self.has_lasted(key, logged, plan) {
            // This is the quantity nearer to zero, or zero if the two have different signs.
            quantity = shown.clamp(logged.min(Total::ZERO), logged.max(Total::ZERO));
            if quantity.is_zero() {
                return wait(format!("the exchange shows {shown} in {}, and the log {logged}", key.symbol));
            }
        }

        // After the end of the flatten only its residual is closed, and nothing that was bought since.
        let side = if quantity > Total::ZERO { Side::Sell } else { Side::Buy };
        let mut size = quantity.absolute();
        if self.has_ended {
            size = size.min(kill_switch::retry_room(self.state.desk(), self.subject, key, side));
        }
        if size <= Total::ZERO {
            return Ok(Vec::new());
        }

        // A position is a multiple of the step, so it can be closed although the desk has lost its symbol.
        let parts = match self.state.trading().configuration.instrument_of(self.account, &key.symbol) {
            Some(instrument) => self.parts(&key.symbol, instrument, size.decimal())?,
            None => vec![size.decimal()],
        };

        // A position without a round left is reported as a residual, but still gets orders as retries.
        let is_exhausted =
            kill_switch::flatten_rounds(self.state.desk(), self.subject, key) >= FLATTEN_ROUNDS_MAX;
        if is_exhausted && plan.retries.len() < CLOSING_ORDERS_PER_PASS {
            plan.retries.extend(self.round(key, side, parts.clone(), FLATTEN_ROUNDS_MAX).unwrap_or_default());
        }
        self.next_round(key, side, parts, ResidualKind::Retried)
    }

    /// Returns the positions of the account that the log has for strategies in the scope.
    pub(super) fn logged_positions(&self) -> impl Iterator<Item = PositionKey> {
        kill_switch::positions_to_flatten(self.state.desk(), self.subject)
            .into_iter()
            .filter(|key| key.account == *self.account)
    }

    /// Fails unless the positions in a symbol can be judged now. A halt makes them residuals of this kind.
    pub(super) fn check_symbol(&self, symbol: &Symbol, kind: ResidualKind) -> Result<(), SkipReason> {
        if let Some(block) = self.halt(symbol) {
            return Err(SkipReason::Residual(block.to_string(), kind));
        }

        match self.awaited.get(symbol).and_then(|id| self.state.orders().get(*id)) {
            Some(order) if delays_round(self.state, order) => wait(awaiting(symbol, order.id)),
            _ => Ok(()),
        }
    }

    /// Returns the block of a symbol that the exchange has halted or removed.
    fn halt(&self, symbol: &Symbol) -> Option<&TradingBlock> {
        let block = self.state.trading().controls().blocks_of(self.account)?.symbols.get(symbol)?;
        matches!(block.cause, BlockCause::Halted | BlockCause::UnknownSymbol).then_some(block)
    }

    /// Notes that the exchange disagrees about a position. Returns whether it has done so for longer than its
    /// read lag.
    pub(super) fn has_lasted(&self, key: &PositionKey, logged: Total, plan: &mut Plan) -> bool {
        plan.doubted.insert(key.clone(), logged);
        self.settled.get(key) == Some(&logged)
    }

    /// Splits a quantity into market orders that the exchange accepts. There is at least one: a quantity
    /// below the minimum order is a residual of dust instead.
    pub(super) fn parts(
        &self,
        symbol: &Symbol,
        instrument: &Instrument,
        quantity: Decimal,
    ) -> Result<Vec<Decimal>, SkipReason> {
        let Instrument { step, quantity_min, quantity_max, .. } = *self.listed(symbol, instrument);
        let market_max = self.rules.get(symbol).and_then(|rules| rules.as_ref()?.market_quantity_max);
        let largest = market_max.map_or(quantity_max, |market_max| market_max.min(quantity_max));

        let parts = split(quantity, step, largest);
        if parts.first().is_none_or(|smallest| *smallest < quantity_min) {
            return dust(quantity_min.max(step), &instrument.base);
        }
        Ok(parts)
    }

    /// Returns the exchange's rules of a symbol, or else those of the `desk`. A coarser step in the desk must
    /// not leave a residual.
    pub(super) fn listed<'a>(&'a self, symbol: &Symbol, desk: &'a Instrument) -> &'a Instrument {
        self.rules.get(symbol).and_then(|rules| rules.as_ref()?.instrument.as_ref()).unwrap_or(desk)
    }

    /// Returns the orders of a position's next round. Without a round left, the position is a residual of
    /// this kind.
    pub(super) fn next_round(
        &self,
        key: &PositionKey,
        side: Side,
        parts: Vec<Decimal>,
        kind: ResidualKind,
    ) -> Result<Vec<Close>, SkipReason> {
        let round = kill_switch::flatten_rounds(self.state.desk(), self.subject, key) + 1;
        if round > FLATTEN_ROUNDS_MAX {
            let cause = format!("still open after {FLATTEN_ROUNDS_MAX} rounds{}", self.last_failure(key));
            return Err(SkipReason::Residual(cause, kind));
        }
        self.round(key, side, parts, round)
    }

    /// Returns the orders of a round, if it may begin now.
    fn round(
        &self,
        key: &PositionKey,
        side: Side,
        parts: Vec<Decimal>,
        round: u32,
    ) -> Result<Vec<Close>, SkipReason> {
        if round > 1 && self.pausing.contains(key) {
            return wait(format!(
                "{} is still open after round {}{}",
                key.symbol,
                round - 1,
                self.last_failure(key)
            ));
        }
        if let Some(reason) =
            kill_switch::reasons_against_closing(self.state.desk(), self.subject, key, self.present).first()
        {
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

    /// Describes the exchange's refusal of a position's last closing order, after a colon. Empty if there was
    /// none.
    pub(super) fn last_failure(&self, key: &PositionKey) -> String {
        match self.last_closing_order(key).and_then(|order| order.venue.refused.as_ref()) {
            Some(rejection) => format!(": {} ({})", rejection.message, rejection.code),
            None => String::new(),
        }
    }

    pub(super) fn last_closing_order(&self, key: &PositionKey) -> Option<&Order> {
        let mut newest_first = self.state.orders().iter().rev().map(|row| &**row);
        newest_first.find(|order| order.is_closing && !order.is_stop() && order.position_key() == *key)
    }
}

impl Plan {
    pub(super) fn has_room(&self) -> bool {
        self.orders.len() + self.stop_steps.len() < CLOSING_ORDERS_PER_PASS
    }

    /// Adds the decision about a position of this quantity.
    pub(super) fn add(
        &mut self,
        symbol: &Symbol,
        position_side: PositionSide,
        quantity: Total,
        orders: Result<Vec<Close>, SkipReason>,
    ) {
        match orders {
            // The next pass takes the positions for which this one has no room.
            Ok(orders) if self.has_room() => self.orders.extend(orders),
            Ok(_) => {}
            Err(SkipReason::Wait(reason)) => _ = self.waits_for.get_or_insert(reason),
            // A position of zero leaves nothing to report.
            Err(SkipReason::Residual(..)) if quantity.is_zero() => {}
            Err(SkipReason::Residual(cause, kind)) => {
                self.residuals.push(Residual {
                    symbol: symbol.clone(),
                    position_side,
                    quantity,
                    cause: Text::new(&cause),
                    kind,
                });
            }
        }
    }
}

/// Returns an order for each symbol whose position can still change, or is not complete in the log: one that
/// the kill switch must cancel, a closing order that is open, or one that lacks fills.
pub(super) fn awaited_orders(
    state: &State,
    subject: &Subject,
    account: &AccountId,
) -> BTreeMap<Symbol, OrderId> {
    let orders = state.orders();
    let is_closing = |order: &Order| order.is_closing && !order.is_stop() && order.end_at_venue().is_none();
    let lacks_fills = |order: &Order| order.flags().fills_pending && !needs_operator(order);

    let resting = orders.symbols_in_use(account).flat_map(|(symbol, _)| orders.resting(account, symbol));
    let unfinished = orders.pending(account).chain(resting).filter(|order| {
        (is_closing(order) || lacks_fills(order)) && is_in_scope(subject, order.symbol(), order.strategy())
    });

    let open =
        state.trading().controls().mass_cancel(subject).and_then(|mass_cancel| mass_cancel.open.get(account));
    let uncanceled = open.into_iter().flatten().filter_map(|id| orders.get(*id));

    // An order that the exchange has forgotten needs an operator, and must not keep a position open.
    let mut awaited: Vec<_> = uncanceled.chain(unfinished).filter(|order| !order.flags().forgotten).collect();

    // The last order of a symbol is the one that stays in the map, so one that delays the next round sorts
    // last.
    awaited.sort_by_key(|order| delays_round(state, order));
    awaited.into_iter().map(|order| (order.symbol().clone(), order.id)).collect()
}

/// Returns whether an awaited order delays the next round in its symbol, and not only the end of the flatten.
/// A closed order is awaited because it lacks fills. On futures, a bot's order that the exchange has not
/// shown delays no round.
pub(super) fn delays_round(state: &State, order: &Order) -> bool {
    order.is_closing || order.end_at_venue().is_some() || kill_switch::delays_closing(state.desk(), order)
}

/// Returns whether a kill switch covers a position, given that it covers the account.
pub(super) fn is_in_scope(subject: &Subject, symbol: &Symbol, holder: Option<&StrategyId>) -> bool {
    match subject {
        Subject::All | Subject::Venue(_) | Subject::Account(_) => true,
        Subject::Strategy(strategy) => holder == Some(strategy),
        Subject::Symbol(covered) => covered == symbol,
        Subject::Trader(_) => false,
    }
}

/// Splits a quantity into as few multiples of `step` as possible, none above `largest`, the smallest first.
/// They are nearly equal, so that no remainder falls below the minimum order. Beyond [`CLOSING_PARTS_MAX`]
/// parts, the remainder is left to the next round.
fn split(quantity: Decimal, step: Decimal, largest: Decimal) -> Vec<Decimal> {
    let largest = largest.rounded_down_to(step);
    let mut left = quantity.rounded_down_to(step);

    // The smallest number of parts that can hold the quantity. A product that overflows is large enough.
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

pub(super) fn awaiting(symbol: &Symbol, order: OrderId) -> String {
    format!("order {order} in {symbol} is open, unknown, or lacks fills")
}

pub(super) fn wait<T>(reason: String) -> Result<T, SkipReason> {
    Err(SkipReason::Wait(reason))
}

pub(super) fn residual<T>(cause: impl Into<String>) -> Result<T, SkipReason> {
    Err(SkipReason::Residual(cause.into(), ResidualKind::Final))
}

pub(super) fn dust<T>(minimum: Decimal, asset: &Asset) -> Result<T, SkipReason> {
    Err(SkipReason::Residual(
        format!("dust, below the minimum order of {minimum} {asset}"),
        ResidualKind::Dust,
    ))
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
