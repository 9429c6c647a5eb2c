//! Additions to the test harness for a futures account: its desk, its orders, and the comparison of the log
//! with the ledger.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use controller::NoteKind;
use domain::orders::command::OrderAction;
use domain::orders::table::Row;
use domain::orders::{Intent, OrderId, OrderType, PositionSide, Side, Status};
use domain::trading::futures::books::{FindingKind, FuturesBooks};
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use domain::trading::{BlockCause, Draft, Total};
use domain::{Action, Answer};
use serde_json::{Value, json};
use testing::cluster::Cluster;
use tokio::time::{Instant, sleep};
use venue::Adapter;
use venue_sim::engine::Symbol;
use venue_sim::identity::ACCOUNTS;
use venue_sim::{FuturesAccount, Options};

use crate::harness::{Harness, authorized_order, cluster_with_slow_heartbeat, draft, parse};

/// A symbol whose price opens at 100.
pub(crate) const SYMBOL: &str = "A0003USDT";

pub(crate) const ORDER: &str = "/fapi/v1/order";
pub(crate) const ALGO_ORDER: &str = "/fapi/v1/algoOrder";

/// Longest time in which any failure may keep the log from the ledger.
const EQUAL_WITHIN: Duration = Duration::from_secs(90);

/// An account, as the log and the ledger must both have it.
#[derive(Debug, Default, PartialEq)]
struct Books {
    wallet: Total,
    positions: BTreeMap<(String, String), Total>,
    /// Whether each order is open, and its filled quantity, by its symbol and its id at the exchange.
    orders: Vec<(String, String, bool, Total)>,
    open_stops: BTreeSet<String>,
    trades: usize,
}

/// Returns a desk with one futures account.
pub(crate) fn futures_desk(position_mode: PositionMode, symbols: usize) -> Draft {
    let mut desk = draft(symbols);
    desk.venues[0].kind = parse("binance-usdm");
    for (symbol, instrument) in &mut desk.venues[0].symbols {
        instrument.tick = parse(if symbol.as_str() == "BTCUSDT" { "0.1" } else { "0.01" });
        instrument.step = parse("0.001");
        instrument.quantity_min = parse("0.001");
        instrument.quantity_max = parse("1000");
        instrument.order_types = OrderType::ALL.into();
    }

    desk.accounts[0].futures = Some(FuturesSettings {
        position_mode,
        margin: MarginSettings { leverage: 20, margin_type: MarginType::Cross },
        symbols: BTreeMap::new(),
        countdown_ms: None,
        liquidation_distance_min_bps: 500,
    });
    desk
}

/// Returns the options of an exchange that has the account of [`futures_desk`].
pub(crate) fn futures_options(position_mode: PositionMode, symbols: usize) -> Options {
    let mut options = Options::default();
    options.futures.symbols = Symbol::many_futures(symbols);
    let account =
        FuturesAccount { hedge_mode: position_mode == PositionMode::Hedge, ..FuturesAccount::default() };
    options.futures_accounts.insert(ACCOUNTS[0].account.into(), account);
    options
}

impl Harness {
    /// Returns a harness with a futures account in one-way mode, and five symbols.
    pub(crate) async fn one_way_futures() -> Self {
        Self::futures(PositionMode::OneWay, json!({}), 5).await
    }

    /// Returns a harness with a futures account that is open for orders, at an exchange with these settings.
    pub(crate) async fn futures(mode: PositionMode, settings: Value, symbols: usize) -> Self {
        Self::futures_in(cluster_with_slow_heartbeat().await, mode, settings, symbols).await
    }

    pub(crate) async fn futures_in(
        cluster: Cluster,
        mode: PositionMode,
        settings: Value,
        symbols: usize,
    ) -> Self {
        let options = futures_options(mode, symbols);
        let desk = futures_desk(mode, symbols);
        let harness = Self::start(cluster, options, settings, Adapter::BinanceUsdm, desk).await;
        harness.until_reconciled().await;
        harness
    }

    /// Submits a buy of 1 at 99 in [`SYMBOL`], with this change. It works on a Spot desk too.
    pub(crate) async fn submit_with(&mut self, change: impl FnOnce(&mut Intent)) -> Answer {
        let submit = self.changed_submission(|intent| {
            intent.symbol = parse(SYMBOL);
            intent.quantity = parse("1");
            intent.price = Some(parse("99"));
            change(intent);
        });
        self.propose(Action::Order(Box::new(OrderAction::Submit(submit)))).await
    }

