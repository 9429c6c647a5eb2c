//! `cargo xtask sim --protection`: runs seeds that are judged by what becomes of positions and their stops.
//! It lists the kinds of harm, the excuses, and the pairs of an operator's action and a fault that no seed
//! has reached.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::Result;

use super::{
    CONCLUSIVE_MIN, Run, keep_failures, level_flags, print_failures, print_harms, repeats, run_all, sums,
    unreached, with_regressions,
};
use crate::run::succeeds;
use crate::seeds::{Regressions, of_the_code};

/// Flag of the simulation for such a run.
pub(crate) const FLAG: &str = "--protection";

/// The bots of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bots {
    /// They place their stops, at this feature level or at the newest.
    WithStops(Option<u32>),
    /// They keep them in their memory, and depend on safety stops.
    InMemory,
}

impl Bots {
    pub(crate) fn of(is_in_memory: bool, level: Option<u32>) -> Self {
        if is_in_memory { Self::InMemory } else { Self::WithStops(level) }
    }

    fn level(self) -> Option<u32> {
        if let Self::WithStops(level) = self { level } else { None }
    }

    fn regressions(self) -> Regressions {
        Regressions(match self {
            Self::WithStops(_) => "crates/testing/simulation/protection-seeds.txt",
            Self::InMemory => "crates/testing/simulation/in-memory-seeds.txt",
        })
    }

    /// Returns the flags of the simulation.
    fn flags(self) -> Vec<String> {
        let in_memory = (self == Self::InMemory).then(|| "--in-memory".to_owned());
        [FLAG.to_owned()].into_iter().chain(level_flags(self.level())).chain(in_memory).collect()
    }
}

/// Number of fixed seeds in a test run, and of fresh ones in a whole one.
pub(crate) const SEEDS: u64 = 12;
pub(crate) const SEEDS_WHOLE: u64 = SEEDS_LONG;

/// Number of seeds from which a run must reach every situation of `judge/protection/reach.rs`.
const SEEDS_LONG: u64 = 500;

/// Prefix of the count of seeds that have reached a situation.
const SITUATION: &str = "seeds_with_";

/// Runs the seeds that once failed, `count` others, and the first of those again. Returns whether none has
/// found harm, and whether a long run has reached every situation. Without `first` the seeds follow the
/// committed code.
pub(crate) fn many(program: &Path, count: u64, first: Option<u64>, bots: Bots) -> Result<bool> {
    let first = first.map_or_else(of_the_code, Ok)?;
    let (flags, level) = (bots.flags(), bots.level());
    let started = Instant::now();
    let runs = run_all(program, &flags, &with_regressions(&bots.regressions(), first, count, level)?)?;
    let is_deterministic = repeats(program, &flags, first, &runs)?;

    let failed = print_failures(&runs, &flags);
    if level.is_none() {
        keep_failures(&bots.regressions(), &runs, first)?;
    }
    print_findings(&runs);

    // Some situations need the newest feature level, and stops of the bots.
    let missed = if bots == Bots::WithStops(None) { missed_situations(&runs) } else { Vec::new() };
    for situation in &missed {
        println!("no seed has reached the situation {situation}, so the run proves nothing about it");
    }

    // The simulation exits with 3 if too little happened for a verdict.
    let conclusive = runs.iter().filter(|run| run.code != Some(3)).count();
    let seconds = started.elapsed().as_secs();
    println!(
        "{count} seeds of protection from {first} in {seconds} s: {failed} failed, {conclusive} conclusive"
    );
    Ok(failed == 0
        && missed.is_empty()
        && is_deterministic
        && conclusive * 100 >= CONCLUSIVE_MIN * runs.len())
}

/// Returns the situations that none of the runs has reached. A short run is excused: it cannot reach them
/// all.
fn missed_situations(runs: &[Run]) -> Vec<String> {
    if (runs.len() as u64) < SEEDS_LONG {
        return Vec::new();
    }

    let missed = sums(runs, "counts").into_iter().filter(|(_, seeds)| *seeds == 0);
    missed.filter_map(|(name, _)| Some(name.strip_prefix(SITUATION)?.to_owned())).collect()
}

/// Runs one seed and shows its output.
pub(crate) fn one(program: &Path, seed: u64, bots: Bots) -> Result<bool> {
    succeeds(Command::new(program).args(bots.flags()).args(["--seed", &seed.to_string()]))
}

/// Prints the sums over the summaries of all runs, and for each kind of harm the first seed that shows it.
fn print_findings(runs: &[Run]) {
    println!("{}", serde_json::json!(sums(runs, "counts")));
    println!("pairs of action and fault that no seed has reached: {}", unreached(runs, "pairs"));

    println!("seeds with each excuse:");
    for (excuse, count) in sums(runs, "excuses") {
        println!("{count:>6}  {excuse}");
    }

    print_harms(runs);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns runs of which only the first reaches `rare`, and none reaches `never`.
    fn runs(count: u64) -> Vec<Run> {
        let run = |seed| {
            let counts = serde_json::json!({"restores": 0, "seeds_with_never": 0, "seeds_with_rare": u64::from(seed == 0)});
            Run { seed, code: Some(0), summary: serde_json::json!({ "counts": counts }), said: String::new() }
        };
        (0..count).map(run).collect()
    }

    #[test]
    fn long_run_must_reach_every_situation() {
        assert_eq!(missed_situations(&runs(SEEDS_LONG)), ["never"]);
        assert!(missed_situations(&runs(SEEDS_LONG - 1)).is_empty());
    }
}
