//! The entry node's side of a proposal: finds the leader, sends the commands, retries, and reports the
//! outcome.
//!
//! The *entry node* is the node that a client asks. A *request* is the commands of one caller. Requests that
//! were queued together form a *batch*, and each sending of a batch is an *attempt*. An attempt is *open*
//! unless it was certainly refused: it may have been executed.
//!
//! A retry is safe: a command either carries an id, so it runs once even if it is sent to several leaders, or
//! is harmless to repeat. When the leader changes, all commands without an answer go to the new one at once
//! and in their old order, without waiting for the old connection to break.
//!
//! The router must never report *not executed* while an attempt is open. It then reports the outcome, or an
//! unknown outcome. It gives up after 3 s without a leader or 10 s without an outcome. It refuses new
//! commands while too many are unanswered, and orders that it would have to send after trading was stopped at
//! this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::{Action, Answer, Command, Outcome, Refusal, RequestId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use planted::Bug;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::ProposeError;
use crate::environment::BoxFuture;
use crate::limits::{
    BATCH_ANSWER_BYTES_MAX, BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, COMMANDS_WAITING_BYTES_MAX,
    COMMANDS_WAITING_MAX, LEADER_WAIT, OUTCOME_WAIT, RETRY_PAUSE, SMALL_REQUEST_BYTES_MAX,
    SUBMISSIONS_WAITING_MAX,
};
use crate::shared::{Leadership, Shared};
use crate::write::backlog::{acquire, size};
use crate::write::link::Links;
use crate::write::order_hold::has_new_order;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::{OverloadReason, Verdict};

/// One result for each command, in order.
pub(crate) type Results = Vec<Result<Outcome, ProposeError>>;

/// The commands of one caller.
struct QueuedRequest {
    commands: Vec<Command>,
    results: oneshot::Sender<Results>,
    permits: QueuePermits,
}

/// Reserved room for unanswered commands and their bytes. Dropping it frees the room.
struct QueuePermits {
    _commands: OwnedSemaphorePermit,
    _bytes: OwnedSemaphorePermit,
}

/// A handle to the router of this node.
#[derive(Clone)]
pub(crate) struct Router {
    queue: mpsc::Sender<QueuedRequest>,
    /// One permit for each unanswered command.
    room: Arc<Semaphore>,
    /// One permit for each byte of the large requests among them.
    room_bytes: Arc<Semaphore>,
}

impl Router {
    pub(crate) fn start(shared: Arc<Shared>, sequencer: Sequencer) -> Self {
        let (queue, requests) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
        let task = RouterTask {
            links: Links::new(shared.clone()),
            shared: shared.clone(),
            sequencer,
            pending: BTreeMap::new(),
            next_number: 0,
            verdicts: FuturesUnordered::new(),
        };
        shared.environment.task("router", task.run(requests));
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

        // The permits are held until the answer, so they also limit the commands that have left the queue.
        // The bytes come first, so that a request that waits for them takes no room from a renewal.
        let Some(byte_permits) = self.wait_for_bytes(&commands).await else {
            return overloaded("too many bytes of unanswered commands at this node");
        };
        let Some(command_permits) = acquire(&self.room, count) else {
            return overloaded("too many unanswered commands at this node");
        };
        let permits = QueuePermits { _commands: command_permits, _bytes: byte_permits };

        let (results, receiver) = oneshot::channel();
        if self.queue.try_send(QueuedRequest { commands, results, permits }).is_err() {
            return overloaded("too many requests queued at this node");
        }

        // If the task ends without an answer, it may have sent the commands already.
        receiver.await.unwrap_or_else(|_| vec![Err(ProposeError::Unknown); count])
    }

