//! The fixture of futures: a simulated exchange in memory whose clock can jump, and an adapter connected to
//! it.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use domain::orders::fill::Fill;
use domain::orders::intent::{Intent, OrderType, Side};
use domain::orders::report::{Fact, Report, VenueStatus};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use venue::{
    Adapter, Answer, ApiKey, Endpoint, Exchange, OrderQuery, Outcome, Placement, Purpose, Resolution, Venue,
};
use venue_sim::Options;
use venue_sim::engine::Symbol;
use venue_sim::identity::{API_KEY, SECRET};
use venue_sim::memory::Memory;
use venue_testing::Lines;

use crate::fixture::{OPEN_GATE, START_MS, parsed, placement_at};

pub(super) const HOUR_MS: i64 = 3_600_000;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;

pub(super) const ORDER: &str = "/fapi/v1/order";
pub(super) const STOP: &str = "/fapi/v1/algoOrder";

pub(super) struct Fixture {
    exchange: Memory,
    /// The sum of all jumps, which both clocks add to the time of the test.
    jumped_ms: Arc<AtomicI64>,
    pub(super) lines: Arc<Lines>,
    pub(super) venue: Arc<dyn Venue>,
    pub(super) account: Arc<dyn Exchange>,
}

impl Fixture {
    /// Starts an exchange without a market maker, and an adapter that has measured its clock.
    pub(super) async fn new() -> Self {
        let begun = Instant::now();
        let jumped_ms = Arc::new(AtomicI64::new(0));
        let jumps = jumped_ms.clone();
        let elapsed_ms = Arc::new(move || begun.elapsed().as_millis() as i64 + jumps.load(Ordering::Relaxed));
        let steady_ms = elapsed_ms.clone();

        let mut options = Options { quoting: None, ..Options::default() };
        options.futures.symbols = [Symbol::many_futures(6), vec![Symbol::dated()]].concat();
        let (exchange, run) = Memory::new(options, Arc::new(move || START_MS + elapsed_ms()));
        tokio::spawn(run);

        let lines = Lines::new(exchange.clone());
        let steady_ms = Arc::new(move || steady_ms().cast_unsigned());
        let venue = Adapter::BinanceUsdm.open(parsed::<Endpoint>("http://sim"), lines.clone(), steady_ms);
        let account = venue.account(parsed("sim"), ApiKey::new(API_KEY, SECRET).expect("a key").into());
        account.venue().measure_clock(Purpose::Probe).await.expect("the exchange answers");
        Self { exchange, jumped_ms, lines, venue, account }
    }

    /// Moves both clocks forward at once, as a long outage does.
    pub(super) async fn jump_clocks(&self, span_ms: i64) {
        self.jumped_ms.fetch_add(span_ms, Ordering::Relaxed);
        self.account.venue().measure_clock(Purpose::Probe).await.expect("the exchange answers");
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.account.venue().now_ms().expect("it was measured")
    }

    /// Posts to the control API of the simulated exchange.
    pub(super) async fn operate(&self, path: &str, body: Value) -> Value {
        self.exchange.operate("POST", path, &body).await.expect("the operator is answered")
    }

    /// Switches a behaviour of the simulated futures exchange on or off.
    pub(super) async fn set(&self, setting: &str, value: bool) {
        self.operate("/settings", json!({"futures": {setting: value}})).await;
    }

    /// Sets a fault for the next request with this method and path.
    pub(super) async fn inject_fault(&self, method: &str, path: &str, act: Value) {
        let fault = json!({"on": "request", "match": {"method": method, "path": path}, "do": act});
        self.operate("/faults", json!({"faults": [fault]})).await;
    }

    /// Returns the exchange's own record of its requests and orders.
    pub(super) async fn ledger(&self) -> Value {
        self.exchange.operate("GET", "/ledger", &Value::Null).await.expect("the operator is answered")
    }

    /// Returns the rows of a list in the ledger of futures.
    pub(super) async fn listed(&self, list: &str) -> Vec<Value> {
        self.ledger().await["futures"][list].as_array().expect("a list").clone()
    }

    /// Returns how many requests with this method and path have arrived.
    pub(super) async fn requests(&self, method: &str, path: &str) -> u64 {
        let usage =
            self.exchange.operate("GET", "/usage", &Value::Null).await.expect("the operator is answered");
        usage["requests"][format!("{method} {path}")].as_u64().unwrap_or_default()
    }

