//! A node in memory: its log, its state and its files, as a backup reads them; and one run of a backup.

use backup::{Archive, ClusterId, Error, Offer, Point, Position, Repository, Timestamp};
use bytes::Bytes;
use domain::{
    Action, Audit, Cause, Command, HistoryRecord, Key, LogTime, NodeId, Position as LogPosition,
    SealedHistory, Stamp, State, Tenure,
};
use store::{Entry, FaultyDisk, History, LogId, Snapshots};
use wire::Payload;

pub const CLUSTER: ClusterId = ClusterId([7; 16]);

/// Wall-clock time at log time 0.
pub const BEGIN_MS: i64 = 1_790_000_000_000;

/// Log time between two entries.
const STEP_MS: u64 = 1000;

/// A cluster of one node.
#[derive(Clone)]
pub struct Node {
    pub id: ClusterId,
    pub replaced: Vec<ClusterId>,
    pub state: State,
    pub log: Vec<Entry>,
    /// Index of the first entry that is still in the log.
    pub first: u64,
    snapshot: Option<(LogId, Bytes)>,
    history: Vec<Bytes>,
    term: u64,
    now: LogTime,
    /// Wall-clock time at log time 0 of this term.
    zero_ms: i64,
}

impl Default for Node {
    fn default() -> Self {
        Self::of(CLUSTER)
    }
}

impl Node {
    pub fn of(id: ClusterId) -> Self {
        let mut node = Self {
            id,
            replaced: Vec::new(),
            state: State::default(),
            log: Vec::new(),
            first: 0,
            snapshot: None,
            history: Vec::new(),
            term: 1,
            now: LogTime::ZERO,
            zero_ms: BEGIN_MS,
        };
        let membership = wire::log::Membership {
            configs: vec![wire::log::NodeSet { ids: vec![1] }],
            nodes: vec![wire::log::Node { id: 1, ..Default::default() }],
        };
        node.append(Payload::Membership(membership), &[]);
        node.take_over(0);
        node
    }

    /// Begins a term after the cluster was down for some time.
    pub fn take_over(&mut self, down_ms: i64) {
        self.term += 1;
        self.zero_ms += down_ms;
        self.append(Payload::Blank, &[]);
        let tenure = Tenure {
            term: self.term,
            node: NodeId(1),
            from: None,
            cause: Cause::Start,
            detected_ms: 0,
            elected_ms: 0,
            applied_ms: 0,
            reconciled_ms: 0,
            active_ms: 0,
            // `commit` advances the time by one step before it appends this record.
            wall_ms: self.wall_ms() + STEP_MS.cast_signed(),
        };
        self.commit([Action::RecordTenure(Box::new(tenure))]);
    }

    fn wall_ms(&self) -> i64 {
        self.zero_ms + (self.now.as_ns() / 1_000_000).cast_signed()
    }

    /// Appends an entry with these actions, one second after the last.
    pub fn commit(&mut self, actions: impl IntoIterator<Item = Action>) {
        self.commit_commands(actions.into_iter().map(Command::harmless).collect());
    }

    pub fn commit_commands(&mut self, commands: Vec<Command>) {
        self.now = self.now.plus_ms(STEP_MS);
        let stamp = Stamp { term: self.term, time: self.now };
        self.append(Payload::Batch { stamp, commands: commands.clone() }, &commands);
    }

    /// Appends an entry that adds 1 to a counter `by` times.
    pub fn count(&mut self, by: usize) {
        self.commit((0..by).map(|_| Action::Increment { key: counter(), by: 1 }));
    }

    /// Appends audit records until they fill a history file.
    pub fn seal_history(&mut self) {
        let sealed = self.history.len();
        let long = "x".repeat(domain::limits::TEXT_BYTES_MAX);
        while self.history.len() == sealed {
            let audit = Audit { reason: long.clone(), ..audit() };
            self.commit((0..100).map(|_| Action::Audit(Box::new(audit.clone()))));
        }
    }

