//! The availability of trading on one account in a period: its recorded stops, joined with the outages of the
//! whole cluster.
//!
//! Time without records is left out, whether the cluster or only the account has none.
//!
//! A *stop* here is no order: it is a period in which the account, or a symbol that it uses, took no orders.
//! It is *planned* if an operator has ordered it.

use std::ops::Range;

use domain::AccountId;
use domain::limits::STOP_PRECISION_MS;
use domain::reliability::stops::{AccountStops, StopKey};
use domain::trading::StopCause;
use wire::v1;

/// Returns the availability of an account. `leases` is that of leases, and gives the period and the cluster's
/// outages.
pub(super) fn of(
    account: &AccountId,
    records: &AccountStops,
    leases: &v1::AvailabilityResponse,
) -> v1::AccountAvailability {
    let period = leases.from_unix_ms.max(records.since_ms)..leases.to_unix_ms;
    let stops: Vec<_> =
        all_stops(records, leases).into_iter().filter_map(|stop| cut(stop, &period)).collect();

    let unknown = leases.unknown.iter().map(|gap| span(gap.at_unix_ms, gap.duration_ms));
    let unknown: Vec<_> = unknown.map(|time| time.start.max(period.start)..time.end).collect();

    // The time that the spans cover outside the unknown time. Stops can overlap, so their lengths cannot be
    // added.
    let known_ms =
        |spans: Vec<Range<i64>>| union_ms([spans, unknown.clone()].concat()) - union_ms(unknown.clone());
    let down_ms = |counts: fn(&v1::TradingStop) -> bool| {
        let counted = stops.iter().filter(|stop| counts(stop));
        known_ms(counted.map(|stop| span(stop.at_unix_ms, stop.duration_ms)).collect())
    };

    let recorded_ms = known_ms(vec![period.clone()]);
    let downtime_ms = down_ms(|stop| !stop.planned);
    v1::AccountAvailability {
        account: account.to_string(),
        availability: (recorded_ms > 0).then(|| 1.0 - downtime_ms as f64 / recorded_ms as f64),
        recorded_ms,
        downtime_ms,
        exchange_downtime_ms: down_ms(|stop| {
            StopCause::from_name(&stop.cause).is_some_and(StopCause::is_of_exchange)
        }),
        stops,
    }
}

/// Returns the stops in the order of their starts. An outage and the reconciliation after it are one stop.
fn all_stops(records: &AccountStops, leases: &v1::AvailabilityResponse) -> Vec<v1::TradingStop> {
    let mut outages: Vec<_> = leases.outages.iter().map(of_outage).collect();
    let ended = records.ended.iter().map(|stop| (&stop.key, stop.start_ms..stop.end_ms, false));
    let ongoing = records.ongoing.iter().map(|(key, start_ms)| (key, *start_ms..leases.to_unix_ms, true));

    let mut stops = Vec::new();
    for (StopKey { symbol, cause }, time, ongoing) in ended.chain(ongoing) {
        let stop = v1::TradingStop {
            at_unix_ms: time.start,
            duration_ms: length_ms(&time),
            cause: cause.to_string(),
            symbol: symbol.as_ref().map(ToString::to_string),
            planned: cause.is_planned(),
            ongoing,
        };

        // The reconciliation after a change of leader extends the outage that caused it.
        let is_reconciliation = symbol.is_none() && cause.is_of_failover();
        match outages.iter_mut().find(|outage| is_reconciliation && is_followed_by(outage, &stop)) {
            Some(outage) => {
                outage.duration_ms = outage.duration_ms.max(length_ms(&(outage.at_unix_ms..time.end)));
                outage.ongoing = ongoing;
            }
            None => stops.push(stop),
        }
    }

    stops.extend(outages);
    stops.sort_by_key(|stop| stop.at_unix_ms);
    stops
}

fn of_outage(outage: &v1::Outage) -> v1::TradingStop {
    v1::TradingStop {
        at_unix_ms: outage.at_unix_ms,
        duration_ms: outage.duration_ms,
        cause: outage.cause.clone(),
        planned: matches!(outage.cause.as_str(), "transfer" | "drain"),
        ..v1::TradingStop::default()
    }
}

