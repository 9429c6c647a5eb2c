//! Seeded random numbers. Everything random in a run comes from one printed seed, so that a failed run can be
//! repeated.

use std::env;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};

/// Random number generator (splitmix64).
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns the seed in an environment variable. Without one it is the same in every run, so that CI draws
    /// no lots, and new only in a whole test run.
    pub fn seed_in(variable: &str) -> Result<u64> {
        match env::var(variable) {
            Ok(seed) => seed.parse().with_context(|| format!("{variable}={seed}")),
            Err(_) if env::var_os("TENURE_WHOLE").is_some() => Ok(Self::any_seed()),
            Err(_) => Ok(1),
        }
    }

    /// Returns a new seed from the wall clock, short enough to be typed.
    pub fn any_seed() -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::from(since.subsec_nanos()) ^ (since.as_secs() & 0xffff)
    }

    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number from 0 on, `limit` excluded.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.draw() % limit
    }

    /// Returns true with the probability `1 / times`.
    pub fn one_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    /// Returns a duration of `from` to `to` milliseconds, both included, in whole microseconds.
    pub fn millis(&mut self, from: u64, to: u64) -> Duration {
        Duration::from_micros(1000 * from + self.below(1000 * (to - from) + 1))
    }

    /// Puts the items into a random order (Fisher-Yates).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for left in (2..=items.len()).rev() {
            let other = usize::try_from(self.below(left as u64)).expect("it is below a length");
            items.swap(left - 1, other);
        }
    }
}
