//! Counters of the Redis server. The crate `node` exports them as metrics.
//!
//! They count replies, connections, scripts and messages. `INFO` shows some of them, and `CONFIG RESETSTAT`
//! resets them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use observe::Requests;
use parking_lot::Mutex;

use crate::command::Table;
use crate::error::Severity;
use crate::limits::{ERROR_CODE_CHARS_MAX, ERROR_CODES_MAX, RATE_INTERVAL_MIN};
use crate::refused_writes::RefusedWrites;
use crate::reply::Reply;

/// Outcome of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    /// Refused because of an error in the request.
    Mistake,
    /// Not executed, and the client is not at fault.
    Unavailable,
    /// The command may or may not have been executed.
    Unknown,
}

impl Outcome {
    pub const ALL: [Self; 4] = [Self::Done, Self::Mistake, Self::Unavailable, Self::Unknown];

    pub fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Mistake => "mistake",
            Self::Unavailable => "unavailable",
            Self::Unknown => "unknown",
        }
    }
}

impl From<&Reply> for Outcome {
    fn from(reply: &Reply) -> Self {
        match reply {
            Reply::Error(error) => match error.severity() {
                Severity::Mistake => Self::Mistake,
                Severity::Unavailable => Self::Unavailable,
                Severity::Unknown => Self::Unknown,
            },
            _ => Self::Done,
        }
    }
}

impl From<Outcome> for observe::Outcome {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Done => Self::Ok,
            Outcome::Mistake => Self::Refused,
            Outcome::Unavailable | Outcome::Unknown => Self::Failed,
        }
    }
}

/// Number of calls of one command with one outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandCount {
    pub command: &'static str,
    pub outcome: Outcome,
    pub count: u64,
}

/// One line of `INFO commandstats`.
pub(crate) struct CommandStats {
    pub(crate) command: &'static str,
    /// Calls that were not rejected, also the failed ones.
    pub(crate) calls: u64,
    /// Calls that the cluster could not execute.
    pub(crate) rejected: u64,
    pub(crate) failed: u64,
    /// Time until the replies, with the wait for a quorum. That of a queued command counts for `EXEC`.
    pub(crate) micros: u64,
}

/// The last measurement of the rate of replies. Only `INFO` takes one, so that a reply costs nothing for it.
#[derive(Debug, Default)]
struct Rate {
    /// Monotonic time, and the number of all replies until then.
    measured_at: Duration,
    replies: u64,
    per_second: u64,
}

#[derive(Debug)]
pub struct Metrics {
    table: Table,
    commands: Box<[[AtomicU64; Outcome::ALL.len()]]>,
    command_micros: Box<[AtomicU64]>,
    rate: Mutex<Rate>,
    /// Error replies by their code, for `INFO errorstats`.
    errors: Mutex<BTreeMap<String, u64>>,
    /// All replies. `CONFIG RESETSTAT` does not reset them.
    pub requests: Requests,
    pub refused_writes: RefusedWrites,
    pub errors_told: AtomicU64,
    pub unknown_commands: AtomicU64,
    pub protocol_errors: AtomicU64,
    pub authentication_failures: AtomicU64,
    pub connections_accepted: AtomicU64,
    /// Refused at the connection limit.
    pub connections_rejected: AtomicU64,
    pub connections_open: AtomicU64,
    /// Disconnected because the client did not read its replies.
    pub connections_stalled: AtomicU64,
    /// Clients that wait in a blocking pop.
    pub(crate) clients_blocked: AtomicU64,
    pub bytes_read: AtomicU64,
    pub bytes_written: AtomicU64,
    pub scripts_recognised: AtomicU64,
    /// Scripts that are no single action, so that the engine ran them.
    pub scripts_unrecognised: AtomicU64,
    /// Scripts and transactions that exceeded the time limit of the quick lane.
    pub scripts_slow: AtomicU64,
    /// Runs in vain, because another client changed a key that the script had read.
    pub script_conflicts: AtomicU64,
    pub transaction_conflicts: AtomicU64,
    /// Checked locks that had been refused because of themselves, which is a sign of a Redlock client.
    pub redlock_sightings: AtomicU64,
    /// Current subscriptions of all connections.
    pub subscriptions: AtomicU64,
    /// Messages delivered to subscribers of this node, counted once for each subscriber.
    pub messages_delivered: AtomicU64,
    /// Subscribers disconnected because they did not read their messages.
    pub subscribers_slow: AtomicU64,
    /// Subscribers disconnected because messages were lost on this node.
    pub subscribers_lost: AtomicU64,
}

