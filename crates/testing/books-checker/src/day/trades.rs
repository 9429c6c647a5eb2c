//! The trades of a run: orders of the bots and by hand, filled in parts, at a price that moves.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rust_decimal::Decimal;
use serde_json::{Value, json};
use tokio::time::sleep;
use tonic::Request;
use wire::v1;
use wire::v1::lease_service_server::LeaseService;
use wire::v1::order_service_server::OrderService;

use super::Day;
use crate::cluster::Cluster;
use crate::desk::{ACCOUNT, GRID, HOLDINGS_SYMBOL, LEASE, OWN_SYMBOL, SHARED_SYMBOL, TREND};
use crate::exchange::Exchange;
use crate::plan::Market;

/// A restore blocks the lease for this time.
const LEASE_TTL_MS: u64 = 3_000;

/// Time in which an authorised order reaches the exchange.
const SEND_TIME: Duration = Duration::from_millis(20);

const OPENING_PRICE: i64 = 100;

/// The traders' own view of the market.
#[derive(Default)]
pub(super) struct Trading {
    /// Distance of every symbol's price from its opening price.
    price_change: i64,
    /// The coins on Spot that [`TREND`] and the person have bought together, and not offered yet.
    coins: BTreeMap<&'static str, Decimal>,
    /// The requests that fill the rest of the partly filled orders.
    resting: Vec<Value>,
    orders: u64,
}

/// A limit order, which rests until the run fills it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Order<'a> {
    /// `None`: a person places it at the exchange.
    pub(crate) strategy: Option<&'a str>,
    pub(crate) symbol: &'a str,
    pub(crate) is_buy: bool,
    pub(crate) quantity: Decimal,
    pub(crate) price: i64,
}

impl Day {
    pub(super) async fn trade(&mut self) {
        if self.random.random_ratio(1, 4)
            && let Some(rest) = self.trading.resting.pop()
        {
            self.exchange.in_market("/fill", rest).await;
            return;
        }

        let order = self.draw_order();
        let Some(fill) = self.place(order).await else { return };
        for _ in 0..self.random.random_range(0..3) {
            let mut part = fill.clone();
            part["quantity"] = json!(Decimal::new(self.random.random_range(51..90), 3).to_string());
            self.exchange.in_market("/fill", part).await;
        }

        if self.random.random_ratio(1, 6) {
            self.trading.resting.push(fill);
        } else if self.exchange.in_market("/fill", fill).await.is_some() && order.is_buy {
            self.trading.note_purchase(order);
        }
    }

    pub(super) async fn buy_for_bot(&mut self) {
        let order = self.order(Some(TREND), OWN_SYMBOL, true);
        if let Some(fill) = self.place(order).await {
            self.exchange.in_market("/fill", fill).await;
        }
    }

    /// Moves all prices, which fills the orders on the way.
    pub(super) async fn move_price(&mut self) {
        self.trading.price_change += self.random.random_range(-3..=3);
        let price = (OPENING_PRICE + self.trading.price_change).to_string();
        for symbol in [OWN_SYMBOL, SHARED_SYMBOL, HOLDINGS_SYMBOL] {
            self.exchange.in_market("/price", json!({"symbol": symbol, "price": price})).await;
        }
    }

    /// Draws an order. On Spot a sale is one of coins that the run has bought, except in the symbol of the
    /// holdings. So the judge knows which sales have a profit.
    fn draw_order(&mut self) -> Order<'static> {
        let kinds: &[_] = if self.plan.market == Market::Spot {
            &[
                (Some(TREND), OWN_SYMBOL, true),
                (Some(TREND), OWN_SYMBOL, false),
                (Some(TREND), SHARED_SYMBOL, true),
                (Some(TREND), SHARED_SYMBOL, false),
                (Some(GRID), SHARED_SYMBOL, true),
                (None, OWN_SYMBOL, true),
                (None, OWN_SYMBOL, false),
                (None, SHARED_SYMBOL, false),
                (None, HOLDINGS_SYMBOL, false),
            ]
        } else {
            &[
                (Some(TREND), OWN_SYMBOL, true),
                (Some(TREND), OWN_SYMBOL, false),
                (Some(GRID), SHARED_SYMBOL, true),
                (Some(GRID), SHARED_SYMBOL, false),
                (None, OWN_SYMBOL, true),
                (None, SHARED_SYMBOL, false),
            ]
        };
        let (strategy, symbol, is_buy) = *kinds.choose(&mut self.random).expect("it is not empty");
        let order = self.order(strategy, symbol, is_buy);
        if is_buy || symbol == HOLDINGS_SYMBOL || self.plan.market != Market::Spot {
            return order;
        }

        let coins = self.trading.coins.entry(symbol).or_default();

