//! The view: the strategy's orders in memory, all open ones and those that were closed last. It is a cache of
//! the log.
//!
//! The view notes the version that the bot's events have reached, and publishes the difference to the newest
//! one.
//!
//! An order is *visible* to the bot from its `NEW` on. Until then it has no events and is in no list of the
//! view, because the bot may still get an error for it. The legs of a list become visible together, and have
//! no events while one of them is missing here. A stop of the cluster becomes visible with its first fill.
//!
//! A *key* is the idempotency key that the port makes of a chosen name.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::dialect::OrderEvents;
use crate::events::Events;
use crate::group::Group;
use crate::limits::CLOSED_KEPT_MAX;
use crate::name::Name;
use crate::order::{Order, Origin, Stage};
use crate::resizes::{Admitted, Resizes};
use crate::terms::Terms;

pub(crate) struct View {
    orders: Mutex<Orders>,
    /// Signals each new version of any order.
    changed: watch::Sender<()>,
    pub(crate) events: Events,
    order_events: OrderEvents,
}

#[derive(Default)]
struct Orders {
    by_id: BTreeMap<u64, Entry>,
    /// Pairs of name and order id. A bot may use a name again after the order has closed.
    by_name: BTreeSet<(Name, u64)>,
    /// The keys of the orders that do not become visible by themselves, because their placements choose the
    /// moment.
    deferred: HashSet<String>,
    resizes: Resizes,
    /// The ids of the closed orders, in the order of their closing.
    closed: VecDeque<u64>,
    /// An order up to this id that is not here was placed before the port started, or was evicted: it is not
    /// new to the bot. `None` while the port starts.
    past_id: Option<u64>,
    /// Every order that has changed after this time is here.
    complete_after_ms: i64,
}

/// The newest version of an order, and what only this port knows about it.
struct Entry {
    order: Arc<Order>,
    /// The version that the bot's events have reached. `None` while the order is not visible.
    shown: Option<Arc<Order>>,
    /// The terms of the request, which differ for a market order by quote quantity.
    requested: Terms,
    /// Whether the order came through this port, and its answer has not reached the bot.
    is_undelivered: bool,
    /// The bot's id of its cancel.
    cancel_id: Option<String>,
}

impl View {
    pub(crate) fn new(order_events: OrderEvents) -> Self {
        Self {
            orders: Mutex::default(),
            changed: watch::Sender::default(),
            events: Events::default(),
            order_events,
        }
    }

    /// Marks the end of the port's start: orders with an id above this sequence number are new to the bot.
    pub(crate) fn begin(&self, serial: u64, now_ms: i64) {
        let mut orders = self.orders.lock();
        orders.past_id = Some(serial);
        orders.complete_after_ms = now_ms;
    }

    /// Stores a version of an order and publishes its changes, unless that version or a newer one is known.
    pub(crate) fn apply(&self, order: Order) {
        let mut orders = self.orders.lock();
        match orders.resizes.admit(order) {
            Admitted::Nothing => {}
            Admitted::Version(order) => self.apply_version(&mut orders, order, None),
            Admitted::Successor { order, replaced } => self.apply_version(&mut orders, order, Some(replaced)),
        }
    }

    /// Does the same for a version that the bot may see. It takes the place of the `replaced` order.
    fn apply_version(&self, orders: &mut Orders, mut order: Order, replaced: Option<u64>) {
        if orders.by_id.get(&order.id).is_some_and(|entry| entry.order.serial >= order.serial) {
            return;
        }

        orders.join_adopted_legs(&mut order);
        let order = Arc::new(order);
        let previous = orders.store(order.clone());
        if let Some(replaced) = replaced {
            orders.take_over(replaced, order.id);
        }
        self.publish_if_placed(orders, order.id);

        let was_closed = previous.is_some_and(|previous| previous.stage.is_closed());
        if order.stage.is_closed() && !was_closed {
            orders.closed.push_back(order.id);
            orders.evict();
        }

        self.changed.send_replace(());
    }

    /// Publishes the changes of an order's group if it is visible, or if the exchange has shown it and it is
    /// not deferred.
    fn publish_if_placed(&self, orders: &mut Orders, id: u64) {
        let Some(group) = orders.group(id) else { return };
        let is_placed = group.orders().iter().any(|order| order.stage.is_placed());
        let is_deferred = orders.deferred.contains(&group.first().key) || group.first().is_idle_stand_in();

        if orders.is_visible(&group) || (is_placed && !is_deferred) {
            self.publish(orders, &group);
        }
    }

