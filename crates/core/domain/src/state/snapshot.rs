//! Copies of the state: its digest, its snapshot image, and the rows that have changed since the last call.
//!
//! `consensus` keeps an applied copy on disk from these, sends snapshots to other nodes, and compares digests
//! between them. An image whose digest differs from the recorded one is refused.
//!
//! The *digest* is a hash of the whole state, equal on all nodes at one position of the log. An *image* is
//! the state as flat data. A *row* is one entry of a table, such as a key or an order.

use crate::Extent;
use std::collections::BTreeSet;

use super::{State, TradingTouched};
use crate::changes::{Changes, RowCounts, TakenChanges};
use crate::digest::Hasher;
use crate::history::History;
use crate::image::{Configured, Image, StateSnapshot, TradingRecords, WrongDigest};
use crate::orders::tombstone::Tombstones;
use crate::trading::Trading;
use crate::{Digest, Scripts, TermClock};

// Digest and image.
impl State {
    /// Returns the digest of every field that has a meaning.
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("state");
        hasher.u64(self.epoch.get().into()).u64(self.serial.0).u64(self.now.as_ns());
        hasher.u64(self.keys.len() as u64).u128(self.keys.sum().get());

        // A state without traces keeps the digest that it had before they existed.
        if let Some(traces) = &self.keys.traces {
            traces.feed(&mut hasher);
        }

        self.scripts.feed(&mut hasher);
        self.lease_states.feed(&mut hasher);
        hasher.u64(self.outcomes.len() as u64).u128(self.outcomes.sum().get());
        self.members.feed(&mut hasher);
        self.tenures.feed(&mut hasher);
        self.checkpoint.feed(&mut hasher);
        self.history.feed(&mut hasher, self.level);

        // A state without a configuration keeps the digest that it had before trading existed.
        if let Some(tag) = self.tag {
            hasher.bytes(tag.as_str().as_bytes());
        }
        if self.trading != Trading::default() {
            self.trading.feed(&mut hasher);
        }
        self.orders.feed(&mut hasher);
        self.access.feed(&mut hasher);
        self.reliability.feed(&mut hasher);

        // Older builds compute the same digest until the level is raised.
        if self.level.is_recorded() {
            hasher.bytes(b"level").u64(self.level.0.into());
        }
        if let Some(TermClock { term, wall_zero }) = self.term_clock {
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
        let image = Image {
            keys: self.keys.iter().map(|(key, entry)| (key.clone(), entry.clone())).collect(),
            tenures: self.tenures.iter().cloned().collect(),
            sealed: self.history.sealed.clone(),
            tail: self.history.tail.clone(),
            scripts: self.scripts.iter().collect(),
            configured: self.configured(),
            trading: self.trading_records(),
            orders: self.orders.iter().cloned().collect(),
            watermarks: self.orders.tombstones.watermarks.clone(),
            lease_states: self.lease_states.iter().map(|(key, value)| (key.clone(), value.clone())).collect(),
            access: self.access.clone(),
            reliability: self.reliability.clone(),
            ..self.image_without_rows()
        };
        let tombstones = self.orders.tombstones.snapshot();
        StateSnapshot { image, outcomes: self.outcomes.snapshot(), tombstones }
    }

    /// Returns an image with only the parts of the state that are no tables.
    fn image_without_rows(&self) -> Image {
        Image {
            epoch: self.epoch,
            level: self.level,
            serial: self.serial,
            now: self.now,
            term_clock: self.term_clock,
            traces: self.keys.traces.clone(),
            scripts_flushed: self.scripts.flushed(),
            members: self.members.clone(),
            checkpoint: self.checkpoint.clone(),
            chain: self.history.chain,
            ..Image::default()
        }
    }

    /// Returns the trading configuration with the cluster's tag; `None` before the first configuration.
    fn configured(&self) -> Option<Configured> {
        let tag = self.tag?;
        Some(Configured { tag, configuration: self.trading.configuration.clone() })
    }

    /// Returns a copy of the trading records without the configuration.
    fn trading_records(&self) -> TradingRecords {
        // The pattern names every field, so that a new one does not compile until it is copied here.
        let Trading {
            switches,
            reconciled,
            counters,
            breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
            configuration: _,
        } = &self.trading;
        TradingRecords {
            switches: switches.clone(),
            reconciled: reconciled.clone(),
            counters: counters.clone(),
            breakers: breakers.clone(),
            ledgers: ledgers.clone(),
            market_prices: market_prices.clone(),
            profits: profits.clone(),
            balances: balances.clone(),
            futures: futures.clone(),
            incidents: incidents.clone(),
            reserves: reserves.clone(),
            lease_losses: lease_losses.clone(),
            failures: failures.clone(),
            releases: releases.clone(),
            protection: protection.clone(),
            bots: bots.clone(),
            archived: archived.clone(),
        }
    }

