//! Keys and leases. A lease is a string key whose value is the holder, usually with an expiry. The Redis
//! endpoint and the gRPC lease service use the same keys. A key with another type of value is not a lease.
//!
//! `State::apply` calls this for each command on keys or leases, and for each key that expires. A command
//! beyond a limit, or on a value of another type, is refused and changes nothing.
//!
//! Modules, in reading order: [`value`] (types), this file (keys of any type), [`expiry`], [`strings`],
//! [`leases`], [`blocks`] (keys from before a recovery), [`alteration`] (changes of collections), [`hash`],
//! [`list`], [`set`], [`sorted_set`] with their parts [`insertion_order_map`], [`index_range`] and [`score`],
//! [`list_move`] (from one list to another), [`reads`], [`reserved`] (keys with room of their own), [`scan`]
//! (listing keys in small steps), and [`storage`] (digest and snapshots).
//!
//! Invariants:
//! * `due` has exactly the keys with an expiry, sorted by it.
//! * `counts` equals a full count of the keys of each database.
//! * `reserved_count` equals the number of `reserved` keys that exist.
//! * No command takes the number of other keys above `KEYS_MAX`. It is higher only after a key has lost its
//!   reservation.
//! * `scan_order` has exactly the existing keys.
//! * Keys that are due at `now` have been removed: a read never finds an expired key.
//! * The token of a key changes whenever the key appears or its value changes. Otherwise it changes only
//!   when a key of an earlier epoch gets its first expiry.
//!
//! A key's *place* is its share of `KEYS_MAX`.

pub mod alteration;
mod alteration_result;
mod blocks;
mod counters;
mod expiry;
pub mod hash;
pub mod holders;
pub mod index_range;
pub mod insertion_order_map;
mod leases;
pub mod list;
mod list_move;
pub mod options;
mod reads;
pub mod reserved;
pub mod scan;
pub mod score;
pub mod set;
pub mod sorted_set;
mod storage;
mod strings;
pub mod summed;
pub mod value;

use crate::Key;
use crate::Lease;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use planted::Bug;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::events::{Events, KeyEvent};
use crate::keyspace::reserved::ReservedKeys;
use crate::keyspace::scan::ScanOrder;
use crate::keyspace::value::Kind;
use crate::limits::VALUE_BYTES_MAX;
use crate::{
    Answer, Epoch, ExpireCondition, Expiry, FeatureLevel, LogTime, Refusal, Serial, Token, Traces, Value,
    level,
};

/// Value of a key, with its token and expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub value: Value,
    /// Fencing token: the serial of the command that created the key or changed its value, with the epoch.
    pub token: Token,
    /// Serial of the last command that changed the value or the expiry.
    pub revision: Serial,
    /// Expiry; `None` if the key does not expire.
    pub expires_at: Option<LogTime>,
    /// Last TTL, in milliseconds.
    pub ttl_ms: Option<u64>,
    /// Whether a client has acquired or renewed this value as a lease. Never set below
    /// [`level::BLOCKED_KEYS_STAY`].
    pub is_acquired: bool,
}

impl Entry {
    /// Returns the key as a lease at the log time `now`. Refuses other types than strings.
    pub fn lease(&self, now: LogTime) -> Result<Lease, Refusal> {
        let holder = self.value.string()?.clone();
        let Self { token, ttl_ms, .. } = *self;
        Ok(Lease { holder, token, ttl_ms, remaining_ms: self.remaining_ms(now) })
    }

    /// Does the same for a reader, who also sees a lock that is a hash.
    pub fn shown_lease(&self, now: LogTime) -> Result<Lease, Refusal> {
        let holder = self.holder().ok_or(Refusal::WrongKind)?;
        let Self { token, ttl_ms, .. } = *self;
        Ok(Lease { holder, token, ttl_ms, remaining_ms: self.remaining_ms(now) })
    }

