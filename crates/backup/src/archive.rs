//! Adds a restore point: decides what the repository lacks, stores it, and writes the point last.
//!
//! An [`Archive`] is the work of one run: each file that it stores is durable at once, and the next run uses it. If a run is
//! killed, its last restore point is that of the run before. A run reads the files on which it builds, and fetches anew what is
//! damaged or missing.

use std::sync::Arc;

use bytes::Bytes;
use domain::{Epoch, Serial};
use store::{BlockFile, DiskFile, History, LogId, OpenMode};

use crate::limits::HISTORY_FILES_CHECKED;
use crate::point::{ClusterId, Gap, Hex, LogFile, Point, SnapshotFile, Timestamp, history_name};
use crate::repository::Repository;
use crate::{Error, LogWriter};

/// Position of a cluster at the moment of a backup, as a node reports it.
#[derive(Clone, Debug)]
pub struct Position {
    pub time: Timestamp,
    pub term: u64,
    pub index: u64,
    pub serial: u64,
    pub log_time_ns: u64,
    pub digest: u128,
    pub epoch: Epoch,
    pub level: u32,
    pub history_files: u64,
    pub members: Vec<String>,
}

/// Data that a node can give.
#[derive(Clone, Debug)]
pub struct Offer {
    pub cluster_id: ClusterId,
    /// The clusters that this one replaced.
    pub replaced: Vec<ClusterId>,
    pub position: Position,
    pub first_log_index: u64,
    /// Term and index of the latest snapshot.
    pub snapshot: Option<(u64, u64)>,
    /// Whether a quorum has confirmed that the node had every acknowledged write when the run began.
    pub is_proven: bool,
}

/// One run of a backup.
pub struct Archive {
    repository: Repository,
    directory: String,
    offer: Offer,
    last: Option<Point>,
    gap: Option<Gap>,
    snapshot: Option<SnapshotFile>,
    log: Vec<LogFile>,
    /// The log entry after the files of earlier runs. `None`: this run does not build on them.
    next: Option<u64>,
    damage: Vec<Error>,
}

impl Repository {
    /// Begins a run. Creates the repository if it does not exist. Refuses a cluster that is neither in the repository nor a
    /// successor of one that is.
    pub fn archive(&self, offer: Offer) -> Result<Archive, Error> {
        let held = self.cluster_ids()?;
        let is_known = |id: &ClusterId| held.contains(id);
        if let Some(other) = held.last()
            && !is_known(&offer.cluster_id)
            && !offer.replaced.iter().any(is_known)
        {
            return Err(Error::OtherCluster {
                directory: self.directory(),
                held: *other,
                found: offer.cluster_id,
            });
        }
        let directory = offer.cluster_id.to_string();
        self.disk.open_dir(&directory).map_err(|error| self.io(&directory, error))?;
        self.add_cluster(offer.cluster_id)?;
        self.remove_unfinished(&directory)?;
        let last = self.points(offer.cluster_id)?.pop();
        let (repository, log, damage) = (self.clone(), Vec::new(), Vec::new());
        let mut archive = Archive {
            repository,
            directory,
            offer,
            last,
            gap: None,
            snapshot: None,
            log,
            next: None,
            damage,
        };
        if let Some(last) = archive.last.clone() {
            archive.build_on(&last);
        }
        Ok(archive)
    }
}

impl Archive {
    /// Takes over the sound files of the last restore point, if the node still has the log after them. Records a gap if it no longer
    /// has the entry after that point.
    fn build_on(&mut self, last: &Point) {
        let (id, first) = (last.cluster_id, self.offer.first_log_index);
        if first > last.index + 1 {
            // The log continues after the node's snapshot, and an entry that was purged is certainly in it.
            let snapshot = self.offer.snapshot.map_or(first, |(_, index)| index);
            self.gap = Some(Gap { first: last.index + 1, last: snapshot.max(last.index + 1) });
            return;
        }
        let mut is_sound = |file: Result<BlockFile, Error>| {
            file.and_then(|file| Ok(file.verify()?)).map_err(|error| self.damage.push(error)).is_ok()
        };
        if last.snapshot.is_some_and(|file| !is_sound(self.repository.snapshot(id, &file))) {
            return;
        }
        let log: Vec<LogFile> =
            last.log.iter().copied().take_while(|file| is_sound(self.repository.log(id, file))).collect();
        let ends = log.iter().map(|file| file.last).chain(last.snapshot.map(|file| file.index));
        let next = ends.max().map_or(0, |end| end + 1);
        if first <= next {
            (self.snapshot, self.log, self.next) = (last.snapshot, log, Some(next));
        }
    }

    /// Returns the faults of the files on which this run would have built.
    pub fn damage(&self) -> &[Error] {
        &self.damage
    }

    /// Returns the log entries that were purged before any run has archived them.
    pub fn gap(&self) -> Option<Gap> {
        self.gap
    }

    /// Returns the snapshot of the node, as term and index, if the repository lacks it and it is the newest.
    pub fn wanted_snapshot(&self) -> Option<(u64, u64)> {
        let held = self.snapshot.map(|held| held.index);
        self.offer
            .snapshot
            .filter(|(_, index)| *index <= self.offer.position.index && held.is_none_or(|held| *index > held))
    }

    /// Begins to store the snapshot.
    pub fn snapshot(&self, (term, index): (u64, u64)) -> Result<SnapshotWriter, Error> {
        let file = SnapshotFile { term, index, bytes: 0, checksum: 0 };
        let temporary = self.repository.temporary(&self.directory, &file.name());
        let open = self.repository.disk.open(&temporary, OpenMode::Truncate);
        let output = open.map_err(|error| self.repository.io(&temporary, error))?;
        Ok(SnapshotWriter { repository: self.repository.clone(), temporary, output, file })
    }

