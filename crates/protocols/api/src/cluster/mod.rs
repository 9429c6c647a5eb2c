//! `tenure.v1.ClusterService`: status, members, leadership, upgrades and the history of leaders. Every change
//! is recorded in the audit history.
//!
//! Without a quorum, `Status`, `Diagnose`, `UpgradeStatus`, `History`, `Availability`, `ListSilences` and
//! `Watch` still answer, and changes fail.
//!
//! A *drain* prepares a node for a stop: it gives up leadership, and sends its watchers to other nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use access::{ReadScope, TokenUse};
use client_memory::Priority;
use consensus::environment::BoxFuture;
use consensus::{AdminError, Build, Change, Contact, Member, Replica};
use domain::{AccountId, Answer, Audit, Cause, NodeId, Serial, Tenure, VenueId};
use tokio::sync::{Mutex, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use wire::Method;
use wire::v1::{self, cluster_service_server::ClusterService};

use crate::call::{header, local_header, propose, read_state, reused_request_id};
use crate::config::is_unlogged;
use crate::limits::WATCH_BUFFER;
use crate::refusal::{Reason, from_admin, from_read, reason_of};
use crate::venue::{LeaderRelay, LocalVenues, MarginSender};
use crate::write_id::WriteId;

mod addresses;
mod availability;
mod decisions;
mod founding;
mod gateway;
mod job;
mod safeguards;
mod status;
mod survey;
mod take_overs;
mod totals;
mod trading_availability;
mod verification;
mod voters;

pub use founding::Exposure;

/// Returns the wall-clock time in milliseconds since 1970, for audit records.
pub type WallClock = Arc<dyn Fn() -> i64 + Send + Sync>;

/// Facts about this node that are not in the log, such as its exchanges, API keys, certificates and disk.
#[derive(Clone, Debug, Default)]
pub struct LocalFacts {
    /// For each exchange that has reported its time: how far its clock is ahead of this node's, in
    /// milliseconds.
    pub exchange_clocks: Vec<(VenueId, i64)>,
    /// Accounts that this node could not trade on if it led, with the reason.
    pub key_faults: BTreeMap<AccountId, String>,
    /// Routes of this node to the exchanges.
    pub ways: Vec<v1::Way>,
    pub notes: Vec<v1::TradingNote>,
    /// Observations about this node's own clients.
    pub node_notes: Vec<v1::TradingNote>,
    pub certificates: Vec<v1::Certificate>,
    /// Listeners beyond loopback that also serve clients without TLS.
    pub optional_tls: Vec<&'static str>,
    pub latent_faults: Vec<v1::LatentFault>,
    /// The recent crashes of this node, in milliseconds since 1970.
    pub crashes_ms: Vec<i64>,
    pub disk: Option<v1::DiskSpace>,
    pub peer_reports: Vec<v1::MemberReport>,
    pub stream_drops: Vec<v1::ExchangeFailures>,
    /// The name of the cluster, if the node's config file is from `tenure setup`.
    pub set_up_name: Option<String>,
    /// The uses of access tokens at this node, by their ids.
    pub token_uses: BTreeMap<Serial, TokenUse>,
    pub passwords: Option<v1::PasswordChecksums>,
    pub revoked_tokens: Vec<String>,
}

/// Facts and operations of a node that do not involve the log.
pub trait LocalNode: Send + Sync {
    /// Returns the facts as they are now.
    fn facts(&self) -> LocalFacts;

    /// Returns the name of the cluster for people, if the node's config file has one.
    fn cluster_name(&self) -> Option<String> {
        None
    }

    /// Returns what a stranger could reach through this node.
    fn exposure(&self) -> Exposure {
        Exposure::default()
    }

    /// Returns the exchanges in the node's config file.
    fn venues(&self) -> Option<&dyn LocalVenues> {
        None
    }

    /// Returns the relay for exchange ports.
    fn relay(&self) -> Option<&dyn LeaderRelay> {
        None
    }

    /// Returns the sender of the margin that bots add.
    fn margin_sender(&self) -> Option<&dyn MarginSender> {
        None
    }

    /// Loads the certificates from their files. After an error the old ones stay in use.
    fn reload_certificates(&self) -> Result<(), String> {
        Err("this node uses no TLS".into())
    }

    /// Sends a test message to the receiver of notifications with this name, or to all if the name is empty.
    fn test_notifications(&self, _receiver: String) -> BoxFuture<'_, Vec<v1::NotificationTest>> {
        Box::pin(async { Vec::new() })
    }
}

