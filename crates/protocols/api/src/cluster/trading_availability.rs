//! The availability of trading on one account in a period: its recorded halts, joined with the outages of the
//! whole cluster, and the totals of those that have been dropped.
//!
//! Time without records is left out, whether the cluster or only the account has none.
//!
//! Halts that an operator has ordered count as planned.

use domain::AccountId;
use domain::limits::HALT_PRECISION_MS;
use domain::reliability::halts::{AccountHalts, HaltKey};
use domain::reliability::spans::{Span, covered_ms, length_ms, overlap, real_ms, span};
use domain::reliability::totals::Series;
use domain::trading::HaltCause;
use wire::v1;

use super::totals::{Planned, Sums};

/// Returns the availability of an account, or `None` for a removed one without records in the period.
/// `leases` is that of leases, and gives the period and the cluster's outages.
pub(super) fn of(
    account: &AccountId,
    records: Option<&AccountHalts>,
    series: Option<&Series>,
    leases: &v1::AvailabilityResponse,
) -> Option<v1::AccountAvailability> {
    let dropped = Sums::of(series, &(leases.from_unix_ms..leases.to_unix_ms), Planned::Up);
    let listed = match records {
        Some(records) => of_single_records(records, leases),
        None if dropped.covered_ms > 0 => v1::AccountAvailability::default(),
        None => return None,
    };

    let recorded_ms = listed.recorded_ms + dropped.covered_ms - dropped.unknown_ms;
    let downtime_ms = listed.downtime_ms + dropped.downtime_ms;
    Some(v1::AccountAvailability {
        account: account.to_string(),
        availability: (recorded_ms > 0).then(|| 1.0 - downtime_ms as f64 / recorded_ms as f64),
        recorded_ms,
        downtime_ms,
        exchange_downtime_ms: listed.exchange_downtime_ms + dropped.exchange_ms,
        stops: listed.stops,
        totals: dropped.totals,
        uncertain_ms: dropped.uncertain_ms,
    })
}

/// Returns the halts and the sums for the time with single records.
fn of_single_records(records: &AccountHalts, leases: &v1::AvailabilityResponse) -> v1::AccountAvailability {
    let period = leases.from_unix_ms.max(records.since_ms)..leases.to_unix_ms;
    let mut halts: Vec<_> =
        all_halts(records, leases).into_iter().filter_map(|halt| cut(halt, &period)).collect();

    let unknown = Vec::from_iter(leases.unknown.iter().map(|gap| span(gap.at_unix_ms, gap.duration_ms)));
    let down_ms = |counts: fn(&v1::TradingStop) -> bool| {
        let counted = halts.iter().filter(|halt| counts(halt));
        covered_ms(&Vec::from_iter(counted.map(|halt| span(halt.at_unix_ms, halt.duration_ms))), &unknown)
    };
    let downtime_ms = down_ms(|halt| !halt.planned);
    let exchange_downtime_ms =
        down_ms(|halt| HaltCause::from_name(&halt.cause).is_some_and(HaltCause::is_of_exchange));

    // A step of the wall clock must not lengthen a halt.
    let steps = leases.unknown.iter().filter(|gap| gap.cause == "clock");
    let skipped = Vec::from_iter(steps.map(|gap| span(gap.at_unix_ms, gap.duration_ms)));
    for halt in &mut halts {
        halt.duration_ms = real_ms(&span(halt.at_unix_ms, halt.duration_ms), skipped.iter().cloned());
    }

    v1::AccountAvailability {
        recorded_ms: covered_ms(&[period], &unknown),
        downtime_ms,
        exchange_downtime_ms,
        stops: halts,
        ..Default::default()
    }
}

