//! Operates the cluster of the ten commands by the manual: a second account, new certificates, a drill,
//! pruning, a lost machine, the loss of all, new tokens, and a lost set-up folder.

use anyhow::{Context, Result, ensure};

use super::evidence::{self, AUTHORITY, BACKUP_SETTINGS, BACKUPS, TENURE};
use super::machine::eventually;
use super::manual::{self, INSTALL, SECURITY};
use super::site::{NODES, Site};

const MAIN_PID: &str = "systemctl show --property=MainPID --value tenure";

/// Runs each operation on a site that has followed the install page, and whose bot trades.
pub(super) fn test(site: &mut Site) -> Result<()> {
    let (_, token) = evidence::active_bot(site)?;
    let processes = node_processes(site)?;
    add_account(site)?;
    renew_certificates(site)?;
    ensure!(node_processes(site)? == processes, "a node was restarted");
    println!("ok: a second account trades and new certificates are served, without a restart");

    drill(site)?;
    println!("ok: the restore drill passes on the operator's machine, by hand and as a unit");

    prune(site)?;
    println!("ok: the timer prunes old restore points");

    replace_machine(site)?;
    ensure!(evidence::active_bot(site)?.1 == token, "the bot has lost its lease");
    println!("ok: a lost machine is notified and replaced, and the bot keeps its lease");

    restore(site)?;
    println!(
        "ok: a lost quorum is notified, and the operator's machine restores the cluster on new machines"
    );

    let processes = node_processes(site)?;
    rotate_tokens(site)?;
    rebuild_folder(site)?;
    ensure!(node_processes(site)? == processes, "a node was restarted");
    println!(
        "ok: tokens are rotated, and a lost folder is rebuilt with a new CA, without a restart of a node"
    );
    Ok(())
}

/// Returns the process id of each node. Equal ids at two times show that none was restarted.
fn node_processes(site: &Site) -> Result<Vec<String>> {
    NODES.into_iter().map(|name| site.machine(name)?.run(MAIN_PID)).collect()
}

/// Repeats the commands of the first account, for another venue and another key.
fn add_account(site: &Site) -> Result<()> {
    site.desk.write("second.key", &site.api_key("sim")?)?;
    site.desk.run("tenure setup account desk second --exchange binance-testnet --venue second --key-file second.key --symbols ETHUSDT")?;
    for (name, number) in NODES.into_iter().zip(1..) {
        site.desk.run(&format!("scp -r desk/{name} root@10.0.0.{number}:"))?;
        let installed = site.machine(name)?.json(&format!("tenure --output json setup install {name}"))?;
        ensure!(installed["changed"] == true && installed["restart_needed"] == false, "{installed}");
    }

    site.desk.run(&format!("{TENURE} desk apply desk/desk.toml --reason 'second account'"))?;
    evidence::expect_health(site)?;

    let lease = site
        .desk
        .json(&format!("{TENURE} --output json lease acquire manual --holder operator --ttl 60s"))?;
    let order = "--account second --strategy manual --symbol ETHUSDT --side buy --type market --quantity 0.01 --key first";
    let submit =
        format!("{TENURE} order submit {order} --lease manual --token {} --wait closed", lease["token"]);
    site.desk.wait(&format!("{submit} | grep --count FILLED"), "1")
}

/// Follows the manual, and waits until each node serves its new certificate.
fn renew_certificates(site: &Site) -> Result<()> {
    let fingerprint = "openssl x509 -noout -fingerprint";
    let issued = |name: &str| site.desk.run(&format!("{fingerprint} -in desk/{name}/tls/node.crt"));
    let old: Vec<String> = NODES.into_iter().map(issued).collect::<Result<_>>()?;
    follow(site, "## Renew the certificates")?;

    for (name, number) in NODES.into_iter().zip(1..) {
        let new = issued(name)?;
        ensure!(!old.contains(&new), "the certificate of {name} was not renewed");
        let connect = format!("openssl s_client -CAfile {AUTHORITY} -connect 10.0.0.{number}:7101");
        site.desk.wait(&format!("{connect} 2> /dev/null | {fingerprint}"), &new)?;
    }
    Ok(())
}

/// Runs the restore drill by the manual and once more as its unit. The audit log must show both as passed.
fn drill(site: &Site) -> Result<()> {
    follow(site, "## Backups")?;
    site.desk.expect("systemctl is-active tenure-drill@desk.timer", "active")?;
    site.desk.run("systemctl start tenure-drill@desk.service")?;
    site.desk.expect(&format!("{TENURE} audit list --action 'drill restore' | grep --count passed"), "2")
}

/// Lets the timer remove the restore point of another day. These machines share the host's clock, so that
/// point is an empty file with the name of one.
fn prune(site: &Site) -> Result<()> {
    site.desk.expect(&format!("grep KEEP_DAYS {BACKUP_SETTINGS}"), "TENURE_BACKUP_KEEP_DAYS=35")?;
    let old_point = "point-000000000000000-000000000000001.json";
    site.desk.run(&format!("install -m 644 /dev/null $(dirname {BACKUPS}/*/latest.json)/{old_point}"))?;

    // The installation restarts the timer, which makes a backup at once.
    site.desk.run("tenure setup install desk/operator --backup-keep-days 1")?;
    site.desk.wait(&format!("find {BACKUPS} -name {old_point}"), "")?;
    site.desk.run("tenure setup install desk/operator --backup-keep-days 35")?;
    eventually(|| site.desk.run(&format!("tenure backup verify {BACKUPS}"))).map(drop)
}

