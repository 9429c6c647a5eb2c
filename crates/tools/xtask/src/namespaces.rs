//! Runs a program in namespaces of its own, in which it reaches no network.
//!
//! Invariant: nothing of this changes the caller's namespaces. Everything that the program starts lives in
//! process, mount and network namespaces that the kernel removes with their first process. That process ends
//! with its starter, however the starter ends.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::run::quietly;
use crate::tools::is_root;

const MISSING: &str = "install it (Debian: apt-get install util-linux iproute2 mount)";

/// Returns a command that runs a program as the first process of new namespaces.
pub(crate) fn in_new_namespaces(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    // The kernel also does this for a starter that was killed, so no signal handler is needed.
    command.args(["--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc", "--fork"]);
    command.arg("--kill-child");
    if !is_root() {
        command.arg("--map-root-user");
    }
    command.arg(program);
    command
}

/// Checks that [`in_new_namespaces`] works here and that the programs for the network are installed.
pub(crate) fn check() -> Result<()> {
    for (program, version) in [("setpriv", "-V"), ("unshare", "-V"), ("mount", "-V"), ("ip", "-V")] {
        if quietly(Command::new(program).arg(version)).is_err() {
            bail!("{program} is missing; {MISSING}");
        }
    }
    quietly(&mut in_new_namespaces(Path::new("true"))).context(
        "cannot create process, mount and network namespaces; run this as root, and a container as privileged",
    )
}
