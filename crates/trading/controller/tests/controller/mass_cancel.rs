//! Tests of the cancels that the leader makes by itself: for a kill switch, and after the loss of a lease.
//!
//! A mass cancel is `Engaged` first, `Drained` once no order of its scope is being sent, and `Canceled` once
//! none is open. `symbol(n)` is a generated symbol of the exchange.

use std::collections::BTreeSet;
use std::time::Duration;

use domain::Action;
use domain::orders::{OrderId, Side, Status};
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::mass_cancel::{MassCancel, Stage};
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::harness::{Harness, authorized_order};
use crate::symbols::{symbol, within};

const RESTING: usize = 2_000;
const IN_FLIGHT: usize = 20;

/// More orders than a mass cancel has in flight.
const FAILING: usize = 40;

impl Harness {
    /// Returns the progress of the mass cancel of everything, as the leader's log has it.
    pub(crate) async fn mass_cancel(&self) -> MassCancel {
        self.leading().await.local().trading().controls().mass_cancels()[&Subject::All].clone()
    }

    pub(crate) async fn engage_and_cancel(&self) {
        let engage = TradingAction::KillAndCancel {
            subject: Subject::All,
            audit: Box::new(audit()),
            keep_stops: false,
            all_stops: false,
            flatten: false,
        };
        self.propose(Action::Trading(Box::new(engage))).await;
    }

    /// Submits orders in 20 symbols, without waiting for the exchange.
    async fn submit_many(&mut self, count: usize) -> Vec<OrderId> {
        let mut orders = Vec::new();
        for number in 0..count {
            orders.push(authorized_order(&self.submit(&symbol(3 + number % 20), Side::Buy, "0.1").await));
        }
        orders
    }

    /// Rests 40 orders in a symbol whose cancels all fail by `fault`, and a newer order in another symbol.
    /// Returns that one.
    async fn rest_behind_failing_symbol(&mut self, fault: Value) -> OrderId {
        for _ in 0..FAILING {
            self.place_resting_in(&symbol(3)).await;
        }
        let cancels = json!({"method": "DELETE", "symbol": symbol(3)});
        let fault = json!({"on": "request", "match": cancels, "count": null, "do": fault});
        self.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
        self.place_resting_in(&symbol(4)).await
    }

    /// Returns the order that each cancel at the exchange has named, the oldest cancel first.
    async fn cancels_at_exchange(&self) -> Vec<String> {
        let ledger = self.call_simulator("GET", "/ledger", Value::Null).await;
        let requests = ledger["requests"].as_array().expect("a list").iter();
        let cancels = requests.filter(|request| request["door"] == "DELETE /api/v3/order");
        let name = |cancel: &Value| format!("{} {}", cancel["symbol"], cancel["order_id"]);
        cancels.map(name).collect()
    }

    async fn orders_at_exchange(&self, status: &str) -> u64 {
        let ledger = self.call_simulator("GET", "/ledger", Value::Null).await;
        ledger["orders"].as_array().expect("a list").iter().filter(|order| order["status"] == status).count()
            as u64
    }
}

