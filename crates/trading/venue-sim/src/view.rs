//! The orders, fills and balances of all accounts, built from the engine's events, for queries.
//!
//! Views are built from events, and the endpoints read them. A [`View`] is current; a [`LaggingView`] shows
//! events only after a delay, as the memory or the database of a real exchange does. So there are two of
//! those, *memory* and *database*, each with a lag of its own. A view never changes the engine. The oldest
//! closed orders and fills are dropped beyond [`HISTORY_ROWS_MAX`] and counted.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::engine::{
    AlgoOrder, Event, Execution, Fill, HOUSE, Holdings, Income, MarginChange, Order, OrderList,
};
use crate::limits::HISTORY_ROWS_MAX;

/// Orders, fills and balances of all accounts except the market maker.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    orders: BTreeMap<(String, u64), Order>,
    /// The newest order for each account, symbol and client order id.
    by_client_id: BTreeMap<(String, String, String), u64>,
    /// Fills by symbol, trade id and order id: a self-trade has two fills.
    fills: BTreeMap<(String, u64, u64), Fill>,
    lists: BTreeMap<u64, OrderList>,
    algo_orders: BTreeMap<u64, AlgoOrder>,
    /// Oldest first.
    income: VecDeque<Income>,
    /// Oldest first.
    margin_changes: VecDeque<MarginChange>,
    accounts: BTreeMap<String, Holdings>,
    open: BTreeSet<(String, u64)>,
    /// Maximum number of closed orders, lists, algo orders, fills, margin changes and rows of income, each.
    rows_max: usize,
    /// Keys of closed orders and of fills, oldest first.
    closed: VecDeque<(String, u64)>,
    filled: VecDeque<(String, u64, u64)>,
    forgotten: DroppedRows,
}

/// The number of dropped orders and fills.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DroppedRows {
    pub(crate) orders: u64,
    pub(crate) fills: u64,
}

impl View {
    pub(crate) fn new() -> View {
        View { rows_max: HISTORY_ROWS_MAX, ..View::default() }
    }

    /// Applies an event of the engine. A rejected order leaves no trace.
    pub(crate) fn record(&mut self, event: &Event) {
        match event {
            Event::Report(report) if report.execution != Execution::Rejected => {
                self.record_order(&report.order);
                if let Some(fill) = &report.fill {
                    self.record_fill(fill);
                }
            }
            Event::List(list) => self.record_list(list),
            Event::Trailed(order) => self.record_order(order),
            Event::Account { account, at_ms, balances, positions, .. } => {
                let holdings = self.accounts.entry(account.clone()).or_default();
                holdings.updated_ms = *at_ms;
                holdings.balances.extend(balances.iter().cloned());
                holdings.positions.extend(positions.iter().cloned());
            }
            Event::Leverage { account, symbol, leverage, .. } => {
                let holdings = self.accounts.entry(account.clone()).or_default();
                holdings.positions.entry(symbol.clone()).or_default().leverage = *leverage;
            }
            Event::Modes { account, modes, .. } => {
                self.accounts.entry(account.clone()).or_default().modes = *modes
            }
            Event::Algo(algo) | Event::AlgoTrailed(algo) => self.record_algo(algo),
            Event::Margin(change) => self.record_margin_change(change),
            Event::Income(income) => self.record_income(income),
            Event::Report(_) | Event::Transfer { .. } | Event::Trade(_) => {}
        }
    }

    /// Stores the new state of an order. If it has closed and the limit is exceeded, drops the order that
    /// closed first.
    pub(crate) fn record_order(&mut self, order: &Order) {
        // A client order id is free again once its order has closed, and then names the newest order.
        let newest = self.by_client_id.entry(client_id_key(order)).or_default();
        *newest = order.id.max(*newest);
        let key = (order.symbol.clone(), order.id);
        let before = self.orders.insert(key.clone(), order.clone());

        // After an amendment, the old client order id no longer finds the order.
        if let Some(amended) = before.filter(|before| before.client_order_id != order.client_order_id) {
            self.by_client_id.remove(&client_id_key(&amended));
        }

        if order.status.is_open() {
            self.open.insert(key);
            return;
        }

        self.open.remove(&key);
        self.closed.push_back(key);
        if self.closed.len() > self.rows_max {
            let oldest = self.closed.pop_front().and_then(|key| self.orders.remove(&key));
            let oldest = oldest.expect("an order closes once, and is kept until then");
            // A newer order can have taken over the client order id. Its entry must stay.
            if self.by_client_id.get(&client_id_key(&oldest)) == Some(&oldest.id) {
                self.by_client_id.remove(&client_id_key(&oldest));
            }
            self.forgotten.orders += 1;
        }
    }

