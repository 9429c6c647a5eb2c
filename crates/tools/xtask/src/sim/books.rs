//! `cargo xtask sim --books`: runs seeds of the checker that holds the books to the exchange's ledger, and
//! lists the kinds of wrong books that it finds.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::Result;

use super::{
    keep_failures, level_flags, print_failures, print_harms, repeats, run_all, sums, with_regressions,
};
use crate::profile;
use crate::run::succeeds;
use crate::seeds::{Regressions, of_the_code};

pub(crate) const PROGRAM: &str = "books-checker";

const REGRESSIONS: Regressions = Regressions("crates/testing/books-checker/seeds.txt");

/// Number of fixed seeds in a test run, and of fresh ones in a whole one.
pub(crate) const SEEDS: u64 = 16;
pub(crate) const SEEDS_WHOLE: u64 = 1_000;

pub(crate) fn build() -> Result<PathBuf> {
    profile::binary(PROGRAM)
}

/// Runs the seeds that once failed, `count` others, and the first of those again. Returns whether the
/// books were right in all. Without `first` the seeds follow the committed code.
pub(crate) fn many(program: &Path, count: u64, first: Option<u64>, level: Option<u32>) -> Result<bool> {
    let first = first.map_or_else(of_the_code, Ok)?;
    let flags = level_flags(level);
    let started = Instant::now();
    let seeds = with_regressions(&REGRESSIONS, first, count, level)?;
    let earlier = seeds.len() as u64 - count;

    let runs = run_all(program, &flags, &seeds)?;
    let is_deterministic = repeats(program, &flags, first, &runs)?;

    let failed = print_failures(&runs, &[&["--books".to_owned()], &flags[..]].concat());
    if level.is_none() {
        keep_failures(&REGRESSIONS, &runs, first)?;
    }
    println!("{}", serde_json::json!(sums(&runs, "counts")));
    print_harms(&runs);

    let seconds = started.elapsed().as_secs();
    println!(
        "{count} seeds of the books from {first} and {earlier} earlier failures in {seconds} s: {failed} failed"
    );
    Ok(failed == 0 && is_deterministic)
}

/// Runs one seed and shows its output.
pub(crate) fn one(seed: u64, level: Option<u32>) -> Result<bool> {
    succeeds(Command::new(build()?).args(level_flags(level)).args(["--seed", &seed.to_string()]))
}