/// A kill switch meets 2,000 resting orders and 20 in flight, two of which lose their answer or request. The
/// leader dies in each stage, and one order is filled in between. Every order of the cluster must end, and be
/// counted once.
#[tokio::test(start_paused = true)]
async fn kill_switch_empties_book_across_failovers() {
    let settings = json!({"orders_per_10_seconds": 100_000, "round_trip_ms": 20});
    let mut harness = Harness::with_slow_heartbeat(settings, 25).await;
    let mut resting = Vec::new();
    while resting.len() < RESTING {
        resting.extend(harness.submit_many(IN_FLIGHT).await);
        harness.until_status(resting[resting.len() - 1], &[Status::Open]).await;
    }

    let by_hand = json!({"symbol": symbol(3), "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "1", "price": "98"});
    harness.call_simulator("POST", "/orders", by_hand).await;
    harness.fault_next("POST", &json!("drop_response")).await;
    harness.fault_next("POST", &json!("drop_request")).await;
    harness.submit_many(IN_FLIGHT).await;
    harness.engage_and_cancel().await;

    let moments: [fn(&MassCancel) -> bool; 3] = [
        |progress| progress.stage == Stage::Engaged,
        |progress| progress.stage == Stage::Drained && progress.canceled >= 100,
        |progress| progress.stage == Stage::Canceled,
    ];
    for (number, is_reached) in moments.into_iter().enumerate() {
        within(120, "the next stage", async || is_reached(&harness.mass_cancel().await)).await;
        let killed = harness.kill_leader().await;
        // The newest order is in the last of the 20 symbols, and is filled before its cancel.
        if number == 1 {
            harness.end_at_exchange("/fill", &symbol(22), resting[RESTING - 1]).await;
        }
        harness.restart(killed).await;
    }

    let MassCancel { stage, canceled, filled, never_placed, .. } = harness.mass_cancel().await;
    assert_eq!(harness.orders_at_exchange("NEW").await, 1, "only the order by hand rests");
    assert_eq!((stage, canceled, filled), (Stage::Canceled, harness.orders_at_exchange("CANCELED").await, 1));
    assert_eq!(canceled + filled + never_placed, (RESTING + IN_FLIGHT) as u64);
}

/// The exchange answers with a timeout, and places the order 8 s later. The first cancel finds nothing, so
/// the mass cancel must not end before it has canceled that order.
#[tokio::test(start_paused = true)]
async fn kill_switch_cancels_late_order() {
    let mut harness = Harness::open().await;
    harness
        .fault_next("POST", &json!({"engine_delay": {"ms": 8_000, "answer": {"signal": "backend_timeout"}}}))
        .await;
    let late = harness.buy().await;
    harness.until_status(late, &[Status::SubmitUnknown]).await;
    harness.engage_and_cancel().await;
    within(60, "the end", async || harness.mass_cancel().await.stage == Stage::Canceled).await;
    assert_eq!(harness.times_sent_and_status(late).await, (1, Some("CANCELED".to_owned())));
}

/// All cancels in one symbol fail. The newer order in another symbol must not queue behind them.
#[tokio::test(start_paused = true)]
async fn failing_symbol_delays_no_other() {
    let unknown = json!({"answer": {"signal": "backend_timeout", "executed": false}});
    for fault in [unknown, json!("drop_request")] {
        let mut harness = Harness::with_symbols(5).await;
        let other = harness.rest_behind_failing_symbol(fault).await;

        harness.engage_and_cancel().await;
        let waited = harness.until_status(other, &[Status::Canceled]).await;
        assert!(waited < Duration::from_millis(500), "{waited:?}");

        // Each order gets its first cancel before any gets a second.
        within(60, "a repeated cancel", async || harness.cancels_at_exchange().await.len() > FAILING + 1)
            .await;
        let cancels = harness.cancels_at_exchange().await;
        assert_eq!(BTreeSet::from_iter(&cancels[..=FAILING]).len(), FAILING + 1, "{cancels:?}");

        harness.call_simulator("DELETE", "/faults", Value::Null).await;
        within(120, "the end", async || harness.mass_cancel().await.stage == Stage::Canceled).await;
    }
}

/// The cancels for a lost lease begin after 1 s. Those that fail in one symbol must not delay the order in
/// another.
#[tokio::test(start_paused = true)]
async fn lease_loss_passes_failing_symbol() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.strategies[0].cancel_after_lease_loss_ms = Some(1_000)).await;
    let unknown = json!({"answer": {"signal": "backend_timeout", "executed": false}});
    let other = harness.rest_behind_failing_symbol(unknown).await;

    harness.release_lease().await;
    let waited = harness.until_status(other, &[Status::Canceled]).await;
    assert!(waited < Duration::from_secs(2), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn lease_loss_cancels_after_its_delay() {
    let mut harness = Harness::open().await;
    harness.configure(|draft| draft.strategies[0].cancel_after_lease_loss_ms = Some(5_000)).await;
    let order = harness.place_resting().await;
    let killed = harness.kill_leader().await;
    harness.restart(killed).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(harness.status(order).await, Status::Open, "a failover fires nothing");

    harness.release_lease().await;
    let waited = harness.until_status(order, &[Status::Canceled]).await;
    assert!((5_000..6_000).contains(&waited.as_millis()), "{waited:?}");
}

/// The account has left the desk file with an open order. A kill switch must still cancel it, also under a
/// leader that has never traded the account.
#[tokio::test(start_paused = true)]
async fn removed_account_is_still_canceled() {
    let mut harness = Harness::open().await;
    let order = harness.place_resting().await;
    harness.configure(|draft| (draft.accounts, draft.strategies) = (Vec::new(), Vec::new())).await;
    let killed = harness.kill_leader().await;
    harness.restart(killed).await;

    harness.engage_and_cancel().await;
    harness.until_status(order, &[Status::Canceled]).await;
    assert_eq!(harness.times_sent_and_status(order).await, (1, Some("CANCELED".to_owned())));
}
