//! `tenure order tail`: prints each order after each change. Also waits for the acknowledgement of new orders.
//!
//! The watch of `tenure-client` survives failures of nodes, and returns no change twice. An order that changes twice quickly is shown
//! only in its newest state.
//!
//! If no node accepts the first watch, the command fails. Later it reports that once on standard error, and tries again every 0.5
//! s. A refused request ends it.

use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, print_line, print_text};
use tenure_client::{Client, OrderWatch};
use tenure_json::order::View;
use tokio::time::timeout;

use super::args::{Wait, Waiting};
use super::table;
use crate::cluster::lease::report_outage;

pub(super) async fn run(
    client: &Client,
    account: String,
    strategy: String,
    after: Option<u64>,
    format: Format,
) -> Result<()> {
    let mut changes = watch(client, &account, &strategy, after).await?;
    loop {
        let view = View::from(changes.message().await?);
        match format {
            // A stream is one document a line, with `json` too.
            Format::Json | Format::Jsonl => print_line(&view)?,
            Format::Table => print_text(&table::line(&view).to_string())?,
        }
    }
}

/// With `--wait acknowledged`, updates the orders until the venue has acknowledged them or they are closed. Fails if one was not placed,
/// or after the timeout.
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
            follow(client, order).await?;
        }
        Ok::<(), Failure>(())
    };

    // After a timeout the status shows that an order is not acknowledged.
    timeout(waiting.wait_timeout, follow_all).await.unwrap_or(Ok(()))?;
    orders.iter().try_for_each(|order| ensure_placed(order, waiting.wait_timeout))
}

fn ensure_placed(order: &View, within: Duration) -> Result<()> {
    let View { order_id, status, reason, .. } = order;
    let next = format!("tenure order get {order_id}");
    match status {
        Some("REJECTED" | "NEVER_PLACED") => {
            let why = reason.as_deref().unwrap_or("the venue never had it");
            let message = format!("order {order_id} was not placed at its venue: {why}");
            Err(Failure::new(Exit::Error, status.unwrap_or_default(), message, &next).into())
        }
        status if is_awaited(*status) => {
            let message = format!(
                "timeout: order {order_id} is committed, but its venue has not acknowledged it within {within:?}"
            );
            Err(Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, &next).into())
        }
        _ => Ok(()),
    }
}

/// Updates `order` after each change, until its venue has acknowledged it or it is closed.
async fn follow(client: &Client, order: &mut View) -> Result<(), Failure> {
    if !is_awaited(order.status) {
        return Ok(());
    }
    let [account, strategy] = [&order.account, &order.strategy].map(|name| name.clone().unwrap_or_default());
    let mut changes = watch(client, &account, &strategy, Some(order.serial)).await?;
    while is_awaited(order.status) {
        let changed = changes.message().await?;
        if changed.order_id == order.order_id {
            *order = changed.into();
        }
    }
    Ok(())
}

async fn watch(
    client: &Client,
    account: &str,
    strategy: &str,
    after: Option<u64>,
) -> Result<OrderWatch, Failure> {
    let mut changes = client.watch_orders(account, strategy, after).await?;
    changes.on_outage(report_outage);
    Ok(changes)
}

/// Whether it is unknown that the venue has the order. A cancel can be pending for such an order.
fn is_awaited(status: Option<&str>) -> bool {
    matches!(status, Some("SUBMITTING" | "SUBMIT_UNKNOWN" | "PENDING_CANCEL"))
}