    /// Submits a buy of 1 at 99 in [`SYMBOL`] with this change, and waits until it is open at the exchange.
    pub(crate) async fn place_resting_with(&mut self, change: impl FnOnce(&mut Intent)) -> OrderId {
        let order = authorized_order(&self.submit_with(change).await);
        self.until_status(order, &[Status::Open]).await;
        order
    }

    /// Places a buy of 1 at 99 in [`SYMBOL`] with this change, has the exchange fill it, and waits until the
    /// log has the fill.
    pub(crate) async fn place_and_fill_with(&mut self, change: impl FnOnce(&mut Intent)) -> OrderId {
        let order = self.place_resting_with(change).await;
        self.fill_futures(order).await;
        self.until_status(order, &[Status::Filled]).await;
        order
    }

    pub(crate) async fn fill_futures(&self, order: OrderId) {
        let symbol = self.order(order).await.symbol().to_string();
        let fill =
            json!({"product": "futures", "symbol": symbol, "client_order_id": self.client_order_id(order)});
        self.call_simulator("POST", "/fill", fill).await;
    }

    /// Has another account place a limit order, with which market orders can trade.
    pub(crate) async fn quote(&self, product: &str, symbol: &str, side: &str, quantity: &str, price: &str) {
        let order = json!({"product": product, "account": ACCOUNTS[1].account, "symbol": symbol, "side": side,
            "type": "LIMIT", "timeInForce": "GTC", "quantity": quantity, "price": price});
        self.call_simulator("POST", "/orders", order).await;
    }

    /// Buys 1 by hand.
    pub(crate) async fn buy_futures_by_hand(&self, symbol: &str) {
        let order = json!({"product": "futures", "symbol": symbol, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "1", "price": "98"});
        let placed = self.call_simulator("POST", "/orders", order).await;
        self.call_simulator(
            "POST",
            "/fill",
            json!({"product": "futures", "symbol": symbol, "order_id": placed["orderId"]}),
        )
        .await;
    }

    /// Sets the fault for the next request of this method and path.
    pub(crate) async fn fault_of(&self, method: &str, path: &str, act: Value) {
        let fault = json!({"on": "request", "match": {"method": method, "path": path}, "do": act});
        self.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    }

    /// Kills the leader, starts it again, and waits until the next one has opened the account.
    pub(crate) async fn fail_over(&mut self) {
        let killed = self.kill_leader().await;
        self.restart(killed).await;
        self.until_reconciled().await;
    }

    pub(crate) async fn order(&self, id: OrderId) -> Row {
        self.leading().await.local().orders().get(id).expect("it was recorded").clone()
    }

    pub(crate) async fn books(&self) -> FuturesBooks {
        self.leading().await.local().trading().books().futures_of(&parse("main")).cloned().unwrap_or_default()
    }

    /// Returns the open findings about positions: differences, forced orders and lost trades. Those about
    /// balances are not among them.
    pub(crate) async fn symbol_findings(&self) -> Vec<FindingKind> {
        self.books().await.findings.into_values().map(|finding| finding.kind).collect()
    }

    pub(crate) async fn futures_position(&self, symbol: &str, side: PositionSide) -> Total {
        self.leading().await.local().trading().account_position(&parse("main"), &parse(symbol), side)
    }

    /// Returns the cause that limits a symbol to reducing orders.
    pub(crate) async fn restriction(&self, symbol: &str) -> Option<BlockCause> {
        let state = self.leading().await.local();
        state.trading().restriction(&parse("main"), &parse(symbol)).map(|block| block.cause)
    }

    /// Returns the text of the leader's note of this kind.
    pub(crate) async fn note_text(&self, kind: NoteKind) -> Option<String> {
        let notes = self.gateways.get(&self.leading().await.node().0)?.controller.notes();
        notes.into_iter().find(|note| note.kind == kind).map(|note| note.what)
    }

    /// Returns how many requests the exchange has received at a route, such as `GET /fapi/v1/income`.
    pub(crate) async fn requests(&self, route: &str) -> u64 {
        self.call_simulator("GET", "/usage", Value::Null).await["requests"][route].as_u64().unwrap_or(0)
    }

    /// Returns a list of the futures ledger, for the account of the desk.
    pub(crate) async fn ledger_rows(&self, list: &str) -> Vec<Value> {
        own_rows(&self.call_simulator("GET", "/ledger", Value::Null).await["futures"][list])
    }