    /// Returns the memory of the key. The size of a collection counts only half of the overhead of its
    /// elements.
    pub(crate) fn memory_bytes(&self, key: &Key) -> usize {
        let factor = if matches!(self.value, Value::String(_)) { 1 } else { 2 };
        crate::limits::KEY_ROW_BYTES + key.name.len() + factor * self.value.bytes()
    }

    /// Whether the value is this holder. Refuses other types than strings.
    pub(crate) fn is_held_by(&self, holder: &[u8]) -> Result<bool, Refusal> {
        Ok(**self.value.string()? == *holder)
    }

    /// Returns the remaining time at the log time `now`, at least 1 ms, or `None` if the key does not expire.
    pub fn remaining_ms(&self, now: LogTime) -> Option<u64> {
        self.expires_at.map(|end| end.remaining_ms(now).max(1))
    }

    /// Whether the key is blocked: it expires, and its token is from before a recovery of the cluster.
    pub(crate) fn is_blocked(&self, epoch: Epoch) -> bool {
        self.expires_at.is_some() && self.token.epoch() < epoch
    }
}

/// Number and size of the keys in one database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCounts {
    pub keys: usize,
    /// Keys with an expiry.
    pub ending: usize,
    /// Sum of their expiries, in nanoseconds of log time.
    pub expiries_ns: u128,
    /// Total size of names and values, including the overhead of elements.
    pub bytes: usize,
}

impl KeyCounts {
    /// Returns the average remaining time of the keys with an expiry at the log time `now`, or 0 without such
    /// keys.
    pub fn average_ttl_ms(&self, now: LogTime) -> u64 {
        let average_ns = self.expiries_ns.checked_div(self.ending as u128).unwrap_or(0);
        LogTime::from_ns(u64::try_from(average_ns).unwrap_or(u64::MAX)).remaining_ms(now)
    }
}

/// All keys, among them the leases.
#[derive(Clone, Debug, Default)]
pub struct Keyspace {
    entries: BTreeMap<Key, Entry>,
    due: BTreeSet<(LogTime, Key)>,
    counts: BTreeMap<u8, KeyCounts>,
    /// Memory of all keys with their values.
    memory_bytes: usize,
    scan_order: ScanOrder,
    sum: Sum,
    /// Serials of removals, for guards on absent keys; `None` until they are needed.
    traces: Option<Traces>,
    touched: ChangeTracker<Key>,
    /// Keyspace notifications and published messages.
    events: Events,
    /// `None` unless a node serves watches from this state.
    holder_changes: Option<holders::HolderChanges>,
    /// Shared with the edges, which keep some users from the desk's leases.
    reserved: Arc<ReservedKeys>,
    /// Number of them that exist.
    reserved_count: usize,
    /// Those of them that got another token or were removed since this was last emptied.
    changed_reserved: BTreeSet<Key>,
    /// Whether a transaction runs that has found room for all its keys.
    is_room_reserved: bool,
    /// Keys that expired since this state was made. Only reported; nothing is decided by it.
    expired_count: u64,
}

/// Log time, epoch, serial and feature level of a change.
#[derive(Clone, Copy)]
pub(crate) struct Change {
    pub(crate) now: LogTime,
    pub(crate) epoch: Epoch,
    pub(crate) serial: Serial,
    pub(crate) level: FeatureLevel,
    /// Whether the action acquires or renews a lease, at a level that records this.
    pub(crate) acquires: bool,
}

// `insert` and `remove` keep the fields consistent.
impl Keyspace {
    /// Begins to record traces, unless they exist already.
    pub(crate) fn trace(&mut self, since: Serial) {
        self.traces.get_or_insert_with(|| Traces::new(since));
    }

    pub(crate) fn reserve(&mut self, keys: ReservedKeys) {
        self.reserved_count = keys.keys.keys().filter(|key| self.entries.contains_key(key)).count();
        self.reserved = Arc::new(keys);
    }

    /// Returns the reserved keys that got another token or were removed since the last call.
    pub(crate) fn take_changed_reserved(&mut self) -> BTreeSet<Key> {
        std::mem::take(&mut self.changed_reserved)
    }

