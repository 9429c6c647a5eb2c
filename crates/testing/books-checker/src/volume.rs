//! The benchmark of the books: one node, and days of many fills in 200 symbols.
//!
//! The first day has its true length, which shows the weight and the delay of the verification. Ten more
//! follow in less than an hour each, with a leap of the clocks between them. Then the statement of the last
//! day is timed beside that of the first. The disk is in memory, so the times are those of a warm page cache.

use std::time::Duration;

use futures_util::future::join_all;
use peak_alloc::PeakAlloc;
use rust_decimal::Decimal;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Request;
use venue_sim::engine::Symbol;
use wire::v1;
use wire::v1::account_service_server::AccountService;

use crate::cluster::Cluster;
use crate::day::trades::{Order, acquire, submit};
use crate::desk::{self, ACCOUNT, TREND};
use crate::exchange::Exchange;
use crate::plan::Market;
use crate::urgent_passes::UrgentPasses;

const SYMBOLS: usize = 200;
const LATER_DAYS: u32 = 10;

/// Number of orders that a later day places at once. They share their log entries, which saves the run most
/// of its time.
const BATCH: u64 = 50;

/// Mean time between two orders that keeps them within the exchange's rate limit.
const ORDER_INTERVAL: Duration = Duration::from_millis(20);

const MINUTE: Duration = Duration::from_secs(60);
const MINUTES_OF_A_DAY: u32 = 24 * 60;

/// The first whole trading day is the 15th of this month, and begins this long after the run.
const MONTH: &str = "2023-11";
const FIRST_WHOLE_DAY: u32 = 15;
const UNTIL_FIRST_WHOLE_DAY: Duration = Duration::from_secs(165);

/// Binance's weight of a page of trades, and its limit for a minute.
const TRADES_WEIGHT: u64 = 20;
const WEIGHT_PER_MINUTE: u64 = 6_000;

/// Number of timings of which a statement's time is the median.
const TIMINGS: usize = 5;

/// Number of orders whose history is weighed.
const WEIGHED_ORDERS: u64 = 20_000;

const LEASE_TTL_MS: u64 = 3_600_000;

struct Desk {
    exchange: Exchange,
    cluster: Cluster,
    symbols: Vec<Symbol>,
    orders: u64,
}

/// The cost of one statement.
struct Cost {
    time: Duration,
    heap_bytes: usize,
}

/// Runs the benchmark with this many fills a day, and prints its figures. `heap` is the global allocator.
pub async fn run(fills: u64, heap: &PeakAlloc) {
    let begun = Instant::now();
    let mut desk = Desk::open().await;
    sleep_until(begun + UNTIL_FIRST_WHOLE_DAY).await;

    desk.trade_whole_day(fills).await;
    let first = desk.time_statement(FIRST_WHOLE_DAY, heap).await;
    println!("statement of that day: {first}");

    for day in 1..=LATER_DAYS {
        eprintln!("trading day {day} of {LATER_DAYS} more …");
        desk.trade(fills, BATCH).await;
        desk.leap_to_next_day().await;
    }
    let last = desk.time_statement(FIRST_WHOLE_DAY + LATER_DAYS, heap).await;
    let ratio = last.time.div_duration_f64(first.time);
    println!("statement with {LATER_DAYS} such days before it: {last}; {ratio:.2} × the time");
    desk.cluster.nodes.kill(1).await;

    planted::limits::SETTLED_ORDERS.lower_to(SYMBOLS);
    println!("history of a filled order: {:.0} bytes", history_bytes_of_an_order().await);
}

async fn history_bytes_of_an_order() -> f64 {
    let mut desk = Desk::open().await;
    desk.trade(WEIGHED_ORDERS, 1).await;

    // The newest records are in no file yet.
    let (in_files, in_all) = {
        let state = desk.cluster.replica().local();
        let in_files = state.history().sealed_count() * domain::limits::HISTORY_RECORDS_PER_FILE as u64;
        (in_files, in_files + state.history().tail().len() as u64)
    };
    let disk = &desk.cluster.nodes.disks[&1];
    let files = disk.names().into_iter().filter(|name| name.starts_with("history/"));
    let bytes: usize = files.filter_map(|name| disk.bytes(&name)).map(|bytes| bytes.len()).sum();

    desk.cluster.nodes.kill(1).await;
    bytes as f64 * in_all as f64 / in_files as f64 / WEIGHED_ORDERS as f64
}

impl Desk {
    async fn open() -> Self {
        let symbols = desk::symbols(Market::Spot, SYMBOLS);
        let exchange = Exchange::start(Market::Spot, &symbols);
        exchange
            .post("/settings", json!({"orders_per_10_seconds": 10_000, "orders_per_day": 10_000_000}))
            .await;

        let cluster = Cluster::found(1, domain::FeatureLevel::NEWEST.0, &exchange).await;
        cluster.configure(desk::configuration(Market::Spot, &symbols)).await;
        cluster.until_open().await;
        Self { exchange, cluster, symbols, orders: 0 }
    }