    /// Stores the new state of a list. Beyond the limit, drops the oldest list that is done.
    pub(crate) fn record_list(&mut self, list: &OrderList) {
        self.lists.insert(list.id, list.clone());
        if self.lists.len() > self.rows_max
            && let Some(oldest) = self.lists.values().find(|list| list.is_done).map(|list| list.id)
        {
            self.lists.remove(&oldest);
        }
    }

    /// Stores the new state of an algo order. Beyond the limit, drops the oldest one with a final status.
    pub(crate) fn record_algo(&mut self, algo: &AlgoOrder) {
        self.algo_orders.insert(algo.stop.id, algo.clone());
        if self.algo_orders.len() > self.rows_max {
            let oldest = self.algo_orders().find(|algo| algo.status.is_final()).map(|algo| algo.stop.id);
            if let Some(id) = oldest {
                self.algo_orders.remove(&id);
            }
        }
    }

    pub(crate) fn record_income(&mut self, income: &Income) {
        self.income.push_back(income.clone());
        if self.income.len() > self.rows_max {
            self.income.pop_front();
        }
    }

    pub(crate) fn record_margin_change(&mut self, change: &MarginChange) {
        self.margin_changes.push_back(change.clone());
        if self.margin_changes.len() > self.rows_max {
            self.margin_changes.pop_front();
        }
    }

    /// Stores a fill. Beyond the limit, drops the oldest one and counts it.
    pub(crate) fn record_fill(&mut self, fill: &Fill) {
        let key = (fill.symbol.clone(), fill.trade_id, fill.order_id);
        self.fills.insert(key.clone(), fill.clone());
        self.filled.push_back(key);
        if self.filled.len() > self.rows_max {
            if let Some(oldest) = self.filled.pop_front() {
                self.fills.remove(&oldest);
            }
            self.forgotten.fills += 1;
        }
    }

    /// Removes all orders and fills of these symbols.
    pub(crate) fn wipe(&mut self, symbols: &BTreeSet<String>) {
        let stays = |symbol: &String| !symbols.contains(symbol);
        self.orders.retain(|(symbol, _), _| stays(symbol));
        self.by_client_id.retain(|(_, symbol, _), _| stays(symbol));
        self.open.retain(|(symbol, _)| stays(symbol));
        self.closed.retain(|(symbol, _)| stays(symbol));
        self.lists.retain(|_, list| stays(&list.symbol));
        self.fills.retain(|(symbol, ..), _| stays(symbol));
        self.filled.retain(|(symbol, ..)| stays(symbol));
    }

    /// Makes all orders, algo orders, fills, income and margin changes older.
    pub(crate) fn age(&mut self, ms: i64) {
        self.orders.values_mut().for_each(|order| order.age(ms));
        self.algo_orders.values_mut().for_each(|algo| algo.age(ms));
        self.fills.values_mut().for_each(|fill| fill.at_ms -= ms);
        self.income.iter_mut().for_each(|income| income.at_ms -= ms);
        self.margin_changes.iter_mut().for_each(|change| change.at_ms -= ms);
    }

    /// Restores the accounts from before a restart, and the number of rows dropped until then.
    pub(crate) fn resume(&mut self, accounts: BTreeMap<String, Holdings>, forgotten: Option<DroppedRows>) {
        self.accounts.extend(accounts);
        self.forgotten = forgotten.unwrap_or(self.forgotten);
    }

    /// Returns closed orders in the order in which they closed, then open ones.
    pub(crate) fn orders_as_closed(&self) -> impl Iterator<Item = &Order> {
        self.closed.iter().chain(&self.open).map(|key| &self.orders[key])
    }

    /// Returns fills in the order in which they happened.
    pub(crate) fn fills_as_filled(&self) -> impl Iterator<Item = &Fill> {
        self.filled.iter().map(|key| &self.fills[key])
    }

    pub(crate) fn all_holdings(&self) -> impl Iterator<Item = (String, Holdings)> {
        self.accounts.iter().map(|(name, holdings)| (name.clone(), holdings.clone()))
    }

    pub(crate) fn forgotten(&self) -> DroppedRows {
        self.forgotten
    }

    pub(crate) fn order(&self, symbol: &str, id: u64) -> Option<&Order> {
        self.orders.get(&(symbol.to_owned(), id))
    }

    /// Returns the account's newest order with this client order id, open or closed.
    pub(crate) fn find(&self, account: &str, symbol: &str, client_order_id: &str) -> Option<&Order> {
        let names = (account.to_owned(), symbol.to_owned(), client_order_id.to_owned());
        self.order(symbol, *self.by_client_id.get(&names)?)
    }

