//! Linearizable reads: each waits for a quorum round, which many reads share.
//!
//! In a quorum round the leader notes its commit index, the *read index*, and has a majority confirm that it
//! still leads. A follower asks the leader for such a round. A node that has applied the read index has every
//! write that was acknowledged before the read arrived.
//!
//! A read joins only a round whose first message leaves the leader after the read arrived at the node that
//! serves it. So a round serves every read that waits when it begins, and none that comes later. There are no
//! lease reads: the age of an acknowledgement proves nothing.
//!
//! A read fails if no round succeeds within 3 s, or if too many wait. It never returns an older state
//! instead.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use domain::{LogTime, NodeId, State, WallClockOffset};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::RwLockReadGuard;
use planted::Bug;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use wire::peer;

use crate::ReadError;
use crate::environment::BoxFuture;
use crate::limits::{INDEX_PAUSE, LEADER_WAIT, READ_ROUNDS_MAX, READS_WAITING_MAX, RETRY_PAUSE};
use crate::peer::ConnectionPurpose;
use crate::read::rounds::Rounds;
use crate::shared::{Applied, Leadership, Shared};

/// Result of a quorum round: at some moment after the read was requested, `leader` led in `term`, and every
/// entry up to `index` was committed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadProof {
    pub(crate) leader: NodeId,
    pub(crate) term: u64,
    pub(crate) index: u64,
    /// The leader's log time at the end of the round.
    pub(crate) clock: LogTime,
    pub(crate) wall_zero: WallClockOffset,
}

/// A linearizable read: a view of the state that is at least as new as the moment of the request.
pub struct Reading {
    shared: Arc<Shared>,
    pub leader: NodeId,
    pub term: u64,
    /// The read index: the state holds at least every entry up to here.
    pub index: u64,
    /// The leader's log time at the end of the round. It is valid only in `term`.
    clock: LogTime,
    /// The leader's wall-clock time at log time zero. It converts expiry times into durations and back.
    pub wall_zero: WallClockOffset,
}

impl Reading {
    pub(crate) fn new(shared: Arc<Shared>, round: ReadProof) -> Self {
        let ReadProof { leader, term, index, clock, wall_zero } = round;
        Self { shared, leader, term, index, clock, wall_zero }
    }

    /// Advances the read to the last entry that this node has applied, without a new quorum round. That entry
    /// is committed but may not be the newest, so the result serves only to stream changes in their order.
    ///
    /// Returns `None` in a later term, or if the node is out of service.
    pub fn advanced(&self) -> Option<Self> {
        let Applied { term, index } = *self.shared.applied.borrow();
        let is_valid = term == self.term && !self.shared.out_of_service();
        is_valid.then(|| Self { shared: self.shared.clone(), index, ..*self })
    }

    /// Returns the locked state. Hold it briefly: nothing is applied while it is locked.
    pub fn state(&self) -> RwLockReadGuard<'_, State> {
        self.shared.state.read()
    }

    /// Returns the log time from which remaining times in `state` are computed. `state` can be newer than the
    /// round.
    ///
    /// A later term continues from the last timestamp in the log, which can be earlier than the clock of the
    /// round.
    pub fn now(&self, state: &State) -> LogTime {
        let is_later_term = self.shared.applied.borrow().term > self.term;
        if is_later_term { state.now() } else { self.clock.max(state.now()) }
    }

    /// Returns the leader of this term, once the log has its tenure.
    pub fn active(&self) -> Option<NodeId> {
        let state = self.state();
        state.tenure().filter(|tenure| tenure.term == self.term).map(|tenure| tenure.node)
    }
}

/// A handle to the task that runs the quorum rounds of this node's reads.
#[derive(Clone)]
pub(crate) struct Reads {
    queue: mpsc::Sender<QueuedRead>,
}

struct QueuedRead {
    /// Requested by a peer for its own reads. Only a round that this node leads serves it, and it is not
    /// retried here.
    for_peer: bool,
    answer: oneshot::Sender<Result<ReadProof, ReadError>>,
}

