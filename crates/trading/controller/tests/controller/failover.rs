//! Changes of leadership while orders are at the exchange.

use std::time::Duration;

use domain::orders::Status;
use serde_json::json;

use crate::harness::Harness;
use crate::symbols::within;

#[tokio::test(start_paused = true)]
async fn account_opens_soon_after_failover() {
    let mut harness = Harness::open().await;
    let order = harness.place_resting().await;
    harness.kill_leader().await;
    let took = harness.until_reconciled().await;
    assert!(took < Duration::from_secs(3), "{took:?}");
    assert_eq!(harness.status(order).await, Status::Open);
    harness.buy().await;
}

/// All nodes are killed with 20 resting orders, and five are filled while there is no leader. Afterwards the
/// log must have each true status, and no order may have been sent again.
#[tokio::test(start_paused = true)]
async fn open_orders_survive_kill_of_all() {
    let mut harness = Harness::open().await;
    let mut orders = Vec::new();
    for _ in 0..20 {
        orders.push(harness.buy().await);
    }
    for order in &orders {
        harness.until_status(*order, &[Status::Open]).await;
    }

    for node in 1..=3 {
        harness.cluster.kill(node).await;
    }
    // A single node decides nothing, but knows the names of the orders.
    harness.restart(1).await;
    let (filled, open) = orders.split_at(5);
    for order in filled {
        harness.fill(*order).await;
    }
    harness.restart(2).await;
    harness.restart(3).await;

    let took = harness.until_reconciled().await;
    assert!(took < Duration::from_secs(30), "{took:?}");
    for order in filled {
        assert_eq!(harness.status(*order).await, Status::Filled);
    }
    for order in open {
        assert_eq!(harness.status(*order).await, Status::Open);
    }
    for order in &orders {
        assert_eq!(harness.times_sent(*order).await, 1, "no order is sent again");
    }
}

#[tokio::test(start_paused = true)]
async fn next_leader_repeats_lost_cancel() {
    let mut harness = Harness::open().await;
    let order = harness.place_resting().await;
    harness.fault_next("DELETE", &json!("drop_request")).await;
    harness.cancel(order).await;
    harness.kill_leader().await;
    harness.until_status(order, &[Status::Canceled]).await;
    assert_eq!(harness.status_at_exchange(order).await.as_deref(), Some("CANCELED"));
}

/// The exchange places 200 orders but answers each with a timeout. Its queries lag by 10 s, and a tenth of
/// their answers is lost. The next leader must resolve all of them within 30 s.
#[tokio::test(start_paused = true)]
async fn leader_resolves_200_unknown_orders() {
    let mut harness = Harness::open().await;
    let settings =
        json!({"memory_lag_ms": 10_000, "database_lag_ms": 10_000, "orders_per_10_seconds": 1_000});
    harness.call_simulator("POST", "/settings", settings).await;
    let lost_answers = json!({"on": "request", "match": {"method": "GET"}, "count": null, "chance": "0.1", "do": "drop_response"});
    // Without this, events would resolve the orders before the node is killed.
    let lost_events = json!({"on": "event", "count": null, "do": "lose"});
    harness.call_simulator("POST", "/faults", json!({"faults": [lost_answers, lost_events]})).await;

    for _ in 0..100 {
        // So few failures leave the circuit breaker closed.
        let unknown = json!({"answer": {"signal": "backend_timeout", "executed": true}});
        for fault in [None, None, None, Some(&unknown), Some(&unknown)] {
            if let Some(act) = fault {
                harness.fault_next("POST", act).await;
            }
            let order = harness.buy().await;
            harness.until_status(order, &[Status::Open, Status::SubmitUnknown]).await;
            if fault.is_none() {
                // An account may have at most 200 open orders.
                harness.cancel(order).await;
                harness.until_status(order, &[Status::Canceled]).await;
            }
        }
    }

    assert_eq!(harness.unresolved().await, 200);
    harness.kill_leader().await;
    within(30, "the symbol opens", async || harness.is_all_open().await && harness.unresolved().await == 0)
        .await;
}
