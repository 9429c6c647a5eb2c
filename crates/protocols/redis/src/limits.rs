//! Limits of the Redis server, each with its reason: they bound what one client can cost a node. The limits
//! on keys and values themselves (length, number) are in [`domain::limits`].
//!
//! The files that decode, plan and execute requests enforce them. A command above a limit gets an error
//! reply. A client is disconnected if it breaks a limit of the protocol, or leaves too many replies or
//! messages unread. Limits on batches and on steps of a listing only divide the work.

use std::ops::Range;
use std::time::Duration;

/// Arguments of one request. `MSET` with [`domain::limits::KEYS_PER_COMMAND_MAX`] pairs needs 2,049; the rest
/// is room for a clear error instead of a closed connection.
pub const ARGUMENTS_MAX: usize = 8192;

/// Keys in one `DEL`, `EXISTS` or `MGET`: cleanup jobs pass on everything that `SCAN` has found. Reading this
/// many keys takes 2 ms, during which nothing is applied.
pub const KEYS_PER_REQUEST_MAX: usize = 4096;

/// Values in one reply to `MGET`: 1,024 of the longest.
pub const VALUES_BYTES_MAX: usize = 1024 * domain::limits::VALUE_BYTES_MAX;

/// Length of one argument. It is larger than the limit on values, so that a value that is too long gets an
/// error with that limit and the connection stays open. A length beyond this is a protocol error, as in
/// Redis.
pub const BULK_BYTES_MAX: usize = 1024 * 1024;

/// Length of all arguments of one request together.
pub const REQUEST_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Length of an inline request and of a length line: Redis's own figure.
pub const INLINE_BYTES_MAX: usize = 64 * 1024;

/// Arguments of a request before authentication: Redis's own figure, enough for `HELLO 3 AUTH u p SETNAME n`.
pub const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 10;

/// Length of one argument before authentication: Redis's own figure.
pub const UNAUTHENTICATED_BULK_BYTES_MAX: usize = 16 * 1024;

/// Bytes read from a client and not yet decoded. Reading stops here until the earlier requests are answered.
/// This must hold the longest argument and one more read, or such an argument would never be complete.
pub const INPUT_BYTES_MAX: usize = BULK_BYTES_MAX + 2 * READ_BYTES;

/// Bytes per read.
pub const READ_BYTES: usize = 16 * 1024;

/// Requests of one connection in one batch. One quorum round for this many is already cheap; a larger batch
/// would only let one client's pipeline delay the others'.
pub const RUN_REQUESTS_MAX: usize = 1024;

/// Values in the replies to one batch of writes: unlike reads, writes cannot be put off once they ran.
pub const RUN_ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Argument bytes of one batch, so that it stays far below the limit of a log entry.
pub const RUN_BYTES_MAX: usize = 512 * 1024;

/// Requests between `MULTI` and `EXEC`, and the bytes of their arguments. This fits into a log entry, with
/// room for the encoding.
pub const QUEUE_REQUESTS_MAX: usize = domain::limits::TRANSACTION_ACTIONS_MAX;
pub const QUEUE_BYTES_MAX: usize = 512 * 1024;

/// Time limit of a script in the quick lane. A lock script takes some microseconds.
pub const QUICK_SCRIPT_TIME: Duration = Duration::from_millis(5);

/// Scripts that run at the same time in the quick and in the slow lane. Slow scripts share one remaining CPU,
/// so a flood of them costs other clients at most that one.
pub const QUICK_SCRIPTS_MAX: usize = 4;
pub const SLOW_SCRIPTS_MAX: usize = 1;

/// Attempts of a script, or of a transaction that reads and writes, while other clients change the keys that
/// it reads. After the first conflict, those on one node queue for the key (`conflict_locks.rs`), so each
/// further attempt was lost to a newcomer or to another node.
pub const TRANSACTION_ATTEMPTS_MAX: usize = 32;

/// Locks for writers that conflicted, chosen by the hash of the key. Two keys that share a lock wait for each
/// other without need, for some milliseconds; with this many locks most keys have their own.
pub const TURN_PLACES: usize = 256;

/// Longest wait for such a lock: an election, and the few milliseconds of each writer in front.
pub const TURN_WAIT_MAX: Duration = Duration::from_secs(1);

/// Reply bytes that are sent at once, even in the middle of a pipeline.
pub const FLUSH_BYTES: usize = 64 * 1024;

/// Unread reply bytes of a client above which nothing more is read from it (backpressure). A client that
/// writes a whole pipeline before it reads the first reply works below this.
pub const UNREAD_BYTES_SOFT: usize = 1024 * 1024;

/// Unread reply bytes above which a client is disconnected. The largest reply to one command, `MGET` of 1,024
/// keys, has half of this.
pub const UNREAD_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Channels and patterns that one connection can subscribe to. A client with a channel for each of its locks
/// needs far fewer, and the maximum number of connections still uses no more than some gigabytes.
pub const SUBSCRIPTIONS_MAX: usize = 4096;

/// Bytes of pending messages above which a subscriber is disconnected. Redis allows 32 MiB, or 8 MiB for a
/// minute; a client with this much unread has not kept up with messages that it wanted at once.
pub const SUBSCRIBER_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Bytes read and dropped after the last reply, so that the client's unread replies survive the close.
pub const LINGER_BYTES_MAX: usize = 1024 * 1024;

