//! The server side of the peer network: Raft messages, forwarded commands, reads, changes of the group, and
//! history files. Every request is checked for the cluster and the node that it is meant for.
//!
//! After a start, votes, entries, snapshots and quorum rounds wait until this node has asked the other
//! members whether it has lost data (`wait_looked_back`). A node that has forgotten its promises must not
//! make new ones.

use std::sync::{Arc, Weak};
use std::time::Duration;

use domain::{Command, NodeId};
use futures_util::StreamExt;
use observe::{Span, SpanKind, Trace};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::base::BoxStream;
use prost::Message;
use store::Wal;
use tonic::{Request, Response, Status, Streaming};
use wire::peer::{self, peer_service_server::PeerService};
use wire::{log, v1};

use super::appends::appends;
use super::convert;
use super::snapshot::receive;
use crate::admin::Admin;
use crate::environment::Remote;
use crate::failover::detector::Detector;
use crate::limits::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, SAMPLE_FETCH_BYTES_MAX, SUBMISSIONS_WAITING_MAX};
use crate::read::reads::Reads;
use crate::read::rounds;
use crate::shared::Shared;
use crate::storage::raft::Raft;
use crate::storage::sealed::HistoryFiles;
use crate::storage::snapshot::decode_meta;
use crate::types::Vote;
use crate::write::backlog::size;
use crate::write::link;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::Verdict;

/// The gRPC service on the peer port.
pub(crate) struct Peer {
    pub(crate) shared: Arc<Shared>,
    pub(crate) raft: Raft,
    pub(crate) wal: Wal,
    pub(crate) sequencer: Sequencer,
    pub(crate) reads: Reads,
    pub(crate) snapshots: Arc<store::Snapshots>,
    pub(crate) admin: Admin,
    pub(crate) detector: Detector,
    pub(crate) sealed: Arc<HistoryFiles>,
    /// Locked while a snapshot is received and installed.
    pub(crate) receiving: tokio::sync::Mutex<()>,
}

impl Peer {
    fn own_vote(&self) -> Vote {
        self.raft.metrics().borrow_watched().vote
    }

    /// Checks a request whose answer is a promise, such as a vote. It waits first, because the wait can end
    /// with a fault.
    async fn check_for_promise(&self, remote: &Remote, route: Option<&peer::Route>) -> Result<(), Status> {
        self.shared.wait_looked_back().await;
        self.shared.check(remote, route).map(drop)
    }

    fn is_own_cluster(&self, route: &peer::Route) -> bool {
        self.shared.cluster_id.get().is_some_and(|id| route.cluster_id == id[..])
    }
}

/// Returns the other end of the connection of a request, and marks that connection as in use.
fn remote<T>(request: &Request<T>) -> Remote {
    let remote: Remote = request.extensions().get().cloned().unwrap_or_default();
    remote.requested.set();
    remote
}

#[tonic::async_trait]
impl PeerService for Peer {
    type ConfirmStream = BoxStream<'static, Result<peer::ConfirmResponse, Status>>;
    type AppendStream = BoxStream<'static, Result<peer::AppendResponse, Status>>;
    type ForwardStream = BoxStream<'static, Result<peer::ForwardResponse, Status>>;
    type FetchHistoryStream = BoxStream<'static, Result<peer::FetchHistoryResponse, Status>>;

    /// Receives a stream of entries or of heartbeats from the leader, and answers each message.
    async fn append(
        &self,
        request: Request<Streaming<peer::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        // The leader counts an acknowledgement as proof that the log is durable here.
        self.shared.wait_looked_back().await;

        let requests = appends(self.shared.clone(), remote(&request), request.into_inner());
        let requests = Box::pin(requests.take_until(self.shared.stopped()));
        let responses = self.raft.stream_append(requests);

        // Each answer also reports whether a client watches here. If none does, the leader can send less
        // often.
        let shared = self.shared.clone();
        Ok(Response::new(Box::pin(responses.map(move |result| match result {
            Ok(appended) => Ok(convert::appended_to_wire(appended, shared.is_unwatched())),
            Err(fatal) => Err(Status::unavailable(fatal.to_string())),
        }))))
    }

