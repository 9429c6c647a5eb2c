//! `tenure.v1.ClusterService` with proven actors in the audit history, and without foreign accounts in the status.

use access::{Caller, Sight};
use consensus::Replica;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tonic::{Request, Response, Status};
use wire::v1::{self, cluster_service_server::ClusterService};

use super::config::retain_visible;
use super::guard::{Guarded, guarded};

guarded! {
    ClusterService {
        init(InitRequest) -> InitResponse = |_, _| Ok(());
        members(MembersRequest) -> MembersResponse = |_, _| Ok(());
        history(HistoryRequest) -> HistoryResponse = |_, _| Ok(());
        availability(AvailabilityRequest) -> AvailabilityResponse = |_, _| Ok(());
        upgrade_status(UpgradeStatusRequest) -> UpgradeStatusResponse = |_, _| Ok(());
        reload_certificates(ReloadCertificatesRequest) -> ReloadCertificatesResponse = |_, _| Ok(());
        add_member(AddMemberRequest) -> AddMemberResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
        promote_member(PromoteMemberRequest) -> PromoteMemberResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
        remove_member(RemoveMemberRequest) -> RemoveMemberResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
        update_member(UpdateMemberRequest) -> UpdateMemberResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
        transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
        drain(DrainRequest) -> DrainResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
        record_job(RecordJobRequest) -> RecordJobResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
        finish_upgrade(FinishUpgradeRequest) -> FinishUpgradeResponse = |guard, request| {
            guard.sign(&mut request.reason);
            Ok(())
        };
    }

    type WatchStream = BoxStream<'static, Result<v1::ClusterServiceWatchResponse, Status>>;

    async fn status(&self, request: Request<v1::StatusRequest>) -> Result<Response<v1::StatusResponse>, Status> {
        let mut status = self.service.status(request).await?;
        hide_accounts(&self.gate.sight(&Caller::current()), &self.replica, status.get_mut());
        Ok(status)
    }

    async fn diagnose(&self, mut request: Request<v1::DiagnoseRequest>) -> Result<Response<v1::DiagnoseResponse>, Status> {
        // Problems name accounts in their texts, so the service must hide them before it diagnoses.
        // The status page brings its own sight. No client can set an extension.
        request.extensions_mut().get_or_insert_with(|| self.gate.sight(&Caller::current()));
        self.service.diagnose(request).await
    }

    async fn watch(
        &self,
        request: Request<v1::ClusterServiceWatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let changes = self.service.watch(request).await?.into_inner();
        let (gate, replica, caller) = (self.gate.clone(), self.replica.clone(), Caller::current());
        let seen = changes.map(move |mut change| {
            if let Some(status) = change.as_mut().ok().and_then(|change| change.status.as_mut()) {
                hide_accounts(&gate.sight(&caller), &replica, status);
            }
            change
        });
        Ok(Response::new(self.while_allowed(seen, |_, _| true)))
    }
}

pub(crate) fn hide_accounts(sight: &Sight, replica: &Replica, status: &mut v1::StatusResponse) {
    let v1::StatusResponse { accounts, kill_switches, modes, key_faults, findings, notes, .. } = status;
    if sight.has_all_accounts() {
        return;
    }
    let is_own = |account: &str| account.parse().is_ok_and(|account| sight.has_account(&account));
    accounts.retain(|account| is_own(&account.account));
    key_faults.retain(|fault| is_own(&fault.account));
    findings.retain(|finding| is_own(&finding.account));
    // Their texts can name any account.
    notes.clear();
    retain_visible(sight, replica, [kill_switches, modes]);
}
