//! The leader's queue of commands to propose, with backpressure when the deduplication table is full.
//!
//! The table keeps the outcome of each command that has an id, so that a repeated command does not run twice.
//! A command without room in the table waits for up to 1 s and is then refused as overload.
//!
//! Invariants:
//! * Commands that need room in the table are proposed in their order of arrival. Only commands that stop
//!   trading overtake.
//! * No command is proposed that needs a higher feature level than the group has.
//! * Commands that need no room never wait: the leader's own, and repeated ones, whose outcome is only
//!   returned again.

use std::collections::VecDeque;
use std::sync::Arc;

use domain::limits::OUTCOME_BYTES;
use domain::{Command, State};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use crate::limits::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, ROOM_CHECK_INTERVAL, ROOM_WAIT};
use crate::write::verdict::{OverloadReason, Verdict};

/// Commands that are proposed together.
pub(crate) struct Submission {
    pub(crate) commands: Vec<Command>,
    pub(crate) verdict: oneshot::Sender<Verdict>,
    /// Reserved room for the queued bytes, if it was queued. Dropping it frees the room.
    pub(crate) _permits: Option<OwnedSemaphorePermit>,
}

impl Submission {
    /// Creates a submission of the leader itself. Its verdict is discarded.
    pub(crate) fn own(command: Command) -> Self {
        Self { commands: vec![command], verdict: oneshot::channel().0, _permits: None }
    }
}

/// Submissions that become one log entry.
#[derive(Default)]
pub(crate) struct NextEntry {
    pub(crate) submissions: Vec<Submission>,
    /// Deduplication entries that they need.
    pub(crate) outcomes: usize,
    commands: usize,
    bytes: usize,
}

impl NextEntry {
    /// Returns whether the entry stays within its limits if `submission` is added.
    fn fits(&self, submission: &Submission) -> bool {
        self.commands + submission.commands.len() <= BATCH_COMMANDS_MAX
            && self.bytes + size(&submission.commands) <= BATCH_BYTES_MAX
    }

    fn push(&mut self, submission: Submission, outcomes: usize) {
        self.commands += submission.commands.len();
        self.bytes += size(&submission.commands);
        self.outcomes += outcomes;
        self.submissions.push(submission);
    }
}

/// Takes the permits if all of them are free now.
pub(crate) fn acquire(room: &Arc<Semaphore>, permits: usize) -> Option<OwnedSemaphorePermit> {
    room.clone().try_acquire_many_owned(u32::try_from(permits).unwrap_or(u32::MAX)).ok()
}

/// The next work for the sequencer.
pub(crate) enum Next {
    Submission(Submission),
    /// Time to check the deduplication table for room.
    CheckRoom,
    /// The node is stopping.
    Closed,
}

pub(crate) struct Backlog {
    queue: mpsc::Receiver<Submission>,
    /// Taken from the queue, but too large for the entry that was being filled. It begins the next one.
    left_over: Option<Submission>,
    /// Submissions that wait for room in the deduplication table, and since when.
    awaiting_room: VecDeque<(Instant, Submission)>,
    /// The time of the next check for room, while any submission awaits it.
    check_room_at: Instant,
    /// The memory that the smallest voter has for the table.
    pub(crate) outcome_bytes_max: usize,
}

impl Backlog {
    pub(crate) fn new(queue: mpsc::Receiver<Submission>) -> Self {
        Self {
            queue,
            left_over: None,
            awaiting_room: VecDeque::new(),
            check_room_at: Instant::now(),
            outcome_bytes_max: usize::MAX,
        }
    }

    /// Waits for the next submission, or until it is time to check for room again.
    pub(crate) async fn next(&mut self) -> Next {
        if let Some(submission) = self.left_over.take() {
            return Next::Submission(submission);
        }

        tokio::select! {
            biased;
            () = sleep_until(self.check_room_at), if !self.awaiting_room.is_empty() => {
                self.check_room_at = Instant::now() + ROOM_CHECK_INTERVAL;
                Next::CheckRoom
            }
            next = self.queue.recv() => next.map_or(Next::Closed, Next::Submission),
        }
    }

