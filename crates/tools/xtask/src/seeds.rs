//! Seeds of the simulations and checkers.
//!
//! A test run has only fixed seeds, so a commit that changes no behaviour cannot fail on a new one.
//! `cargo xtask seeds` runs fresh ones, and each that fails joins the fixed ones.

use std::fmt::Write as _;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::args::Risk;
use crate::run::root;
use crate::sim::protection::Bots;
use crate::{profile, risk, sim};

/// First of the consecutive seeds that every test run has.
pub(crate) const FIRST_FIXED: u64 = 1;

/// File with the seeds that once failed under one judge, one a line, with the bug that each found.
pub(crate) struct Regressions(pub(crate) &'static str);

/// Runs fresh seeds of every judge. Returns whether all have passed.
pub(crate) fn run_fresh() -> Result<bool> {
    profile::build(&["--bin", sim::PROGRAM, "--bin", sim::books::PROGRAM, "--bin", risk::PROGRAM])?;
    let simulation = sim::build()?;

    let verdicts = [
        risk::risk(&Risk::default())?,
        sim::sim(&simulation, sim::SEEDS_WHOLE, None)?,
        sim::protection::many(&simulation, sim::protection::SEEDS_WHOLE, None, Bots::WithStops(None))?,
        sim::protection::many(&simulation, sim::protection::SEEDS_WHOLE / 2, None, Bots::InMemory)?,
        sim::books::many(&sim::books::build()?, sim::books::SEEDS_WHOLE, None, None)?,
    ];
    Ok(!verdicts.contains(&false))
}

/// Returns the first fresh seed of the committed code: new for each change in `crates`, and the same for
/// everybody who runs it.
pub(crate) fn of_the_code() -> Result<u64> {
    let tree = Command::new("git").args(["rev-parse", "HEAD:crates"]).current_dir(root()).output();
    let tree = String::from_utf8(tree.context("cannot run git")?.stdout)?;
    let digits = tree.get(..12).context("git shows no commit; give a seed")?;
    Ok(u64::from_str_radix(digits, 16)?)
}

/// Returns a random seed.
pub(crate) fn any() -> u64 {
    RandomState::new().hash_one(0)
}

impl Regressions {
    pub(crate) fn read(&self) -> Result<Vec<u64>> {
        read(&root().join(self.0))
    }

    /// Adds the failed seeds that the file lacks, each with the first line of its violation.
    pub(crate) fn add<'a>(&self, failures: impl IntoIterator<Item = (u64, &'a str)>) -> Result<()> {
        for seed in add(&root().join(self.0), failures)? {
            println!("seed {seed} has joined {}; describe its bug there, and commit it with the fix", self.0);
        }
        Ok(())
    }
}

fn read(file: &Path) -> Result<Vec<u64>> {
    let text = fs::read_to_string(file)?;
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let seed = |line: &str| {
        let seed = line.split_whitespace().next().unwrap_or_default();
        seed.parse().with_context(|| format!("{}: {line}", file.display()))
    };
    lines.map(seed).collect()
}

/// Returns the seeds that were new.
fn add<'a>(file: &Path, failures: impl IntoIterator<Item = (u64, &'a str)>) -> Result<Vec<u64>> {
    let known = read(file)?;
    let mut text = fs::read_to_string(file)?;

    let mut added = Vec::new();
    for (seed, violation) in failures {
        if !known.contains(&seed) && !added.contains(&seed) {
            writeln!(text, "{seed} {}", violation.lines().next().unwrap_or_default())?;
            added.push(seed);
        }
    }

    if !added.is_empty() {
        fs::write(file, text)?;
    }
    Ok(added)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_seed_joins_once() {
        let file = std::env::temp_dir().join(format!("tenure-seeds-{}", std::process::id()));
        fs::write(&file, "# Seeds.\n7 an old bug\n").unwrap();

        let added = add(&file, [(7, "again"), (9, "harm\nexit status: 1"), (9, "more harm")]).unwrap();
        let text = fs::read_to_string(&file).unwrap();
        fs::remove_file(file).unwrap();

        assert_eq!(added, [9]);
        assert_eq!(text, "# Seeds.\n7 an old bug\n9 harm\n");
    }
}
