//! A bot that orders through every node, and knows only what a user knows: whether the exchange has executed
//! its orders.

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde_json::Value;
use tests::desk::orders::{Kind, Orders};
use tests::http;
use tests::wall_time::wall_ms;
use tokio::time::{Instant, interval, sleep, timeout};

/// Time between two orders. The nodes take turns.
const ORDER_INTERVAL: Duration = Duration::from_millis(100);

/// Time from its authorisation after which an order has failed: a bot cannot trade with answers that come
/// later.
const ANSWER_WAIT: Duration = Duration::from_secs(2);

const POLL_PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Bot {
    orders: Orders,
    ports: Vec<u16>,
    /// For each node, the time at which the last order through it was executed.
    last_executed: RefCell<Vec<Instant>>,
    /// Wall times at which the executed orders were authorised.
    authorized_ms: RefCell<Vec<u64>>,
}

impl Bot {
    pub(super) fn new(orders: Orders, ports: Vec<u16>) -> Self {
        let last_executed = RefCell::new(vec![Instant::now(); ports.len()]);
        Self { orders, ports, last_executed, authorized_ms: RefCell::default() }
    }

    /// Places buys and sales in turn, each without waiting for the one before. Never returns.
    pub(super) async fn trade(&self) -> Infallible {
        let (mut ticks, mut in_flight) = (interval(ORDER_INTERVAL), FuturesUnordered::new());
        let mut number = 0;
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    let kind = if number % 2 == 0 { Kind::Filled } else { Kind::Sold };
                    in_flight.push(self.order(number % self.ports.len(), kind));
                    number += 1;
                }
                // Orders that fail are the point of the test.
                Some(_) = in_flight.next() => {}
            }
        }
    }

    /// Returns the longest time for which some node has had no order executed.
    pub(super) fn longest_silence(&self) -> Duration {
        self.last_executed.borrow().iter().map(Instant::elapsed).max().unwrap_or_default()
    }

    /// Returns the times longer than `time_min` in which no node took an order that was executed.
    pub(super) fn stops_since(&self, since: SystemTime, time_min: Duration) -> Vec<Duration> {
        let since_ms = wall_ms(since);
        let mut times_ms: Vec<u64> = self.authorized_ms.borrow().iter().map(|ms| since_ms.max(*ms)).collect();
        times_ms.sort_unstable();

        let gaps = times_ms.windows(2).map(|pair| Duration::from_millis(pair[1] - pair[0]));
        // The bot does not try between two orders, so that time is no stop.
        gaps.map(|gap| gap.saturating_sub(ORDER_INTERVAL)).filter(|gap| *gap > time_min).collect()
    }

    /// Places an order through a node, and records it if it is filled within [`ANSWER_WAIT`].
    async fn order(&self, node: usize, kind: Kind) -> Result<()> {
        let answer = http::post(self.ports[node], "/api/v1/orders", &self.orders.next(kind)).await?;
        ensure!(answer.code == 200, "the order is refused");
        let order: Value = serde_json::from_str(&answer.body)?;
        let authorized_ms = order["timestamp_ms"].as_u64().context("no timestamp")?;

        let age = Duration::from_millis(wall_ms(SystemTime::now()).saturating_sub(authorized_ms));
        let time_left = ANSWER_WAIT.checked_sub(age).context("the answer is too late")?;
        timeout(time_left, until_filled(self.ports[node], &order["order_id"])).await??;

        self.last_executed.borrow_mut()[node] = Instant::now();
        self.authorized_ms.borrow_mut().push(authorized_ms);
        Ok(())
    }
}

async fn until_filled(port: u16, id: &Value) -> Result<()> {
    loop {
        sleep(POLL_PAUSE).await;
        let order: Value =
            serde_json::from_str(&http::get(port, &format!("/api/v1/orders/{id}")).await?.body)?;
        if order["status"] == "FILLED" {
            return Ok(());
        }
    }
}
