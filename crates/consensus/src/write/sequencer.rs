//! The leader's side of a proposal: timestamps, batches and proposes commands, and returns their outcomes.
//!
//! At most two log entries are in flight. When one of them completes, everything in the queue becomes the next entry.
//! So the duration of the entries in flight is the batching window, and no timer is needed.
//!
//! The router of this node and the links of the others submit commands here. A node that does not lead or whose queue
//! is full refuses them as certainly not executed. If Raft drops a proposal, its outcome is unknown, and the router
//! sends the commands again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use domain::{Action, Command, NodeId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use crate::environment::BoxFuture;
use crate::limits::{
    BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, ENTRIES_IN_FLIGHT_MAX, LEADER_WAIT, SUBMISSIONS_WAITING_BYTES_MAX,
    SUBMISSIONS_WAITING_MAX,
};
use crate::shared::{Leadership, Shared};
use crate::storage::machine::stamped;
use crate::storage::raft::Raft;
use crate::types::{Batch, committed_leader};
use crate::write::backlog::{Backlog, Next, Submission, acquire, size};
use crate::write::verdict::{OverloadReason, Verdict};

/// A handle to the sequencer of this node.
#[derive(Clone)]
pub(crate) struct Sequencer {
    queue: mpsc::Sender<Submission>,
    room_bytes: Arc<Semaphore>,
}

impl Sequencer {
    pub(crate) fn start(shared: Arc<Shared>, raft: Raft) -> Self {
        let (queue, waiting) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
        let environment = shared.environment.clone();
        let under_way = FuturesUnordered::new();
        let run =
            SequencerTask { shared, raft, backlog: Backlog::new(waiting), under_way, outcomes_under_way: 0 };
        environment.task("sequencer", run.run());
        Self::new(queue)
    }

    fn new(queue: mpsc::Sender<Submission>) -> Self {
        Self { queue, room_bytes: Arc::new(Semaphore::new(SUBMISSIONS_WAITING_BYTES_MAX)) }
    }

    /// Queues commands to be proposed by this node, in the order of the calls. At most [`BATCH_COMMANDS_MAX`] and
    /// [`BATCH_BYTES_MAX`] at once.
    pub(crate) fn submit(&self, commands: Vec<Command>) -> oneshot::Receiver<Verdict> {
        let bytes = size(&commands);
        let fits = commands.len() <= BATCH_COMMANDS_MAX && bytes <= BATCH_BYTES_MAX;
        assert!(fits, "the caller splits what is larger than an entry");
        let (verdict, receiver) = oneshot::channel();
        // This function still holds the receiver, so the verdict arrives.
        let Some(share) = acquire(&self.room_bytes, bytes) else {
            let _ = verdict.send(Verdict::Overloaded(OverloadReason::Waiting));
            return receiver;
        };
        match self.queue.try_send(Submission { commands, verdict, _share: Some(share) }) {
            Ok(()) => {}
            Err(TrySendError::Full(full)) => {
                drop(full.verdict.send(Verdict::Overloaded(OverloadReason::Waiting)))
            }
            // The node is stopping.
            Err(TrySendError::Closed(refused)) => drop(refused.verdict.send(Verdict::NotLeader(None))),
        }
        receiver
    }

    /// Submits one of the leader's own commands. Nobody waits for its outcome.
    pub(crate) fn submit_own(&self, command: Command) {
        drop(self.submit(vec![command]));
    }
}

/// A proposal in flight. Returns the number of deduplication entries that it may have added.
type Proposed = BoxFuture<'static, usize>;

struct SequencerTask {
    shared: Arc<Shared>,
    raft: Raft,
    backlog: Backlog,
    under_way: FuturesUnordered<Proposed>,
    /// Deduplication entries that the proposals in flight may add.
    outcomes_under_way: usize,
}

impl SequencerTask {
    async fn run(mut self) {
        let mut leadership = self.shared.leadership.subscribe();
        let mut moved = Instant::now();
        loop {
            let free = self.under_way.len() < ENTRIES_IN_FLIGHT_MAX;
            let stuck = !free && moved.elapsed() >= LEADER_WAIT;
            let next = tokio::select! {
                biased;
                Some(outcomes) = self.under_way.next() => {
                    self.outcomes_under_way -= outcomes;
                    moved = Instant::now();
                    continue;
                }
                next = self.backlog.next(), if free || stuck => next,
                () = sleep_until(moved + LEADER_WAIT), if !free && !stuck => continue,
            };
            let first = match next {
                Next::Submission(first) => Some(first),
                Next::Look => None,
                Next::Closed => return,
            };
            if stuck {
                // This leader is cut off: its proposals hang, but the queued commands were certainly not proposed.
                self.backlog.refuse(first, || Verdict::NotLeader(None));
                continue;
            }
            if self.under_way.is_empty() {
                moved = Instant::now();
            }
            let seen = self.settled(&mut leadership).await;
            if !seen.stamping {
                self.backlog.refuse(first, || Verdict::NotLeader(seen.leader));
                continue;
            }
            if self.shared.out_of_service() {
                self.backlog.refuse(first, || Verdict::OutOfService);
                continue;
            }
            let looks = first.is_none();
            let gathered = self.backlog.gather(first, &self.shared.state.read(), self.outcomes_under_way);
            if !gathered.submissions.is_empty() {
                self.propose(gathered.submissions, gathered.outcomes).await;
            } else if looks && self.under_way.is_empty() {
                // A tick advances the log time, and expired deduplication entries go.
                self.propose(vec![Submission::own(Command::harmless(Action::Tick))], 0).await;
            }
        }
    }