    /// Returns open orders, sorted by symbol and id.
    pub(crate) fn open_orders(&self) -> impl Iterator<Item = &Order> {
        self.open.iter().map(|key| &self.orders[key])
    }

    /// Returns all orders, sorted by symbol and id.
    pub(crate) fn orders(&self) -> impl Iterator<Item = &Order> {
        self.orders.values()
    }

    /// Returns the orders on a symbol, starting at an id.
    pub(crate) fn orders_from(&self, symbol: &str, id: u64) -> impl DoubleEndedIterator<Item = &Order> {
        let range = (symbol.to_owned(), id)..=(symbol.to_owned(), u64::MAX);
        self.orders.range(range).map(|(_, order)| order)
    }

    pub(crate) fn list(&self, id: u64) -> Option<&OrderList> {
        self.lists.get(&id)
    }

    /// Returns all lists, sorted by id.
    pub(crate) fn lists(&self) -> impl DoubleEndedIterator<Item = &OrderList> {
        self.lists.values()
    }

    /// Returns all algo orders, sorted by id.
    pub(crate) fn algo_orders(&self) -> impl DoubleEndedIterator<Item = &AlgoOrder> {
        self.algo_orders.values()
    }

    /// Returns all income, oldest first.
    pub(crate) fn income(&self) -> impl DoubleEndedIterator<Item = &Income> {
        self.income.iter()
    }

    /// Returns all changes of isolated margin, oldest first.
    pub(crate) fn margin_changes(&self) -> impl DoubleEndedIterator<Item = &MarginChange> {
        self.margin_changes.iter()
    }

    pub(crate) fn fills(&self) -> impl Iterator<Item = &Fill> {
        self.fills.values()
    }

    /// Returns the fills on a symbol, starting at a trade id.
    pub(crate) fn fills_from(&self, symbol: &str, trade_id: u64) -> impl DoubleEndedIterator<Item = &Fill> {
        let range = (symbol.to_owned(), trade_id, 0)..=(symbol.to_owned(), u64::MAX, u64::MAX);
        self.fills.range(range).map(|(_, fill)| fill)
    }

    pub(crate) fn holdings(&self, account: &str) -> Option<&Holdings> {
        self.accounts.get(account)
    }
}

/// Returns the key of an order in the index of client order ids: account, symbol and client order id.
fn client_id_key(order: &Order) -> (String, String, String) {
    (order.account.clone(), order.symbol.clone(), order.client_order_id.clone())
}

/// A view that shows each event only after a delay.
#[derive(Clone, Debug)]
pub(crate) struct LaggingView {
    pub(crate) lag_ms: i64,
    /// `None` until an event is delayed. Queries read the current view until then, so an exchange without a
    /// lag stores its history only once.
    view: Option<View>,
    /// Events that are not visible yet, each with the time from which it is.
    pending: VecDeque<(i64, Arc<Event>)>,
}

impl LaggingView {
    pub(crate) fn new(lag_ms: i64) -> LaggingView {
        LaggingView { lag_ms, view: None, pending: VecDeque::new() }
    }

    /// Queues an event that happened at `at_ms`, and that the `current` view does not have yet. It becomes
    /// visible after the lag, or earlier if the queue has more events than the view has room for rows.
    pub(crate) fn enqueue(&mut self, at_ms: i64, event: &Arc<Event>, current: &View) {
        if self.lag_ms == 0 && self.view.is_none() {
            return;
        }

        let view = self.view.get_or_insert_with(|| current.clone());
        self.pending.push_back((at_ms + self.lag_ms, event.clone()));
        if self.pending.len() > view.rows_max
            && let Some((_, oldest)) = self.pending.pop_front()
        {
            view.record(&oldest);
        }

        // A view that no client queries must catch up too, or its queue would keep every event.
        self.catch_up(at_ms);
    }

    /// Catches up with the engine, then removes all orders and fills of these symbols.
    pub(crate) fn wipe(&mut self, symbols: &BTreeSet<String>) {
        if let Some(view) = self.catch_up(i64::MAX) {
            view.wipe(symbols);
        }
    }

    /// Catches up with the engine, then makes all rows older.
    pub(crate) fn age(&mut self, ms: i64) {
        if let Some(view) = self.catch_up(i64::MAX) {
            view.age(ms);
        }
    }

    /// Returns the state that is visible at `at_ms`.
    pub(crate) fn at<'a>(&'a mut self, at_ms: i64, current: &'a View) -> &'a View {
        let Some(view) = self.catch_up(at_ms) else { return current };
        view
    }

