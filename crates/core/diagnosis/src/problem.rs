//! The codes of problems. A problem is one finding of a diagnosis: what is wrong with the cluster, and the
//! operator's next step.
//!
//! Programs match on the codes, so a code must never be renamed. Each has a [runbook](crate::runbook), which
//! explains it.

use wire::v1::{Problem, Severity};

/// Declares [`Code`] from one list, so that [`Code::ALL`] cannot miss a variant.
macro_rules! codes {
    ($($code:ident => $name:literal,)+) => {
        /// The kind of a problem.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code { $($code,)+ }

        impl Code {
            pub const ALL: &[Self] = &[$(Self::$code,)+];

            /// Returns the name that programs match on.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$code => $name,)+ }
            }
        }
    };
}

codes! {
    // The cluster and its nodes.
    NotInitialized => "not_initialized",
    NoQuorum => "no_quorum",
    NoCommits => "no_commits",
    LeaderSlow => "leader_slow",
    BotThrottled => "bot_throttled",
    LeaderNotActive => "leader_not_active",
    NoFailureTolerance => "no_failure_tolerance",
    TooFewVoters => "too_few_voters",
    NodeUnreachable => "node_unreachable",
    NodeCrashLoop => "node_crash_loop",
    MemberAddressDiffers => "member_address_differs",
    NodeNotReplicating => "node_not_replicating",
    NodeNotServing => "node_not_serving",
    DiskHangs => "disk_hangs",
    NodeLagging => "node_lagging",
    NodeDraining => "node_draining",
    NodeRemoved => "node_removed",
    NodeOutOfService => "node_out_of_service",
    NodeDataLost => "node_data_lost",
    NodeNotAdded => "node_not_added",
    NodeOfOtherCluster => "node_of_other_cluster",
    DiskLow => "disk_low",
    DiskFilling => "disk_filling",
    MemoryLow => "memory_low",
    ReserveUsedUp => "reserve_used_up",
    ClockSkew => "clock_skew",
    VersionsDiffer => "versions_differ",
    UpgradeUnfinished => "upgrade_unfinished",
    CertificateExpiring => "certificate_expiring",
    CertificateUnusable => "certificate_unusable",
    PeerConnectionFailed => "peer_connection_failed",
    RestartUnsafe => "restart_unsafe",
    HistoryIncomplete => "history_incomplete",
    TlsOptional => "tls_optional",
    KeyStoreFull => "key_store_full",
    ElectionVacant => "election_vacant",
    ElectionEndless => "election_endless",
    ElectionFlapping => "election_flapping",
    PasswordsDiffer => "passwords_differ",
    NotificationFailed => "notification_failed",
    BackupStale => "backup_stale",
    BackupAtRisk => "backup_at_risk",
    DrillOverdue => "drill_overdue",
    DrillFailed => "drill_failed",
    PermissionsOff => "permissions_off",
    AlertsOff => "alerts_off",
    SecretReadable => "secret_readable",
    KeyWithdraws => "key_withdraws",
    TokenExpiring => "token_expiring",

    // Trading.
    KillSwitchEngaged => "kill_switch_engaged",
    ModeRestricted => "mode_restricted",
    BreakerOpen => "breaker_open",
    AccountClosed => "account_closed",
    SymbolsClosed => "symbols_closed",
    OrdersFailing => "orders_failing",
    OrdersUnresolved => "orders_unresolved",
    BalanceDiffers => "balance_differs",
    PositionDiffers => "position_differs",
    JournalDiffers => "journal_differs",
    PositionLiquidated => "position_liquidated",
    OrderStoreFull => "order_store_full",
    StandbysMissing => "standbys_missing",
    BotMissing => "bot_missing",
    BotCrashLoop => "bot_crash_loop",
    BotCutOff => "bot_cut_off",
    OrdersUnclaimed => "orders_unclaimed",
    StateUnsaved => "state_unsaved",
    StateNearlyFull => "state_nearly_full",
    LeaseInOtherDatabase => "lease_in_other_database",
    LeaseOfWrongType => "lease_of_wrong_type",
    ExchangeDown => "exchange_down",
    ExchangeFlapping => "exchange_flapping",
    ExchangeUnreachable => "exchange_unreachable",
    ExchangeClockSkew => "exchange_clock_skew",
    ApiKeyUnusable => "api_key_unusable",

    // These arrive as text in the notes of a node, from `NoteKind` and `RiskCode`.
    VenueKindUnknown => "venue_kind_unknown",
    LossLimitReached => "loss_limit_reached",
    OrdersRestored => "orders_restored",
    OrdersAbandoned => "orders_abandoned",
    EventsInterrupted => "events_interrupted",
    PricesMissing => "prices_missing",
    ComparisonFailed => "comparison_failed",
    RowsUnreadable => "rows_unreadable",
    AssetsDiffer => "assets_differ",
    FlattenWaiting => "flatten_waiting",
    FlattenIncomplete => "flatten_incomplete",
    CountdownFailed => "countdown_failed",
    ExchangeOverloaded => "exchange_overloaded",
    IncomeUnread => "income_unread",
    VerificationBehind => "verification_behind",
    SettingsUnread => "settings_unread",
    ExitRefused => "exit_refused",
    EntriesRefused => "entries_refused",
    PriceIgnored => "price_ignored",
    StopCanceled => "stop_canceled",
    TradesUnassigned => "trades_unassigned",
    CoinsMissing => "coins_missing",
    PositionStranded => "position_stranded",
    DayAhead => "day_ahead",
    StopFailed => "stop_failed",
    StopLost => "stop_lost",
    StopMissing => "stop_missing",
    ViewDiffers => "view_differs",
    StopTooLarge => "stop_too_large",
    LiquidationNear => "liquidation_near",
    SettingsDiffer => "settings_differ",
}

