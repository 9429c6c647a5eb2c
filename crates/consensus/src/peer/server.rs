//! The server side of the peer network: Raft messages, forwarded commands, reads, changes of the group, and history
//! files. Every request is checked for the cluster and the node that it is meant for.
//!
//! While this node has not asked about its own past, votes and entries wait.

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
use wire::v1;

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
use crate::storage::machine::decode_meta;
use crate::storage::raft::Raft;
use crate::storage::sealed::HistoryFiles;
use crate::types::Vote;
use crate::write::backlog::size;
use crate::write::link;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::Verdict;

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
    pub(crate) receiving: tokio::sync::Mutex<()>,
}

impl Peer {
    fn own_vote(&self) -> Vote {
        self.raft.metrics().borrow_watched().vote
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

    async fn append(
        &self,
        request: Request<Streaming<peer::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        // Whatever this node acknowledges, the leader believes to be durable here.
        self.shared.wait_looked_back().await;
        let requests = appends(self.shared.clone(), remote(&request), request.into_inner());
        let requests = Box::pin(requests.take_until(self.shared.stopped()));
        let responses = self.raft.stream_append(requests);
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
        let (remote, request) = (remote(&request), request.into_inner());
        self.shared.check(&remote, request.route.as_ref())?;
        self.shared.wait_looked_back().await;
        let response = self.raft.vote(convert::vote_request_from_wire(request, self.own_vote())?).await;
        let response = response.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(convert::vote_response_to_wire(&response)))
    }