/// Whether a stop begins during an outage or right after it, and both are planned or both unplanned. The
/// start of a stop is recorded up to `STOP_PRECISION_MS` late.
fn is_followed_by(outage: &v1::TradingStop, stop: &v1::TradingStop) -> bool {
    outage.planned == stop.planned
        && span(outage.at_unix_ms, outage.duration_ms + STOP_PRECISION_MS).contains(&stop.at_unix_ms)
}

/// Returns the part of a stop that lies in the period, if there is any.
fn cut(stop: v1::TradingStop, period: &Range<i64>) -> Option<v1::TradingStop> {
    let time = span(stop.at_unix_ms, stop.duration_ms);
    let time = time.start.max(period.start)..time.end.min(period.end);
    (!time.is_empty()).then(|| v1::TradingStop {
        at_unix_ms: time.start,
        duration_ms: length_ms(&time),
        ..stop
    })
}

fn span(start_ms: i64, duration_ms: u64) -> Range<i64> {
    start_ms..start_ms.saturating_add_unsigned(duration_ms)
}

fn length_ms(time: &Range<i64>) -> u64 {
    time.end.max(time.start).abs_diff(time.start)
}

/// Returns the time that at least one of the spans covers.
fn union_ms(mut spans: Vec<Range<i64>>) -> u64 {
    spans.sort_by_key(|span| span.start);

    let mut total_ms = 0;
    let mut counted_until_ms = i64::MIN;
    for span in spans.into_iter().filter(|span| !span.is_empty()) {
        let uncounted = span.start.max(counted_until_ms)..span.end;
        total_ms += length_ms(&uncounted);
        counted_until_ms = counted_until_ms.max(span.end);
    }
    total_ms
}

#[cfg(test)]
mod tests {
    use domain::reliability::stops::Stop;

    use super::*;

    fn stop(cause: StopCause, symbol: Option<&str>, time: Range<i64>) -> Stop {
        let key = StopKey { symbol: symbol.map(|symbol| symbol.parse().unwrap()), cause };
        Stop { key, start_ms: time.start, end_ms: time.end }
    }

    fn outage(cause: &str, time: Range<i64>) -> v1::Outage {
        v1::Outage { at_unix_ms: time.start, duration_ms: length_ms(&time), cause: cause.into(), term: 2 }
    }

    /// Returns the availability from 0 to 10 s of an account whose records begin at 1 s.
    fn availability(ended: &[Stop], leases: v1::AvailabilityResponse) -> v1::AccountAvailability {
        let records =
            AccountStops { since_ms: 1000, ended: ended.to_vec().into(), ..AccountStops::default() };
        of(&"main".parse().unwrap(), &records, &v1::AvailabilityResponse { to_unix_ms: 10_000, ..leases })
    }

    #[test]
    fn failover_is_one_stop() {
        let leases =
            v1::AvailabilityResponse { outages: vec![outage("crash", 2000..2030)], ..Default::default() };
        let stops = [
            stop(StopCause::TakeOver, None, 2030..2400),
            stop(StopCause::UnresolvedOrder, Some("X"), 2300..2900),
        ];

        let account = availability(&stops, leases);
        let listed = Vec::from_iter(account.stops.iter().map(|stop| (stop.cause.as_str(), stop.duration_ms)));
        assert_eq!(listed, [("crash", 400), ("unresolved_order", 600)]);
        // The stops overlap, and together last from 2000 to 2900 ms.
        assert_eq!((account.downtime_ms, account.recorded_ms, account.availability), (900, 9000, Some(0.9)));
    }

    #[test]
    fn only_unplanned_known_time_is_downtime() {
        let leases = v1::AvailabilityResponse {
            outages: vec![outage("crash", 0..500), outage("drain", 2000..2010)],
            unknown: vec![outage("clock", 6000..7000)],
            ..Default::default()
        };
        let stops = [
            stop(StopCause::KillSwitch, None, 3000..4000),
            stop(StopCause::Banned, None, 5000..8000),
            stop(StopCause::Key, None, 7500..8500),
        ];

        let account = availability(&stops, leases);
        // The crash precedes the records, and the drain and the kill switch are planned. The ban and the key
        // cover 3500 ms, of which the ban has 3000. The unknown second is subtracted from both.
        assert_eq!(Vec::from_iter(account.stops.iter().map(|stop| stop.planned)), [true, true, false, false]);
        assert_eq!(
            (account.downtime_ms, account.exchange_downtime_ms, account.recorded_ms),
            (2500, 2000, 8000)
        );
    }
}
