//! Random number generator of `math.random`. It is POSIX `lrand48`, as in Redis, so that a seed gives the
//! same numbers on every machine. Redis continues the sequence from script to script; here the caller seeds
//! each run.

use mlua::{MultiValue, Value as LuaValue};

use crate::arguments::{Arguments, ScriptError};

/// Constants of the 48-bit linear congruential generator, as POSIX defines them.
const MULTIPLIER: u64 = 0x5_DEEC_E66D;
const INCREMENT: u64 = 0xB;
const MASK: u64 = (1 << 48) - 1;
/// Low 16 bits of the initial state, as POSIX defines them for `srand48`.
const SEED_LOW_BITS: u64 = 0x330E;

pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u32) -> Self {
        Self(u64::from(seed) << 16 | SEED_LOW_BITS)
    }

    /// Returns the next number, at least 0 and below 1.
    fn fraction(&mut self) -> f64 {
        self.0 = self.0.wrapping_mul(MULTIPLIER).wrapping_add(INCREMENT) & MASK;

        // `lrand48` returns the upper 31 of the 48 bits. The modulo turns its greatest value into 0, so that
        // the result is never 1.
        let drawn = self.0 >> 17;
        let range = u64::from(u32::MAX >> 1);
        (drawn % range) as f64 / range as f64
    }

    /// Implements `math.random([m [, n]])`: returns a fraction without arguments, an integer from 1 to `m`
    /// with one, and an integer from `m` to `n` with two.
    pub(crate) fn call(&mut self, values: MultiValue) -> Result<LuaValue, ScriptError> {
        let mut arguments = Arguments::new("random", values);
        // As in Redis, a call with wrong arguments also advances the sequence.
        let fraction = self.fraction();

        let (low, high, high_position) = match arguments.count() {
            0 => return Ok(LuaValue::Number(fraction)),
            1 => (1, arguments.integer()?, 1),
            2 => (arguments.integer()?, arguments.integer()?, 2),
            _ => return Err(ScriptError::new("wrong number of arguments")),
        };
        if low > high {
            return Err(arguments.wrong(high_position, "interval is empty"));
        }

        let width = (i64::from(high) - i64::from(low) + 1) as f64;
        Ok(LuaValue::Number((fraction * width).floor() + f64::from(low)))
    }

    /// Implements `math.randomseed(x)`.
    pub(crate) fn seed(&mut self, values: MultiValue) -> Result<(), ScriptError> {
        let seed = Arguments::new("randomseed", values).integer()?;
        *self = Self::new(seed.cast_unsigned());
        Ok(())
    }
}