    /// Sets whether a transaction runs that has found room for all its keys.
    pub(crate) fn set_room_reserved(&mut self, is_reserved: bool) {
        self.is_room_reserved = is_reserved;
    }

    pub(crate) fn events_mut(&mut self) -> &mut Events {
        &mut self.events
    }

    /// Adds or replaces a key, and updates every index and sum. It checks no limit and records no event.
    fn insert(&mut self, key: Key, entry: Entry) {
        let before = self.take_out(&key);
        let is_new = before.is_none();
        if is_new {
            self.scan_order.insert(&key);
        }

        self.note_holder(entry.revision, &key, before.as_ref(), Some(&entry));

        // A renewal keeps the token, and so is no change of a lease.
        if before.is_none_or(|before| before.token != entry.token) && self.reserved.contains(&key) {
            self.changed_reserved.insert(key.clone());
            self.reserved_count += usize::from(is_new);
        }

        self.touched.note(&key);
        if let Some(traces) = &mut self.traces {
            traces.note_change(&key, entry.revision);
        }

        self.sum.add(row(&key, &entry));
        self.memory_bytes += entry.memory_bytes(&key);
        let counts = self.counts.entry(key.database).or_default();
        counts.keys += 1;
        counts.ending += usize::from(entry.expires_at.is_some());
        counts.bytes += key.name.len() + entry.value.bytes();
        if let Some(end) = entry.expires_at {
            counts.expiries_ns += u128::from(end.as_ns());
            self.due.insert((end, key.clone()));
        }
        self.entries.insert(key, entry);
    }

    /// Removes a key without an event, and returns its entry.
    fn remove(&mut self, serial: Serial, key: &Key) -> Option<Entry> {
        let entry = self.take_out(key)?;
        self.note_holder(serial, key, Some(&entry), None);
        if self.reserved.contains(key) {
            self.changed_reserved.insert(key.clone());
            self.reserved_count -= 1;
        }
        self.scan_order.remove(key);
        self.touched.note(key);
        if let Some(traces) = &mut self.traces {
            traces.note_removal(key, serial);
        }
        Some(entry)
    }

    /// Removes a key by request, with the event `del`.
    fn delete(&mut self, serial: Serial, key: &Key) -> Option<Entry> {
        let entry = self.remove(serial, key)?;
        self.events.note(key, KeyEvent::Del);
        Some(entry)
    }

    /// Removes an expired key, with the event `expired`.
    pub(crate) fn expire_key(&mut self, serial: Serial, key: &Key) {
        if self.remove(serial, key).is_some() {
            self.expired_count += 1;
            self.events.note(key, KeyEvent::Expired);
        }
    }

    /// Removes a key from all fields except `scan_order`, because callers may put it back at once.
    fn take_out(&mut self, key: &Key) -> Option<Entry> {
        let entry = self.entries.remove(key)?;
        self.sum.remove(row(key, &entry));
        self.memory_bytes -= entry.memory_bytes(key);
        let counts = self.counts.get_mut(&key.database).expect("a database with a key has a count");
        counts.keys -= 1;
        counts.ending -= usize::from(entry.expires_at.is_some());
        counts.bytes -= key.name.len() + entry.value.bytes();
        if let Some(end) = entry.expires_at {
            counts.expiries_ns -= u128::from(end.as_ns());
            let was_due = self.due.remove(&(end, key.clone()));
            assert!(was_due, "{key:?} ends at {end} but is not due");
        }
        Some(entry)
    }

    /// Returns whether a key is the counter of an election, and so must never fall.
    fn only_rises(&self, change: Change, key: &Key) -> bool {
        change.level >= level::COUNTERS_ONLY_RISE && self.reserved.is_counter(key)
    }

    /// Removes all keys of a database, or of all databases, and returns their number. Blocked keys go too,
    /// and the counters of elections stay.
    pub(crate) fn flush(&mut self, change: Change, database: Option<u8>) -> u64 {
        let gone: Vec<Key> = self
            .entries
            .keys()
            .filter(|key| database.is_none_or(|database| key.database == database))
            .filter(|key| !self.only_rises(change, key))
            .cloned()
            .collect();
        for key in &gone {
            self.remove(change.serial, key);
        }
        gone.len() as u64
    }
}