    /// Waits until this node's clock runs or another node leads. A newly elected leader has no running clock yet.
    async fn settled(&mut self, leadership: &mut watch::Receiver<Leadership>) -> Leadership {
        let me = self.shared.node;
        loop {
            tokio::select! {
                Some(outcomes) = self.under_way.next() => self.outcomes_under_way -= outcomes,
                seen = leadership.wait_for(|seen| seen.stamping || seen.leader != Some(me)) => {
                    return *seen.expect("the sender is in `shared`");
                }
            }
        }
    }

    /// Takes out the submissions with orders that must not be proposed now: trading was stopped at this node, also after they were
    /// queued, or leadership is being handed over.
    fn take_held(&self, submissions: &mut Vec<Submission>, term: u64) -> Vec<Submission> {
        let Shared { trading_stops, as_leader, state, .. } = &*self.shared;
        let state = state.read();
        let is_held = |it: &mut Submission| {
            trading_stops.forbid(it.commands.iter().map(|command| &command.action))
                || as_leader.order_hold.holds(&it.commands, &state, term)
        };
        submissions.extract_if(.., is_held).collect()
    }

    /// Proposes `submissions` as one entry, which adds `outcomes` deduplication entries.
    async fn propose(&mut self, mut submissions: Vec<Submission>, outcomes: usize) {
        let Some(stamp) = self.shared.as_leader.clock.stamp() else {
            return refuse(submissions, None);
        };
        refuse(self.take_held(&mut submissions, stamp.term), None);
        if submissions.is_empty() {
            return;
        }
        let wall_ms = self.shared.environment.clock.wall_ms();
        let majority_ms = wall_ms.saturating_add(self.shared.majority_ahead_ms.load(Ordering::Relaxed));
        let mut commands: Vec<Command> = Vec::new();
        let mut parts: VecDeque<(usize, oneshot::Sender<Verdict>)> = VecDeque::new();
        for submission in submissions {
            parts.push_back((submission.commands.len(), submission.verdict));
            commands.extend(submission.commands);
        }
        for command in &mut commands {
            command.action.resolve_wall_clock(wall_ms);
            command.action.resolve_signing_clock(majority_ms, &|account| {
                self.shared.as_leader.orders.exchange_ms(account)
            });
        }
        let metrics = self.shared.metrics.clone();
        metrics.entries_proposed.add(1);
        metrics.commands_proposed.add(commands.len() as u64);
        let mut spans = self.shared.traces.spans(&commands, "commit");
        let entry = Batch(stamped(stamp.term, stamp.time, commands));
        assert!(
            entry.0.len() <= 2 * BATCH_BYTES_MAX,
            "an entry of {} bytes: the log would refuse it",
            entry.0.len()
        );
        let (responder, completed) = ProgressResponder::complete_only();
        // Written only if this node still leads in the timestamp's term: the stopwatch of one term means nothing in
        // another.
        let write = self.raft.write(entry).with_leader(committed_leader(stamp.term)).responder(responder);
        if let Err(fatal) = write.await {
            tracing::error!(%fatal, "Raft accepts no more proposals");
            return unknown(parts);
        }
        self.outcomes_under_way += outcomes;
        let shared = self.shared.clone();
        self.under_way.push(Box::pin(async move {
            match completed.await {
                Ok(Ok(written)) => {
                    for mut span in spans.drain(..) {
                        span.set("tenure.term", stamp.term);
                        span.set("tenure.log_index", written.log_id.index);
                    }
                    shared.as_leader.orders.tell(stamp.term, &written.data).await;
                    let asked: usize = parts.iter().map(|(commands, _)| commands).sum();
                    assert_eq!(written.data.len(), asked, "one outcome for each command");
                    let mut outcomes = written.data.into_iter();
                    for (commands, verdict) in parts {
                        let _ = verdict.send(Verdict::Outcomes(outcomes.by_ref().take(commands).collect()));
                    }
                }
                Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                    for (_, verdict) in parts {
                        let _ = verdict.send(Verdict::NotLeader(forward.leader_id.map(NodeId)));
                    }
                }
                // Discarded by the next leader, or dropped because Raft's core stopped. A retry under the same id gets
                // the real outcome.
                Ok(Err(_)) | Err(_) => unknown(parts),
            }
            spans.iter_mut().for_each(|span| span.set_outcome(observe::Outcome::Failed));
            outcomes
        }));
    }
}

fn refuse(batch: Vec<Submission>, leader: Option<NodeId>) {
    for submission in batch {
        let _ = submission.verdict.send(Verdict::NotLeader(leader));
    }
}

fn unknown(parts: VecDeque<(usize, oneshot::Sender<Verdict>)>) {
    for (_, verdict) in parts {
        let _ = verdict.send(Verdict::Unknown);
    }
}

#[cfg(test)]
mod tests {
    use domain::Key;

    use super::*;

    fn take(bytes: usize) -> Command {
        Command::harmless(Action::Take { key: Key::new(0, vec![0; bytes]) })
    }

    #[test]
    fn queued_submissions_and_bytes_are_limited() {
        for (commands, most) in [
            (vec![take(1)], SUBMISSIONS_WAITING_MAX),
            (vec![take(65_536); 15], SUBMISSIONS_WAITING_BYTES_MAX / (15 * 65_600)),
        ] {
            let (queue, mut waiting) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
            let sequencer = Sequencer::new(queue);
            let fill =
                || (0..).take_while(|_| sequencer.submit(commands.clone()).try_recv().is_err()).count();
            assert_eq!(fill(), most);
            let refused = sequencer.submit(commands.clone()).try_recv();
            assert!(matches!(refused, Ok(Verdict::Overloaded(OverloadReason::Waiting))), "{refused:?}");
            drop(waiting.try_recv().expect("it waits"));
            assert_eq!(fill(), 1, "a proposal frees the room of its commands");
        }
    }
}
