//! `tenure kill-switch engage --cancel` and `--flatten`: follows the cancels and the closing orders through
//! failovers, and reports their counts.
//!
//! It begins once the kill switch is engaged. The cluster goes on if this command ends. Progress goes to
//! standard error.

use std::time::Duration;

use cli_common::failure::{Exit, Failure};
use cli_common::output::warn;
use tenure_client::{Cause, Client};
use tenure_json::switch::{KillSwitch, MassCancel};
use tokio::time::{Instant, sleep, timeout};
use wire::switch::Scope;
use wire::v1;

use super::flatten::{self, Dust};
use super::order::{count_open_orders, count_protective_stops};
use super::switch::switches;

/// Pause between two questions about the progress, and between two lines about it.
pub(super) const POLL_PAUSE: Duration = Duration::from_millis(200);
const PROGRESS_PAUSE: Duration = Duration::from_secs(1);

/// Time without progress after which the command ends: twice what a failover and a proof of absence take.
pub(super) const STALL_MAX: Duration = Duration::from_secs(60);

/// Maximum number of orders that a message names. The JSON has more.
const ORDERS_NAMED_MAX: usize = 20;

/// Time for counting orders. The question must not keep an operator from stopping trading.
const COUNT_WITHIN: Duration = Duration::from_secs(2);

/// Returns a sentence about the protective stops that a mass cancel in a scope would cancel; an empty one if
/// there are none.
pub(super) async fn stops_at_stake(client: &Client, Scope(subject): &Scope) -> String {
    let count = count_protective_stops(client, Default::default(), |order| is_in_scope(subject, order));
    match timeout(COUNT_WITHIN, count).await {
        Ok(Ok(0)) => String::new(),
        Ok(Ok(count)) => format!(" That cancels {count} protective stops; without --all-stops they stay."),
        _ => " That cancels protective stops too, which could not be counted; without --all-stops they stay."
            .into(),
    }
}

/// Warns of the open orders in a scope that were placed by hand. No kill switch cancels them, so a flat
/// account may not stay flat.
pub(super) async fn warn_of_orders_by_hand(client: &Client, Scope(subject): &Scope) {
    let count = count_open_orders(client, Default::default(), |order| {
        is_by_hand(order) && is_in_scope(subject, order)
    });
    if let Ok(Ok(count @ 1..)) = timeout(COUNT_WITHIN, count).await {
        warn(format!(
            "{count} orders that were placed by hand are still open, and can open a position; see `tenure order list`, and cancel them at the exchange"
        ));
    }
}

fn is_by_hand(order: &v1::Order) -> bool {
    let has_flag = |name| order.flags.iter().any(|flag| flag == name);
    // A restored order is external too, but the cluster placed it, and lost it from its log in a restore.
    has_flag("external") && !has_flag("restored") && !has_flag("adopted")
}

fn is_in_scope(subject: &v1::Subject, order: &v1::Order) -> bool {
    match subject.scope() {
        v1::Scope::Unspecified | v1::Scope::All => true,
        v1::Scope::Venue => order.venue == subject.name,
        v1::Scope::Account => order.account == subject.name,
        // An external order on futures counts for the strategy that owns its symbol.
        v1::Scope::Strategy => *order.owner.as_ref().unwrap_or(&order.strategy) == subject.name,
        v1::Scope::Trader => order.trader == subject.name,
        v1::Scope::Symbol => order.symbol == subject.name,
    }
}

