//! Ledger of an account: its number at the venue, and the trade up to which the log is complete.
//!
//! The leader records them while it reconciles an account. A fact that contradicts a known one is ignored, so
//! that an API key of another account is never traded with. A number is replaced only by an entry that names
//! it.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::trading::answer::TradingAnswer;
use crate::trading::configuration::Configuration;
use crate::trading::switch::SwitchResult;
use crate::{AccountId, AccountNumber, FeatureLevel, Symbol, TradeCursor, VenueId, level};

/// Facts that the venue has reported about one account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// Account number at the venue. An API key that belongs to another number is not traded with.
    pub number: Option<AccountNumber>,
    /// The *cursor* of each symbol: the place in the venue's list of trades up to which the log has every
    /// trade, also those of orders placed by hand.
    pub read_to: BTreeMap<Symbol, TradeCursor>,
}

/// Fact that the leader has learned about an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LedgerEntry {
    /// Account number at the venue. The first one counts.
    Number(AccountNumber),
    /// Better number for the account that is logged as `former`. It is ignored for any other logged number.
    Renumber { former: AccountNumber, number: AccountNumber },
    /// End of a complete list of trades that has been logged.
    ReadTo { symbol: Symbol, cursor: TradeCursor },
}

/// Ledgers of all accounts that the cluster sends orders for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledgers(pub BTreeMap<AccountId, Ledger>);

impl Ledgers {
    /// Returns the cursor of a symbol up to which the log has every trade.
    pub fn read_to(&self, account: &AccountId, symbol: &Symbol) -> Option<&TradeCursor> {
        self.0.get(account)?.read_to.get(symbol)
    }

    /// Returns an account's number at its venue; `None` until the venue has reported it.
    pub fn number(&self, account: &AccountId) -> Option<&AccountNumber> {
        self.0.get(account)?.number.as_ref()
    }

    /// Returns the account of the desk that has a number at a venue.
    pub fn account_with(
        &self,
        configuration: &Configuration,
        venue: &VenueId,
        number: &AccountNumber,
    ) -> Option<&AccountId> {
        let mut at_venue = self.0.iter().filter(|(id, _)| configuration.is_at_venue(id, venue));
        at_venue.find(|(_, ledger)| ledger.number.as_ref() == Some(number)).map(|(id, _)| id)
    }

    /// Records a fact about an account, unless it contradicts a known one. The answer is `Changed` or
    /// `Unchanged`, or `Unknown` for a name that the desk does not have.
    pub(crate) fn record(
        &mut self,
        configuration: &Configuration,
        account: AccountId,
        entry: LedgerEntry,
        level: FeatureLevel,
    ) -> TradingAnswer {
        let Some(configured) = configuration.account(&account) else { return TradingAnswer::Unknown };
        let venue = &configured.venue;

        let result = match entry {
            LedgerEntry::Number(number) => self.record_number(configuration, venue, account, number),
            LedgerEntry::Renumber { former, number } => {
                // Two accounts of a venue never have the same number.
                let is_free = self.account_with(configuration, venue, &number).is_none();
                match self.0.get_mut(&account) {
                    Some(ledger) if is_free && ledger.number.as_ref() == Some(&former) => {
                        ledger.number = Some(number);
                        SwitchResult::Changed
                    }
                    _ => SwitchResult::Unchanged,
                }
            }
            LedgerEntry::ReadTo { symbol, cursor } => {
                // Earlier feature levels keep no cursor for a symbol outside the desk.
                if level < level::CURSORS_OF_ALL_SYMBOLS && configuration.instrument(venue, &symbol).is_none()
                {
                    return TradingAnswer::Unknown;
                }

                let ledger = self.0.entry(account).or_default();
                let before = ledger.read_to.insert(symbol, cursor.clone());
                if before == Some(cursor) { SwitchResult::Unchanged } else { SwitchResult::Changed }
            }
        };
        TradingAnswer::Switched(result)
    }

    /// Records the number of an account. Its first number counts, and two accounts of a venue never have the
    /// same.
    fn record_number(
        &mut self,
        configuration: &Configuration,
        venue: &VenueId,
        account: AccountId,
        number: AccountNumber,
    ) -> SwitchResult {
        let is_taken = self.account_with(configuration, venue, &number).is_some();

        // The ledger is created even if the number is ignored, and an empty one is part of the digest.
        let ledger = self.0.entry(account).or_default();
        if is_taken || ledger.number.is_some() {
            return SwitchResult::Unchanged;
        }

        ledger.number = Some(number);
        SwitchResult::Changed
    }

    /// Drops the trade cursors of symbols that the desk no longer has.
    pub(crate) fn drop_removed_symbols(&mut self, configuration: &Configuration) {
        for (id, ledger) in &mut self.0 {
            let venue = configuration.venue_of(id);
            ledger.read_to.retain(|symbol, _| venue.is_some_and(|venue| venue.symbols.contains_key(symbol)));
        }
    }

    /// Adds all ledgers to the digest, the hash by which nodes compare their states.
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
            for (symbol, cursor) in read_to {
                hasher.bytes(symbol.as_str().as_bytes()).bytes(cursor.as_str().as_bytes());
            }
        }
    }
}
