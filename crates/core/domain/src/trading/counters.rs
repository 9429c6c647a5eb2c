//! Counters that limits are checked against: positions, daily notionals, message rates and last trades. They
//! are part of the replicated state, so a new leader finds them as they were.
//!
//! Reports arrive in any order, so no counter may depend on it: positions and notionals are sums, and the
//! last trade is the greatest. The caller must count each fill once; it passes the difference between two
//! versions of an order.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::orders::fill::{Fill, FillKey};
use crate::orders::intent::PositionSide;
use crate::trading::configuration::{Configuration, Day};
use crate::trading::execution::{Execution, ExecutionChange};
use crate::trading::exposure::update_or_remove;
use crate::trading::scope::{Holder, LimitKey, Owner, PositionKey};
use crate::trading::total::Total;
use crate::{AccountId, Asset, Decimal, LogTime, StrategyId, Symbol, TradeId, VenueId};

/// Key of a daily notional: the limit that counts it, and its asset.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NotionalKey {
    pub limit: LimitKey,
    pub quote: Asset,
}

impl NotionalKey {
    /// Returns the key of every limit that covers a position.
    pub(crate) fn all(position: &PositionKey, quote: &Asset) -> impl Iterator<Item = Self> + use<> {
        let quote = quote.clone();
        let limits = LimitKey::all(&position.account, position.holder.strategy(), &position.symbol);
        limits.map(move |limit| Self { limit, quote: quote.clone() })
    }
}

/// Last trade in a symbol. Trades are ordered by their fields: the greatest is the last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastTrade {
    /// Venue's time, in milliseconds since 1970.
    pub venue_ms: i64,
    pub trade: TradeId,
    pub price: Decimal,
}

impl LastTrade {
    /// Returns the trade that a fill reports. A fill without a time counts as the earliest.
    pub fn of(key: &FillKey, fill: &Fill) -> Self {
        Self { venue_ms: fill.venue_ms.unwrap_or(i64::MIN), trade: key.trade.clone(), price: fill.price }
    }

    fn feed(&self, hasher: &mut Hasher) {
        let Self { venue_ms, trade, price } = self;
        price.feed(hasher.i64(*venue_ms).bytes(trade.as_str().as_bytes()));
    }
}

/// Counters of a desk. Sums do not know their summands: a fill that was counted must not be counted again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Quantity bought less quantity sold, with the adjustments of operators and before fees. Never zero.
    pub positions: BTreeMap<PositionKey, Total>,
    /// Clock of each rate limit: when the messages so far would be over at an even pace
    /// ([`rate`](super::rate)).
    pub clocks: BTreeMap<LimitKey, LogTime>,
    pub day: Day,
    /// Notional traded since the day began. Never zero.
    pub notionals: BTreeMap<NotionalKey, Total>,
    /// Last trades that count for every account of a venue.
    pub last_trades: BTreeMap<(VenueId, Symbol), LastTrade>,
    /// Last trades that a trusted bot has reported. They count for its account alone.
    pub reported_trades: BTreeMap<(AccountId, Symbol), LastTrade>,
}

impl Counters {
    /// Counts a new fill. In a symbol that is not configured, only the position is counted.
    pub fn fill(&mut self, configuration: &Configuration, execution: &Execution) {
        self.change_position_and_notionals(configuration, execution, Total::plus);
    }

    /// Updates the last trade from a reported fill, new or not. Symbols that are not configured are ignored:
    /// no limit needs their price.
    pub fn observe(
        &mut self,
        configuration: &Configuration,
        (account, symbol): (&AccountId, &Symbol),
        trade: LastTrade,
    ) {
        let Some(account) = configuration.account(account) else { return };
        if !trade.price.is_positive() || configuration.instrument(&account.venue, symbol).is_none() {
            return;
        }

        keep_latest(&mut self.last_trades, (account.venue.clone(), symbol.clone()), trade);
    }