    /// Spreads the fills over a day, and prints the greatest weight and delay of the verification.
    async fn trade_whole_day(&mut self, fills: u64) {
        // Faults that do nothing count the reads of trades. The first takes those of the fast path, which
        // have an id.
        for parameter in [Some("fromId"), None] {
            let reads = json!({"path": "/api/v3/myTrades", "parameter": parameter});
            self.exchange
                .add_fault(json!({"on": "request", "match": reads, "count": null, "do": {"delay": {}}}))
                .await;
        }

        let begun = Instant::now();
        let urgent_passes = UrgentPasses::count();
        let (mut reads, mut routine_max, mut urgent, mut delay_max_ms) = (0, 0, 0, 0);
        for minute in 1..=MINUTES_OF_A_DAY {
            // The last minute is left free, so that all fills are in this day.
            let due = fills * u64::from(minute) / u64::from(MINUTES_OF_A_DAY - 1);
            self.trade(due.min(fills) - self.orders, 1).await;
            sleep_until(begun + minute * MINUTE).await;

            let faults = self.exchange.get("/faults").await;
            let before =
                std::mem::replace(&mut reads, faults["faults"][1]["seen"].as_u64().expect("a count"));
            let urgent_now = urgent_passes.take();
            urgent += urgent_now;

            // In the first minutes the fast path has no ids yet.
            if minute > 10 {
                routine_max = routine_max.max((reads - before).saturating_sub(urgent_now));
            }

            let verified_ms = self.cluster.report().await.verified_ms.expect("the verification has begun");
            delay_max_ms = delay_max_ms.max(self.exchange.clock.now_ms() - verified_ms);
        }
        self.exchange.end_faults().await;

        let weight_max = routine_max * TRADES_WEIGHT;
        let mean = reads * TRADES_WEIGHT / u64::from(MINUTES_OF_A_DAY);
        println!("a day of {fills} fills in {SYMBOLS} symbols");
        println!("weight of the verification in a minute: {mean} of {WEIGHT_PER_MINUTE} on average");
        println!("weight of its routine passes: at most {weight_max}; urgent passes: {urgent}");
        println!("age of the oldest row that is not verified: at most {} s", delay_max_ms / 1_000);
    }

    /// Fills orders in batches of `at_once`.
    async fn trade(&mut self, fills: u64, at_once: u64) {
        let token = acquire(&self.cluster, LEASE_TTL_MS).await.expect("the lease is free");
        let last = self.orders + fills;
        while self.orders < last {
            let batch = self.orders..last.min(self.orders + at_once);
            let due = Instant::now() + ORDER_INTERVAL * (batch.end - batch.start) as u32;

            let placed = join_all(batch.map(|number| self.place(token, number))).await;
            sleep_until(due).await;

            for fill in placed {
                self.exchange.post("/fill", fill).await;
                self.orders += 1;
            }
        }
    }

    /// Places an order, and returns the request that fills it. Each symbol is bought and sold in turn.
    async fn place(&self, token: u64, number: u64) -> Value {
        let (round, symbol) = (number / SYMBOLS as u64, number as usize % SYMBOLS);
        let is_buy = round.is_multiple_of(2);
        let order = Order {
            strategy: Some(TREND),
            symbol: &self.symbols[symbol].name,
            is_buy,
            quantity: Decimal::new(200 + i64::from(is_buy) * 60 + (number * 7_919 % 53) as i64, 3),
            price: if is_buy { 98 } else { 102 },
        };

        let fill = submit(&self.cluster, order, v1::PositionSide::Unspecified, (token, number)).await;
        fill.expect("the order passes")
    }

    async fn leap_to_next_day(&self) {
        let traded_ms = self.exchange.clock.now_ms();
        self.until_verified(traded_ms).await;

        let day = MINUTES_OF_A_DAY * MINUTE;
        self.exchange.clock.skip(day);
        self.cluster.nodes.step_clock(1, 1);
        self.cluster.nodes.skip_log_time(day);
        sleep(MINUTE).await;
        self.cluster.until_open().await;
    }

    async fn until_verified(&self, at_ms: i64) {
        while self.cluster.report().await.verified_ms <= Some(at_ms) {
            sleep(MINUTE).await;
        }
    }

    /// Waits until a day of the month is final, and measures its statement.
    async fn time_statement(&self, day: u32, heap: &PeakAlloc) -> Cost {
        self.until_verified(self.exchange.clock.now_ms()).await;
        sleep(MINUTE).await;

        let request = v1::StatementRequest {
            account: ACCOUNT.into(),
            day: format!("{MONTH}-{day}"),
            ..Default::default()
        };
        let mut costs = Vec::new();
        for _ in 0..TIMINGS {
            heap.reset_peak_usage();
            let (begun, heap_before) = (std::time::Instant::now(), heap.current_usage());
            let answer = self.cluster.accounts().statement(Request::new(request.clone())).await;
            costs.push(Cost {
                time: begun.elapsed(),
                heap_bytes: heap.peak_usage().saturating_sub(heap_before),
            });

            let statement =
                answer.expect("the history is complete").into_inner().statement.expect("it is set");
            assert!(
                statement.is_final && statement.strategies.iter().all(|it| it.fees != "0"),
                "{statement:?}"
            );
        }

        costs.sort_by_key(|cost| cost.time);
        costs.swap_remove(TIMINGS / 2)
    }
}

impl std::fmt::Display for Cost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{:.2} s and {:.1} MiB",
            self.time.as_secs_f64(),
            self.heap_bytes as f64 / f64::from(1 << 20)
        )
    }
}
