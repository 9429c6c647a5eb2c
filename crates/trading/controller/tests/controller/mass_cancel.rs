//! Tests of the cancels that the leader makes by itself: for a kill switch, and after the loss of a lease.

use std::collections::BTreeSet;
use std::time::Duration;

use domain::Action;
use domain::orders::{OrderId, Side, Status};
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::mass_cancel::{MassCancel, Stage};
use serde_json::{Value, json};
use testing::cluster::{audit, key};
use tokio::time::sleep;

use crate::harness::{Harness, authorized};
use crate::symbols::{symbol, within};

const RESTING: usize = 2_000;
const IN_FLIGHT: usize = 20;

/// More orders than a mass cancel has in flight.
const FAILING: usize = 40;

impl Harness {
    pub(crate) async fn mass_cancel(&self) -> MassCancel {
        self.leading().await.local().trading().switches.mass_cancels[&Subject::All].clone()
    }

    pub(crate) async fn engage_and_cancel(&self) {
        let engage = TradingAction::KillAndCancel {
            subject: Subject::All,
            audit: Box::new(audit()),
            keep_stops: false,
            flatten: false,
        };
        self.propose(Action::Trading(Box::new(engage))).await;
    }

    /// Submits orders in 20 symbols, without waiting for the exchange.
    async fn submit_many(&mut self, count: usize) -> Vec<OrderId> {
        let mut orders = Vec::new();
        for number in 0..count {
            orders.push(authorized(&self.submit(&symbol(3 + number % 20), Side::Buy, "0.1").await));
        }
        orders
    }

    /// Rests 40 orders in a symbol whose cancels all fail by `fault`, and a newer order in another symbol. Returns that one.
    async fn rest_behind_failing_symbol(&mut self, fault: Value) -> OrderId {
        for _ in 0..FAILING {
            self.rest_in(&symbol(3)).await;
        }
        let cancels = json!({"method": "DELETE", "symbol": symbol(3)});
        let fault = json!({"on": "request", "match": cancels, "count": null, "do": fault});
        self.operate("POST", "/faults", json!({"faults": [fault]})).await;
        self.rest_in(&symbol(4)).await
    }

    /// Returns the order that each cancel at the exchange has named, the oldest cancel first.
    async fn cancels_at_exchange(&self) -> Vec<String> {
        let ledger = self.operate("GET", "/ledger", Value::Null).await;
        let requests = ledger["requests"].as_array().expect("a list").iter();
        let cancels = requests.filter(|request| request["door"] == "DELETE /api/v3/order");
        let name = |cancel: &Value| format!("{} {}", cancel["symbol"], cancel["order_id"]);
        cancels.map(name).collect()
    }

    async fn orders_at_exchange(&self, status: &str) -> u64 {
        let ledger = self.operate("GET", "/ledger", Value::Null).await;
        ledger["orders"].as_array().expect("a list").iter().filter(|it| it["status"] == status).count() as u64
    }
}