// Commands on keys of any type.
impl Keyspace {
    /// Removes keys, with `holder` only those with that value, and answers with their number. A lease that is
    /// blocked after a recovery stays.
    pub(crate) fn remove_many(
        &mut self,
        change: Change,
        keys: &[Key],
        holder: Option<&[u8]>,
    ) -> Result<Answer, Refusal> {
        // Check all keys first: with `holder`, one that is no string refuses the command, which must then
        // change nothing.
        let mut held = Vec::new();
        for key in keys {
            if let Some(entry) = self.entries.get(key)
                && !entry.is_blocked(change.epoch)
                && holder.map_or(Ok(true), |holder| entry.is_held_by(holder))?
            {
                held.push(key);
            }
        }
        let removed = held.into_iter().filter(|key| self.delete(change.serial, key).is_some());
        Ok(Answer::Count(removed.count() as u64))
    }

    /// Changes the expiry of a key, as `EXPIRE` and `PERSIST` do. Answers whether it did. It does not if the
    /// key is absent, has another `holder`, or is a lease that is blocked after a recovery. Nor does the
    /// counter of an election get an expiry: an error would fail a library that gives each key one.
    pub(crate) fn expire(
        &mut self,
        change: Change,
        key: Key,
        expiry: Expiry,
        condition: ExpireCondition,
        holder: Option<&[u8]>,
    ) -> Result<Answer, Refusal> {
        let Some(entry) = self.entries.get(&key) else { return Ok(Answer::Changed(false)) };
        if entry.is_blocked(change.epoch) || !holder.map_or(Ok(true), |holder| entry.is_held_by(holder))? {
            return Ok(Answer::Changed(false));
        }

        if expiry != Expiry::Never && self.only_rises(change, &key) {
            return Ok(Answer::Changed(false));
        }

        let before = entry.expires_at;
        let entry = entry.clone().with_expiry(change, expiry)?;
        let after = entry.expires_at;
        // No expiry counts as infinitely late.
        let order = after.unwrap_or(LogTime::MAX).cmp(&before.unwrap_or(LogTime::MAX));
        let holds = match condition {
            ExpireCondition::Always => true,
            ExpireCondition::HasNoEnd => before.is_none(),
            ExpireCondition::HasEnd => before.is_some(),
            ExpireCondition::Later => order.is_gt(),
            ExpireCondition::Earlier => order.is_lt(),
            ExpireCondition::HasEndAndLater => before.is_some() && order.is_gt(),
            ExpireCondition::HasEndAndEarlier => before.is_some() && order.is_lt(),
        };

        // `PERSIST` on a key without an expiry changes nothing and reports that.
        let changes = holds && !(before.is_none() && after.is_none());
        if changes {
            self.put_back(change, key, entry);
        }
        Ok(Answer::Changed(changes))
    }

    /// Copies a key with its expiry, as `COPY` does, or with `moves` renames it. The target gets a new token.
    /// Answers false if `if_absent` finds the target, or a copy has no source. A rename without one is
    /// refused.
    pub(crate) fn copy(
        &mut self,
        change: Change,
        from: &Key,
        to: Key,
        if_absent: bool,
        moves: bool,
    ) -> Result<Answer, Refusal> {
        if !to.fits() {
            return Err(Refusal::TooLarge);
        }
        let entry = match self.entries.get(from) {
            Some(entry) => entry.clone(),
            None if moves => return Err(Refusal::NoSuchKey),
            None => return Ok(Answer::Changed(false)),
        };
        let is_there = self.entries.contains_key(&to);
        if if_absent && is_there {
            return Ok(Answer::Changed(false));
        }
        if *from == to {
            return Ok(Answer::Changed(true));
        }

        // A renamed key passes on its place, but a reserved one has none.
        let inherits_place = moves && !self.reserved.contains(from);
        if !is_there && !inherits_place && !self.has_room_for([&to]) {
            return Err(Refusal::Full);
        }
        if moves {
            self.remove(change.serial, from);
        }

        // As in Redis, replacing the target causes no `del` event.
        self.events.note(&to, KeyEvent::New);
        if moves {
            self.events.note(from, KeyEvent::RenameFrom);
        }
        self.events.note(&to, if moves { KeyEvent::RenameTo } else { KeyEvent::CopyTo });
        let Change { epoch, serial, .. } = change;
        let token = Token::new(epoch, serial);
        self.insert(to, Entry { token, revision: serial, is_acquired: false, ..entry });
        Ok(Answer::Changed(true))
    }