    /// Returns an order to buy 0.01 at 59,000, below the market, with these edits.
    pub(super) fn order(&self, serial: u64, edit: impl FnOnce(&mut Intent)) -> Placement {
        let mut placement = placement_at(serial, self.now_ms());
        edit(&mut placement.intent);
        placement
    }

    pub(super) fn limit_buy(&self, serial: u64) -> Placement {
        self.order(serial, |_| {})
    }

    /// Returns a stop that sells 0.01 at a limit of 61,000, so that its triggered order rests.
    pub(super) fn stop(&self, serial: u64) -> Placement {
        self.order(serial, |intent| {
            intent.side = Side::Sell;
            intent.order_type = OrderType::StopLossLimit;
            intent.stop_price = Some(parsed("55000"));
            intent.price = Some(parsed("61000"));
        })
    }

    /// Places an order that the exchange must accept.
    pub(super) async fn place(&self, placement: &Placement) -> Vec<Report> {
        accepted(self.account.place(placement, OPEN_GATE).await)
    }

    /// Has the exchange fill this quantity of an open order.
    pub(super) async fn fill(&self, placement: &Placement, quantity: &str) {
        let id = placement.client_order_id.to_string();
        self.operate(
            "/fill",
            json!({"product": "futures", "symbol": "BTCUSDT", "client_order_id": id, "quantity": quantity}),
        )
        .await;
    }

    /// Buys 0.01 at 59,000 as a maker.
    pub(super) async fn buy(&self, serial: u64) {
        let order = self.limit_buy(serial);
        self.place(&order).await;
        self.fill(&order, "0.01").await;
    }

    /// Has the exchange trigger a stop. If `fails`, the stop creates no order.
    pub(super) async fn trigger(&self, stop: &Placement, fails: bool) {
        let id = stop.client_order_id.to_string();
        self.operate("/futures/trigger", json!({"symbol": "BTCUSDT", "client_algo_id": id, "fail": fails}))
            .await;
    }

    /// Asks at the intervals that the adapter returns, until it has a result.
    pub(super) async fn resolve(&self, mut query: OrderQuery) -> Resolution {
        for _ in 0..100 {
            match self.account.resolve(&query).await.expect("the exchange answers") {
                Resolution::NotYet { ask_after, not_found_ms } => {
                    query.not_found_ms = not_found_ms;
                    sleep(ask_after).await;
                }
                resolution => return resolution,
            }
        }
        panic!("no result for {query:?}");
    }

    /// Resolves an order that the exchange must have, and returns its reports.
    pub(super) async fn find(&self, query: OrderQuery) -> Vec<Report> {
        match self.resolve(query).await {
            Resolution::Found(reports) => reports,
            other => panic!("{other:?}"),
        }
    }
}

/// Returns the reports of a request that the exchange must have accepted.
pub(super) fn accepted(answer: Answer) -> Vec<Report> {
    let Outcome::Accepted(reports) = answer.outcome else { panic!("{answer:?}") };
    reports
}

/// Returns each report in a word or two. Those under the id of a stop begin with "stop".
pub(super) fn summary(reports: &[Report]) -> Vec<String> {
    let line = |report: &Report| {
        assert_eq!(report.faults(), [], "{report:?}");
        let fact = match &report.fact {
            Fact::Status { status: VenueStatus::Expired(_), .. } => "Expired".into(),
            Fact::Status { status, .. } => format!("{status:?}"),
            Fact::Trades(_) => "Trades".into(),
            Fact::Cancel { outcome, .. } => format!("{outcome:?}"),
            Fact::Amend { outcome, .. } => format!("{outcome:?}").split('(').take(1).collect(),
            Fact::TriggerFailed(_) => "TriggerFailed".into(),
            other => format!("{other:?}"),
        };
        let is_stop = report.venue_order_id.as_ref().is_some_and(|id| id.as_stop().is_some());
        if is_stop { format!("stop {fact}") } else { fact }
    };
    reports.iter().map(line).collect()
}

/// Returns the fills in all these reports.
pub(super) fn fills(reports: &[Report]) -> Vec<Fill> {
    reports.iter().flat_map(Report::trades).map(|(_, fill)| fill.clone()).collect()
}
