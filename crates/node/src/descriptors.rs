//! Limits of client connections, derived from the limit of open files (`LimitNOFILE`).
//!
//! Every connection needs a file descriptor. Without a free one the log could not start its next segment and no peer could
//! connect. So a fixed number is reserved for them, and clients of Redis and Sentinel share the rest. gRPC clients have no limit
//! yet. Example: 4096 descriptors allow 1792 Redis and 256 Sentinel clients.
//!
//! `lib.rs` calls it first when a node starts. With fewer than 2112 descriptors the node does not start. A client beyond its
//! limit gets an error and is disconnected.

use anyhow::{Context, Result};
use redis::limits::CONNECTIONS_MAX;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors reserved for everything except Redis and Sentinel clients. HTTP takes up to [`http::limits::CONNECTIONS_MAX`], the
/// rest is for peers, gRPC, the log and other files.
const OTHERS: u64 = 2048;

const _: () = assert!(OTHERS as usize > http::limits::CONNECTIONS_MAX);

/// Smallest useful number of clients. With fewer the node refuses to start, because that is a configuration error.
const CLIENTS_MIN: u64 = 64;

/// The Sentinel gets at least one eighth of the clients' descriptors. Its clients disconnect soon, or keep one connection.
const SENTINEL_SHARE: u64 = 8;

/// Maximum number of concurrent clients of the Redis and Sentinel listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClientLimits {
    pub redis: usize,
    pub sentinel: usize,
}

impl ClientLimits {
    const MAX: Self = Self { redis: CONNECTIONS_MAX, sentinel: CONNECTIONS_MAX };

    /// Raises the limit of open files as far as needed and possible, and returns the resulting connection limits.
    pub(crate) fn allowed() -> Result<Self> {
        let files = raise(OTHERS + (Self::MAX.redis + Self::MAX.sentinel) as u64)?;
        let clients = Self::within(files).with_context(|| {
            format!(
                "the limit of open files is {files}, and this node needs at least {}; raise it (LimitNOFILE, ulimit -Hn)",
                OTHERS + CLIENTS_MIN
            )
        })?;
        if clients != Self::MAX {
            let Self { redis, sentinel } = clients;
            tracing::warn!(
                files,
                redis,
                sentinel,
                "the limit of open files restricts the number of clients; raise LimitNOFILE"
            );
        }
        Ok(clients)
    }

    fn within(files: u64) -> Option<Self> {
        let room = files.checked_sub(OTHERS).filter(|room| *room >= CLIENTS_MIN)?;
        let at_most = |max: usize, room: u64| usize::try_from(room).unwrap_or(max).min(max);
        let redis = at_most(Self::MAX.redis, room - room / SENTINEL_SHARE);
        Some(Self { redis, sentinel: at_most(Self::MAX.sentinel, room - redis as u64) })
    }
}

/// Fails if a node that this process starts could not raise its limit of open files far enough.
pub(crate) fn check_hard_limit() -> Result<(), String> {
    ConnectionLimits::within(getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX)).map(drop)
}

/// Raises the soft limit of open files to `wanted`, or to the hard limit if that is lower. Returns the resulting limit.
fn raise(wanted: u64) -> Result<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let (current, possible) = (current.unwrap_or(u64::MAX), wanted.min(maximum.unwrap_or(u64::MAX)));
    if current >= possible {
        return Ok(current);
    }
    setrlimit(Resource::Nofile, Rlimit { current: Some(possible), maximum })
        .with_context(|| format!("the limit of open files cannot be raised from {current} to {possible}"))?;
    Ok(possible)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_share_remaining_descriptors() {
        let within = |files| ClientLimits::within(files).map(|clients| (clients.redis, clients.sentinel));
        assert_eq!(within(u64::MAX), Some((10_000, 10_000)));
        assert_eq!(within(22_048), Some((10_000, 10_000)));
        assert_eq!(within(20_000), Some((10_000, 7952)));
        assert_eq!(within(4096), Some((1792, 256)));
        assert_eq!(within(2112), Some((56, 8)));
        assert_eq!(within(2111), None);
        assert_eq!(within(0), None);
    }

    #[test]
    fn raise_keeps_higher_limit() {
        let now = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        assert_eq!(raise(1).unwrap(), now);
    }
}
