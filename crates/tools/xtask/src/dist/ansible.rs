//! Installs and upgrades a cluster with the role of `deploy/ansible`, by the commands of its page.
//!
//! Ansible runs on the operator's machine, and takes the role from the installed package.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::evidence::{self, BOT_UNIT, TENURE};
use super::machine::{Machine, PYTHON_VERSION};
use super::manual;
use super::mistakes::unchanged;
use super::site::{NODES, Site};
use crate::libraries;
use crate::run::{quietly, root, target};

/// Options under which Ansible prints the most.
const TALKATIVE: &str = "--diff -vvv";

/// Prints when the node was started, in microseconds of the clock that all machines share.
const STARTED_AT: &str = "systemctl show --property=ExecMainStartTimestampMonotonic --value tenure";

/// Gives the operator's machine Ansible and the package, and then installs and upgrades the cluster of three
/// empty machines.
pub(super) fn test(site: &Site) -> Result<()> {
    provide(&site.desk)?;
    site.desk.run(&format!("apt install ./{}", site.package))?;
    install(site)?;
    upgrade(site)
}

/// Runs the section "Install", whose last command is the playbook. Check mode and a second run must change
/// nothing.
fn install(site: &Site) -> Result<()> {
    let steps = manual::steps(manual::INSTALL, "## With Ansible")?;
    let (playbook, preparations) = steps.split_last().context("the page has no command")?;
    for step in preparations {
        site.desk.run(&step.command)?;
    }
    let playbook = &playbook.command;
    let machines = Vec::from_iter(site.machines());

    let check = format!("{playbook} --check");
    unchanged(&machines, &check, || site.desk.run(&check))?;
    println!("ok: Ansible's check mode changes nothing on empty machines");

    let printed = site.desk.run(&format!("{playbook} {TALKATIVE} 2>&1"))?;
    evidence::expect_no_secret(site, &printed)?;
    println!("ok: the Ansible role installs a cluster, and prints no secret");
    evidence::expect_all(site)?;

    let printed = unchanged(&machines, playbook, || site.desk.run(playbook))?;
    ensure!(changes(&printed) == [0; 3], "{printed}");
    println!("ok: the role's second run changes nothing");

    site.desk.run("tenure setup renew desk")?;
    let printed = unchanged(&machines, &check, || site.desk.run(&check))?;
    ensure!(changes(&printed) == [1; 3], "{printed}");
    println!("ok: check mode reports new certificates, and does not install them");
    Ok(())
}

/// Runs the section "Upgrade". It must not begin while a node is down, must restart the leader last, and must
/// leave the bot running with its lease.
fn upgrade(site: &Site) -> Result<()> {
    let playbook = &manual::steps("docs/upgrading.md", "## With Ansible")?[0].command;
    let machines = Vec::from_iter(site.machines());

    // The next release is the same package with a higher version.
    site.desk.run(&format!(
        "dpkg-deb --raw-extract {0} /srv/next && sed -i 's/^Version: .*/&+next/' /srv/next/DEBIAN/control
         dpkg-deb -Znone --build /srv/next next.deb && rm -r /srv/next
         sed -i 's/{0}/next.deb/' inventory.yml",
        site.package
    ))?;

    // The first machine of the inventory leads, so the inventory's order is the wrong one.
    let leader = site.machine("node1")?;
    let last = site.machine("node3")?;
    if evidence::status(site)?["leader"] != 1 {
        site.desk.run(&format!("{TENURE} leader transfer --to 1 --yes"))?;
    }

    // systemd gives a unit a new invocation id at each start.
    let (bot, token) = evidence::active_bot(site)?;
    let bot_process = format!("systemctl show --property=InvocationID {BOT_UNIT}");
    let old_bot = bot.run(&bot_process)?;

    last.run("systemctl stop tenure")?;
    let impatient = format!("{playbook} -e tenure_health_timeout_s=2");
    unchanged(&machines, &impatient, || site.desk.expect_failure(&impatient, "The cluster is not healthy"))?;
    last.run("systemctl start tenure")?;
    println!("ok: the upgrade does not begin while a node is down");

    // This node has just been started, so any later start belongs to the upgrade.
    let begun_at: u64 = last.run(STARTED_AT)?.trim().parse()?;
    site.desk.run(playbook)?;
    let last_start: u64 = leader.run(STARTED_AT)?.trim().parse()?;
    for name in NODES {
        let node = site.machine(name)?;
        node.expect("dpkg-query --show --showformat='${Version}' tenure | grep --count next", "1")?;
        let started_at: u64 = node.run(STARTED_AT)?.trim().parse()?;
        ensure!(started_at > begun_at, "{name} was not restarted");
        ensure!(started_at <= last_start, "{name} was restarted after the leader");
    }

    evidence::expect_health(site)?;
    ensure!(evidence::active_bot(site)?.1 == token, "the bot has lost its lease");
    bot.expect(&bot_process, &old_bot)?;
    println!("ok: Ansible upgrades the nodes one by one, the leader last, and the bot keeps its lease");

    let printed = unchanged(&machines, playbook, || site.desk.run(playbook))?;
    ensure!(changes(&printed) == [0; 3], "{printed}");
    println!("ok: the upgrade's second run changes nothing");
    Ok(())
}

/// Returns the number of changes for each machine, from the summary at the end of a playbook's output.
fn changes(printed: &str) -> Vec<u32> {
    let summary = printed.rsplit("PLAY RECAP").next().unwrap_or_default();
    summary.split_whitespace().filter_map(|word| word.strip_prefix("changed=")?.parse().ok()).collect()
}

/// Gives a machine the commands of ansible-core. The host downloads it, because the machines have no route
/// out.
pub(super) fn provide(machine: &Machine) -> Result<()> {
    let wanted = root().join("deploy/ansible/requirements.txt");
    let directory = target().join("tools/ansible");
    let python = libraries::debian("python3", &["-m", "pip", "--version"], &["python3-pip"])?;
    libraries::unless_done(&directory, &[&wanted], || {
        let mut pip = Command::new(&python);
        pip.args(["-m", "pip", "install", "--quiet", "--upgrade", "--only-binary=:all:"]);
        pip.args(["--python-version", PYTHON_VERSION, "--target"]).arg(&directory);
        quietly(pip.arg("--requirement").arg(&wanted))
    })?;

    machine.copy(&directory, "/opt/ansible")?;
    machine.run(&format!(
        "echo /opt/ansible > /usr/lib/python3/dist-packages/ansible.pth
         sed --in-place '1c #!/usr/bin/python{PYTHON_VERSION}' /opt/ansible/bin/ansible*
         ln --symbolic /opt/ansible/bin/ansible* /usr/local/bin"
    ))?;
    Ok(())
}
