//! Quorum rounds: the proof that this node still leads. Every linearizable read needs one. A deposed leader
//! must never get such a proof, so it answers no read: there is no split brain.
//!
//! A round asks every other voter whether it has promised its vote to a later leader. If a majority has not,
//! there was no later leader when the round began: it would need a vote of that majority, and no vote leaves
//! a node before the node's own log has it. Of three voters, the leader and one other are enough. A round
//! without a majority never ends by itself: the caller gives it up after an election timeout, and tries again
//! for up to 3 s. Rounds are numbered, and an answer to one also answers all before it. A voter whose answer
//! was not needed is asked again only after 2 ms and a [long pause](crate::leader::long_pause).
//!
//! openraft's own acknowledgements are no such proof: openraft dates one by the last request in flight that
//! ends at the same entry. So an old answer that was delayed in the network may prove leadership at a moment
//! when no voter was asked. openraft also uses these dates to notice that a leader has no majority, which is
//! not a matter of safety.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use domain::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use planted::Bug;
use store::Wal;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use wire::peer::{ConfirmRequest, ConfirmResponse};

use crate::limits::{CONFIRMS_UNANSWERED_MAX, CONNECT_TIMEOUT, REOPEN_PAUSE, SPARE_FOLLOWER_PAUSE};
use crate::peer::ConnectionPurpose;
use crate::shared::Shared;
use crate::storage::raft::Raft;
use crate::types::is_majority;

/// Number of a quorum round, within its term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Round {
    term: u64,
    number: u64,
}

/// The last round that each voter has confirmed.
type Confirmed = watch::Sender<BTreeMap<u64, Round>>;

pub(crate) struct Rounds {
    shared: Arc<Shared>,
    raft: Raft,
    wal: Wal,
    /// The number of the last round that was started.
    last_number: AtomicU64,
    confirmed: Arc<Confirmed>,
    /// Channels to the [`Asker`]s, by the voter's id and address. Each sends only the newest round.
    askers: Mutex<BTreeMap<(NodeId, String), watch::Sender<Round>>>,
}

/// Returns whether the newest vote in this node's log is for `leader` in `term`.
pub(crate) fn follows(wal: &Wal, term: u64, leader: u64) -> bool {
    wal.log_state().vote.is_some_and(|vote| vote.term == term && vote.node == leader)
}

impl Rounds {
    pub(crate) fn new(shared: Arc<Shared>, raft: Raft, wal: Wal) -> Self {
        Self {
            shared,
            raft,
            wal,
            last_number: AtomicU64::default(),
            confirmed: Arc::default(),
            askers: Mutex::default(),
        }
    }

    /// Waits for the proof that, at some moment after this call, no node led in a later term than `term`, in
    /// which this node was elected. The proof may never come.
    pub(crate) async fn confirm_leadership(&self, term: u64) {
        let node = self.shared.node.0;

        // The voters come from openraft's metrics, which can lag. That is safe: they lag by at most one
        // change, and the majorities of two successive configurations overlap. (openraft's core publishes
        // them after each event, and two changes need two events, because a change waits until the one before
        // it is committed.)
        let configs = {
            let metrics = self.raft.metrics();
            let seen = metrics.borrow_watched();
            seen.membership_config.membership().get_joint_config().clone()
        };
        let round = Round { term, number: self.last_number.fetch_add(1, Ordering::Relaxed) + 1 };

        // Dropping its channel ends the asker of a node that is no voter any more.
        let other_voters: BTreeSet<u64> =
            configs.iter().flatten().copied().filter(|voter| *voter != node).collect();
        self.askers.lock().retain(|(voter, _), _| other_voters.contains(&voter.0));
        for voter in &other_voters {
            self.ask(NodeId(*voter), round);
        }

        // This node counts like any voter: only if it has not voted for a later leader.
        let confirms_itself = follows(&self.wal, term, node);

        // An answer to an earlier round may have been given before this call, and proves nothing.
        let answers_this_round = |last: &Round| {
            last.term == term && (last.number >= round.number || planted::is_active(Bug::AnswerOfAnyRound))
        };
        let is_proven = |confirmed: &BTreeMap<u64, Round>| {
            is_majority(&configs, |voter| {
                if voter == node {
                    confirms_itself
                } else {
                    confirmed.get(&voter).is_some_and(answers_this_round)
                }
            })
        };

        // The wait cannot fail: the sender is in `self`.
        let proven = async { drop(self.confirmed.subscribe().wait_for(is_proven).await) };
        self.shared.as_leader.long_pauses.end_if_late(proven).await;
    }

