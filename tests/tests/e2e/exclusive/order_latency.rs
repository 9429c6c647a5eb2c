//! Time of an order until it reaches the exchange, and until it is known as acknowledged, in units of a lease
//! write.
//!
//! One client at the leader measures orders and lease writes in turns, because the speed of a machine changes
//! from one minute to the next.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tests::exchange::Exchange;
use tests::relay::Relay;
use tests::{figures, gateway, goal, grpc, suite};
use tonic::transport::Channel;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

/// The exchange accepts 100 orders of an account in ten seconds.
const ORDERS: usize = 90;

/// The first orders open connections and are not measured.
const WARM_UP: usize = 10;

/// Longest median time from the request to the first byte at the exchange, in lease writes.
const FIRST_BYTE_MAX: f64 = 1.3;

/// Longest median time from the request until the client knows that the exchange has the order, without the
/// time of the exchange itself, in lease writes.
const ACKNOWLEDGED_MAX: f64 = 3.0;

#[test]
fn order_takes_few_lease_writes() {
    suite::exclusive(async {
        let exchange = Exchange::start().await?;
        let relay = Relay::start(exchange.address()).await?;
        let cluster = gateway::cluster_at(relay.url()).await?;
        let token = gateway::acquire(&cluster).await?;
        gateway::wait_settled(&cluster).await?;
        let port = cluster.api(cluster.leader().await?);
        let (mut leases, mut orders) = (grpc::leases(port)?, grpc::orders(port)?);
        let (mut writes, mut first_bytes, mut round_trips, mut acknowledged) =
            (vec![], vec![], vec![], vec![]);

        for number in 0..ORDERS {
            // The first write waits for the work that the previous order has left.
            leases.renew(grpc::renew("manual", "test", token)).await?;
            let renewed = Instant::now();
            leases.renew(grpc::renew("manual", "test", token)).await?;
            let write = renewed.elapsed();

            let submitted = Instant::now();
            let name = submit_acknowledged(&mut orders, number, token).await?;
            let known = submitted.elapsed();
            let passage = relay.passage(&name).await?;
            if number < WARM_UP {
                continue;
            }
            let round_trip = passage.answered - passage.arrived;
            writes.push(write);
            first_bytes.push(passage.arrived - submitted);
            round_trips.push(round_trip);
            acknowledged.push(known.saturating_sub(round_trip));
        }

        let [write, first_byte, round_trip, beyond] =
            [&writes, &first_bytes, &round_trips, &acknowledged].map(|all| figures::median_and_worst(all).0);
        let in_writes = |duration: Duration| duration.as_secs_f64() / write.as_secs_f64();
        let figure = serde_json::json!({
            "orders": writes.len(), "lease_write_us": write.as_micros(), "first_byte_us": first_byte.as_micros(),
            "exchange_us": round_trip.as_micros(), "acknowledged_beyond_exchange_us": beyond.as_micros(),
            "first_byte_in_writes": in_writes(first_byte), "acknowledged_in_writes": in_writes(beyond),
        });
        figures::record("order_latency", &figure)?;
        goal!(in_writes(first_byte) <= FIRST_BYTE_MAX, "the first byte is late: {figure}");
        goal!(in_writes(beyond) <= ACKNOWLEDGED_MAX, "the acknowledgement is late: {figure}");
        Ok(())
    });
}

/// Does what `tenure order submit --wait acknowledged` does, and returns the order's name at the exchange.
async fn submit_acknowledged(
    orders: &mut OrderServiceClient<Channel>,
    number: usize,
    token: u64,
) -> Result<String> {
    let order = v1::NewOrder {
        key: format!("k{number}"),
        account: gateway::ACCOUNT.into(),
        strategy: "manual".into(),
        algorithm: "test".into(),
        trader: "ann".into(),
        symbol: "BTCUSDT".into(),
        side: v1::Side::Buy.into(),
        r#type: v1::OrderType::Market.into(),
        quantity: "0.001".into(),
        lease: "manual".into(),
        token,
        ..v1::NewOrder::default()
    };
    let request = v1::SubmitRequest { order: Some(order), request_id: grpc::request_id() };
    let mut order = orders.submit(request).await?.into_inner().order.context("an order")?;

    let (id, after_serial) = (order.order_id, order.serial);
    let request = v1::WatchOrdersRequest {
        account: gateway::ACCOUNT.into(),
        strategy: "manual".into(),
        after_serial,
        ..Default::default()
    };
    let mut changes = orders.watch(request).await?.into_inner();
    while order.status() == v1::OrderStatus::Submitting {
        let change = changes.message().await?.context("the watch goes on")?;
        order = change.order.filter(|order| order.order_id == id).unwrap_or(order);
    }
    // The exchange may report the order before it answers that the order is filled.
    ensure!(matches!(order.status(), v1::OrderStatus::Open | v1::OrderStatus::Filled), "{order:?}");
    Ok(order.client_order_id)
}
