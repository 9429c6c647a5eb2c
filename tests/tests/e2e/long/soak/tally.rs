//! Sum of all rounds, and a check that only many rounds permit: whether memory grows.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Map, Value, json};
use tests::figures;

use super::disturbance::Fault;
use super::round::Round;

/// Maximum growth of memory from the first rounds of a setting to the last: a factor, and the slack on top.
/// Deduplication keeps what was written for a time, and no two rounds write the same.
const MEMORY_FACTOR_MAX: f64 = 1.5;
const MEMORY_SLACK_BYTES: u64 = 64 << 20;

/// The first rounds are this part of a setting's rounds (3: a third, rounded up), and so are the last ones.
const PART: usize = 3;

/// All rounds in order.
#[derive(Default)]
pub(super) struct Tally(Vec<Round>);

impl Tally {
    pub(super) fn add(&mut self, round: Round) {
        self.0.push(round);
    }

    pub(super) fn rounds(&self) -> usize {
        self.0.len()
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.0.iter().map(|round| round.acknowledged).sum()
    }

    /// Names the mechanism that limited the processors.
    pub(super) fn quota(&self) -> Option<&str> {
        self.0.first().map(|round| round.quota.as_str())
    }

    /// Returns how often a fault has happened in all rounds.
    pub(super) fn times(&self, fault: Fault) -> u64 {
        let faults = self.0.iter().flat_map(|round| &round.faults);
        faults.filter(|(kind, _)| *kind == fault).map(|(_, times)| times).sum()
    }

    /// Returns the figures of each setting.
    pub(super) fn figures(&self) -> Value {
        let mut settings: Vec<u64> = self.0.iter().map(|round| round.setting.snapshot_entries).collect();
        settings.sort_unstable();
        settings.dedup();
        let figures =
            settings.iter().map(|entries| (entries.to_string(), figure(&self.rounds_with(*entries))));
        Value::Object(figures.collect::<Map<_, _>>())
    }

    /// Fails if the last rounds of a setting use more memory than the first.
    pub(super) fn check_memory(&self) -> Result<()> {
        for round in &self.0 {
            let rounds = self.rounds_with(round.setting.snapshot_entries);
            let (first, last) = memory(&rounds);
            let limit = (first as f64 * MEMORY_FACTOR_MAX) as u64 + MEMORY_SLACK_BYTES;
            ensure!(
                last <= limit,
                "memory grows with {} entries a snapshot: {} MiB at first, {} MiB at last",
                round.setting.snapshot_entries,
                first >> 20,
                last >> 20,
            );
        }
        Ok(())
    }

    /// Returns the rounds of the setting with this number of entries between two snapshots.
    fn rounds_with(&self, snapshot_entries: u64) -> Vec<&Round> {
        self.0.iter().filter(|round| round.setting.snapshot_entries == snapshot_entries).collect()
    }
}

/// Returns the largest memory in the first and in the last rounds of a setting. For a single round they are
/// equal.
fn memory(rounds: &[&Round]) -> (u64, u64) {
    let part = rounds.len().div_ceil(PART);
    let worst = |rounds: &[&Round]| {
        rounds.iter().flat_map(|round| &round.resident_bytes).copied().max().unwrap_or_default()
    };
    (worst(&rounds[..part]), worst(&rounds[rounds.len() - part..]))
}

/// Returns the figures of the rounds of one setting.
fn figure(rounds: &[&Round]) -> Value {
    let sum = |what: fn(&Round) -> u64| rounds.iter().map(|round| what(round)).sum::<u64>();
    let all = |what: fn(&Round) -> &[Duration]| -> Vec<Duration> {
        rounds.iter().flat_map(|round| what(round)).copied().collect()
    };
    let (serves, serves_max) = figures::median_and_worst(&all(|round| &round.serves_again));
    let (ready, ready_max) = figures::median_and_worst(&all(|round| &round.ready_again));
    let gap = rounds.iter().map(|round| round.longest_gap).max().unwrap_or_default();
    let (rss_first, rss_last) = memory(rounds);
    json!({
        "rounds": rounds.len(), "acknowledged": sum(|round| round.acknowledged), "lost": 0, "unknown": sum(|round| round.unknown),
        "refused": sum(|round| round.refused), "tokens": sum(|round| round.tokens), "entries": sum(|round| round.entries),
        "purged_entries": sum(|round| round.purged_to), "snapshots_built": sum(|round| round.counts.built),
        "snapshots_sent": sum(|round| round.counts.sent), "snapshots_installed": sum(|round| round.counts.installed),
        "terms": sum(|round| round.terms), "longest_gap_ms": figures::millis(gap),
        "serves_again_ms": figures::millis(serves), "serves_again_max_ms": figures::millis(serves_max),
        "ready_again_ms": figures::millis(ready), "ready_again_max_ms": figures::millis(ready_max),
        "rss_first_mib": rss_first >> 20, "rss_last_mib": rss_last >> 20,
    })
}