    /// Waits until a request has room; `None` if that takes too long. Small requests overtake the large ones
    /// that wait here. So do orders, which can be exits, and the commands that stop trading.
    async fn wait_for_bytes(&self, commands: &[Command]) -> Option<OwnedSemaphorePermit> {
        let is_urgent = |it: &Command| matches!(it.action, Action::Order(_)) || it.action.stops_trading();
        let bytes = size(commands);
        let overtakes = bytes <= SMALL_REQUEST_BYTES_MAX || commands.iter().all(is_urgent);

        let needed = if overtakes { 0 } else { bytes.min(COMMANDS_WAITING_BYTES_MAX) };
        if let Some(permits) = acquire(&self.room_bytes, needed) {
            return Some(permits);
        }

        let room = self.room_bytes.clone().acquire_many_owned(needed as u32);
        timeout(LEADER_WAIT, room).await.ok()?.ok()
    }

    /// Returns the number of commands that entered here and have no answer yet.
    pub(crate) fn waiting(&self) -> usize {
        COMMANDS_WAITING_MAX - self.room.available_permits()
    }
}

/// Identifies a batch. Ids sort in the order of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BatchId {
    number: u64,
    /// Rises when forbidden orders are taken out. Answers to earlier attempts, which had more commands, then
    /// find no batch.
    generation: u32,
}

/// Requests that were queued together and are sent together.
struct PendingBatch {
    /// The commands of all callers, in the order of `callers`.
    commands: Vec<Command>,
    callers: Vec<Caller>,
    entered_at: Instant,
    /// The leadership under which the batch was last sent; `None` if it is due to be sent, or sent again.
    sent_under: Option<Leadership>,
    /// Number of attempts that were not certainly refused. Above zero, the batch may have been executed.
    open_attempts: u32,
}

/// A caller that waits for the results of its part of a batch.
struct Caller {
    command_count: usize,
    results: oneshot::Sender<Results>,
    _permits: QueuePermits,
}

impl PendingBatch {
    fn was_last_sent_under(&self, leadership: Leadership) -> bool {
        self.sent_under.is_some_and(|sent| (sent.term, sent.leader) == (leadership.term, leadership.leader))
    }

    /// Makes the batch due again after an attempt has failed. A late failure under an earlier leadership
    /// changes nothing: the batch has been sent again since.
    fn schedule_retry(&mut self, failed_under: Leadership) {
        if self.was_last_sent_under(failed_under) {
            self.sent_under = None;
        }
    }

    /// Returns whether the batch has waited too long: for a leader that takes it, or for the outcome of an
    /// open attempt.
    fn is_overdue(&self, now: Instant) -> bool {
        let limit = if self.open_attempts == 0 { LEADER_WAIT } else { OUTCOME_WAIT };
        now.duration_since(self.entered_at) > limit
    }

    /// Returns the results if the batch is not sent again: *no quorum* if every attempt was refused,
    /// *unknown* otherwise.
    fn results_if_abandoned(&self) -> Results {
        let error = if self.open_attempts == 0 { ProposeError::NoQuorum } else { ProposeError::Unknown };
        vec![Err(error); self.commands.len()]
    }

    /// Moves the requests that match into a new batch with the same age and attempts. The commands of one
    /// caller stay together.
    fn take_out(&mut self, matches: impl Fn(&[Command]) -> bool) -> Self {
        let mut taken = Self { commands: Vec::new(), callers: Vec::new(), ..*self };

        // Empties this batch, and adds each request to one of the two again.
        let mut commands = std::mem::take(&mut self.commands).into_iter();
        for caller in std::mem::take(&mut self.callers) {
            let request: Vec<Command> = commands.by_ref().take(caller.command_count).collect();
            let batch = if matches(&request) { &mut taken } else { &mut *self };
            batch.commands.extend(request);
            batch.callers.push(caller);
        }
        taken
    }
}

struct RouterTask {
    shared: Arc<Shared>,
    sequencer: Sequencer,
    links: Links,
    /// Batches without an answer, in the order of arrival, which is also the order in which they are sent
    /// again.
    pending: BTreeMap<BatchId, PendingBatch>,
    /// The number of the next new batch.
    next_number: u64,
    /// The attempts in flight. Each returns its batch, the leadership under which it was sent, and the
    /// leader's verdict.
    verdicts: FuturesUnordered<BoxFuture<'static, (BatchId, Leadership, Verdict)>>,
}

