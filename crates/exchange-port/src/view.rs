//! The view: the strategy's orders in memory, all open ones and those that were closed last. It is a cache of the log.
//!
//! A *version* is an order as of one sequence number. A watch of the cluster can merge changes, so the view compares each version
//! with the one before, and publishes the difference as Binance would: `NEW`, each fill, then the final status.
//!
//! An order is *visible* to the bot from its `NEW` on. Until then it has no events and is in no list of the view, because the bot may
//! still get an error for it.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::events::Events;
use crate::json::{Execution, report};
use crate::key::random_order_id;
use crate::limits::CLOSED_KEPT_MAX;
use crate::order::{Executed, Order, Stage};
use crate::terms::Terms;

#[derive(Default)]
pub(crate) struct View {
    orders: Mutex<Orders>,
    /// Signals each new version of any order.
    changed: watch::Sender<()>,
    pub(crate) events: Events,
}

#[derive(Default)]
struct Orders {
    by_id: BTreeMap<u64, Entry>,
    /// Pairs of client order id and order id. A bot may use its id again after the order has closed.
    by_client_id: BTreeSet<(String, u64)>,
    /// The ids of the closed orders, in the order of their closing.
    closed: VecDeque<u64>,
    /// An order up to this id that is not here was placed before the port started, or was evicted: it is not new to the bot. `None`
    /// while the port starts.
    past_id: Option<u64>,
    /// Every order that has changed after this time is here.
    complete_after_ms: i64,
}

/// The newest version of an order, and what only this port knows about it.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) order: Arc<Order>,
    pub(crate) is_visible: bool,
    /// The terms of the request, which differ for a market order by quote quantity.
    pub(crate) requested: Terms,
    /// Whether the order came through this port, and its answer has not reached the bot.
    pub(crate) is_undelivered: bool,
    /// The bot's id of its cancel.
    pub(crate) cancel_id: Option<String>,
}

impl View {
    /// Marks the end of the port's start: orders with an id above this sequence number are new to the bot.
    pub(crate) fn begin(&self, serial: u64, now_ms: i64) {
        let mut orders = self.orders.lock();
        orders.past_id = Some(serial);
        orders.complete_after_ms = now_ms;
    }

    /// Stores a version of an order and publishes its changes, unless that version or a newer one is known.
    pub(crate) fn apply(&self, order: Order) {
        let mut orders = self.orders.lock();
        let id = order.id;
        let order = Arc::new(order);
        let is_past = orders.past_id.is_none_or(|past_id| id <= past_id);

        let previous = match orders.by_id.get_mut(&id) {
            Some(entry) if entry.order.serial >= order.serial => return,
            Some(entry) => Some(std::mem::replace(&mut entry.order, order.clone())),
            None => {
                // An earlier holder's port may have shown an order with an unknown outcome as `NEW`, so that one is visible too.
                let was_shown =
                    is_past && !matches!(order.stage, Stage::Held | Stage::Denied | Stage::Rejected);
                orders.insert(Entry {
                    order: order.clone(),
                    is_visible: was_shown,
                    requested: order.terms.clone(),
                    is_undelivered: false,
                    cancel_id: None,
                });
                None
            }
        };

        // Loading an order of the past is no change, and has no events.
        if previous.is_some() || !is_past {
            let entry = orders.by_id.get_mut(&id).expect("it was just stored");
            self.publish_changes(entry, previous.as_deref());
        }

        let was_closed = previous.is_some_and(|previous| previous.stage.is_closed());
        if order.stage.is_closed() && !was_closed {
            orders.closed.push_back(id);
            orders.evict();
        }

        self.changed.send_replace(());
    }

