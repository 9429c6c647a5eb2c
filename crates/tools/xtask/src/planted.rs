//! `cargo xtask sim --planted`: proves that the simulation finds bugs. For each bug of the crate `planted`
//! it runs seeds until one breaks a promise.
//!
//! A *planted bug* is a deliberate fault in the product's code, which only a test build contains, and which
//! is off unless a run names it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use planted::Bug;

use crate::run::{on_every_processor, root};
use crate::sim;

/// File with the first known seed that finds each bug.
const KNOWN: &str = "crates/testing/simulation/planted.txt";

const KNOWN_HEAD: &str = "\
# Planted bugs: name, a seed that finds the bug, first violation. Written by `cargo xtask sim --planted`.
";

/// First seed of every search. It is fixed, so that a change of the simulation shows in the number of seeds.
const FIRST_SEED: u64 = 1;

/// Maximum number of seeds for a bug; one that takes more would go unnoticed.
const PLANTED_SEEDS_MAX: u64 = 200;

/// Bugs that every test run searches for, from all subsystems. Many seeds find each of them. Any change of
/// timing can make a known seed miss its bug; the search then goes on with the next seeds.
const COMMON: [Bug; 13] = [
    Bug::AckBeforeSync,
    Bug::StateStoreTrusted,
    Bug::OwnTimeBase,
    Bug::EndNotProlonged,
    Bug::LateFillIgnored,
    Bug::SignedAtSending,
    Bug::OpenedUnseen,
    Bug::RepeatedAtFallback,
    Bug::FeeLeftOut,
    Bug::FillCountedTwice,
    Bug::OrderWithoutState,
    Bug::LastStopCanceled,
    Bug::TransfersUnverified,
];

/// Maximum length of the violation in the file.
const RULE_CHARS_MAX: usize = 120;

/// The kind of run that finds a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Judge {
    Cluster,
    Protection,
    Books,
}

impl Judge {
    fn of(bug: Bug) -> Self {
        match bug {
            _ if Bug::OF_PROTECTION.contains(&bug) => Self::Protection,
            _ if Bug::OF_BOOKS.contains(&bug) => Self::Books,
            _ => Self::Cluster,
        }
    }
}

/// Seed that finds a bug.
struct FoundBug {
    bug: Bug,
    seed: u64,
    rule: String,
}

/// Line of [`KNOWN`], without the name of its bug.
struct KnownSeed {
    seed: u64,
    /// First violation that the seed shows.
    rule: String,
}

/// Searches for every bug, or for one, and stores the seeds that find them. Returns whether all were found.
pub(crate) fn search(bug: Option<Bug>) -> Result<bool> {
    let bugs = bug.map_or(Bug::ALL.to_vec(), |bug| vec![bug]);
    let mut known = known()?;
    sim::books::build()?;
    let found = find_seeds(&sim::build()?, &bugs, |_| FIRST_SEED)?;

    for FoundBug { bug, seed, rule } in &found {
        known.insert(bug.name().to_owned(), KnownSeed { seed: *seed, rule: rule.clone() });
    }
    write_known(&known)?;
    Ok(print_summary(&bugs, &found))
}

/// Checks for every test run that the [`COMMON`] bugs are found, from their known seeds on.
pub(crate) fn check_common_bugs(program: &Path) -> Result<bool> {
    let known = known()?;
    let bugs = Bug::ALL;
    let unknown = bugs.iter().find(|bug| !known.contains_key(bug.name()));
    ensure!(unknown.is_none(), "{KNOWN} has no seed for {unknown:?}; run `cargo xtask sim --planted`");

    let found = find_seeds(program, &COMMON, |bug| known[bug.name()].seed)?;
    Ok(print_summary(&COMMON, &found))
}

