//! Makes a reader's mistakes at each step of the installation. Each must stop with its cause, and change
//! nothing on its machine.
//!
//! Afterwards the right commands must still lead to a healthy cluster.

use anyhow::{Result, ensure};

use super::evidence::{self, TENURE};
use super::machine::Machine;
use super::site::{NODES, Site};

const CREATE: &str = "tenure setup create desk --node node1=10.0.0.1 --node node2=10.0.0.2";

const ACCOUNT: &str = "tenure setup account desk main --exchange binance-testnet --key-file binance.key";

const BOT: &str = "tenure setup bot desk grid --account main -- /usr/bin/python3 /opt/grid.py";

/// Prints all that set-up could change: files with their content, owner and mode, and the units with their
/// processes.
///
/// The files of a running node and of the backups change by themselves, so only their directories are listed.
const STATE: &str = "\
    find /etc /root ! -path '*/.ssh/*' ! -path '*/.ansible*' -printf '%p %m %U %G %l\\n' | sort
    find /etc /root -type f ! -path '*/.ssh/*' ! -path '*/.ansible*' ! -name '*.deb' -exec sha256sum {} + | sort
    find /var/lib /var/backups -maxdepth 1 -name 'tenure*' -printf '%p %m %U %G\\n' | sort
    systemctl show --property=Id,ActiveState,InvocationID tenure.service tenure-bot-grid.service \
        tenure-backup@desk.timer tenure-drill@desk.timer";

pub(super) fn test(site: &Site) -> Result<()> {
    site.desk.run(&format!("apt install ./{}", site.package))?;
    before_folder(site)?;
    before_nodes(site)?;
    before_init(site)?;
    after_init(site)?;
    evidence::expect_health(site)?;
    println!(
        "ok: each mistake stops with its cause and changes nothing, and the right commands then succeed"
    );
    Ok(())
}

/// Ends with a folder in which the third node has a mistyped address.
fn before_folder(site: &Site) -> Result<()> {
    let desk = &site.desk;
    expect_refusal(desk, &format!("{ACCOUNT} --symbols BTCUSDT"), "tenure setup create")?;
    expect_refusal(desk, &format!("{TENURE} init"), "context")?;
    expect_refusal(desk, CREATE, "2 are named")?;
    expect_refusal(desk, &format!("{CREATE} --node node3=10.0.0.2"), "both have the address 10.0.0.2")?;
    expect_refusal(desk, &format!("{CREATE} --node node3=10.0.0.300"), "10.0.0.300")?;
    expect_refusal(
        desk,
        &format!("{CREATE} --node node3=10.0.0.3 --notify slack=binance.key"),
        "receiver slack",
    )?;

    desk.run(&format!("{CREATE} --node node3=10.0.0.33 --notify slack=slack.url"))?;
    expect_refusal(desk, &format!("{CREATE} --node node3=10.0.0.3"), "tenure setup move")?;
    expect_refusal(desk, &format!("{ACCOUNT} --symbols BTCUSDT,NOSUCHUSDT"), "NOSUCHUSDT")?;
    desk.run(&format!("{ACCOUNT} --symbols BTCUSDT"))?;

    // A second cluster with the same name and the same addresses is the hardest to tell apart.
    desk.run(&format!("mkdir other && cd other && {CREATE} --node node3=10.0.0.3")).map(drop)
}