    /// Applies an entry with these commands to the state, as a node does, and appends it to the log.
    fn append(&mut self, payload: Payload, commands: &[Command]) {
        let id = LogId { term: self.term, index: self.log.len() as u64 };
        let payload = wire::encode_payload(&payload);

        let at = |offset, stamp| LogPosition { index: id.index, offset, term: id.term, stamp };
        if let Payload::Membership(_) = wire::decode_payload(&payload).expect("it was just encoded") {
            let action = Action::Members { voters: vec![NodeId(1)], learners: vec![] };
            self.state.apply(at(0, None), Command::harmless(action));
        }
        let stamp = Some(Stamp { term: self.term, time: self.now });
        for (offset, command) in (0..).zip(commands) {
            self.state.apply(at(offset, stamp), command.clone());
        }

        for (sealed, records) in self.state.take_unwritten_history() {
            self.history.push(history_file(&sealed, &records));
        }
        self.log.push(Entry { id, payload });
    }

    pub fn last(&self) -> LogId {
        self.log.last().map(|entry| entry.id).unwrap_or_default()
    }

    /// Takes a snapshot, as nodes do from time to time.
    pub fn take_snapshot(&mut self) {
        let snapshots = Snapshots::open(FaultyDisk::new(1).mount()).expect("a new disk");
        let mut writer = snapshots.create(self.last()).expect("a new disk");
        for block in wire::encode_state(&self.state.image(), self.state.digest()) {
            writer.write_block(&block).expect("the disk has space");
        }
        let snapshot = writer.finish(b"").expect("the disk has space");
        let bytes = snapshot.raw(0, usize::MAX).expect("the disk works");
        self.snapshot = Some((self.last(), bytes));
    }

    /// Removes the log that the last snapshot covers.
    pub fn purge(&mut self) {
        self.first = self.snapshot.as_ref().map_or(0, |(id, _)| id.index + 1);
    }

    pub fn offer(&self) -> Offer {
        Offer {
            cluster_id: self.id,
            replaced: self.replaced.clone(),
            position: Position {
                time: Timestamp(self.wall_ms()),
                term: self.last().term,
                index: self.last().index,
                serial: self.state.serial().0,
                log_time_ns: self.state.now().as_ns(),
                digest: self.state.digest().0,
                epoch: self.state.epoch(),
                level: self.state.level().0,
                history_files: self.state.history().sealed_count(),
                members: vec!["127.0.0.1:1".into()],
            },
            first_log_index: self.first,
            snapshot: self.snapshot.as_ref().map(|(id, _)| (id.term, id.index)),
            is_proven: true,
        }
    }

    /// Opens the repository at the present time of the node.
    pub fn repository(&self, disk: &FaultyDisk) -> Repository {
        Repository::new(disk.mount(), Timestamp(self.wall_ms()), 1)
    }

    /// Runs a backup, as `tenure backup run` does.
    pub fn back_up(&self, disk: &FaultyDisk) -> Result<Point, Error> {
        self.finish(self.repository(disk).archive(self.offer())?)
    }

    /// Stores the snapshot, log and history files that the repository lacks, and finishes the run.
    pub fn finish(&self, mut archive: Archive) -> Result<Point, Error> {
        if let Some(wanted) = archive.wanted_snapshot() {
            let (_, bytes) = self.snapshot.as_ref().expect("it was offered");
            let mut writer = archive.snapshot(wanted)?;
            bytes.chunks(1000).try_for_each(|piece| writer.write(piece))?;
            archive.finish_snapshot(writer)?;
        }

        if let Some((from, to)) = archive.wanted_log() {
            assert!(from >= self.first, "entry {from} was purged");
            let entries = &self.log[from as usize..=to as usize];
            let mut writer = archive.log(entries[0].id)?;
            entries.iter().try_for_each(|entry| writer.append(entry))?;
            archive.finish_log(writer)?;
        }

        for number in archive.wanted_history() {
            archive.history(number, self.history[number as usize - 1].clone())?;
        }
        archive.finish()
    }
}

fn history_file(sealed: &SealedHistory, records: &[HistoryRecord]) -> Bytes {
    let records = wire::encode_history_file(records);
    History::encode(sealed.number, sealed.chain, &records).expect("it is small").into()
}

pub fn counter() -> Key {
    Key::new(0, *b"n")
}

pub fn audit() -> Audit {
    Audit {
        wall_ms: 0,
        actor: "bot".into(),
        action: "test".into(),
        subject: String::new(),
        reason: String::new(),
    }
}

/// Returns the value of the counter.
pub fn counted(state: &State) -> u64 {
    let Some(entry) = state.get(&counter()) else { return 0 };
    let digits = entry.value.string().expect("a counter is a string");
    std::str::from_utf8(digits).expect("digits").parse().expect("a number")
}
