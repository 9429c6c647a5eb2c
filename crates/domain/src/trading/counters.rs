//! Counters that limits are checked against: positions, daily notionals, message rates and last trades. They are part of the
//! replicated state, so a new leader finds them as they were.
//!
//! Reports arrive in any order, so no counter depends on it: positions and notionals are sums, and the last trade is the
//! greatest. `State` must count each fill once; it passes the difference between two versions of an order. `state/orders.rs` does
//! so whenever an order changes, and the pre-trade check reads the counters. Nothing can fail here.

use std::collections::{BTreeMap, BTreeSet};

use crate::digest::Feed;
use crate::orders::booking::Booking;
use crate::orders::fill::{Fill, FillKey};
use crate::orders::fills::{Fills, Layout};
use crate::orders::intent::Side;
use crate::orders::order::Order;
use crate::trading::configuration::{Configuration, Day};
use crate::trading::exposure::update_or_remove;
use crate::trading::scope::{LimitKey, Owner};
use crate::trading::total::Total;
use crate::{AccountId, Asset, Decimal, LogTime, StrategyId, Symbol, TradeId, VenueId};

/// Key of a position.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PositionKey {
    pub account: AccountId,
    pub symbol: Symbol,
    /// `None`: the position of external orders, which were not placed through this cluster.
    pub strategy: Option<StrategyId>,
}

/// Key of a daily notional: the limit that counts it, and its asset.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NotionalKey {
    pub limit: LimitKey,
    pub quote: Asset,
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
}

/// Fill of an order, with the fields that the counters need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Execution {
    pub account: AccountId,
    /// `None`: an external order.
    pub strategy: Option<StrategyId>,
    pub symbol: Symbol,
    pub side: Side,
    pub quantity: Decimal,
    pub price: Decimal,
}

/// Counters of a desk. Sums do not know their summands: a fill that was counted must not be counted again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Quantity bought less quantity sold. Never zero.
    pub positions: BTreeMap<PositionKey, Total>,
    /// Clock of each rate limit: when the messages so far would be over at an even pace ([`rate`](super::rate)).
    pub clocks: BTreeMap<LimitKey, LogTime>,
    pub day: Day,
    /// Notional traded since the day began. Never zero.
    pub notionals: BTreeMap<NotionalKey, Total>,
    pub last_trades: BTreeMap<(VenueId, Symbol), LastTrade>,
}

impl Counters {
    /// Counts a new fill. In a symbol that is not configured, only the position is counted.
    pub fn fill(&mut self, configuration: &Configuration, execution: &Execution) {
        self.trade(configuration, execution, Total::plus);
    }

    /// Updates the last trade from a reported fill, new or not. Symbols that are not configured are ignored: no limit needs their
    /// price.
    pub fn observe(
        &mut self,
        configuration: &Configuration,
        (account, symbol): (&AccountId, &Symbol),
        seen: LastTrade,
    ) {
        let Some(account) = configuration.account(account) else { return };
        if !seen.price.is_positive() || configuration.instrument(&account.venue, symbol).is_none() {
            return;
        }
        let key = (account.venue.clone(), symbol.clone());
        let last = self.last_trades.entry(key).or_insert_with(|| seen.clone());
        if seen > *last {
            *last = seen;
        }
    }

    /// Removes a fill from positions and notionals as if it had never been counted, because another one takes its place.
    pub fn unfill(&mut self, configuration: &Configuration, execution: &Execution) {
        self.trade(configuration, execution, Total::minus);
    }

    /// Reverses the position of a fill that the venue has busted. It was traded, so the notional of the day stays.
    pub fn bust(&mut self, execution: &Execution) {
        self.change_position(execution, Total::minus);
    }

    /// Counts the difference between two versions of an order: new fills, fills that others have replaced, and its booking.
    /// `trades` were reported in between. Nothing counts while the side of the order is unknown.
    pub(crate) fn change_order(
        &mut self,
        configuration: &Configuration,
        before: Option<&Order>,
        after: &Order,
        trades: &[(FillKey, Fill)],
    ) {
        let (old, new) = (before.map(Executions::of).unwrap_or_default(), Executions::of(after));
        let keys = old.changed_keys(&new, trades);
        for (execution, is_bust) in old.but_for(&new, &keys) {
            if is_bust {
                self.change_position(&execution, Total::plus);
            } else {
                self.unfill(configuration, &execution);
            }
        }
        for (execution, is_bust) in new.but_for(&old, &keys) {
            if is_bust {
                self.bust(&execution);
            } else {
                self.fill(configuration, &execution);
            }
        }
    }

