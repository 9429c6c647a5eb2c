//! A trading strategy: its accounts, symbols and limits, and the lease that decides which process trades it.
//!
//! An order on another account or in another symbol is refused. An invalid strategy is never stored: it is
//! rejected together with its whole configuration.

use std::collections::{BTreeMap, BTreeSet};

use crate::digest::Hasher;
use crate::trading::limits::{Limits, feed_limits};
use crate::{AccountId, LeaseName, StrategyId, Symbol};

/// Name of the strategy that `tenure setup` writes for orders by hand, and for drills.
pub const MANUAL: &str = "manual";

/// Configuration of a strategy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Strategy {
    pub id: StrategyId,
    /// Accounts on which the strategy may trade.
    pub accounts: BTreeSet<AccountId>,
    /// Lease whose holder trades the strategy.
    pub lease: LeaseName,
    /// Symbols that the strategy may trade. Empty: all.
    pub symbols: BTreeSet<Symbol>,
    /// Time without a holder of the lease after which the leader cancels the strategy's orders on gateway
    /// accounts.
    pub cancel_after_lease_loss_ms: Option<u64>,
    /// Whether those cancels leave protective stops. Only old desks lack this and the next setting.
    pub keep_stops: bool,
    /// Whether its stops and exits get the privileges of `docs/protection.md`.
    pub protect_positions: bool,
    /// Whether a position that stays without a stop is a problem in `tenure status`. `None`: it is, if that
    /// position or the previous one in its symbol has had a stop.
    pub stop_required: Option<bool>,
    /// Greatest distance of a safety stop from the entry price, in basis points. 0: the strategy wants none.
    pub safety_stop_bps: Option<u32>,
    /// Number of processes that must wait for the lease. Fewer are a problem in `tenure status`.
    pub standbys_min: u32,
    pub limits: Limits,
    pub symbol_limits: BTreeMap<Symbol, Limits>,
}

impl Strategy {
    pub fn may_trade(&self, symbol: &Symbol) -> bool {
        self.symbols.is_empty() || self.symbols.contains(symbol)
    }

    /// Adds every field to the hash of the configuration, which must be the same in all builds.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self {
            id,
            accounts,
            lease,
            symbols,
            cancel_after_lease_loss_ms,
            keep_stops,
            protect_positions,
            stop_required,
            safety_stop_bps,
            standbys_min,
            limits,
            symbol_limits,
        } = self;

        hasher.bytes(id.as_str().as_bytes()).bytes(lease.as_str().as_bytes()).u64(accounts.len() as u64);
        for account in accounts {
            hasher.bytes(account.as_str().as_bytes());
        }
        hasher.u64(symbols.len() as u64);
        for symbol in symbols {
            hasher.bytes(symbol.as_str().as_bytes());
        }
        feed_limits(limits, symbol_limits, hasher);

        // A strategy from before these fields existed keeps its digest.
        if let Some(delay_ms) = cancel_after_lease_loss_ms {
            hasher.bytes(b"lease loss").u64(*delay_ms);
        }
        if *keep_stops {
            hasher.bytes(b"keep stops");
        }
        if *standbys_min > 0 {
            hasher.bytes(b"standbys").u64((*standbys_min).into());
        }
        if *protect_positions {
            hasher.bytes(b"protect positions");
        }
        if let Some(is_required) = stop_required {
            hasher.bytes(if *is_required { b"stop required" } else { b"stop optional" });
        }
        if let Some(bps) = safety_stop_bps {
            hasher.bytes(b"safety stop").u64((*bps).into());
        }
    }
}
