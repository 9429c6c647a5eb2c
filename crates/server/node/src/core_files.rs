//! Core files: a node writes none, because they would hold passwords, keys and orders.
//!
//! It runs when a node starts. The hard limit stays: `prlimit --pid PID --core=unlimited` allows a core file
//! again.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Size limit, in bytes, that allows no core file. With 1 the kernel passes no core to a program like
/// systemd-coredump either; with 0 it would.
const NO_CORE_BYTES: u64 = 1;

/// Lowers the soft limit of core files. A failure is only logged.
pub(crate) fn forbid() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Core);
    // An administrator's 0 cannot be raised.
    if maximum == Some(0) {
        return;
    }
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: Some(NO_CORE_BYTES), maximum }) {
        tracing::warn!(%error, "core files cannot be forbidden: one would hold passwords and keys");
    }
}
