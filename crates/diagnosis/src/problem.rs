//! The codes of problems. Programs match on them, so a code is never renamed. `docs/problems.md` must explain each.
//!
//! The leader's warnings about accounts bring their own codes (`controller/src/notes.rs`).

use wire::v1::{Problem, Severity};

macro_rules! codes {
    ($($code:ident => $name:literal,)+) => {
        #[derive(Clone, Copy)]
        pub(crate) enum Code { $($code,)+ }

        /// The codes of all problems that this crate finds.
        pub const CODES: &[&str] = &[$($name,)+];
    };
}

codes! {
    NotInitialized => "not_initialized",
    NoQuorum => "no_quorum",
    LeaderNotActive => "leader_not_active",
    NoFailureTolerance => "no_failure_tolerance",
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
}

impl Code {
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
        let (code, what, next) = (CODES[self as usize].into(), what.into(), next.into());
        Problem { code, severity: severity.into(), what, since_unix_ms: None, next }
    }
}
