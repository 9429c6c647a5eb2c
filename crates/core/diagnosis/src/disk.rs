//! The forecast of when a disk is full, from samples of its free space.
//!
//! Only the *lasting* loss of space counts. Each day keeps its sample with the most free space, which removes
//! the saw-tooth of log segments and snapshots. The rate is the mean loss from day to day, with the extreme
//! days capped (a winsorized mean). So a burst, a large foreign file or a clean-up changes the space that is
//! left, and not the rate.

use std::fmt;

use serde::{Deserialize, Serialize};
use wire::v1;

use crate::limits::{DAY_MS, DISK_DAYS_MAX, DISK_DAYS_MIN, DISK_OUTLIER_DAYS, DISK_WARNING_DAYS};

/// The free space of a disk at a wall-clock time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    pub at_unix_ms: i64,
    pub free_bytes: u64,
}

/// The lasting rate at which a disk fills, and the whole days until it is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forecast {
    pub loss_bytes_per_day: u64,
    pub days_left: u64,
}

/// Adds a sample, and keeps one for each of the last days. Returns whether the list has changed.
///
/// A sample of any other day than the last one's begins a new day, so a step of the clock drops nothing.
pub fn record(samples: &mut Vec<Sample>, sample: Sample) -> bool {
    if let Some(today) = samples.last_mut().filter(|last| last.day() == sample.day()) {
        let has_more_space = sample.free_bytes > today.free_bytes;
        if has_more_space {
            *today = sample;
        }
        return has_more_space;
    }

    samples.push(sample);

    // The first loss needs the day before it, and today has no loss yet.
    let surplus = samples.len().saturating_sub(DISK_DAYS_MAX + 2);
    samples.drain(..surplus);
    true
}

/// Returns when the free space reaches `reserve_bytes`. `None` if the disk does not fill, or if the samples
/// cover too few days.
pub fn forecast(samples: &[Sample], reserve_bytes: u64) -> Option<Forecast> {
    // Today's sample is not in the rate: the day may not have shown its most free space yet.
    let (today, complete_days) = samples.split_last()?;
    let loss_bytes_per_day = lasting_loss(complete_days)?;

    let room_bytes = today.free_bytes.saturating_sub(reserve_bytes);
    Some(Forecast { loss_bytes_per_day, days_left: room_bytes.checked_div(loss_bytes_per_day)? })
}

/// Returns the lasting loss in bytes a day. `None` for a gain, or with too few days.
fn lasting_loss(days: &[Sample]) -> Option<u64> {
    let mut losses = Vec::new();
    for (earlier, later) in days.iter().zip(days.iter().skip(1)) {
        // The time across a clock that was set back is unknown.
        let days_between = later.day() - earlier.day();
        if days_between > 0 {
            let lost_bytes = i128::from(earlier.free_bytes) - i128::from(later.free_bytes);
            losses.push(lost_bytes / i128::from(days_between));
        }
    }
    if losses.len() < DISK_DAYS_MIN {
        return None;
    }

    losses.sort_unstable();
    let lowest = losses[DISK_OUTLIER_DAYS];
    let highest = losses[losses.len() - 1 - DISK_OUTLIER_DAYS];
    let total: i128 = losses.iter().map(|&loss| loss.clamp(lowest, highest)).sum();
    u64::try_from(total / losses.len() as i128).ok()
}

/// Formats a size for people, such as `1.5 GiB`.
pub fn size(bytes: u64) -> String {
    let larger_units = [("GiB", 1_u64 << 30), ("MiB", 1 << 20)];
    let fitting = larger_units.into_iter().find(|(_, unit_bytes)| bytes >= *unit_bytes);
    let (unit, unit_bytes) = fitting.unwrap_or(("KiB", 1 << 10));
    format!("{:.1} {unit}", bytes as f64 / unit_bytes as f64)
}

impl Sample {
    /// Returns the number of its day in UTC.
    pub fn day(&self) -> i64 {
        self.at_unix_ms.div_euclid(DAY_MS)
    }
}

impl Forecast {
    /// Returns the forecast in a node's status, if it has one.
    pub fn of(disk: &v1::DiskSpace) -> Option<Self> {
        Some(Self { loss_bytes_per_day: disk.loss_bytes_per_day?, days_left: disk.days_left? })
    }

    /// Returns whether the disk is full so soon that an operator must act.
    pub fn is_warning(&self) -> bool {
        self.days_left <= DISK_WARNING_DAYS
    }
}

