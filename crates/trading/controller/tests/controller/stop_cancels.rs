//! The failed cancel of a stop is repeated only while its bot could place the next one, or the operator's
//! command is in force.
//!
//! A bot cancels its stop in order to place the next one. If a kill switch would refuse that next one by the
//! time the cancel is repeated, the position would be left without a stop.

use std::time::Duration;

use domain::orders::command::{Authority, Cancel, OrderAction};
use domain::orders::order::Sender;
use domain::orders::{OrderId, OrderType, Status};
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::{Action, HistoryEvent, HistoryRecord};
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::futures::harness::{SYMBOL, stop_loss};
use crate::harness::{Harness, parse};

/// Longer than any pause between two cancels.
const LONG: Duration = Duration::from_secs(90);

/// Returns a desk with a protected position, and its stop, whose cancels the exchange refuses.
async fn refusing_cancels() -> (Harness, OrderId) {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness
        .configure(|desk| {
            desk.strategies[0].protect_positions = true;
            for instrument in desk.venues[0].symbols.values_mut() {
                instrument.order_types.insert(OrderType::StopLoss);
            }
        })
        .await;
    harness.buy_spot(SYMBOL, "2").await;
    let stop = harness
        .place_resting_with(|intent| {
            stop_loss(intent);
            // The purchase of 2 has paid a fee of 0.1 % in the coins.
            intent.quantity = parse("1.998");
        })
        .await;

    let refusal = json!({"answer": {"status": 400, "code": -2010, "msg": "no", "executed": false}});
    let fault = json!({"on": "request", "match": {"method": "DELETE"}, "count": null, "do": refusal});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    (harness, stop)
}

/// Returns a protected position and its stop after the bot has tried to cancel it. The exchange still refuses
/// cancels.
async fn with_failing_cancel() -> (Harness, OrderId) {
    let (harness, stop) = refusing_cancels().await;
    harness.cancel(stop).await;
    (harness, stop)
}

/// Lets the exchange take cancels again. Returns whether it still has the stop much later.
async fn outlasts_fault(harness: &Harness, stop: OrderId) -> bool {
    sleep(Duration::from_secs(1)).await;
    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    sleep(LONG).await;
    harness.status_at_exchange(stop).await.as_deref() == Some("NEW")
}

async fn command(harness: &Harness, action: TradingAction) {
    harness.propose(Action::Trading(Box::new(action))).await;
}

/// Returns the command that engages or releases a kill switch on everything, without cancels.
fn switch(engaged: bool) -> TradingAction {
    TradingAction::SetKillSwitch { subject: Subject::All, engaged, audit: Box::new(audit()) }
}

fn mass_cancel(keep_stops: bool) -> TradingAction {
    TradingAction::KillAndCancel {
        subject: Subject::All,
        keep_stops,
        all_stops: false,
        flatten: false,
        audit: Box::new(audit()),
    }
}

#[tokio::test(start_paused = true)]
async fn cancel_is_repeated_without_obstacle() {
    let (harness, stop) = with_failing_cancel().await;
    assert!(!outlasts_fault(&harness, stop).await);
}

#[tokio::test(start_paused = true)]
async fn cancel_waits_for_release_of_switch() {
    // Both refuse the bot's next stop. `mass_cancel(true)` has `keep_stops`, so it does not cancel this one
    // itself.
    for obstacle in [switch(true), mass_cancel(true)] {
        let (harness, stop) = with_failing_cancel().await;
        command(&harness, obstacle).await;
        assert!(outlasts_fault(&harness, stop).await);

        command(&harness, switch(false)).await;
        harness.until_status(stop, &[Status::Canceled]).await;
    }
}

/// The bot releases its lease after its cancel has failed. Nothing would place the next stop, so the cancel
/// must not be repeated.
#[tokio::test(start_paused = true)]
async fn stop_outlives_its_bot() {
    let (harness, stop) = with_failing_cancel().await;
    harness.release_lease().await;
    assert!(outlasts_fault(&harness, stop).await);
}

/// A mass cancel without `keep_stops` is the operator's wish to cancel the stop, so the cancel is repeated.
#[tokio::test(start_paused = true)]
async fn mass_cancel_of_stops_goes_ahead() {
    let (harness, stop) = with_failing_cancel().await;
    command(&harness, mass_cancel(false)).await;
    assert!(!outlasts_fault(&harness, stop).await);
}

/// The release of the kill switch takes back its cancel that has failed, so the stop is open again.
#[tokio::test(start_paused = true)]
async fn released_mass_cancel_leaves_the_stop() {
    let (harness, stop) = refusing_cancels().await;
    command(&harness, mass_cancel(false)).await;
    harness.until_status(stop, &[Status::PendingCancel]).await;

    command(&harness, switch(false)).await;
    assert!(outlasts_fault(&harness, stop).await);
    assert_eq!(harness.status(stop).await, Status::Open);
}

/// The leader must repeat the cancel as the cluster's, and not as an operator's, which would leave an audit
/// record. `apply` refuses no cancel of an operator, so one that raced with the release of the switch would
/// take the stop.
#[tokio::test(start_paused = true)]
async fn mass_cancel_repeats_under_its_switch() {
    let (harness, stop) = refusing_cancels().await;
    command(&harness, mass_cancel(false)).await;
    harness.until_status(stop, &[Status::PendingCancel]).await;
    assert!(!outlasts_fault(&harness, stop).await);

    let state = harness.leading().await.local();
    let is_forced = |record: &HistoryRecord| matches!(&record.event, HistoryEvent::Audit(audit) if audit.action == "cancel again");
    assert!(state.orders().get(stop).unwrap().cancels.len() > 1);
    assert!(!state.history().tail().iter().any(is_forced));
}

/// The kill switch holds the bot's cancel back, but an operator's cancel must be repeated until it passes.
#[tokio::test(start_paused = true)]
async fn forced_cancel_is_never_deferred() {
    let (harness, stop) = with_failing_cancel().await;
    command(&harness, switch(true)).await;

    let by = Authority::Operator(Box::new(audit()));
    let cancel = Cancel { order: stop, sender: Sender::Cluster, by, wall_ms: None };
    harness.propose(Action::Order(Box::new(OrderAction::Cancel(cancel)))).await;
    assert!(!outlasts_fault(&harness, stop).await);
}
