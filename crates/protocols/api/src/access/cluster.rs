//! `tenure.v1.ClusterService` with proven actors in the audit history, and without foreign accounts in the
//! status.

use access::{Caller, ReadScope};
use consensus::Replica;
use domain::Permission;
use domain::access::Subject;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tonic::{Request, Response, Status};
use wire::v1::{self, cluster_service_server::ClusterService};

use super::config::retain_visible;
use super::guard::{Guarded, guarded};
use super::status_of;

guarded! {
    ClusterService {
        // These methods name no lease or account, so the role that was checked at the login is enough.
        init(InitRequest) -> InitResponse = |_, _| Ok(());
        members(MembersRequest) -> MembersResponse = |_, _| Ok(());
        history(HistoryRequest) -> HistoryResponse = |_, _| Ok(());
        upgrade_status(UpgradeStatusRequest) -> UpgradeStatusResponse = |_, _| Ok(());
        reload_certificates(ReloadCertificatesRequest) -> ReloadCertificatesResponse = |_, _| Ok(());
        test_notifications(TestNotificationsRequest) -> TestNotificationsResponse = |_, _| Ok(());
        list_silences(ListSilencesRequest) -> ListSilencesResponse = |_, _| Ok(());
        accept_absence(AcceptAbsenceRequest, signs reason) -> AcceptAbsenceResponse = |_, _| Ok(());
        add_member(AddMemberRequest, signs reason) -> AddMemberResponse = |_, _| Ok(());
        promote_member(PromoteMemberRequest, signs reason) -> PromoteMemberResponse = |_, _| Ok(());
        remove_member(RemoveMemberRequest, signs reason) -> RemoveMemberResponse = |_, _| Ok(());
        accept_fewer_voters(AcceptFewerVotersRequest, signs reason) -> AcceptFewerVotersResponse = |_, _| Ok(());
        update_member(UpdateMemberRequest, signs reason) -> UpdateMemberResponse = |_, _| Ok(());
        transfer_leader(TransferLeaderRequest, signs reason) -> TransferLeaderResponse = |_, _| Ok(());
        drain(DrainRequest, signs reason) -> DrainResponse = |_, _| Ok(());
        finish_upgrade(FinishUpgradeRequest, signs reason) -> FinishUpgradeResponse = |_, _| Ok(());

        record_job(RecordJobRequest, signs reason) -> RecordJobResponse = |guard, request| guard.job(request.job.as_ref());
        set_silence(SetSilenceRequest, signs reason) -> SetSilenceResponse = |guard, request| guard.silence(request);
    }

    type WatchStream = BoxStream<'static, Result<v1::ClusterServiceWatchResponse, Status>>;

    async fn availability(
        &self,
        request: Request<v1::AvailabilityRequest>,
    ) -> Result<Response<v1::AvailabilityResponse>, Status> {
        // Only a caller in this process can have set the read scope: the status page, which names no account.
        let read_scope = request.extensions().get().cloned().unwrap_or_else(|| self.gate.read_scope(&Caller::current()));
        let mut period = self.service.availability(request).await?;
        let sees = |account: &str| account.parse().is_ok_and(|account| read_scope.has_account(&account));
        period.get_mut().trading.retain(|row| sees(&row.account));
        period.get_mut().verification.retain(|row| sees(&row.account));
        period.get_mut().elections.retain(|row| read_scope.has_lease(row.name.as_bytes()));

        // A strategy is shown only to a caller who may see all its accounts. Those of a removed strategy are
        // not known any more.
        let sees_all = matches!(read_scope, ReadScope::Everything);
        let state = self.replica.local();
        let is_in_sight = |row: &v1::StrategyAvailability| {
            let strategy = row.strategy.parse().ok().and_then(|id| state.trading().configuration.strategy(&id));
            strategy.map_or(sees_all, |strategy| strategy.accounts.iter().all(|account| read_scope.has_account(account)))
        };
        period.get_mut().strategies.retain(is_in_sight);
        Ok(period)
    }

    async fn status(&self, request: Request<v1::StatusRequest>) -> Result<Response<v1::StatusResponse>, Status> {
        let mut status = self.service.status(request).await?;
        hide_accounts(&self.gate.read_scope(&Caller::current()), &self.replica, status.get_mut());
        Ok(status)
    }

    async fn diagnose(&self, mut request: Request<v1::DiagnoseRequest>) -> Result<Response<v1::DiagnoseResponse>, Status> {
        // Problems name accounts in their texts, so the service must hide them before it diagnoses.
        // The status page brings its own read scope. No client can set an extension.
        request.extensions_mut().get_or_insert_with(|| self.gate.read_scope(&Caller::current()));
        self.service.diagnose(request).await
    }

    async fn watch(
        &self,
        request: Request<v1::ClusterServiceWatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let changes = self.service.watch(request).await?.into_inner();

        // The scope is read for each message, because it can change during the watch.
        let gate = self.gate.clone();
        let replica = self.replica.clone();
        let caller = Caller::current();
        let visible = changes.map(move |mut change| {
            if let Some(status) = change.as_mut().ok().and_then(|change| change.status.as_mut()) {
                hide_accounts(&gate.read_scope(&caller), &replica, status);
            }
            change
        });
        // The watch needs no permission beyond a valid login.
        Ok(Response::new(self.while_allowed(visible, |_, _| true)))
    }
}