    /// Makes a group visible, and publishes the events that the bot lacks of it.
    fn publish(&self, orders: &mut Orders, group: &Group) {
        // The newest versions become the shown ones. The events lead to them from those that were shown
        // before.
        let mut shown = Vec::new();
        orders.update(group, |entry| shown.push(entry.shown.replace(entry.order.clone())));

        if self.events.are_wanted() {
            let cancel_id = orders.by_id[&group.first().id].cancel_id.as_deref();
            for event in (self.order_events)(group, &shown, cancel_id) {
                self.events.publish(|| event);
            }
        }
    }

    /// Keeps the order with this key invisible until [`Self::reveal`] or [`Self::end_deferral`].
    pub(crate) fn defer(&self, key: &str) {
        self.orders.lock().deferred.insert(key.to_owned());
    }

    /// Lets the order with this key become visible by itself again, at once if the exchange has shown it.
    pub(crate) fn end_deferral(&self, name: &Name, key: &str) {
        let mut orders = self.orders.lock();
        if orders.deferred.remove(key)
            && let Some(order) = orders.by_key(name, key)
        {
            self.publish_if_placed(&mut orders, order.id);
        }
    }

    /// Makes the group of an order visible if it is at the exchange, or may be. Returns it if it is visible.
    ///
    /// Until [`Self::note_delivered`] its names then stay in use: a request that repeats `requested` gets
    /// this group, not a second one.
    pub(crate) fn reveal(&self, id: u64, requested: Vec<Terms>) -> Option<Group> {
        let mut orders = self.orders.lock();
        let group = orders.group(id)?;
        let stage = group.first().stage;
        // `Sent` means authorised and not yet shown by the exchange. Any other order that is not placed gets
        // an error instead.
        if !orders.is_visible(&group) && stage != Stage::Sent && !stage.is_placed() {
            return None;
        }
        self.publish(&mut orders, &group);

        let mut requested = requested.into_iter();
        orders.update(&group, |entry| {
            entry.requested = requested.next().expect("a request has terms for each order");
            entry.is_undelivered = true;
        });
        Some(group)
    }

    /// Notes that the bot has the answer to the placement of a group.
    pub(crate) fn note_delivered(&self, group: &Group) {
        self.orders.lock().update(group, |entry| entry.is_undelivered = false);
    }

    /// Returns whether the order came through this port, and its answer has not reached the bot.
    pub(crate) fn is_undelivered(&self, id: u64) -> bool {
        self.orders.lock().by_id.get(&id).is_some_and(|entry| entry.is_undelivered)
    }

    /// Notes the bot's id of the cancel of an order's group, for the events.
    pub(crate) fn note_cancel(&self, id: u64, cancel_id: &str) {
        let mut orders = self.orders.lock();
        if let Some(group) = orders.group(id) {
            orders.update(&group, |entry| entry.cancel_id = Some(cancel_id.to_owned()));
        }
    }

    /// Returns an order, visible or not.
    pub(crate) fn get(&self, id: u64) -> Option<Arc<Order>> {
        self.orders.lock().get(id)
    }

    /// Returns the orders that a bot can mean by an id, visible or not: the one with that id in the log, and
    /// those of which it is a former id.
    pub(crate) fn with_id(&self, id: u64) -> Vec<Arc<Order>> {
        let orders = self.orders.lock();
        let former = orders.with_name(&Name::Former(id)).map(|entry| entry.order.clone());
        former.chain(orders.get(id)).collect()
    }

    /// Returns the group of an order, visible or not, if all of it is here.
    pub(crate) fn group(&self, id: u64) -> Option<Group> {
        self.orders.lock().group(id)
    }

    /// Returns the newest visible order with a name.
    pub(crate) fn newest(&self, name: &Name) -> Option<Arc<Order>> {
        Some(self.orders.lock().newest(name)?.order.clone())
    }

    /// Returns the group that uses a name, with the terms that were requested for it. An order or a list uses
    /// its name while it is open, and while the bot lacks its answer.
    pub(crate) fn user_of(&self, name: &Name) -> Option<(Group, Vec<Terms>)> {
        let orders = self.orders.lock();
        let entry = orders.newest(name)?;
        let group = orders.group(entry.order.id)?;

        let is_closed = match name {
            Name::Order { .. } | Name::Stop(_) | Name::Former(_) => entry.order.stage.is_closed(),
            Name::List(_) => group.is_closed(),
        };
        if is_closed && !entry.is_undelivered {
            return None;
        }

        let requested =
            group.orders().iter().map(|order| orders.by_id[&order.id].requested.clone()).collect();
        Some((group, requested))
    }

