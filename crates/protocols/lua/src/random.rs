//! Random number generator of `math.random`. It is POSIX `lrand48`, as in Redis, so that a seed gives the same numbers on
//! every machine. Redis continues the sequence from script to script; here the caller seeds each run.

use mlua::{MultiValue, Value as LuaValue};

use crate::arguments::{Arguments, ScriptError};

const MULTIPLIER: u64 = 0x5_DEEC_E66D;
const INCREMENT: u64 = 0xB;
const MASK: u64 = (1 << 48) - 1;
/// Low 16 bits of the initial state, as POSIX defines them for `srand48`.
const LOW: u64 = 0x330E;

pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u32) -> Self {
        Self(u64::from(seed) << 16 | LOW)
    }

    /// Returns the next number, at least 0 and below 1.
    fn fraction(&mut self) -> f64 {
        self.0 = self.0.wrapping_mul(MULTIPLIER).wrapping_add(INCREMENT) & MASK;
        let drawn = self.0 >> 17;
        let range = u64::from(u32::MAX >> 1);
        (drawn % range) as f64 / range as f64
    }

    /// Implements `math.random([m [, n]])`.
    pub(crate) fn call(&mut self, values: MultiValue) -> Result<LuaValue, ScriptError> {
        let mut arguments = Arguments::new("random", values);
        let fraction = self.fraction();
        let (low, high, place) = match arguments.count() {
            0 => return Ok(LuaValue::Number(fraction)),
            1 => (1, arguments.integer()?, 1),
            2 => (arguments.integer()?, arguments.integer()?, 2),
            _ => return Err(ScriptError::new("wrong number of arguments")),
        };
        if low > high {
            return Err(arguments.wrong(place, "interval is empty"));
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