impl<S> Guarded<S> {
    /// Checks the right to record a job. The role `backup` records only those that it can run.
    fn job(&self, job: Option<&v1::Job>) -> Result<(), Status> {
        if matches!(job.map(v1::Job::kind), Some(v1::JobKind::Backup | v1::JobKind::RestoreDrill)) {
            return Ok(());
        }
        self.gate.admit(&Caller::current(), Permission::Operate).map_err(|refused| status_of(&refused))
    }

    /// Checks the right to a silence. That of a code mutes it for every account, so the caller must have them
    /// all. Any operator may drain a node, and so may silence one, or end a silence.
    fn silence(&self, request: &v1::SetSilenceRequest) -> Result<(), Status> {
        if request.undo || request.node.is_some() {
            return Ok(());
        }

        let own = self.gate.read_scope(&Caller::current());
        let configuration = self.replica.local().trading().configuration.clone();
        if configuration.accounts().all(|account| own.has_account(&account.id)) {
            return Ok(());
        }
        // This refusal names no foreign account.
        self.check(Subject::AllAccounts)
    }
}

/// Removes everything from a status that could name an account outside the caller's scope.
pub(crate) fn hide_accounts(read_scope: &ReadScope, replica: &Replica, status: &mut v1::StatusResponse) {
    let v1::StatusResponse { accounts, kill_switches, modes, key_faults, findings, verdicts, .. } = status;
    if read_scope.has_all_accounts() {
        return;
    }

    let is_own = |account: &str| account.parse().is_ok_and(|account| read_scope.has_account(&account));
    accounts.retain(|account| is_own(&account.account));
    key_faults.retain(|fault| is_own(&fault.account));
    findings.retain(|finding| is_own(&finding.account));
    retain_visible(read_scope, replica, [kill_switches, modes]);

    // A trader may belong to a foreign account. The verdict is decided again without the obstacles of
    // traders.
    verdicts.retain(|verdict| is_own(&verdict.account));
    for verdict in verdicts {
        verdict.obstacles.retain(|obstacle| obstacle.trader.is_none());
        diagnosis::verdict::decide(verdict);
    }

    // Their texts can name any account.
    (status.notes, status.risk_notes, status.upgrade_effects) = Default::default();
    if let Some(records) = &mut status.safeguards {
        hide_in_safeguards(read_scope, records);
    }
}

/// Removes the tokens of other users, who can be the bots of foreign accounts, and the texts that can name
/// an account.
fn hide_in_safeguards(read_scope: &ReadScope, records: &mut v1::SafeguardRecords) {
    let is_own =
        |user: &str| matches!(read_scope, ReadScope::Limited(_, caller, _) if caller.as_str() == user);
    records.tokens.retain(|token| is_own(&token.user));

    for job in records.jobs.iter_mut().filter_map(|last| last.job.as_mut()) {
        if job.kind() != v1::JobKind::Backup {
            job.summary.clear();
        }
    }
    for silence in &mut records.silences {
        silence.reason.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use domain::FeatureLevel;
    use store::{FaultyDisk, MemoryIndex};
    use testing::node::{self, NoPeers, TestClock};

    use super::*;

    #[tokio::test]
    async fn status_names_no_foreign_account() {
        let (disk, index) = (FaultyDisk::new(1), Box::<MemoryIndex>::default());
        let replica =
            node::start(1, &disk, TestClock::default(), Arc::new(NoPeers), index, FeatureLevel::NEWEST).await;
        let note = v1::TradingNote { what: "account main has no coins".into(), ..Default::default() };
        let mut status = v1::StatusResponse {
            notes: vec![note.clone()],
            risk_notes: vec![note],
            upgrade_effects: vec!["account main gets a position".into()],
            verdicts: vec![v1::Verdict { account: "main".into(), ..Default::default() }],
            ..Default::default()
        };

        hide_accounts(&ReadScope::Nothing, &replica, &mut status);
        assert_eq!(status, v1::StatusResponse::default());
    }

    #[test]
    fn limited_user_sees_only_own_tokens() {
        let token = |user: &str| v1::TokenUse { user: user.into(), ..Default::default() };
        let silence = v1::Silence { reason: "account hedge moves".into(), ..Default::default() };
        let mut records = v1::SafeguardRecords {
            tokens: vec![token("grid"), token("hedger")],
            silences: vec![silence],
            ..Default::default()
        };

        hide_in_safeguards(
            &ReadScope::Limited(Arc::default(), "grid".parse().unwrap(), Arc::default()),
            &mut records,
        );
        assert_eq!((records.tokens, records.silences), (vec![token("grid")], vec![v1::Silence::default()]));
    }
}