    /// Verifies the whole snapshot and stores it durably.
    pub fn finish_snapshot(&mut self, writer: SnapshotWriter) -> Result<(), Error> {
        let SnapshotWriter { repository, temporary, output, mut file } = writer;
        output.sync().map_err(|error| repository.io(&temporary, error))?;
        let id = LogId { term: file.term, index: file.index };
        let checked =
            BlockFile::open(&*repository.disk, &temporary, id).and_then(|read| read.verify().map(|()| read));
        let read = checked.inspect_err(|_| drop(repository.disk.remove(&temporary)))?;
        (file.bytes, file.checksum) = (read.len(), read.checksum());
        repository.publish(&self.directory, &temporary, &file.name())?;
        self.snapshot = Some(file);
        Ok(())
    }

    /// Returns the first and the last log entry that the repository lacks. Ask after the snapshot is stored.
    pub fn wanted_log(&self) -> Option<(u64, u64)> {
        // The log before a new snapshot is archived too, so that every serial between two runs can be restored.
        let from = self.next.or(self.snapshot.map(|snapshot| snapshot.index + 1)).unwrap_or(0);
        (from <= self.offer.position.index).then_some((from, self.offer.position.index))
    }

    /// Begins to store log entries. `first` is the id of the first one.
    pub fn log(&self, first: LogId) -> Result<LogWriter, Error> {
        LogWriter::create(&*self.repository.disk, &self.temporary_log(), first)
    }

    /// Stores the log entries durably.
    pub fn finish_log(&mut self, writer: LogWriter) -> Result<(), Error> {
        let temporary = self.temporary_log();
        let file = writer.finish(&*self.repository.disk, &temporary)?;
        let expected = self.offer.position.index;
        if file.last != expected {
            let _ = self.repository.disk.remove(&temporary);
            return Err(Error::NotContiguous { expected, found: file.last });
        }
        self.repository.publish(&self.directory, &temporary, &file.name())?;
        self.log.push(file);
        Ok(())
    }

    fn temporary_log(&self) -> String {
        self.repository.temporary(&self.directory, "log")
    }

    /// Returns the numbers of the sealed history files that are missing or damaged in the repository.
    pub fn wanted_history(&self) -> Result<Vec<u64>, Error> {
        let known = self.last.as_ref().map_or(0, |point| point.history_files);
        let names = self.repository.list(&self.directory)?;
        // Files beyond the known ones are those of an interrupted run.
        let is_read = |number: u64| {
            number > known || (number + self.repository.run % known) % known < HISTORY_FILES_CHECKED
        };
        let is_sound = |number| {
            let name = format!("{}/{}", self.directory, history_name(number));
            self.repository.read(&name).is_ok_and(|bytes| History::decode(&name, &bytes).is_ok())
        };
        let is_held = |number| {
            names.binary_search(&history_name(number)).is_ok() && (!is_read(number) || is_sound(number))
        };
        Ok((1..=self.offer.position.history_files).filter(|number| !is_held(*number)).collect())
    }

    /// Verifies a history file and stores it durably.
    pub fn history(&self, number: u64, bytes: Bytes) -> Result<(), Error> {
        let name = history_name(number);
        let (sealed, _) = History::decode(&format!("{name} of the node"), &bytes)?;
        if sealed.number != number {
            let why = format!("it has number {}", sealed.number);
            return Err(Error::Damaged { file: format!("{name} of the node"), why });
        }
        self.repository.write(&self.directory, &name, &bytes)
    }

    /// Writes the restore point. All files that it names must be stored.
    pub fn finish(self) -> Result<Point, Error> {
        let Offer { cluster_id, position, is_proven, .. } = self.offer;
        // Without a quorum a node may know only the time at which its last leader took over.
        let after_last = self.last.as_ref().map(|last| Timestamp(last.time.0 + 1).min(self.repository.now));
        // The file of this run stays, even if the snapshot covers it: it leads from the last point to this one.
        let base = self.snapshot.map(|snapshot| snapshot.index);
        let is_needed =
            |file: &&LogFile| file.last == position.index || base.is_none_or(|base| file.last > base);
        let log = self.log.iter().filter(is_needed).copied().collect();
        let point = Point {
            cluster_id,
            time: after_last.map_or(position.time, |earliest| earliest.max(position.time)),
            term: position.term,
            index: position.index,
            serial: position.serial,
            log_time_ns: position.log_time_ns,
            digest: Hex(position.digest),
            epoch: position.epoch.get(),
            level: position.level,
            greatest_token: Point::token_bound(position.epoch, Serial(position.serial)),
            gap: self.gap,
            snapshot: self.snapshot,
            log,
            history_files: position.history_files,
            members: position.members,
            previous: self.last.as_ref().map(Point::name),
            unproven: !is_proven,
        };
        let text = crate::document::encode(&point);
        self.repository.write(&self.directory, &point.name(), text.as_bytes())?;
        self.repository.write_latest(&point)?;
        Ok(point)
    }
}

/// Writer of a snapshot from a node. If it is dropped unfinished, a later run removes its file.
pub struct SnapshotWriter {
    repository: Repository,
    temporary: String,
    output: Arc<dyn DiskFile>,
    file: SnapshotFile,
}

impl SnapshotWriter {
    pub fn write(&mut self, piece: &[u8]) -> Result<(), Error> {
        let written = self.output.write_at(piece, self.file.bytes);
        written.map_err(|error| self.repository.io(&self.temporary, error))?;
        self.file.bytes += piece.len() as u64;
        Ok(())
    }
}
