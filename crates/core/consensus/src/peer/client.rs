//! The client side of the peer network, through which openraft sends entries, votes and snapshots.
//!
//! A peer that gives no answer is reported to openraft as unreachable, and openraft retries after a pause.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use anyerror::AnyError;
use domain::NodeId;
use futures_util::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::alias::SnapshotOf;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};
use wire::peer;

use super::channels::{ConnectionPurpose, PeerClient};
use super::convert;
use super::pacing::{Follower, paced};
use crate::leader::state::LeaderState;
use crate::limits::SNAPSHOT_INSTALL_TIMEOUT;
use crate::shared::Shared;
use crate::types::{Contact, LogId, TypeConfig, Vote};

/// A follower's answer to entries or to a heartbeat, or the failure to get one.
type Appended = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Creates connections for openraft. The channels behind them are shared and stay open.
#[derive(Clone)]
pub(crate) struct Network {
    shared: Arc<Shared>,
}

impl Network {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    fn connection(&self, target: u64, contact: &Contact, purpose: ConnectionPurpose) -> Connection {
        Connection {
            shared: self.shared.clone(),
            target,
            address: contact.peer.clone(),
            purpose,
            heartbeats: None,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &Arc<Contact>) -> Connection {
        self.connection(target, node, ConnectionPurpose::Entries)
    }

    /// Heartbeats share a connection with votes, so that they do not wait behind entries.
    async fn new_heartbeat_client(&mut self, target: u64, node: &Arc<Contact>) -> Connection {
        self.connection(target, node, ConnectionPurpose::Votes)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Arc<Contact>) -> Connection {
        self.connection(target, node, ConnectionPurpose::Snapshots)
    }
}

/// openraft's connection to one peer, for one purpose.
pub(crate) struct Connection {
    shared: Arc<Shared>,
    target: u64,
    address: String,
    /// The use for which openraft has created it. Unless that is entries, `stream_append` sends heartbeats.
    purpose: ConnectionPurpose,
    /// The open stream of heartbeats, between two of them.
    heartbeats: Option<(mpsc::Sender<peer::AppendRequest>, Streaming<peer::AppendResponse>)>,
}

impl Connection {
    fn client(&self, purpose: ConnectionPurpose) -> Result<PeerClient, RPCError<TypeConfig>> {
        // The peer may have moved since openraft created this connection.
        let address = self.shared.peer_address(NodeId(self.target)).unwrap_or_else(|| self.address.clone());
        let client = self.shared.channels.client(NodeId(self.target), &address, purpose);
        client.map_err(|error| Unreachable::new(&AnyError::new(&error)).into())
    }

    fn route(&self) -> peer::Route {
        self.shared.route(self.target)
    }

    /// Records that the peer has the log up to `id`. Returns whether the peer is spare, because a majority
    /// had that much before it. Returns `None` for a repeated acknowledgement, which shows nothing about its
    /// speed.
    fn record_acknowledgement(&self, id: LogId) -> Option<bool> {
        let mut acknowledged = self.shared.as_leader.acknowledged.lock();
        let is_new = acknowledged.insert(self.target, id) != Some(id);

        let has_entry = |node: u64| node != self.target && acknowledged.get(&node) >= Some(&id);
        is_new.then(|| self.shared.has_majority_with(has_entry))
    }

    /// Sends one heartbeat. The stream is kept only after a success, so that no answer is taken for that of a
    /// later heartbeat.
    async fn heartbeat(&mut self, request: peer::AppendRequest) -> Appended {
        let (requests, mut responses) = match self.heartbeats.take() {
            Some((requests, responses)) => {
                requests.try_send(request).map_err(|_| unanswered("heartbeat"))?;
                (requests, responses)
            }
            None => {
                // A new stream begins with this heartbeat. The later ones reach it through the channel.
                let (requests, later) = mpsc::channel(1);
                let heartbeats = stream::iter([request]).chain(ReceiverStream::new(later));
                let opened = self.client(self.purpose)?.append(heartbeats).await;
                (requests, opened.map_err(rpc_error)?.into_inner())
            }
        };

        let response = responses.message().await.map_err(rpc_error)?;
        let response = response.ok_or_else(|| unanswered("heartbeat"))?;
        let appended = convert::appended_from_wire(response).map_err(rpc_error)?;

        self.heartbeats = appended.is_ok().then_some((requests, responses));
        Ok(appended)
    }
}

impl NetStreamAppend<TypeConfig> for Connection {
    /// Sends openraft's requests, and returns the stream of the answers. For entries that is a long-lived
    /// stream. For heartbeats openraft calls this once for each.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let route = self.route();
            let shared = self.shared.clone();
            let mut requests = input.map(move |request| {
                // The follower can show this commit to its clients before the leader has applied it. So the
                // read index, which comes from `known`, must cover it before the request leaves.
                let committed = request.leader_commit.as_ref().map_or(0, |id| id.index);
                shared.known.fetch_max(committed, Ordering::Release);
                convert::append_to_wire(route.clone(), request)
            });

