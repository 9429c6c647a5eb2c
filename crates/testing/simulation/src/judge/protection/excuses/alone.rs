//! Excuses for a bot that was worse off than alone.

use crate::judge::protection::record::{Act, Command, Control, NEVER, Record};
use crate::judge::protection::{Finding, Harm, IN_FLIGHT_MS, NOTICE_MS, RECOVERY_MS, silence};

/// Excuses a refusal while an operator holds the breaker open, or while the cluster reads the account anew
/// for a changed desk or after a restore. A sale by hand excuses a refusal until it is assigned, but never a
/// missing stop. A tripped breaker also holds back the smaller successor of a stop.
pub(super) fn operator_acts(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_recent = |at_ms: u64| (at_ms..at_ms + RECOVERY_MS).contains(&finding.at_ms);
    let is_tripped = recent_commands(record, finding).any(|it| it.act == Act::Restrict(Control::Breaker));
    let is_changed = record.commands.iter().any(|it| it.act == Act::ChangeDesk && is_recent(it.sent_ms));

    // A backup can have a trip that the operator has reset since.
    let status = record.statuses_in(record.restored_ms.unwrap_or(NEVER)..finding.at_ms).last();
    let has_old_trip =
        status.is_some_and(|it| it.problems.iter().any(|(_, text)| text.contains("forced open")));
    let is_restored = record.restored_ms.is_some_and(is_recent) || has_old_trip;

    let sale = record.sale_by_hand_of(&finding.subject);
    let is_in_doubt = sale.is_some_and(|sale| (sale.sold_ms..sale.assigned_ms()).contains(&finding.at_ms));

    let is_delay = matches!(finding.harm, Harm::OrderHeldBack | Harm::CoverWithheld);
    Some(
        is_delay && (is_tripped || is_changed || is_restored)
            || finding.harm == Harm::StopTooLarge && is_tripped
            || finding.harm == Harm::OrderHeldBack && is_in_doubt,
    )
}

/// Returns the commands that have acted on the strategy of a finding within the last [`NOTICE_MS`].
fn recent_commands<'a>(record: &'a Record, finding: &'a Finding<'_>) -> impl Iterator<Item = &'a Command> {
    record.commands.iter().filter(|command| {
        let time = command.sent_ms..record.taken_back_ms(command) + NOTICE_MS;
        record.is_in_scope(command, &finding.subject) && time.contains(&finding.at_ms)
    })
}

/// Excuses a delay while `status` has shown an order with an unknown outcome, within [`RECOVERY_MS`] of the
/// outage that has caused it.
pub(super) fn awaits_proof(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let since = |ms: u64| finding.at_ms.saturating_sub(ms)..finding.at_ms + IN_FLIGHT_MS;
    let is_unknown = record.statuses_in(since(NOTICE_MS)).any(|status| status.shows(&["orders_unresolved"]));

    let is_delay = matches!(
        finding.harm,
        Harm::OrderHeldBack | Harm::CoverWithheld | Harm::StandInLeft | Harm::StopTooLarge
    );
    Some(is_delay && is_unknown && record.has_outage_in(since(RECOVERY_MS)))
}

/// Excuses a short position on Spot that the desk allows and `status` names. A stand-in would buy, and so
/// take the account's coins further from zero.
pub(super) fn short_on_spot(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_short = !record.is_futures && record.position(&finding.subject, finding.at_ms).is_sign_negative();
    let status = record.statuses_in(finding.at_ms..record.end_ms).next()?;
    let is_named = silence::reports_lost_stop(record, status, &finding.subject);
    let is_allowed = !record.long_only.contains(&finding.subject);
    Some(finding.harm == Harm::CoverWithheld && is_short && is_allowed && is_named)
}

/// Excuses a bare position for which no stand-in may be placed: under `halted`, a flatten or a mass cancel
/// that cancels stops, after `--force` or an acknowledgement, and after a restore.
pub(super) fn no_stand_in(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let time = finding.request?.sent_ms..finding.at_ms;
    let flat_ms = record.flat_ms(&finding.subject, time.start);

    let is_forbidden = record.commands.iter().any(|command| {
        let taken_back_ms = record.taken_back_ms(command);
        let still_holds = match command.act {
            Act::Halt => taken_back_ms + NOTICE_MS > time.end,
            Act::Flatten => taken_back_ms > time.start,
            Act::MassCancel { keeps_stops: false } => taken_back_ms > time.start,
            Act::ForceCancel(_) | Act::AcknowledgeLostStop => command.sent_ms > flat_ms,
            _ => false,
        };
        still_holds && command.sent_ms < time.end && record.is_in_scope(command, &finding.subject)
    });

    // The switch of a restore holds until the next release of all.
    let is_restored = record.restored_ms.is_some_and(|restored_ms| {
        let is_release = |it: &&Command| it.act == Act::Release(Control::KillSwitch) && it.scope == "all";
        let mut releases = record.commands.iter().filter(is_release);
        restored_ms < time.end && !releases.any(|it| (restored_ms..time.start).contains(&it.confirmed_ms))
    });
    Some(finding.harm == Harm::CoverWithheld && (is_forbidden || is_restored))
}