impl Code {
    /// Returns the code with this name, or `None` if it is unknown: a node of a later version can report new
    /// codes.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.as_str() == name)
    }

    /// Whether the subject of its problems is a node. An account or a strategy can have the same name as one.
    pub fn is_about_node(self) -> bool {
        matches!(
            self,
            Self::NodeUnreachable
                | Self::NodeNotReplicating
                | Self::NodeNotServing
                | Self::NodeLagging
                | Self::NodeRemoved
                | Self::NodeOutOfService
                | Self::NodeDataLost
                | Self::NodeNotAdded
                | Self::NodeOfOtherCluster
                | Self::NodeCrashLoop
                | Self::MemberAddressDiffers
                | Self::DiskHangs
                | Self::DiskLow
                | Self::DiskFilling
                | Self::ClockSkew
                | Self::CertificateExpiring
                | Self::CertificateUnusable
                | Self::PeerConnectionFailed
                | Self::RestartUnsafe
                | Self::TlsOptional
                | Self::ExchangeUnreachable
                | Self::ExchangeClockSkew
                | Self::ApiKeyUnusable
        )
    }

    pub(crate) fn warning(self, what: impl Into<String>, next: impl Into<String>) -> Problem {
        self.problem(Severity::Warning, what, next)
    }

    pub(crate) fn critical(self, what: impl Into<String>, next: impl Into<String>) -> Problem {
        self.problem(Severity::Critical, what, next)
    }

    /// Returns a problem with this code. `what` describes it for people, and `next` is the operator's next
    /// step.
    pub(crate) fn problem(
        self,
        severity: Severity,
        what: impl Into<String>,
        next: impl Into<String>,
    ) -> Problem {
        Problem {
            code: self.as_str().into(),
            severity: severity.into(),
            what: what.into(),
            next: next.into(),
            ..Problem::default()
        }
    }
}

/// Marks a problem as the consequence of another one. Tables then show only the cause, so that one outage is
/// one row.
pub(crate) fn caused_by(cause: Option<Code>, problem: Problem) -> Problem {
    Problem { caused_by: cause.map(|code| code.as_str().into()), ..problem }
}

/// Names the node, venue, account or scope that a problem concerns. Notifications recognise a problem by its
/// code and this subject.
pub(crate) fn about(subject: &str, problem: Problem) -> Problem {
    Problem { subject: subject.into(), ..problem }
}
