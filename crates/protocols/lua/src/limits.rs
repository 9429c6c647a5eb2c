//! All limits of scripts, each with its reason. A script that exceeds a limit of its run ([`Limits`]) is
//! stopped with an error and its Lua state is discarded; the process continues.

use std::time::Duration;

/// Limits of one run. The defaults are the constants below.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub time: Duration,
    pub steps: u64,
    pub memory_bytes: usize,
    pub requests: usize,
    pub request_bytes: usize,
    pub result_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            time: TIME,
            steps: STEPS_MAX,
            memory_bytes: MEMORY_BYTES_MAX,
            requests: REQUESTS_MAX,
            request_bytes: REQUEST_BYTES_MAX,
            result_bytes: RESULT_BYTES_MAX,
        }
    }
}

/// Maximum duration of a run. A lock script takes some microseconds. The Redis endpoint first runs a script
/// with a shorter limit; it repeats slow scripts with this one, one at a time.
pub const TIME: Duration = Duration::from_millis(100);

/// Maximum number of loop iterations and function calls in one run. No CPU reaches it within [`TIME`]. It
/// stops scripts only when the clock stands still, as a simulated one does.
pub const STEPS_MAX: u64 = 20_000_000;

/// Maximum memory that one run can allocate for strings, tables and the stack, beyond the Lua state itself.
/// The largest value that a key can have fits 256 times.
pub const MEMORY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Free memory below which a run counts as out of memory: with less, Lua cannot even report the error.
pub const MEMORY_BYTES_MARGIN: usize = 64 * 1024;

/// Garbage of earlier runs that triggers a collection before the next run. It never counts against the next
/// run's limit.
pub const GARBAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of commands that one run can send. Each costs the caller work that the memory limit does
/// not cover.
pub const REQUESTS_MAX: usize = 100_000;

/// Maximum total size of the commands of one run. The memory limit does not cover them either: they leave the
/// Lua state.
pub const REQUEST_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum memory of a run's result, headers included: a script can return the same table a million times.
pub const RESULT_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Maximum nesting of tables in a result. Redis continues until its stack overflows; the parsers of clients
/// fail long before that.
pub const RESULT_DEPTH_MAX: usize = 128;

/// Maximum size of a source, including one that a script passes to `loadstring`. The limits on time and
/// memory do not apply to the compiler, which takes some milliseconds for a source of this size. The longest
/// known lock script has 2 KiB, the longest script of a job queue 30 KiB.
pub const SOURCE_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of compiled scripts in the cache of an engine. A desk uses a dozen. A full cache is
/// cleared; compiling a script again takes less than a millisecond.
pub const COMPILED_MAX: usize = 128;

/// Number of values that a library in Rust processes between two checks of the clock: about 0.1 ms.
pub const VALUES_PER_LOOK: usize = 1024;

/// Product of the lengths of text and pattern above which `string.find` uses a linear search. Lua's own
/// search is quadratic: it would look for one half megabyte in another for a minute, and nothing could stop
/// it.
pub const SEARCH_PRODUCT_MAX: usize = 1024 * 1024;

/// Maximum nesting of JSON that `cjson` reads and writes: both recurse on the thread's stack. Redis allows
/// 1,000; scripts use less than ten.
pub const JSON_DEPTH_MAX: usize = 128;

/// Maximum number of arguments and results of `struct.unpack` and `cmsgpack.unpack` together: the stack that
/// Redis gives a function.
pub const STACK_VALUES_MAX: usize = 8000;

/// Maximum nesting of tables that `cmsgpack.pack` writes, as in Redis. Deeper tables become nil, so that a
/// table that contains itself can be packed.
pub const PACKED_DEPTH_MAX: usize = 16;

/// Maximum nesting of tables that `cmsgpack.unpack` reads: it recurses on the thread's stack. Redis reads
/// some thousand levels; `cmsgpack.pack` writes 16.
pub const UNPACKED_DEPTH_MAX: usize = 128;
