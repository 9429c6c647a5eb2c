//! The plots of the HTML reports, as inline SVG. They contain numbers and times, and no text of a user.

use cli_common::output::rfc3339;
use wire::v1;

use super::document::{Plot, duration};
use super::objectives::RECOVERY_MS_MAX;
use super::reliability::Outage;

/// Left edge and width of the drawing area, in a picture that is 900 wide.
const LEFT: f64 = 90.0;
const WIDTH: f64 = 800.0;

/// Top and height of a plot with a vertical axis.
const TOP: f64 = 12.0;
const HEIGHT: f64 = 120.0;

/// Least width or height of a mark, so that an outage of milliseconds shows in a month.
const MARK_MIN: f64 = 2.0;

const UP: &str = "#8fd19e";
const DOWN: &str = "#b42318";
const UNKNOWN: &str = "#d0d7de";
const BLUE: &str = "#0969da";

/// Draws when leases were up, down and unknown.
pub(super) fn states(leases: &v1::AvailabilityResponse) -> Option<Plot> {
    let axis = TimeAxis::of(leases)?;
    let mut shapes = label(LEFT - 8.0, 24.0, "end", "leases") + &bar([LEFT, 4.0, WIDTH, 30.0], UP, "up");
    for (periods, colour, state) in [(&leases.unknown, UNKNOWN, "unknown"), (&leases.outages, DOWN, "down")] {
        for period in periods.iter().filter(|period| period.at_unix_ms >= axis.from_ms) {
            let (left, right) = (axis.x(period.at_unix_ms), axis.x(end_ms(period)));
            let title =
                format!("{state} for {} from {}", duration(period.duration_ms), rfc3339(period.at_unix_ms));
            shapes += &bar([left, 4.0, (right - left).max(MARK_MIN), 30.0], colour, &title);
        }
    }
    let caption = "Leases over time: up (green), down (red) and unknown (grey).";
    Some(plot(caption, 58.0, &(shapes + &axis.labels(52.0))))
}

/// Draws the error budget that was left at each time.
pub(super) fn error_budget(leases: &v1::AvailabilityResponse) -> Option<Plot> {
    let axis = TimeAxis::of(leases)?;
    let range_ms = leases.error_budget_ms.max(leases.downtime_ms).max(1);
    let y = |used_ms: u64| TOP + HEIGHT * used_ms as f64 / range_ms as f64;
    let (mut points, mut used_ms) = (format!("{LEFT},{TOP}"), 0);
    for outage in &leases.outages {
        points += &format!(" {:.1},{:.1}", axis.x(outage.at_unix_ms), y(used_ms));
        used_ms += outage.duration_ms;
        points += &format!(" {:.1},{:.1}", axis.x(end_ms(outage)), y(used_ms));
    }
    points += &format!(" {},{:.1}", LEFT + WIDTH, y(used_ms));
    let shapes = [
        levels(&[
            (y(leases.error_budget_ms), DOWN, "0".into()),
            (TOP, UNKNOWN, duration(leases.error_budget_ms)),
        ]),
        format!("<polyline points=\"{points}\" fill=\"none\" stroke=\"{BLUE}\" stroke-width=\"2\"/>"),
        axis.labels(TOP + HEIGHT + 20.0),
    ];
    Some(plot("Error budget left. Below the red line it is exceeded.", TOP + HEIGHT + 26.0, &shapes.concat()))
}

/// Draws for each outage how long leases were down, and when all accounts were open again.
pub(super) fn recoveries(outages: &[Outage]) -> Option<Plot> {
    let total_ms = |outage: &Outage| outage.recovered_ms.unwrap_or(outage.duration_ms);
    let range_ms = outages.iter().map(total_ms).max()?.max(1);
    let height = |ms: u64| HEIGHT * ms as f64 / range_ms as f64;
    let (bottom, step) = (TOP + HEIGHT, (WIDTH / outages.len() as f64).min(60.0));
    let mut marks = vec![(bottom, UNKNOWN, "0".into()), (TOP, UNKNOWN, duration(range_ms))];
    if range_ms > RECOVERY_MS_MAX {
        marks.push((bottom - height(RECOVERY_MS_MAX), DOWN, duration(RECOVERY_MS_MAX)));
    }
    let mut shapes = levels(&marks);
    for (index, outage) in outages.iter().enumerate() {
        let left = LEFT + step * (index as f64 + 0.15);
        for (ms, colour, what) in [(total_ms(outage), BLUE, "trading"), (outage.duration_ms, DOWN, "leases")]
        {
            let (size, title) =
                (height(ms).max(MARK_MIN), format!("{}: {what} back after {}", outage.at, duration(ms)));
            shapes += &bar([left, bottom - size, step * 0.7, size], colour, &title);
        }
    }
    let caption = "Each outage, the oldest first: leases down (red), then accounts closed (blue).";
    Some(plot(caption, bottom + 10.0, &shapes))
}

/// The horizontal axis: the period from the start of its records, so that a young cluster fills the plot.
struct TimeAxis {
    from_ms: i64,
    to_ms: i64,
}

impl TimeAxis {
    fn of(leases: &v1::AvailabilityResponse) -> Option<Self> {
        let unrecorded = leases.unknown.first().filter(|gap| gap.cause == "unrecorded");
        let (from_ms, to_ms) = (unrecorded.map_or(leases.from_unix_ms, end_ms), leases.to_unix_ms);
        (from_ms < to_ms).then_some(Self { from_ms, to_ms })
    }

    fn x(&self, at_ms: i64) -> f64 {
        LEFT + WIDTH * at_ms.abs_diff(self.from_ms) as f64 / self.to_ms.abs_diff(self.from_ms) as f64
    }

    fn labels(&self, y: f64) -> String {
        let times =
            [(self.from_ms, "start"), (self.from_ms.midpoint(self.to_ms), "middle"), (self.to_ms, "end")];
        times.map(|(at_ms, anchor)| label(self.x(at_ms), y, anchor, &rfc3339(at_ms))).concat()
    }
}

fn end_ms(period: &v1::Outage) -> i64 {
    period.at_unix_ms.saturating_add_unsigned(period.duration_ms)
}

fn plot(caption: &'static str, height: f64, shapes: &str) -> Plot {
    let svg = format!(
        "<svg viewBox=\"0 0 900 {height}\" role=\"img\" aria-label=\"{caption}\" font-size=\"12\">{shapes}</svg>"
    );
    Plot { caption, svg }
}

/// Draws horizontal lines with their values. A value that would cover an earlier one is left out.
fn levels(levels: &[(f64, &str, String)]) -> String {
    let mut shapes = String::new();
    for (index, (y, colour, value)) in levels.iter().enumerate() {
        shapes += &format!("<path d=\"M{LEFT} {y:.1}h{WIDTH}\" stroke=\"{colour}\"/>");
        if levels[..index].iter().all(|(other, ..)| (other - y).abs() >= 12.0) {
            shapes += &label(LEFT - 8.0, y + 4.0, "end", value);
        }
    }
    shapes
}

fn bar([x, y, width, height]: [f64; 4], colour: &str, title: &str) -> String {
    format!(
        "<rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\" fill=\"{colour}\"><title>{title}</title></rect>"
    )
}

fn label(x: f64, y: f64, anchor: &str, text: &str) -> String {
    format!("<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\" fill=\"#59636e\">{text}</text>")
}
