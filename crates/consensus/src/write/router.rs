//! The entry node's side of a proposal: finds the leader, sends the commands, retries, and reports the outcome.
//!
//! A retry is safe: every command carries an id, so it runs once even if it is sent to several leaders. When the leader
//! changes, all commands without an answer go to the new one at once and in their old order, without waiting for the
//! old connection to break.
//!
//! `replica/mod.rs` passes it every command of a client; `admin/mod.rs` and `leader/ticks.rs` pass it some of this node. The router
//! reports *not executed* only if every sending was certainly refused. Otherwise it reports the outcome, or an unknown
//! outcome. It gives up after 3 s without a leader or 10 s without an outcome. It refuses new commands while too many
//! are unanswered, and orders that it would have to send after trading was stopped at this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::{Answer, Command, Outcome, Refusal, RequestId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use planted::Bug;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::ProposeError;
use crate::environment::BoxFuture;
use crate::limits::{
    BATCH_ANSWER_BYTES_MAX, BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, COMMANDS_WAITING_BYTES_MAX,
    COMMANDS_WAITING_MAX, LEADER_WAIT, OUTCOME_WAIT, RETRY_PAUSE, SUBMISSIONS_WAITING_MAX,
};
use crate::shared::{Leadership, Shared};
use crate::write::backlog::{acquire, size};
use crate::write::link::Links;
use crate::write::order_hold::has_new_order;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::{OverloadReason, Verdict};

pub(crate) type Results = Vec<Result<Outcome, ProposeError>>;

struct QueuedRequest {
    commands: Vec<Command>,
    results: oneshot::Sender<Results>,
    share: QueuePermits,
}

/// Reserved room for waiting commands and their bytes. Dropping it frees the room.
struct QueuePermits {
    _commands: OwnedSemaphorePermit,
    _bytes: OwnedSemaphorePermit,
}

#[derive(Clone)]
pub(crate) struct Router {
    queue: mpsc::Sender<QueuedRequest>,
    room: Arc<Semaphore>,
    room_bytes: Arc<Semaphore>,
}

impl Router {
    pub(crate) fn start(shared: Arc<Shared>, sequencer: Sequencer) -> Self {
        let (queue, entering) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
        let run = RouterTask {
            links: Links::new(shared.clone()),
            shared: shared.clone(),
            sequencer,
            pending: BTreeMap::new(),
            next: 0,
            verdicts: FuturesUnordered::new(),
        };
        shared.environment.task("router", run.run(entering));
        Self::new(queue)
    }

    fn new(queue: mpsc::Sender<QueuedRequest>) -> Self {
        let room = Arc::new(Semaphore::new(COMMANDS_WAITING_MAX));
        let room_bytes = Arc::new(Semaphore::new(COMMANDS_WAITING_BYTES_MAX));
        Self { queue, room, room_bytes }
    }

    /// Sends the commands to the leader, in this order, and returns the outcome of each.
    pub(crate) async fn send(&self, commands: Vec<Command>) -> Results {
        let count = commands.len();
        let overloaded = |what| vec![Err(ProposeError::Overloaded(what)); count];
        let Some(in_number) = acquire(&self.room, count) else {
            return overloaded("too many unanswered commands at this node");
        };
        let Some(in_bytes) = acquire(&self.room_bytes, size(&commands)) else {
            return overloaded("too many bytes of unanswered commands at this node");
        };
        let share = QueuePermits { _commands: in_number, _bytes: in_bytes };
        let (results, receiver) = oneshot::channel();
        if self.queue.try_send(QueuedRequest { commands, results, share }).is_err() {
            return overloaded("too many requests queued at this node");
        }
        receiver.await.unwrap_or_else(|_| vec![Err(ProposeError::Unknown); count])
    }

    /// Returns the number of commands that entered here and have no answer yet.
    pub(crate) fn waiting(&self) -> usize {
        COMMANDS_WAITING_MAX - self.room.available_permits()
    }
}

/// Names a batch. The order of the ids is that of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BatchId {
    number: u64,
    /// Number of times that commands were taken out. Answers to earlier sendings, which had more commands, find no batch.
    cut: u32,
}

