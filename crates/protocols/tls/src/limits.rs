//! Limits of this crate.

use std::time::Duration;

/// Time for a handshake. A client that is silent or slow is disconnected after it.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Handshakes of a listener at a time: enough for thousands a second with clients that are 100 ms away, and
/// few enough that each ends soon.
pub const HANDSHAKES_MAX: usize = 256;

/// Time after which a handshake no longer counts for that limit. It then waits for a slow or broken client.
pub const TURN_MAX: Duration = Duration::from_millis(500);

/// Interval at which the same failure is logged again.
pub const REPEATED_AFTER: Duration = Duration::from_secs(60);

/// Different failures that are remembered for that.
pub const FAILURES_MAX: usize = 64;

/// Size of a file with certificates. Larger files are refused, because they cannot be what the setting asks
/// for.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// Time for which a connection to a node waits for the name server, if the name was resolved before. A tenth
/// of the shortest election timeout, and enough for a name server in the same network.
pub const LOOK_UP_WAIT: Duration = Duration::from_millis(20);

/// Host names whose last addresses are kept: far more than a node has peers and exchanges.
pub const NAMES_MAX: usize = 256;