impl Metrics {
    pub(crate) fn new(table: Table) -> Self {
        Self {
            table,
            commands: table.0.iter().map(|_| Default::default()).collect(),
            command_micros: table.0.iter().map(|_| AtomicU64::default()).collect(),
            rate: Mutex::default(),
            errors: Mutex::default(),
            requests: Requests::default(),
            refused_writes: RefusedWrites::new(table),
            errors_told: AtomicU64::default(),
            unknown_commands: AtomicU64::default(),
            protocol_errors: AtomicU64::default(),
            authentication_failures: AtomicU64::default(),
            connections_accepted: AtomicU64::default(),
            connections_rejected: AtomicU64::default(),
            connections_open: AtomicU64::default(),
            connections_stalled: AtomicU64::default(),
            clients_blocked: AtomicU64::default(),
            bytes_read: AtomicU64::default(),
            bytes_written: AtomicU64::default(),
            scripts_recognised: AtomicU64::default(),
            scripts_unrecognised: AtomicU64::default(),
            scripts_slow: AtomicU64::default(),
            script_conflicts: AtomicU64::default(),
            transaction_conflicts: AtomicU64::default(),
            redlock_sightings: AtomicU64::default(),
            subscriptions: AtomicU64::default(),
            messages_delivered: AtomicU64::default(),
            subscribers_slow: AtomicU64::default(),
            subscribers_lost: AtomicU64::default(),
        }
    }

    /// Returns every command with every outcome, also those that never occurred.
    pub fn commands(&self) -> impl Iterator<Item = CommandCount> {
        self.table.0.iter().zip(&self.commands).flat_map(|(spec, counts)| {
            let counted = |(outcome, count): (_, &AtomicU64)| CommandCount {
                command: spec.name,
                outcome,
                count: count.load(Relaxed),
            };
            Outcome::ALL.into_iter().zip(counts).map(counted)
        })
    }

    pub fn commands_total(&self) -> u64 {
        self.commands().map(|line| line.count).sum()
    }

    /// Returns the statistics of the commands that were called.
    pub(crate) fn command_stats(&self) -> Vec<CommandStats> {
        let mut stats = Vec::new();
        for (place, spec) in self.table.0.iter().enumerate() {
            let count = |outcome: Outcome| self.commands[place][outcome as usize].get();
            let failed = count(Outcome::Mistake) + count(Outcome::Unknown);
            let calls = count(Outcome::Done) + failed;
            let rejected = count(Outcome::Unavailable);

            if calls + rejected > 0 {
                let micros = self.command_micros[place].get();
                stats.push(CommandStats { command: spec.name, calls, rejected, failed, micros });
            }
        }
        stats
    }

    /// Returns the average rate of replies between the last measurement and a monotonic time. Within
    /// [`RATE_INTERVAL_MIN`] it repeats the last result.
    pub(crate) fn replies_per_second(&self, now: Duration) -> u64 {
        let mut rate = self.rate.lock();
        let elapsed = now.saturating_sub(rate.measured_at);
        if elapsed >= RATE_INTERVAL_MIN {
            let replies: u64 = observe::Outcome::ALL.map(|outcome| self.requests.count(outcome)).iter().sum();
            let per_second =
                (replies.saturating_sub(rate.replies) as f64 / elapsed.as_secs_f64()).round() as u64;
            *rate = Rate { measured_at: now, replies, per_second };
        }
        rate.per_second
    }

