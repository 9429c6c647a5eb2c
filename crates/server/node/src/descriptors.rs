//! The limits of connections, derived from the limit of open files (`LimitNOFILE`).
//!
//! Every connection needs a file descriptor. Without a free one the log could not start its next segment and
//! no peer could connect. So a fixed number is reserved, and the clients of Redis, Sentinel and gRPC share
//! the rest.
//!
//! It runs first when a node starts. With fewer than 2112 descriptors the node does not start.

use anyhow::{Context, Error, Result};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::admission::REFUSALS_MAX;
use crate::config::Listener;

/// Connections of the peer listener. Each other node needs five.
const PEER_CONNECTIONS_MAX: usize = 128;

/// Connections of the admin socket.
pub(crate) const ADMIN_CONNECTIONS_MAX: usize = 32;

/// Connections of gRPC that the reserve includes.
const API_CONNECTIONS_MIN: usize = 384;

/// Connections of each of the listeners for Redis, Sentinel and gRPC, if there are enough descriptors.
const CLIENTS_MAX: usize = redis::limits::CONNECTIONS_MAX;

/// Descriptors that no listener can take: for the log, other files, and the connections to peers and
/// exchanges.
const FILES: usize = 448;

/// Descriptors that are not shared among clients: 2048.
const RESERVE: usize = FILES
    + PEER_CONNECTIONS_MAX
    + ADMIN_CONNECTIONS_MAX
    + API_CONNECTIONS_MIN
    + http::limits::CONNECTIONS_MAX
    + 2 * REFUSALS_MAX;

/// Smallest useful number of shared descriptors. With fewer the node refuses to start, because that is a
/// configuration error.
const SHARED_MIN: usize = 64;

/// The Sentinel gets at least one eighth of the shared descriptors. Its clients disconnect soon, or keep one
/// connection.
const SENTINEL_SHARE: usize = 8;

/// The limit of open files that a node asks for. What its listeners do not need is left for files and
/// exchanges.
const FILES_WANTED: u64 = 65_536;

/// Maximum numbers of connections that depend on the limit of open files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    redis: usize,
    sentinel: usize,
    api: usize,
}

impl ConnectionLimits {
    /// Raises the limit of open files as far as needed and possible, and returns the resulting connection
    /// limits.
    pub(crate) fn allowed() -> Result<Self> {
        let files = raise(FILES_WANTED)?;
        let limits @ Self { redis, sentinel, api } = Self::within(files).map_err(Error::msg)?;
        if [redis, sentinel, api] != [CLIENTS_MAX; 3] {
            tracing::warn!(
                files,
                redis,
                sentinel,
                api,
                "the limit of open files restricts the number of clients; raise LimitNOFILE"
            );
        }
        Ok(limits)
    }

    /// Returns the maximum number of connections of a listener.
    pub(crate) fn of(self, listener: Listener) -> usize {
        match listener {
            Listener::Api => self.api,
            Listener::Peer => PEER_CONNECTIONS_MAX,
            Listener::Redis => self.redis,
            Listener::Sentinel => self.sentinel,
            Listener::Http => http::limits::CONNECTIONS_MAX,
        }
    }

    /// Divides a limit of `files` descriptors among the listeners. Fails if it is too low for a node.
    fn within(files: u64) -> Result<Self, String> {
        let shared = usize::try_from(files).unwrap_or(usize::MAX).saturating_sub(RESERVE);
        if shared < SHARED_MIN {
            let least = RESERVE + SHARED_MIN;
            return Err(format!(
                "the limit of open files is {files}, and this node needs at least {least}; raise it (LimitNOFILE, ulimit -Hn)"
            ));
        }

        // Redis comes first, and leaves only the Sentinel's minimum.
        let sentinel_min = shared / SENTINEL_SHARE;
        let redis = CLIENTS_MAX.min(shared - sentinel_min);

        // The Sentinel and gRPC halve what Redis does not need. gRPC also has its part of the reserve.
        let after_redis = shared - redis;
        let sentinel = CLIENTS_MAX.min(sentinel_min.max(after_redis / 2));
        let api = CLIENTS_MAX.min(after_redis - sentinel + API_CONNECTIONS_MIN);
        Ok(Self { redis, sentinel, api })
    }
}

/// Fails if a node that this process starts could not raise its limit of open files far enough.
pub(crate) fn check_hard_limit() -> Result<(), String> {
    ConnectionLimits::within(getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX))
        .map(drop)
        .map_err(|why| format!("in this shell {why}"))
}

/// Raises the soft limit of open files to `wanted`, or to the hard limit if that is lower. Returns the
/// resulting limit.
fn raise(wanted: u64) -> Result<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);

    // A limit of `None` is unlimited.
    let current = current.unwrap_or(u64::MAX);
    let possible = wanted.min(maximum.unwrap_or(u64::MAX));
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
        let within = |files| {
            ConnectionLimits::within(files).map(|limits| [limits.redis, limits.sentinel, limits.api]).ok()
        };
        assert_eq!(within(u64::MAX), Some([10_000; 3]));
        // The reserve is 2,048, and three full listeners need 30,000.
        assert_eq!(within(32_048), Some([10_000; 3]));
        // Redis leaves 7,952 of the 17,952 shared ones. gRPC gets half of them, and its 384 from the reserve.
        assert_eq!(within(20_000), Some([10_000, 3976, 4360]));
        assert_eq!(within(4096), Some([1792, 256, 384]));
        assert_eq!(within(2112), Some([56, 8, 384]));
        assert_eq!(within(2111), None);
        assert_eq!(within(0), None);
    }

    #[test]
    fn raise_keeps_higher_limit() {
        let now = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        assert_eq!(raise(1).unwrap(), now);
    }
}