    /// Applies the events that are due at `at_ms`. Returns `None` if no event was ever delayed.
    fn catch_up(&mut self, at_ms: i64) -> Option<&mut View> {
        let view = self.view.as_mut()?;
        while self.pending.front().is_some_and(|(due_ms, _)| *due_ms <= at_ms) {
            let (_, event) = self.pending.pop_front().expect("the loop condition has found an event");
            view.record(&event);
        }
        Some(view)
    }
}

/// Returns whether an event concerns only the market maker, whose account nobody queries.
pub(crate) fn is_of_house(event: &Event) -> bool {
    event.account() == Some(HOUSE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{
        Command, Commission, Engine, NewOrder, OrderType, Product, SelfTradePrevention, Side, Symbol, Terms,
        TimeInForce,
    };

    /// Places an order of the account `a`, and an opposite one of the market maker that fills it.
    fn place(engine: &mut Engine, side: Side) {
        let limit = NewOrder {
            account: "a".into(),
            symbol: "BTCUSDT".into(),
            client_order_id: "same".into(),
            side,
            order_type: OrderType::Limit,
            time_in_force: TimeInForce::Gtc,
            price: 60_000.into(),
            quantity: 1.into(),
            quote_quantity: 0.into(),
            stop_price: 0.into(),
            self_trade_prevention: SelfTradePrevention::None,
            strategy_id: None,
            strategy_type: None,
            terms: Terms::default(),
        };
        let other = NewOrder { account: HOUSE.into(), side: side.other(), ..limit.clone() };
        for order in [limit, other] {
            engine.apply(0, Command::Place(order)).unwrap();
        }
    }

    /// The account's orders 1, 3 and 5 fill under one client order id, in a view with room for two. The even
    /// ids go to the market maker. The first order and its fill must be dropped.
    #[test]
    fn oldest_closed_rows_are_dropped_and_counted() {
        let mut engine = Engine::new(Product::Spot, vec![Symbol::btcusdt()], &["a"], Commission::default());
        for asset in ["BTC", "USDT"] {
            let deposit =
                Command::Transfer { account: "a".into(), asset: asset.into(), change: 1_000_000.into() };
            engine.apply(0, deposit).unwrap();
        }
        let mut view = View { rows_max: 2, ..View::default() };
        for side in [Side::Buy, Side::Sell, Side::Buy] {
            place(&mut engine, side);
        }
        for event in engine.take_events().iter().filter(|event| !is_of_house(event)) {
            view.record(event);
        }
        let kept: Vec<u64> = view.orders().map(|order| order.id).collect();
        assert_eq!(kept, [3, 5]);
        assert_eq!(view.fills().map(|fill| fill.order_id).collect::<Vec<_>>(), kept);
        assert_eq!((view.forgotten().orders, view.forgotten().fills), (1, 1));
        assert_eq!(view.find("a", "BTCUSDT", "same").map(|order| order.id), Some(5));
        assert_eq!(view.open_orders().count(), 0);
    }

    fn leverage_event(at_ms: i64, leverage: u32) -> Arc<Event> {
        Arc::new(Event::Leverage { account: "a".into(), at_ms, symbol: "BTCUSDT".into(), leverage })
    }

    #[test]
    fn new_lag_delays_only_later_events() {
        let leverage = |view: &View| view.holdings("a").unwrap().positions["BTCUSDT"].leverage;
        let mut current = View::new();
        let mut lagging = LaggingView::new(0);

        lagging.enqueue(0, &leverage_event(0, 2), &current);
        current.record(&leverage_event(0, 2));
        assert!(lagging.view.is_none());
        assert_eq!(leverage(lagging.at(0, &current)), 2);

        lagging.lag_ms = 10;
        lagging.enqueue(1, &leverage_event(1, 3), &current);
        current.record(&leverage_event(1, 3));
        assert_eq!(leverage(lagging.at(10, &current)), 2);
        assert_eq!(leverage(lagging.at(11, &current)), 3);
    }

    /// Queues one event each millisecond, ten in all, and returns the length of the queue.
    fn queue_length(lag_ms: i64, current: &View) -> usize {
        let mut lagging = LaggingView::new(lag_ms);
        for at_ms in 0..10 {
            lagging.enqueue(at_ms, &leverage_event(at_ms, 2), current);
        }
        lagging.pending.len()
    }

    #[test]
    fn unread_view_queues_only_its_lag() {
        assert_eq!(queue_length(3, &View::new()), 3);
    }

    #[test]
    fn long_lag_has_limited_queue() {
        let view = View { rows_max: 2, ..View::default() };
        assert_eq!(queue_length(1000, &view), 2);
    }
}
