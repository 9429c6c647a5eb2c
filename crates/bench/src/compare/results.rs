//! Figures of all rounds: their medians and their ratios.

use std::collections::{BTreeMap, BTreeSet};

use super::scenario::{Metric, Scenario};
use super::system::System;

/// Figures of one measurement. A failover has one for each kill.
pub(super) type Samples = Vec<(Metric, f64)>;

/// Samples of each round, by scenario, metric and system.
#[derive(Default)]
pub(super) struct Results(BTreeMap<(String, Metric), BTreeMap<System, Rounds>>);

/// The values of each round.
type Rounds = Vec<Vec<f64>>;

/// One metric of one scenario on all systems.
pub(super) struct Row<'a> {
    metric: Metric,
    rounds: &'a BTreeMap<System, Vec<Vec<f64>>>,
}

/// Tenure's figure divided by that of another system.
#[derive(Debug, PartialEq)]
pub(super) struct Ratio {
    pub(super) value: f64,
    /// Smallest and greatest ratio of a round.
    pub(super) range: [f64; 2],
}

impl Results {
    pub(super) fn add(&mut self, scenario: &Scenario, system: System, samples: &Samples) {
        for (metric, values) in by_metric(samples) {
            let row = self.0.entry((scenario.name.clone(), metric)).or_default();
            row.entry(system).or_default().push(values);
        }
    }

    pub(super) fn row(&self, scenario: &Scenario, metric: Metric) -> Option<Row<'_>> {
        Some(Row { metric, rounds: self.0.get(&(scenario.name.clone(), metric))? })
    }
}

impl Row<'_> {
    pub(super) fn systems(&self) -> BTreeSet<System> {
        self.rounds.keys().copied().collect()
    }

    /// Returns the figure of all rounds together.
    pub(super) fn value(&self, system: System) -> Option<f64> {
        Some(combine(self.metric, &self.rounds.get(&system)?.concat()))
    }

    /// Returns `None` if the other system was not measured, or if its figure is 0.
    pub(super) fn ratio(&self, to: System) -> Option<Ratio> {
        let value = self.value(System::Tenure)? / self.value(to).filter(|it| *it > 0.0)?;
        let rounds = self.rounds[&System::Tenure].iter().zip(&self.rounds[&to]);
        let ratios = rounds.map(|(own, other)| combine(self.metric, own) / combine(self.metric, other));
        let range = [ratios.clone().fold(f64::INFINITY, f64::min), ratios.fold(0.0, f64::max)];
        Some(Ratio { value, range })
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
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let last = sorted.len() - 1;
    if metric == Metric::FailoverWorst {
        sorted[last]
    } else {
        sorted[last / 2].midpoint(sorted[last.div_ceil(2)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rounds(tenure: [f64; 3], etcd: [f64; 3]) -> BTreeMap<System, Vec<Vec<f64>>> {
        let each = |values: [f64; 3]| values.map(|value| vec![value]).to_vec();
        BTreeMap::from([(System::Tenure, each(tenure)), (System::Etcd, each(etcd))])
    }

    #[test]
    fn ratio_compares_medians() {
        let rounds = rounds([200.0, 270.0, 900.0], [100.0, 90.0, 900.0]);
        let row = Row { metric: Metric::PerSecond, rounds: &rounds };
        assert_eq!(row.ratio(System::Etcd), Some(Ratio { value: 2.7, range: [1.0, 3.0] }));
        assert_eq!(row.ratio(System::Other), None);
    }

    #[test]
    fn worst_failover_is_the_maximum() {
        assert_eq!(combine(Metric::FailoverWorst, &[1.0, 9.0, 2.0, 4.0]), 9.0);
        assert_eq!(combine(Metric::Failover, &[1.0, 9.0, 2.0, 4.0]), 3.0);
    }
}
