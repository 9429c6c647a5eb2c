//! `/status`: a page without scripts for people outside the desk. It shows whether leases, trading and each
//! exchange are up, and 30 days of availability.
//!
//! Every caller gets the same page. It must never name an account, a position or an address: the config file
//! can open it to everybody.

use access::ReadScope;
use axum::extract::State;
use consensus::Replica;
use tenure_json::rfc3339;
use tonic::Request;
use wire::v1;

use super::condition::{self, Condition};
use super::{HTML, Page};
use crate::refusal::Refusal;
use crate::services::Cluster;

const DAY_MS: i64 = 86_400_000;
const DAYS: i64 = 30;

pub(crate) async fn show(
    State(cluster): State<Cluster>,
    State(replica): State<Replica>,
) -> Result<Page<String>, Refusal> {
    // The page is the same for every caller, so the services must not filter by the caller's permissions.
    let mut whole_desk = Request::new(v1::DiagnoseRequest {});
    whole_desk.extensions_mut().insert(ReadScope::Everything);
    let mut period = Request::new(v1::AvailabilityRequest::default());
    period.extensions_mut().insert(ReadScope::Everything);
    let (diagnosed, availability) =
        tokio::try_join!(cluster.diagnose(whole_desk), cluster.availability(period))?;
    let diagnosis = diagnosed.into_inner().diagnosis.unwrap_or_default();

    let desk = replica.local().trading().configuration.clone();
    let mut rows = row("Leases", condition::leases(&diagnosis));
    if desk.accounts().next().is_some() {
        rows += &row("Trading", condition::trading(&diagnosis));
    }
    for venue in desk.venues().map(|venue| venue.id.to_string()) {
        // The name of a venue has no character that HTML treats specially.
        rows += &row(&format!("Exchange {venue}"), condition::exchange(&diagnosis, &venue));
    }

    // Whole seconds, as in `2026-01-31 12:00:00 UTC`.
    let timestamp = rfc3339(diagnosis.at_unix_ms / 1000 * 1000).unwrap_or_default();
    let at = timestamp.replace('T', " ").replace(".000Z", " UTC");

    let availability = availability.into_inner();
    let page = format!(
        include_str!("../../console/status.html"),
        rows = rows,
        summary = summary(&availability),
        accounts = accounts(&availability),
        days = days(&availability),
        at = at,
    );
    Ok(Page(HTML, page))
}

fn row(name: &str, condition: Condition) -> String {
    let (tone, word) = match condition {
        Condition::Up => ("good", "up"),
        Condition::Limited => ("warn", "limited"),
        Condition::Down => ("bad", "down"),
        Condition::Unknown => ("idle", "unknown"),
    };
    format!("<tr><th scope=\"row\">{name}</th><td><span class=\"badge {tone}\">{word}</span></td></tr>\n")
}

fn summary(period: &v1::AvailabilityResponse) -> String {
    let Some(share) = period.availability else { return "There are no records of this period.".into() };
    let lasting = if period.quorum { "" } else { " The present outage is counted when it ends." };
    format!(
        "Leases were available {} of the recorded time, and down for {}. The objective is {:.2}&nbsp;%.{lasting}",
        percent(share),
        seconds(period.downtime_ms),
        period.objective * 100.0
    )
}

/// Returns a paragraph for each account with records. It has a number in place of its name.
fn accounts(period: &v1::AvailabilityResponse) -> String {
    let mut paragraphs = String::new();
    for (number, account) in (1_usize..).zip(&period.trading) {
        let Some(availability) = account.availability else { continue };

        let share = percent(availability);
        let down = seconds(account.downtime_ms);
        let by_exchange = seconds(account.exchange_downtime_ms);
        paragraphs += &format!(
            "<p>Account {number} could trade {share} of the recorded time. It was stopped for {down}, {by_exchange} of them by its exchange.</p>\n"
        );
    }
    paragraphs
}

/// Rounds down, so that a missed objective never looks met.
fn percent(share: f64) -> String {
    format!("<strong>{:.4}&nbsp;%</strong>", (share * 1e6).floor() / 1e4)
}

