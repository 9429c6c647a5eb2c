//! Causes the incidents and the lasting fault of a plan, through the exchange's control API.
//!
//! They concern only the gateway account: its key, its orders, the addresses of the nodes, and symbols that
//! no trader sends orders for. The last incident ends about when the nemesis heals the cluster.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};
use wire::v1;

use super::convert::AMENDED;
use super::desk::reads;
use super::{Alive, SpotLoad, exchange};
use crate::exchange::ORDERS_PER_10_SECONDS;
use crate::gateway::IDENTITY;
use crate::plan::{Incident, LastingFault};

/// Pause between two incidents, and the length of one: most of a run is traded.
const PAUSE_MS: Range<u64> = 3_000..12_000;
const LENGTH_MS: Range<u64> = 500..5_000;

/// Additional round trip of a slow network.
const SLOW_MS: u32 = 250;

/// The symbol that is halted or delisted for a while.
const SYMBOL: &str = "A0003USDT";

/// Maximum number of orders that an incident changes.
const CHANGED_ORDERS: u32 = 3;

/// Causes incidents until `end`, and the lasting fault at some time before. Then fills orders while all nodes
/// are without power.
pub(super) async fn cause(load: &SpotLoad, end: Instant, mut random: StdRng) {
    if !load.plan.has_gateway {
        return;
    }
    post("/settings", json!({"require_content_length": true})).await;

    // The lasting fault begins at a random moment of the phase with faults.
    let lasting_from = end - load.shared.plan.safety.mul_f64(random.random());
    let lasting = async {
        sleep_until(lasting_from).await;
        let symbol = LastingFault::SYMBOL;
        match load.plan.exchange.lasting {
            Some(LastingFault::Halted) => post("/halt", json!({"symbol": symbol})).await,
            Some(LastingFault::Delisted) => {
                post("/halt", json!({"symbol": symbol, "status": "DELISTED"})).await
            }
            Some(LastingFault::Wiped) => post("/wipe", json!({"symbol": symbol})).await,
            None => {}
        }
    };

    tokio::join!(lasting, async {
        loop {
            let [pause, length] =
                [PAUSE_MS, LENGTH_MS].map(|ms| Duration::from_millis(random.random_range(ms)));
            if Instant::now() + pause + length > end {
                return;
            }

            sleep(pause).await;
            let incident = *load.plan.exchange.incidents.choose(&mut random).expect("it is not empty");
            tracing::info!(?incident, ?length, "an incident begins at the exchange");
            load.record.lock().incidents += 1;
            begin(load, incident, &mut random).await;
            sleep(length).await;
            end_all(load).await;
        }
    });

    // Fill orders while all nodes are down, so that nearly every run has a take-over with fills to find.
    load.power_cut.notified().await;
    let sent = load.sent.lock().clone();
    join_all(sent.iter().map(async |Alive { symbol, client_order_id, .. }| {
        let fill = json!({"account": IDENTITY.account, "symbol": symbol, "client_order_id": client_order_id});
        exchange::control("POST", "/fill", &fill.to_string()).await
    }))
    .await;
}

async fn begin(load: &SpotLoad, incident: Incident, random: &mut StdRng) {
    let account = IDENTITY.account;
    let (path, body) = match incident {
        Incident::SlowNetwork => {
            ("/settings", json!({"round_trip_ms": load.plan.exchange.round_trip_ms + SLOW_MS}))
        }
        Incident::CutConnections => return block_some_nodes(load, "connections", random).await,
        Incident::RestrictedLocation => return block_some_nodes(load, "location", random).await,
        Incident::RefusedStream => return block_some_nodes(load, "websockets", random).await,
        Incident::LostEvents => return fill_unseen(load, random).await,
        Incident::OrderCount => {
            ("/order-count", json!({"account": account, "per_10_seconds": 2 * ORDERS_PER_10_SECONDS}))
        }
        Incident::ReadOnlyKey => ("/keys", json!({"account": account, "permission": "read_only"})),
        Incident::RevokedKey => ("/keys", json!({"account": account, "permission": "revoked"})),
        Incident::Halt => ("/halt", json!({"symbol": SYMBOL})),
        Incident::Delisting => ("/halt", json!({"symbol": SYMBOL, "status": "DELISTED"})),
        Incident::Amendment => {
            let amend =
                |id: &str| json!({"quantity": "0.002", "new_client_order_id": format!("{AMENDED}{id}")});
            return change_orders(load, random, "/amend", amend).await;
        }
        Incident::RoutedFill => return change_orders(load, random, "/fill", |_| json!({"sor": true})).await,
    };
    post(path, body).await;
}

/// Ends every incident that does not end by itself.
async fn end_all(load: &SpotLoad) {
    post("/settings", json!({"round_trip_ms": load.plan.exchange.round_trip_ms})).await;
    post("/firewall", json!({"block": "nothing"})).await;
    post("/keys", json!({"account": IDENTITY.account, "permission": "trade"})).await;
    post("/halt", json!({"symbol": SYMBOL, "status": "TRADING"})).await;
    while exchange::control("DELETE", "/faults?name=incident", "").await.is_none() {}
}

/// Loses all events from now on, and fills some orders.
async fn fill_unseen(load: &SpotLoad, random: &mut StdRng) {
    let lose = json!({"name": "incident", "on": "event", "count": null, "do": "lose"});
    post("/faults", json!({"faults": [lose]})).await;
    change_orders(load, random, "/fill", |_| json!({})).await;
}

/// Makes the exchange's firewall block about two thirds of the nodes. `block` is the kind of block.
async fn block_some_nodes(load: &SpotLoad, block: &str, random: &mut StdRng) {
    let hosts = load.shared.hosts.lock().clone();
    for (_, address) in hosts.iter().filter(|_| random.random_ratio(2, 3)) {
        post("/firewall", json!({"address": address, "block": block})).await;
    }
}

/// Sends a request for each of the latest open orders. `change` returns its further fields for a client order
/// id.
///
/// Orders with an unknown outcome are left alone: after an amendment, no id would be left by which the
/// cluster finds them.
async fn change_orders(load: &SpotLoad, random: &mut StdRng, path: &str, change: impl Fn(&str) -> Value) {
    let request = v1::ListOrdersRequest {
        account: IDENTITY.account.into(),
        statuses: vec![v1::OrderStatus::Open.into()],
        limit: CHANGED_ORDERS,
        ..Default::default()
    };
    let (_, listed) = load.caller(StdRng::seed_from_u64(random.random())).call(reads::orders(request)).await;
    let Some(page) = listed.answer() else { return };

    for v1::Order { symbol, client_order_id, list_id, .. } in &page.orders {
        // The checkers know no amendment that changes two orders.
        if list_id.is_some() && path == "/amend" {
            continue;
        }

        let mut body = change(client_order_id);
        body["account"] = json!(IDENTITY.account);
        body["symbol"] = json!(symbol);
        body["client_order_id"] = json!(client_order_id);
        exchange::control("POST", path, &body.to_string()).await;
    }
}

async fn post(path: &str, body: Value) {
    while exchange::control("POST", path, &body.to_string()).await.is_none() {}
}
