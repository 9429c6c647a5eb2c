//! The figures of a run as Markdown tables, for the terminal and for the page.

use std::collections::BTreeSet;
use std::slice;

use super::results::{Results, Row, number};
use super::scenario::{Metric, Scenario};
use super::system::System;

/// Systems to which the tables give Tenure's ratio.
const REFERENCES: [System; 3] = [System::Other, System::Etcd, System::Redis];

/// Metrics of every load.
const LOADS: [Metric; 5] = [Metric::PerSecond, Metric::Median, Metric::P99, Metric::Cpu, Metric::ClientShare];

/// A row of a table.
pub(super) struct Line<'a> {
    pub(super) label: String,
    pub(super) row: Row<'a>,
}

/// Returns the table of these lines, and that of the `notes` on the run.
pub(super) fn summary(notes: &[(&str, String)], lines: &[Line<'_>]) -> String {
    let notes: String = notes.iter().map(|(name, note)| format!("| {name} | {note} |\n")).collect();
    format!("{}| | |\n|---|---|\n{notes}", table("", lines))
}

/// Returns a table of all loads for each metric.
pub(super) fn loads(scenarios: &[Scenario], results: &Results) -> String {
    let of_metric = |metric: Metric| {
        let line = |scenario: &Scenario| {
            Some(Line { label: scenario.label.clone(), row: results.row(scenario, metric)? })
        };
        table(metric.label(), &Vec::from_iter(scenarios.iter().filter_map(line)))
    };
    LOADS.map(of_metric).concat()
}

/// Returns the main figures that were measured.
pub(super) fn headlines<'a>(scenarios: &[Scenario], results: &'a Results) -> Vec<Line<'a>> {
    let mut lines = Vec::new();
    for scenario in scenarios {
        for metric in &scenario.headlines {
            let label = format!("{}: {}", scenario.label, metric.label());
            lines.extend(results.row(scenario, *metric).map(|row| Line { label, row }));
        }
    }
    lines
}

/// Returns the first of them for each scenario.
pub(super) fn first_headlines<'a>(scenarios: &[Scenario], results: &'a Results) -> Vec<Line<'a>> {
    let first = |scenario: &Scenario| headlines(slice::from_ref(scenario), results).into_iter().next();
    scenarios.iter().filter_map(first).collect()
}

/// Returns a table with the columns that have a figure in any line.
fn table(title: &str, lines: &[Line<'_>]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let systems: BTreeSet<System> = lines.iter().flat_map(|line| line.row.systems()).collect();
    let references = Vec::from_iter(REFERENCES.into_iter().filter(|system| systems.contains(system)));

    let mut head = vec![title.to_owned()];
    head.extend(systems.iter().map(|system| system.name().to_owned()));
    head.extend(references.iter().map(|system| format!("÷ {}", system.name())));
    let mut text = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len()));

    for Line { label, row } in lines {
        let mut cells = vec![label.clone()];
        cells.extend(systems.iter().map(|system| row.value(*system).map(number).unwrap_or_default()));
        cells.extend(
            references
                .iter()
                .map(|system| row.ratio(*system).map(|ratio| ratio.to_string()).unwrap_or_default()),
        );
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text + "\n"
}
