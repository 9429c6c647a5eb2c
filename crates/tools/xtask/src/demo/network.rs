//! Simulated machines on one switch. Each machine is a network namespace; the switch is another one, with a
//! bridge.
//!
//! Invariant: nothing of this changes the caller's namespaces. Everything that is started, mounted and
//! connected lives in process, mount and network namespaces that the kernel removes with their first process.
//! That process ends with its starter, however the starter ends.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::run::quietly;
use crate::tools::is_root;

/// Numbers of the machines.
pub(super) const MACHINES: [u8; 3] = [1, 2, 3];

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
        "cannot create process, mount and network namespaces for the machines; run this as root, and a container as \
         privileged",
    )
}

/// Network of the connected machines.
pub(super) struct Network;

impl Network {
    /// Creates the machines. Call it once, in a process that is [`in_new_namespaces`].
    pub(super) fn create() -> Result<Self> {
        ensure!(
            std::process::id() == 1,
            "the network must be created by the first process of its own namespaces"
        );
        // The names of network namespaces are files in this directory.
        quietly(Command::new("mount").args(["-t", "tmpfs", "tmpfs", "/run"]))?;

        ip("netns add switch")?;
        ip("-n switch link add bridge type bridge")?;
        ip("-n switch link set bridge up")?;

        // A pair of veth interfaces is the cable: one end is in the bridge, and the other is the machine's
        // `eth0`.
        for machine in MACHINES {
            let name = name(machine);
            ip(&format!("netns add {name}"))?;
            ip(&format!("-n switch link add {name} type veth peer name eth0 netns {name}"))?;
            ip(&format!("-n switch link set {name} master bridge up"))?;
            ip(&format!("-n {name} addr add {}/24 dev eth0", address(machine)))?;
            ip(&format!("-n {name} link set lo up"))?;
            ip(&format!("-n {name} link set eth0 up"))?;
        }
        Ok(Self)
    }

    /// Returns a command that runs a program on a machine.
    pub(super) fn on(&self, machine: u8, program: &Path) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &name(machine)]).arg(program);
        command
    }

    /// Cuts a machine off: the switch drops everything to and from it. Its own link stays up.
    pub(super) fn cut(&self, machine: u8) -> Result<()> {
        ip(&format!("-n switch link set {} nomaster", name(machine)))
    }

    pub(super) fn heal(&self, machine: u8) -> Result<()> {
        ip(&format!("-n switch link set {} master bridge", name(machine)))
    }
}

/// Returns the address of a machine, as in the files in `cluster`.
pub(super) fn address(machine: u8) -> String {
    format!("10.0.0.{machine}")
}

/// Returns the name of a machine's namespace, which is also that of its port at the switch.
fn name(machine: u8) -> String {
    format!("machine{machine}")
}

fn ip(arguments: &str) -> Result<()> {
    quietly(Command::new("ip").args(arguments.split(' ')))
}
