//! A Debian system with systemd as its first process, in namespaces of its own. It needs neither a container
//! engine nor an image.
//!
//! Invariant: nothing of it reaches the host. It sees its own files, processes and network, and it ends with
//! this program, however that ends.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::run::{output, quietly, target};
use crate::tools;

/// Release and mirror of Debian.
const SUITE: &str = "bookworm";
const MIRROR: &str = "http://deb.debian.org/debian";

/// Version of Python in that release.
pub(super) const PYTHON_VERSION: &str = "3.11";

/// Packages that a machine has, beyond the essential ones: with libnss-systemd temporary users have names, as
/// on real machines; the package needs root certificates and recommends a time service; files are copied by
/// SSH; and Ansible needs Python.
const PACKAGES: &str = "--include=systemd,systemd-sysv,libnss-systemd,procps,ca-certificates,systemd-timesyncd,openssh-server,\
                        openssh-client,python3";

/// Time for systemd to start all units, on a busy machine.
const BOOTS_WITHIN: Duration = Duration::from_secs(60);

/// Time for a command to show the expected text.
const SHOWN_WITHIN: Duration = Duration::from_secs(60);

/// Environment of a command: that of root's login, and no variable of Tenure.
const ENVIRONMENT: [&str; 5] = [
    "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME=/root",
    "USER=root",
    "LC_ALL=C.UTF-8",
    "DEBIAN_FRONTEND=noninteractive",
];

/// Network interface of a machine to which others are connected.
const SWITCH: &str = "switch";

/// Removes a control group with those in it, once standard input is closed and the kernel has ended the last
/// process of the group.
const REMOVE_GROUP: &str = r#"
trap '' INT TERM
cat
for attempt in $(seq 100); do
	find "$0" -depth -type d -exec rmdir {} + 2> /dev/null
	test -e "$0" || exit 0
	sleep 0.05
done"#;

/// A running machine. It ends when this is dropped.
pub(super) struct Machine {
    pub(super) name: String,
    /// The process of `unshare`, whose child is the machine's systemd.
    starter: Child,
    /// Process id of its systemd on the host.
    systemd: u32,
    /// Runs [`REMOVE_GROUP`]. The kernel closes its standard input even if this program is killed.
    remover: Child,
}