    /// Restores the state of an image, and verifies it against the digest that was recorded with it.
    pub fn from_image(image: Image, recorded: Digest) -> Result<Self, WrongDigest> {
        let mut state = Self {
            epoch: image.epoch,
            level: image.level,
            serial: image.serial,
            now: image.now,
            term_clock: image.term_clock,
            scripts: Scripts::restored(image.scripts, image.scripts_flushed),
            members: image.members,
            tenures: image.tenures.into_iter().collect(),
            checkpoint: image.checkpoint,
            history: History::restored(image.sealed, image.tail, image.chain),
            access: image.access,
            reliability: image.reliability,
            ..Self::default()
        };

        // Rows are inserted one by one, which rebuilds the indexes and sums that an image lacks.
        for (key, entry) in image.keys {
            state.keys.insert(key, entry);
        }
        for (key, value) in image.lease_states {
            state.lease_states.insert(key, value);
        }

        if let Some(Configured { tag, configuration }) = image.configured {
            state.tag = Some(tag);
            state.trading.configuration = configuration;
        }
        let TradingRecords {
            switches,
            reconciled,
            counters,
            breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
        } = image.trading;
        let configuration = state.trading.configuration;
        state.trading = Trading {
            configuration,
            switches,
            reconciled,
            counters,
            breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
        };

        for order in image.orders {
            state.restore_order(order);
        }
        state.orders.tombstones = Tombstones::restored(image.tombstones, image.watermarks);

        // The traces come after the keys, or each insertion would count as a change.
        state.keys.traces = image.traces;
        state.name_desk_leases();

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
        self.keys.touched.track(everything);
        self.outcomes.touched.track(everything);
        self.tenures.touched.track(everything);
        self.history.sealed_touched.track(everything);
        self.history.tail_touched.track(everything);
        self.scripts.touched.track(everything);
        self.lease_states.touched.track(everything);
        self.orders.touched.track(everything);
        self.orders.tombstones.touched.track(everything);
        self.orders.tombstones.watermarks_touched.track(everything);
        self.trading_touched =
            TradingTouched { configuration: everything, records: everything, removed_order_bytes_max: 0 };
        self.access_touched = everything;
        // With `everything` the next changes are the whole state, which has these records anyway.
        self.reliability_touched = false;
    }

    /// Returns the size of what [`State::take_changes`] would return.
    pub fn extent(&self) -> Extent {
        let mut extent = Extent::default();
        self.keys.touched.add_to(&mut extent);
        self.outcomes.touched.add_to(&mut extent);
        self.tenures.touched.add_to(&mut extent);
        self.history.sealed_touched.add_to(&mut extent);
        self.history.tail_touched.add_to(&mut extent);
        self.scripts.touched.add_to(&mut extent);
        self.lease_states.touched.add_to(&mut extent);
        self.orders.touched.add_to(&mut extent);
        self.orders.tombstones.touched.add_to(&mut extent);
        self.orders.tombstones.watermarks_touched.add_to(&mut extent);

        let TradingTouched { configuration, records, .. } = self.trading_touched;
        extent.rows += usize::from(configuration) + usize::from(records) + usize::from(self.access_touched);
        extent.rows += usize::from(self.reliability_touched);
        extent
    }

    /// Returns the rows that changed since the last call, or everything if there were too many to track.
    pub fn take_changes(&mut self) -> TakenChanges {
        if self.extent().everything {
            // The full copy has every row, so tracking begins anew with none changed.
            self.track_changes(false);
            return TakenChanges::Everything(Box::new(self.freeze()));
        }

        // These parts are one row each.
        let touched = std::mem::take(&mut self.trading_touched);
        let configured = touched.configuration.then(|| self.configured()).flatten();
        let trading = touched.records.then(|| self.trading_records());
        let access = std::mem::take(&mut self.access_touched).then(|| self.access.clone());
        let reliability = std::mem::take(&mut self.reliability_touched).then(|| self.reliability.clone());
        let single = self.image_without_rows();

        // The trackers know only the names of the changed rows, so the rows are read now.
        let Self { keys, outcomes, tenures, history, scripts, orders, lease_states, .. } = self;
        let sealed = history.sealed_touched.take();
        let watermarks = orders.tombstones.watermarks_touched.take();
        let audits = history.tail_touched.take();
        TakenChanges::Rows(Box::new(Changes {
            everything: false,
            keys: rows(keys.touched.take(), |key| keys.get(key).cloned()),
            outcomes: rows(outcomes.touched.take(), |id| outcomes.get(*id).cloned()),
            tenures: rows(tenures.touched.take(), |term| tenures.get(*term).cloned()),
            sealed: rows(sealed, |number| history.sealed(*number).copied()),
            audits: rows(audits, |serial| history.get(*serial).cloned()),
            scripts: rows(scripts.touched.take(), |sha| scripts.get(sha)),
            configured,
            trading,
            access,
            reliability,
            orders: rows(orders.touched.take(), |id| orders.get(*id).cloned()),
            removed_order_bytes_max: touched.removed_order_bytes_max,
            tombstones: rows(orders.tombstones.touched.take(), |key| orders.tombstones.get(key)),
            watermarks: rows(watermarks, |strategy| orders.tombstones.watermarks.get(strategy).copied()),
            lease_states: rows(lease_states.touched.take(), |key| lease_states.get(key).cloned()),
            counts: RowCounts {
                keys: keys.len(),
                outcomes: outcomes.len(),
                tenures: tenures.len(),
                sealed: history.sealed.len(),
                audits: history.tail.len(),
                scripts: scripts.len(),
                orders: orders.len(),
                tombstones: orders.tombstone_count(),
                watermarks: orders.tombstones.watermarks.len(),
                lease_states: lease_states.len(),
            },
            single,
        }))
    }
}

/// Returns each changed name with its present row; `None` stands for a row that was removed.
fn rows<K, V>(names: BTreeSet<K>, row: impl Fn(&K) -> Option<V>) -> Vec<(K, Option<V>)> {
    names
        .into_iter()
        .map(|name| {
            let row = row(&name);
            (name, row)
        })
        .collect()
}