        // A sale by hand of a strategy's coins needs an operator, who says whose they were.
        if *coins < order.quantity || strategy.is_none() && self.plan.is_sabotaged {
            return self.order(Some(TREND), symbol, true);
        }
        *coins -= order.quantity;
        order
    }

    fn order(
        &mut self,
        strategy: Option<&'static str>,
        symbol: &'static str,
        is_buy: bool,
    ) -> Order<'static> {
        let distance = if is_buy { -2 } else { 2 };
        let price = OPENING_PRICE + self.trading.price_change + distance;
        Order {
            strategy,
            symbol,
            is_buy,
            quantity: Decimal::new(self.random.random_range(200..999), 3),
            price,
        }
    }

    /// Places an order, and returns the request that fills it; `None` if it is refused.
    async fn place(&mut self, order: Order<'_>) -> Option<Value> {
        // In hedge mode an order opens the position of its side, or closes a part of the other.
        let is_long = order.is_buy != self.random.random_ratio(1, 4);
        let position_side = match self.plan.market {
            Market::Hedge if is_long => v1::PositionSide::Long,
            Market::Hedge => v1::PositionSide::Short,
            Market::Spot | Market::OneWay => v1::PositionSide::Unspecified,
        };

        self.trading.orders += 1;
        let fill = match order.strategy {
            Some(strategy) => {
                let token = acquire(&self.cluster, LEASE_TTL_MS).await?;
                let fill = submit(&self.cluster, order, position_side, (token, self.trading.orders)).await?;
                self.judge
                    .owners
                    .note_order(fill["client_order_id"].as_str().expect("it has an id"), strategy);
                fill
            }
            None => place_by_hand(&self.exchange, order, position_side).await?,
        };

        tracing::info!("{order:?} {position_side:?} {fill}");
        self.count(if order.strategy.is_some() { "orders of bots" } else { "orders by hand" });
        Some(fill)
    }
}

impl Trading {
    /// Gives a futures account a position, and an order that has added to it and is still open.
    pub(super) async fn leave_partly_filled_order(&mut self, exchange: &Exchange) {
        let side = if exchange.market == Market::Hedge {
            v1::PositionSide::Long
        } else {
            v1::PositionSide::Unspecified
        };
        for (price, filled) in [(96, "2"), (98, "0.5")] {
            let order =
                Order { strategy: None, symbol: OWN_SYMBOL, is_buy: true, quantity: Decimal::TWO, price };
            let mut fill = place_by_hand(exchange, order, side).await.expect("the order is valid");
            self.resting = vec![fill.clone()];

            fill["quantity"] = json!(filled);
            exchange.in_market("/fill", fill).await.expect("the order rests");
        }
        exchange.in_market("/price", json!({"symbol": OWN_SYMBOL, "price": "100"})).await;
    }

    /// Makes the coins of a filled purchase available, without those that its fee may have taken.
    fn note_purchase(&mut self, order: Order<'static>) {
        if order.strategy != Some(GRID) {
            *self.coins.entry(order.symbol).or_default() += order.quantity * Decimal::new(99, 2);
        }
    }
}

/// Returns the fencing token of the bots' lease; `None` while a restore blocks it.
pub(crate) async fn acquire(cluster: &Cluster, ttl_ms: u64) -> Option<u64> {
    let request = v1::AcquireRequest {
        name: LEASE.into(),
        holder: "bot".into(),
        ttl_ms,
        take_over: true,
        ..Default::default()
    };
    let answer = cluster.leases().acquire(Request::new(request)).await.ok()?.into_inner();
    answer.lease.filter(|_| answer.acquired).and_then(|lease| lease.token)
}

/// Submits an order under a token, with a number for its key. Returns the request that fills it.
pub(crate) async fn submit(
    cluster: &Cluster,
    order: Order<'_>,
    position_side: v1::PositionSide,
    (token, number): (u64, u64),
) -> Option<Value> {
    let new_order = v1::NewOrder {
        key: format!("{}-{number}", cluster.replica().wall_ms()),
        account: ACCOUNT.into(),
        strategy: order.strategy?.into(),
        algorithm: "random".into(),
        trader: "bot".into(),
        symbol: order.symbol.into(),
        side: if order.is_buy { v1::Side::Buy } else { v1::Side::Sell }.into(),
        r#type: v1::OrderType::Limit.into(),
        time_in_force: v1::TimeInForce::Gtc.into(),
        quantity: order.quantity.to_string(),
        price: Some(order.price.to_string()),
        position_side: position_side.into(),
        lease: LEASE.into(),
        token,
        ..Default::default()
    };
    let request = v1::SubmitRequest { order: Some(new_order), ..Default::default() };
    let answer = cluster.orders().submit(Request::new(request)).await;
    let placed = answer.inspect_err(|refusal| tracing::info!("refused: {}", refusal.message())).ok()?;

    sleep(SEND_TIME).await;
    Some(json!({"symbol": order.symbol, "client_order_id": placed.into_inner().order?.client_order_id}))
}

async fn place_by_hand(
    exchange: &Exchange,
    order: Order<'_>,
    position_side: v1::PositionSide,
) -> Option<Value> {
    let mut body = json!({
        "symbol": order.symbol,
        "side": if order.is_buy { "BUY" } else { "SELL" },
        "type": "LIMIT",
        "timeInForce": "GTC",
        "quantity": order.quantity.to_string(),
        "price": order.price.to_string(),
    });
    if position_side != v1::PositionSide::Unspecified {
        body["positionSide"] = json!(position_side.as_str_name().trim_start_matches("POSITION_SIDE_"));
    }

    // An id of the exchange can be that of another order after a reset.
    let placed = exchange.in_market("/orders", body).await?;
    Some(json!({"symbol": order.symbol, "client_order_id": placed["clientOrderId"]}))
}
