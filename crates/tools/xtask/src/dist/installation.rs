//! Installs the package on a single machine, and checks what it promises: it starts and restarts no node, a
//! removal stops the node cleanly, and a purge keeps the data. Also takes over a node of 0.1.0, and installs
//! the archive by the manual.

use std::path::Path;

use anyhow::{Result, ensure};

use super::debian::SERVICES;
use super::machine::Machine;
use super::manual;

/// Relevant lines of the unit of 0.1.0: the node ran as a temporary user, with its data in
/// `/var/lib/private/tenure`.
const OLD_UNIT: &str = "\
[Service]
ExecStart=/usr/bin/tenure node --config /etc/tenure/node.toml
DynamicUser=yes
StateDirectory=tenure
StateDirectoryMode=0700
";

const NODE: &str = "[node]\nid = 1\ndata = \"/var/lib/tenure\"\n";

/// Writes a set-up folder whose nodes all fit one machine.
const CREATE: &str =
    "tenure setup create desk --node node1=127.0.0.1 --node node2=127.0.0.2 --node node3=127.0.0.3";

/// Path of the package in a machine.
const PACKAGE: &str = "/srv/tenure.deb";

const MAIN_PID: &str = "systemctl show --property=MainPID --value tenure";

const STATUS: &str = "systemctl show --property=StatusText --value tenure";

/// Files of the package, with mode, owner and group.
const FILES: [(&str, &str); 9] = [
    ("/usr/bin/tenure", "755 root root"),
    ("/etc/tenure", "2750 root tenure"),
    ("/lib/systemd/system/tenure.service", "644 root root"),
    ("/usr/lib/sysusers.d/tenure.conf", "644 root root"),
    ("/usr/share/bash-completion/completions/tenure", "644 root root"),
    ("/usr/share/doc/tenure/examples/node1.toml", "644 root root"),
    ("/usr/share/doc/tenure/examples/monitoring/rules/cluster.yml", "644 root root"),
    ("/usr/share/doc/tenure/examples/ansible/roles/tenure/tasks/main.yml", "644 root root"),
    ("/usr/share/doc/tenure/deploy/experiments/leader-killed.toml", "644 root root"),
];

/// Installs on a fresh machine, starts a node, upgrades, goes back, removes and purges.
pub(super) fn install_and_purge(package: &Path) -> Result<()> {
    let machine = Machine::boot("new")?;
    machine.copy(package, PACKAGE)?;
    let printed = machine.run(&format!("dpkg --install {PACKAGE}"))?;
    ensure!(printed.contains("no node was started"), "{printed}");
    for (file, expected) in FILES {
        let found = machine.run(&format!("stat --format='%a %U %G' {file}"))?;
        ensure!(found.trim() == expected, "{file}: {found}");
    }

    let units = "tenure.service tenure-backup.timer tenure-drill.timer";
    let state =
        machine.run(&format!("systemctl is-enabled {units} || true; systemctl is-active {units} || true"))?;
    ensure!(state == "disabled\n".repeat(3) + &"inactive\n".repeat(3), "{state}");

    machine.expect(&format!("systemd-analyze verify {units} 2>&1"), "")?;
    machine.expect("systemd-analyze verify tenure-backup@desk.timer tenure-drill@desk.timer 2>&1", "")?;
    for unit in SERVICES.map(|unit| unit.replace('@', "@desk")) {
        machine.run(&format!("systemd-analyze security --threshold=20 {unit}"))?;
    }
    println!("ok: the installation starts and enables nothing");

    // Files in this directory belong to the group, and the disk still belongs to root.
    machine.write(
        "/etc/tenure/node.toml",
        &format!("{NODE}[redis]\npassword_file = \"/etc/tenure/redis.password\"\n"),
    )?;
    machine.run("echo secret > /srv/password && install -m 640 /srv/password /etc/tenure/redis.password")?;
    machine.run("mkdir /var/lib/tenure && mount -t tmpfs -o mode=755 tmpfs /var/lib/tenure")?;

    let checked = machine.run("tenure node check /etc/tenure/node.toml 2>&1")?;
    ensure!(!checked.contains("warning"), "{checked}");
    machine.run("systemctl enable --now tenure")?;
    machine.expect(STATUS, "waiting for tenure init")?;
    machine.run("tenure init --endpoints 127.0.0.1:7101")?;
    machine.wait(STATUS, "leader, term 1")?;
    println!("ok: the node runs as the user tenure, on a disk that was mounted at /var/lib/tenure");

    // The next release is the same package with a higher version. An unchanged process id shows that the node
    // was not restarted.
    let pid = machine.run(MAIN_PID)?;
    machine.run(&format!(
        "dpkg-deb --raw-extract {PACKAGE} /srv/next && sed -i 's/^Version: .*/&+next/' /srv/next/DEBIAN/control && \
         dpkg-deb -Znone --build /srv/next /srv/next.deb"
    ))?;
    let printed = machine.run("dpkg --install /srv/next.deb")?;
    ensure!(printed.contains("the running node was not restarted"), "{printed}");
    machine.expect(MAIN_PID, &pid)?;
    machine.run(&format!("dpkg --install {PACKAGE}"))?;
    machine.expect(MAIN_PID, &pid)?;
    println!("ok: an upgrade and a downgrade leave the node running");

    // The first backup waits for a cluster that never comes.
    machine.run(&format!("{CREATE} --port api=7201 && tenure setup install desk/operator"))?;
    machine.wait("systemctl is-active tenure-backup@desk.service || true", "activating")?;

    machine.run("dpkg --remove tenure")?;
    machine.expect("systemctl list-units --state=active --no-legend 'tenure*.timer'", "")?;
    let log = machine.run("journalctl --unit=tenure --output=cat")?;
    ensure!(log.contains("draining") && log.contains("stopped"), "the node was not drained: {log}");
    machine.expect("pgrep --count tenure || true", "0")?;

    let printed = machine.run("dpkg --purge tenure")?;
    ensure!(printed.contains("/var/lib/tenure was kept"), "{printed}");
    machine.run("test -d /var/lib/tenure/sled && test -f /etc/tenure/node.toml")?;
    println!("ok: a removal drains the node, and a purge keeps its data");
    Ok(())
}

