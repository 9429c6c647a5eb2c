//! The questions that other crates ask about the trading records, by topic. Only `domain` knows which record
//! has the answer. A question with rules of its own is beside those rules, such as [`Trading::quantity`].

use std::collections::BTreeMap;

use super::balance::Balances;
use super::counters::NotionalKey;
use super::failures::{OrderKind, Streak};
use super::flatten::LiftedStop;
use super::futures::books::FuturesBooks;
use super::journal::books::{Books, KeyedAdjustment};
use super::journal::spans::Spans;
use super::lease_loss::LeaseLoss;
use super::mass_cancel::MassCancel;
use super::profit::{DayProfit, PositionSums};
use super::reconciled::Gaps;
use super::{
    Breaker, Day, DirectBreaker, Ledgers, LimitKey, MarketPrice, PositionKey, Subject, Switches, Total,
    Trading, TradingBlocks,
};
use crate::orders::id::OrderId;
use crate::{AccountId, Asset, OrderKey, StrategyId, Symbol, VenueId};

/// Positions, profits and prices.
#[derive(Clone, Copy)]
pub struct Figures<'a>(&'a Trading);

/// The books of the accounts that the leader follows. An account has none before its first comparison.
#[derive(Clone, Copy)]
pub struct AccountBooks<'a>(&'a Trading);

/// The causes that stop trading.
#[derive(Clone, Copy)]
pub struct Controls<'a>(&'a Trading);

impl Trading {
    pub fn figures(&self) -> Figures<'_> {
        Figures(self)
    }

    pub fn books(&self) -> AccountBooks<'_> {
        AccountBooks(self)
    }

    pub fn controls(&self) -> Controls<'_> {
        Controls(self)
    }
}

impl<'a> Figures<'a> {
    pub fn day(self) -> Day {
        self.0.counters.day
    }

    /// Returns the sum of a position's fills and adjustments, before fees.
    pub fn position(self, key: &PositionKey) -> Total {
        self.0.counters.position(key)
    }

    /// Returns [`Self::position`] wherever it is not zero.
    pub fn positions(self) -> &'a BTreeMap<PositionKey, Total> {
        &self.0.counters.positions
    }

    /// Returns the cost and the fees of each position that has a price, open or closed.
    pub fn position_sums(self) -> &'a BTreeMap<PositionKey, PositionSums> {
        &self.0.profits.sums
    }

    /// Returns whether the stops of a position sell more than is left of it.
    pub fn is_oversold(self, key: &PositionKey) -> bool {
        self.0.protection.oversold.contains(key)
    }

    pub fn day_notional(self, limit: &LimitKey, quote: &Asset) -> Total {
        self.0.counters.notional(limit, quote)
    }

    pub fn day_profits(self) -> &'a BTreeMap<NotionalKey, DayProfit> {
        &self.0.profits.today
    }

    /// Returns today's fees in a third asset that has no price yet.
    pub fn unpriced_fees(self) -> &'a BTreeMap<(PositionKey, Asset), Total> {
        &self.0.profits.unpriced_fees
    }

    /// Returns the last market price that the log has, however old it is.
    pub fn logged_price(self, venue: &VenueId, symbol: &Symbol) -> Option<MarketPrice> {
        self.0.market_prices.0.get(&(venue.clone(), symbol.clone())).copied()
    }
}

impl<'a> AccountBooks<'a> {
    pub fn balances(self) -> &'a BTreeMap<AccountId, Balances> {
        &self.0.balances
    }

    pub fn balances_of(self, account: &AccountId) -> Option<&'a Balances> {
        self.0.balances.get(account)
    }

    pub fn futures(self) -> &'a BTreeMap<AccountId, FuturesBooks> {
        &self.0.futures
    }

    pub fn futures_of(self, account: &AccountId) -> Option<&'a FuturesBooks> {
        self.0.futures.get(account)
    }

    pub fn journals(self) -> &'a BTreeMap<AccountId, Books> {
        &self.0.journal.books
    }

    pub fn journal_of(self, account: &AccountId) -> Option<&'a Books> {
        self.0.journal.books.get(account)
    }

    pub fn ledgers(self) -> &'a Ledgers {
        &self.0.ledgers
    }

    /// Returns the number of the journal's last entry. It rises with every change of the books.
    pub fn last_entry_number(self) -> u64 {
        self.0.journal.last_number
    }

    pub fn journal_spans(self) -> &'a Spans {
        &self.0.journal.spans
    }

    /// Returns the adjustment of a position that was made under an idempotency key.
    pub fn last_adjustment(self, key: &OrderKey) -> Option<&'a KeyedAdjustment> {
        self.0.journal.adjustments.get(key)
    }
}

impl<'a> Controls<'a> {
    /// Returns all that operators have set.
    pub fn switches(self) -> &'a Switches {
        &self.0.switches
    }

    /// Returns whether the halt after a restore or a recovery still lasts.
    pub fn is_recovering(self) -> bool {
        self.0.switches.is_recovering
    }

    pub fn mass_cancels(self) -> &'a BTreeMap<Subject, MassCancel> {
        &self.0.switches.mass_cancels
    }

    pub fn mass_cancel(self, subject: &Subject) -> Option<&'a MassCancel> {
        self.0.switches.mass_cancels.get(subject)
    }

    /// Returns the stops that a flatten has canceled in order to sell their coins.
    pub fn lifted_stops(self) -> &'a BTreeMap<OrderId, LiftedStop> {
        &self.0.switches.lifted_stops
    }

    /// Returns the circuit breakers that have changed their phase by themselves since their last reset.
    pub fn breakers(self) -> &'a BTreeMap<VenueId, Breaker> {
        &self.0.breakers
    }

    pub fn breaker(self, venue: &VenueId) -> Option<&'a Breaker> {
        self.0.breakers.get(venue)
    }

    pub fn direct_breaker(self, account: &AccountId) -> Option<&'a DirectBreaker> {
        self.0.direct_breakers.get(account)
    }

    /// Returns whether the leader of `term` has opened an account.
    pub fn is_reconciled(self, account: &AccountId, term: u64) -> bool {
        self.0.reconciled.is_in(account, term)
    }

    pub fn blocks_of(self, account: &AccountId) -> Option<&'a TradingBlocks> {
        self.0.reconciled.blocks.get(account)
    }

    /// Returns the symbols of each venue that lack a price, or whose assets the desk misnames.
    pub fn gaps(self) -> &'a BTreeMap<VenueId, Gaps> {
        &self.0.reconciled.gaps
    }

    /// Returns the kinds of an account's orders that keep failing. `None` stands for all kinds.
    pub fn failure_halts(self, account: &AccountId) -> Vec<(Option<&'a OrderKind>, &'a Streak)> {
        self.0.failures.halts(account)
    }

    pub fn lease_loss(self, strategy: &StrategyId) -> Option<&'a LeaseLoss> {
        self.0.lease_losses.get(strategy)
    }
}
