//! Recognizes lock scripts by their effect, and proposes the equivalent action: this needs no Lua engine, no
//! copies and no retries.
//!
//! Every lock library spells the same two ideas in its own way: *delete this key if its value is mine* and
//! *extend its expiry if its value is mine*. Comparing texts or hashes would miss the next spelling. So the
//! script is parsed as a small subset of Lua and evaluated once for each state that its key can be in:
//! absent, with the value that the script compares with, with another value, each with and without an expiry.
//! If an action of [`domain`] does the same in all of these, it is proposed. Otherwise the engine runs the
//! script ([`crate::evaluation`]): nothing is ever approximated.
//!
//! Example: `if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end`
//! becomes one `Action::Remove` with the holder `ARGV[1]`. A script that writes in none of the states is
//! evaluated once more, on the real key.
//!
//! Read in this order: [`lexer`], [`parser`] (text to a syntax tree), [`assumed_key`] (a simulated key and
//! the commands on it), [`evaluate`], [`meaning`], [`cache`].

mod assumed_key;
#[cfg(test)]
mod both_ways;
mod cache;
mod evaluate;
mod lexer;
mod meaning;
mod parser;
#[cfg(test)]
#[path = "../../../../../tests/src/differential/short_scripts.rs"]
mod short_scripts;
#[cfg(test)]
mod spellings;
mod value;

pub(crate) use cache::{Cache, ParsedScript, Script};
pub(crate) use meaning::{CallContext, plan};

use bytes::Bytes;

/// Keys and arguments of a script.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inputs {
    pub(crate) keys: Vec<Bytes>,
    pub(crate) arguments: Vec<Bytes>,
}

/// Reason why a script is not equivalent to an action, in words for its author.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unsupported(pub(crate) String);

impl Unsupported {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self(reason.into())
    }
}
