//! Figures of all measurements: their medians and their ratios.

use std::collections::{BTreeMap, BTreeSet};

use super::scenario::{Metric, Scenario};
use super::system::System;
use crate::ratio::{Ratio, median};

/// Figures of one measurement. A failover has one for each kill.
pub(super) type Samples = Vec<(Metric, f64)>;

/// Samples of each measurement, by scenario, metric and system.
#[derive(Default)]
pub(super) struct Results(BTreeMap<(String, Metric), BTreeMap<System, Turns>>);

/// The values of each turn: a slice of a load, or a round of another scenario.
type Turns = Vec<Vec<f64>>;

/// One metric of one scenario on all systems.
pub(super) struct Row<'a> {
    metric: Metric,
    turns: &'a BTreeMap<System, Turns>,
}

impl Results {
    pub(super) fn add(&mut self, scenario: &Scenario, system: System, samples: &Samples) {
        for (metric, values) in by_metric(samples) {
            let row = self.0.entry((scenario.name.clone(), metric)).or_default();
            row.entry(system).or_default().push(values);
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
        Some(combine(self.metric, &self.turns.get(&system)?.concat()))
    }

    /// Divides Tenure's figure by that of another system. `None` if that was not measured, or is 0.
    pub(super) fn ratio(&self, to: System) -> Option<Ratio> {
        let turns = self.turns.get(&System::Tenure)?.iter().zip(self.turns.get(&to)?);
        Ratio::of_turns(turns.map(|(own, other)| (combine(self.metric, own), combine(self.metric, other))))
    }

    /// Returns whether the intervals of all ratios are within this share of them.
    pub(super) fn is_within(&self, share: f64) -> bool {
        self.turns.keys().filter_map(|system| self.ratio(*system)).all(|ratio| ratio.is_within(share))
    }
}

/// Returns the figures of one measurement in a line.
pub(super) fn summary(samples: &Samples) -> String {
    let figure = |(metric, values): (Metric, Vec<f64>)| {
        format!("{}: {}", metric.label(), number(combine(metric, &values)))
    };
    Vec::from_iter(by_metric(samples).into_iter().map(figure)).join("; ")
}

/// Formats a figure with at least three digits.
pub(super) fn number(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    format!("{value:.decimals$}")
}

fn by_metric(samples: &Samples) -> BTreeMap<Metric, Vec<f64>> {
    let mut values = BTreeMap::<_, Vec<_>>::new();
    samples.iter().for_each(|(metric, value)| values.entry(*metric).or_default().push(*value));
    values
}

/// Returns the maximum for the worst failover, and otherwise the median.
fn combine(metric: Metric, values: &[f64]) -> f64 {
    if metric == Metric::FailoverWorst { values.iter().copied().fold(0.0, f64::max) } else { median(values) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_divides_figures_of_one_turn() {
        let each = |values: [f64; 3]| values.map(|value| vec![value]).to_vec();
        let turns =
            [(System::Tenure, each([200.0, 270.0, 900.0])), (System::Etcd, each([100.0, 90.0, 900.0]))];
        let row = Row { metric: Metric::PerSecond, turns: &turns.into() };

        assert_eq!(row.ratio(System::Etcd).unwrap().to_string(), "**2.00** (1.00 to 3.00, wide)");
        assert_eq!(row.ratio(System::Other), None);
    }

    #[test]
    fn worst_failover_is_the_maximum() {
        assert_eq!(combine(Metric::FailoverWorst, &[1.0, 9.0, 2.0, 4.0]), 9.0);
        assert_eq!(combine(Metric::Failover, &[1.0, 9.0, 2.0, 4.0]), 3.0);
    }
}