            if self.purpose != ConnectionPurpose::Entries {
                let request = requests.next().await.ok_or_else(|| unanswered("heartbeat"))?;

                // openraft cancels no late call, and sends this peer no further heartbeat until it has
                // ended.
                let answer = timeout(option.hard_ttl(), self.heartbeat(request)).await;
                let answer = answer.unwrap_or_else(|_| Err(unanswered("heartbeat")));
                return Ok(Box::pin(stream::iter([answer])) as BoxStream<'s, Appended>);
            }

            // Set when openraft ends its requests. Only then is a clean end of the answers expected.
            let sent_all = Arc::new(AtomicBool::new(false));
            let requests = then_last(requests, {
                let sent_all = sent_all.clone();
                move || {
                    sent_all.store(true, Ordering::Relaxed);
                    None
                }
            });

            // The follower's answers, decoded below, decide how soon it gets the next request.
            let follower = watch::Sender::new(Follower::default());
            let LeaderState { long_pauses, awaited, .. } = &self.shared.as_leader;
            let requests =
                paced(requests, follower.subscribe(), long_pauses.subscribe(), awaited.subscribe());

            // A long-lived stream has no deadline of its own: keepalive breaks it when the peer is frozen.
            // Only its opening has a timeout. openraft offers one heartbeat interval, which would shut out a
            // follower behind a slow link.
            let mut client = self.client(self.purpose)?;
            let opened = timeout(self.shared.options.timeouts.election_max, client.append(requests)).await;
            let responses = opened.map_err(|_| unanswered("append"))?.map_err(rpc_error)?.into_inner();

            let decode = move |response: Result<peer::AppendResponse, Status>| {
                let response = response.map_err(rpc_error)?;
                // Unwatched: no client follows the changes at that follower, so it can wait longer.
                let is_unwatched = response.unwatched;
                let appended = convert::appended_from_wire(response).map_err(rpc_error)?;

                // A conflict or a higher vote acknowledges no entry.
                let acknowledged = appended.as_ref().ok().copied().flatten();
                let is_spare = acknowledged.and_then(|id| self.record_acknowledgement(id));
                follower.send_if_modified(|follower| follower.update(is_spare, is_unwatched));
                Ok(appended)
            };

            // A peer that stops ends its side cleanly. openraft would open the next stream at once, again and
            // again; an error makes it pause.
            let error_if_early =
                move || (!sent_all.load(Ordering::Relaxed)).then(|| Err(unanswered("all entries")));
            Ok(Box::pin(then_last(responses.map(decode), error_if_early)) as BoxStream<'s, Appended>)
        })
    }
}

/// Calls `last` when the stream has ended, and appends the item that it returns, if any.
fn then_last<S: Stream>(stream: S, last: impl FnOnce() -> Option<S::Item>) -> impl Stream<Item = S::Item> {
    stream.chain(stream::once(async move { last() }).filter_map(std::future::ready))
}

impl NetVote<TypeConfig> for Connection {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client(ConnectionPurpose::Votes)?;
        let request = convert::vote_request_to_wire(self.route(), &request);
        let response = timeout(option.hard_ttl(), client.vote(request)).await;
        let response = response.map_err(|_| unanswered("vote"))?.map_err(rpc_error)?;
        convert::vote_response_from_wire(response.into_inner()).map_err(rpc_error)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client(ConnectionPurpose::Votes)?;
        let request = convert::vote_request_to_wire(self.route(), &request);
        let response = timeout(option.hard_ttl(), client.pre_vote(request)).await;
        let response = response.map_err(|_| unanswered("pre-vote"))?.map_err(rpc_error)?;
        convert::vote_response_from_wire(response.into_inner()).map_err(rpc_error)
    }
}

impl NetTransferLeader<TypeConfig> for Connection {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        // The successor stands for election only with the whole log, so its entries must not wait.
        self.shared.as_leader.long_pauses.end();

        // openraft sends the request to every voter. If the successor fails, the hand-over need not wait for
        // its timeout.
        let result = self.request_transfer(&request, option).await;
        let is_successor = *request.to_node_id() == self.target;
        if result.is_err() && is_successor {
            self.shared.as_leader.transfer_refused.send_replace(Some(NodeId(self.target)));
        }
        result.map(Ok)
    }
}