    async fn vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let remote = remote(&request);
        let request = request.into_inner();
        self.check_for_promise(&remote, request.route.as_ref()).await?;

        let request = convert::vote_request_from_wire(request, self.own_vote())?;
        let response = self.raft.vote(request).await;
        let response = response.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(convert::vote_response_to_wire(&response)))
    }

    async fn pre_vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let remote = remote(&request);
        let request = request.into_inner();
        self.check_for_promise(&remote, request.route.as_ref()).await?;

        let request = convert::vote_request_from_wire(request, self.own_vote())?;
        let candidate_log_end = request.last_log_id;
        let response = self.raft.pre_vote(request).await;
        let response = response.map_err(|error| Status::unavailable(error.to_string()))?;

        // A candidate with a shorter log can never get this node's vote. If this node is drained, it must
        // then stand for election itself, or the group could stay without a leader.
        if candidate_log_end < response.last_log_id {
            self.shared.shorter_candidate.notify_one();
        }
        Ok(Response::new(convert::vote_response_to_wire(&response)))
    }

    /// Returns whether this node suspects the leader too, and whether it could succeed it.
    async fn suspect(
        &self,
        request: Request<peer::SuspectRequest>,
    ) -> Result<Response<peer::SuspectResponse>, Status> {
        self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;
        Ok(Response::new(self.detector.answer(request.get_ref().term).await))
    }

    async fn transfer_leader(
        &self,
        request: Request<peer::TransferLeaderRequest>,
    ) -> Result<Response<peer::TransferLeaderResponse>, Status> {
        let remote = remote(&request);
        let request = request.into_inner();
        self.shared.check(&remote, request.route.as_ref())?;

        // An empty reason means that the request is accepted.
        let respond = |refused: String| Ok(Response::new(peer::TransferLeaderResponse { refused }));

        // Every voter gets this message. Only the named one stands for election, the others allow it.
        if request.to == self.shared.node.0 {
            if let Some(unfit) = self.admin.unfit() {
                return respond(format!("node {} {unfit}", self.shared.node));
            }
            self.shared.signs.handed_over(self.shared.environment.clock.monotonic_ns());
        }

        let request = convert::transfer_from_wire(request)?;
        match self.raft.handle_transfer_leader(request).await {
            Ok(Ok(())) => respond(String::new()),
            Ok(Err(refusal)) => respond(refusal.to_string()),
            Err(fatal) => Err(Status::unavailable(fatal.to_string())),
        }
    }

    /// Receives a snapshot as a head, blocks and an end message. openraft gets it once it is whole on disk.
    async fn install_snapshot(
        &self,
        request: Request<Streaming<peer::SnapshotChunk>>,
    ) -> Result<Response<peer::InstallSnapshotResponse>, Status> {
        let remote = remote(&request);
        let mut chunks = request.into_inner();

        let first = chunks.message().await?.and_then(|chunk| chunk.chunk);
        let Some(peer::snapshot_chunk::Chunk::Head(head)) = first else {
            return Err(convert::missing("snapshot head"));
        };
        self.check_for_promise(&remote, head.route.as_ref()).await?;

        // The file keeps the metadata in encoded form. Decoding it first refuses a snapshot of a newer build.
        let vote = convert::vote_from_wire(head.vote)?;
        let encoded = head.meta.ok_or_else(|| convert::missing("snapshot meta"))?.encode_to_vec();
        let meta = decode_meta(&encoded).map_err(|error| Status::invalid_argument(error.to_string()))?;

        // One snapshot at a time: a sender that gave up and retries must not make this node write twice.
        let Ok(_receiving) = self.receiving.try_lock() else {
            return Err(Status::unavailable("another snapshot is being received"));
        };
        let snapshot = receive(&self.shared, &self.snapshots, &meta, encoded, chunks).await?;

        let response = self.raft.install_full_snapshot(vote, openraft::Snapshot { meta, snapshot }).await;
        let response = response.map_err(|fatal| Status::unavailable(fatal.to_string()))?;
        Ok(Response::new(peer::InstallSnapshotResponse { vote: Some(convert::vote_to_wire(&response.vote)) }))
    }

    /// Submits the batches of commands that another node forwards, and answers each with its verdict.
    async fn forward(
        &self,
        request: Request<Streaming<peer::ForwardRequest>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let shared = self.shared.clone();
        let remote = remote(&request);
        let sequencer = self.sequencer.clone();

        // The closure submits at once, in the order of the messages, so the commands keep their order. The
        // future that it returns only waits for the verdict, so answers may overtake one another.
        let submit = move |request: Result<peer::ForwardRequest, Status>| {
            let submitted = request.and_then(|request| {
                shared.check(&remote, request.route.as_ref())?;
                let commands = decode_batch(request.commands)?;

                // Continues the sender's traces. Each lasts until its entry in `traced` is dropped.
                let follow_trace = |(position, traceparent): (&u32, &String)| {
                    let span = Span::child(Trace::parse(traceparent), "forwarded command", SpanKind::Server);
                    let command = commands.get(*position as usize)?;
                    Some((shared.traces.follow(command, span.trace()), span))
                };
                let traced: Vec<_> = request.traces.iter().filter_map(follow_trace).collect();

                Ok((request.batch, sequencer.submit(commands), traced))
            });

            let shared = shared.clone();
            async move {
                let (batch, verdict, _traced) = submitted?;

                // If the sequencer drops the submission without a verdict, it may have proposed the commands.
                let verdict = verdict.await.unwrap_or(Verdict::Unknown);
                expedite_commit(&shared, &verdict);
                Ok(link::encode(batch, verdict))
            }
        };

        let requests = request.into_inner().take_until(self.shared.stopped());
        Ok(Response::new(Box::pin(requests.map(submit).buffer_unordered(SUBMISSIONS_WAITING_MAX))))
    }

    /// Answers the leader's quorum rounds: whether this node's newest vote is still for that leader and term.
    async fn confirm(
        &self,
        request: Request<Streaming<peer::ConfirmRequest>>,
    ) -> Result<Response<Self::ConfirmStream>, Status> {
        // A node that has lost data may have forgotten its vote for a later leader.
        self.shared.wait_looked_back().await;

        let shared = self.shared.clone();
        let wal = self.wal.clone();
        let remote = remote(&request);

        let requests = request.into_inner().take_until(self.shared.stopped());
        Ok(Response::new(Box::pin(requests.map(move |request| {
            let peer::ConfirmRequest { route, term, round } = request?;
            let leader = shared.check(&remote, route.as_ref())?;
            Ok(peer::ConfirmResponse { term, round, follows: rounds::follows(&wal, term, leader) })
        }))))
    }

    /// Runs a quorum round for the reads of a follower, and returns its read index.
    async fn read_index(
        &self,
        request: Request<peer::ReadIndexRequest>,
    ) -> Result<Response<peer::ReadIndexResponse>, Status> {
        self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;

        // `true` marks a peer's request, which this node does not pass on to another leader. The default
        // response has `leads: false`. The follower then retries, perhaps at another node.
        let Ok(round) = self.reads.round(true).await else {
            return Ok(Response::new(peer::ReadIndexResponse::default()));
        };

        // The reads now wait until the follower has applied that index, so its stream of entries must not
        // pause.
        self.shared.as_leader.await_there(round.index);
        self.shared.as_leader.long_pauses.end();

        Ok(Response::new(peer::ReadIndexResponse {
            leads: true,
            index: round.index,
            term: round.term,
            clock_ns: round.clock.as_ns(),
            wall_zero_ns: Some(round.wall_zero.as_ns()),
        }))
    }

    /// Makes a change of the group that an operator has requested at another node.
    async fn administer(
        &self,
        request: Request<peer::AdministerRequest>,
    ) -> Result<Response<peer::AdministerResponse>, Status> {
        let remote = remote(&request);
        let request = request.into_inner();
        self.shared.check(&remote, request.route.as_ref())?;
        self.admin.serve(request).await.map(Response::new)
    }

    /// Makes this empty node a part of the sender's cluster.
    async fn adopt(
        &self,
        request: Request<peer::AdoptRequest>,
    ) -> Result<Response<peer::AdoptResponse>, Status> {
        let remote = remote(&request);
        let peer::AdoptRequest { route, first_admins } = request.into_inner();

        // The full check would refuse the request, because this node belongs to no cluster yet.
        let route = route.ok_or_else(|| convert::missing("route"))?;
        self.shared.check_sender(&remote, &route)?;

        // Sent only when a cluster is initialised: all initial members must have the same first users.
        if let Some(first_admins) = first_admins {
            self.admin.check_first_users(&first_admins, route.from)?;
        }
        self.admin.adopt(&route)?;
        Ok(Response::new(peer::AdoptResponse {}))
    }

    async fn describe_build(
        &self,
        request: Request<peer::DescribeBuildRequest>,
    ) -> Result<Response<peer::DescribeBuildResponse>, Status> {
        self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;
        Ok(Response::new(self.admin.describe_build()))
    }

    /// Returns the facts that decide whether this node could lead, and its knowledge of the sender's past.
    async fn describe_readiness(
        &self,
        request: Request<peer::DescribeReadinessRequest>,
    ) -> Result<Response<peer::DescribeReadinessResponse>, Status> {
        let from = self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;

        // The sender can have routes and keys tried now, so that the answer does not rest on an old probe.
        let accounts = request.get_ref().verify_accounts.iter();
        let to_verify = Vec::from_iter(accounts.filter_map(|account| account.parse().ok()));
        if !to_verify.is_empty()
            && let Some(check) = self.shared.trading_check.get()
        {
            check.verify(to_verify).await;
        }

        // An empty reason means that this node would lead.
        let unfit = self.admin.unfit().unwrap_or_default().into();
        let wall_ms = self.shared.environment.clock.wall_ms();

        // `durable` and `matching` are indices that the sender's log is known to have reached. From these the
        // sender learns that its log was longer once, or that it was removed.
        let from = NodeId(from);
        let durable = self.shared.state.read().members().durable.get(&from).copied().unwrap_or(0);
        let (term, matching) = self.admin.matching(from);
        let removed = self.admin.has_removed(from);

        let disk_low = Some(self.shared.space.is_low(self.shared.node));

        let access = self.admin.own_access();

        let response = peer::DescribeReadinessResponse {
            unfit,
            wall_ms,
            durable,
            matching,
            term,
            removed,
            disk_low,
            memory_limit_bytes: Some(self.shared.options.memory_limit_bytes as u64),
            exchanges: access.exchanges,
            unusable_accounts: access.unusable_accounts,
            reports_keys: true,
            sync_us: self.shared.outcomes.sync_time().as_micros() as u64,
            commit_us: self.shared.commit_time.get().map(|time| time.as_micros() as u64),
        };
        Ok(Response::new(response))
    }

    /// Returns this node's status, for a diagnosis of the whole cluster.
    async fn describe_status(
        &self,
        request: Request<peer::DescribeStatusRequest>,
    ) -> Result<Response<peer::DescribeStatusResponse>, Status> {
        let remote = remote(&request);
        let request = request.into_inner();

        // Only the sender is checked: a node that refuses all other requests must be able to report why.
        let route = request.route.ok_or_else(|| convert::missing("route"))?;
        self.shared.check_sender(&remote, &route)?;

        let source = self.shared.status_source.get().and_then(Weak::upgrade);
        let source = source.ok_or_else(|| Status::unavailable("the node serves no clients"))?;
        let mut status = source.status(Duration::from_millis(request.quorum_wait_ms.into())).await;

        let is_member =
            self.is_own_cluster(&route) && status.members.iter().any(|member| member.id == route.from);
        if !is_member {
            status = without_trading(status);
        }
        Ok(Response::new(peer::DescribeStatusResponse { status: status.encode_to_vec().into() }))
    }

    async fn count_subscribers(
        &self,
        request: Request<peer::CountSubscribersRequest>,
    ) -> Result<Response<peer::CountSubscribersResponse>, Status> {
        let remote = remote(&request);
        let peer::CountSubscribersRequest { route, family, names } = request.into_inner();
        self.shared.check(&remote, route.as_ref())?;

        let names: Vec<Arc<[u8]>> = names.iter().map(|name| name[..].into()).collect();
        // `family` selects channels, patterns or shard channels.
        let counts = self.shared.counter.get().map(|count| count(family, &names)).unwrap_or_default();
        Ok(Response::new(peer::CountSubscribersResponse { counts }))
    }

    async fn share_standbys(
        &self,
        request: Request<peer::ShareStandbysRequest>,
    ) -> Result<Response<peer::ShareStandbysResponse>, Status> {
        self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;
        self.shared.standbys.merge(request.into_inner());
        Ok(Response::new(peer::ShareStandbysResponse {}))
    }

    async fn fetch_samples(
        &self,
        request: Request<peer::FetchSamplesRequest>,
    ) -> Result<Response<peer::SampledSteps>, Status> {
        self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;
        let wanted = request.get_ref().steps.iter().map(|step| (step.step_ms, step.number)).collect();
        Ok(Response::new(self.shared.samples.select(wanted, SAMPLE_FETCH_BYTES_MAX)))
    }

    /// Exchanges the incidents that the two nodes know, for their notifications.
    async fn share_incidents(
        &self,
        request: Request<peer::ShareIncidentsRequest>,
    ) -> Result<Response<peer::ShareIncidentsResponse>, Status> {
        let remote = remote(&request);
        let peer::ShareIncidentsRequest { route, incidents } = request.into_inner();
        let route = route.ok_or_else(|| convert::missing("route"))?;
        self.shared.check_sender(&remote, &route)?;

        // A member that is out of service still sends notifications. A removed node must learn nothing about
        // trading.
        if !self.is_own_cluster(&route) || self.shared.peer_address(NodeId(route.from)).is_none() {
            return Err(Status::failed_precondition("the sender is no member of this cluster"));
        }

        let incidents = match self.shared.incident_source.get().and_then(Weak::upgrade) {
            Some(source) => source.share(incidents.into()).await,
            None => Vec::new(),
        };
        Ok(Response::new(peer::ShareIncidentsResponse { incidents: incidents.into() }))
    }

    async fn fetch_history(
        &self,
        request: Request<peer::FetchHistoryRequest>,
    ) -> Result<Response<Self::FetchHistoryStream>, Status> {
        let remote = remote(&request);
        let request = request.into_inner();
        self.shared.check(&remote, request.route.as_ref())?;
        Ok(Response::new(Box::pin(self.sealed.clone().pieces(request.number, request.offset))))
    }
}

