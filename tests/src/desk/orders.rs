//! The orders of a generated desk: its pairs of account and symbol take turns. Every symbol trades near 100.

use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use crate::http;
use crate::wall_time::wall_ms;
use serde_json::{Value, json};
use tokio::time::interval;
use wire::v1;

use super::Size;

/// Ten orders a second.
const LOAD_INTERVAL: Duration = Duration::from_millis(100);

/// One in this many orders of the load is filled. It shares no factor with the number of pairs, so all pairs
/// have fills.
const FILLED_ONE_IN: usize = 7;

/// The number of the first symbol and account that the simulated exchange generates.
const FIRST_NUMBER: usize = 3;

/// Fate of an order at the exchange.
#[derive(Clone, Copy)]
pub enum Kind {
    /// Stays in the book, below the market.
    Resting,
    /// Expires at once without a fill.
    Expiring,
    Filled,
    /// A sale that is filled at once. The others buy.
    Sold,
}

/// A source of orders. Its clones share one counter, so no key is used twice.
#[derive(Clone)]
pub struct Orders {
    pub(super) size: Size,
    pub token: u64,
    /// Whether the accounts are in hedge mode. All orders are then for the LONG position.
    pub(super) is_futures: bool,
    pub(super) count: Rc<Cell<usize>>,
}

impl Orders {
    pub fn new(size: Size, token: u64) -> Self {
        Self { size, token, is_futures: false, count: Rc::default() }
    }

    /// Returns the names of the desk's accounts.
    pub fn accounts(size: Size) -> Vec<String> {
        (0..size.accounts).map(account).collect()
    }

    /// Returns the account and the symbol whose turn it is. The pairs are spread evenly over all symbols.
    pub fn next_pair(&self) -> (String, String) {
        let Size { accounts, symbols, pairs, .. } = self.size;
        let turn = self.count.get();
        self.count.set(turn + 1);

        let pair = turn % pairs;
        (account(pair % accounts), format!("{}USDT", asset(pair * symbols / pairs)))
    }

    /// Returns the body of `POST /api/v1/orders`.
    pub fn next(&self, kind: Kind) -> Value {
        let (account, symbol) = self.next_pair();
        let (side, time_in_force, price) = match kind {
            Kind::Resting => ("BUY", "GTC", "95"),
            Kind::Expiring => ("BUY", "IOC", "95"),
            Kind::Filled => ("BUY", "IOC", self.marketable_price(true)),
            Kind::Sold => ("SELL", "IOC", self.marketable_price(false)),
        };
        let mut order = json!({
            "key": format!("{}-{}", wall_ms(SystemTime::now()), self.count.get()), "lease": "bench", "token": self.token,
            "strategy": "bench", "algorithm": "bench", "trader": "bench", "account": account, "symbol": symbol,
            "side": side, "type": "LIMIT", "time_in_force": time_in_force, "quantity": "1", "price": price,
        });
        if self.is_futures {
            order["position_side"] = json!("LONG");
        }
        order
    }

    /// Returns a price at which an order trades at once. Futures allow only 5 % beyond the mark price.
    pub fn marketable_price(&self, buys: bool) -> &'static str {
        let [sale, purchase] = if self.is_futures { ["97", "103"] } else { ["95", "105"] };
        if buys { purchase } else { sale }
    }

    /// Returns an order for gRPC that is filled at once.
    pub fn next_filled(&self, buys: bool) -> v1::NewOrder {
        let (account, symbol) = self.next_pair();
        let [lease, strategy, algorithm, trader] = ["bench"; 4].map(str::to_owned);
        v1::NewOrder {
            key: format!("{}-{}", wall_ms(SystemTime::now()), self.count.get()),
            account,
            symbol,
            lease,
            strategy,
            algorithm,
            trader,
            token: self.token,
            side: if buys { v1::Side::Buy } else { v1::Side::Sell }.into(),
            r#type: v1::OrderType::Limit.into(),
            time_in_force: v1::TimeInForce::Ioc.into(),
            quantity: "0.1".into(),
            price: Some(if buys { "105" } else { "95" }.into()),
            ..Default::default()
        }
    }

    /// Submits ten orders a second, without waiting for answers. An order goes to the next node if one does
    /// not answer.
    pub async fn load(self, mut ports: Vec<u16>) -> Infallible {
        let mut ticks = interval(LOAD_INTERVAL);
        loop {
            ticks.tick().await;
            ports.rotate_left(1);

            let is_filled = self.count.get().is_multiple_of(FILLED_ONE_IN);
            let order = self.next(if is_filled { Kind::Filled } else { Kind::Expiring });
            let ports = ports.clone();
            tokio::spawn(async move {
                for port in ports {
                    if http::post(port, "/api/v1/orders", &order).await.is_ok() {
                        break;
                    }
                }
            });
        }
    }
}

/// Returns the base asset of a generated symbol, as the simulated exchange names it: `A0003` for the first.
pub fn asset(index: usize) -> String {
    format!("A{:04}", FIRST_NUMBER + index)
}

fn account(index: usize) -> String {
    format!("account{}", FIRST_NUMBER + index)
}
