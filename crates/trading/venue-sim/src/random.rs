//! The seeded random number generator of the simulated exchange.
//!
//! Prices, generated ids and faults with a probability draw from it. Each of them has a generator of its own.
//! It is not cryptographically secure, and is the only source of randomness in this crate.

/// A SplitMix64 generator (Steele, Lea and Flood, 2014): small, and good enough for price moves and faults.
#[derive(Clone, Debug)]
pub(crate) struct Random(u64);

impl Random {
    /// Creates a generator. Each consumer has its own `stream`, so that its draws do not change the numbers
    /// of the others.
    pub(crate) fn new(seed: u64, stream: u64) -> Random {
        Random(seed ^ stream.wrapping_mul(0xd605_bbb5_8c8a_bbfd))
    }

    /// Continues at the state that [`Random::state`] returned.
    pub(crate) fn at(state: u64) -> Random {
        Random(state)
    }

    pub(crate) fn state(&self) -> u64 {
        self.0
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number below `bound`. The modulo bias does not matter, because `bound` is small.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    /// Returns a random client order id, as the exchange generates it for an order without one: 22 letters
    /// and digits.
    pub(crate) fn client_order_id(&mut self) -> String {
        self.letters(22)
    }

    /// Returns `count` random letters and digits.
    pub(crate) fn letters(&mut self, count: usize) -> String {
        const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
        let letters = LETTERS.len() as u64;
        (0..count).map(|_| char::from(LETTERS[self.below(letters) as usize])).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_matches_the_paper() {
        let mut rng = Random(1_234_567);
        let drawn: Vec<u64> = (0..3).map(|_| rng.next()).collect();
        assert_eq!(drawn, [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]);
    }
}
