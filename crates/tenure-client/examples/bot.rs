//! Holds the lease `manual` and places one order. The arguments are the endpoints.

use std::time::Duration;

use tenure_client::{Client, ConnectOptions, Error, LeaseOptions, order_key, v1};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::new(std::env::args().skip(1), ConnectOptions::from_env()?)?;
    let holder = format!("bot-{}", std::process::id());
    let lease = client.acquire(&LeaseOptions::new("manual", holder, Duration::from_secs(10))).await?;
    println!("holding the lease under token {}; press Enter to buy", lease.token());
    tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await?;

    let mut order = v1::NewOrder { key: order_key(), hold_ms: 30_000, ..Default::default() };
    (order.account, order.strategy) = ("main".into(), "manual".into());
    (order.algorithm, order.trader) = ("example".into(), "ann".into());
    (order.symbol, order.quantity) = ("BTCUSDT".into(), "0.001".into());
    (order.side, order.r#type) = (v1::Side::Buy.into(), v1::OrderType::Market.into());
    (order.lease, order.token) = (lease.name().into(), lease.token());
    let placed = loop {
        lease.check()?;
        match client.submit(order.clone()).await {
            Ok(reply) if reply.waits_for.is_empty() => break reply.order.unwrap_or_default(),
            Err(error @ Error::Refused { .. }) => return Err(error.into()),
            // Held, not executed or unknown: under the same key it stays one order.
            _ => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    };
    println!("order {} is {:?}", placed.order_id, placed.status());
    Ok(lease.release().await?)
}