    /// Corrects a position that is known to be different, by the difference.
    pub fn adjust(&mut self, key: PositionKey, difference: Total) {
        update_or_remove(&mut self.positions, key, |position| position.plus(difference));
    }

    /// Counts messages towards the rate limits: those that were sent, and rejected ones that were written to the history. The
    /// caller selects them. Rejected messages without a record are not counted, nor are those that only the cluster or an
    /// operator sends.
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

    /// Returns whether a denied order leaves half of the burst to cancels and to orders that pass.
    pub fn has_room_for_denial(
        &self,
        configuration: &Configuration,
        (account, strategy, symbol): (&AccountId, &StrategyId, &Symbol),
        now: LogTime,
    ) -> bool {
        LimitKey::all(account, Some(strategy), symbol).into_iter().all(|key| {
            let rate = configuration.limits(&key).and_then(|limits| limits.message_rate);
            let clock = self.clocks.get(&key).copied().unwrap_or_default();
            rate.is_none_or(|rate| rate.wait_ms(clock, 1 + rate.burst() / 2, now) == 0)
        })
    }

    /// Begins a trading day and clears the daily notionals. A day that has already begun, or is over, changes nothing.
    pub fn roll(&mut self, day: Day) {
        if day > self.day {
            self.day = day;
            self.notionals.clear();
        }
    }

    /// Drops the clocks of removed rate limits and the last trades of removed symbols.
    pub fn drop_unconfigured(&mut self, configuration: &Configuration) {
        let has_rate = |key: &LimitKey| configuration.limits(key).is_some_and(|it| it.message_rate.is_some());
        self.clocks.retain(|key, _| has_rate(key));
        self.last_trades.retain(|(venue, symbol), _| configuration.instrument(venue, symbol).is_some());
    }

    pub fn position(&self, key: &PositionKey) -> Total {
        self.positions.get(key).copied().unwrap_or_default()
    }

    /// Returns the position of an account over all its strategies, or of a strategy over the accounts that it may trade on.
    pub fn position_of(&self, configuration: &Configuration, owner: &Owner, symbol: &Symbol) -> Total {
        match owner {
            Owner::Account(account) => {
                let first = PositionKey { account: account.clone(), symbol: symbol.clone(), strategy: None };
                let rows = self.positions.range(first..);
                let rows = rows.take_while(|(key, _)| key.account == *account && key.symbol == *symbol);
                rows.fold(Total::ZERO, |sum, (_, position)| sum.plus(*position))
            }
            Owner::Strategy(id) => {
                let accounts = configuration.strategy(id).into_iter().flat_map(|strategy| &strategy.accounts);
                accounts.fold(Total::ZERO, |sum, account| {
                    let (account, symbol) = (account.clone(), symbol.clone());
                    sum.plus(self.position(&PositionKey { account, symbol, strategy: Some(id.clone()) }))
                })
            }
        }
    }

    /// Returns the notional traded today, in the asset `quote`.
    pub fn notional(&self, limit: &LimitKey, quote: &Asset) -> Total {
        let key = NotionalKey { limit: limit.clone(), quote: quote.clone() };
        self.notionals.get(&key).copied().unwrap_or_default()
    }

    fn trade(
        &mut self,
        configuration: &Configuration,
        execution: &Execution,
        change: impl Fn(Total, Total) -> Total,
    ) {
        self.change_position(execution, &change);
        let Execution { account, strategy, symbol, quantity, price, .. } = execution;
        let venue = configuration.account(account).map(|account| &account.venue);
        let Some(instrument) = venue.and_then(|venue| configuration.instrument(venue, symbol)) else {
            return;
        };
        let valuation = instrument.valuation(*price);
        for limit in LimitKey::all(account, strategy.as_ref(), symbol) {
            let key = NotionalKey { limit, quote: valuation.quote.clone() };
            update_or_remove(&mut self.notionals, key, |sum| change(sum, valuation.notional(*quantity)));
        }
    }

