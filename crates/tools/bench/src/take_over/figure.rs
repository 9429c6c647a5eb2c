//! A measured figure with its goal, printed as a row of a Markdown table.

use std::fmt;
use std::time::Duration;

/// Head of the table in the terminal.
pub(super) const HEAD: &str = "| | measured | at most | |\n|---|---|---|---|";

/// Head of the table on the page, which has no goals.
pub(super) const PAGE_HEAD: &str = "| | measured |\n|---|---|";

pub(super) struct Figure {
    name: String,
    value: f64,
    goal: f64,
    unit: &'static str,
}

impl Figure {
    pub(super) fn new(name: impl Into<String>, value: f64, goal: f64, unit: &'static str) -> Self {
        Self { name: name.into(), value, goal, unit }
    }

    pub(super) fn seconds(name: impl Into<String>, took: Duration, goal: f64) -> Self {
        Self::new(name, took.as_secs_f64(), goal, "s")
    }

    pub(super) fn page_row(&self) -> String {
        format!("| {} | {:.2} {} |\n", self.name, self.value, self.unit)
    }

    pub(super) fn is_met(&self) -> bool {
        self.value <= self.goal
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, value, goal, unit } = self;
        let verdict = if self.is_met() { "met" } else { "MISSED" };
        write!(f, "| {name} | {value:.2} {unit} | {goal} {unit} | {verdict} |")
    }
}
