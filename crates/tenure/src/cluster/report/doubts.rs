//! Reasons why the records of a period cannot prove that an objective is met.
//!
//! A doubt takes back a success, and never a miss. Two kinds of unknown time are no doubt, because nothing
//! can have failed in them: the time before the cluster existed, and time that the wall clock has skipped.

use cli_common::output::rfc3339;
use domain::level;
use domain::reliability::spans::span;
use wire::v1;

use super::document::duration;

/// Returns a doubt that all outages are known.
pub(super) fn of_outages(period: &v1::AvailabilityResponse) -> Option<String> {
    of_log(period).or_else(|| missing("outages", period.lost?.outages_until_unix_ms))
}

/// Returns a doubt that all stops of trading are known. Each outage is such a stop too.
pub(super) fn of_stops(period: &v1::AvailabilityResponse) -> Option<String> {
    of_outages(period).or_else(|| missing("stops of trading", period.lost?.stops_until_unix_ms))
}

/// Returns a doubt that all take-overs of bots are known.
pub(super) fn of_take_overs(period: &v1::AvailabilityResponse) -> Option<String> {
    of_log(period).or_else(|| missing("take-overs", period.lost?.take_overs_until_unix_ms))
}

/// Returns a doubt that each restore of the period has stayed within `limit_ms`. The unknown time before a
/// restore is the most that it can have taken, and the most that it can have lost.
pub(super) fn of_restores(period: &v1::AvailabilityResponse, limit_ms: u64) -> Option<String> {
    for restore in period.unknown.iter().filter(|gap| gap.cause == "restore") {
        let time = span(restore.at_unix_ms, restore.duration_ms);
        if time.start <= period.from_unix_ms || time.end >= period.to_unix_ms {
            return Some("the period has only a part of a restore".into());
        }
        if restore.duration_ms > limit_ms {
            let length = duration(restore.duration_ms);
            return Some(format!("a restore ended {length} after the last entry of its backup"));
        }
    }

    let has_dropped = period.totals.iter().any(|total| total.restore_ms > 0);
    has_dropped.then(|| "only totals are left of a restore".into())
}

/// Returns a doubt that no failure in these totals was late within the period.
pub(super) fn of_cut_totals<'a>(mut totals: impl Iterator<Item = &'a v1::DayTotal>) -> Option<String> {
    let total = totals.find(|total| total.cut && total.late_failures > 0)?;
    Some(format!("a late one lies in the total from {}, which the period cuts", rfc3339(total.at_unix_ms)))
}

/// Returns the sentences on dropped records for the head of a report.
pub(super) fn notes(period: &v1::AvailabilityResponse) -> Vec<String> {
    let lost = period.lost.unwrap_or_default();
    let kinds = [
        ("outages", lost.outages_until_unix_ms),
        ("stops of trading", lost.stops_until_unix_ms),
        ("take-overs", lost.take_overs_until_unix_ms),
    ];

    let mut notes = Vec::new();
    for missing in kinds.into_iter().filter_map(|(kind, until_ms)| missing(kind, until_ms)) {
        notes.push(format!("No objective is met that missing records could have missed: {missing}."));
    }
    if period.uncertain_ms > 0 || period.trading.iter().any(|account| account.uncertain_ms > 0) {
        let note = "The period begins or ends within a day of which only totals are left, so the downtime \
                    can be longer than shown. Choose whole days in UTC.";
        notes.push(note.into());
    }
    notes
}

/// Returns whether an audit record is that of the upgrade with which the records of stops have begun.
pub(super) fn begins_stops(record: &v1::AuditRecord) -> bool {
    record.action == "upgrade finish" && record.subject == format!("feature level {}", level::TRADING_HALTS)
}

/// Marks the stops before that upgrade as lost. The nodes cannot: their state does not date it.
pub(super) fn note_start_of_halts(period: &mut v1::AvailabilityResponse, audits: &[v1::AuditRecord]) {
    if let Some(upgrade) = audits.iter().find(|record| begins_stops(record))
        && !period.trading.is_empty()
    {
        let lost = period.lost.get_or_insert_default();
        lost.stops_until_unix_ms = lost.stops_until_unix_ms.max(Some(upgrade.at_ms));
    }
}

/// Returns a doubt that the log itself is whole.
fn of_log(period: &v1::AvailabilityResponse) -> Option<String> {
    let has = |periods: &[v1::Outage], cause: &str| periods.iter().any(|period| period.cause == cause);

    let doubt = if has(&period.unknown, "restore") || period.totals.iter().any(|total| total.restore_ms > 0) {
        "the cluster was restored, and the records after its backup are lost"
    } else if has(&period.outages, "recovery") || period.totals.iter().any(|total| total.majority_lost_ms > 0)
    {
        // Its outage ends with the first leader. Leases stay blocked after that, and the kill switch engaged.
        "the cluster was recovered from one node, and the records do not show when it served its clients again"
    } else if has(&period.unknown, "unconfirmed") {
        "an outage may still last"
    } else {
        return None;
    };
    Some(doubt.into())
}

fn missing(kind: &str, until_ms: Option<i64>) -> Option<String> {
    Some(format!("the records of {kind} before {} are incomplete", rfc3339(until_ms?)))
}
