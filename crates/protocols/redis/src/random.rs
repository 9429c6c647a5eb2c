//! Pseudorandom numbers (SplitMix64) from a seed of the node, for `SPOP`, `SRANDMEMBER`, `HRANDFIELD` and
//! `RANDOMKEY`.
//!
//! Each request has a new seed. A command draws before it proposes: the drawn elements are part of the
//! proposal or of the reply. The log never draws, so that all nodes apply the same.

/// SplitMix64 generator.
#[derive(Clone)]
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u32) -> Self {
        Self(seed.into())
    }

    /// Returns a number below `end`, which must not be 0. All are equally likely, but for one part in 2^64 /
    /// `end`.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        // The constants and shifts are those of SplitMix64.
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let output = mixed ^ (mixed >> 31);

        // The high half of the product scales the output from 0..2^64 to 0..end.
        ((u128::from(output) * end as u128) >> 64) as usize
    }

    /// Returns `count` different numbers below `end` in ascending order, or all if there are fewer.
    pub(crate) fn some(&mut self, count: usize, end: usize) -> Vec<usize> {
        let mut drawn = Vec::with_capacity(count.min(end));
        // Selection sampling: each number is taken with the probability of missing numbers / remaining
        // numbers.
        for number in 0..end {
            let missing = count.saturating_sub(drawn.len());
            if self.below(end - number) < missing {
                drawn.push(number);
            }
        }
        drawn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_are_uniform() {
        let mut random = Random::new(7);
        let (mut one, mut three) = ([0; 10], [0; 10]);
        for _ in 0..10_000 {
            one[random.below(10)] += 1;
            let some = random.some(3, 10);
            assert!(some.len() == 3 && some.is_sorted_by(|a, b| a < b), "{some:?}");
            some.iter().for_each(|number| three[*number] += 1);
        }
        assert!(one.iter().all(|times| (850..1150).contains(times)), "{one:?}");
        assert!(three.iter().all(|times| (2700..3300).contains(times)), "{three:?}");
        assert_eq!(random.some(5, 3), [0, 1, 2]);
        assert!(random.some(0, 3).is_empty());
    }
}
