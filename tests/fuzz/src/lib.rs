//! Code that the fuzz targets in `src/bin` share. `cargo xtask fuzz` builds and runs them.
//!
//! A parser may refuse any input. A panic, a timeout or too much memory is a finding. The targets compute
//! lengths and checksums themselves, so that a mutated input reaches the decoding behind them.

pub mod mutator;
pub mod parts;

use std::path::PathBuf;

/// Writes valid inputs into the directory `FUZZ_CORPUS`, before libFuzzer reads it. Does nothing without that
/// variable.
///
/// # Panics
///
/// If `accepts` refuses a seed: the target no longer matches the format, and would test only the first check.
pub fn write_seeds(seeds: fn() -> Vec<Vec<u8>>, accepts: fn(&[u8]) -> bool) {
    let Some(corpus) = std::env::var_os("FUZZ_CORPUS").map(PathBuf::from) else { return };
    for (number, seed) in seeds().iter().enumerate() {
        std::fs::write(corpus.join(format!("seed-{number}")), seed).expect("the corpus is writable");
        assert!(accepts(seed), "the parser refuses seed-{number}");
    }
}
