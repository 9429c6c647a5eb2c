//! The fixture: a simulated exchange in memory, an adapter connected to it, and the exchange's control API.

use std::sync::Arc;

use domain::orders::id::{ClientOrderId, OrderId, Tag};
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::{Decimal, Epoch, LeaseName, Serial, Token};
use serde_json::{Value, json};
use tokio::time::Instant;
use venue::{Adapter, ApiKey, Endpoints, Exchange, Gate, OrderQuery, OrderRef, Placement, Purpose};
use venue_sim::Options;
use venue_sim::engine::Symbol;
use venue_sim::identity::{API_KEY, SECRET};
use venue_sim::memory::Memory;
use venue_testing::Lines;

/// The exchange's time at the start of each test.
pub(crate) const START_MS: i64 = 1_700_000_000_000;

/// The order window in all tests.
pub(crate) const WINDOW_MS: u64 = 2_000;

/// A symbol with an invisible character, which no name in a cluster may have.
pub(crate) const FOREIGN_SYMBOL: &str = "BTC\u{200b}USDT";

pub(crate) struct Fixture {
    exchange: Memory,
    /// The network between the adapter and the exchange, which a test can break.
    pub(crate) lines: Arc<Lines>,
    /// The adapter under test.
    pub(crate) account: Arc<dyn Exchange>,
}

impl Fixture {
    /// Starts an exchange without a market maker, and an adapter that has measured its clock.
    pub(crate) async fn new() -> Self {
        Self::at(parsed::<venue::Endpoint>("http://sim").into()).await
    }

    /// Does the same as [`Self::new`] with these addresses. Every host leads to the one simulated exchange.
    pub(crate) async fn at(endpoints: Endpoints) -> Self {
        let begun = Instant::now();
        let clock = Arc::new(move || START_MS + begun.elapsed().as_millis() as i64);
        let mut options = Options { quoting: None, ..Options::default() };
        options.spot.symbols.push(Symbol { name: FOREIGN_SYMBOL.into(), ..Symbol::btcusdt() });
        let (exchange, run) = Memory::new(options, clock);
        tokio::spawn(run);

        let steady_ms = Arc::new(move || begun.elapsed().as_millis() as u64);
        let lines = Lines::new(exchange.clone());
        let venue = Adapter::BinanceSpot.open(endpoints, lines.clone(), steady_ms);

        let key = ApiKey::new(API_KEY, SECRET).expect("a key");
        let account = venue.account(parsed("sim"), key.into());
        account.venue().measure_clock(Purpose::Probe).await.expect("the exchange answers");
        Self { exchange, lines, account }
    }

    /// Calls the control API of the simulated exchange, which changes its settings, injects faults and shows
    /// its ledger.
    pub(crate) async fn operate(&self, method: &str, path: &str, body: Value) -> Value {
        self.exchange.operate(method, path, &body).await.expect("the operator is answered")
    }

    /// Sets a fault for the next order request with this method.
    pub(crate) async fn inject_fault(&self, method: &str, act: Value) {
        let fault = json!({"on": "request", "match": {"method": method, "path": "/api/v3/order"}, "do": act});
        self.operate("POST", "/faults", json!({"faults": [fault]})).await;
    }

    /// Returns how many requests for this order arrived, and whether the exchange has the order.
    pub(crate) async fn requests_and_is_placed(&self, client: ClientOrderId) -> (usize, bool) {
        let ledger = self.operate("GET", "/ledger", Value::Null).await;
        let name = json!(client.to_string());
        let is_order = |order: &&Value| order["clientOrderId"] == name;
        let orders = ledger["orders"].as_array().expect("a list").iter().filter(is_order).count();

        let is_request =
            |request: &&Value| request["door"] == "POST /api/v3/order" && request["client_order_id"] == name;
        let requests = ledger["requests"].as_array().expect("a list").iter().filter(is_request).count();

        assert!(orders <= 1, "{ledger}");
        (requests, orders == 1)
    }

    /// Returns an order to buy 0.01 BTC at 59,000, below the market, that is authorised now. `serial` makes
    /// its client order id.
    pub(crate) fn limit_buy(&self, serial: u64) -> Placement {
        placement_at(serial, self.account.venue().now_ms().expect("it was measured"))
    }
}

/// Returns a limit order that was authorised at this time.
pub(crate) fn placement_at(serial: u64, timestamp_ms: i64) -> Placement {
    Placement {
        only_if_unfilled: false,
        purpose: Purpose::Order,
        client_order_id: client_id(serial),
        intent: intent("59000"),
        timestamp_ms,
        window_ms: WINDOW_MS,
    }
}

/// Returns the client order id of the order with this sequence number.
pub(crate) fn client_id(serial: u64) -> ClientOrderId {
    ClientOrderId {
        tag: Tag::parse("test").expect("it is well formed"),
        epoch: Epoch::default(),
        order: OrderId(Serial(serial)),
    }
}

/// Parses a name, an address or a number, as the type that the caller needs.
pub(crate) fn parsed<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("a name or a number")
}

/// Returns the terms of a limit order to buy 0.01 BTC.
fn intent(price: &str) -> Intent {
    Intent {
        key: parsed("k"),
        account: parsed("sim"),
        strategy: parsed("s"),
        algorithm: parsed("a"),
        trader: parsed("t"),
        symbol: parsed("BTCUSDT"),
        side: Side::Buy,
        order_type: OrderType::Limit,
        time_in_force: Some(TimeInForce::Gtc),
        quantity: parsed("0.01"),
        price: Some(parsed(price)),
        stop_price: None,
        reduce_only: false,
        options: Default::default(),
        lease: LeaseName::new("l").expect("it is well formed"),
        token: Token::from_u64(1).expect("it is well formed"),
    }
}

/// Returns the reference to an order by its client order id alone, as before any answer of the exchange.
pub(crate) fn order_ref(placement: &Placement) -> OrderRef {
    let client_order_id = Some(placement.client_order_id);
    let symbol = placement.intent.symbol.clone();
    let is_stop = placement.intent.order_type.has_stop();
    OrderRef { symbol, client_order_id, venue_order_id: None, venue_stop_id: None, is_stop }
}

/// Returns the first query for an order with an unknown outcome.
pub(crate) fn order_query(placement: &Placement) -> OrderQuery {
    let deadline_ms = placement.timestamp_ms + placement.window_ms as i64;
    OrderQuery {
        order: order_ref(placement),
        deadline_ms: Some(deadline_ms),
        seen_ms: None,
        known_fills: Decimal::ZERO,
        not_found_ms: None,
    }
}

/// A gate that lets every request pass.
pub(crate) const OPEN_GATE: &Gate<'static> = &|| Ok(());
