//! Sandboxed Lua engine for the scripts of Redis clients (`EVAL`). It does not know keys, state or the
//! protocol: the caller implements [`Commands`] to execute a script's commands, and gets the script's result
//! as a [`Value`].
//!
//! The environment and the replies are those of redis-server 7.0.15, word by word; `tests/corpus` was
//! recorded from it. A script has no files, no clock and only the random seed of its caller. It cannot change
//! what the next script sees. [`limits`] bound its time and memory. A run that exceeds a limit is stopped,
//! even if the script catches its errors, and its Lua state is discarded.
//!
//! The interpreter is Luau, a Lua 5.1 built for untrusted code, behind the crate `mlua`; no other crate uses
//! it. Each thread that runs scripts builds one [`Engine`]:
//!
//! ```
//! # use std::{sync::Arc, time::Duration};
//! # use bytes::Bytes;
//! use lua::{Commands, Engine, Inputs, Limits, Script, Value};
//!
//! struct Nothing;
//!
//! impl Commands for Nothing {
//!     fn call(&mut self, request: Vec<Bytes>, resp3: bool) -> Value {
//!         Value::Nil
//!     }
//! }
//!
//! # let started = std::time::Instant::now();
//! let mut engine = Engine::new(Arc::new(move || started.elapsed()), Limits::default());
//! let script = Script::new("if redis.call('get', KEYS[1]) == ARGV[1] then return 1 end return 0".into())?;
//! let inputs = Inputs { keys: vec!["key".into()], arguments: vec!["token".into()], seed: 0 };
//! assert_eq!(engine.run(&script, &inputs, &mut Nothing)?, Value::Integer(0));
//! # Ok::<_, lua::Error>(())
//! ```
//!
//! # What differs from Redis
//!
//! - Runtime errors do not name the variable: `attempt to index a nil value` without `local 'x'`. Only the
//!   most common compiler errors have the words of Lua 5.1. Error codes, line numbers and the SHA are those
//!   of Redis. A missing argument is sometimes reported as `nil` or without the function's name.
//! - Luau has no tail calls: recursion fails after 20,000 levels, with an ordinary error. `x % math.huge` is
//!   `x`, not NaN. `for … in t` iterates over a table without `pairs`, and Luau's keywords are reserved.
//! - `arg` does not exist in a function with `...`; `string.dump` fails; `collectgarbage` collects nothing; a
//!   `%` at the very end of a replacement of `gsub` is an error.
//! - `pairs` iterates in another order; no Lua guarantees one.
//! - The settings of `cjson` and `math.random` are reset in each run; JSON nests at most 128 levels.
//! - `cmsgpack.unpack` reads at most 128 levels of nested tables; Redis reads some thousand.
//! - `error({})` returns an error line; it crashes Redis.
//! - Some limits are stricter than in Redis, or do not exist there; [`limits`] lists them all.
//!
//! # Modules, in reading order
//!
//! [`limits`]; `script`, `value`, `commands`, `error` (input and output); `engine` (one run) and `watch` (its
//! limits); `machine` and `prelude.lua` (the environment of a script); `dialect` and `wording` (differences
//! between Lua 5.1 and Luau); `convert`, `number`, `arguments`; `library`, `json`, `structs`, `msgpack`,
//! `bits`, `random` (libraries).
//!
//! Luau raises errors with `longjmp`, which skips destructors. mlua raises an error of a Rust function only
//! after that has returned, so the code here must call Luau through mlua alone.

// Links Luau.
use luau_sys as _;

mod arguments;
mod bits;
mod commands;
mod convert;
mod dialect;
mod engine;
mod error;
mod json;
mod library;
pub mod limits;
mod machine;
mod msgpack;
mod number;
mod random;
mod script;
mod structs;
mod value;
mod watch;
mod wording;

pub use commands::{Commands, Level};
pub use engine::{Engine, Inputs};
pub use error::{Error, Limit};
pub use limits::Limits;
pub use number::{number_text, printed_number, to_integer};
pub use script::{Flags, Script, sha_of};
pub use value::Value;
pub use watch::Clock;
