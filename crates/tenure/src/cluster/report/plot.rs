//! The plots of the HTML reports. They contain numbers and times, and no text of a user.
//!
//! The shapes are an SVG of 100 by 100 that stretches to the page. The labels are HTML around it, so that
//! they keep their size on a phone. A meaning never rests on colour alone.

use cli_common::output::rfc3339;
use domain::limits::FAILOVER_GOAL_MS;
use wire::v1;

use super::axis::Axis;
use super::document::{Plot, duration};
use super::reliability::Outage;

/// Maximum number of labels that fit below a plot on a phone. With more, it shows every second one.
const NARROW_LABELS_MAX: usize = 3;

/// The parts of a plot. A class names a style in `report.css`.
struct Drawing<'a> {
    caption: &'static str,
    time: &'a Axis,
    /// Without it the plot is a low strip.
    values: Option<&'a Axis>,
    shapes: String,
    /// The class and the meaning of each kind of shape.
    legend: &'a [(&'a str, &'a str)],
}

/// Draws when leases were up, down and unknown.
pub(super) fn states(leases: &v1::AvailabilityResponse) -> Option<Plot> {
    let (from_ms, time) = time_axis(leases)?;

    // The band takes the upper 55 units. It begins as all up, and the other states are drawn over it.
    let mut shapes = path("up", "M0 0H100V55H0Z", "up");
    for (periods, state) in [(unknown_times(leases), "unknown"), (downtimes(leases), "down")] {
        for period in periods.iter().filter(|period| period.at_unix_ms >= from_ms) {
            let [left, right] = [period.at_unix_ms, end_ms(period)].map(|at_ms| time.percent(at_ms));
            let title =
                format!("{state} for {} from {}", duration(period.duration_ms), rfc3339(period.at_unix_ms));
            shapes += &path(state, &format!("M{left:.3} 0H{right:.3}V55H{left:.3}Z"), &title);

            // The band is to scale, so a tick below it shows an outage of milliseconds. Wider marks would
            // paint a month red.
            if state == "down" {
                shapes += &path("tick", &format!("M{left:.2} 65V100"), &title);
            }
        }
    }

    let legend = &[("up", "up"), ("down", "down"), ("unknown", "unknown"), ("tick", "start of an outage")];
    Some(Drawing { caption: "Leases over time", time: &time, values: None, shapes, legend }.plot())
}

/// Draws the error budget that was left at each time.
pub(super) fn error_budget(leases: &v1::AvailabilityResponse) -> Option<Plot> {
    let (from_ms, time) = time_axis(leases)?;
    let mut left_ms = leases.error_budget_ms.cast_signed();
    let values = Axis::of_durations(left_ms.saturating_sub_unsigned(leases.downtime_ms).min(0), left_ms);
    let point = |at_ms, left_ms| format!("{:.2} {:.2}", time.percent(at_ms), 100.0 - values.percent(left_ms));

    // The line is level between outages, and falls by the duration of each.
    let mut line = format!("M{}", point(from_ms, left_ms));
    for outage in &downtimes(leases) {
        line += &format!("L{}", point(outage.at_unix_ms, left_ms));
        left_ms = left_ms.saturating_sub_unsigned(outage.duration_ms);
        line += &format!("L{}", point(end_ms(outage), left_ms));
    }
    line += "H100";

    let shapes = level("objective", &values, 0) + &path("line", &line, "error budget left");
    let legend = &[("line", "budget left"), ("objective", "used up")];
    Some(Drawing { caption: "Error budget", time: &time, values: Some(&values), shapes, legend }.plot())
}

/// Draws for each outage the time until all accounts were open again.
pub(super) fn recoveries(leases: &v1::AvailabilityResponse, outages: &[Outage]) -> Option<Plot> {
    let (_, time) = time_axis(leases)?;
    let took_ms = |outage: &Outage| outage.least_recovery_ms;
    let least_ms = outages.iter().map(took_ms).min()?.min(FAILOVER_GOAL_MS);
    let greatest_ms = outages.iter().map(took_ms).max()?.max(FAILOVER_GOAL_MS);
    let values = Axis::logarithmic(least_ms, greatest_ms);

    // Missed objectives come last, so that no other mark covers them.
    let mut sorted = Vec::from_iter(outages);
    sorted.sort_by_key(|outage| outage.is_late());

    let mut shapes = level("objective", &values, FAILOVER_GOAL_MS.cast_signed());
    for outage in sorted {
        let class = match outage.planned {
            true => "planned",
            false if outage.is_late() => "late",
            false => "failure",
        };
        let at_least = if outage.recovered_ms.is_some() { "" } else { "at least " };
        let title = format!("{}: {at_least}{}", outage.at, duration(took_ms(outage)));

        let x = time.percent(outage.at_ms);
        let y = 100.0 - values.percent(took_ms(outage).cast_signed());
        // A mark is a line of almost no length, so that it keeps its shape when the plot stretches.
        shapes += &path(class, &format!("M{x:.2} {y:.2}h.001"), &title);
    }

    let legend = &[
        ("failure", "failure"),
        ("late", "objective missed"),
        ("planned", "planned"),
        ("objective", "objective"),
    ];
    let caption = "Time until recovery (logarithmic)";
    Some(Drawing { caption, time: &time, values: Some(&values), shapes, legend }.plot())
}

