//! The state of a cluster at any archived position: a snapshot, and the log after it, applied as every node applied it.
//!
//! On the way, the state is compared with each restore point that it passes. A difference is an error: a wrong state is never
//! restored.

use std::collections::BTreeMap;

use domain::{Action, Command, LogTime, NodeId, Position, Serial, State};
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
    /// When the state was that of the cluster.
    pub time: Timestamp,
    /// gRPC addresses of the members at the next restore point.
    pub members: Vec<String>,
}

/// Where a replay ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// After this entry.
    After(u64),
    /// Before the command at this offset of the entry.
    Before(u64, u32),
    /// Before the first command with a greater serial.
    AtSerial(u64),
}

impl Repository {
    /// Computes the state at a target.
    pub fn replay(&self, target: Target) -> Result<Replayed, Error> {
        if target == Target::Latest {
            self.last_point()?;
        }
        let clusters = self.clusters()?;
        let Route { base, end } = target.route(&clusters)?;
        let mut log = Log::of(self, base.cluster_id);
        log.add(base);
        let mut replay = Replay::begin(self, base)?;
        replay.run(&log, base.index, Stop::After(base.index))?;
        replay.compare(self, base)?;
        log.add(end);
        let time = match target {
            Target::Latest => base.time,
            // Nothing lies between a restore point and itself.
            _ if base.index == end.index => base.time,
            Target::Time(time) => {
                let last = log.last_before(base, end, time)?;
                replay.run(&log, end.index, Stop::After(last))?;
                time
            }
            Target::Serial(serial) => {
                // The serial of a command is known only after it was applied.
                let mut ahead = replay.clone();
                if let Some((index, offset)) = ahead.run(&log, end.index, Stop::AtSerial(serial))? {
                    drop(ahead);
                    let is_first = offset == 0;
                    let stop = if is_first { Stop::After(index - 1) } else { Stop::Before(index, offset) };
                    replay.run(&log, end.index, stop)?;
                } else {
                    replay = ahead;
                }
                log.time_of(base, end, replay.last.index)?
            }
        };
        let Replay { state, last } = replay;
        let (cluster_id, members) = (base.cluster_id, end.members.clone());
        Ok(Replayed { cluster_id, state, term: last.term, index: last.index, time, members })
    }
}

/// State on its way through the log.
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

    /// Applies the log from the present position, at most up to the entry `to`. Returns the position before which
    /// [`Stop::AtSerial`] was reached: the state is one command too far then.
    fn run(&mut self, log: &Log<'_>, to: u64, stop: Stop) -> Result<Option<(u64, u32)>, Error> {
        for entry in log.entries(self.last.index.wrapping_add(1), to) {
            let entry = entry?;
            match stop {
                Stop::After(last) if entry.id.index > last => break,
                Stop::Before(index, _) if entry.id.index > index => break,
                _ => {}
            }
            let passed = self.apply(&entry, |at, made| match stop {
                Stop::After(_) => false,
                Stop::Before(index, offset) => at == (index, offset) && made.is_none(),
                Stop::AtSerial(serial) => made.is_some_and(|made| made.0 > serial),
            });
            let passed = passed.map_err(|error| log.damaged(entry.id.index, &error.to_string()))?;
            if passed.is_some() {
                return Ok(passed);
            }
        }
        Ok(None)
    }

    /// Applies an entry as `machine.rs` in `consensus` does. `stops` is asked before each command, and after it with its serial.
    /// Returns the position of the command at which it said yes.
    pub(crate) fn apply(
        &mut self,
        entry: &Entry,
        stops: impl Fn((u64, u32), Option<Serial>) -> bool,
    ) -> Result<Option<(u64, u32)>, wire::DecodeError> {
        let LogId { term, index } = entry.id;
        self.last = entry.id;
        match wire::decode_payload(&entry.payload)? {
            Payload::Blank => {}
            Payload::Membership(membership) => {
                let action = members(&membership);
                let at = Position { index, offset: 0, term, stamp: None };
                self.state.apply(at, Command::harmless(action));
            }
            Payload::Batch { stamp, commands } => {
                for (offset, command) in (0..).zip(commands) {
                    if stops((index, offset), None) {
                        return Ok(Some((index, offset)));
                    }
                    let at = Position { index, offset, term, stamp: Some(stamp) };
                    let made = self.state.apply(at, command).made;
                    if stops((index, offset), Some(made.serial)) {
                        return Ok(Some((index, offset)));
                    }
                }
                // The repository has these files.
                self.state.take_unwritten_history();
            }
        }
        Ok(None)
    }

    /// Compares the state with that of a restore point at the same position.
    pub(crate) fn compare(&self, repository: &Repository, point: &Point) -> Result<(), Error> {
        let (recorded, computed) = (point.digest.0, self.state.digest().0);
        if recorded == computed && self.last.index == point.index {
            return Ok(());
        }
        let file = repository.disk.locate(&format!("{}/{}", point.cluster_id, point.name()));
        Err(Error::OtherDigest { file, serial: point.serial, recorded, computed })
    }
}