/// Installs the package over a node of 0.1.0 that runs, and restarts that node under the new unit.
pub(super) fn take_over(package: &Path) -> Result<()> {
    let machine = Machine::boot("old")?;
    machine.copy(package, PACKAGE)?;

    // The present program stands in for the old one: only the unit differs.
    machine
        .run(&format!("dpkg-deb --fsys-tarfile {PACKAGE} | tar --extract --directory=/ ./usr/bin/tenure"))?;
    machine.run("mkdir /etc/tenure")?;
    machine.write("/etc/tenure/node.toml", NODE)?;
    machine.write("/etc/systemd/system/tenure.service", OLD_UNIT)?;
    machine.run("systemctl daemon-reload && systemctl start tenure")?;
    machine
        .wait("tenure init --endpoints 127.0.0.1:7101 2>&1 || true", "cluster initialised with 1 nodes")?;

    // The lease is the data that must survive. Its remaining time is cut off, because it changes.
    machine.wait(
        "tenure lease acquire desk --holder bot --ttl 1h > /dev/null 2>&1 && echo taken || true",
        "taken",
    )?;
    let lease = machine.run("tenure -o json lease get desk | sed 's/,\"remaining_ms.*//'")?;
    let pid = machine.run(MAIN_PID)?;
    machine.expect("readlink /var/lib/tenure", "private/tenure")?;

    let printed = machine.run(&format!("dpkg --install {PACKAGE}"))?;
    ensure!(printed.contains("/etc/systemd/system/tenure.service replaces the unit"), "{printed}");
    machine.expect(MAIN_PID, &pid)?;

    // The temporary user of the running node has the same name.
    machine.run("grep --quiet ^tenure: /etc/passwd")?;

    machine.run(
        "rm /etc/systemd/system/tenure.service && systemctl daemon-reload && systemctl restart tenure",
    )?;
    machine.expect("stat --format='%F %a %U' /var/lib/tenure", "directory 700 tenure")?;
    machine.expect("find /var/lib/tenure/ ! -user tenure", "")?;
    machine.wait("tenure -o json lease get desk | sed 's/,\"remaining_ms.*//'", &lease)?;
    println!("ok: a node of 0.1.0 keeps its data under the new unit");
    Ok(())
}

/// Installs the archive by the commands of the manual.
pub(super) fn install_archive(archive: &Path) -> Result<()> {
    let commands = manual::blocks(manual::INSTALL, "## Without a Debian package", "sh")?.concat();
    let machine = Machine::boot("archive")?;
    machine.copy(archive, "/srv/tenure.tar.gz")?;
    machine.run(&format!("cd /srv && tar --extract --file=tenure.tar.gz && cd tenure-* && {commands}"))?;

    machine.run(CREATE)?;
    machine.run("tenure setup install desk/node1 && tenure setup install desk/operator")?;
    machine.expect(STATUS, "waiting for tenure init")?;
    machine.run("test -f /srv/tenure-*/deploy/ansible/install.yml")?;
    println!("ok: the archive works as the manual says");
    Ok(())
}
