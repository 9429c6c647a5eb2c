//! Excuses for a problem that `status` did not show.

use crate::judge::protection::record::{Act, NEVER, Record, Status};
use crate::judge::protection::{Finding, Harm, IN_FLIGHT_MS, NOTICE_MS};

/// Problems with which the cluster reports that it does not know the state at the exchange.
const BLIND: [&str; 6] = [
    "no_commits",
    "leader_not_active",
    "exchange_down",
    "account_closed",
    "comparison_failed",
    "orders_unresolved",
];

/// Excuses a missing problem if, within the last [`NOTICE_MS`], `status` showed no leader or reported that
/// the cluster cannot see the exchange.
pub(super) fn blind(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_silence = matches!(
        finding.harm,
        Harm::LostStopUnreported | Harm::RefusedExitsUnreported | Harm::RestUnreported
    );

    let is_recent =
        |status: &&Status| (status.asked_ms..status.answered_ms + NOTICE_MS).contains(&finding.at_ms);
    let mut recent_statuses = record.statuses.iter().filter(is_recent);
    Some(is_silence && recent_statuses.any(|status| !status.has_leader || status.shows(&BLIND)))
}

/// Excuses an unreported lost stop if an operator has acknowledged it since its loss. A stop that the
/// operator cancels is given up from that command on, however late the cancel reaches the exchange.
pub(super) fn acknowledged(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order?;
    let forced = record.commands.iter().find(|command| command.act == Act::ForceCancel(stop.id.clone()));
    let lost_ms = stop.cover_end_ms().min(forced.map_or(NEVER, |command| command.confirmed_ms));

    let mut commands = record.in_force(&finding.subject, finding.at_ms + IN_FLIGHT_MS);
    let is_acknowledged =
        commands.any(|command| command.act == Act::AcknowledgeLostStop && command.confirmed_ms >= lost_ms);
    Some(finding.harm == Harm::LostStopUnreported && is_acknowledged)
}

/// Excuses an unreported lost stop if a restore lies between its loss and the finding.
pub(super) fn lost_with_log(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_across = (finding.order?.cover_end_ms()..finding.at_ms).contains(&record.restored_ms?);
    Some(finding.harm == Harm::LostStopUnreported && is_across)
}

/// Excuses an unreported silent stream if an outage or a restore was near its order. The leader may have
/// missed the exchange's answer then, or another leader has subscribed since.
pub(super) fn silence_in_outage(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let time = finding.order?.placed_ms.saturating_sub(NOTICE_MS)..finding.at_ms;
    let has_outage = record.has_outage_in(time.clone());
    let is_restored = record.restored_ms.is_some_and(|at_ms| time.contains(&at_ms));
    Some(finding.harm == Harm::SilentStreamUnreported && (has_outage || is_restored))
}