/// Returns the outages, the oldest first.
fn downtimes(leases: &v1::AvailabilityResponse) -> Vec<v1::Outage> {
    let dropped = as_periods(&leases.totals, |total| total.unplanned_ms + total.planned_ms);
    dropped.chain(leases.outages.iter().cloned()).collect()
}

fn unknown_times(leases: &v1::AvailabilityResponse) -> Vec<v1::Outage> {
    as_periods(&leases.totals, |total| total.unknown_ms).chain(leases.unknown.iter().cloned()).collect()
}

/// Shows one sum of each total as a single period at its start.
fn as_periods(totals: &[v1::DayTotal], sum_ms: fn(&v1::DayTotal) -> u64) -> impl Iterator<Item = v1::Outage> {
    let period = move |total: &v1::DayTotal| v1::Outage {
        at_unix_ms: total.at_unix_ms,
        duration_ms: sum_ms(total),
        ..Default::default()
    };
    totals.iter().filter(|total| !total.cut).map(period).filter(|period| period.duration_ms > 0)
}

/// Returns the start of the period's records and the axis from there, so that a young cluster fills the plot.
fn time_axis(leases: &v1::AvailabilityResponse) -> Option<(i64, Axis)> {
    let unrecorded = leases.unknown.first().filter(|gap| gap.cause == "unrecorded");
    let from_ms = unrecorded.map_or(leases.from_unix_ms, end_ms);
    (from_ms < leases.to_unix_ms).then(|| (from_ms, Axis::of_time(from_ms, leases.to_unix_ms)))
}

fn end_ms(period: &v1::Outage) -> i64 {
    period.at_unix_ms.saturating_add_unsigned(period.duration_ms)
}

impl Drawing<'_> {
    fn plot(self) -> Plot {
        let Self { caption, time, values, shapes, legend } = self;
        let mut grid = String::new();
        let mut labels = String::new();

        for (index, (at_ms, label)) in time.ticks.iter().enumerate() {
            let x = time.percent(*at_ms);
            let wide = if time.ticks.len() > NARROW_LABELS_MAX && index % 2 == 1 { " wide" } else { "" };
            grid += &format!("<path class=\"grid\" d=\"M{x:.2} 0V100\"/>");
            labels += &format!("<span class=\"x{wide}\" style=\"left:{x:.2}%\">{label}</span>");
        }

        if let Some(values) = values {
            for (ms, label) in &values.ticks {
                grid += &level("grid", values, *ms);
                labels +=
                    &format!("<span class=\"y\" style=\"bottom:{:.2}%\">{label}</span>", values.percent(*ms));
            }
        }

        let keys =
            legend.iter().map(|(class, meaning)| format!("<span><i class=\"{class}\"></i>{meaning}</span>"));
        let html = format!(
            "<div class=\"legend\">{keys}</div>\n<div class=\"plot{strip}\">\
             <svg viewBox=\"0 0 100 100\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{caption}\">\
             {grid}{shapes}</svg>{labels}</div>\n<div class=\"dates\">{dates}</div>",
            keys = String::from_iter(keys),
            strip = if values.is_some() { "" } else { " strip" },
            dates = time.dates(),
        );
        Plot { caption, html }
    }
}

/// Draws a horizontal line at a value.
fn level(class: &str, values: &Axis, ms: i64) -> String {
    format!("<path class=\"{class}\" d=\"M0 {:.2}H100\"/>", 100.0 - values.percent(ms))
}

/// Draws a shape whose title shows under the pointer.
fn path(class: &str, outline: &str, title: &str) -> String {
    format!("<path class=\"{class}\" d=\"{outline}\"><title>{title}</title></path>")
}
