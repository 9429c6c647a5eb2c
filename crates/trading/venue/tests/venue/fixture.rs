//! The fixture: a simulated exchange in memory, an adapter connected to it, and the exchange's control API.

use std::sync::Arc;

use domain::orders::id::{ClientOrderId, OrderId, Tag};
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::{Decimal, Epoch, LeaseName, Serial, Token};
use serde_json::{Value, json};
use tokio::time::Instant;
use venue::{Adapter, ApiKey, Endpoints, Exchange, Gate, OrderQuery, OrderRef, Placement};
use venue_sim::Options;
use venue_sim::engine::Symbol;
use venue_sim::identity::{API_KEY, SECRET};
use venue_sim::memory::Memory;
use venue_testing::Lines;

/// The exchange's time at the start of each test.
pub(crate) const NOON_MS: i64 = 1_700_000_000_000;

/// The order window in all tests.
pub(crate) const WINDOW_MS: u64 = 2_000;

/// A symbol with an invisible character, which no name in a cluster may have.
pub(crate) const FOREIGN_SYMBOL: &str = "BTC\u{200b}USDT";

pub(crate) struct Fixture {
    exchange: Memory,
    pub(crate) lines: Arc<Lines>,
    pub(crate) account: Arc<dyn Exchange>,
}

impl Fixture {
    /// Starts an exchange without a market maker, and an adapter that has measured its clock.
    pub(crate) async fn new() -> Self {
        Self::at(name::<venue::Endpoint>("http://sim").into()).await
    }

    pub(crate) async fn at(endpoints: Endpoints) -> Self {
        let begun = Instant::now();
        let clock = Arc::new(move || NOON_MS + begun.elapsed().as_millis() as i64);
        let mut options = Options { quoting: None, ..Options::default() };
        options.spot.symbols.push(Symbol { name: FOREIGN_SYMBOL.into(), ..Symbol::btcusdt() });
        let (exchange, run) = Memory::new(options, clock);
        tokio::spawn(run);
        let steady_ms = Arc::new(move || begun.elapsed().as_millis() as u64);
        let lines = Lines::new(exchange.clone());
        let venue = Adapter::BinanceSpot.open(endpoints, lines.clone(), steady_ms);
        let key = ApiKey::new(API_KEY, SECRET).expect("a key");
        let account = venue.account(name("sim"), key.into());
        account.measure_clock().await.expect("the exchange answers");
        Self { exchange, lines, account }
    }

    pub(crate) async fn operate(&self, method: &str, path: &str, body: Value) -> Value {
        self.exchange.operate(method, path, &body).await.expect("the operator is answered")
    }

    /// Sets a fault for the next order request with this method.
    pub(crate) async fn fault(&self, method: &str, act: Value) {
        let fault = json!({"on": "request", "match": {"method": method, "path": "/api/v3/order"}, "do": act});
        self.operate("POST", "/faults", json!({"faults": [fault]})).await;
    }

    /// Returns how many requests for this order arrived, and whether the exchange has the order.
    pub(crate) async fn truth(&self, client: ClientOrderId) -> (usize, bool) {
        let ledger = self.operate("GET", "/ledger", Value::Null).await;
        let name = json!(client.to_string());
        let is_order = |order: &&Value| order["clientOrderId"] == name;
        let orders = ledger["orders"].as_array().expect("a list").iter().filter(is_order).count();
        let is_request = |it: &&Value| it["door"] == "POST /api/v3/order" && it["client_order_id"] == name;
        let requests = ledger["requests"].as_array().expect("a list").iter().filter(is_request).count();
        assert!(orders <= 1, "{ledger}");
        (requests, orders == 1)
    }

    pub(crate) fn limit_buy(&self, serial: u64) -> Placement {
        placement_at(serial, self.account.now_ms().expect("it was measured"))
    }
}

/// Returns a limit order that was authorised at this time.
pub(crate) fn placement_at(serial: u64, timestamp_ms: i64) -> Placement {
    Placement {
        only_if_unfilled: false,
        purpose: venue::Purpose::Order,
        client_order_id: client(serial),
        intent: intent("59000"),
        timestamp_ms,
        window_ms: WINDOW_MS,
    }
}

pub(crate) fn client(serial: u64) -> ClientOrderId {
    ClientOrderId {
        tag: Tag::parse("test").expect("it is well formed"),
        epoch: Epoch::default(),
        order: OrderId(Serial(serial)),
    }
}

pub(crate) fn name<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("a name or a number")
}

fn intent(price: &str) -> Intent {
    Intent {
        key: name("k"),
        account: name("sim"),
        strategy: name("s"),
        algorithm: name("a"),
        trader: name("t"),
        symbol: name("BTCUSDT"),
        side: Side::Buy,
        order_type: OrderType::Limit,
        time_in_force: Some(TimeInForce::Gtc),
        quantity: name("0.01"),
        price: Some(name(price)),
        stop_price: None,
        reduce_only: false,
        options: Default::default(),
        lease: LeaseName::new("l").expect("it is well formed"),
        token: Token::from_u64(1).expect("it is well formed"),
    }
}

pub(crate) fn named(placement: &Placement) -> OrderRef {
    let client_order_id = Some(placement.client_order_id);
    let (symbol, is_stop) = (placement.intent.symbol.clone(), placement.intent.order_type.has_stop());
    OrderRef { symbol, client_order_id, venue_order_id: None, venue_stop_id: None, is_stop }
}

pub(crate) fn question(placement: &Placement) -> OrderQuery {
    let deadline_ms = placement.timestamp_ms + placement.window_ms as i64;
    let (order, known_fills) = (named(placement), Decimal::ZERO);
    OrderQuery { order, deadline_ms: Some(deadline_ms), seen_ms: None, known_fills, not_found_ms: None }
}

/// A gate that lets every request pass.
pub(crate) const OPEN: &Gate<'static> = &|| Ok(());
