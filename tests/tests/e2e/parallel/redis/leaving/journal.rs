//! The journal in which the bots note when they believe to lead, and its judge.
//!
//! A bot that is killed counts as leader until its lock expires, because its last order can still be on its
//! way.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, ensure};
use serde::Deserialize;
use tempfile::NamedTempFile;

pub(super) struct Journal(NamedTempFile);

/// Time in which one bot leads under one token, in seconds of the monotonic clock.
#[derive(Debug, Deserialize)]
pub(super) struct Term {
    /// The name of the bot, and a random part.
    pub owner: String,
    pub token: u64,
    since: f64,
    until: f64,
}

impl Journal {
    pub(super) fn create() -> Result<Self> {
        Ok(Self(NamedTempFile::new()?))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Returns the terms in the order of their start.
    pub(super) fn terms(&self) -> Result<Vec<Term>> {
        let text = std::fs::read_to_string(self.path())?;

        // The last line of an owner has its last renewal. A line without an end is still being written.
        let mut by_owner = BTreeMap::new();
        for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            let term: Term = serde_json::from_str(line)?;
            by_owner.insert(term.owner.clone(), term);
        }

        let mut terms: Vec<Term> = by_owner.into_values().collect();
        terms.sort_by(|one, other| one.since.total_cmp(&other.since));
        Ok(terms)
    }
}

/// Fails if a term begins before the one before it has ended.
pub(super) fn one_leader_at_a_time(terms: &[Term]) -> Result<()> {
    for [earlier, later] in terms.array_windows() {
        ensure!(earlier.until <= later.since, "two leaders: {earlier:?} and {later:?}");
    }
    Ok(())
}

pub(super) fn tokens_rise(terms: &[Term]) -> Result<()> {
    for [earlier, later] in terms.array_windows() {
        ensure!(earlier.token < later.token, "the token did not rise: {earlier:?}, then {later:?}");
    }
    Ok(())
}