/// Waits for the mass cancel of an engaged kill switch, and updates its progress. Returns the text for
/// people, and fails if orders or, after a flatten, positions are left. `flattens` is the flag `--flatten`.
pub(super) async fn follow(
    client: &Client,
    scope: &Scope,
    progress: Option<&mut MassCancel>,
    flattens: bool,
    dust: Dust,
) -> (String, Result<(), Failure>) {
    // A cluster whose upgrade is unfinished can engage the switch without a mass cancel.
    let Some(progress) = progress else {
        let message = "the kill switch cancels no orders";
        let failure = Failure::new(Exit::Conflict, "REFUSED", message, "tenure upgrade status");
        return (format!("{scope}: engaged"), Err(failure));
    };

    // The residual positions of an earlier flatten are no failure of a mass cancel.
    let follows_flatten =
        flattens || progress.flatten.as_ref().is_some_and(|flatten| !flatten.pending_accounts.is_empty());
    let waited = wait(client, &scope.to_string(), progress).await;
    let positions = progress.flatten.as_ref().filter(|_| follows_flatten);
    let outcome = waited
        .and_then(|()| positions.map_or(Ok(()), |positions| flatten::all_closed(positions, dust)))
        .and_then(|()| all_canceled(progress));

    if positions.is_some() {
        warn_of_orders_by_hand(client, scope).await;
    }

    let mut lines = vec![format!("{scope}: engaged; {}", counts(progress))];
    lines.extend(positions.into_iter().flat_map(flatten::left_lines));
    (lines.join("\n"), outcome)
}

/// Polls the kill switch and updates `progress` until it is finished. Fails after [`STALL_MAX`] without
/// progress, or if the switch is released.
async fn wait(client: &Client, scope: &str, progress: &mut MassCancel) -> Result<(), Failure> {
    let mut changed = Instant::now();
    let mut printed = Instant::now();
    while !progress.is_finished() {
        if changed.elapsed() >= STALL_MAX {
            let message = stalled(progress);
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
            let unfinished = if progress.flatten.is_some() { "orders and positions" } else { "orders" };
            let message = format!("the kill switch was released before all {unfinished} were closed");
            Failure::new(Exit::Conflict, "REFUSED", message, "tenure audit list")
        };
        // A switch that was released and engaged again may no longer close positions.
        let now =
            now.filter(|now| now.flatten.is_some() || progress.flatten.is_none()).ok_or_else(released)?;

        if (now.open, now.unknown, &now.flatten) != (progress.open, progress.unknown, &progress.flatten) {
            changed = Instant::now();
        }
        if now != *progress && printed.elapsed() >= PROGRESS_PAUSE {
            printed = Instant::now();
            eprintln!("stage {}: {}", now.stage, counts(&now));
        }
        *progress = now;
    }
    Ok(())
}

/// Returns what the cluster is still working on.
fn stalled(progress: &MassCancel) -> String {
    let MassCancel { open, unknown, .. } = progress;
    match progress.flatten.as_ref().filter(|flatten| !flatten.pending_accounts.is_empty()) {
        None => {
            format!("{open} orders are still open, and {unknown} unknown; the cluster goes on canceling them")
        }
        Some(flatten) => format!(
            "the positions of {} are not closed yet, and {open} orders are open, {unknown} unknown; the cluster goes on",
            flatten.pending_accounts.join(", ")
        ),
    }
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
        "let their bots cancel them, or do it at the exchange; unless they are behind a bridge, `tenure venue cancel-all --break-glass` can do it",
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
        (progress.stops_unguarded, "of them can still be canceled by their bots"),
    ];
    let counts =
        [(progress.canceled, "canceled"), (progress.filled, "filled"), (progress.unknown, "unknown")]
            .into_iter();
    let counts = counts.chain(rare.into_iter().filter(|(count, _)| *count > 0));
    let mut parts: Vec<_> = counts.map(|(count, what)| format!("{count} {what}")).collect();

    if let Some(flatten) = &progress.flatten {
        parts.push(match flatten.orders {
            1 => "1 closing order".to_owned(),
            count => format!("{count} closing orders"),
        });
        let dust = flatten.rests.iter().filter(|rest| rest.typed_cause() == Some(Cause::Dust)).count();
        for (count, one, several) in [
            (flatten.pending_accounts.len(), "account pending", "accounts pending"),
            (flatten.rests.len() + flatten.direct.len() - dust, "position left", "positions left"),
            (dust, "remainder of dust", "remainders of dust"),
        ] {
            match count {
                0 => {}
                1 => parts.push(format!("1 {one}")),
                _ => parts.push(format!("{count} {several}")),
            }
        }
    }
    parts.join(", ")
}