impl RouterTask {
    /// Runs until every [`Router`] is dropped.
    async fn run(mut self, mut requests: mpsc::Receiver<QueuedRequest>) {
        let mut leadership = self.shared.leadership.subscribe();
        let mut retry_timer = interval(RETRY_PAUSE);
        retry_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            // A change of leader comes first, so that unanswered batches reach the new leader before newer
            // requests do.
            tokio::select! {
                biased;
                changed = leadership.changed() => {
                    changed.expect("the sender is in `shared`");
                    let current = *leadership.borrow_and_update();
                    self.send_due(current);
                }
                Some((id, sent_under, verdict)) = self.verdicts.next() => self.on_verdict(id, sent_under, verdict),
                first = requests.recv() => match first {
                    Some(first) => self.send_queued(first, &mut requests),
                    None => return,
                },
                _ = retry_timer.tick(), if !self.pending.is_empty() => {
                    self.abandon_overdue();
                    let current = *leadership.borrow();
                    self.send_due(current);
                }
            }
        }
    }

    /// Combines `first` and the requests queued behind it into batches, and sends them.
    fn send_queued(&mut self, first: QueuedRequest, requests: &mut mpsc::Receiver<QueuedRequest>) {
        let mut next = Some(first);
        while let Some(first) = next {
            let (batch, left_over) = fill_batch(first, requests);
            next = left_over;

            let id = self.insert(batch);
            let current = *self.shared.leadership.borrow();
            self.send(id, current);
        }
    }

    /// Adds a batch behind all pending ones.
    fn insert(&mut self, batch: PendingBatch) -> BatchId {
        let id = BatchId { number: self.next_number, generation: 0 };
        self.next_number += 1;
        self.pending.insert(id, batch);
        id
    }

    /// Sends every batch that is due for a retry, or was not yet sent under this leadership.
    fn send_due(&mut self, leadership: Leadership) {
        let mut due = Vec::new();
        for (id, batch) in &self.pending {
            if !batch.was_last_sent_under(leadership) {
                due.push(*id);
            }
        }

        for id in due {
            self.send(id, leadership);
        }
    }

    /// Starts one attempt. Without a leader the batch stays due. Orders that are forbidden by now are refused
    /// first, which can leave nothing to send.
    fn send(&mut self, id: BatchId, leadership: Leadership) {
        let Some(leader) = leadership.leader else { return };
        let Some(id) = self.refuse_forbidden_orders(id) else { return };
        let Some(batch) = self.pending.get_mut(&id) else { return };

        if batch.open_attempts > 0 {
            self.shared.metrics.proposals_resent.add(1);
            if planted::is_active(Bug::ForwardedUnderNewId) {
                assign_new_ids(&mut batch.commands, &self.shared);
            }
        }
        batch.sent_under = Some(leadership);
        batch.open_attempts += 1;

        // The batch keeps its commands for a retry.
        let commands = batch.commands.clone();
        let verdict = if leader == self.shared.node {
            self.sequencer.submit(commands)
        } else {
            self.links.send(leader, commands)
        };

        // A verdict that never comes, as when the stream breaks, is no refusal.
        self.verdicts
            .push(Box::pin(async move { (id, leadership, verdict.await.unwrap_or(Verdict::Unknown)) }));
    }

    /// Refuses the requests with new orders if trading was stopped at this node after they entered. Returns
    /// the id of the rest of the batch; `None` if nothing is left to send.
    fn refuse_forbidden_orders(&mut self, id: BatchId) -> Option<BatchId> {
        let shared = self.shared.clone();
        let stops = &shared.local_halts;
        let is_forbidden =
            |commands: &[Command]| stops.forbid(commands.iter().map(|command| &command.action));
        if !is_forbidden(&self.pending.get(&id)?.commands) {
            return Some(id);
        }

        // The forbidden requests are answered under the old id, and are inserted again because `finish` takes
        // its batch from `pending`. If an earlier attempt is open, their outcome is unknown.
        let mut rest = self.pending.remove(&id)?;
        let refused = rest.take_out(is_forbidden);
        let results = refused.results_if_abandoned();
        self.pending.insert(id, refused);
        self.finish(id, results);

        // The rest keeps its place in the order, under a new id: outcomes of an earlier attempt no longer
        // match its commands.
        let id = BatchId { generation: id.generation + 1, ..id };
        if rest.callers.is_empty() {
            return None;
        }
        self.pending.insert(id, rest);
        Some(id)
    }

    /// Handles the leader's verdict on one attempt: answers the callers, or leaves the batch pending for a
    /// retry.
    fn on_verdict(&mut self, id: BatchId, sent_under: Leadership, verdict: Verdict) {
        // The batch may have been answered, or have lost its forbidden orders, since this attempt began.
        let Some(batch) = self.pending.get_mut(&id) else { return };

        match verdict {
            // The whole entry has the timestamp of another term, so nothing in it ran.
            Verdict::Outcomes(outcomes) if has_stale_timestamp(&outcomes) => {
                batch.open_attempts -= 1;
                batch.schedule_retry(sent_under);
            }

            // The commands may have run, so the attempt stays open.
            Verdict::Outcomes(outcomes) if outcomes.len() != batch.commands.len() => {
                tracing::error!(
                    leader = sent_under.leader.map(|leader| leader.0),
                    "the leader returned another number of outcomes than it was sent commands"
                );
                batch.schedule_retry(sent_under);
            }

            Verdict::Outcomes(outcomes) => {
                let is_only_attempt = batch.open_attempts == 1;
                let results = outcomes.into_iter().map(|outcome| caller_result(outcome, is_only_attempt));
                self.finish(id, results.collect());
            }

            // Sent again after a pause, or as soon as another leader is known.
            Verdict::NotLeader(_) => {
                batch.open_attempts -= 1;
                batch.schedule_retry(sent_under);
                self.separate_orders(id);
            }

            Verdict::Overloaded(_) | Verdict::OutOfService => {
                batch.open_attempts -= 1;

                // These errors promise that nothing was executed, and another attempt may have been.
                if batch.open_attempts > 0 {
                    batch.schedule_retry(sent_under);
                    return;
                }

                let error = match verdict {
                    Verdict::Overloaded(reason) => ProposeError::Overloaded(reason.message()),
                    _ => ProposeError::OutOfService,
                };
                let results = vec![Err(error); batch.commands.len()];
                self.finish(id, results);
            }

            // The attempt stays open. A retry under the same ids returns the real outcome.
            Verdict::Unknown => {
                if planted::is_active(Bug::UnknownToldAsRefused) {
                    batch.open_attempts -= 1;
                }
                batch.schedule_retry(sent_under);
            }
        }
    }

    /// Moves the new orders of a refused batch into a batch of their own. A leader may be holding them back,
    /// and the renewal of a lease must not wait with them.
    fn separate_orders(&mut self, id: BatchId) {
        let Some(batch) = self.pending.get_mut(&id) else { return };

        // The outcomes of an open attempt must still match the batch, and the commands of one caller stay
        // together.
        if batch.open_attempts > 0 || batch.callers.len() <= 1 {
            return;
        }

        // A batch of nothing but orders gets them back, so that it keeps its id and its place.
        let mut orders = batch.take_out(has_new_order);
        if batch.callers.is_empty() {
            std::mem::swap(batch, &mut orders);
        }

        if !orders.callers.is_empty() {
            self.insert(orders);
        }
    }

    /// Answers the batches that have waited too long with an error.
    fn abandon_overdue(&mut self) {
        let now = Instant::now();
        let mut overdue = Vec::new();
        for (id, batch) in &self.pending {
            if batch.is_overdue(now) {
                overdue.push(*id);
            }
        }

        for id in overdue {
            let results = self.pending[&id].results_if_abandoned();
            self.finish(id, results);
        }
    }

    /// Removes a batch, and gives each of its callers the results of its own commands.
    fn finish(&mut self, id: BatchId, results: Results) {
        let batch = self.pending.remove(&id).expect("an answered command is pending");
        assert_eq!(results.len(), batch.commands.len(), "one result for each command");

        let metrics = &self.shared.metrics;
        for result in &results {
            match result {
                Ok(_) => metrics.proposals_executed.add(1),
                Err(ProposeError::Unknown) => metrics.proposals_unknown.add(1),
                Err(_) => metrics.proposals_refused.add(1),
            }
        }

        let mut results = results.into_iter();
        for caller in batch.callers {
            // The caller may be gone. A command in the log runs all the same.
            let _ = caller.results.send(results.by_ref().take(caller.command_count).collect());
        }
    }
}