/// Searches for bugs, each from its first seed on, and one on each processor. Returns those that were found.
fn find_seeds(program: &Path, bugs: &[Bug], first: impl Fn(Bug) -> u64 + Sync) -> Result<Vec<FoundBug>> {
    let found = on_every_processor(bugs, |bug| find_seed(program, *bug, first(*bug)))?;
    let found: Vec<FoundBug> = found.into_iter().flatten().collect();

    // A seed proves nothing if it also fails without the bug.
    let seeds: BTreeSet<_> = found.iter().map(|found| (Judge::of(found.bug), found.seed)).collect();
    on_every_processor(&Vec::from_iter(seeds), |(judge, seed)| {
        match first_violation(program, *judge, *seed, None)? {
            Some(rule) => bail!("seed {seed} of the judge {judge:?} fails without a planted bug: {rule}"),
            None => Ok(()),
        }
    })?;
    Ok(found)
}

/// Returns the smallest seed from `first` on that finds the bug.
fn find_seed(program: &Path, bug: Bug, first: u64) -> Result<Option<FoundBug>> {
    for seed in first..first + PLANTED_SEEDS_MAX {
        if let Some(rule) = first_violation(program, Judge::of(bug), seed, Some(bug))? {
            println!("{:<26} {:>4} seeds, seed {seed:>4}: {rule}", bug.name(), seed - first + 1);
            return Ok(Some(FoundBug { bug, seed, rule }));
        }
    }
    Ok(None)
}

/// Runs one seed, with or without a planted bug. Returns its first violation, or `None` if it passes.
fn first_violation(program: &Path, judge: Judge, seed: u64, bug: Option<Bug>) -> Result<Option<String>> {
    let run = match judge {
        Judge::Cluster => sim::run(program, &[], seed, bug)?,
        Judge::Protection => sim::run(program, &[sim::protection::FLAG.to_owned()], seed, bug)?,
        Judge::Books => sim::run(&program.with_file_name(sim::books::PROGRAM), &[], seed, bug)?,
    };
    if !run.failed() {
        return Ok(None);
    }

    // The place of a panic is a path of one machine. The next line is its message.
    let is_place = |line: &&str| line.starts_with("thread '") && line.contains("panicked at");
    let first = run.said.lines().map(str::trim).find(|line| !line.is_empty() && !is_place(line));
    Ok(first.map(|first| first.chars().take(RULE_CHARS_MAX).collect()))
}

/// Prints the bugs that were missed, and a total. Returns whether all were found.
fn print_summary(bugs: &[Bug], found: &[FoundBug]) -> bool {
    for bug in bugs.iter().filter(|bug| !found.iter().any(|found| found.bug == **bug)) {
        println!("{:<26} not found within {PLANTED_SEEDS_MAX} seeds", bug.name());
    }
    println!("{} of {} planted bugs found", found.len(), bugs.len());
    found.len() == bugs.len()
}

/// Reads the known seeds: seed and violation by name of the bug.
fn known() -> Result<BTreeMap<String, KnownSeed>> {
    let text = std::fs::read_to_string(root().join(KNOWN)).with_context(|| KNOWN.to_owned())?;

    let mut known = BTreeMap::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let mut parts = line.splitn(3, ' ');
        let name = parts.next().unwrap_or_default();
        let seed = parts.next().unwrap_or_default();
        let rule = parts.next().unwrap_or_default().to_owned();

        name.parse::<Bug>().with_context(|| format!("{KNOWN}: {line}"))?;
        let seed: u64 = seed.parse().with_context(|| format!("{KNOWN}: {line}"))?;
        known.insert(name.to_owned(), KnownSeed { seed, rule });
    }
    Ok(known)
}

/// Writes the file of the known seeds, in the order of the bugs.
fn write_known(known: &BTreeMap<String, KnownSeed>) -> Result<()> {
    let mut text = KNOWN_HEAD.to_owned();
    for bug in Bug::ALL {
        if let Some(KnownSeed { seed, rule }) = known.get(bug.name()) {
            writeln!(text, "{bug} {seed} {rule}")?;
        }
    }
    std::fs::write(root().join(KNOWN), text).with_context(|| KNOWN.to_owned())
}