impl fmt::Display for Forecast {
    /// Writes a predicate, such as `fills in 9 days at 1.5 GiB a day`.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = size(self.loss_bytes_per_day);
        match self.days_left {
            0 => write!(out, "fills within a day at {rate} a day"),
            1 => write!(out, "fills in 1 day at {rate} a day"),
            days => write!(out, "fills in {days} days at {rate} a day"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;
    const HOUR_MS: i64 = DAY_MS / 24;

    /// Records one sample for each pair of a day and its free space in GiB.
    fn recorded(days: impl IntoIterator<Item = (i64, u64)>) -> Vec<Sample> {
        let mut samples = Vec::new();
        for (day, free_gib) in days {
            record(&mut samples, Sample { at_unix_ms: day * DAY_MS, free_bytes: free_gib * GIB });
        }
        samples
    }

    /// Returns the samples of a disk that loses 1 GiB a day, and has `free_gib` on the last of `days`.
    fn steady(days: u64, free_gib: u64) -> Vec<Sample> {
        recorded((0..days).map(|day| (day.cast_signed(), free_gib + days - 1 - day)))
    }

    #[test]
    fn first_forecast_comes_on_seventh_day() {
        assert_eq!(forecast(&steady(6, 10), GIB), None);
        assert_eq!(forecast(&steady(7, 10), GIB), Some(Forecast { loss_bytes_per_day: GIB, days_left: 9 }));
    }

    #[test]
    fn warning_begins_two_weeks_before_reserve() {
        let is_warning = |free_gib| forecast(&steady(30, free_gib), GIB).unwrap().is_warning();
        assert_eq!([16, 15, 0].map(is_warning), [false, true, true]);
    }

    #[test]
    fn old_days_are_dropped() {
        assert_eq!(steady(400, 10).len(), DISK_DAYS_MAX + 2);
    }

    /// The clock jumps a year ahead for one sample, later back to 1970, and each time returns.
    #[test]
    fn clock_steps_keep_the_rate() {
        let days = [100, 101, 102, 465, 104, 105, 106, 0, 108, 109, 110, 111];
        let samples = recorded(days.into_iter().zip((10..22).rev()));
        assert_eq!(forecast(&samples, 0), Some(Forecast { loss_bytes_per_day: GIB, days_left: 10 }));
    }

    #[test]
    fn missing_days_keep_the_rate() {
        let samples = recorded((0..10_i64).map(|step| (3 * step, 40 - 3 * step.unsigned_abs())));
        assert_eq!(forecast(&samples, 0), Some(Forecast { loss_bytes_per_day: GIB, days_left: 13 }));
    }

    /// Only every third day takes a segment of 3 GiB, so the median of the days would be zero.
    #[test]
    fn growth_in_steps_counts() {
        let samples = recorded((0..20_i64).map(|day| (day, 30 - day.unsigned_abs() / 3 * 3)));
        assert!(forecast(&samples, 0).unwrap().is_warning());
    }

    #[test]
    fn forecast_reads_as_predicate() {
        let text = |loss_bytes_per_day, days_left| Forecast { loss_bytes_per_day, days_left }.to_string();
        assert_eq!(text(3 * GIB / 2, 9), "fills in 9 days at 1.5 GiB a day");
        assert_eq!(text(MIB, 1), "fills in 1 day at 1.0 MiB a day");
        assert_eq!(text(512, 0), "fills within a day at 0.5 KiB a day");
    }

    /// Space that is taken over some hours, and perhaps freed later: a burst, or a foreign file.
    #[derive(Clone, Debug)]
    struct Burst {
        bytes: u64,
        from_hour: u64,
        hours: u64,
        freed_after_hours: u64,
    }

    impl Burst {
        fn taken_at(&self, hour: u64) -> u64 {
            let age = hour.saturating_sub(self.from_hour);
            let is_freed = age >= self.hours + self.freed_after_hours;
            if is_freed { 0 } else { self.bytes * age.min(self.hours) / self.hours }
        }
    }

    fn burst() -> impl Strategy<Value = Burst> {
        (0..500 * GIB, 0..720_u64, 1..24_u64, 48..1000_u64).prop_map(
            |(bytes, from_hour, hours, freed_after_hours)| Burst {
                bytes,
                from_hour,
                hours,
                freed_after_hours,
            },
        )
    }

    proptest! {
        /// A disk loses space steadily, or none, below a saw-tooth that is back at zero at midnight. Whatever
        /// the burst, each hour's forecast has the steady rate.
        #[test]
        fn only_lasting_loss_counts(
            loss_mib_per_hour in 0..4_u64,
            tooth_bytes in 0..GIB,
            tooth_hours in proptest::sample::select(vec![2_u64, 3, 8, 24]),
            burst in burst(),
        ) {
            let mut samples = Vec::new();
            for hour in 0..720_u64 {
                let steady = loss_mib_per_hour * MIB * hour;
                let tooth = tooth_bytes * (hour % tooth_hours) / tooth_hours;
                let free_bytes = 1000 * GIB - steady - tooth - burst.taken_at(hour);
                record(&mut samples, Sample { at_unix_ms: hour.cast_signed() * HOUR_MS, free_bytes });

                let rate = forecast(&samples, GIB).map_or(0, |forecast| forecast.loss_bytes_per_day);
                if hour >= 6 * 24 {
                    prop_assert_eq!(rate, 24 * loss_mib_per_hour * MIB, "at hour {}", hour);
                }
            }
        }

        /// A file of samples can be damaged, or edited.
        #[test]
        fn any_samples_give_a_result(days in proptest::collection::vec(any::<(i64, u64)>(), 0..40)) {
            let sample = |(at_unix_ms, free_bytes)| Sample { at_unix_ms, free_bytes };
            let samples = Vec::from_iter(days.into_iter().map(sample));
            prop_assert!(forecast(&samples, GIB).is_none_or(|forecast| forecast.loss_bytes_per_day > 0));
        }
    }
}
