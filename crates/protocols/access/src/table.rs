//! The table of permissions: the one that each method of the gRPC API needs.
//!
//! HTTP routes name the method whose permission they need, and each Redis command has a permission in its own
//! table. The match has no `_`, so a new method does not compile without a row here.

use client_memory::Priority;
use domain::Permission::{
    self, Administer, BackUp, Connect, HoldLease, Open, Operate, Read, RecordJob, Trade,
};
use domain::Role;
use wire::Method;

/// Permission for health checks and metrics that the config file closes: a login, as for the status of the
/// cluster.
pub(crate) const CLOSED_ENDPOINT: Permission = Connect;

/// Permission for the OpenAPI document and the files of the console: none. They are the same on every
/// cluster, and a client needs them to log in.
pub const STATIC_FILE: Permission = Open;

/// Returns the name of the least role that can call a method, or `None` if the method needs no login.
pub fn least_role(method: Method) -> Option<&'static str> {
    let permission = permission(method);
    (permission != Open).then(|| permission.least_role().name())
}

/// Returns whether a large request or reply of a method can be refused while clients hold too much of the
/// node's memory. `role` is that of the caller. A vital call renews a lease, trades, or is an operator's.
pub fn priority(method: Method, role: Option<Role>) -> Priority {
    let is_operator = matches!(role, Some(Role::Operator | Role::Admin));
    let only_reads = matches!(permission(method), Open | Connect | Read);
    let moves_state = matches!(method, Method::LeaseReadState | Method::LeaseWriteState);

    if (only_reads || moves_state) && !is_operator { Priority::Ordinary } else { Priority::Vital }
}

/// Returns the permission that a method needs. Its subject, such as a lease, is checked in addition
/// (`api/src/access`).
pub fn permission(method: Method) -> Permission {
    match method {
        Method::AccessWhoAmI => Open,
        Method::AccessListUsers
        | Method::AccessAddUser
        | Method::AccessChangeRights
        | Method::AccessRemoveUser
        | Method::AccessSetPassword
        | Method::AccessListTokens
        | Method::AccessIssueToken
        | Method::AccessRevokeToken
        | Method::AccessEnforce
        | Method::AccessDryRun => Administer,

        // A backup holds everything, whatever the scope of its user.
        Method::BackupDescribeBackup
        | Method::BackupReadSnapshot
        | Method::BackupReadLog
        | Method::BackupReadHistory => BackUp,
        // A restore decides what the cluster knows.
        Method::BackupRestore => Administer,

        Method::LeaseGet | Method::LeaseList | Method::LeaseWatch => Read,
        Method::LeaseListElections | Method::LeaseListGrants => Read,
        Method::LeaseAcquire | Method::LeaseRenew | Method::LeaseRelease => HoldLease,
        Method::LeaseStandBy => Trade,
        // The state of a bot can reveal its strategy, so even reading it takes the permission to trade.
        Method::LeaseReadState | Method::LeaseWriteState | Method::LeaseReportHolder => Trade,
        Method::LeaseHandOver => Operate,
        Method::LeaseSetElection => Administer,

        Method::OrderGet | Method::OrderList | Method::OrderWatch => Read,
        Method::OrderSubmit
        | Method::OrderSubmitBatch
        | Method::OrderSubmitOco
        | Method::OrderAuthorizeOco
        | Method::OrderCheck
        | Method::OrderCancel
        | Method::OrderReplace
        | Method::OrderAmend
        | Method::OrderAuthorize
        | Method::OrderReport => Trade,
        Method::OrderResolve | Method::OrderForceCancel | Method::OrderAcknowledge | Method::OrderAdopt => {
            Operate
        }

        Method::AccountPositions
        | Method::AccountBalances
        | Method::AccountReport
        | Method::AccountJournal
        | Method::AccountStatement
        | Method::AccountOverview
        | Method::AccountSeries => Read,
        Method::AccountAdjustPosition
        | Method::AccountAcknowledgeLostStop
        | Method::AccountAcceptFinding
        | Method::AccountVerify
        | Method::AccountAssign => Operate,

        Method::ConfigShow | Method::ConfigSwitches | Method::ConfigPlanFlatten => Read,
        Method::ConfigStop
        | Method::ConfigResume
        | Method::ConfigSetKillSwitch
        | Method::ConfigSetMode
        | Method::ConfigSetBreaker
        | Method::ConfigAudits
        | Method::AccessVerifyAudits => Operate,
        Method::ConfigApply | Method::ConfigSetDay => Administer,

        // Both use request weight at the exchange, which trading needs.
        Method::VenueSymbols | Method::VenueCheck => Operate,
        // It can also cancel orders, but only at a test exchange.
        Method::VenueProbe => Operate,
        // It only sets what an administrator has put into the desk.
        Method::VenueConfigure => Operate,
        // Each strategy has a share of the request weight.
        Method::VenueRelay | Method::VenueWatchBalances => Trade,
        // Like an order, it needs the lease of the strategy.
        Method::VenueAddMargin => Trade,

        // Every client can ask for the nodes and the leader, as a load balancer can.
        Method::ClusterStatus | Method::ClusterDiagnose | Method::ClusterMembers | Method::ClusterWatch => {
            Connect
        }
        Method::ClusterHistory | Method::ClusterAvailability | Method::ClusterUpgradeStatus => Read,
        Method::ClusterTransferLeader
        | Method::ClusterDrain
        | Method::ClusterReloadCertificates
        | Method::ClusterTestNotifications
        | Method::ClusterSetSilence
        | Method::ClusterListSilences => Operate,
        // The record of a failover drill needs `Operate` in addition, as its transfers do.
        Method::ClusterRecordJob => RecordJob,
        Method::ClusterInit
        | Method::ClusterAddMember
        | Method::ClusterPromoteMember
        | Method::ClusterRemoveMember
        | Method::ClusterAcceptFewerVoters
        | Method::ClusterAcceptAbsence
        | Method::ClusterUpdateMember
        | Method::ClusterFinishUpgrade => Administer,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use domain::Role;

    use super::*;

    /// The token of this role lies on every machine that stores backups. A new method must not widen it
    /// unnoticed.
    #[test]
    fn backup_has_only_calls_of_timers() {
        let needs_role = |method: &Method| !matches!(permission(*method), Open | Connect);
        let allowed = Method::ALL.into_iter().filter(|method| Role::Backup.has(permission(*method)));
        let expected = [
            "BackupService/DescribeBackup",
            "BackupService/ReadHistory",
            "BackupService/ReadLog",
            "BackupService/ReadSnapshot",
            "ClusterService/RecordJob",
            "LeaseService/Acquire",
            "LeaseService/Release",
            "LeaseService/Renew",
        ];
        assert_eq!(
            BTreeSet::from_iter(allowed.filter(needs_role).map(Method::name)),
            BTreeSet::from(expected)
        );
    }
}