/// Returns the halts in the order of their starts. An outage and the reconciliation after it are one halt.
fn all_halts(records: &AccountHalts, leases: &v1::AvailabilityResponse) -> Vec<v1::TradingStop> {
    let mut outages: Vec<_> = leases.outages.iter().map(of_outage).collect();
    let ended = records.ended.iter().map(|halt| (&halt.key, halt.start_ms..halt.end_ms, false));
    let ongoing = records.ongoing.iter().map(|(key, start_ms)| (key, *start_ms..leases.to_unix_ms, true));

    let mut halts = Vec::new();
    for (HaltKey { symbol, cause }, time, ongoing) in ended.chain(ongoing) {
        let halt = v1::TradingStop {
            at_unix_ms: time.start,
            duration_ms: length_ms(&time),
            cause: cause.to_string(),
            symbol: symbol.as_ref().map(ToString::to_string),
            planned: cause.is_planned(),
            ongoing,
        };

        // The reconciliation after a change of leader extends the outage that caused it.
        let is_reconciliation = symbol.is_none() && cause.is_of_failover();
        match outages.iter_mut().find(|outage| is_reconciliation && is_followed_by(outage, &halt)) {
            Some(outage) => {
                outage.duration_ms = outage.duration_ms.max(length_ms(&(outage.at_unix_ms..time.end)));
                outage.ongoing = ongoing;
            }
            None => halts.push(halt),
        }
    }

    halts.extend(outages);
    halts.sort_by_key(|halt| halt.at_unix_ms);
    halts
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

/// Whether a halt begins during an outage or right after it, and both are planned or both unplanned. The
/// start of a halt is recorded up to `HALT_PRECISION_MS` late.
fn is_followed_by(outage: &v1::TradingStop, halt: &v1::TradingStop) -> bool {
    outage.planned == halt.planned
        && span(outage.at_unix_ms, outage.duration_ms + HALT_PRECISION_MS).contains(&halt.at_unix_ms)
}

/// Returns the part of a halt that lies in the period, if there is any.
fn cut(halt: v1::TradingStop, period: &Span) -> Option<v1::TradingStop> {
    let time = overlap(&span(halt.at_unix_ms, halt.duration_ms), period);
    (!time.is_empty()).then(|| v1::TradingStop {
        at_unix_ms: time.start,
        duration_ms: length_ms(&time),
        ..halt
    })
}

#[cfg(test)]
mod tests {
    use domain::reliability::halts::Halt;
    use domain::reliability::totals::DayTotal;

    use super::*;

    fn halt(cause: HaltCause, symbol: Option<&str>, time: Span) -> Halt {
        let key = HaltKey { symbol: symbol.map(|symbol| symbol.parse().unwrap()), cause };
        Halt { key, start_ms: time.start, end_ms: time.end }
    }

    fn outage(cause: &str, time: Span) -> v1::Outage {
        v1::Outage {
            at_unix_ms: time.start,
            duration_ms: length_ms(&time),
            cause: cause.into(),
            ..Default::default()
        }
    }

    /// Returns the availability from 0 to 10 s of an account whose records begin at 1 s.
    fn availability(ended: &[Halt], leases: v1::AvailabilityResponse) -> v1::AccountAvailability {
        let records =
            AccountHalts { since_ms: 1000, ended: ended.to_vec().into(), ..AccountHalts::default() };
        let leases = v1::AvailabilityResponse { to_unix_ms: 10_000, ..leases };
        of(&"main".parse().unwrap(), Some(&records), None, &leases).unwrap()
    }

    #[test]
    fn failover_is_one_halt() {
        let leases =
            v1::AvailabilityResponse { outages: vec![outage("crash", 2000..2030)], ..Default::default() };
        let halts = [
            halt(HaltCause::TakeOver, None, 2030..2400),
            halt(HaltCause::UnresolvedOrder, Some("X"), 2300..2900),
        ];

        let account = availability(&halts, leases);
        let listed = Vec::from_iter(account.stops.iter().map(|halt| (halt.cause.as_str(), halt.duration_ms)));
        assert_eq!(listed, [("crash", 400), ("unresolved_order", 600)]);
        // The halts overlap, and together last from 2000 to 2900 ms.
        assert_eq!((account.downtime_ms, account.recorded_ms, account.availability), (900, 9000, Some(0.9)));
    }

    #[test]
    fn only_unplanned_known_time_is_downtime() {
        let leases = v1::AvailabilityResponse {
            outages: vec![outage("crash", 0..500), outage("drain", 2000..2010)],
            unknown: vec![outage("clock", 6000..7000)],
            ..Default::default()
        };
        let halts = [
            halt(HaltCause::KillSwitch, None, 3000..4000),
            halt(HaltCause::Banned, None, 5000..8000),
            halt(HaltCause::Key, None, 7500..8500),
        ];

        let account = availability(&halts, leases);
        // The crash precedes the records, and the drain and the kill switch are planned. The ban and the key
        // cover 3500 ms, of which the ban has 3000. The unknown second is subtracted from both.
        assert_eq!(Vec::from_iter(account.stops.iter().map(|halt| halt.planned)), [true, true, false, false]);
        assert_eq!(
            (account.downtime_ms, account.exchange_downtime_ms, account.recorded_ms),
            (2500, 2000, 8000)
        );
        assert_eq!(account.stops[2].duration_ms, 2000, "the clock has skipped a second of the ban");
    }

    #[test]
    fn removed_account_is_shown_by_its_totals() {
        let total =
            DayTotal { start_ms: 100, end_ms: 900, unplanned_ms: 250, planned_ms: 50, ..DayTotal::default() };
        let series = Series { time: 0..1000, totals: vec![total] };
        let since = |from_unix_ms| {
            let leases = v1::AvailabilityResponse { from_unix_ms, to_unix_ms: 10_000, ..Default::default() };
            of(&"main".parse().unwrap(), None, Some(&series), &leases).map(|account| account.availability)
        };
        assert_eq!([since(0), since(1000)], [Some(Some(0.75)), None]);
    }
}
