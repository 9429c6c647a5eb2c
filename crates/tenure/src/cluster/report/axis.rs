//! The axes of the plots: round ticks with their units. A position is a percentage of the axis, from the left
//! or from below.

use cli_common::output::rfc3339;

const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Each unit in milliseconds, with its name and the multiples of it that are round distances between ticks.
const UNITS: [(u64, &str, &[u64]); 5] = [
    (1, "ms", &[1, 2, 5, 10, 20, 50, 100, 200, 500]),
    (SECOND, "s", &[1, 2, 5, 10, 15, 30]),
    (MINUTE, "min", &[1, 2, 5, 10, 15, 30]),
    (HOUR, "h", &[1, 2, 3, 6, 12]),
    (DAY, "d", &[1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 5000]),
];

/// Ticks of a logarithmic axis. They include the objective for failovers, and are at least a factor of 5
/// apart.
const LOGARITHMIC_TICKS_MS: [u64; 11] =
    [1, 10, 100, SECOND, 5 * SECOND, 30 * SECOND, 5 * MINUTE, HOUR, 12 * HOUR, 7 * DAY, 100 * DAY];

/// Maximum number of distances between the ticks of a linear axis, before its ends are rounded.
const INTERVALS_MAX: u64 = 6;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// An axis for values in milliseconds.
pub(super) struct Axis {
    low_ms: i64,
    high_ms: i64,
    is_logarithmic: bool,
    /// Each value with its label.
    pub(super) ticks: Vec<(i64, String)>,
}

impl Axis {
    /// Returns the axis of a period, which must not be empty.
    pub(super) fn of_time(from_ms: i64, to_ms: i64) -> Self {
        let step_ms = round_step(to_ms.abs_diff(from_ms)).max(SECOND);
        let ticks = multiples(from_ms, to_ms, step_ms).map(|at_ms| (at_ms, time_label(at_ms, step_ms)));
        Self { low_ms: from_ms, high_ms: to_ms, is_logarithmic: false, ticks: ticks.collect() }
    }

    /// Returns a linear axis of durations, which begins and ends with a tick.
    pub(super) fn of_durations(least_ms: i64, greatest_ms: i64) -> Self {
        let step_ms = round_step(greatest_ms.abs_diff(least_ms));
        let step = step_ms.cast_signed();
        let low_ms = least_ms.div_euclid(step) * step;
        let high_ms = ((greatest_ms + step - 1).div_euclid(step) * step).max(low_ms + step);

        let ticks = multiples(low_ms, high_ms, step_ms).map(|ms| (ms, duration_label(ms, step_ms)));
        Self { low_ms, high_ms, is_logarithmic: false, ticks: ticks.collect() }
    }

    /// Returns a logarithmic axis of durations, so that a failover of 20 ms and an outage of an hour can both
    /// be read.
    pub(super) fn logarithmic(least_ms: u64, greatest_ms: u64) -> Self {
        let all = LOGARITHMIC_TICKS_MS;

        // From the tick below the least value to the one above the greatest; at least two ticks.
        let first = all.iter().rposition(|tick| *tick < least_ms).unwrap_or(0).min(all.len() - 2);
        let last = all.iter().position(|tick| *tick > greatest_ms).unwrap_or(all.len() - 1).max(first + 1);

        let tick = |ms: &u64| (ms.cast_signed(), duration_label(ms.cast_signed(), *ms));
        Self {
            low_ms: all[first].cast_signed(),
            high_ms: all[last].cast_signed(),
            is_logarithmic: true,
            ticks: all[first..=last].iter().map(tick).collect(),
        }
    }

    /// Returns the position of a value. One outside the axis is put at its end.
    pub(super) fn percent(&self, ms: i64) -> f64 {
        let scaled = |ms: i64| if self.is_logarithmic { (ms as f64).ln() } else { ms as f64 };
        let distance = scaled(ms.clamp(self.low_ms, self.high_ms)) - scaled(self.low_ms);
        100.0 * distance / (scaled(self.high_ms) - scaled(self.low_ms))
    }

    /// Returns the title of an axis of time, with the dates that its ticks leave out.
    pub(super) fn dates(&self) -> String {
        let [from, to] = [self.low_ms, self.high_ms].map(|at_ms| date(at_ms, true));
        if from == to { format!("{from}, UTC") } else { format!("{from} to {to}, UTC") }
    }
}

