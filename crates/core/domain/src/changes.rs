//! Change tracking for incremental copies of the state: `store` keeps such a copy on disk.
//!
//! Only the names of changed rows are recorded, and the rows are read when the changes are taken: a key that
//! was written a thousand times is one row. If too many rows have changed, the whole state is returned
//! instead. The tracking is not part of the replicated state: no digest covers it, no snapshot contains it,
//! and it is off unless the state is copied.
//!
//! The state writer takes the changes about every second. If it cannot write them, it stops, and the next
//! start rebuilds the state from snapshot and log.

use std::mem::take;
use std::sync::Arc;

use crate::deduplication::StoredOutcome;
use crate::history::HistoryRecord;
use crate::image::{Configured, TradingRecords};
use crate::orders::OrderId;
use crate::orders::table::Row;
use crate::orders::tombstone::{StrategyKey, Tombstone, Watermark};
use crate::{
    Access, Elections, Entry, Image, Key, Reliability, RequestId, Script, SealedHistory, Serial, Sha1,
    StateKey, StateSnapshot, StateValue, StrategyId, Tenure,
};

/// Changed rows, with `None` for a removed one, and all parts of the state that have no rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Whether these are all rows of the state. The copy must then drop its earlier rows.
    pub everything: bool,
    pub keys: Vec<(Key, Option<Entry>)>,
    pub outcomes: Vec<(RequestId, Option<StoredOutcome>)>,
    /// Tenures by term.
    pub tenures: Vec<(u64, Option<Tenure>)>,
    /// Listed history files by number.
    pub sealed: Vec<(u64, Option<SealedHistory>)>,
    pub audits: Vec<(Serial, Option<HistoryRecord>)>,
    pub scripts: Vec<(Sha1, Option<Script>)>,
    /// Trading configuration; `None` if it has not changed. It is never removed.
    pub configured: Option<Configured>,
    /// Other trading records; `None` if they have not changed.
    pub trading: Option<TradingRecords>,
    /// Users and their rights; `None` if they have not changed.
    pub access: Option<Arc<Access>>,
    /// Outages, backups and drills; `None` if they have not changed, or if there are none.
    pub reliability: Option<Arc<Reliability>>,
    /// Elections and the history of leases; `None` if they have not changed.
    pub elections: Option<Arc<Elections>>,
    pub orders: Vec<(OrderId, Option<Row>)>,
    /// Estimated memory of the largest removed order, which bounds its size in the copy.
    pub removed_order_bytes_max: usize,
    pub tombstones: Vec<(StrategyKey, Option<Tombstone>)>,
    pub watermarks: Vec<(StrategyId, Option<Watermark>)>,
    pub lease_states: Vec<(StateKey, Option<StateValue>)>,
    /// Image without rows: all other parts of the state.
    pub single: Image,
    /// Number of rows in the state, to verify the copy.
    pub counts: RowCounts,
}

/// Result of [`State::take_changes`](crate::State::take_changes).
#[derive(Clone, Debug)]
pub enum TakenChanges {
    Rows(Box<Changes>),
    /// The whole state. Convert it to rows in the background: there can be a million.
    Everything(Box<StateSnapshot>),
}

impl From<TakenChanges> for Changes {
    fn from(taken: TakenChanges) -> Self {
        match taken {
            TakenChanges::Rows(changes) => *changes,
            TakenChanges::Everything(frozen) => frozen.image().into(),
        }
    }
}

/// Number of rows of each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowCounts {
    pub keys: usize,
    pub outcomes: usize,
    pub tenures: usize,
    pub sealed: usize,
    pub audits: usize,
    pub scripts: usize,
    pub orders: usize,
    pub tombstones: usize,
    pub watermarks: usize,
    pub lease_states: usize,
}

impl Changes {
    /// Returns the number of rows that the copy must write or remove, without the one of `single`.
    pub fn rows(&self) -> usize {
        let Self { keys, outcomes, tenures, sealed, audits, scripts, orders, tombstones, .. } = self;

        // Each of these parts is one row. The stops and gaps of `reliability` have a second one.
        let whole_parts = usize::from(self.configured.is_some())
            + usize::from(self.trading.is_some())
            + usize::from(self.access.is_some())
            + usize::from(self.elections.as_ref().is_some_and(|elections| !elections.is_empty()))
            + self.reliability.as_ref().map_or(0, |reliability| 1 + usize::from(reliability.has_periods()));
        let trading_rows = orders.len() + tombstones.len() + self.watermarks.len() + whole_parts;
        let key_rows = keys.len() + self.lease_states.len() + scripts.len();
        key_rows + outcomes.len() + tenures.len() + sealed.len() + audits.len() + trading_rows
    }
}

