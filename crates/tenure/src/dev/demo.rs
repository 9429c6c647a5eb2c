//! `tenure dev --demo`: two bots that compete for the lease `demo`, and trade on the account `main` while
//! they hold it.
//!
//! The holder keeps a position under a stop, quotes on both sides and sometimes takes the market. After its
//! turn it stops renewing, as if it had crashed, and the other bot takes over. A bot that is refused tries
//! again in its next round, so the bots outlast failovers and kill switches.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::Result;
use cli_common::audit::audit_reason;
use cli_common::requests;
use tenure_client::{Client, Error, LeaseGuard, LeaseOptions, order_key, request_id};
use tokio::time::sleep;
use wire::v1::{self, OrderStatus, OrderType, Side};

/// The name of the strategy and of its lease.
const NAME: &str = "demo";
const ACCOUNT: &str = "main";

/// A symbol that the bots trade. Its prices have two decimals.
struct Market {
    symbol: &'static str,
    /// The quantity of a quote.
    quantity: &'static str,
    /// The position that the bots keep, so that their profit moves with the price.
    inventory: f64,
    position_max: &'static str,
}

const MARKETS: [Market; 2] = [
    Market { symbol: "BTCUSDT", quantity: "0.001", inventory: 0.12, position_max: "0.2" },
    Market { symbol: "ETHUSDT", quantity: "0.02", inventory: 1.0, position_max: "2.5" },
];

/// In USDT: several times the fees of a day.
const DAILY_LOSS_MAX: &str = "5000";

const TTL: Duration = Duration::from_secs(5);
const TURN: Duration = Duration::from_secs(60);

/// Pause between two rounds. A round has about three orders: 130,000 a day, and the exchange allows 200,000.
const PAUSE: Duration = Duration::from_secs(2);

/// The distance of a quote from the market price, as a share of it.
const HALF_SPREAD: f64 = 0.0005;

/// The distance of a stop below the market price, as a share of it.
const STOP_DISTANCE: f64 = 0.03;

/// The part of the inventory that its stops cover. The quotes trade the rest back and forth.
const COVERED_SHARE: f64 = 0.9;

/// Adds the strategy of the bots to the desk, unless it is there.
pub async fn add_strategy(client: &Client) -> Result<()> {
    let shown = requests::show_desk(client).await?;
    let mut configuration = shown.configuration.unwrap_or_default();
    if configuration.strategies.iter().any(|strategy| strategy.id == NAME) {
        return Ok(());
    }

    let position_max = |market: Market| v1::SymbolLimits {
        symbol: market.symbol.into(),
        limits: Some(v1::Limits { position_max: Some(market.position_max.into()), ..Default::default() }),
    };
    configuration.strategies.push(v1::Strategy {
        id: NAME.into(),
        accounts: vec![ACCOUNT.into()],
        lease: NAME.into(),
        limits: Some(v1::Limits {
            open_orders_max: Some(10),
            daily_loss_max: Some(DAILY_LOSS_MAX.into()),
            ..Default::default()
        }),
        symbol_limits: MARKETS.map(position_max).into(),
        ..Default::default()
    });

    let request = v1::ApplyRequest {
        configuration: Some(configuration),
        dry_run: false,
        reason: Some(audit_reason("strategy of tenure dev --demo".into())),
        request_id: request_id(),
        expected: Some(shown.revision),
    };
    client.call(|c| async { Client::config(c).apply(request.clone()).await }).await?;
    Ok(())
}

/// Runs both bots until it is dropped.
pub async fn trade(client: &Client) -> Infallible {
    // The client warns of each retry, which would flood the terminal during a fault. All its tasks run on
    // this thread.
    let _quiet = tracing::subscriber::set_default(tracing::subscriber::NoSubscriber::new());
    tokio::join!(compete(client, "bot-1"), compete(client, "bot-2")).0
}

/// Runs one bot: acquires the lease, trades for one turn, lets the lease expire, and begins again.
async fn compete(client: &Client, holder: &str) -> Infallible {
    loop {
        if let Ok(lease) = client.acquire(&LeaseOptions::new(NAME, holder, TTL)).await {
            let bot = Bot { client, holder, lease };
            let began = Instant::now();
            for market in MARKETS.iter().cycle() {
                if began.elapsed() > TURN || bot.lease.check().is_err() {
                    break;
                }
                // The console shows why trading is stopped.
                let _ = bot.round(market).await;
                sleep(PAUSE).await;
            }
            // A lease that expired after each turn would look like a bot that keeps crashing.
            let _ = bot.lease.release().await;
        }
        // Longer than the lease lasts, so that the other bot gets it.
        sleep(TTL + PAUSE).await;
    }
}