/// Submissions that waited together and are sent as one batch.
struct Pending {
    commands: Vec<Command>,
    parts: Vec<Part>,
    entered: Instant,
    /// The leadership under which the batch was last sent; `None`: it has yet to be sent.
    sent: Option<Leadership>,
    /// Number of sendings that were not certainly refused. Above zero, the batch may have been executed.
    open: u32,
}

struct Part {
    count: usize,
    results: oneshot::Sender<Results>,
    _share: QueuePermits,
}

impl Pending {
    /// Returns the results if the batch is not sent again: *no quorum* if every sending was refused, *unknown*
    /// otherwise.
    fn unanswered(&self) -> Results {
        let error = if self.open == 0 { ProposeError::NoQuorum } else { ProposeError::Unknown };
        vec![Err(error); self.commands.len()]
    }

    /// Takes out the submissions that match.
    fn take_out(&mut self, is_meant: impl Fn(&[Command]) -> bool) -> Self {
        let mut taken = Self { commands: Vec::new(), parts: Vec::new(), ..*self };
        let mut commands = std::mem::take(&mut self.commands).into_iter();
        for part in std::mem::take(&mut self.parts) {
            let of_part: Vec<Command> = commands.by_ref().take(part.count).collect();
            let side = if is_meant(&of_part) { &mut taken } else { &mut *self };
            side.commands.extend(of_part);
            side.parts.push(part);
        }
        taken
    }
}

struct RouterTask {
    shared: Arc<Shared>,
    sequencer: Sequencer,
    links: Links,
    /// Batches without an answer, in the order of arrival, which is the order of every sending.
    pending: BTreeMap<BatchId, Pending>,
    next: u64,
    verdicts: FuturesUnordered<BoxFuture<'static, (BatchId, Leadership, Verdict)>>,
}

