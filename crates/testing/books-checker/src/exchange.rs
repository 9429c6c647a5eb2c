//! The simulated exchange, and its control API.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;
use venue_sim::engine::Symbol;
use venue_sim::memory::Memory;
use venue_sim::{FuturesAccount, Options};
use venue_testing::Lines;

use crate::desk::ACCOUNT;
use crate::plan::Market;

/// The time at which a run begins, as on the wall clocks of a test cluster.
pub(crate) const BEGINS_MS: i64 = 1_700_000_000_000;

pub(crate) struct Exchange {
    pub(crate) market: Market,
    pub(crate) lines: Arc<Lines>,
    pub(crate) clock: Clock,
    memory: Memory,
}

/// The true time, which can leap.
#[derive(Clone)]
pub(crate) struct Clock {
    begun: Instant,
    skipped_ms: Arc<AtomicI64>,
}

impl Clock {
    pub(crate) fn now_ms(&self) -> i64 {
        BEGINS_MS + self.begun.elapsed().as_millis() as i64 + self.skipped_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn skip(&self, time: Duration) {
        self.skipped_ms.fetch_add(time.as_millis() as i64, Ordering::Relaxed);
    }
}

impl Exchange {
    /// Starts an exchange on which nobody else trades, so that an order rests until the run fills it.
    pub(crate) fn start(market: Market, symbols: &[Symbol]) -> Self {
        let mut options = Options { quoting: None, ..Options::default() };
        if market == Market::Spot {
            options.spot.symbols = symbols.to_vec();
        } else {
            options.futures.symbols = symbols.to_vec();
            let account = FuturesAccount { hedge_mode: market == Market::Hedge, ..FuturesAccount::default() };
            options.futures_accounts.insert(ACCOUNT.into(), account);
        }

        let clock = Clock { begun: Instant::now(), skipped_ms: Arc::default() };
        let own_clock = clock.clone();
        let (memory, run) = Memory::new(options, Arc::new(move || own_clock.now_ms()));
        tokio::spawn(run);
        Self { market, lines: Lines::new(memory.clone()), clock, memory }
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.memory.operate("GET", path, &Value::Null).await.expect("the exchange answers")
    }

    pub(crate) async fn post(&self, path: &str, body: Value) -> Value {
        let answer = self.memory.operate("POST", path, &body).await;
        answer.unwrap_or_else(|error| panic!("{path} {body}: {error}"))
    }

    /// Sends a request about the market of the run. Returns `None` if the exchange refuses it.
    pub(crate) async fn in_market(&self, path: &str, mut body: Value) -> Option<Value> {
        if self.market != Market::Spot {
            body["product"] = json!("futures");
        }
        self.memory.operate("POST", path, &body).await.ok()
    }

    pub(crate) async fn add_fault(&self, fault: Value) {
        self.post("/faults", json!({"faults": [fault]})).await;
    }

    pub(crate) async fn end_faults(&self) {
        self.memory.operate("DELETE", "/faults", &Value::Null).await.expect("the exchange answers");
        self.post("/settings", json!({"database_lag_ms": 0})).await;
    }
}