    /// Returns the newest order with this name and key, visible or not.
    pub(crate) fn by_key(&self, name: &Name, key: &str) -> Option<Arc<Order>> {
        self.orders.lock().by_key(name, key)
    }

    /// Returns the visible orders of one symbol or of all, by ascending id.
    pub(crate) fn list(&self, symbol: Option<&str>, is_wanted: impl Fn(&Order) -> bool) -> Vec<Arc<Order>> {
        let orders = self.orders.lock();
        let wanted =
            orders.by_id.values().filter(|entry| is_wanted(&entry.order) && entry.is_shown_in(symbol));
        wanted.map(|entry| entry.order.clone()).collect()
    }

    /// Returns the orders that are not closed, visible or not.
    pub(crate) fn unclosed(&self) -> Vec<Arc<Order>> {
        let orders = self.orders.lock();
        let all = orders.by_id.values().map(|entry| &entry.order);
        all.filter(|order| !order.stage.is_closed()).cloned().collect()
    }

    /// Returns the ids of the wanted orders of a symbol that are authorised and not closed, also those that
    /// are not visible yet, group by group.
    pub(crate) fn open_ids(&self, symbol: &str, is_wanted: impl Fn(&Order) -> bool) -> Vec<Vec<u64>> {
        let mut groups: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for Entry { order, .. } in self.orders.lock().by_id.values() {
            if matches!(order.stage, Stage::Sent | Stage::Open)
                && order.terms.symbol == symbol
                && !order.is_idle_stand_in()
                && is_wanted(order)
            {
                groups.entry(order.group_id()).or_default().push(order.id);
            }
        }
        groups.into_values().collect()
    }

    /// Returns the ids of the legs that are missing here, although the other leg is not.
    pub(crate) fn missing_legs(&self) -> Vec<u64> {
        let orders = self.orders.lock();
        let legs = orders.by_id.values().filter_map(|entry| entry.order.leg.as_ref());
        legs.map(|leg| leg.other_id).filter(|id| !orders.by_id.contains_key(id)).collect()
    }

    /// Returns the time after which the view has every order that has changed.
    pub(crate) fn complete_after_ms(&self) -> i64 {
        self.orders.lock().complete_after_ms
    }

    /// Waits until the group of an order is in the view and meets a condition.
    pub(crate) async fn wait_for(&self, id: u64, is_met: impl Fn(&Group) -> bool) {
        let mut changed = self.changed.subscribe();
        while !self.group(id).is_some_and(|group| is_met(&group)) {
            changed.changed().await.expect("the view has the sender");
        }
    }
}

impl Entry {
    /// Returns whether the order is visible, and of this symbol if there is one.
    fn is_shown_in(&self, symbol: Option<&str>) -> bool {
        self.shown.is_some() && symbol.is_none_or(|symbol| symbol == self.order.terms.symbol)
    }
}

impl Orders {
    /// Makes a version the newest of its order, and returns the previous one.
    fn store(&mut self, order: Arc<Order>) -> Option<Arc<Order>> {
        let Some(entry) = self.by_id.get_mut(&order.id) else {
            self.insert(order);
            return None;
        };
        let previous = std::mem::replace(&mut entry.order, order.clone());

        // An adoption gives an order other names.
        if order.origin == Origin::Adopted {
            for name in previous.names() {
                self.by_name.remove(&(name, order.id));
            }
            self.by_name.extend(order.names().into_iter().map(|name| (name, order.id)));
        }
        Some(previous)
    }

    /// Drops a stop for its resized successor, whose events go on from the version that the bot has seen.
    fn take_over(&mut self, replaced: u64, successor: u64) {
        let Some(old) = self.by_id.remove(&replaced) else { return };
        for name in old.order.names() {
            self.by_name.remove(&(name, replaced));
        }
        if let Some(entry) = self.by_id.get_mut(&successor) {
            entry.shown = old.shown.or(entry.shown.take());
        }
    }