/// Returns the least round distance that divides a length into at most [`INTERVALS_MAX`] parts.
fn round_step(length_ms: u64) -> u64 {
    let least_ms = length_ms.div_ceil(INTERVALS_MAX);
    let mut steps = UNITS.iter().flat_map(|(unit, _, counts)| counts.iter().map(move |count| count * unit));
    steps.find(|step| *step >= least_ms).unwrap_or(least_ms)
}

/// Returns the multiples of a step from `low_ms` to `high_ms`, both included.
fn multiples(low_ms: i64, high_ms: i64, step_ms: u64) -> impl Iterator<Item = i64> {
    let step = step_ms.cast_signed();
    let counts = (low_ms + step - 1).div_euclid(step)..=high_ms.div_euclid(step);
    counts.map(move |count| count * step)
}

/// Formats a multiple of a step in the unit of that step.
fn duration_label(ms: i64, step_ms: u64) -> String {
    let (unit, name, _) = UNITS.iter().rfind(|(unit, ..)| *unit <= step_ms).unwrap_or(&UNITS[0]);
    match ms.unsigned_abs() / unit {
        0 => "0".into(),
        count if ms < 0 => format!("−{count} {name}"),
        count => format!("{count} {name}"),
    }
}

/// Formats a time as exactly as the step needs. Midnight has its date.
fn time_label(at_ms: i64, step_ms: u64) -> String {
    if at_ms % DAY.cast_signed() == 0 {
        return date(at_ms, step_ms >= 100 * DAY);
    }

    let end = if step_ms < MINUTE { "2026-12-29T12:00:05".len() } else { "2026-12-29T12:00".len() };
    rfc3339(at_ms).get("2026-12-29T".len()..end).unwrap_or_default().to_owned()
}

/// Formats a date as `29 Dec` or `29 Dec 2026`.
fn date(at_ms: i64, has_year: bool) -> String {
    let time = rfc3339(at_ms);
    let numbers: Vec<usize> = time.split(['-', 'T']).filter_map(|part| part.parse().ok()).collect();
    match numbers[..] {
        [year, month @ 1..=12, day] if has_year => format!("{day} {} {year}", MONTHS[month - 1]),
        [_, month @ 1..=12, day] => format!("{day} {}", MONTHS[month - 1]),
        _ => time,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-09-21T14:13:20Z.
    const AT_MS: i64 = 1_790_000_000_000;

    fn labels(axis: &Axis) -> String {
        Vec::from_iter(axis.ticks.iter().map(|(_, label)| label.as_str())).join(", ")
    }

    #[test]
    fn time_ticks_are_round() {
        let of = |length_ms: u64| labels(&Axis::of_time(AT_MS, AT_MS + length_ms.cast_signed()));
        assert_eq!(of(1), "14:13:20");
        assert_eq!(of(45 * SECOND), "14:13:20, 14:13:30, 14:13:40, 14:13:50, 14:14:00");
        assert_eq!(of(DAY), "18:00, 22 Sep, 06:00, 12:00");
        assert_eq!(of(30 * DAY), "24 Sep, 29 Sep, 4 Oct, 9 Oct, 14 Oct, 19 Oct");
        assert_eq!(Axis::of_time(AT_MS, AT_MS + 1).dates(), "21 Sep 2026, UTC");
    }

    #[test]
    fn duration_ticks_have_one_unit() {
        assert_eq!(labels(&Axis::of_durations(0, 0)), "0, 1 ms");
        assert_eq!(
            labels(&Axis::of_durations(-70_000, 100_000)),
            "−90 s, −60 s, −30 s, 0, 30 s, 60 s, 90 s, 120 s"
        );
        assert_eq!(labels(&Axis::logarithmic(700, 30_000)), "100 ms, 1 s, 5 s, 30 s, 5 min");
        assert_eq!(Axis::logarithmic(0, u64::MAX).percent(i64::MAX), 100.0);
    }

    #[test]
    fn step_grows_beyond_most_intervals() {
        assert_eq!(round_step(INTERVALS_MAX * MINUTE), MINUTE);
        assert_eq!(round_step(INTERVALS_MAX * MINUTE + 1), 2 * MINUTE);
    }
}
