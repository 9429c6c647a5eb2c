//! Random numbers from a seed (SplitMix64). They are the checker's own, so that no new version of a library
//! changes a seed.

/// Generator whose field is its state. The first state is the seed.
pub(crate) struct Rng(pub(crate) u64);

impl Rng {
    /// Returns a number from `min` to `max`, both included.
    pub(crate) fn between(&mut self, min: i64, max: i64) -> i64 {
        min + (self.next() % (max - min + 1).cast_unsigned()).cast_signed()
    }

    /// Returns true with a probability in percent.
    pub(crate) fn percent(&mut self, probability: i64) -> bool {
        self.between(0, 99) < probability
    }

    /// Returns an index below `length`, which must not be zero.
    pub(crate) fn index(&mut self, length: usize) -> usize {
        (self.next() % length as u64) as usize
    }

    /// Returns one of the choices, which must not be empty. List a choice twice to make it twice as likely.
    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.index(choices.len())]
    }

    /// Returns one of the choices; `None` if there are none.
    pub(crate) fn among<T: Copy>(&mut self, choices: impl Iterator<Item = T>) -> Option<T> {
        let choices: Vec<T> = choices.collect();
        (!choices.is_empty()).then(|| self.pick(&choices))
    }

    /// Returns one of the choices with a probability in percent, and else `None`.
    pub(crate) fn maybe<T: Copy>(&mut self, probability: i64, choices: &[T]) -> Option<T> {
        self.percent(probability).then(|| self.pick(choices))
    }

    /// Advances the state, and returns 64 random bits. The constants are those of SplitMix64.
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}
