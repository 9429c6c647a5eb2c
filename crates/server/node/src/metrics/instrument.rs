//! One metric of the catalogue, its values at a scrape, and helpers that build them.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use observe::Distribution;

use super::ScrapeData;

pub(crate) type Labels = Vec<(&'static str, String)>;

/// Values with their labels. Empty if the value is unknown now.
pub(super) type Samples<T = f64> = Vec<(Labels, T)>;

/// A metric with its present values.
pub(crate) struct Family {
    pub name: &'static str,
    pub help: &'static str,
    pub values: Values,
}

pub(crate) enum Values {
    Counter(Samples),
    Gauge(Samples),
    Histogram(Samples<Distribution>),
}

/// Definition of a metric: its name, its help text, and the function that reads its values.
pub(super) struct Instrument {
    name: &'static str,
    help: &'static str,
    reader: Reader,
}

type Read<T> = fn(&ScrapeData<'_>) -> Samples<T>;

enum Reader {
    Counter(Read<f64>),
    Gauge(Read<f64>),
    Histogram(Read<Distribution>),
}

pub(super) const fn counter(name: &'static str, help: &'static str, read: Read<f64>) -> Instrument {
    Instrument { name, help, reader: Reader::Counter(read) }
}

pub(super) const fn gauge(name: &'static str, help: &'static str, read: Read<f64>) -> Instrument {
    Instrument { name, help, reader: Reader::Gauge(read) }
}

pub(super) const fn histogram(
    name: &'static str,
    help: &'static str,
    read: Read<Distribution>,
) -> Instrument {
    Instrument { name, help, reader: Reader::Histogram(read) }
}

impl Instrument {
    /// Returns the present values, sorted by their labels; `None` if the metric has no sample now.
    pub(super) fn read(&self, seen: &ScrapeData<'_>) -> Option<Family> {
        fn sorted<T>(mut samples: Samples<T>) -> Option<Samples<T>> {
            for (labels, _) in &mut samples {
                labels.sort();
            }
            samples.sort_by(|a, b| a.0.cmp(&b.0));
            (!samples.is_empty()).then_some(samples)
        }

        let values = match self.reader {
            Reader::Counter(read) => Values::Counter(sorted(read(seen))?),
            Reader::Gauge(read) => Values::Gauge(sorted(read(seen))?),
            Reader::Histogram(read) => Values::Histogram(sorted(read(seen))?),
        };
        Some(Family { name: self.name, help: self.help, values })
    }
}

/// Returns one sample without labels.
pub(super) fn one(value: u64) -> Samples {
    optional(Some(value as f64))
}

pub(super) fn flag(value: bool) -> Samples {
    one(value.into())
}

pub(super) fn atomic(value: &AtomicU64) -> Samples {
    one(value.load(Relaxed))
}

/// Returns one sample without labels, or none if the value is unknown.
pub(super) fn optional<T>(value: Option<T>) -> Samples<T> {
    value.map(|value| (Vec::new(), value)).into_iter().collect()
}

/// Returns counts with one label.
pub(super) fn labelled<L: ToString>(
    key: &'static str,
    values: impl IntoIterator<Item = (L, u64)>,
) -> Samples {
    by(key, values.into_iter().map(|(label, value)| (label, value as f64)))
}

/// Returns any values with one label.
pub(super) fn by<L: ToString, T>(key: &'static str, values: impl IntoIterator<Item = (L, T)>) -> Samples<T> {
    values.into_iter().map(|(label, value)| (vec![(key, label.to_string())], value)).collect()
}

/// Adds a label to each group of samples.
pub(super) fn nested<L: ToString>(
    key: &'static str,
    groups: impl IntoIterator<Item = (L, Samples)>,
) -> Samples {
    let mut all = Vec::new();
    for (label, mut samples) in groups {
        for (labels, _) in &mut samples {
            labels.push((key, label.to_string()));
        }
        all.append(&mut samples);
    }
    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::metrics::CATALOGUE;

    #[test]
    fn metric_names_follow_the_rules() {
        let mut names = BTreeSet::new();
        for Instrument { name, help, reader } in CATALOGUE.iter().copied().flatten() {
            assert!(names.insert(name), "{name} is there twice");
            assert!(name.starts_with("tenure_") || name.starts_with("process_"), "{name}");
            assert_eq!(name.ends_with("_total"), matches!(reader, Reader::Counter(_)), "{name}");
            assert!(help.ends_with('.') && !help.contains(['\\', '\n']), "{name}: {help}");
        }
    }
}