impl Machine {
    /// Boots a new machine with the files of a minimal Debian.
    pub(super) fn boot(name: &str) -> Result<Self> {
        let files = debian()?;
        let changes = target().join("dist-machine").join(name);
        let share = share();
        for directory in [&changes, &share] {
            std::fs::create_dir_all(directory)?;
        }

        // A host with both versions of cgroups has the second one here.
        let unified = Path::new("/sys/fs/cgroup/unified");
        let cgroups = if unified.exists() { unified } else { Path::new("/sys/fs/cgroup") };
        let cgroup = cgroups.join(format!("tenure-{name}-{}", std::process::id()));
        std::fs::create_dir(&cgroup)
            .context("a machine needs a control group of its own; run this as root")?;

        let mut remover = Command::new("sh");
        remover.args(["-c", REMOVE_GROUP]).arg(&cgroup).stdin(Stdio::piped()).stdout(Stdio::null());
        let remover = remover.spawn().context("cannot run sh")?;

        let mut start = Command::new("setpriv");
        // The kernel ends the machine with this program, even if that is killed.
        start
            .args(["--pdeathsig", "KILL", "sh", "-c", r#"echo $$ > "$0/cgroup.procs" && exec "$@""#])
            .arg(&cgroup);
        start.args([
            "unshare",
            "--mount",
            "--pid",
            "--uts",
            "--ipc",
            "--net",
            "--cgroup",
            "--fork",
            "--kill-child",
        ]);
        start.args(["sh", "-c", include_str!("machine.sh"), "machine.sh"]).arg(files).arg(changes).arg(share);
        start.arg(name).env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        let starter =
            start.stdin(Stdio::null()).stdout(Stdio::null()).spawn().context("cannot run setpriv")?;
        let mut machine = Self { name: name.to_owned(), starter, systemd: 0, remover };
        machine.wait_until_booted()?;
        Ok(machine)
    }

    /// Finds the process id of the machine's systemd, and waits until it has started all units.
    fn wait_until_booted(&mut self) -> Result<()> {
        let deadline = Instant::now() + BOOTS_WITHIN;
        let starter = self.starter.id();
        while Instant::now() < deadline {
            ensure!(
                self.starter.try_wait()?.is_none(),
                "the machine ended while it booted; see the errors above"
            );

            let children = std::fs::read_to_string(format!("/proc/{starter}/task/{starter}/children"))?;
            if let Some(first) = children.split_whitespace().next() {
                self.systemd = first.parse()?;
                // It fails until systemd answers.
                if self.run("systemctl is-system-running").is_ok_and(|state| state.trim() == "running") {
                    return Ok(());
                }
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        bail!("systemd did not start all units within {BOOTS_WITHIN:?}")
    }

    /// Runs a shell command in root's home, and returns what it printed.
    pub(super) fn run(&self, command: &str) -> Result<String> {
        let finished = self.start(command)?;
        ensure!(
            finished.status.success(),
            "{}$ {command}: {}: {}",
            self.name,
            finished.status,
            all_output(&finished)
        );
        Ok(String::from_utf8_lossy(&finished.stdout).into_owned())
    }

    /// Runs a command that prints JSON.
    pub(super) fn json(&self, command: &str) -> Result<Value> {
        let printed = self.run(command)?;
        serde_json::from_str(&printed).with_context(|| format!("{}$ {command}: {printed}", self.name))
    }

    /// Fails unless a command fails, with a message that contains the cause.
    pub(super) fn expect_failure(&self, command: &str, cause: &str) -> Result<()> {
        let finished = self.start(command)?;
        let printed = all_output(&finished);
        ensure!(!finished.status.success(), "{}$ {command}: succeeded: {printed}", self.name);
        ensure!(printed.contains(cause), "{}$ {command}: does not name {cause:?}: {printed}", self.name);
        Ok(())
    }

    /// Runs a shell command in root's home until it ends, whatever its exit status.
    fn start(&self, command: &str) -> Result<Output> {
        let mut enter = Command::new("nsenter");
        enter.args(self.nsenter_arguments()).args(["sh", "-ec", &format!("cd\n{command}")]);
        enter.stdin(Stdio::null()).output().context("cannot run nsenter")
    }

    /// Returns a script that runs its arguments as a shell command in the machine, or a shell if it has none.
    pub(super) fn entrance_script(&self) -> Result<String> {
        // Once the machine has ended, another process can get the id of its systemd.
        let groups = format!("/proc/{}/cgroup", self.systemd);
        let own_groups = std::fs::read_to_string(&groups)?;
        Ok(format!(
            "#!/bin/sh\n\
             test \"$(cat {groups})\" = '{}' || {{ echo 'the machine has ended' >&2; exit 1; }}\n\
             exec nsenter {} bash -c \"cd; ${{*:-exec bash}}\"\n",
            own_groups.trim_end(),
            self.nsenter_arguments().join(" ")
        ))
    }

    /// Returns the arguments with which `nsenter` runs the program that follows them in the machine.
    fn nsenter_arguments(&self) -> Vec<String> {
        let systemd = self.systemd.to_string();
        let enter = ["--target", &systemd, "--all", "--root", "--wd", "/usr/bin/env", "--ignore-environment"];
        enter.into_iter().chain(ENVIRONMENT).map(String::from).collect()
    }

    /// Fails unless a command prints the expected text.
    pub(super) fn expect(&self, command: &str, expected: &str) -> Result<()> {
        let found = self.run(command)?;
        ensure!(
            found.trim() == expected.trim(),
            "{}$ {command}: {found:?} instead of {expected:?}",
            self.name
        );
        Ok(())
    }

    /// Repeats a command until it prints the expected text.
    pub(super) fn wait(&self, command: &str, expected: &str) -> Result<()> {
        eventually(|| self.expect(command, expected))
    }

    /// Connects the machine by a cable to the switch that another one has ([`Self::make_switch`]).
    pub(super) fn plug_into(&self, switch: &Self, address: &str) -> Result<()> {
        // The kernel takes its time to remove the cable of an earlier machine with the same name.
        let name = format!("cable{}", self.systemd);
        let cable = format!("link add {name} type veth peer name eth0 netns {}", self.systemd);
        switch.ip(&cable)?;
        switch.ip(&format!("link set {name} master {SWITCH} up"))?;

        // A machine that replaces another gets its hardware address too, which its neighbours remember.
        let number = address.rsplit('.').next().unwrap_or_default();
        self.ip(&format!("link set eth0 address 02:00:00:00:00:{number:0>2}"))?;
        self.ip(&format!("address add {address}/24 dev eth0"))?;
        self.ip("link set eth0 up")
    }

    /// Gives the machine a switch, for a network that no other machine and not the host can reach. The kernel
    /// removes it with the machine.
    pub(super) fn make_switch(&self, address: &str) -> Result<()> {
        // Without an address of its own a bridge takes that of a cable, and changes it when that cable goes.
        self.ip(&format!("link add {SWITCH} address 02:00:00:00:01:00 type bridge"))?;
        self.ip(&format!("address add {address}/24 dev {SWITCH}"))?;
        self.ip(&format!("link set {SWITCH} up"))
    }

    /// Runs the host's `ip` in the network namespace of the machine.
    fn ip(&self, arguments: &str) -> Result<()> {
        let mut enter = Command::new("nsenter");
        enter.args(["--target", &self.systemd.to_string(), "--net", "ip"]);
        quietly(enter.args(arguments.split(' ')))
    }

    /// Copies a file or a directory of the host into the machine.
    pub(super) fn copy(&self, file: &Path, to: &str) -> Result<()> {
        quietly(
            Command::new("cp").args(["--recursive", "--preserve=timestamps"]).arg(file).arg(self.path(to)),
        )
    }

    pub(super) fn write(&self, file: &str, text: &str) -> Result<()> {
        std::fs::write(self.path(file), text).with_context(|| file.to_owned())
    }

    /// Returns the path under which the host sees a file of the machine. A relative path starts where
    /// commands run: in root's home.
    fn path(&self, file: &str) -> String {
        format!("/proc/{}/root{}", self.systemd, Path::new("/root").join(file).display())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // All its processes end with the starter.
        let _ = self.starter.kill();
        let _ = self.starter.wait();
        drop(self.remover.stdin.take());
        let _ = self.remover.wait();
    }
}

/// Repeats a check until it passes. After [`SHOWN_WITHIN`] it returns the last error.
pub(super) fn eventually<T>(check: impl Fn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + SHOWN_WITHIN;
    loop {
        match check() {
            Err(error) if Instant::now() > deadline => {
                return Err(error.context(format!("waited {SHOWN_WITHIN:?}")));
            }
            Err(_) => std::thread::sleep(Duration::from_millis(500)),
            Ok(found) => return Ok(found),
        }
    }
}

fn all_output(finished: &Output) -> String {
    String::from_utf8_lossy(&[&finished.stdout[..], &finished.stderr].concat()).into_owned()
}

/// Returns the directory that all machines have as `/srv/backup`, like a network share.
pub(super) fn share() -> PathBuf {
    target().join("dist-machine/share")
}

/// Returns the files of a minimal Debian, which are downloaded once.
fn debian() -> Result<PathBuf> {
    let root = target().join("tools/debian-root");
    let mark = target().join("tools/debian-root.complete");

    // The mark is written last, and lists the packages. Files without it, or with other packages, are
    // replaced.
    if std::fs::read_to_string(&mark).is_ok_and(|packages| packages == PACKAGES) {
        return Ok(root);
    }

    ensure!(tools::is_root(), "a machine for the package needs root");
    tools::apt_install(&["debootstrap", "iproute2", "util-linux"])?;
    if root.exists() {
        std::fs::remove_dir_all(&root)?;
    }

    eprintln!("installing Debian {SUITE} in {} …", root.display());
    let options = ["--variant=minbase", PACKAGES, SUITE];
    output(Command::new("debootstrap").args(options).arg(&root).arg(MIRROR))?;
    std::fs::write(mark, PACKAGES)?;
    Ok(root)
}