/// Length of the reply to `KEYS`; beyond this the error tells the client to use `SCAN`.
pub const LISTING_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Bytes that `HRANDFIELD` and `SRANDMEMBER` draw when an element can repeat. Each element counts 32 bytes
/// besides its own: 32,768 of the shortest, about 0.5 ms during which the state is locked.
pub const DRAWN_BYTES_MAX: usize = 1024 * 1024;

/// Error codes with a counter of their own. Scripts make up codes, and each one uses memory. Later versions
/// of Redis have the same figure.
pub const ERROR_CODES_MAX: usize = 128;

/// Characters kept of an error code; Redis's own have at most 20.
pub const ERROR_CODE_CHARS_MAX: usize = 64;

/// Names that a key walk visits during one lock of the state, about 0.1 ms.
pub const WALK_STEP_KEYS: usize = 1024;

/// Bytes of these names above which the step ends: the longest pattern costs up to 1,024 comparisons for each
/// byte.
pub const WALK_STEP_BYTES: usize = 64 * 1024;

/// Length of a pattern in `KEYS`, `SCAN` and `CONFIG GET`. No key is longer, and a match costs at most key ×
/// pattern.
pub const PATTERN_BYTES_MAX: usize = domain::limits::KEY_BYTES_MAX;

/// Fewest keys that one call of `SCAN` examines, if there are as many. Each call takes a quorum round, which
/// costs more than examining this many keys: some 0.02 ms.
pub const SCAN_COUNT_MIN: usize = 256;

/// Most keys that one call of `SCAN` examines: 10 MiB of the longest names.
pub const SCAN_COUNT_MAX: usize = 10_000;

/// Keys among which `RANDOMKEY` draws one. With more keys, the chance of a key depends less on the gap in
/// front of it.
pub const RANDOM_KEYS_MAX: usize = 64;

/// Open connections, if the process can open as many files: Redis's own default.
pub const CONNECTIONS_MAX: usize = 10_000;

/// Length of a client's name, library name or library version.
pub const CLIENT_TEXT_BYTES_MAX: usize = 256;

/// Shortest lock value that counts as random. Redlock clients draw 16 bytes or more; names of bots are
/// shorter.
pub const REDLOCK_VALUE_BYTES_MIN: usize = 16;

/// Greatest age of a lock that a Redlock client meets on the next node: it asks all nodes within a few round
/// trips.
pub const REDLOCK_AGE_MAX: Duration = Duration::from_secs(1);

/// Interval between two checks of refused locks. Each costs a quorum round.
pub const REDLOCK_LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Interval within which several locks refused because of themselves count as one. When a node is lost, its
/// clients can retry everything that it did not answer on other nodes at once.
pub const REDLOCK_SPACING: Duration = Duration::from_secs(1);

/// Number of such locks within [`REDLOCK_WINDOW`] that is no accident.
pub const REDLOCK_SIGHTINGS_MIN: usize = 5;
pub const REDLOCK_WINDOW: Duration = Duration::from_secs(600);

/// Interval between two warnings about them.
pub const REDLOCK_HINT_INTERVAL: Duration = Duration::from_secs(3600);

/// Interval between two log lines about the refused writes of one command. A client can repeat one thousands
/// of times a second.
pub const REFUSAL_LOG_INTERVAL_MS: u64 = 60_000;

/// Time for which the status notes a refused write: long enough for an operator who looks after an alert.
pub const REFUSAL_RECENT_MS: u64 = 3_600_000;

/// Shortest time over which `INFO` measures the rate of replies. Over less, a single reply would count as a
/// high rate.
pub const RATE_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Interval between two quorum probes of a Sentinel's node: a third of the time for which one counts.
pub const PROOF_INTERVAL: Duration = Duration::from_secs(1);

/// Age of a node's last quorum round from which `PING` waits for another. A load balancer's checks then fail
/// from the moment of a cut, seconds before the node itself is sure.
pub const PING_PROOF_AGE_MAX: Duration = Duration::from_millis(250);

/// Silence after a failed `PING` that ends the connection. A probe that asks more goes on before that.
pub const FAILED_PROBE_SILENCE: Duration = Duration::from_millis(100);

/// Wait of a `PING` during which further ones fail at once. It begins after the time of an election, and ends
/// when the node knows whether it is cut off.
pub const PING_PROOF_OVERDUE: Range<Duration> = Duration::from_millis(1500)..Duration::from_secs(4);

/// Time for which a node must have been cut off to close, on its return, the connections that were silent
/// meanwhile. After a shorter cut TCP soon repeats their requests.
pub const LONG_CUT: Duration = Duration::from_secs(8);

/// Scripts that a node caches by SHA-1, besides the loaded ones. A client whose script was dropped sends it
/// again.
pub const SCRIPTS_MAX: usize = 1000;

/// Nesting of expressions and blocks in a script: the parser and the evaluator recurse.
pub const SCRIPT_DEPTH_MAX: usize = 32;

/// Steps of one evaluation of a script, so that a loop over many keys cannot block a node.
pub const SCRIPT_STEPS_MAX: usize = 10_000;

/// Characters of the arguments that the error for an unknown command repeats: Redis's own figure.
pub const UNKNOWN_COMMAND_ECHO_BYTES: usize = 128;
