//! Checks that the code can be understood in parts: it limits the [`cycles`] between files, and the number of
//! [`methods`] of a type.
//!
//! They read the [`source`] without a compiler. [`uses`] finds the imports and the calls of each file.

pub(crate) mod cycles;
pub(crate) mod methods;
mod source;
mod uses;