    /// Passes the round to the voter's asker, which is started if there is none yet.
    fn ask(&self, voter: NodeId, round: Round) {
        let Some(address) = self.shared.peer_address(voter) else { return };

        let mut askers = self.askers.lock();
        let asker = askers.entry((voter, address)).or_insert_with_key(|(voter, address)| {
            let (sender, newest) = watch::channel(Round::default());
            let asker = Asker {
                shared: self.shared.clone(),
                voter: *voter,
                address: address.clone(),
                confirmed: self.confirmed.clone(),
            };
            self.shared.environment.task("rounds", asker.run(newest));
            sender
        });
        asker.send_replace(round);
    }
}

/// The task that owns the stream to one voter, and asks it to confirm rounds.
struct Asker {
    shared: Arc<Shared>,
    voter: NodeId,
    address: String,
    confirmed: Arc<Confirmed>,
}

impl Asker {
    /// Opens a stream when there is something to ask, and a new one after each end, until the node is no
    /// voter any more.
    async fn run(self, mut newest: watch::Receiver<Round>) {
        // Set by each answer and cleared by each failure, so that an outage is logged once.
        let mut was_reachable = true;

        while newest.changed().await.is_ok() {
            // The wait has marked the round as seen, but the stream has yet to send it.
            newest.mark_changed();
            if let Err(status) = self.stream(&mut newest, &mut was_reachable).await
                && std::mem::take(&mut was_reachable)
            {
                tracing::info!(voter = %self.voter, %status, "cannot reach a voter for a quorum round");
            }
            sleep(REOPEN_PAUSE).await;

            // Each pending round subscribes to `confirmed`. Its request may have been lost with the stream,
            // so it is sent again.
            if self.confirmed.receiver_count() > 0 {
                newest.mark_changed();
            }
        }
    }

    /// Runs one stream to its end: sends the newest round whenever there is one, and records the answers. A
    /// voter with [`CONFIRMS_UNANSWERED_MAX`] unanswered requests gets no more until it answers. Each answer
    /// sets `was_reachable`.
    async fn stream(
        &self,
        newest: &mut watch::Receiver<Round>,
        was_reachable: &mut bool,
    ) -> Result<(), Status> {
        let ended = || Status::unavailable("the voter has ended the stream");
        let (requests, stream) = mpsc::channel(CONFIRMS_UNANSWERED_MAX);

        let client = self.shared.channels.client(self.voter, &self.address, ConnectionPurpose::Votes);
        let mut client = client.map_err(|error| Status::unavailable(error.to_string()))?;
        let opened = timeout(2 * CONNECT_TIMEOUT, client.confirm(ReceiverStream::new(stream))).await;
        let mut responses = opened.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner();

        let mut unanswered = 0;
        // Set while the voter is spare: a majority had confirmed its last round before it did.
        let mut paused_until = None;
        let mut long_pause = self.shared.as_leader.long_pauses.subscribe();

        loop {
            // Rounds that begin during the pause share one request, for the newest of them.
            let next_round = async {
                if let Some(end) = paused_until {
                    sleep_until(end).await;
                    long_pause.wait().await;
                }
                newest.changed().await
            };
            tokio::select! {
                changed = next_round, if unanswered < CONFIRMS_UNANSWERED_MAX => {
                    // The node is no voter any more.
                    if changed.is_err() {
                        return Ok(());
                    }

                    let Round { term, number } = *newest.borrow_and_update();
                    let route = Some(self.shared.route(self.voter.0));
                    requests.send(ConfirmRequest { route, term, round: number }).await.map_err(|_| ended())?;
                    unanswered += 1;
                    long_pause.restart();
                }
                response = responses.message() => {
                    // A voter whose answer the majority did not need is asked less often.
                    let is_spare = self.record(response?.ok_or_else(ended)?);
                    paused_until = is_spare.then(|| Instant::now() + SPARE_FOLLOWER_PAUSE);
                    unanswered = unanswered.saturating_sub(1);
                    *was_reachable = true;
                }
            }
        }
    }

    /// Records an answer. Returns whether it is spare, because a majority had confirmed its round before.
    fn record(&self, ConfirmResponse { term, round: number, follows }: ConfirmResponse) -> bool {
        let round = Round { term, number };
        let is_spare = {
            let confirmed = self.confirmed.borrow();
            self.shared.has_majority_with(|voter| confirmed.get(&voter) >= Some(&round))
        };

        // A voter that has voted for a later leader confirms nothing.
        if follows {
            self.confirmed.send_modify(|confirmed| {
                let last = confirmed.entry(self.voter.0).or_default();
                *last = (*last).max(round);
            });
        }
        is_spare
    }
}