impl Connection {
    /// Announces a transfer of leadership to the peer. Fails if it refuses or gives no answer.
    async fn request_transfer(
        &self,
        request: &TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<(), RPCError<TypeConfig>> {
        let mut client = self.client(ConnectionPurpose::Votes)?;
        let encoded = convert::transfer_to_wire(self.route(), request);
        let response = timeout(option.hard_ttl(), client.transfer_leader(encoded)).await;
        let response = response.map_err(|_| unanswered("transfer"))?.map_err(rpc_error)?.into_inner();

        // `refused` has the reason of a refusal.
        if response.refused.is_empty() {
            return Ok(());
        }
        Err(NetworkError::new(&AnyError::error(response.refused)).into())
    }
}

impl NetSnapshot<TypeConfig> for Connection {
    type SnapshotData = store::Snapshot;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, store::Snapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let mut client = self.client(ConnectionPurpose::Snapshots).map_err(streaming_error)?;
        let meta = prost::Message::decode(snapshot.snapshot.meta.clone()).expect("openraft has read it");
        let head = peer::SnapshotHead {
            route: Some(self.route()),
            vote: Some(convert::vote_to_wire(&vote)),
            meta: Some(meta),
        };

        // On a slow link a large snapshot takes long, so the transfer has no deadline. It is given up only
        // when the connection takes no more chunks.
        let chunks_sent = Arc::new(AtomicU64::new(0));
        let counter = chunks_sent.clone();
        let chunks = chunks(head, &snapshot.snapshot).inspect(move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
        });
        let response = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            () = stalled(&chunks_sent) => return Err(streaming_error(unanswered("snapshot"))),
            response = client.install_snapshot(chunks) => response,
        };

        let response = response.map_err(|status| streaming_error(rpc_error(status)))?.into_inner();
        self.shared.metrics.snapshots_sent.add(1);
        let vote =
            convert::vote_from_wire(response.vote).map_err(|status| streaming_error(rpc_error(status)))?;
        Ok(SnapshotResponse { vote })
    }
}

/// Returns once no chunk was sent for the time that an install may take. The receiver installs the snapshot
/// after the last chunk, and answers only then.
async fn stalled(chunks_sent: &AtomicU64) {
    let mut count_before = None;
    loop {
        let count = chunks_sent.load(Ordering::Relaxed);
        if count_before == Some(count) {
            return;
        }
        count_before = Some(count);
        sleep(SNAPSHOT_INSTALL_TIMEOUT).await;
    }
}

impl NetBackoff<TypeConfig> for Connection {
    /// Returns `None`, which selects the backoff in openraft's configuration.
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

/// Encodes a snapshot as a stream of messages. A damaged block ends the stream before its end message, so the
/// receiver knows that the snapshot is not whole.
fn chunks(
    head: peer::SnapshotHead,
    snapshot: &store::Snapshot,
) -> impl Stream<Item = peer::SnapshotChunk> + Send + 'static {
    use peer::snapshot_chunk::Chunk;

    // The end message collects the totals of the blocks. It is `None` once it was sent, or must not be sent.
    let mut blocks = snapshot.blocks();
    let mut end = Some(peer::SnapshotEnd::default());
    let body = std::iter::from_fn(move || match blocks.next() {
        Some(Ok(block)) => {
            let sums = end.as_mut()?;
            sums.blocks += 1;
            sums.bytes += block.len() as u64;
            sums.checksum = crc32c::crc32c_append(sums.checksum, &block);
            Some(Chunk::Block(block))
        }
        Some(Err(error)) => {
            tracing::error!(%error, "cannot send the snapshot: it is damaged on this node's disk");
            end = None;
            None
        }
        None => end.take().map(Chunk::End),
    });

    let all = std::iter::once(Chunk::Head(head)).chain(body);
    stream::iter(all.map(|chunk| peer::SnapshotChunk { chunk: Some(chunk) }))
}

fn unanswered(what: &str) -> RPCError<TypeConfig> {
    Unreachable::new(&AnyError::error(format!("no answer to {what}"))).into()
}

/// Reports a peer as unreachable, so that openraft retries after a pause. Logs the status if the peer
/// answered with an error.
fn rpc_error(status: Status) -> RPCError<TypeConfig> {
    // These codes mostly mean that the peer is down or the connection broke, which would flood the log.
    let is_outage =
        matches!(status.code(), Code::Unavailable | Code::Cancelled | Code::DeadlineExceeded | Code::Unknown);
    if !is_outage {
        tracing::warn!(%status, "a peer refused a request");
    }
    Unreachable::new(&AnyError::new(&status)).into()
}

/// Converts an error into the type that openraft expects from a snapshot transfer.
fn streaming_error(error: RPCError<TypeConfig>) -> StreamingError<TypeConfig> {
    match error {
        RPCError::Network(error) => StreamingError::Network(error),
        RPCError::Unreachable(error) => StreamingError::Unreachable(error),
        RPCError::Timeout(error) => StreamingError::Timeout(error),
        RPCError::RemoteError(error) => {
            StreamingError::Unreachable(Unreachable::new(&AnyError::error(error.to_string())))
        }
    }
}