    /// Updates the last trade of one account from the report of a trusted bot.
    pub(crate) fn observe_reported(
        &mut self,
        configuration: &Configuration,
        (account, symbol): (&AccountId, &Symbol),
        trade: LastTrade,
    ) {
        if configuration.instrument_of(account, symbol).is_some() {
            keep_latest(&mut self.reported_trades, (account.clone(), symbol.clone()), trade);
        }
    }

    /// Removes a fill from positions and notionals as if it had never been counted, because another one takes
    /// its place.
    pub fn unfill(&mut self, configuration: &Configuration, execution: &Execution) {
        self.change_position_and_notionals(configuration, execution, Total::minus);
    }

    /// Reverses the position of a fill that the venue has busted. It was traded, so the notional of the day
    /// stays.
    pub fn bust(&mut self, execution: &Execution) {
        self.change_position(execution, Total::minus);
    }

    /// Counts a fill or a bust, or takes one back.
    pub(crate) fn count(&mut self, configuration: &Configuration, change: &ExecutionChange) {
        let ExecutionChange { execution, is_bust, is_undone, .. } = change;
        match (is_bust, is_undone) {
            (false, false) => self.fill(configuration, execution),
            (false, true) => self.unfill(configuration, execution),
            (true, false) => self.bust(execution),
            // A bust that is taken back restores the position. The notional of the day never lost the trade.
            (true, true) => self.change_position(execution, Total::plus),
        }
    }

    /// Changes a position by an operator's adjustment. Nothing was traded, so the notional of the day stays.
    pub fn adjust(&mut self, key: PositionKey, difference: Total) {
        update_or_remove(&mut self.positions, key, |position| position.plus(difference));
    }

    /// Counts messages towards the rate limits: those that were sent, and rejected ones that were written to
    /// the history. The caller selects them. Rejected messages without a record are not counted, nor are
    /// those that only the cluster or an operator sends.
    pub fn count_messages(
        &mut self,
        configuration: &Configuration,
        (account, strategy, symbol): (&AccountId, &StrategyId, &Symbol),
        messages: u64,
        now: LogTime,
    ) {
        for key in LimitKey::all(account, Some(strategy), symbol) {
            let Some(rate) = configuration.limits(&key).and_then(|limits| limits.message_rate) else {
                continue;
            };
            let clock = self.clocks.entry(key).or_default();
            *clock = rate.count(*clock, messages, now);
        }
    }

    /// Returns whether one more denied order may be recorded. It counts as a message, and must leave half of
    /// the burst of every rate limit to cancels and to orders that pass.
    pub fn has_room_for_denial(
        &self,
        configuration: &Configuration,
        (account, strategy, symbol): (&AccountId, &StrategyId, &Symbol),
        now: LogTime,
    ) -> bool {
        for key in LimitKey::all(account, Some(strategy), symbol) {
            let Some(rate) = configuration.limits(&key).and_then(|limits| limits.message_rate) else {
                continue;
            };

            let clock = self.clocks.get(&key).copied().unwrap_or_default();
            let reserved_messages = rate.burst() / 2;
            if rate.wait_ms(clock, 1 + reserved_messages, now) > 0 {
                return false;
            }
        }
        true
    }

    /// Begins a trading day and clears the daily notionals. A day that has already begun, or has passed,
    /// changes nothing.
    pub fn roll(&mut self, day: Day) {
        if day > self.day {
            self.day = day;
            self.notionals.clear();
        }
    }

    /// Drops the clocks of removed rate limits and the last trades of removed symbols.
    pub fn drop_unconfigured(&mut self, configuration: &Configuration) {
        self.clocks
            .retain(|key, _| configuration.limits(key).is_some_and(|limits| limits.message_rate.is_some()));
        self.last_trades.retain(|(venue, symbol), _| configuration.instrument(venue, symbol).is_some());
        self.reported_trades
            .retain(|(account, symbol), _| configuration.instrument_of(account, symbol).is_some());
    }

    /// Returns the quantity of a position before fees; zero if it has no row.
    pub fn position(&self, key: &PositionKey) -> Total {
        self.positions.get(key).copied().unwrap_or_default()
    }

