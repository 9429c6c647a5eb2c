//! The part of a period that only totals cover, because its single records have been dropped.
//!
//! A total does not say when within its span the downtime was. If the period *cuts* it, only bounds are
//! known: the downtime that must lie in the period counts, and the rest that could is *uncertain*.

use domain::reliability::spans::{Span, length_ms, overlap};
use domain::reliability::totals::{DayTotal, LostRecords, Series};
use wire::v1;

/// The sums of a series within a period. `downtime_ms` and `unknown_ms` together never exceed `covered_ms`.
#[derive(Default)]
pub(super) struct Sums {
    /// The time of the period that the series covers.
    pub(super) covered_ms: u64,
    pub(super) downtime_ms: u64,
    pub(super) exchange_ms: u64,
    pub(super) uncertain_ms: u64,
    pub(super) unknown_ms: u64,
    pub(super) totals: Vec<v1::DayTotal>,
}

/// Whether planned time is downtime: it is for leases and bots, and not for accounts.
#[derive(Clone, Copy)]
pub(super) enum Planned {
    Down,
    Up,
}

impl Sums {
    pub(super) fn of(series: Option<&Series>, period: &Span, planned: Planned) -> Self {
        let Some(series) = series else { return Self::default() };
        let mut sums = Self { covered_ms: length_ms(&overlap(&series.time, period)), ..Self::default() };

        for total in &series.totals {
            let inside_ms = length_ms(&overlap(&total.span(), period));
            if inside_ms == 0 {
                continue;
            }

            let down_ms = match planned {
                Planned::Down => total.unplanned_ms + total.planned_ms,
                Planned::Up => total.unplanned_ms,
            };
            let outside_ms = length_ms(&total.span()) - inside_ms;
            let most_ms = down_ms.min(inside_ms);
            let least_ms = down_ms.saturating_sub(outside_ms).min(most_ms);

            sums.downtime_ms += least_ms;
            sums.uncertain_ms += most_ms - least_ms;
            sums.exchange_ms += total.exchange_ms.saturating_sub(outside_ms).min(least_ms);
            sums.unknown_ms += total.unknown_ms.min(inside_ms - least_ms);
            sums.totals.push(to_wire(total, outside_ms > 0));
        }

        // After a step back of the clock, totals can overlap.
        sums.downtime_ms = sums.downtime_ms.min(sums.covered_ms);
        sums.unknown_ms = sums.unknown_ms.min(sums.covered_ms - sums.downtime_ms);
        sums
    }
}

/// Returns the losses that reach into a period that begins at `from_ms`.
pub(super) fn lost_to_wire(lost: LostRecords, from_ms: i64) -> v1::LostRecords {
    let in_period = |until_ms: Option<i64>| until_ms.filter(|until_ms| *until_ms > from_ms);
    v1::LostRecords {
        outages_until_unix_ms: in_period(lost.outages_until_ms),
        stops_until_unix_ms: in_period(lost.halts_until_ms),
        take_overs_until_unix_ms: in_period(lost.gaps_until_ms),
    }
}

fn to_wire(total: &DayTotal, cut: bool) -> v1::DayTotal {
    v1::DayTotal {
        at_unix_ms: total.start_ms,
        duration_ms: length_ms(&total.span()),
        cut,
        count: total.count,
        unplanned_ms: total.unplanned_ms,
        exchange_ms: total.exchange_ms,
        planned_ms: total.planned_ms,
        unknown_ms: total.unknown_ms,
        restore_ms: total.restore_ms,
        majority_lost_ms: total.majority_lost_ms,
        failures: total.failures,
        late_failures: total.late_failures,
        longest_ms: total.longest_ms,
        slowest_ms: total.slowest_ms,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Between 1,000 and 2,000 ms, 600 ms were unplanned and 100 ms planned.
    #[test]
    fn cut_total_gives_bounds() {
        let total = DayTotal {
            start_ms: 1000,
            end_ms: 2000,
            unplanned_ms: 600,
            planned_ms: 100,
            ..DayTotal::default()
        };
        let series = Series { time: 0..3000, totals: vec![total] };

        for (period, planned, downtime_ms, uncertain_ms) in [
            (1000..2000, Planned::Up, 600, 0),
            (0..5000, Planned::Down, 700, 0),
            (1100..5000, Planned::Up, 500, 100),
            (0..1200, Planned::Up, 0, 200),
            (2000..5000, Planned::Up, 0, 0),
        ] {
            let sums = Sums::of(Some(&series), &period, planned);
            assert_eq!((sums.downtime_ms, sums.uncertain_ms), (downtime_ms, uncertain_ms), "{period:?}");
            assert_eq!(sums.totals.iter().any(|total| total.cut), uncertain_ms > 0, "{period:?}");
        }
    }
}