    /// Answers `first` and all submissions that wait for room with `verdict`. They were not proposed.
    pub(crate) fn refuse(&mut self, first: Option<Submission>, verdict: impl Fn() -> Verdict) {
        if let Some(first) = first {
            let _ = first.verdict.send(verdict());
        }
        for (_, submission) in self.awaiting_room.drain(..) {
            let _ = submission.verdict.send(verdict());
        }
    }

    /// Fills the next log entry: with the submissions that waited for room, then `first` and those queued
    /// behind it.
    ///
    /// `in_flight` is the number of deduplication entries that earlier proposals may still add. `apply` also
    /// refuses a command without room, but only as the last line of defense.
    pub(crate) fn gather(&mut self, first: Option<Submission>, state: &State, in_flight: usize) -> NextEntry {
        self.refuse_overdue();
        let mut entry = self.take_awaiting_room(state, in_flight);

        // The queue is only drained: an entry never waits for more submissions.
        let mut next = first;
        while let Some(submission) = next.take().or_else(|| self.queue.try_recv().ok()) {
            if needs_newer_level(state, &submission.commands) {
                // This verdict makes the sender retry, although this node does lead.
                let _ = submission.verdict.send(Verdict::NotLeader(None));
                continue;
            }
            if !entry.fits(&submission) {
                self.left_over = Some(submission);
                break;
            }

            match self.room_in_turn(state, &submission.commands, in_flight + entry.outcomes) {
                Some(outcomes) => entry.push(submission, outcomes),
                None => self.wait_for_room(submission),
            }
        }
        entry
    }

    /// Begins an entry with the submissions that waited for room. Stops at the first that still has none or
    /// does not fit, so that no later one overtakes it.
    fn take_awaiting_room(&mut self, state: &State, in_flight: usize) -> NextEntry {
        let mut entry = NextEntry::default();
        while let Some((since, submission)) = self.awaiting_room.pop_front() {
            match room(state, &submission.commands, in_flight + entry.outcomes, self.outcome_bytes_max) {
                Some(outcomes) if entry.fits(&submission) => entry.push(submission, outcomes),
                _ => {
                    self.awaiting_room.push_front((since, submission));
                    break;
                }
            }
        }
        entry
    }

    /// Returns how many deduplication entries newly arrived commands need; `None` if they must wait, for room
    /// or for their turn.
    fn room_in_turn(&self, state: &State, commands: &[Command], reserved: usize) -> Option<usize> {
        if self.awaiting_room.is_empty() || all_stop_trading(commands) {
            return room(state, commands, reserved, self.outcome_bytes_max);
        }

        // Earlier submissions get the room first. Only commands that need none may pass them.
        if new_outcomes(state, commands) == 0 { Some(0) } else { None }
    }

    fn wait_for_room(&mut self, submission: Submission) {
        let now = Instant::now();
        if self.awaiting_room.is_empty() {
            self.check_room_at = now + ROOM_CHECK_INTERVAL;
        }
        self.awaiting_room.push_back((now, submission));
    }

    /// Refuses the submissions that have found no room within [`ROOM_WAIT`].
    fn refuse_overdue(&mut self) {
        while let Some((_, old)) = self.awaiting_room.pop_front_if(|(since, _)| since.elapsed() >= ROOM_WAIT)
        {
            let _ = old.verdict.send(Verdict::Overloaded(OverloadReason::Outcomes));
        }
    }
}

/// Returns whether `commands` need a newer feature level (log format) than the state here has. The node where
/// they entered has already applied the raise of the level, and this node soon will: they are refused, and
/// sent again.
fn needs_newer_level(state: &State, commands: &[Command]) -> bool {
    let needed = commands.iter().map(wire::required_level_of_command).max();
    needed.is_some_and(|needed| needed > state.level())
}