    /// Records the duration of a request, between two monotonic times.
    pub(crate) fn time(&self, place: Option<usize>, reply: &Reply, began: Duration, now: Duration) {
        let duration = now.saturating_sub(began);
        self.requests.record(Outcome::from(reply).into(), duration);
        if let Some(place) = place {
            self.command_micros[place].add(duration.as_micros() as u64);
        }
    }

    /// Counts a client as blocked until the result is dropped.
    pub(crate) fn block_client(&self) -> BlockedClient<'_> {
        self.clients_blocked.add(1);
        BlockedClient(self)
    }

    /// Counts a reply. `place` is the index of the command in the table; `None` if it is unknown or was only
    /// queued.
    pub(crate) fn count(&self, place: Option<usize>, reply: &Reply) {
        if let Some(place) = place {
            self.commands[place][Outcome::from(reply) as usize].fetch_add(1, Relaxed);
        }
        if let Reply::Error(error) = reply {
            self.count_error(&error.to_string());
        }
    }

    pub(crate) fn count_error(&self, line: &str) {
        self.errors_told.add(1);
        let code = line.split(' ').next().unwrap_or_default();
        // Scripts make up codes, which can contain characters with a meaning in `INFO`.
        let code = code.replace(['#', ':', '\r', '\n'], "_").chars().take(ERROR_CODE_CHARS_MAX).collect();

        // At the limit, known codes are still counted, and new ones only in the total.
        let mut errors = self.errors.lock();
        if errors.len() < ERROR_CODES_MAX || errors.contains_key(&code) {
            *errors.entry(code).or_default() += 1;
        }
    }

    /// Returns the number of error replies by code.
    pub fn errors(&self) -> BTreeMap<String, u64> {
        self.errors.lock().clone()
    }

    /// Resets the counters (`CONFIG RESETSTAT`). Gauges of the current state stay.
    pub(crate) fn reset(&self) {
        self.errors.lock().clear();
        self.refused_writes.reset();
        let counters = [
            &self.errors_told,
            &self.unknown_commands,
            &self.protocol_errors,
            &self.authentication_failures,
            &self.connections_accepted,
            &self.connections_rejected,
            &self.connections_stalled,
            &self.bytes_read,
            &self.bytes_written,
            &self.scripts_recognised,
            &self.scripts_unrecognised,
            &self.scripts_slow,
            &self.script_conflicts,
            &self.transaction_conflicts,
            &self.redlock_sightings,
            &self.messages_delivered,
            &self.subscribers_slow,
            &self.subscribers_lost,
        ];
        for counter in self.commands.iter().flatten().chain(&self.command_micros).chain(counters) {
            counter.store(0, Relaxed);
        }
    }
}

pub(crate) struct BlockedClient<'a>(&'a Metrics);

impl Drop for BlockedClient<'_> {
    fn drop(&mut self) {
        self.0.clients_blocked.fetch_sub(1, Relaxed);
    }
}

pub(crate) trait Count {
    fn add(&self, more: u64);
    fn get(&self) -> u64;
}

impl Count for AtomicU64 {
    fn add(&self, more: u64) {
        self.fetch_add(more, Relaxed);
    }

    fn get(&self) -> u64 {
        self.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::COMMANDS;

    #[test]
    fn durations_and_rate_are_recorded() {
        let metrics = Metrics::new(COMMANDS);
        let (get, ms) = (COMMANDS.find(b"get"), Duration::from_millis);
        for now in [100, 200, 300] {
            metrics.count(get, &Reply::Null);
            metrics.time(get, &Reply::Null, ms(now - 2), ms(now));
        }

        assert_eq!(metrics.command_stats()[0].micros, 6_000);
        // Three replies in 1.5 s are 2 a second. That result is repeated until a second has passed.
        assert_eq!([1_500, 2_499, 2_500].map(|now| metrics.replies_per_second(ms(now))), [2, 2, 0]);
    }
}
