//! Income: each change of a futures wallet that is no fill and no fee of one, such as funding or a transfer.
//!
//! The venue lists income by time, and the leader reads overlapping spans, so the same row is reported again
//! and again. It must count once: the log remembers the id of each row until it has all income up to a later
//! time.
//!
//! The code under `planted::is_active` is a deliberate bug that the checkers must find. It is absent from the
//! product.

use std::collections::BTreeMap;

use planted::Bug;

use crate::digest::Hasher;
use crate::limits::INCOME_KEPT;
use crate::orders::intent::PositionSide;
use crate::trading::counters::NotionalKey;
use crate::trading::journal::Payment;
use crate::trading::profit::PositionSums;
use crate::trading::records::Trading;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::words::words;
use crate::{AccountId, Asset, IncomeId, Symbol};

/// Row of the venue's income history. A negative amount is a payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Income {
    pub venue_ms: i64,
    pub id: IncomeId,
    pub kind: IncomeKind,
    pub asset: Asset,
    pub amount: Total,
    pub symbol: Option<Symbol>,
}

/// Kind of income.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncomeKind {
    Funding = 0,
    LiquidationFee = 1,
    /// Income that is no result of a position, such as a transfer or a bonus.
    Other = 2,
}

words! {
    IncomeKind {
        Funding => "funding",
        LiquidationFee => "liquidation_fee",
        Other => "other",
    }
}

/// Income of an account that a read may report again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IncomeLog {
    /// Venue's time before which the log has all income, in milliseconds since 1970.
    pub read_to_ms: i64,
    /// Rows from that time on, at most [`INCOME_KEPT`].
    pub recent: BTreeMap<IncomeId, Income>,
}

impl IncomeLog {
    /// Returns whether a row has not been counted.
    pub fn is_news(&self, income: &Income) -> bool {
        let is_known = self.recent.contains_key(&income.id) && !planted::is_active(Bug::FundingCountedTwice);
        income.venue_ms >= self.read_to_ms && !is_known
    }

    /// Records that the log has all income before a time, and drops those rows. An earlier time changes
    /// nothing.
    pub(super) fn advance(&mut self, read_to_ms: i64) {
        self.read_to_ms = self.read_to_ms.max(read_to_ms);
        self.recent.retain(|_, income| income.venue_ms >= self.read_to_ms);
    }

    /// Remembers a counted row. Beyond the limit, the time of the oldest rows is declared read, which drops
    /// them.
    fn insert(&mut self, income: Income) {
        self.recent.insert(income.id.clone(), income);

        // A row of that time that arrives later is ignored, and shows up as a difference of the wallet. One
        // that counted twice would move limits.
        if self.recent.len() > INCOME_KEPT
            && let Some(oldest_ms) = self.recent.values().map(|income| income.venue_ms).min()
        {
            self.advance(oldest_ms.saturating_add(1));
        }
    }

    /// Adds every field to the digest, the hash by which nodes compare their states.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        hasher.i64(self.read_to_ms).u64(self.recent.len() as u64);
        for income in self.recent.values() {
            income.feed(hasher);
        }
    }
}

impl Income {
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { venue_ms, id, kind, asset, amount, symbol } = self;
        hasher.i64(*venue_ms).bytes(id.as_str().as_bytes()).u64(*kind as u64);
        hasher.bytes(asset.as_str().as_bytes()).bytes(symbol.as_ref().map_or("", Symbol::as_str).as_bytes());
        amount.feed(hasher);
    }
}

impl Trading {
    /// Counts a row of income into the wallet, and into the profit of its position. Returns whether it was
    /// new.
    pub(super) fn count_income(&mut self, account: &AccountId, income: Income) -> bool {
        let Some(balances) = self.balances.get(account) else { return false };
        let log = &mut self.futures.entry(account.clone()).or_default().income;

        // The opening balances contain all earlier income.
        if !log.is_news(&income) || income.venue_ms < balances.opened_ms {
            return false;
        }

        log.insert(income.clone());
        self.count_payment(account, &Payment { income, is_reversal: false });
        true
    }

    /// Counts a payment into the wallet, and into the profit of its position and of the day.
    pub(crate) fn count_payment(&mut self, account: &AccountId, payment: &Payment) {
        let income = &payment.income;
        let amount = payment.amount();
        if let Some(balances) = self.balances.get_mut(account) {
            balances.change(&income.asset, |balance| balance.transfers = balance.transfers.plus(amount));
        }
        let Some(key) = self.position_paying(account, income) else { return };

        // The sums may begin here. Without the mark price, an adjustment would leave the position unvalued
        // until its first fill.
        let mark_price = self.market_price(account, &key.symbol, income.venue_ms).unwrap_or_default();
        let first_sums = PositionSums::at(mark_price, self.counters.position(&key));
        let sums = self.profits.sums.entry(key.clone()).or_insert(first_sums);
        sums.income = sums.income.plus(amount);

        self.profits.add_to_day(&key, &income.asset, amount);
        self.keep_lowest(NotionalKey::all(&key, &income.asset));
    }

    /// Returns the position in whose profit income counts. The venue names no side, so in hedge mode it is
    /// the greater one. A transfer has none, nor has the income of a symbol outside the desk.
    pub(crate) fn position_paying(&self, account: &AccountId, income: &Income) -> Option<PositionKey> {
        let symbol = income.symbol.as_ref().filter(|_| income.kind != IncomeKind::Other)?;
        if self.configuration.instrument_of(account, symbol)?.quote != income.asset {
            return None;
        }

        let futures = self.configuration.account(account).and_then(|account| account.futures.as_ref());
        let sides = futures.map_or(&[][..], |futures| futures.position_mode.sides());
        let key_of = |side: PositionSide| self.configuration.position_of_owner(account, symbol, side);

        // After a liquidation both sides can be zero. Its fee then goes to one that was traded, and so has
        // sums.
        let size_then_traded =
            |key: &PositionKey| (self.quantity(key).absolute(), self.profits.sums.contains_key(key));

        // `max_by_key` takes the last of equal ones, so the reversal lets the long side win a tie.
        let greatest = sides.iter().rev().copied().map(key_of).max_by_key(size_then_traded);
        Some(greatest.unwrap_or_else(|| key_of(PositionSide::Both)))
    }
}