/// Returns how many deduplication entries `commands` need at most; `None` if the table has no room for them
/// beside the present ones and `reserved` more.
fn room(state: &State, commands: &[Command], reserved: usize, bytes_max: usize) -> Option<usize> {
    // A kill switch must work when the table is full, so such commands have a reserve beyond the limits.
    let has_room = |needed| {
        if all_stop_trading(commands) {
            state.outcomes().has_room_for_halts(reserved + needed)
        } else {
            let bytes = state.outcomes().bytes() + (reserved + needed) * OUTCOME_BYTES;
            state.outcomes().has_room(reserved + needed) && bytes <= bytes_max
        }
    };

    // The usual case needs no look-up in the table: there is room even if every command with an id (`once`)
    // is new.
    let with_id = commands.iter().filter(|command| command.once.is_some()).count();
    if with_id == 0 || has_room(with_id) {
        return Some(with_id);
    }

    // The table is nearly full, so count exactly: a repeated command must get its outcome even now.
    let new = new_outcomes(state, commands);
    if new == 0 || has_room(new) { Some(new) } else { None }
}

/// Whether all commands stop trading. Such commands use reserved room and do not wait for others.
fn all_stop_trading(commands: &[Command]) -> bool {
    commands.iter().all(|command| command.action.stops_trading())
}

/// Counts the commands that have not run before. A repeated one takes no room: its outcome is only returned
/// again.
fn new_outcomes(state: &State, commands: &[Command]) -> usize {
    let is_new = |command: &&Command| command.once.is_some_and(|once| !state.outcomes().contains(once.id));
    commands.iter().filter(is_new).count()
}

/// Returns an upper bound of the encoded size: the variable parts of each command, and 64 bytes for its fixed
/// parts.
pub(crate) fn size(commands: &[Command]) -> usize {
    commands.iter().map(|command| 64 + command.action.bytes()).sum()
}

#[cfg(test)]
mod tests {
    use domain::limits::OUTCOMES_MAX;
    use domain::{Action, IdempotencyKey, Key, LogTime, RequestId};

    use super::*;

    /// A limit on the bytes of the table that is never reached.
    const UNLIMITED: usize = usize::MAX;

    fn without_id() -> Command {
        Command::harmless(Action::Take { key: Key::new(0, vec![0; 1]) })
    }

    fn with_id(sequence: u64) -> Command {
        let once = IdempotencyKey {
            id: RequestId::Node { incarnation: 1, sequence },
            valid_until: LogTime::from_ms(1),
            fingerprint: None,
        };
        Command { once: Some(once), ..without_id() }
    }

    #[test]
    fn outcomes_in_flight_take_room() {
        let state = State::default();
        let two_with_id = [with_id(1), without_id(), with_id(2)];

        assert_eq!(room(&state, &two_with_id, 0, UNLIMITED), Some(2));
        assert_eq!(room(&state, &two_with_id, OUTCOMES_MAX - 2, UNLIMITED), Some(2));
        assert_eq!(room(&state, &two_with_id, OUTCOMES_MAX - 1, UNLIMITED), None);
    }

    #[test]
    fn outcomes_in_flight_take_memory() {
        let state = State::default();
        let two_with_id = [with_id(1), without_id(), with_id(2)];
        let bytes_for_three = 3 * OUTCOME_BYTES;

        assert_eq!(room(&state, &two_with_id, 1, bytes_for_three), Some(2));
        assert_eq!(room(&state, &two_with_id, 2, bytes_for_three), None);
    }

    #[test]
    fn command_without_id_passes_full_table() {
        assert_eq!(
            room(&State::default(), &[without_id()], OUTCOMES_MAX, UNLIMITED),
            Some(0),
            "a command without an id takes no room"
        );
    }
}