impl<F: Fn() -> LocalFacts + Send + Sync> LocalNode for F {
    fn facts(&self) -> LocalFacts {
        self()
    }
}

#[derive(Clone)]
pub struct Cluster {
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    started_ms: i64,
    /// Lets one request at a time copy the state of trading.
    turns: Arc<Mutex<()>>,
    pending_survey: Arc<Mutex<survey::PendingSurvey>>,
}

impl Cluster {
    pub fn new(replica: Replica, wall_ms: WallClock, local: Arc<dyn LocalNode>) -> Self {
        let started_ms = wall_ms();
        Self { replica, wall_ms, local, started_ms, turns: Arc::default(), pending_survey: Arc::default() }
    }

    /// Changes the members or the leader, with a record in the audit history.
    async fn change(
        &self,
        change: Change,
        verb: &str,
        subject: String,
        reason: Option<v1::Reason>,
    ) -> Result<NodeId, Status> {
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        let audit =
            Audit { wall_ms: (self.wall_ms)(), actor, action: verb.to_owned(), subject, reason: text };
        self.replica.change(change, audit).await.map_err(from_admin)
    }

    /// Sends this node's status to a watcher: at once, and after each change of leadership, members or drain.
    /// Returns when the stream has ended.
    async fn send_changes(&self, tx: &mpsc::Sender<Result<v1::ClusterServiceWatchResponse, Status>>) {
        let mut watch = self.replica.watch();
        let mut last_sent = None;
        loop {
            // A wait of zero skips the quorum round.
            let status = self.view(Duration::ZERO).await;
            let node = status.node.clone().unwrap_or_default();
            let tenure = self.replica.local().tenure().map(|tenure| tenure.term);

            // Other parts of the status change with every log entry, and must cause no message.
            let watched = (node.term, node.leader, node.role, tenure, status.members.clone(), node.draining);
            if last_sent.as_ref() != Some(&watched) {
                last_sent = Some(watched);
                if tx.send(Ok(v1::ClusterServiceWatchResponse { status: Some(status) })).await.is_err() {
                    return;
                }
            }

            if self.replica.is_draining() {
                let draining = Reason::Draining.status("this node is draining; watch at another node");
                let _ = tx.send(Err(draining)).await;
                return;
            }

            tokio::select! {
                () = tx.closed() => return,
                () = watch.changed() => {}
            }
        }
    }
}

/// Returns the changed fields of a member with their values before and after.
fn differences(before: &Contact, after: &Contact) -> String {
    let fields = |contact: &Contact| {
        let Contact { name, peer, api, redis, sentinel, http } = contact.clone();
        [
            ("name", name),
            ("peer", peer),
            ("api", api),
            ("redis", redis),
            ("sentinel", sentinel),
            ("http", http),
        ]
    };
    let shown = |value: String| if value.is_empty() { "none".to_owned() } else { value };

    let mut changes = Vec::new();
    for ((field, old), (_, new)) in fields(before).into_iter().zip(fields(after)) {
        if old != new {
            changes.push(format!("{field} {} → {}", shown(old), shown(new)));
        }
    }
    changes.join(", ")
}

#[tonic::async_trait]
impl ClusterService for Cluster {
    type WatchStream = ReceiverStream<Result<v1::ClusterServiceWatchResponse, Status>>;

    async fn status(
        &self,
        request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        let wait = Duration::from_millis(request.into_inner().quorum_wait_ms.into());
        Ok(Response::new(self.view(wait).await))
    }

