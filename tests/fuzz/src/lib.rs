//! Code that the fuzz targets in `src/bin` share. `cargo xtask fuzz` builds and runs them.
//!
//! A parser may refuse any input. A panic, a timeout or too much memory is a finding. The targets compute
//! lengths and checksums themselves, so that a mutated input reaches the decoding behind them.

#[cfg(feature = "libfuzzer")]
pub mod mutator;
pub mod parts;

use std::path::PathBuf;

/// Makes a program a fuzz target. `$seeds` returns valid inputs, and `$run` whether the parser accepts an
/// input. Without libFuzzer the program only tries its seeds, which every test run does.
#[macro_export]
macro_rules! target {
    ($seeds:ident, $run:ident) => {
        #[cfg(feature = "libfuzzer")]
        libfuzzer_sys::fuzz_target!(init: $crate::try_seeds($seeds, $run), |input: &[u8]| {
            $run(input);
        });

        #[cfg(not(feature = "libfuzzer"))]
        fn main() {
            $crate::try_seeds($seeds, $run);
        }
    };
}

/// Tries valid inputs, and writes them into the directory `FUZZ_CORPUS` if that is set.
///
/// # Panics
///
/// If `accepts` refuses a seed: the target no longer matches the format, and would test only the first check.
pub fn try_seeds(seeds: fn() -> Vec<Vec<u8>>, accepts: fn(&[u8]) -> bool) {
    let corpus = std::env::var_os("FUZZ_CORPUS").map(PathBuf::from);
    for (number, seed) in seeds().iter().enumerate() {
        if let Some(corpus) = &corpus {
            std::fs::write(corpus.join(format!("seed-{number}")), seed).expect("the corpus is writable");
        }
        assert!(accepts(seed), "the parser refuses seed-{number}");
    }
}
