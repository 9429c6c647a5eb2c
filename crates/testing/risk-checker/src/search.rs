//! Search over many seeds, and the report of its findings.
//!
//! A *probe* is one comparison of the state machine with the model. It *applies* when a run reaches a state
//! in which its rule can be tested, and is *idle* if no run did.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::options::Options;
use crate::shrink::{Replayable, shrink};
use crate::violation::Kind;
use crate::{futures, run};

/// Number of seeds and steps from which every probe must have applied. The rarest applies some 30 times in
/// them.
const COVERAGE_SEEDS_MIN: u64 = 1000;
const COVERAGE_STEPS_MIN: usize = 500;

/// Results of all seeds so far.
struct Findings {
    /// Number of times that the probe of each of [`Kind::ALL`] applied.
    applied: Vec<u64>,
    violations: BTreeMap<Kind, Occurrences>,
    seeds: u64,
    steps: u64,
}

/// Seeds that have shown one kind of violation.
struct Occurrences {
    seeds: u64,
    first_seed: u64,
    /// Prints the script of the desk on which the first seed has found it.
    print_script: fn(&Options, Kind, u64),
}

/// Names the seed if its run panics.
struct SeedGuard(u64);

/// Runs the seeds and prints the findings. Returns whether no rule was broken and no probe was idle.
pub(crate) fn search(options: &Options) -> bool {
    let started = Instant::now();
    let findings = run_seeds(options);
    let seconds = started.elapsed().as_secs_f64();
    let Findings { seeds, steps, .. } = findings;

    for (kind, occurrences) in &findings.violations {
        (occurrences.print_script)(options, *kind, occurrences.first_seed);
    }

    // An idle probe is a failure only in a search that is large enough, and has both desks.
    let must_cover =
        options.market.is_none() && seeds >= COVERAGE_SEEDS_MIN && options.steps >= COVERAGE_STEPS_MIN;
    let has_coverage = !must_cover || print_coverage(&findings);

    for (kind, Occurrences { seeds, first_seed, .. }) in &findings.violations {
        println!("violation {kind:<36} in {seeds:>5} seeds, first in seed {first_seed}");
    }
    println!(
        "level {}, {seeds} seeds from {}, {steps} steps in {seconds:.0} s: {} kinds of violation",
        options.level.0,
        options.first_seed,
        findings.violations.len()
    );
    findings.violations.is_empty() && has_coverage
}

/// Prints how often each probe applied, and then the idle ones. Returns whether every probe applied.
fn print_coverage(findings: &Findings) -> bool {
    println!("{:<36}{:>12}", "probe", "applied");
    for kind in Kind::ALL {
        println!("{kind:<36}{:>12}", findings.applied[*kind as usize]);
    }

    let idle: Vec<&Kind> = Kind::ALL.iter().filter(|kind| findings.applied[**kind as usize] == 0).collect();
    for kind in &idle {
        println!("the probe {kind} never applied, so its rule was not checked");
    }
    idle.is_empty()
}

/// Runs the Spot desk and the futures desk with each seed.
fn run_seeds(options: &Options) -> Findings {
    let mut findings =
        Findings { applied: vec![0; Kind::ALL.len()], violations: BTreeMap::new(), seeds: 0, steps: 0 };

    for seed in (0..options.seeds).map(|index| options.first_seed.wrapping_add(index)) {
        let _guard = SeedGuard(seed);
        findings.seeds += 1;
        findings.add_run::<run::Run>(options, seed);
        findings.add_run::<futures::Run>(options, seed);

        // One violation is enough to show that the checker finds a planted bug.
        if options.bug.is_some() && !findings.violations.is_empty() {
            break;
        }
    }
    findings
}

impl Findings {
    /// Runs one desk with a seed, unless the options choose another.
    fn add_run<R: Replayable>(&mut self, options: &Options, seed: u64) {
        if options.market.as_ref().is_some_and(|market| market != R::MARKET) {
            return;
        }
        let run = R::from_seed(seed, options.steps, options.level);

        self.steps += run.steps().len() as u64;
        for (sum, applied) in self.applied.iter_mut().zip(&run.tally().applied) {
            *sum += applied;
        }
        for violation in &run.tally().violations {
            let first = Occurrences { seeds: 0, first_seed: seed, print_script: print_script::<R> };
            self.violations.entry(violation.kind).or_insert(first).seeds += 1;
        }
    }
}

/// Runs a failing seed again, shrinks it, and prints the remaining steps as a golden script.
fn print_script<R: Replayable>(options: &Options, kind: Kind, seed: u64) {
    let run = shrink(R::from_seed(seed, options.steps, options.level), options.level, kind);
    let violation = run.tally().find(kind).expect("shrinking keeps the violation");

    let (steps, level, market) = (options.steps, options.level.0, R::MARKET);
    println!("# Found by: cargo xtask risk --seed {seed} --steps {steps} --level {level} --market {market}");
    println!("{}", run.script(violation, options.level));
}

impl Drop for SeedGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {} panicked", self.0);
        }
    }
}
