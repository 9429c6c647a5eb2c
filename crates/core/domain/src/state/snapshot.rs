//! Copies of the state: its digest, its snapshot image, and the rows that have changed since the last call.
//!
//! `consensus` keeps an applied copy on disk from these, sends snapshots to other nodes, and compares digests
//! between them. An image whose digest differs from the recorded one is refused.

use super::{State, elections};
use crate::change_tracker::Tracked;
use crate::changes::{Changes, RowCounts, TakenChanges};
use crate::clock::Clock;
use crate::desk::Desk;
use crate::digest::Hasher;
use crate::history::History;
use crate::image::{Image, StateSnapshot, WrongDigest};
use crate::keyspace::Keyspace;
use crate::{Digest, Extent, Scripts, TermClock};

// Digest and image.
impl State {
    /// Returns the digest of every field that has a meaning.
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("state");
        hasher.u64(self.clock.epoch.get().into()).u64(self.clock.serial.0).u64(self.clock.now.as_ns());
        self.keys.feed(&mut hasher);
        self.scripts.feed(&mut hasher);
        self.lease_states.feed(&mut hasher);
        hasher.u64(self.outcomes.len() as u64).u128(self.outcomes.sum().get());
        self.members.feed(&mut hasher);
        self.tenures.feed(&mut hasher);
        self.checkpoint.feed(&mut hasher);
        self.history.feed(&mut hasher, self.clock.level);
        self.desk.feed(&mut hasher);
        self.access.feed(&mut hasher);
        self.reliability.feed(&mut hasher);
        self.elections.feed(&mut hasher);

        // Older builds compute the same digest until the level is raised.
        if self.clock.level.is_recorded() {
            hasher.bytes(b"level").u64(self.clock.level.0.into());
        }
        if let Some(TermClock { term, wall_zero }) = self.clock.term_clock {
            hasher.bytes(b"term clock").u64(term).i64(wall_zero.as_ns());
        }
        Digest(hasher.finish())
    }

    pub fn image(&self) -> Image {
        self.freeze().image()
    }

    /// Returns the parts from which an image can be made on another thread. Takes as long as copying the
    /// keys, about 10 ms at their limit. Orders, tombstones and outcomes are shared.
    pub fn freeze(&self) -> StateSnapshot {
        let mut image = Image {
            keys: self.keys.iter().map(|(key, entry)| (key.clone(), entry.clone())).collect(),
            tenures: self.tenures.iter().cloned().collect(),
            sealed: self.history.sealed.clone(),
            tail: self.history.tail.clone(),
            scripts: self.scripts.iter().collect(),
            lease_states: self.lease_states.iter().map(|(key, value)| (key.clone(), value.clone())).collect(),
            access: (*self.access).clone(),
            reliability: (*self.reliability).clone(),
            elections: (*self.elections).clone(),
            ..self.image_without_rows()
        };
        let tombstones = self.desk.freeze(&mut image);
        StateSnapshot { image, outcomes: self.outcomes.snapshot(), tombstones }
    }

    /// Returns an image with only the parts of the state that are no tables.
    fn image_without_rows(&self) -> Image {
        Image {
            epoch: self.clock.epoch,
            level: self.clock.level,
            serial: self.clock.serial,
            now: self.clock.now,
            term_clock: self.clock.term_clock,
            traces: self.keys.traces().cloned(),
            scripts_flushed: self.scripts.flushed(),
            members: self.members.clone(),
            checkpoint: self.checkpoint.clone(),
            chain: self.history.chain,
            ..Image::default()
        }
    }

    /// Restores the state of an image, and verifies it against the digest that was recorded with it.
    pub fn from_image(mut image: Image, recorded: Digest) -> Result<Self, WrongDigest> {
        let Image { epoch, level, serial, now, term_clock, .. } = image;
        let mut state = Self {
            clock: Clock { epoch, level, serial, now, term_clock },
            desk: Desk::restored(&mut image),
            keys: Keyspace::restored(image.keys, image.traces),
            scripts: Scripts::restored(image.scripts, image.scripts_flushed),
            members: image.members,
            tenures: image.tenures.into_iter().collect(),
            checkpoint: image.checkpoint,
            history: History::restored(image.sealed, image.tail, image.chain),
            access: Tracked::new(image.access),
            reliability: Tracked::new(image.reliability),
            elections: Tracked::new(image.elections),
            ..Self::default()
        };

        // Rows are inserted one by one, which rebuilds the indexes and sums that an image lacks.
        for (key, value) in image.lease_states {
            state.lease_states.insert(key, value);
        }
        elections::reserve_keys(&mut state);

        // In the order in which they were made, so that outcomes that expire together are stored together.
        let mut outcomes = image.outcomes;
        outcomes.sort_unstable_by_key(|(_, outcome)| outcome.made.serial);
        for (id, outcome) in outcomes {
            state.outcomes.insert(id, outcome);
        }

        match state.digest() {
            computed if computed == recorded => Ok(state),
            computed => Err(WrongDigest { recorded, computed }),
        }
    }
}

