//! Deduplication of commands: a command that is sent twice under the same id runs once. The second copy gets
//! the outcome of the first. Another request under that id is refused. When the table is full, new commands
//! are refused before they run.
//!
//! `State::apply` calls this for every command with an id. The leader checks the room before it proposes a
//! command, and refuses one that has found no room for 1 s as overload.
//!
//! Invariants:
//! * Every id in the table belongs to a command that ran, and its row has the outcome.
//! * A row stays until no copy of its command can still be applied. A node's own command: until its
//!   `valid_until`. A client's: for [`CLIENT_OUTCOME_MS`] after it ran, because the client retries for 30 s
//!   and a copy is valid for 10 s.
//! * The row of a command that set a switch, or of a take-over, is *lasting*: a frozen or cut-off node can
//!   hold a copy for any time. The newest [`LASTING_OUTCOMES_MAX`] of each kind do not expire. They are in
//!   `lasting`, and all other rows in `by_end`.
//! * `bytes` is the sum of [`StoredOutcome::bytes`] over all rows.
//!
//! [`Made`] is the serial, the log index and the term at which a command ran.

use std::collections::{BTreeMap, BTreeSet};

use planted::Bug;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::limits::{
    CLIENT_OUTCOME_MS, ELEMENT_BYTES, INNER_ANSWER_BYTES, LASTING_OUTCOMES_MAX, OUTCOME_BYTES,
    OUTCOMES_BYTES_MAX, OUTCOMES_MAX, OUTCOMES_RESERVED,
};
use crate::slab::{RowId, Slab, SlabSnapshot};
use crate::{Answer, Fingerprint, IdempotencyKey, LogTime, Made, RequestId, Serial};

/// A *deduplication entry* keeps the outcome of a command until the entry is removed, so that a retry does
/// not run the command again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredOutcome {
    pub made: Made,
    pub answer: Answer,
    pub until: LogTime,
    pub fingerprint: Option<Fingerprint>,
    /// Whether the entry stays beyond `until`.
    pub is_lasting: bool,
}

impl StoredOutcome {
    /// Returns the size that counts against [`OUTCOMES_BYTES_MAX`].
    pub fn bytes(&self) -> usize {
        OUTCOME_BYTES + self.answer.value_bytes()
    }

    /// Returns 1 for the outcome of a take-over, and 0 for that of a switch.
    fn lasting_kind(&self) -> usize {
        usize::from(matches!(self.answer, Answer::Lease { .. }))
    }

    /// Whether the outcome belongs to another request. A retry can span the raise of the feature level, so a
    /// missing fingerprint matches any.
    pub(crate) fn is_of_other_request(&self, fingerprint: Option<Fingerprint>) -> bool {
        self.fingerprint.zip(fingerprint).is_some_and(|(first, second)| first != second)
    }
}

/// Deduplication table. The rows are in a copy-on-write slab, so that a snapshot hardly delays `apply`; the
/// maps are indexes.
#[derive(Clone, Debug, Default)]
pub struct DeduplicationTable {
    rows: Slab<(RequestId, StoredOutcome)>,
    by_id: BTreeMap<RequestId, RowId>,
    by_end: BTreeSet<(LogTime, RowId)>,
    /// One set for each [`StoredOutcome::lasting_kind`], so that no bot's take-overs push out the commands of
    /// operators.
    lasting: [BTreeSet<(Serial, RequestId)>; 2],
    bytes: usize,
    sum: Sum,
    pub(crate) touched: ChangeTracker<RequestId>,
}

impl DeduplicationTable {
    pub(crate) fn get(&self, id: RequestId) -> Option<&StoredOutcome> {
        self.by_id.get(&id).map(|row_id| &self.rows.get(*row_id).1)
    }