    async fn diagnose(
        &self,
        request: Request<v1::DiagnoseRequest>,
    ) -> Result<Response<v1::DiagnoseResponse>, Status> {
        // The check of the caller's permissions adds its scope to the request.
        let mut diagnosis =
            self.diagnosis(request.extensions().get().unwrap_or(&ReadScope::Everything)).await;
        diagnosis.cluster_name = self.local.cluster_name().unwrap_or_default();
        Ok(Response::new(v1::DiagnoseResponse {
            header: Some(local_header(&self.replica)),
            diagnosis: Some(diagnosis),
        }))
    }

    async fn init(&self, request: Request<v1::InitRequest>) -> Result<Response<v1::InitResponse>, Status> {
        self.found(request.into_inner()).await.map(Response::new)
    }

    async fn members(&self, _: Request<v1::MembersRequest>) -> Result<Response<v1::MembersResponse>, Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        let (header, members) = read_state(&self.replica, &reading, |_, _| self.replica.members());
        let members = members.iter().map(member_to_wire).collect();
        Ok(Response::new(v1::MembersResponse { header: Some(header), members }))
    }

    async fn add_member(
        &self,
        request: Request<v1::AddMemberRequest>,
    ) -> Result<Response<v1::AddMemberResponse>, Status> {
        let v1::AddMemberRequest { member, reason } = request.into_inner();
        let member = member.ok_or_else(|| Reason::Invalid.status("member: missing"))?;
        if member.peer.is_empty() || member.api.is_empty() {
            return Err(Reason::Invalid.status("member: peer and api are required"));
        }
        addresses::check(&member)?;
        let contact = member_from_wire(member).contact();
        let subject = contact.peer.clone();
        let id = self.change(Change::AddLearner(contact), "member add", subject, reason).await?;
        Ok(Response::new(v1::AddMemberResponse { header: Some(local_header(&self.replica)), id: id.0 }))
    }

    async fn promote_member(
        &self,
        request: Request<v1::PromoteMemberRequest>,
    ) -> Result<Response<v1::PromoteMemberResponse>, Status> {
        let v1::PromoteMemberRequest { id, reason } = request.into_inner();
        self.change(Change::Promote(NodeId(id)), "member promote", id.to_string(), reason).await?;
        Ok(Response::new(v1::PromoteMemberResponse { header: Some(local_header(&self.replica)) }))
    }

    async fn remove_member(
        &self,
        request: Request<v1::RemoveMemberRequest>,
    ) -> Result<Response<v1::RemoveMemberResponse>, Status> {
        let v1::RemoveMemberRequest { id, reason } = request.into_inner();
        self.change(Change::Remove(NodeId(id)), "member remove", id.to_string(), reason).await?;
        Ok(Response::new(v1::RemoveMemberResponse { header: Some(local_header(&self.replica)) }))
    }

    async fn accept_fewer_voters(
        &self,
        request: Request<v1::AcceptFewerVotersRequest>,
    ) -> Result<Response<v1::AcceptFewerVotersResponse>, Status> {
        self.accept_voters(request.into_inner().reason).await.map(Response::new)
    }

    async fn update_member(
        &self,
        request: Request<v1::UpdateMemberRequest>,
    ) -> Result<Response<v1::UpdateMemberResponse>, Status> {
        let v1::UpdateMemberRequest { member, reason } = request.into_inner();
        let member = member.ok_or_else(|| Reason::Invalid.status("member: missing"))?;
        addresses::check(&member)?;
        let new = member_from_wire(member);
        let known = self.replica.members().into_iter().find(|member| member.id == new.id);
        let known = known.ok_or_else(|| from_admin(AdminError::NotFound(new.id)))?;

        // An empty field of the request keeps its present value.
        let member = known.clone().with(new);
        let subject = format!("{}: {}", member.id, differences(&known.contact(), &member.contact()));
        self.change(Change::Update(Box::new(member)), "member update", subject, reason).await?;
        Ok(Response::new(v1::UpdateMemberResponse { header: Some(local_header(&self.replica)) }))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<Response<v1::TransferLeaderResponse>, Status> {
        let v1::TransferLeaderRequest { to, reason } = request.into_inner();
        let subject = to.map(|to| to.to_string()).unwrap_or_default();
        let leader = self.change(Change::Transfer(to.map(NodeId)), "transfer", subject, reason).await?;
        Ok(Response::new(v1::TransferLeaderResponse {
            header: Some(local_header(&self.replica)),
            leader: leader.0,
        }))
    }

    async fn drain(&self, request: Request<v1::DrainRequest>) -> Result<Response<v1::DrainResponse>, Status> {
        let v1::DrainRequest { node, undo, reason } = request.into_inner();
        let verb = if undo { "undrain" } else { "drain" };
        let change = Change::Drain { node: NodeId(node), undo };
        let drained = self.change(change, verb, node.to_string(), reason).await;

        // A node obeys its own drain even without a quorum. `NO_QUORUM` would claim that nothing has
        // happened.
        drained.map_err(|status| match reason_of(&status) {
            Some(reason) if !undo && node == self.replica.node().0 && is_unlogged(reason) => Reason::OutcomeUnknown.status(format!(
                "no quorum: node {node} is drained and trades no more; the log gets the record when a majority answers"
            )),
            _ => status,
        })?;
        Ok(Response::new(v1::DrainResponse { header: Some(local_header(&self.replica)) }))
    }

    async fn upgrade_status(
        &self,
        _: Request<v1::UpgradeStatusRequest>,
    ) -> Result<Response<v1::UpgradeStatusResponse>, Status> {
        let upgrade = self.replica.upgrade().await;
        Ok(Response::new(v1::UpgradeStatusResponse {
            header: Some(local_header(&self.replica)),
            level: upgrade.level.0,
            newest_level: upgrade.newest_level().0,
            blocked: upgrade.blocked().unwrap_or_default(),
            next: upgrade.next().unwrap_or_default().into(),
            members: upgrade.members.into_iter().map(build_to_wire).collect(),
        }))
    }

    async fn test_notifications(
        &self,
        request: Request<v1::TestNotificationsRequest>,
    ) -> Result<Response<v1::TestNotificationsResponse>, Status> {
        let tests = self.local.test_notifications(request.into_inner().receiver).await;
        Ok(Response::new(v1::TestNotificationsResponse { header: Some(local_header(&self.replica)), tests }))
    }

    async fn set_silence(
        &self,
        request: Request<v1::SetSilenceRequest>,
    ) -> Result<Response<v1::SetSilenceResponse>, Status> {
        let request = request.into_inner();
        let set =
            if request.undo { self.end_silence(request).await } else { self.begin_silence(request).await };
        set.map(Response::new)
    }

    async fn list_silences(
        &self,
        _: Request<v1::ListSilencesRequest>,
    ) -> Result<Response<v1::ListSilencesResponse>, Status> {
        Ok(Response::new(self.active_silences().await))
    }

    async fn accept_absence(
        &self,
        request: Request<v1::AcceptAbsenceRequest>,
    ) -> Result<Response<v1::AcceptAbsenceResponse>, Status> {
        self.accept_missing_safeguard(request.into_inner()).await.map(Response::new)
    }

    async fn reload_certificates(
        &self,
        _: Request<v1::ReloadCertificatesRequest>,
    ) -> Result<Response<v1::ReloadCertificatesResponse>, Status> {
        self.local.reload_certificates().map_err(|why| Reason::Refused.status(why))?;
        let certificates = self.local.facts().certificates;
        let header = Some(local_header(&self.replica));
        Ok(Response::new(v1::ReloadCertificatesResponse { header, certificates }))
    }

    async fn finish_upgrade(
        &self,
        request: Request<v1::FinishUpgradeRequest>,
    ) -> Result<Response<v1::FinishUpgradeResponse>, Status> {
        let v1::Reason { actor, text } = request.into_inner().reason.unwrap_or_default();
        if text.trim().is_empty() {
            return Err(Reason::Invalid.status("reason.text: missing; say why, for the audit history"));
        }
        let level = self.replica.finish_upgrade(actor, text).await.map_err(from_admin)?;
        Ok(Response::new(v1::FinishUpgradeResponse {
            header: Some(local_header(&self.replica)),
            level: level.0,
        }))
    }

    async fn history(
        &self,
        request: Request<v1::HistoryRequest>,
    ) -> Result<Response<v1::HistoryResponse>, Status> {
        let since = request.into_inner().since_unix_ms;
        let tenures = self.replica.tenures();
        Ok(Response::new(v1::HistoryResponse {
            header: Some(local_header(&self.replica)),
            tenures: tenures.iter().filter(|tenure| tenure.wall_ms >= since).map(tenure_to_wire).collect(),
        }))
    }

    async fn availability(
        &self,
        request: Request<v1::AvailabilityRequest>,
    ) -> Result<Response<v1::AvailabilityResponse>, Status> {
        self.availability_in(request.into_inner()).await.map(Response::new)
    }

    async fn record_job(
        &self,
        request: Request<v1::RecordJobRequest>,
    ) -> Result<Response<v1::RecordJobResponse>, Status> {
        let id = WriteId::of(Method::ClusterRecordJob, &request);
        let v1::RecordJobRequest { job, reason, request_id: _ } = request.into_inner();
        let outcome = propose(&self.replica, &id, job::action(job, reason, (self.wall_ms)())?).await?;
        if outcome.answer != Answer::Done {
            return Err(reused_request_id());
        }
        Ok(Response::new(v1::RecordJobResponse { header: Some(header(&self.replica, &outcome)) }))
    }

    async fn watch(
        &self,
        _: Request<v1::ClusterServiceWatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (tx, rx) = mpsc::channel(WATCH_BUFFER);
        let cluster = self.clone();
        tokio::spawn(Priority::Ordinary.schedule(async move { cluster.send_changes(&tx).await }));
        Ok(Response::new(ReceiverStream::new(rx)))
    }
}

