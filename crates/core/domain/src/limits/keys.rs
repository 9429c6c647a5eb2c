//! Limits of keys, transactions and scripts.

/// Number of databases that Redis clients can select. 16 is the default of Redis, which clients assume.
pub const DATABASES: u8 = 16;

/// Maximum length of a key, in bytes. Lock names are short; with the 512 MiB of Redis, one key could fill a
/// snapshot block.
pub const KEY_BYTES_MAX: usize = 1024;

/// Maximum size of a value, in bytes, including [`ELEMENT_BYTES`] for each element of a collection. The value
/// of a lock is a name or a UUID; 64 KiB leaves room for a small document.
pub const VALUE_BYTES_MAX: usize = 64 * 1024;

/// Size that an element of a collection counts for in addition to its bytes: half of its overhead in memory,
/// and more than its overhead in a snapshot. The limit [`VALUE_BYTES_MAX`] applies to the whole value,
/// because a value is one row and each change copies and hashes all of it. A value therefore has at most
/// 2,048 elements.
pub const ELEMENT_BYTES: usize = 32;

/// Maximum length of a channel name, in bytes. The same as for keys, because channels are often named after
/// keys.
pub const CHANNEL_BYTES_MAX: usize = KEY_BYTES_MAX;

/// Maximum size of a published message, in bytes. The same as for values, because messages often contain one.
pub const MESSAGE_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// Maximum number of keys in all databases together: the working set of a lease server, held in memory on
/// each node.
pub const KEYS_MAX: usize = 100_000;

/// Maximum number of keys in one command (`DEL`, `MSET`), so that one command cannot stall `apply`.
pub const KEYS_PER_COMMAND_MAX: usize = 1024;

/// Maximum number of actions in a transaction: the same as that of commands in a log entry. Clients send
/// their housekeeping in one pipeline.
pub const TRANSACTION_ACTIONS_MAX: usize = 2048;

/// The same limit below the feature level [`LONG_TRANSACTIONS`](crate::level::LONG_TRANSACTIONS).
pub const TRANSACTION_ACTIONS_MAX_BEFORE: usize = 1024;

/// Maximum number of guards in a transaction, so that it cannot stall `apply`.
pub const TRANSACTION_GUARDS_MAX: usize = 1024;

/// Maximum total size of a transaction's answers. They are stored as one row, which must fit a snapshot
/// block, and are sent in one message.
pub const TRANSACTION_ANSWER_BYTES_MAX: usize = 128 * 1024;

/// Number of buckets that record when a key was last removed. Example: at 10,000 removals a second and 2 ms
/// between a read and its transaction, the guard of an absent key fails without reason in 2 of 100 cases.
pub const TRACE_BUCKETS: u16 = 1024;

/// Memory of an answer in a transaction, without the value or holder in it.
pub const INNER_ANSWER_BYTES: usize = 64;

/// Maximum size of a loaded script, in bytes: that of the script engine. The longest script of a job queue
/// has some 30 KiB.
pub const SCRIPT_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of loaded scripts, and their total size. All programs of a desk together load some hundred
/// scripts of 1 KiB. A client that creates a new script for each request reaches the limit instead of filling
/// the memory of three nodes for good.
pub const SCRIPTS_MAX: usize = 4096;
pub const SCRIPTS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum TTL: about 34 years, far below the range of `LogTime` (584 years).
pub const TTL_MS_MAX: i64 = 1 << 40;

/// Longest TTL with which any key counts as a lock after a recovery, and refuses all writes until it expires.
/// A key that lives longer does so only if it is known as a lease: a bot's data must not be read-only for
/// hours.
pub const LOCK_TTL_MS_MAX: u64 = 10 * 60 * 1000;
