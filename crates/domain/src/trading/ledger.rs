//! Ledger of an account: its number at the venue, and the trade up to which the log is complete.
//!
//! The elected node records them while it reconciles an account. A fact that contradicts a known one is ignored, so that an API
//! key of another account is never traded with.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::trading::command::TradingAnswer;
use crate::trading::configuration::Configuration;
use crate::trading::switch::SwitchResult;
use crate::{AccountId, AccountNumber, FeatureLevel, Symbol, TradeId, level};

/// Facts that the venue has reported about one account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// Account number at the venue. An API key that belongs to another number is not traded with.
    pub number: Option<AccountNumber>,
    /// Last trade of each symbol up to which the log has every trade, also those of orders placed by hand.
    pub read_to: BTreeMap<Symbol, TradeId>,
}

/// Fact that the elected node has learned about an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LedgerEntry {
    /// Account number at the venue. The first one counts.
    Number(AccountNumber),
    /// Last trade of a complete list that has been logged.
    ReadTo { symbol: Symbol, trade: TradeId },
}

/// Ledgers of all accounts that the cluster sends orders for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledgers(pub BTreeMap<AccountId, Ledger>);

impl Ledgers {
    /// Returns the trade of a symbol up to which the log has every one.
    pub fn read_to(&self, account: &AccountId, symbol: &Symbol) -> Option<&TradeId> {
        self.0.get(account)?.read_to.get(symbol)
    }

    pub fn number(&self, account: &AccountId) -> Option<&AccountNumber> {
        self.0.get(account)?.number.as_ref()
    }

    /// Records a fact about an account, unless it contradicts a known one: the first number of an account counts, and two
    /// accounts of a venue have different numbers.
    pub(crate) fn record(
        &mut self,
        configuration: &Configuration,
        account: AccountId,
        entry: LedgerEntry,
        level: FeatureLevel,
    ) -> TradingAnswer {
        let venue_of = |id: &AccountId| configuration.account(id).map(|it| &it.venue);
        let Some(venue) = venue_of(&account) else { return TradingAnswer::Unknown };
        let is_new = match entry {
            LedgerEntry::Number(number) => {
                let mut others = self.0.iter().filter(|(id, _)| venue_of(id) == Some(venue));
                let is_free = others.all(|(_, ledger)| ledger.number.as_ref() != Some(&number));
                let known = &mut self.0.entry(account).or_default().number;
                let is_new = known.is_none() && is_free;
                if is_new {
                    *known = Some(number);
                }
                is_new
            }
            LedgerEntry::ReadTo { symbol, trade } => {
                if level < level::CURSORS_OF_ALL_SYMBOLS && configuration.instrument(venue, &symbol).is_none()
                {
                    return TradingAnswer::Unknown;
                }
                let read_to = &mut self.0.entry(account).or_default().read_to;
                read_to.insert(symbol, trade.clone()) != Some(trade)
            }
        };
        TradingAnswer::Switched(if is_new { SwitchResult::Changed } else { SwitchResult::Unchanged })
    }

    /// Drops ledgers of accounts that were removed or moved to another venue.
    pub(crate) fn configured(&mut self, old: &Configuration, new: &Configuration) {
        self.0.retain(|id, _| {
            old.account(id).zip(new.account(id)).is_some_and(|(old, new)| old.venue == new.venue)
        });
    }

    pub(crate) fn drop_removed_symbols(&mut self, configuration: &Configuration) {
        for (id, ledger) in &mut self.0 {
            let venue = configuration.account(id).and_then(|it| configuration.venue(&it.venue));
            ledger.read_to.retain(|symbol, _| venue.is_some_and(|it| it.symbols.contains_key(symbol)));
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        if self.0.is_empty() {
            // Builds without ledgers compute the same digest.
            return;
        }
        hasher.bytes(b"ledgers").u64(self.0.len() as u64);
        for (account, Ledger { number, read_to }) in &self.0 {
            hasher.bytes(account.as_str().as_bytes());
            hasher.bytes(number.as_ref().map_or("", AccountNumber::as_str).as_bytes());
            hasher.u64(read_to.len() as u64);
            for (symbol, trade) in read_to {
                hasher.bytes(symbol.as_str().as_bytes()).bytes(trade.as_str().as_bytes());
            }
        }
    }
}