#[tokio::test(start_paused = true)]
async fn kill_switch_empties_book_across_failovers() {
    let settings = json!({"orders_per_10_seconds": 100_000, "round_trip_ms": 20});
    let mut harness = Harness::with_slow_heartbeat(settings, 25).await;
    let mut resting = Vec::new();
    while resting.len() < RESTING {
        resting.extend(harness.submit_many(IN_FLIGHT).await);
        harness.until(resting[resting.len() - 1], &[Status::Open]).await;
    }
    let by_hand = json!({"symbol": symbol(3), "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "1", "price": "98"});
    harness.operate("POST", "/orders", by_hand).await;
    harness.fault("POST", &json!("drop_response")).await;
    harness.fault("POST", &json!("drop_request")).await;
    harness.submit_many(IN_FLIGHT).await;
    harness.engage_and_cancel().await;

    let moments: [fn(&MassCancel) -> bool; 3] = [
        |it| it.stage == Stage::Engaged,
        |it| it.stage == Stage::Drained && it.canceled >= 100,
        |it| it.stage == Stage::Canceled,
    ];
    for (number, is_reached) in moments.into_iter().enumerate() {
        within(120, "the next stage", async || is_reached(&harness.mass_cancel().await)).await;
        let killed = harness.kill_leader().await;
        if number == 1 {
            harness.end("/fill", &symbol(22), resting[RESTING - 1]).await;
        }
        harness.restart(killed).await;
    }
    let MassCancel { stage, canceled, filled, never_placed, .. } = harness.mass_cancel().await;
    assert_eq!(harness.orders_at_exchange("NEW").await, 1, "only the order by hand rests");
    assert_eq!((stage, canceled, filled), (Stage::Canceled, harness.orders_at_exchange("CANCELED").await, 1));
    assert_eq!(canceled + filled + never_placed, (RESTING + IN_FLIGHT) as u64);
}

#[tokio::test(start_paused = true)]
async fn kill_switch_cancels_late_order() {
    let mut harness = Harness::open().await;
    harness
        .fault("POST", &json!({"engine_delay": {"ms": 8_000, "answer": {"signal": "backend_timeout"}}}))
        .await;
    let late = harness.buy().await;
    harness.until(late, &[Status::SubmitUnknown]).await;
    harness.engage_and_cancel().await;
    within(60, "the end", async || harness.mass_cancel().await.stage == Stage::Canceled).await;
    assert_eq!(harness.truth(late).await, (1, Some("CANCELED".to_owned())));
}

#[tokio::test(start_paused = true)]
async fn failing_symbol_delays_no_other() {
    let unknown = json!({"answer": {"signal": "backend_timeout", "executed": false}});
    for fault in [unknown, json!("drop_request")] {
        let mut harness = Harness::with_symbols(5).await;
        let other = harness.rest_behind_failing_symbol(fault).await;

        harness.engage_and_cancel().await;
        let waited = harness.until(other, &[Status::Canceled]).await;
        assert!(waited < Duration::from_millis(500), "{waited:?}");

        within(60, "a repeated cancel", async || harness.cancels_at_exchange().await.len() > FAILING + 1)
            .await;
        let cancels = harness.cancels_at_exchange().await;
        assert_eq!(BTreeSet::from_iter(&cancels[..=FAILING]).len(), FAILING + 1, "{cancels:?}");

        harness.operate("DELETE", "/faults", Value::Null).await;
        within(120, "the end", async || harness.mass_cancel().await.stage == Stage::Canceled).await;
    }
}

#[tokio::test(start_paused = true)]
async fn lease_loss_passes_failing_symbol() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.strategies[0].cancel_after_lease_loss_ms = Some(1_000)).await;
    let unknown = json!({"answer": {"signal": "backend_timeout", "executed": false}});
    let other = harness.rest_behind_failing_symbol(unknown).await;

    harness
        .propose(Action::Release {
            key: key("desk"),
            holder: (*b"bot").into(),
            token: None,
            is_failure: false,
        })
        .await;
    let waited = harness.until(other, &[Status::Canceled]).await;
    assert!(waited < Duration::from_secs(2), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn lease_loss_cancels_after_its_delay() {
    let mut harness = Harness::open().await;
    harness.configure(|draft| draft.strategies[0].cancel_after_lease_loss_ms = Some(5_000)).await;
    let order = harness.rest().await;
    let killed = harness.kill_leader().await;
    harness.restart(killed).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(harness.status(order).await, Status::Open, "a failover fires nothing");

    harness
        .propose(Action::Release {
            key: key("desk"),
            holder: (*b"bot").into(),
            token: None,
            is_failure: false,
        })
        .await;
    let waited = harness.until(order, &[Status::Canceled]).await;
    assert!((5_000..6_000).contains(&waited.as_millis()), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn removed_account_is_still_canceled() {
    let mut harness = Harness::open().await;
    let order = harness.rest().await;
    harness.configure(|draft| (draft.accounts, draft.strategies) = (Vec::new(), Vec::new())).await;
    let killed = harness.kill_leader().await;
    harness.restart(killed).await;

    harness.engage_and_cancel().await;
    harness.until(order, &[Status::Canceled]).await;
    assert_eq!(harness.truth(order).await, (1, Some("CANCELED".to_owned())));
}
