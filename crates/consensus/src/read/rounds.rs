//! Quorum rounds: the proof that this node still leads. Every linearizable read needs one, and `reads.rs` starts it. A
//! deposed leader gets no such proof, so it answers no read: there is no split brain.
//!
//! A round asks every other voter whether it has promised its vote to a later leader. If a majority has not, there was
//! no later leader when the round began: it would need a vote of that majority, and no vote leaves a node before the
//! node's own log has it. Of three voters, the leader and one other are enough. A round without a majority never ends
//! by itself: `reads.rs` gives it up after an election timeout, and tries again for up to 3 s. Rounds are numbered, and
//! an answer to one also answers all before it. A voter whose answer was not needed is asked again only after 2 ms.
//!
//! openraft's own acknowledgements are no such proof: openraft dates one by the last request in flight that ends at the
//! same entry. So an old answer that was delayed in the network may prove leadership at a moment when nobody was asked.
//! openraft also uses these dates to notice that a leader has no majority, which is not a matter of safety.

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
    last: AtomicU64,
    confirmed: Arc<Confirmed>,
    /// Channels to the askers, one for each voter. An asker sends only the newest round.
    askers: Mutex<BTreeMap<(NodeId, String), watch::Sender<Round>>>,
}

/// Returns whether the newest vote in this node's log is for `leader` in `term`.
pub(crate) fn follows(wal: &Wal, term: u64, leader: u64) -> bool {
    wal.log_state().vote.is_some_and(|vote| vote.term == term && vote.node == leader)
}

impl Rounds {
    pub(crate) fn new(shared: Arc<Shared>, raft: Raft, wal: Wal) -> Self {
        let (last, confirmed, askers) = Default::default();
        Self { shared, raft, wal, last, confirmed, askers }
    }

    /// Waits for the proof that, at some moment after this call, no node led in a later term than `term`, in which this
    /// node was elected. The proof may never come.
    pub(crate) async fn confirm_leadership(&self, term: u64) {
        let node = self.shared.node.0;
        // A change of voters waits until the one before it is committed. openraft's metrics lag behind by at most one
        // change: its core publishes them after each event, and two changes need two events. The majorities of two
        // successive configurations overlap.
        let configs = {
            let metrics = self.raft.metrics();
            let seen = metrics.borrow_watched();
            seen.membership_config.membership().get_joint_config().clone()
        };
        let round = Round { term, number: self.last.fetch_add(1, Ordering::Relaxed) + 1 };
        let voters: BTreeSet<u64> =
            configs.iter().flatten().copied().filter(|voter| *voter != node).collect();
        self.askers.lock().retain(|(voter, _), _| voters.contains(&voter.0));
        voters.iter().for_each(|voter| self.ask(NodeId(*voter), round));
        let itself = follows(&self.wal, term, node);
        let is_answer = |number: u64| number >= round.number || planted::is_active(Bug::AnswerOfAnyRound);
        let is_proven = |seen: &BTreeMap<u64, Round>| {
            is_majority(&configs, |voter| match seen.get(&voter) {
                _ if voter == node => itself,
                Some(last) => last.term == term && is_answer(last.number),
                None => false,
            })
        };
        // The sender is in `self`.
        let _ = self.confirmed.subscribe().wait_for(is_proven).await;
    }

    fn ask(&self, voter: NodeId, round: Round) {
        let Some(address) = self.shared.peer_address(voter) else { return };
        let mut askers = self.askers.lock();
        let asker = askers.entry((voter, address)).or_insert_with_key(|(voter, address)| {
            let (shared, confirmed) = (self.shared.clone(), self.confirmed.clone());
            let (asked, newest) = watch::channel(Round::default());
            let asker = Asker { shared, voter: *voter, address: address.clone(), confirmed };
            self.shared.environment.task("rounds", asker.run(newest));
            asked
        });
        asker.send_replace(round);
    }
}

struct Asker {
    shared: Arc<Shared>,
    voter: NodeId,
    address: String,
    confirmed: Arc<Confirmed>,
}

impl Asker {
    /// Opens a stream when there is something to ask, and a new one after each end, until the node is no voter any
    /// more.
    async fn run(self, mut newest: watch::Receiver<Round>) {
        let mut answers = true;
        while newest.changed().await.is_ok() {
            newest.mark_changed();
            if let Err(status) = self.stream(&mut newest, &mut answers).await
                && std::mem::take(&mut answers)
            {
                tracing::info!(voter = %self.voter, %status, "cannot reach a voter for a quorum round");
            }
            sleep(REOPEN_PAUSE).await;
            // A read still waits, and its question may have been lost with the stream.
            if self.confirmed.receiver_count() > 0 {
                newest.mark_changed();
            }
        }
    }

    /// Runs one stream to its end. A voter that does not answer gets no further questions.
    async fn stream(&self, newest: &mut watch::Receiver<Round>, answers: &mut bool) -> Result<(), Status> {
        let unavailable = |error: tonic::transport::Error| Status::unavailable(error.to_string());
        let ended = || Status::unavailable("the voter has ended the stream");
        let (requests, stream) = mpsc::channel(CONFIRMS_UNANSWERED_MAX);
        let mut client = self
            .shared
            .channels
            .client(self.voter, &self.address, ConnectionPurpose::Votes)
            .map_err(unavailable)?;
        let opened = timeout(2 * CONNECT_TIMEOUT, client.confirm(ReceiverStream::new(stream))).await;
        let mut responses = opened.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner();
        let (mut unanswered, mut paused_until) = (0, None);
        loop {
            let next = async {
                if let Some(end) = paused_until {
                    sleep_until(end).await;
                }
                newest.changed().await
            };
            tokio::select! {
                changed = next, if unanswered < CONFIRMS_UNANSWERED_MAX => {
                    if changed.is_err() {
                        return Ok(());
                    }
                    let Round { term, number } = *newest.borrow_and_update();
                    let route = Some(self.shared.route(self.voter.0));
                    requests.send(ConfirmRequest { route, term, round: number }).await.map_err(|_| ended())?;
                    unanswered += 1;
                }
                response = responses.message() => {
                    let is_spare = self.take(response?.ok_or_else(ended)?);
                    paused_until = is_spare.then(|| Instant::now() + SPARE_FOLLOWER_PAUSE);
                    unanswered = unanswered.saturating_sub(1);
                    *answers = true;
                }
            }
        }
    }

    /// Records an answer. Returns whether a majority had confirmed its round before.
    fn take(&self, ConfirmResponse { term, round: number, follows }: ConfirmResponse) -> bool {
        let round = Round { term, number };
        let is_spare = {
            let confirmed = self.confirmed.borrow();
            self.shared.has_majority_with(|voter| confirmed.get(&voter) >= Some(&round))
        };
        if follows {
            self.confirmed.send_modify(|confirmed| {
                let last = confirmed.entry(self.voter.0).or_default();
                *last = (*last).max(round);
            });
        }
        is_spare
    }
}
