//! The problems of faults that are short and keep returning: a node that crashes, and an exchange that fails
//! for seconds. Each single one is over before it is notified.
//!
//! A *series* is the wall-clock times of such faults, oldest first. It ends when none has followed for its
//! *quiet time*. Each node cuts its series by its own clock, so the diagnosis only counts them.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::State;
use domain::reliability::halts::Halt;
use domain::trading::HaltCause;
use wire::v1::{self, Problem};

use crate::limits::{
    CRASH_QUIET_TIME, CRASH_REPEATS_MIN, FAILURE_QUIET_TIME, FAILURE_SPACING_MS, FAILURES_MIN,
    SERIES_LENGTH_MAX, SHORT_OUTAGE_MS_MAX,
};
use crate::problem::{Code, about};
use crate::survey::{Survey, name};

/// Returns those of a node's crashes that still count.
pub fn recent_crashes(times_ms: &[i64], now_ms: i64) -> Vec<i64> {
    series(times_ms, now_ms, CRASH_QUIET_TIME)
}

/// Returns the failures of each exchange that still count, from the venue and the times of each account.
///
/// An exchange has the series of its worst account. A sum would count one outage once for each account.
pub fn recent_failures(
    accounts: impl IntoIterator<Item = (String, Vec<i64>)>,
    now_ms: i64,
) -> Vec<v1::ExchangeFailures> {
    let mut by_venue: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    for (venue, times_ms) in accounts {
        let recent = series(&times_ms, now_ms, FAILURE_QUIET_TIME);
        if recent.len() > by_venue.get(&venue).map_or(0, Vec::len) {
            by_venue.insert(venue, recent);
        }
    }
    by_venue.into_iter().map(|(venue, at_unix_ms)| v1::ExchangeFailures { venue, at_unix_ms }).collect()
}

/// Returns the recent short outages of each exchange. The log records them as halts of its accounts, so they
/// outlast a change of leader.
pub fn short_outages(state: &State, now_ms: i64) -> Vec<v1::ExchangeFailures> {
    let halts = state.monitor().recorded_halts();

    let mut accounts = Vec::new();
    for account in state.trading().configuration.accounts() {
        let Some(records) = halts.0.get(&account.id) else { continue };
        let outages = records.ended.iter().filter(|halt| is_short_outage(halt));
        accounts.push((account.venue.to_string(), Vec::from_iter(outages.map(|halt| halt.start_ms))));
    }
    recent_failures(accounts, now_ms)
}

/// Whether the exchange has opened its circuit breaker for a short time. An operator's trip has another
/// cause.
fn is_short_outage(halt: &Halt) -> bool {
    let is_of_breaker =
        matches!(halt.key.cause, HaltCause::ExchangeFailing | HaltCause::Throttled | HaltCause::Banned);
    is_of_breaker && halt.end_ms.abs_diff(halt.start_ms) <= SHORT_OUTAGE_MS_MAX
}

/// Returns the last times that follow each other, up to now, within the quiet time.
fn series(times_ms: &[i64], now_ms: i64, quiet_time: Duration) -> Vec<i64> {
    let mut recent = Vec::new();
    let mut later_ms = now_ms;
    for &at_ms in times_ms.iter().rev().take(SERIES_LENGTH_MAX) {
        // After a clock was set back, a time lies in the future. It must not count until the clock is there.
        if Duration::from_millis(later_ms.abs_diff(at_ms)) >= quiet_time {
            break;
        }
        recent.push(at_ms);
        later_ms = at_ms;
    }

    recent.reverse();
    recent
}

/// Returns a problem for each node that has crashed more than once, if the cluster has enough such repeats.
///
/// A fault that follows the leadership spreads its crashes over all nodes, so the repeats of all count
/// together. No node's first crash counts, so a power cut of all machines is no problem.
pub(crate) fn crash_loops(survey: &Survey, view: &v1::Diagnosis) -> Vec<Problem> {
    let mut repeats = 0;
    let mut problems = Vec::new();
    for node in view.nodes.iter().filter(|node| !node.removed) {
        let crashes = crashes_of(survey, node);
        let &[first_ms, .., last_ms] = crashes else { continue };
        repeats += crashes.len() - 1;

        let what = format!("{} keeps crashing: {}", name(node), describe(crashes.len(), first_ms, last_ms));
        let next = format!(
            "find the cause in its log: journalctl -u tenure; a clean restart of that node ends this, as do {} hours without a crash",
            CRASH_QUIET_TIME.as_secs() / 3600
        );
        let problem = Problem { since_unix_ms: Some(first_ms), ..Code::NodeCrashLoop.warning(what, next) };
        problems.push(about(name(node), problem));
    }

    if repeats >= CRASH_REPEATS_MIN { problems } else { Vec::new() }
}