impl RouterTask {
    async fn run(mut self, mut entering: mpsc::Receiver<QueuedRequest>) {
        let mut leadership = self.shared.leadership.subscribe();
        let mut again = interval(RETRY_PAUSE);
        again.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                changed = leadership.changed() => {
                    changed.expect("the sender is in `shared`");
                    let now = *leadership.borrow_and_update();
                    self.send_all(now);
                }
                Some((id, under, verdict)) = self.verdicts.next() => self.judge(id, under, verdict),
                first = entering.recv() => match first {
                    Some(first) => self.enter(first, &mut entering),
                    None => return,
                },
                _ = again.tick(), if !self.pending.is_empty() => {
                    self.give_up();
                    let now = *leadership.borrow();
                    self.send_all(now);
                }
            }
        }
    }

    /// Combines `first` and the submissions queued behind it into batches, and sends them.
    fn enter(&mut self, first: QueuedRequest, entering: &mut mpsc::Receiver<QueuedRequest>) {
        let mut next = Some(first);
        while let Some(first) = next.take() {
            let mut commands = first.commands;
            let (mut bytes, mut answers) = (size(&commands), answer_bytes_max(&commands));
            let mut parts = vec![Part { count: commands.len(), results: first.results, _share: first.share }];
            while let Ok(more) = entering.try_recv() {
                bytes += size(&more.commands);
                answers += answer_bytes_max(&more.commands);
                let is_full = bytes > BATCH_BYTES_MAX || answers > BATCH_ANSWER_BYTES_MAX;
                if is_full || commands.len() + more.commands.len() > BATCH_COMMANDS_MAX {
                    next = Some(more);
                    break;
                }
                parts.push(Part { count: more.commands.len(), results: more.results, _share: more.share });
                commands.extend(more.commands);
            }
            let id = BatchId { number: self.next, cut: 0 };
            self.next += 1;
            let pending = Pending { commands, parts, entered: Instant::now(), sent: None, open: 0 };
            self.pending.insert(id, pending);
            let now = *self.shared.leadership.borrow();
            self.send(id, now);
        }
    }

    /// Sends every batch that was not yet sent under this leadership.
    fn send_all(&mut self, now: Leadership) {
        let due = |pending: &Pending| {
            pending.sent.is_none_or(|sent| (sent.term, sent.leader) != (now.term, now.leader))
        };
        let due: Vec<BatchId> =
            self.pending.iter().filter(|(_, pending)| due(pending)).map(|(id, _)| *id).collect();
        for id in due {
            self.send(id, now);
        }
    }

    fn send(&mut self, id: BatchId, now: Leadership) {
        let Some(leader) = now.leader else { return };
        let Some(id) = self.refuse_forbidden(id) else { return };
        let Some(pending) = self.pending.get_mut(&id) else { return };
        if pending.open > 0 {
            self.shared.metrics.proposals_resent.add(1);
            if planted::is_active(Bug::ForwardedUnderNewId) {
                rename(&mut pending.commands, &self.shared);
            }
        }
        pending.sent = Some(now);
        pending.open += 1;
        let commands = pending.commands.clone();
        let verdict = if leader == self.shared.node {
            self.sequencer.submit(commands)
        } else {
            self.links.send(leader, commands)
        };
        self.verdicts.push(Box::pin(async move { (id, now, verdict.await.unwrap_or(Verdict::Unknown)) }));
    }

    /// Refuses the orders of a batch if trading was stopped at this node after they entered. Returns the id of the rest,
    /// if there is any.
    fn refuse_forbidden(&mut self, id: BatchId) -> Option<BatchId> {
        let shared = self.shared.clone();
        let stops = &shared.trading_stops;
        let is_forbidden =
            |commands: &[Command]| stops.forbid(commands.iter().map(|command| &command.action));
        if !is_forbidden(&self.pending.get(&id)?.commands) {
            return Some(id);
        }
        let mut rest = self.pending.remove(&id)?;
        let refused = rest.take_out(is_forbidden);
        let results = refused.unanswered();
        self.pending.insert(id, refused);
        self.finish(id, results);
        let id = BatchId { cut: id.cut + 1, ..id };
        let is_any = !rest.parts.is_empty();
        is_any.then(|| self.pending.insert(id, rest));
        is_any.then_some(id)
    }

    fn judge(&mut self, id: BatchId, under: Leadership, verdict: Verdict) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        let latest = pending.sent.is_some_and(|sent| (sent.term, sent.leader) == (under.term, under.leader));
        match verdict {
            Verdict::Outcomes(outcomes) if stale(&outcomes) => {
                // The whole entry has the timestamp of another term, so nothing in it ran.
                pending.open -= 1;
                if latest {
                    pending.sent = None;
                }
            }
            Verdict::Outcomes(outcomes) if outcomes.len() != pending.commands.len() => {
                tracing::error!(
                    leader = under.leader.map(|it| it.0),
                    "the leader returned another number of outcomes than it was sent commands"
                );
                if latest {
                    pending.sent = None;
                }
            }
            Verdict::Outcomes(outcomes) => {
                let certain = pending.open == 1;
                self.finish(
                    id,
                    outcomes.into_iter().map(|outcome| caller_result(outcome, certain)).collect(),
                );
            }
            Verdict::NotLeader(_) => {
                pending.open -= 1;
                // Sent again after a pause, or as soon as another leader is known.
                if latest {
                    pending.sent = None;
                }
                self.separate_orders(id);
            }
            Verdict::Overloaded(_) | Verdict::OutOfService => {
                pending.open -= 1;
                if pending.open == 0 {
                    let error = match verdict {
                        Verdict::Overloaded(full) => ProposeError::Overloaded(full.what()),
                        _ => ProposeError::OutOfService,
                    };
                    let results = vec![Err(error); pending.commands.len()];
                    self.finish(id, results);
                } else if latest {
                    pending.sent = None;
                }
            }
            Verdict::Unknown => {
                pending.open -= u32::from(planted::is_active(Bug::UnknownToldAsRefused));
                if latest {
                    pending.sent = None;
                }
            }
        }
    }

    /// Gives the orders of a refused batch one of their own. A leader may be holding them back, and the renewal of a lease must not
    /// wait with them.
    fn separate_orders(&mut self, id: BatchId) {
        let Some(pending) = self.pending.get_mut(&id).filter(|it| it.open == 0 && it.parts.len() > 1) else {
            return;
        };
        let mut orders = pending.take_out(has_new_order);
        if pending.parts.is_empty() {
            std::mem::swap(pending, &mut orders);
        }

        if !orders.parts.is_empty() {
            self.pending.insert(BatchId { number: self.next, cut: 0 }, orders);
            self.next += 1;
        }
    }

    /// Answers batches that have waited too long.
    fn give_up(&mut self) {
        let now = Instant::now();
        let late = |pending: &Pending| {
            let limit = if pending.open == 0 { LEADER_WAIT } else { OUTCOME_WAIT };
            now.duration_since(pending.entered) > limit
        };
        let late: Vec<BatchId> =
            self.pending.iter().filter(|(_, pending)| late(pending)).map(|(id, _)| *id).collect();
        for id in late {
            let results = self.pending[&id].unanswered();
            self.finish(id, results);
        }
    }

    fn finish(&mut self, id: BatchId, results: Results) {
        let pending = self.pending.remove(&id).expect("an answered command is pending");
        assert_eq!(results.len(), pending.commands.len(), "one result for each command");
        let metrics = &self.shared.metrics;
        for result in &results {
            match result {
                Ok(_) => metrics.proposals_executed.add(1),
                Err(ProposeError::Unknown) => metrics.proposals_unknown.add(1),
                Err(_) => metrics.proposals_refused.add(1),
            }
        }
        let mut results = results.into_iter();
        for part in pending.parts {
            // The caller may be gone. A command in the log runs all the same.
            let _ = part.results.send(results.by_ref().take(part.count).collect());
        }
    }
}

