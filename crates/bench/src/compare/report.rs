//! The figures of a run as Markdown tables, for the terminal and for the page.

use std::collections::BTreeSet;

use super::results::{Ratio, Results, Row, number};
use super::scenario::{Goal, Metric, Scenario};
use super::system::System;

/// Systems to which the tables give Tenure's ratio.
const REFERENCES: [System; 3] = [System::Other, System::Etcd, System::Redis];

/// Metrics of every load, with their goals.
const LOADS: [(Metric, Goal); 4] = [
    (Metric::PerSecond, Goal::None),
    (Metric::Median, Goal::None),
    (Metric::P99, Goal::AtMost(1.0, System::Other)),
    (Metric::Cpu, Goal::None),
];

/// A row of a table.
pub(super) struct Line<'a> {
    pub(super) label: String,
    pub(super) row: Row<'a>,
    pub(super) goal: Goal,
}

/// Returns the table of the goals, and that of the `notes` on the run.
pub(super) fn goals(notes: &[(&str, String)], scenarios: &[Scenario], results: &Results) -> String {
    let notes: String = notes.iter().map(|(name, note)| format!("| {name} | {note} |\n")).collect();
    format!("{}| | |\n|---|---|\n{notes}", table("", &with_goals(scenarios, results)))
}

/// Returns a table of all loads for each metric.
pub(super) fn loads(scenarios: &[Scenario], results: &Results) -> String {
    let of_metric = |(metric, goal): (Metric, Goal)| {
        let line =
            |it: &Scenario| Some(Line { label: it.label.clone(), row: results.row(it, metric)?, goal });
        table(metric.label(), &Vec::from_iter(scenarios.iter().filter_map(line)))
    };
    LOADS.map(of_metric).concat()
}

/// Returns the measured figures that have a goal.
pub(super) fn with_goals<'a>(scenarios: &[Scenario], results: &'a Results) -> Vec<Line<'a>> {
    let goals =
        scenarios.iter().flat_map(|scenario| scenario.goals.iter().map(move |goal| (scenario, *goal)));
    let line = |(scenario, (metric, goal)): (&Scenario, (Metric, Goal))| {
        let label = format!("{}: {}", scenario.label, metric.label());
        Some(Line { label, row: results.row(scenario, metric)?, goal })
    };
    goals.filter_map(line).collect()
}

/// Returns a table with the columns that have a figure in any line.
fn table(title: &str, lines: &[Line<'_>]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let systems: BTreeSet<System> = lines.iter().flat_map(|line| line.row.systems()).collect();
    let references = Vec::from_iter(REFERENCES.into_iter().filter(|it| systems.contains(it)));
    let has_goals = lines.iter().any(|line| line.row.meets(line.goal).is_some());

    let mut head = vec![title.to_owned()];
    head.extend(systems.iter().map(|it| it.name().to_owned()));
    head.extend(references.iter().map(|it| format!("÷ {}", it.name())));
    head.extend(has_goals.then(|| "goal | met".to_owned()));
    let columns = head.len() + usize::from(has_goals);
    let mut text = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(columns));
    for Line { label, row, goal } in lines {
        let mut cells = vec![label.clone()];
        cells.extend(systems.iter().map(|it| row.value(*it).map(number).unwrap_or_default()));
        cells.extend(references.iter().map(|it| row.ratio(*it).map(ranged).unwrap_or_default()));
        cells.extend(has_goals.then(|| format!("{} | {}", describe(*goal), verdict(row.meets(*goal)))));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text + "\n"
}

fn ranged(Ratio { value, range: [least, greatest] }: Ratio) -> String {
    let decimals = if value < 0.1 { 3 } else { 2 };
    format!("**{value:.decimals$}** ({least:.decimals$} to {greatest:.decimals$})")
}

fn describe(goal: Goal) -> String {
    match goal {
        Goal::AtMost(most, to) => format!("≤ {most} × {}", to.name()),
        Goal::AtLeast(least, to) => format!("≥ {least} × {}", to.name()),
        Goal::Limit(most) => format!("≤ {most}"),
        Goal::None => String::new(),
    }
}

fn verdict(is_met: Option<bool>) -> &'static str {
    is_met.map_or("", |is_met| if is_met { "yes" } else { "**no**" })
}
