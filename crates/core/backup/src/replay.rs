//! The state of a cluster at any archived position: a snapshot, and the log after it, applied as every node
//! applied it.
//!
//! On the way, the state is compared with the last restore point at or before the target. A difference is an
//! error: a wrong state is never restored.
//!
//! A serial is no log index, because one entry can hold many commands.

use std::collections::BTreeMap;

use domain::{Action, Command, LogTime, NodeId, Position, State};
use store::{Entry, LogId};
use wire::{Payload, StateDecoder};

use crate::Error;
use crate::log_file::Entries;
use crate::point::{ClusterId, LogFile, Point, SnapshotFile, Timestamp};
use crate::repository::Repository;
use crate::target::{Route, Target};

/// State of a cluster at a position of its log.
#[derive(Clone, Debug)]
pub struct Replayed {
    pub cluster_id: ClusterId,
    pub state: State,
    /// The last log entry that was applied, perhaps not with all of its commands.
    pub term: u64,
    pub index: u64,
    /// Wall-clock time at which the cluster had this state.
    pub time: Timestamp,
    /// gRPC addresses of the members at the next restore point.
    pub members: Vec<String>,
}

/// Position at which a replay stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// After the entry with this index.
    AfterEntry(u64),
    /// Before this command, in the middle of its entry.
    BeforeCommand(CommandPosition),
    /// After the first command whose serial is greater than this one.
    BeyondSerial(u64),
}

/// Position of a command in the log. One entry holds a batch of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CommandPosition {
    /// Index of the entry.
    index: u64,
    /// Number of the command in its entry, from 0.
    offset: u32,
}

impl Repository {
    /// Computes the state at a target: loads a snapshot, and applies the archived log up to the target.
    pub fn replay(&self, target: Target) -> Result<Replayed, Error> {
        // The route skips restore points that cannot be read. Without this check, a damaged last point would
        // silently give an earlier state.
        if target == Target::Latest {
            self.last_point()?;
        }

        // The target lies between the restore points `base` and `end`, both included.
        let clusters = self.clusters()?;
        let Route { base, end } = target.route(&clusters)?;

        // The state is verified against the digest of `base`, the last restore point up to the target.
        let mut log = Log::of(self, base.cluster_id);
        log.add(base);
        let mut replay = Replay::begin(self, base)?;
        replay.run(&log, base.index, Stop::AfterEntry(base.index))?;
        replay.compare(self, base)?;

        // The entries between `base` and the target are in the log files of `end`.
        log.add(end);
        let time = match target {
            Target::Latest => base.time,
            // No entry lies between the two points, so the state is already that of the target.
            _ if base.index == end.index => base.time,
            Target::Time(time) => {
                let last_index = log.last_index_at(base, end, time)?;
                replay.run(&log, end.index, Stop::AfterEntry(last_index))?;
                time
            }
            Target::Serial(serial) => {
                replay.run_to_serial(&log, end.index, serial)?;
                log.time_of(base, end, replay.last.index)?
            }
        };

        Ok(Replayed {
            cluster_id: base.cluster_id,
            state: replay.state,
            term: replay.last.term,
            index: replay.last.index,
            time,
            members: end.members.clone(),
        })
    }
}

/// Replay in progress: a state, and the last log entry that was applied to it.
#[derive(Clone, Debug)]
pub(crate) struct Replay {
    pub(crate) state: State,
    pub(crate) last: LogId,
}

impl Replay {
    /// Begins with the snapshot of a restore point, or with an empty state before the first entry.
    pub(crate) fn begin(repository: &Repository, point: &Point) -> Result<Self, Error> {
        match &point.snapshot {
            Some(snapshot) => Self::read(repository, point.cluster_id, snapshot),
            // The first entry of a cluster has index 0, so the index before it wraps around.
            None => Ok(Self { state: State::default(), last: LogId { term: 0, index: u64::MAX } }),
        }
    }