    /// Waits until the log equals the ledger. Fails if an order was sent twice or is quarantined, or a
    /// balance has a finding.
    pub(crate) async fn assert_log_equals_ledger(&self) {
        let began = Instant::now();
        while self.logged_books().await != self.ledger_books().await && began.elapsed() < EQUAL_WITHIN {
            sleep(Duration::from_millis(500)).await;
        }
        assert_eq!(self.logged_books().await, self.ledger_books().await);
        assert_eq!(self.findings().await, [].into());
        assert!(self.leading().await.local().orders().iter().all(|order| !order.flags().quarantined));

        let ledger = self.call_simulator("GET", "/ledger", Value::Null).await;
        let mut sent = BTreeSet::new();
        for request in ledger["requests"].as_array().expect("a list") {
            if request["door"] == format!("POST {ORDER}") || request["door"] == format!("POST {ALGO_ORDER}") {
                assert!(sent.insert(request["client_order_id"].to_string()), "sent twice: {request}");
            }
        }
    }

    /// Returns the account as the leader's log has it.
    async fn logged_books(&self) -> Books {
        let wallet = self.balances().await.of(&parse("USDT")).expected();
        let state = self.leading().await.local();
        let mut books = Books { wallet, ..Books::default() };

        for key in state.trading().figures().positions().keys() {
            let quantity = state.trading().account_position(&key.account, &key.symbol, key.position_side);
            books.positions.insert((key.symbol.to_string(), key.position_side.to_string()), quantity);
        }
        books.positions.retain(|_, quantity| !quantity.is_zero());

        for order in state.orders().iter() {
            books.trades += order.venue.fills.len();

            // A stop has the id of an order only once it has triggered. Until then the ledger lists it apart.
            match (order.venue_order_id(), order.venue_stop_id()) {
                (Some(id), _) => books.orders.push((
                    order.symbol().to_string(),
                    id.to_string(),
                    order.is_open(),
                    order.filled_quantity().into(),
                )),
                (None, Some(id)) if order.is_open() => _ = books.open_stops.insert(id.to_string()),
                _ => {}
            }
        }
        books.orders.sort();
        books
    }

    /// Returns the account as the exchange has it.
    async fn ledger_books(&self) -> Books {
        let ledger = &self.call_simulator("GET", "/ledger", Value::Null).await["futures"];
        let account = &ledger["accounts"][ACCOUNTS[0].account];
        let trades = own_rows(&ledger["trades"]).len();
        let mut books = Books { wallet: total(&account["wallet"]), trades, ..Books::default() };

        for (symbol, position) in account["positions"].as_object().expect("a map") {
            for (side, held) in position["sides"].as_object().expect("a map") {
                books.positions.insert((symbol.clone(), side.clone()), total(&held["quantity"]));
            }
        }
        books.positions.retain(|_, quantity| !quantity.is_zero());

        for order in own_rows(&ledger["orders"]) {
            let symbol = order["symbol"].as_str().expect("a text").to_owned();
            let is_open = order["status"] == "NEW" || order["status"] == "PARTIALLY_FILLED";
            books.orders.push((symbol, order["orderId"].to_string(), is_open, total(&order["executedQty"])));
        }
        books.orders.sort();

        let open_stops =
            own_rows(&ledger["algo_orders"]).into_iter().filter(|stop| stop["algoStatus"] == "NEW");
        books.open_stops = open_stops.map(|stop| format!("stop:{}", stop["algoId"])).collect();
        books
    }
}

/// Makes an order a stop that closes a long position in one-way mode when the price falls to 90.
pub(crate) fn stop_loss(intent: &mut Intent) {
    intent.side = Side::Sell;
    intent.order_type = OrderType::StopLoss;
    intent.reduce_only = true;
    intent.price = None;
    intent.time_in_force = None;
    intent.stop_price = Some(parse("90"));
}

/// Makes an order a reducing sale at 101.
pub(crate) fn exit(intent: &mut Intent) {
    intent.side = Side::Sell;
    intent.price = Some(parse("101"));
    intent.reduce_only = true;
}

/// Parses a number that the exchange writes as a JSON string.
pub(crate) fn total(text: &Value) -> Total {
    parse(text.as_str().expect("a number as text"))
}

/// Returns the rows of a list of the ledger that belong to the desk's account.
pub(crate) fn own_rows(rows: &Value) -> Vec<Value> {
    let rows = rows.as_array().expect("a list").iter();
    rows.filter(|row| row["account"] == ACCOUNTS[0].account).cloned().collect()
}