    /// Publishes the events that lead from the previous version of an order to the one in its entry.
    fn publish_changes(&self, entry: &mut Entry, previous: Option<&Order>) {
        let order = entry.order.clone();
        if order.stage.is_placed() {
            self.reveal(entry);
        }
        if !entry.is_visible || !self.events.are_wanted() {
            return;
        }

        let was_closed = previous.is_some_and(|previous| previous.stage.is_closed());
        let previous_fills = previous.iter().flat_map(|previous| &previous.fills);
        let known_trades: HashSet<i64> = previous_fills.map(|fill| fill.trade_id).collect();
        let mut executed = previous.map(Order::executed).unwrap_or_default();

        let mut new_fills =
            order.fills.iter().filter(|fill| !known_trades.contains(&fill.trade_id)).peekable();
        while let Some(fill) = new_fills.next() {
            executed = executed.plus(fill);

            // A late fill must not reopen an order that the bot has seen closed.
            let completes_order = order.stage == Stage::Filled && new_fills.peek().is_none();
            let status = if completes_order || was_closed { order.status() } else { "PARTIALLY_FILLED" };
            self.events.publish(|| report(&order, &Execution::Trade(fill, status), executed));
        }

        // A filled order ends with its last fill. Any other end is an event of its own.
        if order.stage.is_closed() && order.stage != Stage::Filled && !was_closed {
            let cancel_id = match order.stage {
                Stage::Canceled => Some(entry.cancel_id.clone().unwrap_or_else(random_order_id)),
                _ => None,
            };
            let end = Execution::End { cancel_id: cancel_id.as_deref() };
            self.events.publish(|| report(&order, &end, executed));
        }
    }

    /// Makes an order visible, with the event `NEW`, unless it is visible already.
    pub(crate) fn reveal(&self, entry: &mut Entry) {
        if !entry.is_visible {
            entry.is_visible = true;
            self.events.publish(|| report(&entry.order, &Execution::New, Executed::default()));
        }
    }

    /// Calls `change` with the entry of an order, visible or not. The view is locked during the call.
    pub(crate) fn update<T>(&self, id: u64, change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        self.orders.lock().by_id.get_mut(&id).map(change)
    }

    /// Returns an order, visible or not.
    pub(crate) fn get(&self, id: u64) -> Option<Arc<Order>> {
        self.update(id, |entry| entry.order.clone())
    }

    /// Returns the newest visible order with this id of the bot, in one symbol or in any.
    pub(crate) fn newest(&self, client_id: &str, symbol: Option<&str>) -> Option<Entry> {
        let orders = self.orders.lock();
        orders.with_client_id(client_id).find(|entry| entry.is_shown_in(symbol)).cloned()
    }

    /// Returns the order with this key, visible or not.
    pub(crate) fn by_key(&self, client_id: &str, key: &str) -> Option<Arc<Order>> {
        let orders = self.orders.lock();
        let entry = orders.with_client_id(client_id).find(|entry| entry.order.key == key)?;
        Some(entry.order.clone())
    }

    /// Returns the visible orders of one symbol or of all, by ascending id.
    pub(crate) fn list(&self, symbol: Option<&str>, is_wanted: impl Fn(&Order) -> bool) -> Vec<Arc<Order>> {
        let orders = self.orders.lock();
        let wanted =
            orders.by_id.values().filter(|entry| is_wanted(&entry.order) && entry.is_shown_in(symbol));
        wanted.map(|entry| entry.order.clone()).collect()
    }

    /// Returns the ids of the authorised orders of a symbol that are not closed, visible or not.
    pub(crate) fn open_ids(&self, symbol: &str) -> Vec<u64> {
        let mut ids = Vec::new();
        for Entry { order, .. } in self.orders.lock().by_id.values() {
            if matches!(order.stage, Stage::Sent | Stage::Open) && order.terms.symbol == symbol {
                ids.push(order.id);
            }
        }
        ids
    }

    /// Returns the time after which the view has every order that has changed.
    pub(crate) fn complete_after_ms(&self) -> i64 {
        self.orders.lock().complete_after_ms
    }

    /// Waits until an order is in the view and meets a condition.
    pub(crate) async fn wait_for(&self, id: u64, is_met: impl Fn(&Order) -> bool) {
        let mut changed = self.changed.subscribe();
        while !self.get(id).is_some_and(|order| is_met(&order)) {
            changed.changed().await.expect("the view has the sender");
        }
    }
}

impl Entry {
    fn is_shown_in(&self, symbol: Option<&str>) -> bool {
        self.is_visible && symbol.is_none_or(|symbol| symbol == self.order.terms.symbol)
    }
}

impl Orders {
    fn insert(&mut self, entry: Entry) {
        self.by_client_id.insert((entry.order.client_id().to_owned(), entry.order.id));
        self.by_id.insert(entry.order.id, entry);
    }