    /// Reads a whole snapshot and verifies its digest.
    pub(crate) fn read(
        repository: &Repository,
        id: ClusterId,
        snapshot: &SnapshotFile,
    ) -> Result<Self, Error> {
        let file = repository.snapshot(id, snapshot)?;
        let damaged = |why: String| {
            let file = repository.disk.locate(&format!("{id}/{}", snapshot.name()));
            Error::Damaged { file, why }
        };

        let mut decoder = StateDecoder::new();
        for block in file.blocks() {
            decoder.push(&block?).map_err(|error| damaged(error.to_string()))?;
        }
        let (image, digest) = decoder.finish().map_err(|error| damaged(error.to_string()))?;

        let state = State::from_image(image, digest).map_err(|error| damaged(error.to_string()))?;
        Ok(Self { state, last: LogId { term: snapshot.term, index: snapshot.index } })
    }

    /// Applies the commands up to this serial, but no entry after the index `to`.
    fn run_to_serial(&mut self, log: &Log<'_>, to: u64, serial: u64) -> Result<(), Error> {
        // The serial of a command is known only after it was applied, and that cannot be undone. So a copy of
        // the state runs ahead and finds the first command that goes too far.
        let mut trial = self.clone();
        let Some(too_far) = trial.run(log, to, Stop::BeyondSerial(serial))? else {
            // No command went beyond the serial, so the copy is the result.
            *self = trial;
            return Ok(());
        };
        drop(trial);

        // An entry of which no command is applied must not count as the last applied one.
        let stop = if too_far.offset == 0 {
            Stop::AfterEntry(too_far.index - 1)
        } else {
            Stop::BeforeCommand(too_far)
        };
        self.run(log, to, stop)?;
        Ok(())
    }

    /// Applies the next entries until `stop`, but none after the index `to`.
    ///
    /// Returns the command at which it stopped, or `None` if it stopped at the end of an entry.
    fn run(&mut self, log: &Log<'_>, to: u64, stop: Stop) -> Result<Option<CommandPosition>, Error> {
        let from = self.last.index.wrapping_add(1);
        for entry in log.entries(from, to) {
            let entry = entry?;
            match stop {
                Stop::AfterEntry(last_index) if entry.id.index > last_index => break,
                Stop::BeforeCommand(command) if entry.id.index > command.index => break,
                _ => {}
            }

            let stopped_at = self
                .apply_until(&entry, stop)
                .map_err(|error| log.damaged(entry.id.index, &error.to_string()))?;
            if stopped_at.is_some() {
                return Ok(stopped_at);
            }
        }
        Ok(None)
    }

    /// Applies a whole entry.
    pub(crate) fn apply(&mut self, entry: &Entry) -> Result<(), wire::DecodeError> {
        self.apply_until(entry, Stop::AfterEntry(entry.id.index))?;
        Ok(())
    }

    /// Applies an entry as `machine.rs` in `consensus` does, but only up to `stop`.
    ///
    /// Returns the command at which it stopped, or `None` if `stop` is not at a command of this entry.
    fn apply_until(
        &mut self,
        entry: &Entry,
        stop: Stop,
    ) -> Result<Option<CommandPosition>, wire::DecodeError> {
        let LogId { term, index } = entry.id;
        self.last = entry.id;

        match wire::decode_payload(&entry.payload)? {
            Payload::Blank => {}
            Payload::Membership(membership) => {
                let action = members_action(&membership);
                // Only batches have a timestamp. `harmless` builds a command without an id for deduplication.
                let at = Position { index, offset: 0, term, stamp: None };
                self.state.apply(at, Command::harmless(action));
            }
            Payload::Batch { stamp, commands } => {
                for (offset, command) in (0..).zip(commands) {
                    let position = CommandPosition { index, offset };
                    if stop == Stop::BeforeCommand(position) {
                        return Ok(Some(position));
                    }

                    let at = Position { index, offset, term, stamp: Some(stamp) };
                    let outcome = self.state.apply(at, command);

                    // A retry takes a new serial, but its outcome has the serial of the first attempt.
                    let serial = if outcome.repeated { self.state.serial() } else { outcome.made.serial };
                    if let Stop::BeyondSerial(target_serial) = stop
                        && serial.0 > target_serial
                    {
                        return Ok(Some(position));
                    }
                }

                // A node would write the history files that this entry has sealed. The repository has them
                // already, so they are dropped.
                self.state.take_unwritten_history();
            }
        }
        Ok(None)
    }