/// Returns the crashes that a node reports. While it is down, returns the newest that it has reported to
/// another node.
fn crashes_of<'a>(survey: &'a Survey, node: &'a v1::DiagnosedNode) -> &'a [i64] {
    if let Some(status) = &node.status {
        return &status.crashes_unix_ms;
    }

    let id = node.member.as_ref().map(|member| member.id);
    let reports = survey.answers.iter().flat_map(|answer| &answer.peer_reports);
    let of_node = reports.filter(|report| report.member.as_ref().map(|member| member.id) == id);
    let crashes = of_node.map(|report| report.crashes_unix_ms.as_slice());
    crashes.max_by_key(|times_ms| times_ms.last().copied()).unwrap_or_default()
}

/// Returns a problem for each exchange whose circuit breaker keeps opening, or whose event stream keeps
/// dropping.
pub(crate) fn flapping_exchanges(survey: &Survey) -> Vec<Problem> {
    let outages = join(survey.answers.iter().flat_map(|answer| &answer.short_outages));
    let drops = join(survey.answers.iter().flat_map(|answer| &answer.stream_drops));

    // An outage also drops the streams, so it comes first and is the only one named.
    let mut by_venue = BTreeMap::new();
    for (symptom, failures) in
        [("its circuit breaker has opened", outages), ("an event stream has dropped", drops)]
    {
        for (venue, times_ms) in failures {
            if let &[first_ms, .., last_ms] = times_ms.as_slice()
                && times_ms.len() >= FAILURES_MIN
            {
                let how = format!("{symptom} {}", describe(times_ms.len(), first_ms, last_ms));
                by_venue.entry(venue).or_insert_with(|| flapping_exchange(venue, &how, first_ms));
            }
        }
    }
    by_venue.into_values().collect()
}

fn flapping_exchange(venue: &str, how: &str, since_ms: i64) -> Problem {
    let next = format!(
        "check the exchange's status and your connection to it; this ends after {} minutes without a failure",
        FAILURE_QUIET_TIME.as_secs() / 60
    );
    let problem = Code::ExchangeFlapping.warning(format!("{venue} keeps failing briefly: {how}"), next);
    about(venue, Problem { since_unix_ms: Some(since_ms), ..problem })
}

/// Joins the series of all nodes by venue. Failures in quick succession count as one, and so does one that
/// several nodes report.
fn join<'a>(reports: impl Iterator<Item = &'a v1::ExchangeFailures>) -> BTreeMap<&'a str, Vec<i64>> {
    let mut by_venue: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for v1::ExchangeFailures { venue, at_unix_ms } in reports {
        by_venue.entry(venue).or_default().extend(at_unix_ms);
    }

    for times_ms in by_venue.values_mut() {
        times_ms.sort_unstable();
        times_ms.dedup_by(|later_ms, kept_ms| later_ms.abs_diff(*kept_ms) < FAILURE_SPACING_MS);
    }
    by_venue
}

fn describe(count: usize, first_ms: i64, last_ms: i64) -> String {
    let [first, last] = [first_ms, last_ms].map(text::rfc3339_clamped);
    format!("{count} times since {first}, last at {last}")
}

#[cfg(test)]
mod tests {
    use domain::reliability::halts::HaltKey;

    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    #[test]
    fn series_ends_after_quiet_time() {
        let quiet_ms = CRASH_QUIET_TIME.as_millis() as i64;
        let hourly = [0, HOUR_MS, 2 * HOUR_MS];
        assert_eq!(recent_crashes(&hourly, 2 * HOUR_MS + quiet_ms - 1), hourly);
        assert!(recent_crashes(&hourly, 2 * HOUR_MS + quiet_ms).is_empty());
        assert_eq!(recent_crashes(&[0, quiet_ms], quiet_ms), [quiet_ms]);
    }

    #[test]
    fn times_far_in_the_future_expire() {
        assert!(recent_crashes(&[100 * HOUR_MS], 0).is_empty());
        assert_eq!(recent_crashes(&[100 * HOUR_MS, 0], 1), [0]);
    }

    #[test]
    fn series_keeps_its_newest_times() {
        let times_ms = Vec::from_iter(0..=SERIES_LENGTH_MAX as i64);
        assert_eq!(recent_crashes(&times_ms, 0), times_ms[1..]);
    }

    /// Binance closes each connection once a day, at another time for each account.
    #[test]
    fn accounts_do_not_add_up() {
        let account = |number: i64| ("sim".to_owned(), vec![number * 60_000 - 24 * HOUR_MS, number * 60_000]);
        let failures = recent_failures((0..10).map(account), 600_000);
        assert_eq!(failures, [v1::ExchangeFailures { venue: "sim".into(), at_unix_ms: vec![0] }]);
    }

    #[test]
    fn only_short_halts_by_exchange_count() {
        let counts = |cause, length_ms: u64| {
            let key = HaltKey { symbol: None, cause };
            is_short_outage(&Halt { key, start_ms: 0, end_ms: length_ms.cast_signed() })
        };
        assert!(counts(HaltCause::ExchangeFailing, SHORT_OUTAGE_MS_MAX) && counts(HaltCause::Throttled, 1));
        assert!(!counts(HaltCause::ExchangeFailing, SHORT_OUTAGE_MS_MAX + 1));
        for cause in HaltCause::ALL.into_iter().filter(|cause| cause.is_planned() || cause.is_of_failover()) {
            assert!(!counts(cause, 1), "{cause:?}");
        }
    }
}