impl Reads {
    pub(crate) fn start(shared: Arc<Shared>, rounds: Rounds) -> Self {
        let (queue, queued_reads) = mpsc::channel(READS_WAITING_MAX);
        let environment = shared.environment.clone();
        environment.task("reads", run(shared, Arc::new(rounds), queued_reads));
        Self { queue }
    }

    /// Waits for a quorum round that begins after this call. The caller must then wait until the proof's
    /// index is applied. `for_peer` marks the request of another node, which only a leader serves.
    pub(crate) async fn round(&self, for_peer: bool) -> Result<ReadProof, ReadError> {
        let (answer, receiver) = oneshot::channel();
        self.queue.try_send(QueuedRead { for_peer, answer }).map_err(|_| ReadError::Overloaded)?;
        receiver.await.unwrap_or(Err(ReadError::NoQuorum))
    }

    /// Waits until a linearizable read succeeds. The state then has every entry that this node applied before
    /// its restart.
    pub(crate) async fn caught_up(self, shared: Arc<Shared>) {
        loop {
            let mut applied = shared.applied.subscribe();
            if let Ok(round) = self.round(false).await {
                return shared.wait_applied(round.index).await;
            }

            // There is no leader yet, or this node is not a member. An applied entry shows that a retry can
            // succeed.
            let _ = timeout(INDEX_PAUSE, applied.changed()).await;
        }
    }
}

/// Starts a round for all queued reads, whenever fewer than [`READ_ROUNDS_MAX`] are in flight.
async fn run(shared: Arc<Shared>, rounds: Arc<Rounds>, mut queue: mpsc::Receiver<QueuedRead>) {
    let mut in_flight: FuturesUnordered<BoxFuture<'static, Result<ReadProof, ReadError>>> =
        FuturesUnordered::new();
    // Only tests switch a planted bug on, to prove that the checkers find it.
    let rounds_max = if planted::is_active(Bug::ReadJoinsOlderRound) { 1 } else { READ_ROUNDS_MAX };

    loop {
        let has_room = in_flight.len() < rounds_max;
        let first = tokio::select! {
            biased;
            // A round answers its own reads. Only the planted bug also gives its result to reads that came
            // later.
            Some(result) = in_flight.next() => {
                if planted::is_active(Bug::ReadJoinsOlderRound) {
                    answer(std::iter::from_fn(|| queue.try_recv().ok()).collect(), result);
                }
                continue;
            }
            first = queue.recv(), if has_room => first,
        };
        let Some(first) = first else { return };

        // The reads of a round are fixed before it begins. A later read could miss a write that was
        // acknowledged in between.
        let mut reads = vec![first];
        while let Ok(read) = queue.try_recv() {
            reads.push(read);
        }
        in_flight.push(Box::pin(serve(shared.clone(), rounds.clone(), reads)));
    }
}

/// Serves all of `reads` with one round, which is retried until the deadline.
async fn serve(
    shared: Arc<Shared>,
    rounds: Arc<Rounds>,
    mut reads: Vec<QueuedRead>,
) -> Result<ReadProof, ReadError> {
    shared.metrics.reads.add(reads.len() as u64);
    let deadline = Instant::now() + LEADER_WAIT;
    let mut leadership = shared.leadership.subscribe();

    let result = loop {
        let current = *leadership.borrow_and_update();
        let leads = current.leader == Some(shared.node);

        if !leads {
            // One hop only: the peer retries by itself, perhaps at another node.
            let (peers, own): (Vec<_>, Vec<_>) = reads.into_iter().partition(|read| read.for_peer);
            answer(peers, Err(ReadError::NoQuorum));
            reads = own;
        }
        // All reads were those of peers, and have their answer.
        if reads.is_empty() {
            return Err(ReadError::NoQuorum);
        }

        let round = match current.leader {
            Some(_) if leads => lead_round(&shared, &rounds).await,
            Some(leader) => ask_leader(&shared, leader).await,
            None => None,
        };
        if round.is_some() || Instant::now() >= deadline {
            break round.ok_or(ReadError::NoQuorum);
        }

        // Retry after a pause, or at once under a new leader.
        let retry = async {
            tokio::select! {
                _ = leadership.changed() => {}
                () = sleep(RETRY_PAUSE) => {}
            }
        };
        let _ = timeout_at(deadline, retry).await;
    };

    match result {
        Ok(_) => shared.metrics.quorum_proven_ns.set(shared.environment.clock.monotonic_ns()),
        Err(_) => shared.metrics.reads_failed.add(reads.len() as u64),
    }
    answer(reads, result);
    result
}