// Changes, for the applied copy on disk.
impl State {
    /// Begins to track which rows change. `everything`: the copy is empty, so every row counts as changed.
    pub fn track_changes(&mut self, everything: bool) {
        self.keys.track_changes(everything);
        self.outcomes.touched.track(everything);
        self.tenures.touched.track(everything);
        self.history.sealed_touched.track(everything);
        self.history.tail_touched.track(everything);
        self.scripts.touched.track(everything);
        self.lease_states.touched.track(everything);
        self.desk.track_changes(everything);
        self.access.track(everything);
        self.reliability.track(everything);
        self.elections.track(everything);
    }

    /// Returns the size of what [`State::take_changes`] would return.
    pub fn extent(&self) -> Extent {
        let mut extent = Extent::default();
        self.keys.add_to(&mut extent);
        self.outcomes.touched.add_to(&mut extent);
        self.tenures.touched.add_to(&mut extent);
        self.history.sealed_touched.add_to(&mut extent);
        self.history.tail_touched.add_to(&mut extent);
        self.scripts.touched.add_to(&mut extent);
        self.lease_states.touched.add_to(&mut extent);
        self.desk.add_to(&mut extent);
        self.access.add_to(&mut extent);
        self.reliability.add_to(&mut extent);
        self.elections.add_to(&mut extent);
        extent
    }

    /// Returns the rows that changed since the last call, or everything if there were too many to track.
    pub fn take_changes(&mut self) -> TakenChanges {
        if self.extent().everything {
            // The full copy has every row, so tracking begins anew with none changed.
            self.track_changes(false);
            return TakenChanges::Everything(Box::new(self.freeze()));
        }

        // The trackers know only the names of the changed rows, so the rows are read now.
        let single = self.image_without_rows();
        let Self { keys, outcomes, tenures, history, scripts, lease_states, .. } = self;
        let mut changes = Changes {
            keys: keys.take_changes(),
            outcomes: outcomes.touched.take().with_rows(|id| outcomes.get(*id).cloned()),
            tenures: tenures.touched.take().with_rows(|term| tenures.get(*term).cloned()),
            sealed: history.sealed_touched.take().with_rows(|number| history.sealed_file(*number).copied()),
            audits: history.tail_touched.take().with_rows(|serial| history.get(*serial).cloned()),
            scripts: scripts.touched.take().with_rows(|sha| scripts.get(sha)),
            lease_states: lease_states.touched.take().with_rows(|key| lease_states.get(key).cloned()),
            access: self.access.take().cloned(),
            reliability: self.reliability.take().cloned(),
            elections: self.elections.take().cloned(),
            counts: RowCounts {
                keys: keys.len(),
                outcomes: outcomes.len(),
                tenures: tenures.len(),
                sealed: history.sealed.len(),
                audits: history.tail.len(),
                scripts: scripts.len(),
                lease_states: lease_states.len(),
                ..RowCounts::default()
            },
            single,
            ..Changes::default()
        };
        self.desk.take_changes(&mut changes);
        TakenChanges::Rows(Box::new(changes))
    }
}
