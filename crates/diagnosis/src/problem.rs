//! The codes of problems. Programs match on them, so a code is never renamed. `docs/problems.md` must explain each.
//!
//! The leader's warnings about accounts bring their own codes (`controller/src/notes.rs`).

use wire::v1::{Problem, Severity};

#[derive(Clone, Copy)]
pub(crate) enum Code {
    NotInitialized,
    NoQuorum,
    LeaderNotActive,
    NoFailureTolerance,
    NodeUnreachable,
    NodeRemoved,
    NodeNotReplicating,
    NodeLagging,
    NodeDraining,
    NodeOutOfService,
    NodeNotAdded,
    NodeDataLost,
    NodeOfOtherCluster,
    DiskLow,
    ClockSkew,
    VersionsDiffer,
    UpgradeUnfinished,
    AccountClosed,
    SymbolsClosed,
    OrdersUnresolved,
    BalanceDiffers,
    BreakerOpen,
    ExchangeUnreachable,
    KillSwitchEngaged,
    ModeRestricted,
    ExchangeClockSkew,
    ApiKeyUnusable,
    CertificateExpiring,
    CertificateUnusable,
    TlsOptional,
    PeerConnectionFailed,
    RestartUnsafe,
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
        let (code, what, next) = (self.name().into(), what.into(), next.into());
        Problem { code, severity: severity.into(), what, since_unix_ms: None, next }
    }

    fn name(self) -> &'static str {
        match self {
            Self::NotInitialized => "not_initialized",
            Self::NoQuorum => "no_quorum",
            Self::LeaderNotActive => "leader_not_active",
            Self::NoFailureTolerance => "no_failure_tolerance",
            Self::NodeUnreachable => "node_unreachable",
            Self::NodeRemoved => "node_removed",
            Self::NodeNotReplicating => "node_not_replicating",
            Self::NodeLagging => "node_lagging",
            Self::NodeDraining => "node_draining",
            Self::NodeOutOfService => "node_out_of_service",
            Self::NodeNotAdded => "node_not_added",
            Self::NodeDataLost => "node_data_lost",
            Self::NodeOfOtherCluster => "node_of_other_cluster",
            Self::DiskLow => "disk_low",
            Self::ClockSkew => "clock_skew",
            Self::VersionsDiffer => "versions_differ",
            Self::UpgradeUnfinished => "upgrade_unfinished",
            Self::AccountClosed => "account_closed",
            Self::SymbolsClosed => "symbols_closed",
            Self::OrdersUnresolved => "orders_unresolved",
            Self::BalanceDiffers => "balance_differs",
            Self::BreakerOpen => "breaker_open",
            Self::ExchangeUnreachable => "exchange_unreachable",
            Self::KillSwitchEngaged => "kill_switch_engaged",
            Self::ModeRestricted => "mode_restricted",
            Self::ExchangeClockSkew => "exchange_clock_skew",
            Self::ApiKeyUnusable => "api_key_unusable",
            Self::CertificateExpiring => "certificate_expiring",
            Self::CertificateUnusable => "certificate_unusable",
            Self::TlsOptional => "tls_optional",
            Self::PeerConnectionFailed => "peer_connection_failed",
            Self::RestartUnsafe => "restart_unsafe",
        }
    }
}
