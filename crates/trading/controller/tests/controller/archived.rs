//! Orders that are archived before the trades of their symbol are read, or during that read: each trade
//! counts exactly once.

use std::time::Duration;

use domain::limits::SETTLED_MS;
use domain::trading::Market;
use domain::trading::futures::settings::PositionMode;
use domain::{Action, Decimal};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use tokio::time::sleep;

use crate::harness::{Harness, parse};
use crate::symbols::{symbol, within};

const SEEDS: u64 = 4;
const STEPS_PER_SEED: usize = 8;

/// Time after which a fill has come as an event, also after a failover.
const EVENTS_WITHIN: Duration = Duration::from_secs(5);

/// Time for which the exchange holds back its answer to a lookup: shorter than the timeout of a query.
const LOOKUP_DELAY_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// An order by hand buys 1, and the log gets its events.
    Trade,
    /// A day passes, and all orders go to the history.
    Archive,
    Failover,
}

#[tokio::test(start_paused = true)]
async fn archived_trade_counts_once() {
    for market in [Market::Spot, Market::Linear] {
        run(market, &[Step::Trade, Step::Archive]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn every_unread_trade_counts_once() {
    let choices = [Step::Trade, Step::Trade, Step::Archive, Step::Failover];
    for seed in 0..SEEDS {
        let mut random = StdRng::seed_from_u64(seed);
        let market = if seed % 2 == 0 { Market::Spot } else { Market::Linear };

        let mut steps = vec![Step::Trade];
        steps.extend((0..STEPS_PER_SEED).map(|_| choices[random.random_range(0..choices.len())]));
        run(market, &steps).await;
    }
}

/// The read finds the bot's order in memory. It is archived while the read looks up a missed order.
#[tokio::test(start_paused = true)]
async fn fill_archived_during_read_counts_once() {
    let mut desk = Desk::open(Market::Spot).await;
    desk.fail_reads().await;
    desk.fill_order_of_bot().await;
    desk.harness.lose_events().await;
    desk.take(Step::Trade).await;

    let lookups = desk.harness.queries("order").await;
    desk.harness.call_simulator("DELETE", "/faults", json!(null)).await;
    desk.harness.fault_next("GET", &json!({"delay": {"after_ms": LOOKUP_DELAY_MS}})).await;
    within(120, "the lookup begins", async || desk.harness.queries("order").await > lookups).await;
    desk.take(Step::Archive).await;

    desk.read_trades().await;
    desk.assert_position("archived during the read").await;
}

/// Takes the steps while the trades cannot be read, and compares the position after the next read.
async fn run(market: Market, steps: &[Step]) {
    let mut desk = Desk::open(market).await;
    desk.fail_reads().await;
    for step in steps {
        desk.take(*step).await;
    }

    desk.read_trades().await;
    desk.assert_position(&format!("{market:?}: {steps:?}")).await;
}

struct Desk {
    harness: Harness,
    market: Market,
    symbol: String,
    trades: u64,
}

impl Desk {
    async fn open(market: Market) -> Self {
        let harness = match market {
            Market::Spot => Harness::with_slow_heartbeat(json!({}), 5).await,
            Market::Linear => Harness::futures(PositionMode::OneWay, json!({}), 5).await,
        };
        within(60, "all symbols open", async || harness.is_all_open().await).await;
        Self { harness, market, symbol: symbol(3), trades: 0 }
    }

    async fn take(&mut self, step: Step) {
        match step {
            Step::Trade => self.trade().await,
            Step::Archive => self.archive().await,
            Step::Failover => {
                let killed = self.harness.kill_leader().await;
                self.harness.restart(killed).await;
                sleep(EVENTS_WITHIN).await;
            }
        }
    }

    async fn trade(&mut self) {
        match self.market {
            Market::Spot => self.harness.buy_by_hand(&self.symbol).await,
            Market::Linear => self.harness.buy_futures_by_hand(&self.symbol).await,
        }
        self.trades += 1;
        sleep(EVENTS_WITHIN).await;
    }

    async fn fill_order_of_bot(&mut self) {
        let order = self.harness.place_resting_in(&self.symbol).await;
        self.harness.end_at_exchange("/fill", &self.symbol, order).await;
        self.trades += 1;
        sleep(EVENTS_WITHIN).await;
    }

    async fn archive(&self) {
        let leader = self.harness.leading().await;
        self.harness.cluster.skip_log_time(Duration::from_millis(SETTLED_MS));
        within(10, "the orders are archived", async || {
            leader.propose(vec![Action::Tick]).await;
            leader.local().orders().is_empty()
        })
        .await;
    }

    async fn fail_reads(&self) {
        let path = match self.market {
            Market::Spot => "/api/v3/myTrades",
            Market::Linear => "/fapi/v1/userTrades",
        };
        let answer = json!({"answer": {"signal": "backend_timeout", "executed": false}});
        let matched = json!({"path": path, "symbol": self.symbol});
        let fault = json!({"on": "request", "match": matched, "count": null, "do": answer});
        self.harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    }

    /// Ends the fault, and waits until the cursor of the symbol has moved.
    async fn read_trades(&self) {
        let cursor = async || {
            let state = self.harness.leading().await.local();
            state.trading().books().ledgers().read_to(&parse("main"), &parse(&self.symbol)).cloned()
        };

        let before = cursor().await;
        self.harness.call_simulator("DELETE", "/faults", json!(null)).await;
        within(120, "the trades are read", async || cursor().await != before).await;
    }

    /// An order that is known only by its trades moves the position once a query has shown its side.
    async fn assert_position(&self, case: &str) {
        within(120, "all orders are settled", async || {
            let state = self.harness.leading().await.local();
            state.orders().settled_count() == state.orders().len()
        })
        .await;
        assert_eq!(self.harness.position(&self.symbol).await, Decimal::from(self.trades).into(), "{case}");
    }
}
