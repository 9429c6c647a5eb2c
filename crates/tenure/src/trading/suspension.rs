//! `tenure stop` and `tenure resume`: the everyday way to stop trading, and back.
//!
//! `stop` waits until the cluster has done its part, so exit code 0 means that the exchange shows it. The
//! cluster goes on if the command ends.

use anyhow::Result;
use cli_common::audit::audit_reason;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash, warn};
use tenure_client::Client;
use tenure_json::suspension::{LeftControl, Resumed, Stopped};
use tenure_json::switch::{OpenEntries, TradingMode};
use tokio::time::{Instant, sleep};
use wire::switch::Scope;
use wire::v1;

use super::flatten::{self, Dust};
use super::mass_cancel::{self, POLL_PAUSE, STALL_MAX};
use super::switch::{ScopeArgument, switches};
use crate::args::Why;
use crate::command::confirmed;

#[derive(clap::Args, Debug)]
pub struct Stop {
    #[command(flatten)]
    scope: ScopeArgument,
    /// Refuse exits too, and cancel all orders but protective stops.
    #[arg(long, conflicts_with = "flatten")]
    freeze: bool,
    /// Refuse all orders, cancel the open ones, and close the positions with market orders. Exit code 8 if
    /// more than dust is left.
    #[arg(long)]
    flatten: bool,
    #[command(flatten)]
    why: Why,
}

#[derive(clap::Args, Debug)]
pub struct Resume {
    #[command(flatten)]
    scope: ScopeArgument,
    /// Reason for resuming, kept in the audit history.
    #[arg(long)]
    reason: String,
}

pub async fn stop(client: &Client, arguments: Stop, format: Format) -> Result<()> {
    let Stop { scope: ScopeArgument { scope }, freeze, flatten, why } = arguments;

    // An operator who has confirmed already must not wait for a list.
    let question = if flatten && !why.yes {
        flatten::question(client, &scope).await?
    } else if freeze {
        format!("Stop all new orders, and cancel the open ones except protective stops ({scope})?")
    } else {
        format!("Refuse new entries, and cancel the resting ones ({scope})? Exits and stops still work.")
    };
    let reason = Some(confirmed(client, why, &question).await?);

    let subject = Some(scope.0.clone());
    let response =
        client.stop(v1::StopRequest { subject, freeze, flatten, reason, ..Default::default() }).await?;
    let mut stopped = Stopped::new(&scope, response);
    if !stopped.warning.is_empty() {
        warn(&stopped.warning);
    }

    let (summary, outcome) = if freeze || flatten {
        mass_cancel::follow(client, &scope, stopped.mass_cancel.as_mut(), flatten, Dust::IsClosed).await
    } else {
        follow_entries(client, &scope, &mut stopped.entries).await
    };
    // A flatten has warned already.
    if !flatten {
        mass_cancel::warn_of_orders_by_hand(client, &scope).await;
    }

    format.one(&stopped, |_| summary.clone())?;
    Ok(outcome?)
}

/// Waits until the entries of a scope are closed. Returns the text for people, and fails if some are left.
async fn follow_entries(
    client: &Client,
    scope: &Scope,
    entries: &mut Option<OpenEntries>,
) -> (String, Result<(), Failure>) {
    let waited = wait_for_entries(client, &scope.to_string(), entries).await;

    let left = entries.map(|entries| entries.open + entries.not_canceled);
    let resting = match left {
        Some(0) => "no bot has one open".to_owned(),
        Some(count) => format!("{count} still open"),
        None => "some may be open".to_owned(),
    };
    let summary = format!("{scope}: stopped; entries are refused, and {resting}");
    (summary, waited.and_then(|()| all_canceled(entries.map_or(0, |entries| entries.not_canceled))))
}

/// Polls the mode of a scope, and updates `entries` until the cluster has none left to cancel.
async fn wait_for_entries(
    client: &Client,
    scope: &str,
    entries: &mut Option<OpenEntries>,
) -> Result<(), Failure> {
    let mut changed = Instant::now();
    while entries.is_none_or(|entries| entries.open > 0) {
        if changed.elapsed() >= STALL_MAX {
            let message = "entries are still open or unknown; the cluster goes on canceling them";
            return Err(Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, "tenure status"));
        }
        sleep(POLL_PAUSE).await;

        // A failover is no reason to stop waiting.
        let Ok(switches) = switches(client).await else { continue };
        let mode = TradingMode::set(switches).into_iter().find(|mode| mode.scope == scope);
        let Some(now) = mode.and_then(|mode| mode.entries) else {
            let message = "trading was resumed before all entries were closed";
            return Err(Failure::new(Exit::Conflict, "REFUSED", message, "tenure audit list"));
        };

        if entries.is_none_or(|before| now.open != before.open) {
            changed = Instant::now();
        }
        *entries = Some(now);
    }
    Ok(())
}

fn all_canceled(not_canceled: u64) -> Result<(), Failure> {
    if not_canceled == 0 {
        return Ok(());
    }
    let message = format!(
        "{not_canceled} entries are not canceled, because their accounts are direct or an upgrade is unfinished"
    );
    let next = "see `tenure order list`, and let their bots cancel them, or cancel them at the exchange";
    Err(Failure::new(Exit::Refused, "REFUSED", message, next))
}

pub async fn resume(client: &Client, arguments: Resume, format: Format) -> Result<()> {
    let Resume { scope: ScopeArgument { scope }, reason } = arguments;
    let (subject, reason) = (Some(scope.0.clone()), Some(audit_reason(reason)));
    let response = client.resume(v1::ResumeRequest { subject, reason, ..Default::default() }).await?;

    let resumed = Resumed::new(&scope, response);
    if !resumed.warning.is_empty() {
        warn(&resumed.warning);
    }
    Ok(format.one(&resumed, describe)?)
}

fn describe(Resumed { scope, changed, left, .. }: &Resumed) -> String {
    let done = if *changed { "`tenure stop` is taken back" } else { "`tenure stop` had set nothing" };
    if left.is_empty() {
        return format!("{scope}: {}", if *changed { "resumed" } else { "not stopped" });
    }

    let mut table = Table::with_head(&["scope", "control", "actor", "reason", "next"]);
    for LeftControl { scope, control, note, next } in left {
        let reason = note.reason.clone().filter(|reason| !reason.is_empty());
        table.row([
            scope.clone(),
            control.clone(),
            or_dash(note.actor.clone()),
            or_dash(reason),
            next.clone(),
        ]);
    }
    format!("{scope}: {done}; these controls are still set:\n{table}")
}
