//! Limits of the HTTP server, each with its reason.
//!
//! None can be configured. A request beyond a limit gets an error response, or its connection is closed.

use std::time::Duration;

/// Maximum size of a body: the longest holder name (64 KiB) with every byte escaped as `\u0000`, and the
/// other fields.
pub const BODY_BYTES_MAX: usize = 512 * 1024;

/// Maximum size of a request's head, including the path: the longest lease name (1 KiB) percent-encoded, and
/// the headers of proxies. A larger one is answered with 431.
pub const HEADER_BYTES_MAX: usize = 16 * 1024;

/// Maximum number of headers in a request. A browser behind two proxies sends about thirty.
pub const HEADERS_MAX: usize = 64;

/// Maximum number of open connections. Monitors, load balancers and bots keep a few each. Each costs some
/// kilobytes and a file descriptor, and the Redis and gRPC listeners need descriptors, too.
pub const CONNECTIONS_MAX: usize = 1024;

/// Timeout for the head of the next request on a connection. It allows idle time between two scrapes (15 to
/// 30 s), and limits how long a slow client can occupy a connection.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for the body of a request. Nothing is proposed before the body is complete.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of a request. The waits for a leader and for an outcome (3 s and 10 s in `consensus`) are shorter,
/// so it only ends requests that hang elsewhere.
pub const REQUEST_DEADLINE: Duration = Duration::from_secs(20);

/// Timeout of a request that checks exchanges or the audit history. The former takes up to a minute, and the
/// latter reads all sealed files. It is below [`CONNECTION_AGE_MAX`], so that a new connection outlasts it.
pub const INSPECTION_DEADLINE: Duration = Duration::from_secs(300);

/// Maximum age of a connection. After it no further request is accepted, so that a client that does not read
/// its answers cannot occupy a connection forever.
pub const CONNECTION_AGE_MAX: Duration = Duration::from_secs(600);

/// Timeout of the quorum round for `/leader`, `/active`, `/readyz` and the status. Shorter than the timeout
/// of load balancers' checks (HAProxy: 2 s), longer than an election by timeouts (0.6 to 0.8 s).
pub const PROOF_TIMEOUT: Duration = Duration::from_secs(1);

/// Value of `Retry-After` in seconds, for a request that was refused for lack of a quorum or because of a
/// limit.
pub const RETRY_AFTER_S: u64 = 1;