/// Builds a batch from `first` and the requests queued behind it, up to the limits of a batch. Also returns
/// the request that was taken from the queue and did not fit: it begins the next batch.
fn fill_batch(
    first: QueuedRequest,
    requests: &mut mpsc::Receiver<QueuedRequest>,
) -> (PendingBatch, Option<QueuedRequest>) {
    // The first request is always taken, because the commands of one caller are never split.
    let mut commands = first.commands;
    let mut bytes = size(&commands);
    let mut answer_bytes = answer_bytes_max(&commands);
    let mut callers =
        vec![Caller { command_count: commands.len(), results: first.results, _permits: first.permits }];

    let mut left_over = None;
    while let Ok(request) = requests.try_recv() {
        // The batch must fit into one log entry, and its answers into one message between peers.
        bytes += size(&request.commands);
        answer_bytes += answer_bytes_max(&request.commands);
        let is_too_large = bytes > BATCH_BYTES_MAX || answer_bytes > BATCH_ANSWER_BYTES_MAX;
        if is_too_large || commands.len() + request.commands.len() > BATCH_COMMANDS_MAX {
            left_over = Some(request);
            break;
        }

        let command_count = request.commands.len();
        callers.push(Caller { command_count, results: request.results, _permits: request.permits });
        commands.extend(request.commands);
    }

    let batch =
        PendingBatch { commands, callers, entered_at: Instant::now(), sent_under: None, open_attempts: 0 };
    (batch, left_over)
}