/// Gives the commands new ids, for [`Bug::ForwardedUnderNewId`].
fn rename(commands: &mut [Command], shared: &Shared) {
    for once in commands.iter_mut().filter_map(|command| command.once.as_mut()) {
        once.id = RequestId::Node { incarnation: shared.life, sequence: shared.environment.random.u64() };
    }
}

fn stale(outcomes: &[Outcome]) -> bool {
    outcomes.iter().any(|outcome| outcome.answer == Answer::Refused(Refusal::StaleStamp))
}

/// Converts an outcome into the result for the caller. `certain`: no other sending may have run.
fn caller_result(outcome: Outcome, certain: bool) -> Result<Outcome, ProposeError> {
    match outcome.answer {
        // Refused because it expired. An earlier sending may have run, and its outcome may be forgotten since.
        Answer::Refused(Refusal::Late) if certain => Err(ProposeError::NoQuorum),
        Answer::Refused(Refusal::Late) => Err(ProposeError::Unknown),
        Answer::Refused(Refusal::Overload) if certain => {
            Err(ProposeError::Overloaded(OverloadReason::Outcomes.what()))
        }
        Answer::Refused(Refusal::Overload) => Err(ProposeError::Unknown),
        _ => Ok(outcome),
    }
}

/// Returns the largest size that the answers to all commands may have together.
fn answer_bytes_max(commands: &[Command]) -> usize {
    commands.iter().map(|command| command.action.answer_bytes_max()).sum()
}

#[cfg(test)]
mod tests {
    use domain::{Action, Key};
    use futures_util::FutureExt;

    use super::*;

    fn commands(count: usize, bytes: usize) -> Vec<Command> {
        let take = Action::Take { key: Key::new(0, vec![0; bytes]) };
        vec![Command::harmless(take); count]
    }

    /// Sends the same commands until they are refused. Returns how many calls were accepted, and the reason of the
    /// refusal.
    fn fill(router: &Router, commands: &[Command]) -> (usize, &'static str) {
        for taken in 0.. {
            // One poll is enough for the commands to enter or to be refused.
            match router.send(commands.to_vec()).now_or_never().map(|results| results[0].clone()) {
                None => {}
                Some(Err(ProposeError::Overloaded(what))) => return (taken, what),
                Some(other) => panic!("{other:?}"),
            }
        }
        unreachable!("the queue has a limit")
    }

    #[test]
    fn unanswered_commands_and_bytes_are_limited() {
        for (count, bytes, most, what) in [
            (2048, 1, COMMANDS_WAITING_MAX / 2048, "too many unanswered commands at this node"),
            (
                15,
                65_536,
                COMMANDS_WAITING_BYTES_MAX / (15 * 65_600),
                "too many bytes of unanswered commands at this node",
            ),
            (1, 1, SUBMISSIONS_WAITING_MAX, "too many requests queued at this node"),
        ] {
            let (queue, mut entering) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
            let router = Router::new(queue);
            let commands = commands(count, bytes);
            assert_eq!(fill(&router, &commands), (most, what));
            assert_eq!(router.waiting(), most * count, "refused commands take no room");
            drop(entering.try_recv().expect("it waits"));
            assert_eq!(fill(&router, &commands), (1, what), "an answer frees the room of its commands");
        }
    }
}