    fn change_position(&mut self, execution: &Execution, change: impl Fn(Total, Total) -> Total) {
        let Execution { account, strategy, symbol, side, quantity, .. } = execution;
        let quantity = Total::from(*quantity);
        let bought = if *side == Side::Buy { quantity } else { quantity.negated() };
        let key =
            PositionKey { account: account.clone(), symbol: symbol.clone(), strategy: strategy.clone() };
        update_or_remove(&mut self.positions, key, |position| change(position, bought));
    }

    pub(crate) fn feed(&self, feed: &mut Feed) {
        let Self { positions, clocks, day, notionals, last_trades } = self;
        feed.i64(day.0);
        for len in [positions.len(), clocks.len(), notionals.len(), last_trades.len()] {
            feed.u64(len as u64);
        }
        for (PositionKey { account, symbol, strategy }, position) in positions {
            feed.bytes(account.as_str().as_bytes()).bytes(symbol.as_str().as_bytes());
            feed.bytes(strategy.as_ref().map_or("", StrategyId::as_str).as_bytes());
            position.feed(feed);
        }
        for (key, clock) in clocks {
            key.feed(feed);
            feed.u64(clock.as_ns());
        }
        for (NotionalKey { limit, quote }, notional) in notionals {
            limit.feed(feed);
            feed.bytes(quote.as_str().as_bytes());
            notional.feed(feed);
        }
        for ((venue, symbol), LastTrade { venue_ms, trade, price }) in last_trades {
            feed.bytes(venue.as_str().as_bytes()).bytes(symbol.as_str().as_bytes());
            feed.i64(*venue_ms).bytes(trade.as_str().as_bytes());
            price.feed(feed);
        }
    }
}

/// Fills of an order, as the counters use them. Empty while the side of the order is unknown.
#[derive(Default)]
struct Executions<'a> {
    order: Option<(&'a Order, Side)>,
    fills: Fills,
    booking: Option<Booking>,
}

impl<'a> Executions<'a> {
    fn of(order: &'a Order) -> Self {
        let Some(side) = order.side() else { return Self::default() };
        Self { order: Some((order, side)), fills: order.evidence().fills.clone(), booking: order.booking() }
    }

    /// Returns the keys of the fills that may count differently after `trades` were added.
    fn changed_keys<'b>(&'b self, after: &'b Self, trades: &'b [(FillKey, Fill)]) -> BTreeSet<&'b FillKey> {
        // In the listed layout, a new fill can displace any other.
        let are_others_kept = trades.is_empty() || self.fills.layout == Layout::Summed;
        if are_others_kept && self.side() == after.side() {
            trades.iter().map(|(key, _)| key).collect()
        } else {
            self.fills.iter().chain(after.fills.iter()).map(|(key, _)| key).collect()
        }
    }

    /// Returns the booking and the fills among `keys` that `other` does not have with the same values, and whether each is a bust.
    fn but_for(&self, other: &Self, keys: &BTreeSet<&FillKey>) -> Vec<(Execution, bool)> {
        let Some((order, side)) = self.order else { return Vec::new() };
        let execution = |quantity, price| Execution {
            account: order.account().clone(),
            strategy: order.intent().map(|intent| intent.strategy.clone()),
            symbol: order.symbol().clone(),
            side,
            quantity,
            price,
        };
        let has_turned = self.side() != other.side();
        let differing =
            |key| self.fills.get(key).filter(|fill| has_turned || other.fills.get(key) != Some(fill));
        let fills = keys.iter().copied().filter_map(differing);
        let booking = self.booking.filter(|_| has_turned || self.booking != other.booking);
        let booked =
            booking.map(|it| (execution(it.quantity.absolute(), it.price), !it.quantity.is_positive()));
        fills.map(|fill| (execution(fill.quantity, fill.price), fill.is_bust)).chain(booked).collect()
    }

    fn side(&self) -> Option<Side> {
        self.order.map(|(_, side)| side)
    }
}
