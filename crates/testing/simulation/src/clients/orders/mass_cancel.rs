//! Mass cancels of the operator: kill switches that also cancel the open orders of their scope.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use wire::v1;

use super::caller::Caller;
use super::desk::commands::{self, KillSwitch};
use super::desk::reads;
use super::operator::to_wire;
use super::{RESOLVED_WITHIN, SpotLoad, convert, exchange};
use crate::clock::{now_ns, true_ms};
use crate::judge::orders::record::{MassCancel, Subject, Switch, SwitchKind};
use crate::plan::LastingFault;

/// Longest time for which the operator watches a mass cancel under faults. Nothing of its scope is traded
/// until then.
const WATCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between two queries for the progress.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// Engages the kill switch, and records it as one.
pub(super) async fn engage(load: &SpotLoad, caller: &mut Caller, subject: Subject) -> MassCancel {
    let engage =
        commands::set_kill_switch(to_wire(&subject), KillSwitch::CancelAllStops, caller.request_id());
    let invoked_ns = now_ns();
    let (_, got) = caller.call(engage).await;
    let got = got.map(|response| response.header.unwrap_or_default().serial);

    let engaged = got.answer().copied();
    let switch = Switch { what: SwitchKind::Kill, subject: subject.clone(), on: true, invoked_ns, got };
    tracing::debug!(?switch, "began a mass cancel");
    load.record.lock().switches.push(switch);
    MassCancel { subject, engaged, released: None, finished_ms: None }
}

/// Waits until a node reports that all orders are closed, or until the timeout.
pub(super) async fn watch(caller: &mut Caller, mass_cancel: &mut MassCancel) {
    let subject = Some(to_wire(&mass_cancel.subject));
    let is_finished = |switch: &v1::Switch| {
        switch.subject == subject
            && switch.mass_cancel.as_ref().is_some_and(|progress| progress.stage == "canceled")
    };

    let deadline = Instant::now() + WATCH_TIMEOUT;
    while mass_cancel.finished_ms.is_none() && Instant::now() < deadline {
        sleep(POLL_PAUSE).await;
        let (_, got) = caller.call(reads::switches()).await;
        if got.answer().is_some_and(|shown| shown.kill_switches.iter().any(is_finished)) {
            mass_cancel.finished_ms = Some(true_ms());
        }
    }
}

/// Cancels all orders after the faults have ended, and records those that the exchange still has open
/// afterwards.
pub(super) async fn cancel_all(load: &SpotLoad, caller: &mut Caller) {
    let engage =
        commands::set_kill_switch(to_wire(&Subject::All), KillSwitch::CancelAllStops, caller.request_id());
    let engaged = caller.call_until_answered(engage).await.header.map(|header| header.serial);

    // The stage is of no use here: orders in a symbol with a lasting fault keep it from finishing.
    let deadline = Instant::now() + RESOLVED_WITHIN;
    while Instant::now() < deadline && has_open_orders(load, caller).await {
        sleep(POLL_PAUSE).await;
    }

    let (ledger, _) = convert::ledger(&exchange::ledger().await);
    let mut record = load.record.lock();
    record.mass_cancels.push(MassCancel {
        subject: Subject::All,
        engaged,
        released: None,
        finished_ms: None,
    });
    record.after_last_mass_cancel = ledger.orders;
}

/// Returns whether the gateway account has an open order, other than in a symbol with a lasting fault.
async fn has_open_orders(load: &SpotLoad, caller: &mut Caller) -> bool {
    let open = [v1::OrderStatus::Open, v1::OrderStatus::PartiallyFilled, v1::OrderStatus::PendingCancel];
    let request = v1::ListOrdersRequest {
        account: convert::gateway(&load.plan).into(),
        statuses: open.map(Into::into).to_vec(),
        ..reads::every_order()
    };
    let orders = caller.call_until_answered(reads::orders(request)).await.orders;
    orders.iter().any(|order| load.plan.exchange.lasting.is_none() || order.symbol != LastingFault::SYMBOL)
}