/// Returns the action that a membership entry stands for.
fn members(membership: &wire::log::Membership) -> Action {
    let mut voters: Vec<NodeId> =
        membership.configs.iter().flat_map(|config| &config.ids).map(|id| NodeId(*id)).collect();
    voters.sort_unstable();
    voters.dedup();
    let learners = membership.nodes.iter().map(|node| NodeId(node.id)).filter(|id| !voters.contains(id));
    Action::Members { learners: learners.collect(), voters }
}

/// Archived log of a cluster, as some restore points name it.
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

    /// Iterates over the entries `from..=to`. It ends after the first error, such as a missing entry.
    pub(crate) fn entries(&self, from: u64, to: u64) -> impl Iterator<Item = Result<Entry, Error>> + '_ {
        let files = self.files.values().filter(move |file| file.last >= from && file.first <= to);
        let entries = files.flat_map(move |file| match self.repository.log(self.cluster, file) {
            Ok(open) => {
                let entries = Entries::of(self.locate(file), &open);
                Box::new(entries) as Box<dyn Iterator<Item = Result<Entry, Error>>>
            }
            Err(error) => Box::new(std::iter::once(Err(error))),
        });
        let (mut next, mut is_over) = (from, from > to);
        let following = entries.filter_map(move |entry| match entry {
            // Two runs at the same time archive the same entries.
            Ok(entry) if entry.id.index < next => None,
            Ok(entry) if entry.id.index == next => {
                next += 1;
                Some(Ok(entry))
            }
            // The restore point that names its file cannot be read.
            Ok(_) => Some(Err(Error::Missing { file: format!("the restore point with log entry {next}") })),
            Err(error) => Some(Err(error)),
        });
        following.take_while(move |entry| {
            let goes_on = !is_over;
            is_over = entry.as_ref().map_or(true, |entry| entry.id.index >= to);
            goes_on
        })
    }

    fn locate(&self, file: &LogFile) -> String {
        self.repository.disk.locate(&format!("{}/{}", self.cluster, file.name()))
    }

    pub(crate) fn damaged(&self, index: u64, why: &str) -> Error {
        let file = self.files.values().find(|file| (file.first..=file.last).contains(&index));
        let file = file.map_or_else(|| "the archived log".into(), |file| self.locate(file));
        Error::Damaged { file, why: format!("entry {index}: {why}") }
    }

    /// Returns the last entry between two restore points that was committed at this time or before.
    fn last_before(&self, base: &Point, end: &Point, time: Timestamp) -> Result<u64, Error> {
        let mut last = base.index;
        for dated in self.dated(base, end) {
            match dated? {
                (index, Some(at)) if at <= time => last = index,
                (_, Some(_)) => break,
                (_, None) => {}
            }
        }
        Ok(last)
    }

    /// Returns the time of an entry between two restore points.
    fn time_of(&self, base: &Point, end: &Point, index: u64) -> Result<Timestamp, Error> {
        let mut time = base.time;
        for dated in self.dated(base, end) {
            let (at, dated) = dated?;
            if at > index {
                break;
            }
            time = dated.unwrap_or(time);
        }
        Ok(time)
    }

    /// Returns the wall-clock time of each entry, if it is known. Log time runs with the clock of the leader, and stands still
    /// between two terms. Each leader records its wall-clock time soon after it was elected; the few entries of its term before
    /// that have no time.
    fn dated(
        &self,
        base: &Point,
        end: &Point,
    ) -> impl Iterator<Item = Result<(u64, Option<Timestamp>), Error>> + '_ {
        let ms = |time: LogTime| (time.as_ns() / 1_000_000).cast_signed();
        let mut zero = (base.term, base.time.0 - ms(LogTime::from_ns(base.log_time_ns)));
        self.entries(base.index + 1, end.index).map(move |entry| {
            let Entry { id, payload } = entry?;
            let payload =
                wire::decode_payload(&payload).map_err(|error| self.damaged(id.index, &error.to_string()))?;
            let Payload::Batch { stamp, commands } = payload else { return Ok((id.index, None)) };
            let tenure = commands.iter().find_map(|command| match &command.action {
                Action::RecordTenure(tenure) if tenure.term == id.term => Some(tenure.wall_ms),
                _ => None,
            });
            if let Some(wall_ms) = tenure {
                zero = (id.term, wall_ms.saturating_sub(ms(stamp.time)));
            }
            let is_known = zero.0 == id.term && stamp.term == id.term;
            Ok((id.index, is_known.then(|| Timestamp(zero.1.saturating_add(ms(stamp.time))))))
        })
    }
}