    /// Writes a value if it is within the limits, with the event `what`.
    fn write(
        &mut self,
        change: Change,
        key: Key,
        value: Value,
        expiry: Expiry,
        what: KeyEvent,
    ) -> Result<(), Refusal> {
        if !key.fits() || value.bytes() > VALUE_BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        if !self.has_room_for([&key]) && !self.entries.contains_key(&key) {
            return Err(Refusal::Full);
        }
        self.store(change, key, value, expiry, what)
    }

    /// Writes a value that fits and has its place.
    fn store(
        &mut self,
        change: Change,
        key: Key,
        value: Value,
        expiry: Expiry,
        what: KeyEvent,
    ) -> Result<(), Refusal> {
        let Change { now, epoch, serial, acquires, .. } = change;
        let entry = match self.entries.get(&key) {
            Some(entry) => {
                // `TokenKept` is a planted bug for the checkers, and never active in the product.
                let keeps_token = entry.value == value || planted::is_active(Bug::TokenKept);
                let token = if keeps_token { entry.token } else { Token::new(epoch, serial) };
                Entry { value, token, is_acquired: entry.is_acquired && keeps_token, ..*entry }
            }
            None => {
                let token = Token::new(epoch, serial);
                Entry {
                    value,
                    token,
                    revision: serial,
                    expires_at: None,
                    ttl_ms: None,
                    is_acquired: acquires,
                }
            }
        };
        let entry = entry.with_expiry(change, expiry)?;

        if !self.entries.contains_key(&key) {
            self.events.note(&key, KeyEvent::New);
        }
        self.events.note(&key, what);
        if entry.expires_at.is_some() && expiry != Expiry::Keep {
            self.events.note(&key, KeyEvent::Expire);
        }

        // An expiry in the past removes the key at once.
        match entry.expires_at {
            Some(end) if end <= now => {
                self.remove(serial, &key);
                self.events.note(&key, KeyEvent::Expired);
            }
            _ => self.insert(key, entry),
        }
        Ok(())
    }

    /// Changes the expiry of an existing key. Removes the key if the new expiry is not in the future, as in
    /// Redis.
    fn put_back(&mut self, change: Change, key: Key, entry: Entry) {
        let had_end = self.entries.get(&key).is_some_and(|before| before.expires_at.is_some());
        match entry.expires_at {
            Some(end) if end <= change.now => return drop(self.delete(change.serial, &key)),
            Some(_) => self.events.note(&key, KeyEvent::Expire),
            None if had_end => self.events.note(&key, KeyEvent::Persist),
            None => {}
        }
        self.insert(key, entry);
    }
}

/// Returns the hash of a key with its entry, for the digest of the state.
fn row(key: &Key, entry: &Entry) -> u128 {
    // Strings keep the digest from before other types existed.
    let mut hasher = Hasher::new(if entry.value.kind() == Kind::String { "key" } else { "collection" });
    hasher.u64(key.database.into()).bytes(&key.name);
    entry.value.feed(&mut hasher);
    hasher.u64(entry.token.as_u64()).u64(entry.revision.0);
    hasher.option(entry.expires_at.map(LogTime::as_ns)).option(entry.ttl_ms);
    // Any other key keeps its digest from before this field existed.
    if entry.is_acquired {
        hasher.bytes(b"acquired");
    }
    hasher.finish()
}
