//! The questions that other crates ask about the trading records. Only `domain` knows which record has the
//! answer. A question with rules of its own is beside those rules, such as [`Trading::quantity`].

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
impl Trading {
    pub fn day(&self) -> Day {
        self.counters.day
    }

    /// Returns the sum of a position's fills and adjustments, before fees.
    pub fn position(&self, key: &PositionKey) -> Total {
        self.counters.position(key)
    }

    /// Returns [`Self::position`] wherever it is not zero.
    pub fn positions(&self) -> &BTreeMap<PositionKey, Total> {
        &self.counters.positions
    }

    /// Returns the cost and the fees of each position that has a price, open or closed.
    pub fn position_sums(&self) -> &BTreeMap<PositionKey, PositionSums> {
        &self.profits.sums
    }

    /// Returns whether the stops of a position sell more than is left of it.
    pub fn is_oversold(&self, key: &PositionKey) -> bool {
        self.protection.oversold.contains(key)
    }

    pub fn day_notional(&self, limit: &LimitKey, quote: &Asset) -> Total {
        self.counters.notional(limit, quote)
    }

    pub fn day_profits(&self) -> &BTreeMap<NotionalKey, DayProfit> {
        &self.profits.today
    }

    /// Returns today's fees in a third asset that has no price yet.
    pub fn unpriced_fees(&self) -> &BTreeMap<(PositionKey, Asset), Total> {
        &self.profits.unpriced_fees
    }

    /// Returns the last market price that the log has, however old it is.
    pub fn logged_price(&self, venue: &VenueId, symbol: &Symbol) -> Option<MarketPrice> {
        self.market_prices.0.get(&(venue.clone(), symbol.clone())).copied()
    }
}

/// The books of the accounts that the leader follows. An account has none before its first comparison.
impl Trading {
    pub fn balances(&self) -> &BTreeMap<AccountId, Balances> {
        &self.balances
    }

    pub fn balances_of(&self, account: &AccountId) -> Option<&Balances> {
        self.balances.get(account)
    }

    pub fn futures(&self) -> &BTreeMap<AccountId, FuturesBooks> {
        &self.futures
    }

    pub fn futures_of(&self, account: &AccountId) -> Option<&FuturesBooks> {
        self.futures.get(account)
    }

    pub fn journals(&self) -> &BTreeMap<AccountId, Books> {
        &self.journal.books
    }

    pub fn journal_of(&self, account: &AccountId) -> Option<&Books> {
        self.journal.books.get(account)
    }

    pub fn ledgers(&self) -> &Ledgers {
        &self.ledgers
    }

    /// Returns the number of the journal's last entry. It rises with every change of the books.
    pub fn last_entry_number(&self) -> u64 {
        self.journal.last_number
    }

    pub fn journal_spans(&self) -> &Spans {
        &self.journal.spans
    }

    /// Returns the adjustment of a position that was made under an idempotency key.
    pub fn last_adjustment(&self, key: &OrderKey) -> Option<&KeyedAdjustment> {
        self.journal.adjustments.get(key)
    }
}

/// The causes that stop trading.
impl Trading {
    /// Returns all that operators have set.
    pub fn switches(&self) -> &Switches {
        &self.switches
    }

    /// Returns whether the halt after a restore or a recovery still lasts.
    pub fn is_recovering(&self) -> bool {
        self.switches.is_recovering
    }

    pub fn mass_cancels(&self) -> &BTreeMap<Subject, MassCancel> {
        &self.switches.mass_cancels
    }

    pub fn mass_cancel(&self, subject: &Subject) -> Option<&MassCancel> {
        self.switches.mass_cancels.get(subject)
    }

    /// Returns the stops that a flatten has canceled in order to sell their coins.
    pub fn lifted_stops(&self) -> &BTreeMap<OrderId, LiftedStop> {
        &self.switches.lifted_stops
    }

    /// Returns the circuit breakers that have changed their phase by themselves since their last reset.
    pub fn breakers(&self) -> &BTreeMap<VenueId, Breaker> {
        &self.breakers
    }

    pub fn breaker(&self, venue: &VenueId) -> Option<&Breaker> {
        self.breakers.get(venue)
    }

    pub fn direct_breaker(&self, account: &AccountId) -> Option<&DirectBreaker> {
        self.direct_breakers.get(account)
    }

    /// Returns whether the leader of `term` has opened an account.
    pub fn is_reconciled(&self, account: &AccountId, term: u64) -> bool {
        self.reconciled.is_in(account, term)
    }

    pub fn blocks_of(&self, account: &AccountId) -> Option<&TradingBlocks> {
        self.reconciled.blocks.get(account)
    }

    /// Returns the symbols of each venue that lack a price, or whose assets the desk misnames.
    pub fn gaps(&self) -> &BTreeMap<VenueId, Gaps> {
        &self.reconciled.gaps
    }

    /// Returns the kinds of an account's orders that keep failing. `None` stands for all kinds.
    pub fn failure_halts(&self, account: &AccountId) -> Vec<(Option<&OrderKind>, &Streak)> {
        self.failures.halts(account)
    }

    pub fn lease_loss(&self, strategy: &StrategyId) -> Option<&LeaseLoss> {
        self.lease_losses.get(strategy)
    }
}