fn answer(reads: Vec<QueuedRead>, result: Result<ReadProof, ReadError>) {
    for read in reads {
        // The caller may be gone.
        let _ = read.answer.send(result);
    }
}

/// Runs a round as the leader. Returns `None` if this node could not prove that it leads.
async fn lead_round(shared: &Shared, rounds: &Rounds) -> Option<ReadProof> {
    // Planted bug: the leader answers without asking a majority.
    if planted::is_active(Bug::ServeByAge) {
        let domain::Stamp { term, time: clock } = shared.as_leader.clock.stamp()?;
        let index = shared.applied.borrow().index;
        let wall_zero = wall_zero(shared, clock);
        return Some(ReadProof { leader: shared.node, term, index, clock, wall_zero });
    }

    let mut leadership = shared.leadership.subscribe();
    let leads = |seen: &Leadership| seen.leader == Some(shared.node);

    // Planted bug: the index is taken before the wait below.
    let planted_index = planted::is_active(Bug::IndexBeforeOwnEntry).then(|| shared.applied.borrow().index);

    // A new leader does not know yet what is committed. The clock of its term starts (`clock_runs`) once its
    // first entry is applied here, and with it everything of the earlier terms.
    let clock_or_deposed = leadership.wait_for(|seen| !leads(seen) || seen.clock_runs);
    let Leadership { term, clock_runs, .. } = *timeout(LEADER_WAIT, clock_or_deposed).await.ok()?.ok()?;
    if !clock_runs {
        return None;
    }

    // A client that knows of a committed command learned of it from this leader or in an earlier term.
    // `known`, the highest commit index that this node has revealed, covers both.
    let index = planted_index.unwrap_or_else(|| shared.known.load(Ordering::Acquire));

    // A later leader could have committed more than this index. The round proves that there was none.
    shared.metrics.read_rounds.add(1);
    tokio::select! {
        () = rounds.confirm_leadership(term) => {}
        _ = leadership.wait_for(|seen| !leads(seen) || seen.term != term) => return None,
        // A voter's connection may have broken with the request in flight: the round is repeated.
        () = sleep(shared.options.timeouts.election_max) => return None,
    }

    // The log time of another term does not belong to this proof.
    let now = shared.as_leader.clock.stamp().filter(|now| now.term == term)?;
    let wall_zero = wall_zero(shared, now.time);
    Some(ReadProof { leader: shared.node, term, index, clock: now.time, wall_zero })
}

/// Returns this node's wall-clock time at log time zero, given that the log time is `now`.
fn wall_zero(shared: &Shared, now: LogTime) -> WallClockOffset {
    WallClockOffset::new(shared.environment.clock.wall_ns(), now)
}

/// Asks the leader to run a round. Returns `None` if it cannot be reached, is replaced, or cannot prove that
/// it leads.
async fn ask_leader(shared: &Shared, leader: NodeId) -> Option<ReadProof> {
    let address = shared.peer_address(leader)?;
    let mut client = shared.channels.client(leader, &address, ConnectionPurpose::Commands).ok()?;
    let request = peer::ReadIndexRequest { route: Some(shared.route(leader.0)) };

    let mut leadership = shared.leadership.subscribe();
    leadership.mark_unchanged();
    let response = tokio::select! {
        response = client.read_index(request) => response.ok()?.into_inner(),
        // A frozen leader never answers; its successor is asked as soon as it is known.
        _ = leadership.wait_for(|seen| seen.leader != Some(leader)) => return None,
    };

    let clock = LogTime::from_ns(response.clock_ns);
    let wall_zero = WallClockOffset::from_ns(response.wall_zero_ns?);

    let peer::ReadIndexResponse { leads, term, index, .. } = response;
    leads.then_some(ReadProof { leader, term, index, clock, wall_zero })
}
