//! `tenure kill-switch engage --cancel`: follows the cancels through failovers, and reports their counts.
//!
//! It begins once the kill switch is engaged. The cluster goes on if this command ends. Progress goes to standard error.

use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use domain::trading::mass_cancel::Stage;
use tenure_client::Client;
use tenure_json::switch::{KillSwitch, MassCancel, SwitchedKillSwitch};
use tokio::time::{Instant, sleep, timeout};
use wire::switch::Scope;
use wire::v1;

use super::order::count_protective_stops;
use super::switch::switches;

/// Pause between two questions about the progress, and between two lines about it.
const POLL_PAUSE: Duration = Duration::from_millis(200);
const PROGRESS_PAUSE: Duration = Duration::from_secs(1);

/// Time without progress after which the command ends: twice what a failover and a proof of absence take.
const STALL_MAX: Duration = Duration::from_secs(60);

/// Maximum number of orders that a message names. The JSON has more.
const ORDERS_NAMED_MAX: usize = 20;

/// Time for counting protective stops. The question must not keep an operator from stopping trading.
const COUNT_WITHIN: Duration = Duration::from_secs(2);

/// Returns a sentence about the protective stops that a mass cancel in a scope would cancel; an empty one if there are none.
pub(super) async fn stops_at_stake(client: &Client, Scope(subject): &Scope) -> String {
    let is_covered = |order: &v1::Order| match subject.scope() {
        v1::Scope::Unspecified | v1::Scope::All => true,
        v1::Scope::Venue => order.venue == subject.name,
        v1::Scope::Account => order.account == subject.name,
        v1::Scope::Strategy => order.strategy == subject.name,
        v1::Scope::Trader => order.trader == subject.name,
        v1::Scope::Symbol => order.symbol == subject.name,
    };

    match timeout(COUNT_WITHIN, count_protective_stops(client, Default::default(), is_covered)).await {
        Ok(Ok(0)) => String::new(),
        Ok(Ok(count)) => format!(" That cancels {count} protective stops; --keep-stops leaves them."),
        _ => {
            " That cancels protective stops too, which could not be counted; --keep-stops leaves them.".into()
        }
    }
}

pub(super) async fn follow(client: &Client, mut switched: SwitchedKillSwitch, format: Format) -> Result<()> {
    let scope = switched.scope.clone();
    let Some(progress) = &mut switched.mass_cancel else {
        format.one(&switched, |_| format!("{scope}: engaged"))?;
        return Err(Failure::new(
            Exit::Conflict,
            "REFUSED",
            "the kill switch cancels no orders",
            "tenure upgrade status",
        )
        .into());
    };
    let waited = wait(client, &scope, progress).await;
    let (counts, outcome) = (counts(progress), waited.and_then(|()| all_canceled(progress)));
    format.one(&switched, |_| format!("{scope}: engaged; {counts}"))?;
    Ok(outcome?)
}

async fn wait(client: &Client, scope: &str, progress: &mut MassCancel) -> Result<(), Failure> {
    let (mut changed, mut printed) = (Instant::now(), Instant::now());
    while progress.stage != Stage::Canceled.as_str() {
        if changed.elapsed() >= STALL_MAX {
            let message = format!(
                "{} orders are still open, and {} unknown; the cluster goes on canceling them",
                progress.open, progress.unknown
            );
            return Err(Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, "tenure status"));
        }
        sleep(POLL_PAUSE).await;
        // A failover is no reason to stop waiting.
        let Ok(switches) = switches(client).await else { continue };
        let now = KillSwitch::engaged(switches)
            .into_iter()
            .find(|switch| switch.scope == scope)
            .and_then(|switch| switch.mass_cancel);
        let released = || {
            Failure::new(
                Exit::Conflict,
                "REFUSED",
                "the kill switch was released before all orders were closed",
                "tenure audit list",
            )
        };
        let now = now.ok_or_else(released)?;
        if (now.open, now.unknown) != (progress.open, progress.unknown) {
            changed = Instant::now();
        }
        if now != *progress && printed.elapsed() >= PROGRESS_PAUSE {
            printed = Instant::now();
            eprintln!("{}: {}", now.stage, counts(&now));
        }
        *progress = now;
    }
    Ok(())
}

fn all_canceled(MassCancel { not_canceled, not_canceled_orders, .. }: &MassCancel) -> Result<(), Failure> {
    if *not_canceled == 0 {
        return Ok(());
    }
    let ids: Vec<_> = not_canceled_orders.iter().take(ORDERS_NAMED_MAX).map(u64::to_string).collect();
    let more = if *not_canceled > ids.len() as u64 { " …" } else { "" };
    let message =
        format!("{not_canceled} orders of direct accounts are not canceled: {}{more}", ids.join(" "));
    Err(Failure::new(
        Exit::Refused,
        "ACCOUNT_MODE",
        message,
        "let their bots cancel them, or run `tenure venue cancel-all --break-glass`",
    ))
}

/// Returns the counts for people. The rare ones are left out while they are zero.
pub(super) fn counts(progress: &MassCancel) -> String {
    let rare = [
        (progress.open, "still open"),
        (progress.never_placed, "never placed"),
        (progress.not_canceled, "of direct accounts not canceled"),
        (progress.stops_canceled, "protective stops among them"),
        (progress.stops_kept, "protective stops kept"),
    ];
    let counts =
        [(progress.canceled, "canceled"), (progress.filled, "filled"), (progress.unknown, "unknown")]
            .into_iter();
    let counts = counts.chain(rare.into_iter().filter(|(count, _)| *count > 0));
    counts.map(|(count, what)| format!("{count} {what}")).collect::<Vec<_>>().join(", ")
}