    /// Fails unless the replay is at the index of the restore point, and has the digest recorded there.
    pub(crate) fn compare(&self, repository: &Repository, point: &Point) -> Result<(), Error> {
        let recorded = point.digest.0;
        let computed = self.state.digest().0;
        if recorded == computed && self.last.index == point.index {
            return Ok(());
        }

        let file = repository.disk.locate(&format!("{}/{}", point.cluster_id, point.name()));
        Err(Error::OtherDigest { file, serial: point.serial, recorded, computed })
    }
}

/// Converts a Raft membership entry to the action that the state machine applies for it.
fn members_action(membership: &wire::log::Membership) -> Action {
    // During a change of members (joint consensus) there are two sets of voters, which overlap.
    let mut voters: Vec<NodeId> =
        membership.configs.iter().flat_map(|config| &config.ids).map(|id| NodeId(*id)).collect();
    voters.sort_unstable();
    voters.dedup();

    let learners = membership.nodes.iter().map(|node| NodeId(node.id)).filter(|id| !voters.contains(id));
    Action::Members { learners: learners.collect(), voters }
}

/// Archived log of a cluster: the log files of the restore points that were added to it.
pub(crate) struct Log<'a> {
    repository: &'a Repository,
    cluster: ClusterId,
    /// Files by their first entry and their last.
    files: BTreeMap<(u64, u64), LogFile>,
}

impl<'a> Log<'a> {
    pub(crate) fn of(repository: &'a Repository, cluster: ClusterId) -> Self {
        Self { repository, cluster, files: BTreeMap::new() }
    }

    pub(crate) fn add(&mut self, point: &Point) {
        self.files.extend(point.log.iter().map(|file| ((file.first, file.last), *file)));
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &LogFile> {
        self.files.values()
    }

    /// Iterates over the entries `from..=to`, each once. It ends after the first error, such as a gap.
    pub(crate) fn entries(&self, from: u64, to: u64) -> impl Iterator<Item = Result<Entry, Error>> + '_ {
        let files = self.files.values().filter(move |file| file.last >= from && file.first <= to);
        let archived = files.flat_map(move |file| self.entries_in(file));

        let mut next = from;
        let consecutive = archived.filter_map(move |entry| match entry {
            // The first file can begin before `from`, and the files of concurrent backup runs overlap.
            Ok(entry) if entry.id.index < next => None,
            Ok(entry) if entry.id.index == next => {
                next += 1;
                Some(Ok(entry))
            }
            // No known file has the next entry: the restore point that names its file cannot be read.
            Ok(_) => Some(Err(Error::Missing { file: format!("the restore point with log entry {next}") })),
            Err(error) => Some(Err(error)),
        });

        // The entry `to`, or an error, is the last item that the caller gets.
        let mut is_finished = from > to;
        consecutive.take_while(move |entry| {
            if is_finished {
                return false;
            }
            is_finished = match entry {
                Ok(entry) => entry.id.index >= to,
                Err(_) => true,
            };
            true
        })
    }

