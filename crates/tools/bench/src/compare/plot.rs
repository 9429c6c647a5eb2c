//! The plot of the page, as SVG: a panel for each main figure, with a bar for each system.

use super::report::{Line, headlines};
use super::results::{Results, number};
use super::scenario::Scenario;
use super::system::System;

const COLUMNS: usize = 2;

/// Sizes in pixels.
const MARGIN: usize = 16;
const PANEL_WIDTH: usize = 440;
const NAME_WIDTH: usize = 84;
const BAR_WIDTH_MAX: f64 = 280.0;
const LINE_HEIGHT: usize = 18;

pub(super) fn draw(scenarios: &[Scenario], results: &Results) -> String {
    let mut lines = headlines(scenarios, results);
    lines.retain(|line| line.row.value(System::Etcd).is_some());

    // Every panel has the height of the tallest: its bars, a title and a gap.
    let bars = lines.iter().map(|line| line.row.systems().len()).max().unwrap_or_default();
    let panel_height = (bars + 2) * LINE_HEIGHT;
    let width = MARGIN + COLUMNS * PANEL_WIDTH;
    let height = MARGIN + lines.len().div_ceil(COLUMNS) * panel_height;

    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' font-family='sans-serif' font-size='12'>\n\
         <rect width='100%' height='100%' fill='white'/>\n"
    );
    for (index, line) in lines.iter().enumerate() {
        let x = MARGIN + index % COLUMNS * PANEL_WIDTH;
        let y = MARGIN + index / COLUMNS * panel_height;
        svg += &format!("<g transform='translate({x} {y})'>\n{}</g>\n", panel(line));
    }
    svg + "</svg>\n"
}

/// Draws the bars of one figure. Their scale begins at 0.
fn panel(Line { label, row }: &Line<'_>) -> String {
    let bars =
        Vec::from_iter(row.systems().into_iter().filter_map(|system| Some((system, row.value(system)?))));

    // The scale is never 0, even if all values are.
    let greatest = bars.iter().map(|(_, value)| *value).fold(f64::MIN_POSITIVE, f64::max);

    let mut svg = format!("<text y='10' font-weight='bold'>{}</text>\n", label.replace('`', ""));
    for (index, (system, value)) in bars.into_iter().enumerate() {
        let top = (index + 1) * LINE_HEIGHT;
        let width = (value / greatest * BAR_WIDTH_MAX).ceil() as usize;
        let baseline = top + 11;
        let end = NAME_WIDTH + width + 6;
        let colour = match system {
            System::Tenure => "#0b62c4",
            System::Other => "#9cc3ee",
            _ => "#9a9a9a",
        };
        svg += &format!(
            "<text y='{baseline}'>{}</text><rect x='{NAME_WIDTH}' y='{top}' width='{width}' height='14' fill='{colour}'/>\
             <text x='{end}' y='{baseline}'>{}</text>\n",
            system.name(),
            number(value),
        );
    }
    svg
}