    /// Returns the position of an account over all its strategies, or of a strategy over the accounts that it
    /// may trade on.
    pub fn position_of(
        &self,
        configuration: &Configuration,
        owner: &Owner,
        name: (&Symbol, PositionSide),
    ) -> Total {
        configuration.rows_of(&self.positions, owner, name).into_iter().map(|(_, position)| *position).sum()
    }

    /// Returns the notional traded today, in the asset `quote`.
    pub fn notional(&self, limit: &LimitKey, quote: &Asset) -> Total {
        let key = NotionalKey { limit: limit.clone(), quote: quote.clone() };
        self.notionals.get(&key).copied().unwrap_or_default()
    }

    /// Adds an execution to its position and to the daily notionals that cover it, or subtracts it: `change`
    /// is plus or minus.
    fn change_position_and_notionals(
        &mut self,
        configuration: &Configuration,
        execution: &Execution,
        change: impl Fn(Total, Total) -> Total,
    ) {
        self.change_position(execution, &change);

        let Execution { key, quantity, price, .. } = execution;
        let Some(instrument) = configuration.instrument_of(&key.account, &key.symbol) else { return };
        let valuation = instrument.valuation(*price);
        let notional = valuation.notional(*quantity);

        for limit in notional_limits(configuration, key) {
            let key = NotionalKey { limit, quote: valuation.quote.clone() };
            update_or_remove(&mut self.notionals, key, |sum| change(sum, notional));
        }
    }

    /// Adds an execution to its position, or subtracts it: `change` is plus or minus.
    fn change_position(&mut self, execution: &Execution, change: impl Fn(Total, Total) -> Total) {
        update_or_remove(&mut self.positions, execution.key.clone(), |position| {
            change(position, execution.bought())
        });
    }

    /// Adds every counter to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { positions, clocks, day, notionals, last_trades, reported_trades } = self;
        hasher.i64(day.0);
        for len in [positions.len(), clocks.len(), notionals.len(), last_trades.len()] {
            hasher.u64(len as u64);
        }

        for (key, position) in positions {
            key.feed(hasher);
            position.feed(hasher);
        }
        for (key, clock) in clocks {
            key.feed(hasher);
            hasher.u64(clock.as_ns());
        }
        for (NotionalKey { limit, quote }, notional) in notionals {
            limit.feed(hasher);
            hasher.bytes(quote.as_str().as_bytes());
            notional.feed(hasher);
        }

        for ((venue, symbol), trade) in last_trades {
            trade.feed(hasher.bytes(venue.as_str().as_bytes()).bytes(symbol.as_str().as_bytes()));
        }

        // These rows have no count above, so a state without them keeps its digest.
        for ((account, symbol), trade) in reported_trades {
            hasher.bytes(b"reported trade");
            trade.feed(hasher.bytes(account.as_str().as_bytes()).bytes(symbol.as_str().as_bytes()));
        }
    }
}

/// Returns the keys of the daily notionals that count the trades of a position.
fn notional_limits(configuration: &Configuration, position: &PositionKey) -> Vec<LimitKey> {
    let PositionKey { account, symbol, holder, .. } = position;
    let mut limits: Vec<_> = LimitKey::all(account, holder.strategy(), symbol).collect();

    // The strategy of a restored order is unknown, so it counts for every strategy of its account.
    if *holder == Holder::Restored {
        for strategy in configuration.strategies().filter(|strategy| strategy.accounts.contains(account)) {
            let keys = LimitKey::all(account, Some(&strategy.id), symbol);
            limits.extend(keys.filter(|key| matches!(key.owner, Owner::Strategy(_))));
        }
    }
    limits
}

/// Stores a trade under its key, unless a later one is there.
fn keep_latest<K: Ord>(trades: &mut BTreeMap<K, LastTrade>, key: K, trade: LastTrade) {
    let last = trades.entry(key).or_insert_with(|| trade.clone());
    if trade > *last {
        *last = trade;
    }
}