/// Gives the commands new ids, which defeats deduplication. Only the planted [`Bug::ForwardedUnderNewId`]
/// does this.
fn assign_new_ids(commands: &mut [Command], shared: &Shared) {
    for once in commands.iter_mut().filter_map(|command| command.once.as_mut()) {
        once.id = RequestId::Node { incarnation: shared.life, sequence: shared.environment.random.u64() };
    }
}

/// Returns whether the entry was refused because its timestamp is of another term than the entry itself.
fn has_stale_timestamp(outcomes: &[Outcome]) -> bool {
    outcomes.iter().any(|outcome| outcome.answer == Answer::Refused(Refusal::StaleStamp))
}

/// Converts an outcome into the result for the caller. A refusal proves that the command did not run only if
/// no other attempt is open (`is_only_attempt`).
fn caller_result(outcome: Outcome, is_only_attempt: bool) -> Result<Outcome, ProposeError> {
    match outcome.answer {
        // The command has expired. An earlier attempt may have run, and its deduplication entry may have
        // expired since.
        Answer::Refused(Refusal::Late) if is_only_attempt => Err(ProposeError::NoQuorum),
        Answer::Refused(Refusal::Late) => Err(ProposeError::Unknown),

        // The deduplication table is full.
        Answer::Refused(Refusal::Overload) if is_only_attempt => {
            Err(ProposeError::Overloaded(OverloadReason::Outcomes.message()))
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
    use domain::Key;
    use domain::orders::PositionSide;
    use domain::orders::command::{OrderAction, StandIn};
    use domain::trading::{Holder, PositionKey};
    use futures_util::FutureExt;

    use super::*;

    fn commands(count: usize, key_bytes: usize) -> Vec<Command> {
        let take = Action::Take { key: Key::new(0, vec![0; key_bytes]) };
        vec![Command::harmless(take); count]
    }

    /// Sends the same commands until they are refused. Returns how many calls were accepted, and the reason
    /// of the refusal.
    fn fill(router: &Router, commands: &[Command]) -> (usize, &'static str) {
        for accepted in 0.. {
            // One poll is enough for the commands to enter or to be refused.
            match router.send(commands.to_vec()).now_or_never().map(|results| results[0].clone()) {
                None => {}
                Some(Err(ProposeError::Overloaded(reason))) => return (accepted, reason),
                Some(other) => panic!("{other:?}"),
            }
        }
        unreachable!("the queue has a limit")
    }

    /// Asserts that a router accepts `requests_max` requests with these commands, and one more after an
    /// answer.
    fn assert_limit(commands: &[Command], requests_max: usize, reason: &'static str) {
        let (queue, mut requests) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
        let router = Router::new(queue);

        assert_eq!(fill(&router, commands), (requests_max, reason));
        assert_eq!(router.waiting(), requests_max * commands.len(), "refused commands take no room");

        drop(requests.try_recv().expect("it waits"));
        assert_eq!(fill(&router, commands), (1, reason), "an answer frees the room of its commands");
    }

    #[test]
    fn unanswered_commands_are_limited() {
        let requests_max = COMMANDS_WAITING_MAX / 2048;
        assert_limit(&commands(2048, 1), requests_max, "too many unanswered commands at this node");
    }

    #[tokio::test(start_paused = true)]
    async fn only_large_requests_wait_for_bytes() {
        let (queue, mut requests) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
        let router = Router::new(queue);
        let of_size = |bytes: usize| commands(1, bytes - size(&commands(1, 0)));

        router.send(of_size(COMMANDS_WAITING_BYTES_MAX)).now_or_never();
        router.send(of_size(SMALL_REQUEST_BYTES_MAX)).now_or_never();
        let refused = router.send(of_size(SMALL_REQUEST_BYTES_MAX + 1)).await;
        let overload = ProposeError::Overloaded("too many bytes of unanswered commands at this node");
        assert_eq!((refused, requests.len()), (vec![Err(overload)], 2));

        // An answer lets the next one in, even if that exceeds all the room.
        let mut waiting = Box::pin(router.send(of_size(COMMANDS_WAITING_BYTES_MAX + 1)));
        assert!((&mut waiting).now_or_never().is_none());
        drop(requests.try_recv().expect("it waits"));
        assert!((&mut waiting).now_or_never().is_none());
        assert_eq!(requests.len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn orders_never_wait_for_bytes() {
        let (queue, requests) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
        let router = Router::new(queue);
        router.send(commands(1, COMMANDS_WAITING_BYTES_MAX)).now_or_never();

        let position = PositionKey {
            account: "main".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            position_side: PositionSide::Both,
            holder: Holder::ByHand,
        };
        let stop = Action::Order(Box::new(OrderAction::StandIn(StandIn {
            position,
            decision: None,
            wall_ms: None,
        })));
        let batch = vec![Command::harmless(stop); 100];
        assert!(size(&batch) > SMALL_REQUEST_BYTES_MAX);

        router.send(batch).now_or_never();
        assert_eq!(requests.len(), 2);
    }

    #[test]
    fn queued_requests_are_limited() {
        assert_limit(&commands(1, 1), SUBMISSIONS_WAITING_MAX, "too many requests queued at this node");
    }
}
