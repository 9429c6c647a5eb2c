//! `tenure order tail`: prints each order after each change. Also waits until new orders are acknowledged or
//! closed.
//!
//! The watch of `tenure-client` survives failures of nodes, and returns no change twice. An order that
//! changes twice quickly is shown only in its newest state.
//!
//! If no node accepts the first watch, the command fails. Later it reports that once on standard error, and
//! tries again every 0.5 s. A refused request ends it.

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, print_line, print_text};
use tenure_client::{Client, OrderWatch};
use tenure_json::order::View;
use tokio::time::timeout;
use wire::v1;
use wire::v1::get_order_request::Which;

use super::args::{Wait, Waiting};
use super::{read, table};
use crate::cluster::lease::report_outage;

pub(super) async fn run(client: &Client, request: v1::WatchOrdersRequest, format: Format) -> Result<()> {
    let mut changes = watch(client, request).await?;
    loop {
        let view = View::from(changes.message().await?);
        match format {
            // A stream is one document a line, with `json` too.
            Format::Json | Format::Jsonl => print_line(&view)?,
            Format::Table => print_text(&table::line(&view).to_string())?,
        }
    }
}

/// Updates the orders until they have the state that `--wait` names. Fails if one was not placed, or after
/// the timeout.
pub(super) async fn wait<const N: usize>(
    client: &Client,
    mut orders: [&mut View; N],
    waiting: &Waiting,
) -> Result<()> {
    if matches!(waiting.wait, Wait::Committed) {
        return Ok(());
    }

    let follow_all = async {
        for order in &mut orders {
            let order_id = order.order_id;
            follow(client, order, waiting.wait).await.map_err(|cause| not_followed(order_id, &cause))?;
        }
        Ok::<(), Failure>(())
    };

    // A timeout is no error here: `ensure_reached` reports it, with the state that the order lacks.
    timeout(waiting.wait_timeout, follow_all).await.unwrap_or(Ok(()))?;
    orders.iter().try_for_each(|order| ensure_reached(order, waiting))
}

fn ensure_reached(order: &View, waiting: &Waiting) -> Result<()> {
    let View { order_id, status, reason, .. } = order;
    let next = format!("tenure order get {order_id}");

    if let Some(status @ ("REJECTED" | "NEVER_PLACED")) = status {
        let why = reason.as_deref().unwrap_or("the venue never had it");
        let message = format!("order {order_id} was not placed at its venue: {why}");
        return Err(Failure::new(Exit::Error, status, message, &next).into());
    }

    if *status == Some("DENIED") {
        let why = reason.as_deref().unwrap_or("it was withdrawn");
        let message = format!("order {order_id} was not sent to its venue: {why}");
        return Err(Failure::new(Exit::Refused, "DENIED", message, &next).into());
    }

    let Some(lacking) = lacking(order, waiting.wait) else { return Ok(()) };
    let message =
        format!("timeout: order {order_id} is committed, but {lacking} within {:?}", waiting.wait_timeout);
    Err(Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, &next).into())
}

/// Returns the failure of a wait that has broken off. Its cause may say "not executed", after which a script
/// would submit the order again.
fn not_followed(order_id: u64, cause: &Failure) -> Failure {
    let message = format!("order {order_id} is committed, but cannot be followed: {}", cause.message);
    Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, &format!("tenure order get {order_id}"))
}

/// Updates `order` after each change, until it has the awaited state.
async fn follow(client: &Client, order: &mut View, wait: Wait) -> Result<(), Failure> {
    // The reply to a write leaves out the fills of an archived order, and a long list of them.
    if wait == Wait::Closed && (has_flag(order, "archived") || has_flag(order, "fills_omitted")) {
        *order = read::get(client, Which::OrderId(order.order_id)).await?.into();
    }
    if lacking(order, wait).is_none() {
        return Ok(());
    }

    let [account, strategy] = [&order.account, &order.strategy].map(|name| name.clone().unwrap_or_default());
    let request =
        v1::WatchOrdersRequest { account, strategy, after_serial: order.serial, ..Default::default() };
    let mut changes = watch(client, request).await?;
    while lacking(order, wait).is_some() {
        let changed = changes.message().await?;
        if changed.order_id == order.order_id {
            *order = changed.into();
        }
    }
    Ok(())
}

async fn watch(client: &Client, request: v1::WatchOrdersRequest) -> Result<OrderWatch, Failure> {
    let mut changes = client.watch_orders_with(request).await?;
    changes.on_outage(report_outage);
    Ok(changes)
}

/// Returns what has not happened yet, or `None` if the wait has ended. Nothing waits for a held order: only
/// another submission can authorise it.
fn lacking(order: &View, wait: Wait) -> Option<&'static str> {
    // A cancel can be pending for an order that the venue has not acknowledged.
    let is_unacknowledged = matches!(order.status, Some("SUBMITTING" | "SUBMIT_UNKNOWN" | "PENDING_CANCEL"));
    let is_open = is_unacknowledged || matches!(order.status, Some("OPEN" | "PARTIALLY_FILLED"));

    match wait {
        Wait::Acknowledged if is_unacknowledged => Some("its venue has not acknowledged it"),
        Wait::Closed if is_open => Some("it was not closed"),
        Wait::Closed if has_flag(order, "fills_pending") => Some("not all its fills have arrived"),
        Wait::Committed | Wait::Acknowledged | Wait::Closed => None,
    }
}

fn has_flag(order: &View, name: &str) -> bool {
    order.flags.iter().any(|flag| flag == name)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Duration;

    use tenure_client::ConnectOptions;
    use wire::v1::{self, OrderStatus};

    use super::*;

    #[tokio::test]
    async fn broken_wait_is_unknown() {
        let closed_port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let client = Client::new([closed_port.to_string()], ConnectOptions::default()).unwrap();
        let mut order =
            View::from(v1::Order { status: OrderStatus::Submitting.into(), ..Default::default() });
        let waiting = Waiting { wait: Wait::Closed, wait_timeout: Duration::from_secs(60) };

        let failure: Failure = wait(&client, [&mut order], &waiting).await.unwrap_err().downcast().unwrap();
        assert_eq!(failure.reason, "OUTCOME_UNKNOWN");
        assert!(failure.message.contains("cannot be followed"), "{}", failure.message);
    }

    #[test]
    fn closed_needs_final_status_and_fills() {
        // Returns whether the wait for `acknowledged` has ended, and whether that for `closed` has.
        let is_over = |status: OrderStatus, flags: &[&str]| {
            let flags = flags.iter().map(ToString::to_string).collect();
            let order = View::from(v1::Order { status: status.into(), flags, ..Default::default() });
            [Wait::Acknowledged, Wait::Closed].map(|wait| lacking(&order, wait).is_none())
        };

        for status in [OrderStatus::Submitting, OrderStatus::SubmitUnknown, OrderStatus::PendingCancel] {
            assert_eq!(is_over(status, &[]), [false, false], "{status:?}");
        }
        for status in [OrderStatus::Open, OrderStatus::PartiallyFilled] {
            assert_eq!(is_over(status, &[]), [true, false], "{status:?}");
        }
        for status in [OrderStatus::Filled, OrderStatus::Canceled, OrderStatus::Expired] {
            assert_eq!(is_over(status, &["fills_pending"]), [true, false], "{status:?}");
            assert_eq!(is_over(status, &[]), [true, true], "{status:?}");
        }
        assert_eq!(is_over(OrderStatus::Intent, &[]), [true, true]);
    }
}
