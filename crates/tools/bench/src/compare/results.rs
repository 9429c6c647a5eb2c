//! Figures of all measurements: their medians and their ratios.

use std::collections::{BTreeMap, BTreeSet};

use super::scenario::{Metric, Scenario};
use super::system::System;
use crate::ratio::{Ratio, median};

/// Figures of one turn of one system.
pub(super) type Samples = Vec<(Metric, f64)>;

/// The value of each turn, by scenario, metric and system.
#[derive(Default)]
pub(super) struct Results(BTreeMap<(String, Metric), BTreeMap<System, Vec<f64>>>);

/// One metric of one scenario on all systems.
pub(super) struct Row<'a> {
    metric: Metric,
    turns: &'a BTreeMap<System, Vec<f64>>,
}

impl Results {
    pub(super) fn add(&mut self, scenario: &Scenario, system: System, samples: &Samples) {
        for (metric, value) in samples {
            let row = self.0.entry((scenario.name.clone(), *metric)).or_default();
            row.entry(system).or_default().push(*value);
        }
    }

    pub(super) fn append(&mut self, later: Self) {
        for (row, systems) in later.0 {
            let row = self.0.entry(row).or_default();
            for (system, turns) in systems {
                row.entry(system).or_default().extend(turns);
            }
        }
    }

    pub(super) fn row(&self, scenario: &Scenario, metric: Metric) -> Option<Row<'_>> {
        Some(Row { metric, turns: self.0.get(&(scenario.name.clone(), metric))? })
    }
}

impl Row<'_> {
    pub(super) fn systems(&self) -> BTreeSet<System> {
        self.turns.keys().copied().collect()
    }

    /// Returns the figure of all turns together.
    pub(super) fn value(&self, system: System) -> Option<f64> {
        let turns = self.turns.get(&system)?;
        Some(match self.metric {
            Metric::FailoverWorst => turns.iter().copied().fold(0.0, f64::max),
            // A system can write less often than once in a turn.
            Metric::IdleDisk => turns.iter().sum::<f64>() / turns.len() as f64,
            _ => median(turns),
        })
    }

    /// Divides Tenure's figure by that of another system. `None` if that was not measured, or if the figure
    /// is not a median.
    pub(super) fn ratio(&self, to: System) -> Option<Ratio> {
        let is_median = !matches!(self.metric, Metric::FailoverWorst | Metric::IdleDisk);
        let turns = self.turns.get(&System::Tenure)?.iter().zip(self.turns.get(&to)?);
        Ratio::of_turns(turns.map(|(own, other)| (*own, *other))).filter(|_| is_median)
    }

    /// Returns whether the intervals of all ratios are within this share of them.
    pub(super) fn is_within(&self, share: f64) -> bool {
        self.turns.keys().filter_map(|system| self.ratio(*system)).all(|ratio| ratio.is_within(share))
    }
}

/// Returns the figures of one turn in a line.
pub(super) fn summary(samples: &Samples) -> String {
    let figures = samples.iter().map(|(metric, value)| format!("{}: {}", metric.label(), number(*value)));
    Vec::from_iter(figures).join("; ")
}

/// Formats a figure with at least three digits.
pub(super) fn number(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns() -> BTreeMap<System, Vec<f64>> {
        [(System::Tenure, vec![200.0, 270.0, 900.0]), (System::Etcd, vec![100.0, 90.0, 900.0])].into()
    }

    #[test]
    fn ratio_divides_figures_of_one_turn() {
        let row = Row { metric: Metric::Failover, turns: &turns() };

        assert_eq!(row.value(System::Tenure), Some(270.0));
        assert_eq!(row.ratio(System::Etcd).unwrap().to_string(), "2.00 (too few turns)");
        assert_eq!(row.ratio(System::Other), None);
    }

    #[test]
    fn worst_failover_has_no_ratio() {
        let row = Row { metric: Metric::FailoverWorst, turns: &turns() };

        assert_eq!(row.value(System::Tenure), Some(900.0));
        assert_eq!(row.ratio(System::Etcd), None);
    }
}