    /// Returns whether a command with this id has run, so that a repetition gets its outcome.
    pub fn contains(&self, id: RequestId) -> bool {
        self.by_id.contains_key(&id)
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the memory that the entries count for, against [`OUTCOMES_BYTES_MAX`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the table has room for `more` outcomes without a value. The answer of a command is known only
    /// after it has run, so the last answers can exceed the limit by their values.
    pub fn has_room(&self, more: usize) -> bool {
        self.len() + more <= OUTCOMES_MAX && self.bytes + more * OUTCOME_BYTES <= OUTCOMES_BYTES_MAX
    }

    /// Whether the table has room for `more` commands that stop trading. They can use the reserved rows, and
    /// answer without a value.
    pub fn has_room_for_halts(&self, more: usize) -> bool {
        self.len() + more <= OUTCOMES_MAX + OUTCOMES_RESERVED
    }

    /// Returns a snapshot of all rows, in no particular order.
    pub(crate) fn snapshot(&self) -> SlabSnapshot<(RequestId, StoredOutcome)> {
        self.rows.snapshot()
    }

    /// Stores the outcome of a command that has just run. `is_lasting`: the entry does not expire while it is
    /// among the newest of its kind.
    pub(crate) fn remember(
        &mut self,
        once: IdempotencyKey,
        now: LogTime,
        made: Made,
        answer: Answer,
        is_lasting: bool,
    ) {
        let until = match once.id {
            // A planted bug for the checkers, absent from the product: the row expires too early.
            _ if planted::is_active(Bug::OutcomesTrimmed) => now.plus_ms(100),
            // Commands are valid for a far shorter time. `max` ensures that the row outlives every copy in
            // any case.
            RequestId::Client(_) => now.plus_ms(CLIENT_OUTCOME_MS).max(once.valid_until),
            RequestId::Node { .. } => once.valid_until,
        };
        let outcome = StoredOutcome { made, answer, until, fingerprint: once.fingerprint, is_lasting };
        let kind = outcome.lasting_kind();
        self.insert(once.id, outcome);

        // Beyond the limit, the oldest lasting entry of this kind becomes an ordinary one.
        if self.lasting[kind].len() > LASTING_OUTCOMES_MAX
            && let Some(&(_, oldest)) = self.lasting[kind].first()
        {
            // Its client may still retry, so it expires like any other row.
            let outcome = self.get(oldest).expect("each lasting id has a row").clone();
            self.remove(oldest);
            self.insert(oldest, StoredOutcome { is_lasting: false, ..outcome });
        }
    }

    /// Adds a row to the slab, the indexes and the sums. Panics if the id has one already.
    pub(crate) fn insert(&mut self, id: RequestId, stored: StoredOutcome) {
        self.touched.note(&id);
        self.sum.add(row_hash(id, &stored));
        self.bytes += stored.bytes();
        let StoredOutcome { made, until, is_lasting, .. } = stored;
        let lasting_kind = stored.lasting_kind();

        // The slab frees its memory chunk by chunk, so rows with different lifetimes get different chunks: 0
        // for the commands of nodes, 1 for those of clients, 2 for lasting ones.
        let kind = if is_lasting { 2 } else { usize::from(matches!(id, RequestId::Client(_))) };
        let row_id = self.rows.put(kind, (id, stored));
        if is_lasting {
            self.lasting[lasting_kind].insert((made.serial, id));
        } else {
            self.by_end.insert((until, row_id));
        }

        let before = self.by_id.insert(id, row_id);
        assert!(before.is_none(), "a command ran twice under the id {id:?}");
    }

    /// Removes the rows whose commands have no valid copy left.
    pub(crate) fn remove_expired(&mut self, now: LogTime) {
        while let Some(&(until, row_id)) = self.by_end.first()
            && until <= now
        {
            self.remove(self.rows.get(row_id).0);
        }
    }

    /// Reverses [`Self::insert`]. Panics if the id has no row.
    pub(crate) fn remove(&mut self, id: RequestId) {
        let row_id = self.by_id.remove(&id).expect("the indexes hold the same rows");
        let (_, stored) = self.rows.get(row_id);
        if stored.is_lasting {
            self.lasting[stored.lasting_kind()].remove(&(stored.made.serial, id));
        } else {
            self.by_end.remove(&(stored.until, row_id));
        }

        self.touched.note(&id);
        self.sum.remove(row_hash(id, stored));
        self.bytes -= stored.bytes();
        self.rows.remove(row_id);
    }

    pub(crate) fn sum(&self) -> Sum {
        self.sum
    }
}

/// Returns the hash of a row, which the table sums for the digest of the state.
fn row_hash(id: RequestId, stored: &StoredOutcome) -> u128 {
    let mut hasher = Hasher::new("outcome");
    match id {
        RequestId::Client(id) => hasher.u64(0).u128(u128::from_be_bytes(id)),
        RequestId::Node { incarnation, sequence } => hasher.u64(1).u64(incarnation).u64(sequence),
    };
    let StoredOutcome { made, answer, until, fingerprint, is_lasting } = stored;
    hasher.u64(made.serial.0).u64(made.index).u64(made.term).u64(until.as_ns());
    answer.feed(&mut hasher);

    // A row without a fingerprint keeps the hash that older versions compute.
    if let Some(Fingerprint(hash)) = fingerprint {
        hasher.u64(hash.get());
    }
    if *is_lasting {
        hasher.bytes(b"lasting");
    }
    hasher.finish()
}

impl Answer {
    /// Returns the size of the values or of the holder in the answer.
    fn value_bytes(&self) -> usize {
        match self {
            Self::Set { previous: Some(Some(value)), .. } | Self::Value(Some(value)) => value.len(),
            Self::Lease { lease: Some(lease), .. } => lease.holder.len(),
            Self::Values(Some(values)) => values.iter().map(|value| ELEMENT_BYTES + value.len()).sum(),
            Self::Scored(members) => members.iter().map(|(_, member)| ELEMENT_BYTES + member.len()).sum(),
            Self::Order(answer) => answer.bytes(),
            Self::Trading(answer) => answer.bytes(),
            Self::All(answers) => {
                answers.iter().map(|answer| INNER_ANSWER_BYTES + answer.value_bytes()).sum()
            }
            _ => 0,
        }
    }

    /// Adds the answer to a digest. Each variant begins with a number of its own, which must never change:
    /// stored digests depend on it.
    fn feed(&self, hasher: &mut Hasher) {
        match self {
            Self::Done => hasher.u64(0),
            Self::Refused(refusal) => hasher.u64(1).u64(*refusal as u64),
            Self::Set { written, previous } => {
                hasher.u64(2).u64(u64::from(*written));
                match previous {
                    None => hasher.u64(0),
                    Some(None) => hasher.u64(1),
                    Some(Some(value)) => hasher.u64(2).bytes(value),
                }
            }
            Self::Count(count) => hasher.u64(3).u64(*count),
            Self::Changed(changed) => hasher.u64(4).u64(u64::from(*changed)),
            Self::Value(None) => hasher.u64(5),
            Self::Value(Some(value)) => hasher.u64(6).bytes(value),
            Self::Integer(integer) => hasher.u64(7).i64(*integer),
            Self::Lease { granted, lease } => {
                hasher.u64(8).u64(u64::from(*granted));
                match lease {
                    None => hasher.u64(0),
                    Some(lease) => hasher
                        .u64(1)
                        .bytes(&lease.holder)
                        .u64(lease.token.as_u64())
                        .option(lease.ttl_ms)
                        .option(lease.remaining_ms),
                }
            }
            Self::Node(node) => hasher.u64(9).u64(node.0),
            Self::All(answers) => {
                hasher.u64(10).u64(answers.len() as u64);
                answers.iter().for_each(|answer| answer.feed(hasher));
                hasher
            }
            Self::Conflict => hasher.u64(11),
            Self::Order(answer) => {
                answer.feed(hasher.u64(17));
                hasher
            }
            Self::Trading(answer) => {
                answer.feed(hasher.u64(18));
                hasher
            }
            Self::Access(answer) => {
                answer.feed(hasher.u64(19));
                hasher
            }
            Self::Values(None) => hasher.u64(12),
            Self::Values(Some(values)) => values
                .iter()
                .fold(hasher.u64(13).u64(values.len() as u64), |hasher, value| hasher.bytes(value)),
            Self::Score(None) => hasher.u64(14),
            Self::Score(Some(score)) => hasher.u64(15).u64(score.get().to_bits()),
            Self::Scored(members) => {
                members.iter().fold(hasher.u64(16).u64(members.len() as u64), |hasher, (score, member)| {
                    hasher.u64(score.get().to_bits()).bytes(member)
                })
            }
        };
    }
}