    /// Iterates over all entries of one file. If it cannot be opened, that error is the only item.
    fn entries_in(&self, file: &LogFile) -> Box<dyn Iterator<Item = Result<Entry, Error>>> {
        match self.repository.log(self.cluster, file) {
            Ok(blocks) => Box::new(Entries::of(self.locate(file), &blocks)),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    fn locate(&self, file: &LogFile) -> String {
        self.repository.disk.locate(&format!("{}/{}", self.cluster, file.name()))
    }

    /// Returns the error for a damaged entry, with the name of the file that holds it.
    pub(crate) fn damaged(&self, index: u64, why: &str) -> Error {
        let file = self.files.values().find(|file| (file.first..=file.last).contains(&index));
        let file = file.map_or_else(|| "the archived log".into(), |file| self.locate(file));
        Error::Damaged { file, why: format!("entry {index}: {why}") }
    }

    /// Returns the index of the last entry after `base` whose time is known and at most `time`. Returns the
    /// index of `base` if there is none.
    fn last_index_at(&self, base: &Point, end: &Point, time: Timestamp) -> Result<u64, Error> {
        let mut last_index = base.index;
        for entry in self.entry_times(base, end) {
            let (index, entry_time) = entry?;
            let Some(entry_time) = entry_time else { continue };
            if entry_time > time {
                break;
            }
            last_index = index;
        }
        Ok(last_index)
    }

    /// Returns the time of an entry between two restore points, or else the last known time before it.
    fn time_of(&self, base: &Point, end: &Point, index: u64) -> Result<Timestamp, Error> {
        let mut last_known = base.time;
        for entry in self.entry_times(base, end) {
            let (entry_index, entry_time) = entry?;
            if entry_index > index {
                break;
            }
            last_known = entry_time.unwrap_or(last_known);
        }
        Ok(last_known)
    }

    /// Iterates over the entries after `base` up to `end`: the index of each, and its wall-clock time if that
    /// is known.
    fn entry_times(
        &self,
        base: &Point,
        end: &Point,
    ) -> impl Iterator<Item = Result<(u64, Option<Timestamp>), Error>> + '_ {
        let mut clock = LeaderClock::at(base);
        self.entries(base.index + 1, end.index).map(move |entry| {
            let Entry { id, payload } = entry?;
            let payload =
                wire::decode_payload(&payload).map_err(|error| self.damaged(id.index, &error.to_string()))?;
            Ok((id.index, clock.advance(id.term, &payload)))
        })
    }
}

/// Conversion of log time to wall-clock time, valid for one term.
///
/// Log time runs with the clock of the leader, and stands still between two terms. So each term has its own
/// offset from the wall clock.
struct LeaderClock {
    term: u64,
    /// Wall-clock time minus log time.
    offset_ms: i64,
}

impl LeaderClock {
    /// Takes the offset from a restore point, which records both times.
    fn at(point: &Point) -> Self {
        let log_ms = milliseconds(LogTime::from_ns(point.log_time_ns));
        Self { term: point.term, offset_ms: point.time.0 - log_ms }
    }

    /// Reads the next entry, which is of this term, and returns its wall-clock time if that is known.
    fn advance(&mut self, term: u64, payload: &Payload) -> Option<Timestamp> {
        let Payload::Batch { stamp, commands } = payload else { return None };
        let log_ms = milliseconds(stamp.time);

        // Each leader records its wall-clock time soon after it was elected.
        let recorded_wall_ms = commands.iter().find_map(|command| match &command.action {
            Action::RecordTenure(tenure) if tenure.term == term => Some(tenure.wall_ms),
            _ => None,
        });
        if let Some(wall_ms) = recorded_wall_ms {
            *self = Self { term, offset_ms: wall_ms.saturating_sub(log_ms) };
        }

        // The few entries of a term before that record have no time. Neither has an entry whose timestamp is
        // from another term.
        if self.term != term || stamp.term != term {
            return None;
        }
        Some(Timestamp(self.offset_ms.saturating_add(log_ms)))
    }
}

fn milliseconds(time: LogTime) -> i64 {
    (time.as_ns() / 1_000_000).cast_signed()
}
