//! [`Desk`]: owns the orders and the trading records, lends them to the rules, and copies them for snapshots.

use std::mem::take;
use std::sync::Arc;

use super::{Cluster, Context, DeskMut, DeskView};
use crate::change_tracker::Tracked;
use crate::clock::Clock;
use crate::digest::Hasher;
use crate::image::Configured;
use crate::lease_state::LeaseStates;
use crate::orders::Tag;
use crate::orders::table::Orders;
use crate::orders::tombstone::{Tombstones, TombstonesSnapshot};
use crate::trading::{Configuration, Exposures, Trading};
use crate::{Changes, Extent, Image};

/// The *desk*: the accounts and strategies that an operator has configured, with their orders, books and
/// controls. A name is "in the desk" if the configuration has it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Desk {
    tag: Option<Tag>,
    trading: Tracked<Trading>,
    orders: Orders,
    /// Sums of the orders, and so in no digest and no snapshot.
    exposures: Exposures,
    /// Configuration that the state store has. One is never changed in place, so a change is another `Arc`.
    stored_configuration: Option<Arc<Configuration>>,
}

// Access.
impl Desk {
    pub(crate) fn view<'a>(
        &'a self,
        clock: &'a Clock,
        lease_states: &'a LeaseStates,
        cluster: Cluster<'a>,
    ) -> DeskView<'a> {
        let Self { tag, trading, orders, exposures, .. } = self;
        DeskView { trading, orders, exposures, tag: *tag, clock, lease_states, cluster }
    }

    pub(crate) fn change<'a>(&'a mut self, context: Context<'a>) -> DeskMut<'a> {
        let Self { tag, trading, orders, exposures, .. } = self;
        let Context { at, clock, cluster, lease_states, trail } = context;
        DeskMut {
            trading,
            orders,
            exposures,
            tag,
            at,
            clock,
            cluster,
            lease_states,
            trail,
            entries: Vec::new(),
        }
    }

    pub(crate) fn limit_tombstones_for_test(&mut self, capacity: usize) {
        self.orders.tombstones.test_capacity = Some(capacity);
    }
}

// Digest and image.
impl Desk {
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        // A state without a configuration keeps the digest that it had before trading existed.
        if let Some(tag) = self.tag {
            hasher.bytes(tag.as_str().as_bytes());
        }
        if *self.trading != Trading::default() {
            self.trading.feed(hasher);
        }
        self.orders.feed(hasher);
    }

    /// Copies the desk into an image. Returns the tombstones, which are too many to copy now.
    pub(crate) fn freeze(&self, image: &mut Image) -> TombstonesSnapshot {
        image.configured = self.configured();
        image.trading = self.trading.to_records();
        image.orders = self.orders.iter().cloned().collect();
        image.watermarks = self.orders.tombstones.watermarks.clone();
        self.orders.tombstones.snapshot()
    }

    /// Takes the desk out of an image.
    pub(crate) fn restored(image: &mut Image) -> Self {
        let configured =
            image.configured.take().map(|Configured { tag, configuration }| (tag, configuration));
        let (tag, configuration) = configured.unzip();
        let trading =
            Trading::from_records(configuration.clone().unwrap_or_default(), take(&mut image.trading));
        let mut desk = Self {
            tag,
            trading: Tracked::new(trading),
            stored_configuration: configuration,
            ..Self::default()
        };

        // Inserting the rows rebuilds the indexes and sums. The counters already include their trades.
        for order in take(&mut image.orders) {
            desk.exposures.add_order(&order);
            desk.orders.put(order);
        }
        desk.orders.tombstones =
            Tombstones::restored(take(&mut image.tombstones), take(&mut image.watermarks));
        desk
    }

    /// Returns the configuration with the cluster's tag; `None` before the first configuration.
    fn configured(&self) -> Option<Configured> {
        Some(Configured { tag: self.tag?, configuration: self.trading.configuration.clone() })
    }
}

// Changes, for the state store.
impl Desk {
    pub(crate) fn track_changes(&mut self, everything: bool) {
        self.trading.track(everything);
        self.stored_configuration = (!everything).then(|| self.trading.configuration.clone());
        self.orders.touched.track(everything);
        self.orders.removed_bytes_max = 0;
        self.orders.tombstones.touched.track(everything);
        self.orders.tombstones.watermarks_touched.track(everything);
    }

    pub(crate) fn add_to(&self, extent: &mut Extent) {
        self.trading.add_to(extent);
        extent.rows += usize::from(self.is_reconfigured());
        self.orders.touched.add_to(extent);
        self.orders.tombstones.touched.add_to(extent);
        self.orders.tombstones.watermarks_touched.add_to(extent);
    }

    /// Moves the rows that changed since the last call into `changes`.
    pub(crate) fn take_changes(&mut self, changes: &mut Changes) {
        changes.trading = self.trading.take().map(Trading::to_records);
        if self.is_reconfigured() {
            changes.configured = self.configured();
            self.stored_configuration = Some(self.trading.configuration.clone());
        }

        let orders = &mut self.orders;
        changes.orders = orders.touched.take().with_rows(|id| orders.get(*id).cloned());
        changes.removed_order_bytes_max = take(&mut orders.removed_bytes_max);
        changes.counts.orders = orders.len();

        let tombstones = &mut orders.tombstones;
        changes.tombstones = tombstones.touched.take().with_rows(|key| tombstones.get(key));
        changes.watermarks =
            tombstones.watermarks_touched.take().with_rows(|id| tombstones.watermarks.get(id).copied());
        changes.counts.tombstones = tombstones.len();
        changes.counts.watermarks = tombstones.watermarks.len();
    }

    fn is_reconfigured(&self) -> bool {
        let is_present = |stored| Arc::ptr_eq(stored, &self.trading.configuration);
        self.tag.is_some() && !self.stored_configuration.as_ref().is_some_and(is_present)
    }
}