impl From<&Image> for RowCounts {
    fn from(image: &Image) -> Self {
        Self {
            keys: image.keys.len(),
            outcomes: image.outcomes.len(),
            tenures: image.tenures.len(),
            sealed: image.sealed.len(),
            audits: image.tail.len(),
            scripts: image.scripts.len(),
            orders: image.orders.len(),
            tombstones: image.tombstones.len(),
            watermarks: image.watermarks.len(),
            lease_states: image.lease_states.len(),
        }
    }
}

impl From<Image> for Changes {
    fn from(mut image: Image) -> Self {
        let counts = RowCounts::from(&image);

        // Take every table out of the image. What is left of it becomes `single`.
        let keys = take(&mut image.keys);
        let outcomes = take(&mut image.outcomes);
        let tenures = take(&mut image.tenures);
        let sealed = take(&mut image.sealed);
        let tail = take(&mut image.tail);
        let scripts = take(&mut image.scripts);
        let orders = take(&mut image.orders);
        let tombstones = take(&mut image.tombstones);
        let configured = image.configured.take();
        let trading = take(&mut image.trading);
        let access = take(&mut image.access);

        Self {
            everything: true,
            keys: keys.into_iter().map(|(key, row)| (key, Some(row))).collect(),
            outcomes: outcomes.into_iter().map(|(id, row)| (id, Some(row))).collect(),
            tenures: tenures.into_iter().map(|row| (row.term, Some(row))).collect(),
            sealed: sealed.into_iter().map(|row| (row.number, Some(row))).collect(),
            audits: tail.into_iter().map(|row| (row.serial, Some(row))).collect(),
            scripts: scripts.into_iter().map(|row| (row.sha(), Some(row))).collect(),
            configured,
            trading: Some(trading),
            access: Some(access),
            reliability: Some(take(&mut image.reliability)).filter(|records| !records.is_empty()),
            elections: Some(take(&mut image.elections)),
            orders: orders.into_iter().map(|row| (row.id, Some(row))).collect(),
            removed_order_bytes_max: 0,
            tombstones: tombstones.into_iter().map(|(key, row)| (key, Some(row))).collect(),
            watermarks: take(&mut image.watermarks).into_iter().map(|(id, row)| (id, Some(row))).collect(),
            lease_states: take(&mut image.lease_states)
                .into_iter()
                .map(|(key, row)| (key, Some(row)))
                .collect(),
            single: image,
            counts,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::Audit;
    use crate::Extent;
    use crate::limits::{HISTORY_RECORDS_PER_FILE, TENURES_MAX, TOUCHED_ROWS_MAX};
    use crate::{
        Action, Cause, Command, Expiry, IdempotencyKey, LogTime, NodeId, Position, SetCondition, Stamp, State,
    };

    /// Copy of the state, built only from the changes.
    #[derive(Default)]
    struct Copy {
        keys: BTreeMap<Key, Entry>,
        outcomes: BTreeMap<RequestId, StoredOutcome>,
        tenures: BTreeMap<u64, Tenure>,
        sealed: BTreeMap<u64, SealedHistory>,
        audits: BTreeMap<Serial, HistoryRecord>,
        scripts: BTreeMap<Sha1, Script>,
    }

    /// Applies changed rows to a table of the copy. `None` removes the row.
    fn put<K: Ord, V>(table: &mut BTreeMap<K, V>, rows: Vec<(K, Option<V>)>) {
        for (name, row) in rows {
            match row {
                Some(row) => drop(table.insert(name, row)),
                None => drop(table.remove(&name)),
            }
        }
    }

    impl Copy {
        /// Applies the state's latest changes to the copy, and asserts that the copy then has the digest of
        /// the state.
        fn follow(&mut self, state: &mut State) {
            let changes = Changes::from(state.take_changes());
            if changes.everything {
                *self = Self::default();
            }
            put(&mut self.keys, changes.keys);
            put(&mut self.outcomes, changes.outcomes);
            put(&mut self.tenures, changes.tenures);
            put(&mut self.sealed, changes.sealed);
            put(&mut self.audits, changes.audits);
            put(&mut self.scripts, changes.scripts);

            let image = Image {
                keys: self.keys.clone().into_iter().collect(),
                outcomes: self.outcomes.clone().into_iter().collect(),
                tenures: self.tenures.values().cloned().collect(),
                sealed: self.sealed.values().copied().collect(),
                tail: self.audits.values().cloned().collect(),
                scripts: self.scripts.values().cloned().collect(),
                ..changes.single
            };
            assert_eq!(RowCounts::from(&image), changes.counts);
            State::from_image(image, state.digest()).expect("the copy is the state");
        }
    }

    /// Applies each command in its own entry, 10 ms after the previous one.
    struct Log {
        state: State,
        index: u64,
    }

    impl Log {
        /// Returns an empty state that tracks its changes. With `everything`, the first changes are the whole
        /// state.
        fn new(everything: bool) -> Self {
            let mut state = State::default();
            state.track_changes(everything);
            Self { state, index: 0 }
        }

        fn apply(&mut self, action: Action) {
            self.index += 1;
            let time = LogTime::from_ms(10 * self.index);
            let at = Position { index: self.index, offset: 0, term: 1, stamp: Some(Stamp { term: 1, time }) };
            let id = RequestId::Node { incarnation: 1, sequence: self.index };
            let once = IdempotencyKey { id, valid_until: time.plus_ms(500), fingerprint: None };
            self.state.apply(at, Command { once: Some(once), action });
        }
    }

    fn key(number: u64) -> Key {
        Key::new((number % 3) as u8, number.to_string().into_bytes())
    }

    fn set(number: u64, expiry: Expiry) -> Action {
        let value: Arc<[u8]> = number.to_le_bytes().into();
        Action::Set { key: key(number), value, condition: SetCondition::Always, expiry, previous: false }
    }

    fn audit() -> Box<Audit> {
        let text = String::new;
        Box::new(Audit { wall_ms: 0, actor: text(), action: text(), subject: text(), reason: text() })
    }

    fn tenure(term: u64) -> Action {
        Action::RecordTenure(Box::new(Tenure {
            term,
            node: NodeId(1),
            from: None,
            cause: Cause::Start,
            detected_ms: 0,
            elected_ms: 0,
            applied_ms: 0,
            reconciled_ms: 0,
            active_ms: 0,
            wall_ms: 0,
        }))
    }

    /// A mix of commands runs, and the copy follows about every fifth. `Copy::follow` has the assertions.
    #[test]
    fn copy_from_changes_equals_the_state() {
        for everything in [false, true] {
            let (mut log, mut copy) = (Log::new(everything), Copy::default());
            for step in 0..3_000_u64 {
                // Knuth's multiplier scatters the steps over keys and kinds.
                let random = step.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
                let number = random % 40;
                // Counters and leases have keys of their own, from 1,000 and from 2,000 on.
                log.apply(match random % 10 {
                    0 => set(number, Expiry::Never),
                    1 => set(number, Expiry::InMs(random as i64 % 200)),
                    2 => Action::Take { key: key(number) },
                    3 => Action::Increment { key: key(1_000 + number), by: 1 },
                    4 => Action::Acquire {
                        key: key(2_000 + number),
                        holder: (*b"a").into(),
                        ttl_ms: 70,
                        take_over: true,
                    },
                    5 => Action::Flush { database: Some((random % 7) as u8), audit: audit() },
                    6 => tenure(step),
                    7 => Action::LoadScript(Script::new(number.to_le_bytes())),
                    8 if number % 8 == 0 => Action::FlushScripts,
                    _ => Action::Audit(audit()),
                });
                if random % 5 == 0 {
                    copy.follow(&mut log.state);
                }
            }
            copy.follow(&mut log.state);
        }
    }

    /// The records fill one and a half history files, and exceed the limit of tenures. The copy must lose the
    /// audits of the sealed file and the oldest tenures, although no command removes them.
    #[test]
    fn rows_evicted_from_full_tables_are_changes() {
        let (mut log, mut copy) = (Log::new(false), Copy::default());
        for step in 1..=3 * HISTORY_RECORDS_PER_FILE as u64 / 2 {
            log.apply(Action::Audit(audit()));
            log.apply(tenure(step));
            if step % 500 == 0 {
                copy.follow(&mut log.state);
            }
        }
        copy.follow(&mut log.state);
        assert_eq!((copy.tenures.len(), copy.sealed.len()), (TENURES_MAX, 1));
        assert_eq!(copy.audits.len(), HISTORY_RECORDS_PER_FILE / 2);
    }

    #[test]
    fn too_many_changes_return_all_rows() {
        let (mut log, mut copy) = (Log::new(false), Copy::default());
        log.apply(set(1, Expiry::Never));
        copy.follow(&mut log.state);
        assert_eq!(log.state.extent().rows, 0);

        // Each command changes one key and one outcome, and the limit holds for each table. The loop stays
        // one below it: the outcome of the command above expires in between, which is a change too.
        for number in 1..TOUCHED_ROWS_MAX as u64 {
            log.apply(set(number, Expiry::Never));
            assert!(!log.state.extent().everything);
        }

        // One more row exceeds the limit.
        let before = log.state.extent();
        log.apply(set(u64::MAX, Expiry::Never));
        let after = log.state.extent();
        assert!(after.everything && after.noted > before.noted, "{after:?}");

        // After the full copy, single rows are tracked again.
        copy.follow(&mut log.state);
        assert!(!log.state.extent().everything);
        log.apply(set(2, Expiry::Never));
        copy.follow(&mut log.state);
    }

    #[test]
    fn untracked_state_records_no_changes() {
        let mut log = Log { state: State::default(), index: 0 };
        log.apply(set(1, Expiry::Never));
        assert_eq!(log.state.extent(), Extent::default());
    }
}