    /// Ties a leg of an adopted OCO list and the other leg to each other, if that is here.
    fn join_adopted_legs(&mut self, order: &mut Order) {
        let Some(list_id) = order.known_list_id.filter(|_| order.origin == Origin::Adopted) else { return };
        let found =
            self.with_name(&Name::Former(list_id)).find(|entry| order.leg_beside(&entry.order).is_some());
        let Some(mut other) = found.map(|entry| Order::clone(&entry.order)) else { return };

        order.leg = order.leg_beside(&other);
        other.leg = other.leg_beside(order);
        self.store(Arc::new(other));
    }

    /// Adds an order that the view does not have yet.
    fn insert(&mut self, order: Arc<Order>) {
        // Loading an order of the past is no change, and has no events. An earlier holder's port may have
        // shown an order with an unknown outcome as `NEW`, so that one is visible too.
        let is_past = self.past_id.is_none_or(|past_id| order.group_id() <= past_id);
        let is_hidden =
            order.is_idle_stand_in() || matches!(order.stage, Stage::Held | Stage::Denied | Stage::Rejected);
        let was_shown = is_past && !is_hidden;

        self.by_name.extend(order.names().into_iter().map(|name| (name, order.id)));
        let entry = Entry {
            shown: was_shown.then(|| order.clone()),
            requested: order.terms.as_requested(),
            is_undelivered: false,
            cancel_id: None,
            order,
        };
        self.by_id.insert(entry.order.id, entry);
    }

    fn get(&self, id: u64) -> Option<Arc<Order>> {
        Some(self.by_id.get(&id)?.order.clone())
    }

    fn group(&self, id: u64) -> Option<Group> {
        Group::of_order(&self.by_id.get(&id)?.order, |other_id| self.get(other_id))
    }

    fn is_visible(&self, group: &Group) -> bool {
        group.orders().iter().any(|order| self.by_id[&order.id].shown.is_some())
    }

    /// Calls `change` with each entry of a group, in the group's order.
    fn update(&mut self, group: &Group, mut change: impl FnMut(&mut Entry)) {
        for order in group.orders() {
            if let Some(entry) = self.by_id.get_mut(&order.id) {
                change(entry);
            }
        }
    }

    /// Returns the newest visible order with a name.
    fn newest(&self, name: &Name) -> Option<&Entry> {
        self.with_name(name).find(|entry| entry.shown.is_some())
    }

    fn by_key(&self, name: &Name, key: &str) -> Option<Arc<Order>> {
        Some(self.with_name(name).find(|entry| entry.order.key == key)?.order.clone())
    }