fn contact_to_wire(id: NodeId, contact: &Contact, voter: bool) -> v1::Member {
    let Contact { name, peer, api, redis, sentinel, http } = contact.clone();
    v1::Member { id: id.0, name, api, peer, redis, sentinel, http, voter }
}

pub(crate) fn member_to_wire(member: &Member) -> v1::Member {
    contact_to_wire(member.id, &member.contact(), member.voter)
}

pub(crate) fn member_from_wire(member: v1::Member) -> Member {
    let v1::Member { id, name, api, peer, redis, sentinel, http, voter } = member;
    Member { id: NodeId(id), name, peer, api, redis, sentinel, http, voter }
}

fn build_to_wire((member, build): (Member, Option<Build>)) -> v1::MemberBuild {
    let (version, newest_level) = build.map(|build| (build.version, build.newest_level.0)).unzip();
    v1::MemberBuild { id: member.id.0, name: member.name, version, newest_level }
}

fn tenure_to_wire(tenure: &Tenure) -> v1::Tenure {
    v1::Tenure {
        term: tenure.term,
        from: tenure.from.map(|node| node.0),
        to: tenure.node.0,
        cause: match tenure.cause {
            Cause::Start => v1::Cause::Start,
            Cause::Crash => v1::Cause::Crash,
            Cause::Timeout => v1::Cause::Timeout,
            Cause::Transfer => v1::Cause::Transfer,
            Cause::Drain => v1::Cause::Drain,
        }
        .into(),
        detected_ms: tenure.detected_ms,
        elected_ms: tenure.elected_ms,
        applied_ms: tenure.applied_ms,
        reconciled_ms: tenure.reconciled_ms,
        active_ms: tenure.active_ms,
        at_unix_ms: tenure.wall_ms,
    }
}