/// Decodes the commands of a forwarded batch.
fn decode_batch(encoded: Vec<log::Command>) -> Result<Vec<Command>, Status> {
    let decoded: Result<Vec<Command>, _> = encoded.into_iter().map(Command::try_from).collect();
    let commands = decoded.map_err(|error| Status::invalid_argument(error.to_string()))?;

    // The sequencer asserts these limits, and a peer must not be able to end this process.
    if commands.len() > BATCH_COMMANDS_MAX || size(&commands) > BATCH_BYTES_MAX {
        return Err(Status::invalid_argument("the batch exceeds the limits of one log entry"));
    }
    Ok(commands)
}

/// Lets the followers learn of a commit sooner, after one of them has forwarded its commands.
fn expedite_commit(shared: &Shared, verdict: &Verdict) {
    // The client may read the state at its node next.
    shared.as_leader.long_pauses.end();

    // A reply that shows an order from the state waits until the follower has applied the command. `made` is
    // the log position at which the command ran.
    let Verdict::Outcomes(outcomes) = verdict else { return };
    let shown = outcomes.iter().filter(|outcome| outcome.answer.is_shown());
    if let Some(index) = shown.map(|outcome| outcome.made.index).max() {
        shared.as_leader.await_there(index);
    }
}

/// Returns the part of a status that a node outside the cluster may see. Such a node still accepts logins
/// that were revoked since.
fn without_trading(status: v1::StatusResponse) -> v1::StatusResponse {
    let v1::StatusResponse { header, node, members, proven_leader, proven_active, proven_term, .. } = status;
    v1::StatusResponse {
        header,
        node,
        members,
        proven_leader,
        proven_active,
        proven_term,
        ..Default::default()
    }
}
