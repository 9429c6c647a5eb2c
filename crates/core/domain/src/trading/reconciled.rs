//! Reconciled accounts, whose orders and trades were compared with the venue in the current Raft term, and
//! their trading blocks.
//!
//! An account that must be reconciled never takes an order before it is. The leader first blocks the symbols
//! that differ from the log, and then records the account as reconciled. Only gateway accounts have blocks.
//!
//! A *pause* is a block of an account that ends by itself.

use std::collections::{BTreeMap, BTreeSet};

use crate::digest::Hasher;
use crate::trading::account::AccountMode;
use crate::trading::block::{BlockCause, TradingBlock, TradingBlocks};
use crate::trading::configuration::Configuration;
use crate::trading::records::Trading;
use crate::{AccountId, Symbol, VenueId};

/// Last term in which each account was *reconciled*: its orders and trades were compared with the venue. A
/// change of leadership is a new term: every account must then be reconciled again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reconciled {
    pub terms: BTreeMap<AccountId, u64>,
    /// Trading blocks of gateway accounts; never empty ones. They outlast a term: the next leader corrects
    /// them.
    pub blocks: BTreeMap<AccountId, TradingBlocks>,
    /// Never empty ones. They outlast a term too.
    pub gaps: BTreeMap<VenueId, Gaps>,
}

/// The symbols of a venue in which the books cannot be trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// Symbols whose price the leader needs for a position or a fee, and does not get.
    pub unpriced: BTreeSet<Symbol>,
    /// Symbols with an asset that the desk and the exchange name differently.
    pub misnamed: BTreeSet<Symbol>,
}

impl Gaps {
    fn feed(&self, hasher: &mut Hasher) {
        let Self { unpriced, misnamed } = self;
        for symbols in [unpriced, misnamed] {
            hasher.u64(symbols.len() as u64);
            for symbol in symbols {
                hasher.bytes(symbol.as_str().as_bytes());
            }
        }
    }
}

impl Trading {
    /// Returns whether the log can still lack lost trades in a symbol.
    pub(crate) fn is_unread_since_recovery(&self, account: &AccountId, symbol: &Symbol) -> bool {
        let block = self.reconciled.blocks.get(account).and_then(|blocks| blocks.symbols.get(symbol));
        let is_unread = block.is_some_and(|block| block.cause == BlockCause::Unread);
        self.switches.is_recovering && (is_unread || !self.reconciled.terms.contains_key(account))
    }
}

impl Reconciled {
    /// Returns whether the account was reconciled in this term, and not in a later one.
    pub fn is_in(&self, account: &AccountId, term: u64) -> bool {
        self.terms.get(account) == Some(&term)
    }

    /// Records that an account was reconciled. The greatest term counts, so a repetition is harmless.
    pub fn record(&mut self, account: AccountId, term: u64) {
        let last = self.terms.entry(account).or_default();
        *last = term.max(*last);
    }

    /// Drops the terms of the accounts that are not `kept`, so that they must be reconciled again. Their
    /// blocks stay.
    pub fn retain(&mut self, kept: impl Fn(&AccountId) -> bool) {
        self.terms.retain(|account, _| kept(account));
    }

    /// Sets or removes a block, and returns whether it has changed; `None` if the desk has no such gateway
    /// account or symbol.
    pub(crate) fn set_block(
        &mut self,
        configuration: &Configuration,
        (account, symbol): (AccountId, Option<Symbol>),
        block: Option<TradingBlock>,
    ) -> Option<bool> {
        let venue = gateway_venue(configuration, &account)?;
        if let Some(symbol) = &symbol
            && configuration.instrument(venue, symbol).is_none()
        {
            return None;
        }

        let is_changed = self.blocks.entry(account).or_default().set(symbol, block);
        self.blocks.retain(|_, blocks| !blocks.is_empty());
        Some(is_changed)
    }

    /// Ends the pauses of all accounts at a venue. Returns whether there was one.
    pub(crate) fn end_order_pauses(&mut self, configuration: &Configuration, venue: &VenueId) -> bool {
        let mut has_ended = false;
        for (id, blocks) in &mut self.blocks {
            let is_paused = blocks.account.as_ref().is_some_and(|block| block.cause.is_pause());
            if is_paused && gateway_venue(configuration, id) == Some(venue) {
                blocks.account = None;
                has_ended = true;
            }
        }

        self.blocks.retain(|_, blocks| !blocks.is_empty());
        has_ended
    }

    /// Drops the blocks of removed symbols, and of accounts that are no longer gateway accounts of the same
    /// venue.
    pub(crate) fn drop_unconfigured(&mut self, old: &Configuration, new: &Configuration) {
        self.blocks.retain(|id, blocks| {
            let Some(venue) = gateway_venue(new, id) else { return false };
            blocks.symbols.retain(|symbol, _| new.instrument(venue, symbol).is_some());
            gateway_venue(old, id) == Some(venue) && !blocks.is_empty()
        });
    }

    /// Adds the terms and the blocks to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.terms.len() as u64);
        for (account, term) in &self.terms {
            hasher.bytes(account.as_str().as_bytes()).u64(*term);
        }

        // Builds without blocks compute the same digest while there is none.
        for (account, blocks) in &self.blocks {
            blocks.feed(hasher.bytes(b"closures").bytes(account.as_str().as_bytes()));
        }
        for (venue, gaps) in &self.gaps {
            gaps.feed(hasher.bytes(b"gaps").bytes(venue.as_str().as_bytes()));
        }
    }
}

/// Returns the venue of an account whose orders the cluster sends.
pub(super) fn gateway_venue<'a>(configuration: &'a Configuration, id: &AccountId) -> Option<&'a VenueId> {
    let account = configuration.account(id)?;
    (account.mode == AccountMode::Gateway).then_some(&account.venue)
}