struct Bot<'a> {
    client: &'a Client,
    holder: &'a str,
    lease: LeaseGuard,
}

/// The type of an order, with its price.
#[derive(Clone, Copy)]
enum Terms {
    Market,
    Limit(f64),
    Stop(f64),
}

impl Bot<'_> {
    /// Replaces the quotes of a symbol, and places a missing stop. In some rounds it also sends a market
    /// order towards the inventory.
    async fn round(&self, market: &Market) -> Result<(), Error> {
        let &Market { symbol, quantity, inventory, .. } = market;
        let (stops, quotes): (Vec<_>, Vec<_>) =
            self.open_orders(symbol).await?.into_iter().partition(|order| order.stop_price.is_some());
        for quote in quotes.iter().filter(|quote| quote.status() != OrderStatus::Submitting) {
            self.cancel(quote.order_id).await?;
        }

        let request = v1::PositionsRequest {
            account: ACCOUNT.into(),
            strategy: NAME.into(),
            symbol: symbol.into(),
            last_known: false,
        };
        let listed = self.client.call_any(|c| async { Client::accounts(c).positions(request.clone()).await });
        let position = listed.await?.positions.pop().unwrap_or_default();
        let price = position.price.and_then(|price| price.parse::<f64>().ok());
        let held = position.quantity.parse::<f64>().unwrap_or_default();

        // A position far below the inventory is built up in thirds.
        let covered = inventory * COVERED_SHARE;
        if held < covered && stops.is_empty() {
            self.submit(symbol, &format!("{:.3}", inventory / 3.0), Side::Buy, Terms::Market).await?;
        } else if rand::random_bool(0.4) {
            let side = if held > inventory { Side::Sell } else { Side::Buy };
            self.submit(symbol, quantity, side, Terms::Market).await?;
        }

        let Some(price) = price else { return Ok(()) };
        if held >= covered && stops.is_empty() {
            let stop = Terms::Stop(price * (1.0 - STOP_DISTANCE));
            self.submit(symbol, &format!("{covered:.3}"), Side::Sell, stop).await?;
        }

        let (bid, ask) = tokio::join!(
            self.submit(symbol, quantity, Side::Buy, Terms::Limit(price * (1.0 - HALF_SPREAD))),
            self.submit(symbol, quantity, Side::Sell, Terms::Limit(price * (1.0 + HALF_SPREAD))),
        );
        bid.and(ask)
    }

    /// Returns the open orders of the strategy, also those of the other bot.
    async fn open_orders(&self, symbol: &str) -> Result<Vec<v1::Order>, Error> {
        let statuses = [OrderStatus::Submitting, OrderStatus::Open, OrderStatus::PartiallyFilled];
        let request = v1::ListOrdersRequest {
            strategy: NAME.into(),
            symbol: symbol.into(),
            statuses: statuses.map(Into::into).into(),
            ..Default::default()
        };
        Ok(self.client.list_orders(request).await?.orders)
    }

    async fn cancel(&self, order_id: u64) -> Result<(), Error> {
        let request = v1::CancelRequest {
            which: Some(v1::cancel_request::Which::OrderId(order_id)),
            lease: NAME.into(),
            token: self.lease.token(),
            request_id: request_id(),
        };
        self.client.cancel(request).await.map(drop)
    }

    async fn submit(&self, symbol: &str, quantity: &str, side: Side, terms: Terms) -> Result<(), Error> {
        let (order_type, price, stop_price) = match terms {
            Terms::Market => (OrderType::Market, None, None),
            Terms::Limit(price) => (OrderType::Limit, Some(price), None),
            Terms::Stop(price) => (OrderType::StopLoss, None, Some(price)),
        };
        let order = v1::NewOrder {
            key: order_key(),
            account: ACCOUNT.into(),
            strategy: NAME.into(),
            algorithm: "quoter".into(),
            trader: self.holder.into(),
            symbol: symbol.into(),
            side: side.into(),
            r#type: order_type.into(),
            quantity: quantity.into(),
            price: price.map(|price| format!("{price:.2}")),
            stop_price: stop_price.map(|price| format!("{price:.2}")),
            lease: NAME.into(),
            token: self.lease.token(),
            ..Default::default()
        };
        self.client.submit(order).await.map(drop)
    }
}