    /// Returns the orders with this id of the bot, the newest first.
    fn with_client_id(&self, client_id: &str) -> impl Iterator<Item = &Entry> {
        let ids = self.by_client_id.range((client_id.to_owned(), 0)..=(client_id.to_owned(), u64::MAX));
        ids.rev().map(|(_, id)| &self.by_id[id])
    }

    /// Removes the orders that were closed first, until at most [`CLOSED_KEPT_MAX`] closed ones are left.
    fn evict(&mut self) {
        while self.closed.len() > CLOSED_KEPT_MAX
            && let Some(id) = self.closed.pop_front()
        {
            let Some(entry) = self.by_id.get(&id) else { continue };
            let order = entry.order.clone();

            // An order that the exchange has shown after its absence was proven is open again.
            if !order.stage.is_closed() {
                continue;
            }

            self.by_id.remove(&id);
            self.by_client_id.remove(&(order.client_id().to_owned(), id));

            // If a query loads the order again, it must not be published as new.
            self.past_id = self.past_id.map(|past_id| past_id.max(id));
            self.complete_after_ms = self.complete_after_ms.max(order.updated_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tenure_client::v1::{self, OrderStatus};

    use super::*;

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

    /// Returns the events of these versions, as execution type, status and executed quantity. The view began after id 5.
    fn events(before: &[v1::Order], after: &[v1::Order]) -> Vec<String> {
        let view = View::default();
        let apply = |order: &v1::Order| view.apply(Order::of(order.clone()).unwrap());
        let mut subscription = view.events.subscribe();
        before.iter().for_each(apply);
        view.begin(5, 0);
        after.iter().for_each(apply);
        let next = || {
            let event: serde_json::Value =
                serde_json::from_str(&subscription.peek().now_or_never()?).unwrap();
            subscription.advance();
            let [execution, status, executed] = ["x", "X", "z"].map(|field| event[field].as_str().unwrap());
            Some(format!("{execution} {status} {}", &executed[..1]))
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn merged_changes_become_single_events() {
        let filled = version(7, 9, OrderStatus::Filled, &[10, 9, 11]);
        let stale = version(7, 8, OrderStatus::Open, &[]);
        let expected =
            ["NEW NEW 0", "TRADE PARTIALLY_FILLED 1", "TRADE PARTIALLY_FILLED 2", "TRADE FILLED 3"];
        assert_eq!(events(&[], &[filled.clone(), stale, filled]), expected);
    }

    #[test]
    fn order_closes_after_its_last_fill() {
        let early =
            v1::Order { flags: vec!["fills_pending".into()], ..version(7, 8, OrderStatus::Canceled, &[]) };
        let early = v1::Order { filled_quantity: "1".into(), ..early };
        let expected = ["NEW NEW 0", "TRADE PARTIALLY_FILLED 1", "CANCELED CANCELED 1"];
        assert_eq!(events(&[], &[early, version(7, 9, OrderStatus::Canceled, &[1])]), expected);
    }

    #[test]
    fn refused_order_has_no_events() {
        let versions =
            [version(7, 7, OrderStatus::Submitting, &[]), version(7, 8, OrderStatus::Rejected, &[])];
        assert_eq!(events(&[], &versions), [""; 0]);
    }

    #[test]
    fn unknown_order_of_predecessor_expires() {
        let unknown = version(3, 3, OrderStatus::SubmitUnknown, &[]);
        let absent = version(3, 8, OrderStatus::NeverPlaced, &[]);
        assert_eq!(events(&[unknown], &[absent]), ["EXPIRED EXPIRED 0"]);
    }

    #[test]
    fn only_closed_orders_are_evicted() {
        let view = View::default();
        let apply = |id, status| view.apply(Order::of(version(id, id, status, &[])).unwrap());
        view.begin(0, 0);
        apply(1, OrderStatus::Open);
        (2..).take(CLOSED_KEPT_MAX).for_each(|id| apply(id, OrderStatus::Canceled));
        assert!(view.get(2).is_some());
        apply(20_000, OrderStatus::Canceled);
        assert_eq!([1, 2, 3].map(|id| view.get(id).is_some()), [true, false, true]);
        assert_eq!(view.newest("mine", None).map(|entry| entry.order.id), Some(20_000));
        assert_eq!(view.orders.lock().by_client_id.len(), CLOSED_KEPT_MAX + 1);
    }
}
