//! An account at a venue: who sends its orders, the lease of its strategies, and its limits.
//!
//! An invalid account is never stored: it is rejected together with its whole configuration.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::orders::report::Weight;
use crate::trading::futures::settings::FuturesSettings;
use crate::trading::limits::{Limits, feed_limits};
use crate::trading::venue::Market;
use crate::words::words;
use crate::{AccountId, LeaseName, Symbol, VenueId};

/// Configuration of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    pub id: AccountId,
    pub venue: VenueId,
    pub mode: AccountMode,
    /// Lease that all strategies of the account share. `None`: each strategy has its own.
    pub lease: Option<LeaseName>,
    /// Receive window in milliseconds: an order may enter the venue only this long after its authorisation.
    pub window_ms: u64,
    /// Weight of a bot's reports about orders: evidence, or only a hint.
    pub bot_reports: Weight,
    /// Whether the account takes orders only after it was reconciled with its venue in the current term.
    pub reconciliation: bool,
    /// Whether the leader reconciles a direct account with its venue, as it does every gateway account.
    pub watch: bool,
    pub on_difference: OnDifference,
    /// Whether an order that is unknown after a failover closes its symbol until it is resolved.
    pub close_on_unknown: bool,
    /// Set for a futures account. Any other account counts as a spot account, whatever the kind of its venue.
    pub futures: Option<FuturesSettings>,
    pub limits: Limits,
    pub symbol_limits: BTreeMap<Symbol, Limits>,
}

/// Mode of an account: who sends its orders to the venue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccountMode {
    /// On a *gateway* account, bots submit their orders to the cluster, and the leader sends them.
    Gateway = 0,
    /// On a *direct* account, bots send their orders themselves, after the cluster has authorised them.
    Direct = 1,
}

/// Effect on the account's trading of a finding: a lasting difference between a balance in the log and at the
/// venue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum OnDifference {
    #[default]
    Warn = 0,
    ReduceOnly = 1,
    CancelOnly = 2,
}

words! {
    OnDifference {
        Warn => "warn",
        ReduceOnly => "reduce-only",
        CancelOnly => "cancel-only",
    }
    AccountMode {
        Gateway => "gateway",
        Direct => "direct",
    }
}

impl AccountMode {
    /// Returns whether an account of this mode must be reconciled if its configuration leaves that open. Only
    /// the cluster can compare what the cluster sends; only bots know what they sent.
    pub fn reconciliation_default(self) -> bool {
        self == Self::Gateway
    }
}

impl Account {
    /// Returns whether the account is *followed*: the leader reads it at its venue, and reconciles the log
    /// with it.
    pub fn is_followed(&self) -> bool {
        self.mode == AccountMode::Gateway || self.watch
    }

    pub fn market(&self) -> Market {
        if self.futures.is_some() { Market::Linear } else { Market::Spot }
    }

    /// Adds every field to the hash of the configuration, which must be the same in all builds.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self {
            id,
            venue,
            mode,
            lease,
            window_ms,
            bot_reports,
            reconciliation,
            watch,
            on_difference,
            close_on_unknown,
            futures,
            limits,
            symbol_limits,
        } = self;

        hasher.bytes(id.as_str().as_bytes()).bytes(venue.as_str().as_bytes());
        hasher.bytes(lease.as_ref().map_or("", LeaseName::as_str).as_bytes());
        hasher.u64(*mode as u64).u64(*window_ms).u64(*bot_reports as u64).u64((*reconciliation).into());
        feed_limits(limits, symbol_limits, hasher);

        // An account from before these fields existed keeps its digest.
        if *watch || *on_difference != OnDifference::Warn {
            hasher.bytes(b"followed").u64((*watch).into()).u64(*on_difference as u64);
        }
        if *close_on_unknown {
            hasher.bytes(b"close on unknown");
        }
        if let Some(futures) = futures {
            futures.feed(hasher);
        }
    }
}