    /// Returns the orders with a name, the newest first.
    fn with_name(&self, name: &Name) -> impl Iterator<Item = &Entry> + use<'_> {
        let ids = self.by_name.range((name.clone(), 0)..=(name.clone(), u64::MAX));
        ids.rev().map(|(_, id)| &self.by_id[id])
    }

    /// Removes the orders that were closed first, until at most [`CLOSED_KEPT_MAX`] closed ones are left.
    fn evict(&mut self) {
        while self.closed.len() > CLOSED_KEPT_MAX
            && let Some(id) = self.closed.pop_front()
        {
            let Some(order) = self.get(id) else { continue };
            let other_leg = order.leg.as_ref().and_then(|leg| self.get(leg.other_id));
            let evicted: Vec<Arc<Order>> = [order].into_iter().chain(other_leg).collect();

            // A list stays until both legs are closed. An order that the exchange has shown after its absence
            // was proven is open again.
            if evicted.iter().all(|order| order.stage.is_closed()) {
                for order in &evicted {
                    self.remove(order);
                }
            }
        }
    }

    /// Evicts a closed order. From then on the view is complete only for later changes.
    fn remove(&mut self, order: &Order) {
        self.by_id.remove(&order.id);
        for name in order.names() {
            self.by_name.remove(&(name, order.id));
        }

        // If a query loads the order again, it must not be published as new.
        self.past_id = self.past_id.map(|past_id| past_id.max(order.id));
        self.complete_after_ms = self.complete_after_ms.max(order.updated_ms);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tenure_client::v1::{self, OrderStatus, OrderType, Side};

    use super::*;
    use crate::events::Subscription;
    use crate::spot::DIALECT;

    /// Returns version `serial` of an order of three units, with a fill of one unit for each trade id.
    fn version(id: u64, serial: u64, status: OrderStatus, trades: &[u64]) -> v1::Order {
        let fill = |trade: &u64| v1::Fill {
            trade_id: trade.to_string(),
            quantity: "1".into(),
            price: "10".into(),
            ..v1::Fill::default()
        };

        v1::Order {
            order_id: id,
            serial,
            key: "1800000000000-mine".into(),
            quantity: "3".into(),
            status: status.into(),
            fills: trades.iter().map(fill).collect(),
            filled_quantity: trades.len().to_string(),
            ..v1::Order::default()
        }
    }

    /// Returns a version of a leg of the list 7. Its stop leg is order 7, and its target leg order 8.
    fn leg(id: u64, serial: u64, status: OrderStatus, trades: &[u64]) -> v1::Order {
        v1::Order {
            key: format!("1800000000000-leg{id}"),
            stop_price: (id == 7).then(|| "9".into()),
            list_id: Some(7),
            list_name: Some("list".into()),
            // Each of 7 and 8 names the other.
            other_leg_id: Some(15 - id),
            ..version(id, serial, status, trades)
        }
    }

    /// Returns a version of an open order that is adopted. Its former id is its id plus 900.
    fn adopted(id: u64, serial: u64) -> v1::Order {
        v1::Order {
            flags: vec!["external".into(), "adopted".into()],
            former_order_id: Some((id + 900).to_string()),
            external_client_order_id: Some(format!("old{id}")),
            ..version(id, serial, OrderStatus::Open, &[])
        }
    }

    fn apply(view: &View, order: &v1::Order) {
        view.apply(Order::from_api(order.clone()).unwrap());
    }

    /// Takes the queued events. One of an order is execution type, status and executed quantity; one of a
    /// list is its status.
    fn take(subscription: &mut Subscription<'_>) -> Vec<String> {
        let next = || {
            let event: serde_json::Value =
                serde_json::from_str(&subscription.peek().now_or_never()?).unwrap();
            subscription.advance();
            if event["e"] == "listStatus" {
                return event["l"].as_str().map(str::to_owned);
            }
            let [execution, status, executed] = ["x", "X", "z"].map(|field| event[field].as_str().unwrap());
            Some(format!("{execution} {status} {}", &executed[..1]))
        };
        std::iter::from_fn(next).collect()
    }

    /// Returns the Spot events for these versions. `before` is loaded while the port starts, at sequence
    /// number 5, and `after` arrives later.
    fn events(before: &[v1::Order], after: &[v1::Order]) -> Vec<String> {
        let view = View::new(DIALECT.order_events);
        let mut subscription = view.events.subscribe();
        before.iter().for_each(|order| apply(&view, order));
        view.begin(5, 0);
        after.iter().for_each(|order| apply(&view, order));
        take(&mut subscription)
    }

    fn stop_version(id: u64, serial: u64, status: OrderStatus, trades: &[u64]) -> v1::Order {
        v1::Order { stop_price: Some("9".into()), ..version(id, serial, status, trades) }
    }

    #[test]
    fn stand_in_is_hidden_until_it_trades() {
        let stand_in = |serial, status, trades| v1::Order {
            flags: vec!["closing".into()],
            ..stop_version(6, serial, status, trades)
        };
        let open = stand_in(6, OrderStatus::Open, &[]);

        let view = View::new(DIALECT.order_events);
        apply(&view, &open);
        assert!(view.list(None, |_| true).is_empty() && view.open_ids("", |_| true).is_empty());
        assert_eq!(view.unclosed().len(), 1);

        assert_eq!(events(&[], &[open.clone(), stand_in(7, OrderStatus::Canceled, &[])]), [""; 0]);
        // The second event is the trigger.
        assert_eq!(
            events(&[], &[open, stand_in(7, OrderStatus::PartiallyFilled, &[1])]),
            ["NEW NEW 0", "NEW NEW 0", "TRADE PARTIALLY_FILLED 1"]
        );
    }

    /// Returns a version of the stop 9, which takes the place of the stop 3.
    fn successor(serial: u64, status: OrderStatus, trades: &[u64]) -> v1::Order {
        v1::Order {
            quantity: "2".into(),
            flags: vec!["closing".into()],
            replaced_id: Some(3),
            former_order_id: Some("3".into()),
            ..stop_version(9, serial, status, trades)
        }
    }

    /// Returns the stop 3, and the changes of its replacement up to its cancel.
    fn resize() -> (v1::Order, [v1::Order; 2]) {
        let canceled = stop_version(3, 10, OrderStatus::Canceled, &[]);
        (stop_version(3, 4, OrderStatus::Open, &[]), [successor(9, OrderStatus::Submitting, &[]), canceled])
    }

    #[test]
    fn resized_stop_stays_one_order() {
        let (stop, begun) = resize();
        let view = View::new(DIALECT.order_events);
        let mut subscription = view.events.subscribe();
        apply(&view, &stop);
        view.begin(5, 0);

        let shown = || {
            Vec::from_iter(
                view.list(None, |_| true)
                    .iter()
                    .map(|it| (it.known_id, it.status(), it.terms.quantity.to_string())),
            )
        };
        begun.iter().for_each(|order| apply(&view, order));
        assert_eq!(shown(), [(3, "NEW", "3".to_owned())]);
        apply(&view, &successor(11, OrderStatus::Open, &[]));
        assert_eq!(shown(), [(3, "NEW", "2".to_owned())]);
        assert_eq!(take(&mut subscription), [""; 0]);

        apply(&view, &successor(12, OrderStatus::Filled, &[1, 2]));
        assert_eq!(take(&mut subscription), ["NEW NEW 0", "TRADE PARTIALLY_FILLED 1", "TRADE FILLED 2"]);
    }

    #[test]
    fn failed_resize_shows_the_cancel() {
        let (stop, begun) = resize();
        let after = [&begun[..], &[successor(11, OrderStatus::Rejected, &[])]].concat();
        assert_eq!(events(&[stop], &after), ["CANCELED CANCELED 0"]);
    }

    /// The filled stop leg alone gives no event. With its target leg the whole history follows in Binance's
    /// order: both legs are new, the target expires, and the stop triggers (`NEW` again) and trades.
    #[test]
    fn list_waits_for_both_legs() {
        let stop = leg(7, 9, OrderStatus::Filled, &[1, 2, 3]);
        assert_eq!(events(&[], std::slice::from_ref(&stop)), [""; 0]);

        let expected = [
            "EXEC_STARTED",
            "NEW NEW 0",
            "NEW NEW 0",
            "EXPIRED EXPIRED 0",
            "NEW NEW 0",
            "TRADE PARTIALLY_FILLED 1",
            "TRADE PARTIALLY_FILLED 2",
            "TRADE FILLED 3",
            "ALL_DONE",
        ];
        assert_eq!(events(&[], &[stop, leg(8, 9, OrderStatus::Expired, &[])]), expected);
    }

    /// The port starts with one closed leg and one open leg. Only the end of the second ends the list.
    #[test]
    fn list_is_done_with_last_leg() {
        let before = [leg(7, 9, OrderStatus::Expired, &[]), leg(8, 9, OrderStatus::PartiallyFilled, &[1])];
        assert_eq!(events(&before, &[]), [""; 0]);
        assert_eq!(
            events(&before, &[leg(8, 10, OrderStatus::Canceled, &[1])]),
            ["CANCELED CANCELED 1", "ALL_DONE"]
        );
    }

    #[test]
    fn deferred_order_waits_for_its_placement() {
        let view = View::new(DIALECT.order_events);
        let mut subscription = view.events.subscribe();
        let order = version(7, 7, OrderStatus::Open, &[]);
        view.begin(5, 0);
        view.defer(&order.key);

        apply(&view, &order);
        assert_eq!(take(&mut subscription), [""; 0]);
        view.end_deferral(&Name::order("", "mine"), &order.key);
        assert_eq!(take(&mut subscription), ["NEW NEW 0"]);
    }

    /// Enough orders close to evict the expired leg. It must stay while the other leg is open, and both must
    /// go after that has closed.
    #[test]
    fn open_list_keeps_closed_leg() {
        let view = View::new(DIALECT.order_events);
        let close_many = |from| {
            for id in (from..).take(CLOSED_KEPT_MAX) {
                apply(&view, &version(id, id, OrderStatus::Canceled, &[]));
            }
        };
        apply(&view, &leg(7, 9, OrderStatus::Expired, &[]));
        apply(&view, &leg(8, 9, OrderStatus::PartiallyFilled, &[1]));
        close_many(100_000);
        assert!(view.user_of(&Name::List("list".into())).is_some());

        apply(&view, &leg(8, 10, OrderStatus::Canceled, &[1]));
        close_many(200_000);
        assert_eq!(view.orders.lock().by_name.len(), CLOSED_KEPT_MAX);
    }

    /// The first version that the port sees is filled already, with its trades out of order. An older version
    /// and a repeated one add nothing.
    #[test]
    fn merged_changes_become_single_events() {
        let filled = version(7, 9, OrderStatus::Filled, &[10, 9, 11]);
        let stale = version(7, 8, OrderStatus::Open, &[]);
        let expected =
            ["NEW NEW 0", "TRADE PARTIALLY_FILLED 1", "TRADE PARTIALLY_FILLED 2", "TRADE FILLED 3"];
        assert_eq!(events(&[], &[filled.clone(), stale, filled]), expected);
    }

    /// The cancel is reported before a fill that preceded it. The bot must get the fill first.
    #[test]
    fn order_closes_after_its_last_fill() {
        let early =
            v1::Order { flags: vec!["fills_pending".into()], ..version(7, 8, OrderStatus::Canceled, &[]) };
        let early = v1::Order { filled_quantity: "1".into(), ..early };
        let expected = ["NEW NEW 0", "TRADE PARTIALLY_FILLED 1", "CANCELED CANCELED 1"];
        assert_eq!(events(&[], &[early, version(7, 9, OrderStatus::Canceled, &[1])]), expected);
    }

    #[test]
    fn adoption_renames_an_order() {
        let view = View::new(DIALECT.order_events);
        let has_name = |client_id: &str| view.newest(&Name::order("", client_id)).is_some();

        apply(&view, &v1::Order { flags: vec!["external".into()], ..version(7, 7, OrderStatus::Open, &[]) });
        assert_eq!((has_name("external-7"), has_name("old7"), view.with_id(907).len()), (true, false, 0));

        apply(&view, &adopted(7, 8));
        assert_eq!((has_name("external-7"), has_name("old7"), view.with_id(907).len()), (false, true, 1));
    }

    /// The exchange's list 40 has an entry (6), a target (7) and a stop (8). Only the last two cancel each
    /// other, also after a further version of one of them.
    #[test]
    fn adopted_legs_become_a_list() {
        let view = View::new(DIALECT.order_events);
        let leg = |id, serial, side: Side, kind: OrderType| v1::Order {
            venue_list_id: Some("40".into()),
            side: side.into(),
            r#type: kind.into(),
            ..adopted(id, serial)
        };
        apply(&view, &leg(6, 9, Side::Buy, OrderType::Limit));
        apply(&view, &leg(7, 9, Side::Sell, OrderType::LimitMaker));
        apply(&view, &leg(8, 9, Side::Sell, OrderType::StopLoss));
        apply(&view, &leg(7, 10, Side::Sell, OrderType::LimitMaker));

        assert_eq!([6, 7, 8].map(|id| view.group(id).unwrap().open_ids()), [vec![6], vec![8, 7], vec![8, 7]]);
    }

    #[test]
    fn refused_order_has_no_events() {
        let versions =
            [version(7, 7, OrderStatus::Submitting, &[]), version(7, 8, OrderStatus::Rejected, &[])];
        assert_eq!(events(&[], &versions), [""; 0]);
    }

    /// An earlier port may have shown the order as `NEW`. So the proof that it was never placed must reach
    /// the bot as an expiry.
    #[test]
    fn unknown_order_of_predecessor_expires() {
        let unknown = version(3, 3, OrderStatus::SubmitUnknown, &[]);
        let absent = version(3, 8, OrderStatus::NeverPlaced, &[]);
        assert_eq!(events(&[unknown], &[absent]), ["EXPIRED EXPIRED 0"]);
    }

    /// Order 1 is open, and the closed orders from 2 on fill the limit. One more evicts order 2, the oldest
    /// closed one.
    #[test]
    fn only_closed_orders_are_evicted() {
        let view = View::new(DIALECT.order_events);
        let apply = |id, status| view.apply(Order::from_api(version(id, id, status, &[])).unwrap());
        view.begin(0, 0);
        apply(1, OrderStatus::Open);
        (2..).take(CLOSED_KEPT_MAX).for_each(|id| apply(id, OrderStatus::Canceled));

        assert!(view.get(2).is_some());

        apply(20_000, OrderStatus::Canceled);
        assert_eq!([1, 2, 3].map(|id| view.get(id).is_some()), [true, false, true]);
        assert_eq!(view.newest(&Name::order("", "mine")).map(|order| order.id), Some(20_000));
        assert_eq!(view.orders.lock().by_name.len(), CLOSED_KEPT_MAX + 1);
    }
}