/// Destroys the machine of node 3, expects a notification, and replaces it by the manual.
fn replace_machine(site: &mut Site) -> Result<()> {
    let earlier = evidence::notifications(site)?.len();
    site.destroy("node3");
    expect_notification(site, earlier, "node3")?;

    site.add("node4", "10.0.0.4")?;
    let steps = manual::steps(INSTALL, "## Replace a machine")?;
    let (promotion, steps) = steps.split_last().context("the section has no command")?;
    steps.iter().try_for_each(|step| site.follow(step))?;

    // The promotion is refused until the node has caught up.
    let id = site.desk.run("sed --quiet 's/^id = //p' desk/node3/node.toml")?;
    eventually(|| site.desk.run(&promotion.command.replace(" ID", &format!(" {}", id.trim()))))?;
    evidence::expect_health(site)?;
    site.desk.run("systemctl start tenure-backup@desk.service").map(drop)
}

/// Destroys all machines of the nodes, and restores the cluster on new ones from the operator's backups. Its
/// bot must trade again.
fn restore(site: &mut Site) -> Result<()> {
    let old = evidence::status(site)?;
    let earlier = evidence::notifications(site)?.len();
    site.destroy("node1");
    site.destroy("node2");
    expect_notification(site, earlier, "quorum")?;
    site.destroy("node4");

    for (name, number) in NODES.into_iter().zip(1..) {
        site.add(name, &format!("10.0.0.{number}"))?;
        site.desk.run(&format!("scp {} root@10.0.0.{number}:", site.package))?;
        site.machine(name)?.run(&format!("apt install ./{}", site.package))?;
    }
    follow(site, "## Restore on new machines")?;

    // The restored cluster has the orders and the logins of the lost one, and trades only when it is told to.
    ensure!(evidence::status(site)?["cluster_id"] != old["cluster_id"], "the cluster has its old id");
    evidence::expect_fills(site, 2)?;
    evidence::expect_closed(site)?;
    site.desk.run(&format!("{TENURE} kill-switch release --reason 'all accounts agree'"))?;

    // The bots were lost with their machines. Their folder still works.
    for (name, number) in NODES.into_iter().zip(1..=2) {
        site.desk.run(&format!("scp -r desk/bots/grid root@10.0.0.{number}:"))?;
        site.machine(name)?.run("tenure setup install grid")?;
    }
    evidence::expect_fills(site, 3)?;
    evidence::expect_health(site)?;
    site.desk
        .run(&format!("systemctl start tenure-backup@desk.service && tenure backup verify {BACKUPS}"))
        .map(drop)
}

/// Follows the manual. The old tokens must be refused afterwards, and bot and timer must work.
fn rotate_tokens(site: &Site) -> Result<()> {
    site.desk.run("cp desk/bots/grid/token /srv/old.token")?;
    follow_with_retries(site, "## Rotate the tokens")?;

    site.desk.expect_failure(&format!("{TENURE} --token-file /srv/old.token lease list"), "needs a login")?;
    expect_working(site)
}

/// Removes the set-up folder, and follows the manual to a new one with a new CA.
fn rebuild_folder(site: &Site) -> Result<()> {
    site.desk.run("mv desk /srv/lost")?;
    follow_with_retries(site, "## The folder is lost")?;
    rotate_tokens(site)?;
    follow_with_retries(site, "## Replace the lost CA")?;
    rotate_tokens(site)?;

    site.desk.expect(&format!("grep --count BEGIN {AUTHORITY}"), "1")?;
    site.machine("node1")?.expect_failure("test -e /etc/tenure/displaced", "")?;
    site.desk.run("scp -r /srv/lost/node1 root@10.0.0.1:lost")?;
    site.machine("node1")?.expect_failure("tenure setup install lost", "older copy")
}

fn expect_working(site: &Site) -> Result<()> {
    evidence::active_bot(site)?;
    eventually(|| site.desk.run("systemctl start tenure-backup@desk.service"))?;
    evidence::expect_health(site)
}

/// Runs the commands of a section about the set-up folder. Some are refused until a node has loaded its
/// files, or the old tokens are idle.
fn follow_with_retries(site: &Site, heading: &str) -> Result<()> {
    for mut step in manual::steps_for_all_nodes(SECURITY, heading)? {
        // The default is over an hour. The only machine that pulls backups has its new folder.
        step.command = step.command.replace(" --finish", " --finish --idle 10s");
        eventually(|| site.follow(&step))?;
    }
    Ok(())
}

/// Runs the commands of a section of the install page, those of node 1 for every node.
fn follow(site: &Site, heading: &str) -> Result<()> {
    manual::steps_for_all_nodes(INSTALL, heading)?.iter().try_for_each(|step| site.follow(step))
}

/// Waits for a notification with this word, after the earlier ones.
fn expect_notification(site: &Site, earlier: usize, word: &str) -> Result<()> {
    eventually(|| {
        let messages = evidence::notifications(site)?.split_off(earlier);
        ensure!(
            messages.iter().any(|message| message.contains(word)),
            "no notification names {word}: {messages:#?}"
        );
        Ok(())
    })
}