/// Ends with the first two nodes and the operator's folder installed.
fn before_nodes(site: &Site) -> Result<()> {
    for (name, number) in NODES.into_iter().zip(1..) {
        site.desk.run(&format!("scp -r {} desk/node? root@10.0.0.{number}:", site.package))?;
        site.desk.run(&format!("scp -r other/desk/{name} root@10.0.0.{number}:stranger"))?;
    }

    let first = site.machine("node1")?;
    first.run(&format!("dpkg-deb --extract {} /srv/unpacked", site.package))?;
    expect_refusal(
        first,
        "/srv/unpacked/usr/bin/tenure setup install node1",
        "the package is not installed",
    )?;
    for name in NODES {
        site.machine(name)?.run(&format!("apt install ./{}", site.package))?;
    }

    expect_refusal(first, "tenure setup install node2", "10.0.0.2, which is not an address of this machine")?;
    expect_refusal(
        site.machine("node3")?,
        "tenure setup install node3",
        "10.0.0.33, which is not an address",
    )?;
    expect_refusal(&site.desk, "tenure setup install desk/node1", "not an address of this machine")?;
    expect_refusal(&site.desk, "tenure setup install desk", "the whole set-up folder")?;

    first.run("cp -r node1 /srv/half && rm /srv/half/tls/node.key")?;
    expect_refusal(first, "tenure setup install /srv/half", "node.key is missing")?;
    first.run("cp -r node1 /srv/mine && chown -R nobody /srv/mine")?;
    expect_refusal(first, "runuser -u nobody -- tenure setup install /srv/mine", "root")?;

    // The unit fails only after all files are in place.
    let drop_in = "/run/systemd/system/tenure.service.d";
    first.run(&format!("mkdir {drop_in}"))?;
    first.write(&format!("{drop_in}/fail.conf"), "[Service]\nExecStartPre=/bin/false\n")?;
    first.run("systemctl daemon-reload")?;
    let files = format!(
        "({STATE}) | grep --invert-match --extended-regexp '^(ActiveState|InvocationID)=|^/var/lib/tenure '"
    );
    let before = first.run(&files)?;
    first.expect_failure("tenure setup install node1", "tenure.service")?;
    first.expect(&files, &before)?;
    first.expect("pgrep --count tenure || true", "0")?;
    first.run(&format!("rm -r {drop_in} && systemctl daemon-reload"))?;

    first.run("tenure setup install node1")?;
    site.machine("node2")?.run("tenure setup install node2")?;
    site.desk.run("tenure setup install desk/operator").map(drop)
}

/// Ends with an initialised cluster.
fn before_init(site: &Site) -> Result<()> {
    let (desk, third) = (&site.desk, site.machine("node3")?);
    expect_refusal(desk, &format!("{TENURE} init"), "10.0.0.33")?;

    desk.run("tenure setup move desk --node node3=10.0.0.3 && tenure setup install desk/operator")?;
    expect_refusal(desk, &format!("{TENURE} init"), "10.0.0.3:7101")?;
    desk.run("scp -r desk/node3 root@10.0.0.3:")?;
    third.run("tenure setup install node3")?;

    // No refused `init` has left a part of a cluster.
    for name in NODES {
        site.machine(name)?.expect(evidence::ROLE, "waiting for tenure init")?;
    }
    expect_refusal(desk, &format!("{TENURE} desk apply desk/desk.toml --reason first"), "not initialized")?;
    expect_refusal(desk, &format!("{TENURE} status"), "not initialized")?;
    expect_refusal(desk, BOT, "not initialized")?;
    desk.run(&format!("{TENURE} init")).map(drop)
}

/// Ends with the desk file applied. Tries the folders of the second cluster and of another node, and an
/// installation over an edited file.
fn after_init(site: &Site) -> Result<()> {
    let (desk, first) = (&site.desk, site.machine("node1")?);
    expect_refusal(desk, BOT, "desk apply")?;
    desk.run(&format!("{TENURE} desk apply desk/desk.toml --reason first"))?;

    expect_refusal(first, "tenure setup install stranger", "another cluster of the name desk")?;
    expect_refusal(first, "tenure setup install node2", "this machine holds node1, not node2")?;
    expect_refusal(desk, "tenure setup install other/desk/operator", "not from this folder")?;
    desk.run(&format!("cd other && cp ../binance.key . && {ACCOUNT} --symbols BTCUSDT"))?;
    expect_refusal(desk, &format!("cd other && {BOT}"), "certificate")?;
    expect_refusal(desk, "tenure setup replace desk --node node3=10.0.0.4 --yes", "node3 works as node 3")?;

    first.run("echo '# by hand' >> /etc/tenure/node.toml")?;
    expect_refusal(first, "tenure setup install node1", "edited on this machine")
}

/// Fails unless a command fails with a message that contains `cause`, and leaves its machine unchanged.
fn expect_refusal(machine: &Machine, command: &str, cause: &str) -> Result<()> {
    unchanged(&[machine], command, || machine.expect_failure(command, cause))
}

/// Runs an action and returns its result. Fails if it changes a file or a unit of these machines. `what`
/// names it in that message.
pub(super) fn unchanged<T>(
    machines: &[&Machine],
    what: &str,
    action: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let states = || machines.iter().map(|machine| machine.run(STATE)).collect::<Result<Vec<String>>>();
    let before = states()?;
    let result = action()?;

    for ((machine, before), after) in machines.iter().zip(before).zip(states()?) {
        let gone = before.lines().filter(|line| !after.contains(line));
        let new = after.lines().filter(|line| !before.contains(line));
        ensure!(
            before == after,
            "{what} has changed {}: {:#?}",
            machine.name,
            Vec::from_iter(gone.chain(new))
        );
    }
    Ok(result)
}