/// Returns a list item for each day in UTC, the oldest first. A day is marked if it has missed the objective.
fn days(period: &v1::AvailabilityResponse) -> String {
    (0..DAYS).rev().map(|days_ago| day(period, days_ago)).collect()
}

/// Returns the list item of one day. Day 0 is today, which ends with the period.
fn day(period: &v1::AvailabilityResponse, days_ago: i64) -> String {
    let from_ms = (period.to_unix_ms / DAY_MS - days_ago) * DAY_MS;
    let to_ms = period.to_unix_ms.min(from_ms + DAY_MS);

    // Dropped outages count for the day in which their total ends.
    let mut down_ms = overlap_ms(&period.outages, from_ms, to_ms);
    let mut unknown_ms = overlap_ms(&period.unknown, from_ms, to_ms);
    for total in &period.totals {
        let end_ms = total.at_unix_ms.saturating_add_unsigned(total.duration_ms);
        if from_ms < end_ms && end_ms <= to_ms {
            down_ms += total.unplanned_ms + total.planned_ms;
            unknown_ms += total.unknown_ms;
        }
    }

    let has_no_records = unknown_ms >= to_ms.abs_diff(from_ms);
    let (tone, text) = if has_no_records {
        ("idle", "no records".into())
    } else {
        // Today, too, may use the downtime that the objective allows for a whole day.
        let is_met = down_ms as f64 <= DAY_MS as f64 * (1.0 - period.objective);
        (if is_met { "good" } else { "bad" }, format!("down for {}", seconds(down_ms)))
    };

    let timestamp = rfc3339(from_ms).unwrap_or_default();
    let date = timestamp.split('T').next().unwrap_or_default();
    let text = format!("{date}: {text}");
    format!("<li class=\"{tone}\" title=\"{text}\"><span class=\"unseen\">{text}</span></li>\n")
}

/// Returns the total time of the periods that lies between `from_ms` and `to_ms`.
fn overlap_ms(periods: &[v1::Outage], from_ms: i64, to_ms: i64) -> u64 {
    let mut total_ms = 0;
    for period in periods {
        let start_ms = period.at_unix_ms.max(from_ms);
        let end_ms = period.at_unix_ms.saturating_add_unsigned(period.duration_ms).min(to_ms);

        // The difference is negative for a period outside the range.
        total_ms += u64::try_from(end_ms - start_ms).unwrap_or(0);
    }
    total_ms
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03} s", ms / 1000, ms % 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_at_midnight_counts_for_both_days() {
        let period = |at_unix_ms, duration_ms| v1::Outage { at_unix_ms, duration_ms, ..Default::default() };
        let days = days(&v1::AvailabilityResponse {
            to_unix_ms: 40 * DAY_MS + 60_000,
            objective: 0.9999,
            outages: vec![period(40 * DAY_MS - 1_000, 10_000)],
            unknown: vec![period(0, 39 * DAY_MS as u64)],
            ..Default::default()
        });
        // The objective allows 8.64 s a day, so the second before midnight meets it, and the nine after miss
        // it.
        let days: Vec<&str> = days.lines().collect();
        assert_eq!(days.len(), 30);
        assert!(days[27].contains("\"idle\" title=\"1970-02-08: no records"), "{}", days[27]);
        assert!(days[28].contains("\"good\" title=\"1970-02-09: down for 1.000 s"), "{}", days[28]);
        assert!(days[29].contains("\"bad\" title=\"1970-02-10: down for 9.000 s"), "{}", days[29]);
    }

    #[test]
    fn dropped_outages_still_mark_their_day() {
        let total = v1::DayTotal {
            at_unix_ms: 39 * DAY_MS,
            duration_ms: 60_000,
            unplanned_ms: 9_000,
            ..Default::default()
        };
        let period = v1::AvailabilityResponse {
            to_unix_ms: 40 * DAY_MS + 60_000,
            objective: 0.9999,
            totals: vec![total],
            ..Default::default()
        };
        assert!(day(&period, 1).contains("down for 9.000 s"));
        assert!(day(&period, 0).contains("down for 0.000 s"));
    }
}