    async fn pre_vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let (remote, request) = (remote(&request), request.into_inner());
        self.shared.check(&remote, request.route.as_ref())?;
        self.shared.wait_looked_back().await;
        let request = convert::vote_request_from_wire(request, self.own_vote())?;
        let last_log_id = request.last_log_id;
        let response = self.raft.pre_vote(request).await;
        let response = response.map_err(|error| Status::unavailable(error.to_string()))?;
        if last_log_id < response.last_log_id {
            self.shared.shorter_candidate.notify_one();
        }
        Ok(Response::new(convert::vote_response_to_wire(&response)))
    }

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
        let (remote, request) = (remote(&request), request.into_inner());
        self.shared.check(&remote, request.route.as_ref())?;
        let refused = |why: String| Ok(Response::new(peer::TransferLeaderResponse { refused: why }));
        // Every voter gets this message. Only the named one stands for election, the others allow it.
        if request.to == self.shared.node.0 {
            if let Some(unfit) = self.admin.unfit() {
                return refused(format!("node {} {unfit}", self.shared.node));
            }
            self.shared.signs.handed_over(self.shared.environment.clock.monotonic_ns());
        }
        let request = convert::transfer_from_wire(request)?;
        match self.raft.handle_transfer_leader(request).await {
            Ok(Ok(())) => refused(String::new()),
            Ok(Err(why)) => refused(why.to_string()),
            Err(fatal) => Err(Status::unavailable(fatal.to_string())),
        }
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<peer::SnapshotChunk>>,
    ) -> Result<Response<peer::InstallSnapshotResponse>, Status> {
        let (remote, mut chunks) = (remote(&request), request.into_inner());
        let first = chunks.message().await?.and_then(|chunk| chunk.chunk);
        let Some(peer::snapshot_chunk::Chunk::Head(head)) = first else {
            return Err(convert::missing("snapshot head"));
        };
        self.shared.check(&remote, head.route.as_ref())?;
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

    async fn forward(
        &self,
        request: Request<Streaming<peer::ForwardRequest>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let (shared, remote) = (self.shared.clone(), remote(&request));
        let sequencer = self.sequencer.clone();
        // The closure runs in the order of the messages, so the commands keep their order. Only answers may overtake
        // one another.
        let submit = move |request: Result<peer::ForwardRequest, Status>| {
            let submitted = request.and_then(|request| {
                shared.check(&remote, request.route.as_ref())?;
                let commands =
                    request.commands.into_iter().map(Command::try_from).collect::<Result<Vec<_>, _>>();
                let commands = commands.map_err(|error| Status::invalid_argument(error.to_string()))?;
                if commands.len() > BATCH_COMMANDS_MAX || size(&commands) > BATCH_BYTES_MAX {
                    return Err(Status::invalid_argument("the batch exceeds the limits of one log entry"));
                }
                let follow = |(at, traceparent): (&u32, &String)| {
                    let span = Span::child(Trace::parse(traceparent), "forwarded command", SpanKind::Server);
                    Some((shared.traces.follow(commands.get(*at as usize)?, span.trace()), span))
                };
                let traced: Vec<_> = request.traces.iter().filter_map(follow).collect();
                Ok((request.batch, sequencer.submit(commands), traced))
            });
            let shared = shared.clone();
            async move {
                let (batch, verdict, _traced) = submitted?;
                let verdict = verdict.await.unwrap_or(Verdict::Unknown);
                shared.as_leader.long_pauses.end();
                if let Verdict::Outcomes(outcomes) = &verdict {
                    let shown = outcomes.iter().filter(|outcome| outcome.answer.is_shown());
                    shown
                        .map(|outcome| outcome.made.index)
                        .max()
                        .inspect(|index| shared.as_leader.await_there(*index));
                }
                Ok(link::encode(batch, verdict))
            }
        };
        let requests = request.into_inner().take_until(self.shared.stopped());
        Ok(Response::new(Box::pin(requests.map(submit).buffer_unordered(SUBMISSIONS_WAITING_MAX))))
    }

    async fn confirm(
        &self,
        request: Request<Streaming<peer::ConfirmRequest>>,
    ) -> Result<Response<Self::ConfirmStream>, Status> {
        let (shared, wal, remote) = (self.shared.clone(), self.wal.clone(), remote(&request));
        let requests = request.into_inner().take_until(self.shared.stopped());
        Ok(Response::new(Box::pin(requests.map(move |request| {
            let peer::ConfirmRequest { route, term, round } = request?;
            let leader = shared.check(&remote, route.as_ref())?;
            Ok(peer::ConfirmResponse { term, round, follows: rounds::follows(&wal, term, leader) })
        }))))
    }

    async fn read_index(
        &self,
        request: Request<peer::ReadIndexRequest>,
    ) -> Result<Response<peer::ReadIndexResponse>, Status> {
        self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;
        let Ok(round) = self.reads.round(true).await else {
            return Ok(Response::new(peer::ReadIndexResponse::default()));
        };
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

    async fn administer(
        &self,
        request: Request<peer::AdministerRequest>,
    ) -> Result<Response<peer::AdministerResponse>, Status> {
        let (remote, request) = (remote(&request), request.into_inner());
        self.shared.check(&remote, request.route.as_ref())?;
        self.admin.serve(request).await.map(Response::new)
    }

    async fn adopt(
        &self,
        request: Request<peer::AdoptRequest>,
    ) -> Result<Response<peer::AdoptResponse>, Status> {
        let remote = remote(&request);
        let peer::AdoptRequest { route, first_admins } = request.into_inner();
        let route = route.ok_or_else(|| convert::missing("route"))?;
        self.shared.check_sender(&remote, &route)?;
        if let Some(first_admins) = first_admins {
            self.admin.check_first_admins(&first_admins, route.from)?;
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

    async fn describe_readiness(
        &self,
        request: Request<peer::DescribeReadinessRequest>,
    ) -> Result<Response<peer::DescribeReadinessResponse>, Status> {
        let from = self.shared.check(&remote(&request), request.get_ref().route.as_ref())?;
        let to_verify =
            Vec::from_iter(request.get_ref().verify_accounts.iter().filter_map(|it| it.parse().ok()));
        if let Some(check) = self.shared.trading_check.get().filter(|_| !to_verify.is_empty()) {
            check.verify(to_verify).await;
        }

        let unfit = self.admin.unfit().unwrap_or_default().into();
        let wall_ms = self.shared.environment.clock.wall_ms();
        let from = NodeId(from);
        let durable = self.shared.state.read().members().durable.get(&from).copied().unwrap_or(0);
        let (term, matching) = self.admin.matching(from);
        let removed = self.admin.has_removed(from);
        let disk_low = Some(self.shared.space.is_low(self.shared.node));
        let access = if request.get_ref().reads_keys {
            self.admin.own_access()
        } else {
            self.admin.access_by_exchanges()
        };
        let told = peer::DescribeReadinessResponse {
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
            reports_keys: access.reports_keys,
            sync_us: self.shared.outcomes.sync_time().as_micros() as u64,
            commit_us: self.shared.commit_time.get().map(|time| time.as_micros() as u64),
        };
        Ok(Response::new(told))
    }

    async fn describe_status(
        &self,
        request: Request<peer::DescribeStatusRequest>,
    ) -> Result<Response<peer::DescribeStatusResponse>, Status> {
        let (remote, request) = (remote(&request), request.into_inner());
        // No further check: a node that refuses all other requests must be able to report why.
        let route = request.route.ok_or_else(|| convert::missing("route"))?;
        self.shared.check_sender(&remote, &route)?;
        let source = self.shared.status_source.get().and_then(Weak::upgrade);
        let source = source.ok_or_else(|| Status::unavailable("the node serves no clients"))?;
        let mut status = source.status(Duration::from_millis(request.quorum_wait_ms.into())).await;
        let is_of_cluster = self.shared.cluster_id.get().is_some_and(|id| route.cluster_id == id[..]);
        if !is_of_cluster || !status.members.iter().any(|member| member.id == route.from) {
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

    async fn share_incidents(
        &self,
        request: Request<peer::ShareIncidentsRequest>,
    ) -> Result<Response<peer::ShareIncidentsResponse>, Status> {
        let remote = remote(&request);
        let peer::ShareIncidentsRequest { route, incidents } = request.into_inner();
        let route = route.ok_or_else(|| convert::missing("route"))?;
        self.shared.check_sender(&remote, &route)?;

        // A member that is out of service still sends notifications. A removed node must learn nothing about trading.
        let is_of_cluster = self.shared.cluster_id.get().is_some_and(|id| route.cluster_id == id[..]);
        if !is_of_cluster || self.shared.peer_address(NodeId(route.from)).is_none() {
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
        let (remote, request) = (remote(&request), request.into_inner());
        self.shared.check(&remote, request.route.as_ref())?;
        Ok(Response::new(Box::pin(self.sealed.clone().pieces(request.number, request.offset))))
    }
}

/// Returns the part of a status that a node outside the cluster may see. Such a node still accepts logins that were revoked since.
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
