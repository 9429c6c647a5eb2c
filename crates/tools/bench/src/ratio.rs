//! The ratio of two systems that have taken turns, with its confidence interval.
//!
//! The speed of a shared machine changes within seconds, so only two figures of the same turn are divided.
//! The ratio is the median of these quotients. Its interval lies between two of them, and assumes nothing
//! about their distribution: a stall ruins one turn, and not the result.

use std::fmt;

use ::tests::rng::Rng;

/// Probability that the interval contains the true median.
const CONFIDENCE: f64 = 0.95;

/// Distance of a narrow interval's ends from the ratio, as a share of it. A difference of twice as much
/// shows.
pub(crate) const NARROW: f64 = 0.025;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Ratio {
    value: f64,
    /// `None` with fewer than six turns: not even their whole range has the confidence.
    interval: Option<[f64; 2]>,
}

impl Ratio {
    /// Returns the ratio of the figures of each turn; `None` unless the other system has one above 0.
    pub(crate) fn of_turns(turns: impl IntoIterator<Item = (f64, f64)>) -> Option<Self> {
        let turns = turns.into_iter().filter(|(_, other)| *other > 0.0);
        let mut quotients = Vec::from_iter(turns.map(|(own, other)| own / other));
        quotients.sort_by(f64::total_cmp);
        let last = quotients.len().checked_sub(1)?;

        let interval =
            outside_each_end(quotients.len()).map(|outside| [quotients[outside], quotients[last - outside]]);
        Some(Self { value: median(&quotients), interval })
    }

    /// Returns whether both ends of the interval are within this share of the ratio.
    pub(crate) fn is_within(self, share: f64) -> bool {
        self.interval
            .is_some_and(|ends| ends.iter().all(|end| (end - self.value).abs() <= self.value * share))
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { value, interval } = self;
        let decimals = if *value < 0.1 { 3 } else { 2 };
        let Some([low, high]) = interval else { return write!(f, "{value:.decimals$} (too few turns)") };

        let remark = if self.is_within(NARROW) { "" } else { ", wide" };
        write!(f, "**{value:.decimals$}** ({low:.decimals$} to {high:.decimals$}{remark})")
    }
}

/// Draws the order of the systems in the next turn. Work that one leaves behind falls on its successor, and
/// work that a timer starts would meet a regular order in the same place again and again.
pub(crate) fn shuffle<T>(systems: &mut [T]) {
    Rng::new(Rng::any_seed()).shuffle(systems);
}

/// Returns the median of at least one value.
pub(crate) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let last = sorted.len() - 1;
    sorted[last / 2].midpoint(sorted[last.div_ceil(2)])
}

/// Returns how many of `count` sorted values lie beyond each end of the interval; `None` if even their range
/// is not confident.
///
/// Each value is below the true median with probability 1/2, so their number has a binomial distribution. Its
/// terms are computed as logarithms, because the first ones of a long run are too small for a float.
fn outside_each_end(count: usize) -> Option<usize> {
    let mut log_term = count as f64 * 0.5_f64.ln();
    let mut tail = 0.0;
    for below in 0..count {
        tail += log_term.exp();
        if tail > (1.0 - CONFIDENCE) / 2.0 {
            return below.checked_sub(1);
        }
        log_term += ((count - below) as f64 / (below + 1) as f64).ln();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_has_the_ranks_of_the_sign_test() {
        let ranks = [5, 6, 20, 100, 2000].map(outside_each_end);
        assert_eq!(ranks, [None, Some(0), Some(5), Some(39), Some(955)]);
    }

    #[test]
    fn few_turns_have_no_interval() {
        assert_eq!(Ratio::of_turns([(2.0, 1.0); 5]).unwrap().to_string(), "2.00 (too few turns)");
        assert_eq!(Ratio::of_turns([(2.0, 1.0); 6]).unwrap().to_string(), "**2.00** (2.00 to 2.00)");
        assert_eq!(Ratio::of_turns([(2.0, 0.0)]), None);
    }

    /// The machine's speed varies threefold from turn to turn, each figure by a tenth, and one figure in ten
    /// meets a stall.
    #[test]
    fn interval_holds_the_truth_despite_stalls() {
        let mut hits = 0;
        for seed in 0..200 {
            let mut random = Rng::new(seed);
            let mut turn = || {
                let machine = 1.0 + random.below(2_000) as f64 / 1e3;
                let mut noise =
                    || if random.below(10) == 0 { 5.0 } else { 1.0 + random.below(1_000) as f64 / 1e4 };
                (1.1 * machine * noise(), machine * noise())
            };

            let [low, high] = Ratio::of_turns((0..100).map(|_| turn())).unwrap().interval.unwrap();
            assert!(low > 1.05, "seed {seed}: a difference of 10 % must show");
            hits += u32::from((low..=high).contains(&1.1));
        }
        assert!(hits >= 185, "{hits} of 200");
    }
}
