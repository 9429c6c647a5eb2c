//! A desk of any size, for benchmarks and tests under load: gateway accounts, and symbols that all trade
//! near 100.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::orders::{Kind, Orders, asset};
use super::{Desk, POLL_PAUSE, Setup, TIMEOUT};
use crate::{http, wait};

/// Limit of the position in each symbol that no load reaches.
const POSITION_MAX: u32 = 1_000_000;

/// Number of orders in one request: the limit of the API.
const BATCH_ORDERS: usize = 20;

/// Time after which an order of a batch will not be sent any more.
const BATCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Binance's limit of unfilled orders.
const ORDERS_PER_10_SECONDS: u32 = 100;

/// Dimensions of a generated desk, and the simulated round trip to its exchange.
#[derive(Clone, Copy)]
pub struct Size {
    pub accounts: usize,
    pub symbols: usize,
    /// Pairs of account and symbol that get orders.
    pub pairs: usize,
    pub round_trip_ms: u32,
}

impl Setup {
    /// Returns three nodes with a generated desk file. The test holds the lease `bench`, whose strategy
    /// trades on all accounts.
    pub fn generated(size: Size) -> Self {
        // The desk leaves out the two symbols and the two accounts that every simulated exchange has.
        let exchange_flags = vec![
            format!("--symbols={}", size.symbols + 2),
            format!("--accounts={}", size.accounts + 2),
            format!("--round-trip-ms={}", size.round_trip_ms),
        ];
        Self {
            desk_file: Some(desk_file(size, POSITION_MAX)),
            lease: "bench",
            accounts: Orders::accounts(size),
            exchange_flags,
            size: Some(size),
            ..Self::example()
        }
    }

    /// Returns the same with futures accounts in hedge mode, and with a limit for each position.
    pub fn generated_futures(size: Size, position_max: u32) -> Self {
        let mut setup = Self::generated(size);

        let flags =
            setup.accounts.iter().map(|account| format!("--futures-account={account},hedge,leverage=5"));
        setup.exchange_flags.extend(flags);

        let settings = "position_mode = 'hedge'\nleverage = 5\nmargin_type = 'cross'\n";
        let desk_file = Some(desk_file_of(size, position_max, "binance-usdm", settings));
        Self { desk_file, is_futures: true, ..setup }
    }
}

impl Desk {
    /// Places `count` more resting orders, with the exchange close by and without its order limit.
    pub async fn rest(&self, count: usize) -> Result<()> {
        self.wait_open().await?;
        self.control("/settings", json!({"round_trip_ms": 0, "orders_per_10_seconds": u32::MAX})).await?;

        let port = self.nodes[self.leader().await?].file.http_port();
        let begun = Instant::now();
        let mut arrived = self.orders_arrived().await?;
        let goal = arrived + count;
        while arrived < goal {
            let batch_goal = goal.min(arrived + BATCH_ORDERS);
            let batch: Vec<Value> =
                (arrived..batch_goal).map(|_| self.orders().next(Kind::Resting)).collect();
            let answer = http::post(port, "/api/v1/orders/batch", &json!({"orders": batch})).await?;
            ensure!(
                begun.elapsed() < TIMEOUT,
                "only {arrived} of {goal} orders were placed: {}",
                answer.body
            );

            // Orders that never arrive are replaced by the next batch.
            let sent = Instant::now();
            while arrived < batch_goal && sent.elapsed() < BATCH_TIMEOUT {
                sleep(Duration::from_millis(2)).await;
                arrived = self.orders_arrived().await?;
            }
        }

        // The orders above must not count against the limit that returns now.
        self.reset_order_counts().await?;
        let round_trip_ms = self.orders().size.round_trip_ms;
        let settings =
            json!({"round_trip_ms": round_trip_ms, "orders_per_10_seconds": ORDERS_PER_10_SECONDS});
        self.control("/settings", settings).await
    }

    /// Makes the exchange forget the orders that each account has sent in the present ten seconds.
    async fn reset_order_counts(&self) -> Result<()> {
        for account in Orders::accounts(self.orders().size) {
            self.control("/order-count", json!({"account": account, "per_10_seconds": 0})).await?;
        }
        Ok(())
    }

    /// Submits orders until one reaches the exchange.
    pub async fn wait_trading(&self) -> Result<()> {
        let before = self.orders_arrived().await?;
        wait::until(TIMEOUT, "an order at the exchange", || async {
            let order = self.orders().next(Kind::Expiring);
            let answer = http::post(self.nodes[0].file.http_port(), "/api/v1/orders", &order).await?;
            sleep(POLL_PAUSE).await;
            ensure!(self.orders_arrived().await? > before, "{}", answer.body);
            Ok(Some(()))
        })
        .await
    }
}

/// Returns the desk file of a size, with a limit for the position in each symbol.
pub fn desk_file(size: Size, position_max: u32) -> String {
    desk_file_of(size, position_max, "binance-spot", "")
}

/// Does the same for a kind of venue, with further settings for each account.
fn desk_file_of(size: Size, position_max: u32, kind: &str, settings: &str) -> String {
    const RULES: &str = "quote = 'USDT'\ntick = '0.01'\nstep = '0.001'\nquantity_min = '0.001'\nquantity_max = '9000'\n\
        notional_min = '5'\norder_types = ['LIMIT']\nreference_price = '100'";
    const LIMITS: &str =
        "price_collar_bps = 1000, open_orders_max = 100000, daily_notional_max = '1000000000'";

    let accounts = Orders::accounts(size);
    let mut text = format!("day_offset_minutes = 0\n[venues.sim]\nkind = '{kind}'\n");
    for base in (0..size.symbols).map(asset) {
        text += &format!("[venues.sim.symbols.{base}USDT]\nbase = '{base}'\n{RULES}\n");
    }
    for account in &accounts {
        text += &format!("[accounts.{account}]\nvenue = 'sim'\nmode = 'gateway'\n{settings}");
        text += &format!("limits = {{ {LIMITS}, position_max = '{position_max}', long_only = false }}\n");
    }
    text += &format!("[strategies.bench]\naccounts = {accounts:?}\nlease = 'bench'\n");
    text
}
