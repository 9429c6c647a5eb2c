//! The codes of problems. Programs match on them, so a code is never renamed. `docs/problems.md` must explain each.
//!
//! The notes of a node bring their codes as text (`controller/src/notes.rs`, `api/src/risk/code.rs`).

use wire::v1::{Problem, Severity};

macro_rules! codes {
    ($($code:ident => $name:literal,)+) => {
        /// The kind of a problem.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code { $($code,)+ }

        impl Code {
            pub const ALL: &[Self] = &[$(Self::$code,)+];

            pub fn as_str(self) -> &'static str {
                match self { $(Self::$code => $name,)+ }
            }
        }
    };
}

codes! {
    NotInitialized => "not_initialized",
    NoQuorum => "no_quorum",
    LeaderNotActive => "leader_not_active",
    NoCommits => "no_commits",
    LeaderSlow => "leader_slow",
    NoFailureTolerance => "no_failure_tolerance",
    TooFewVoters => "too_few_voters",
    NodeNotServing => "node_not_serving",
    DiskHangs => "disk_hangs",
    NodeUnreachable => "node_unreachable",
    NodeRemoved => "node_removed",
    NodeNotReplicating => "node_not_replicating",
    NodeLagging => "node_lagging",
    NodeDraining => "node_draining",
    NodeOutOfService => "node_out_of_service",
    NodeNotAdded => "node_not_added",
    NodeDataLost => "node_data_lost",
    NodeOfOtherCluster => "node_of_other_cluster",
    DiskLow => "disk_low",
    ClockSkew => "clock_skew",
    VersionsDiffer => "versions_differ",
    UpgradeUnfinished => "upgrade_unfinished",
    AccountClosed => "account_closed",
    SymbolsClosed => "symbols_closed",
    OrdersUnresolved => "orders_unresolved",
    BalanceDiffers => "balance_differs",
    BreakerOpen => "breaker_open",
    OrderStoreFull => "order_store_full",
    StandbysMissing => "standbys_missing",
    ExchangeDown => "exchange_down",
    ExchangeUnreachable => "exchange_unreachable",
    KillSwitchEngaged => "kill_switch_engaged",
    ModeRestricted => "mode_restricted",
    ExchangeClockSkew => "exchange_clock_skew",
    ApiKeyUnusable => "api_key_unusable",
    CertificateExpiring => "certificate_expiring",
    CertificateUnusable => "certificate_unusable",
    TlsOptional => "tls_optional",
    PeerConnectionFailed => "peer_connection_failed",
    RestartUnsafe => "restart_unsafe",
    VenueKindUnknown => "venue_kind_unknown",
    LossLimitReached => "loss_limit_reached",
    OrdersRestored => "orders_restored",
    OrdersAbandoned => "orders_abandoned",
    EventsInterrupted => "events_interrupted",
    ComparisonFailed => "comparison_failed",
    OrdersNotSent => "orders_not_sent",
    AssetsDiffer => "assets_differ",
    ExitRefused => "exit_refused",
    PriceIgnored => "price_ignored",
    StopCanceled => "stop_canceled",
    TradesUnassigned => "trades_unassigned",
    CoinsMissing => "coins_missing",
    PositionStranded => "position_stranded",
    DayAhead => "day_ahead",
}

impl Code {
    /// Returns the code with this name; `None` for one of a later version.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.as_str() == name)
    }

    pub(crate) fn warning(self, what: impl Into<String>, next: impl Into<String>) -> Problem {
        self.problem(Severity::Warning, what, next)
    }

    pub(crate) fn critical(self, what: impl Into<String>, next: impl Into<String>) -> Problem {
        self.problem(Severity::Critical, what, next)
    }

    pub(crate) fn problem(
        self,
        severity: Severity,
        what: impl Into<String>,
        next: impl Into<String>,
    ) -> Problem {
        let (code, what, next) = (self.as_str().into(), what.into(), next.into());
        Problem { code, severity: severity.into(), what, since_unix_ms: None, next, caused_by: None }
    }
}

/// Marks a problem as the consequence of another one, which tables then show in its place.
pub(crate) fn caused_by(cause: Option<Code>, problem: Problem) -> Problem {
    Problem { caused_by: cause.map(|code| code.as_str().into()), ..problem }
}
