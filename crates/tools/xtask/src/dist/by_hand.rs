//! Installs a cluster without set-up, from the example files, and operates it by the manual, with backups on
//! a network share.
//!
//! Its shells have the variables that the manual tells its reader to export.

use std::path::Path;

use anyhow::{Result, ensure};

use super::evidence::ROLE;
use super::machine::{self, Machine};
use super::manual::{self, INSTALL, SECURITY, Step};
use super::site::{NODES, Site};

const BACKUPS: &str = "docs/backups.md";
const OPERATIONS: &str = "docs/operations.md";

const SHARE: &str = "## On a network share";

/// Prints the fencing token of the bot's lease.
const TOKEN: &str = "tenure -o json lease get desk/bot | grep --only-matching '\"token\":[^,]*'";

/// The operator's machine, `desk`, and the machines of the three nodes.
struct Cluster<'a> {
    desk: &'a Machine,
    nodes: Vec<&'a Machine>,
    /// Commands that each page expects in a new shell.
    shell: String,
}

/// Boots the machines, and follows the manual from the package to the loss of the quorum. Each step builds on
/// those before it.
pub(super) fn test(package: &Path) -> Result<()> {
    // An earlier test may have left backups of another cluster.
    let _ = std::fs::remove_dir_all(machine::share());
    let site = Site::boot(package)?;
    let cluster = Cluster {
        desk: &site.desk,
        nodes: NODES.into_iter().map(|name| site.machine(name)).collect::<Result<_>>()?,
        shell: manual::blocks(OPERATIONS, "# Operate a cluster", "sh")?.concat(),
    };

    cluster.install(&site.package)?;
    println!("ok: the documents lead from the package to a cluster of three nodes with TLS");
    cluster.refuse_without_tls()?;
    cluster.renew_certificate()?;
    println!("ok: the nodes serve only clients with TLS, and a renewed certificate without a restart");
    cluster.enforce_permissions()?;
    println!("ok: permissions are enforced as the documents say");
    cluster.back_up_with_token()?;
    println!("ok: backups are made with an access token");
    cluster.drill()?;
    println!("ok: the unit of the restore drill passes with TLS and enforced permissions");
    cluster.restart_nodes()?;
    println!("ok: a bot keeps its lease while the nodes restart one by one");
    cluster.lose_quorum()
}

impl Cluster<'_> {
    /// Runs the commands of "Create the certificates" and "Without set-up". The example files already have
    /// the right addresses.
    fn install(&self, package: &str) -> Result<()> {
        let certify = manual::blocks(SECURITY, "## Create the certificates", "sh")?.concat();
        let install = manual::blocks(INSTALL, "## Without set-up", "sh")?.concat();
        self.desk.run(&format!(
            "apt install ./{package}
             cp /usr/share/doc/tenure/examples/node*.toml .
             head -c 24 /dev/urandom | base64 > redis.password
             {certify}
             tenure cert issue authority --node node2.toml
             tenure cert issue authority --node node3.toml
             install -D -m 644 authority/authority.crt /etc/tenure/tls/authority.crt"
        ))?;

        for (node, number) in self.nodes.iter().zip(1..) {
            let name = &node.name;
            self.desk.run(&format!(
                "scp -r {package} redis.password {name}.toml authority/{name} root@10.0.0.{number}:"
            ))?;
            node.run(&format!(
                "groupadd --system --gid 710 tenure
                 useradd --system --uid 710 --gid tenure --home-dir /var/lib/tenure --shell /usr/sbin/nologin tenure
                 apt install ./{package}"
            ))?;
            node.run(&install.replace("node1", name))?;
            node.expect(ROLE, "waiting for tenure init")?;
        }

        for node in &self.nodes {
            let printed =
                node.run(&format!("{}tenure node check /etc/tenure/node.toml --peers", self.shell))?;
            ensure!(!printed.contains("critical") && !printed.contains("warning"), "{printed}");
        }
        self.on_desk("tenure init | grep --only-matching 'tenure_[0-9a-f]*' > admin.token")?;
        self.expect_health()
    }

    /// Checks what `tenure status` shows of the cluster, and `systemctl status` of each node.
    fn expect_health(&self) -> Result<()> {
        self.as_admin_waits("tenure status | tail --lines=1", "no problems")?;
        let status = self.as_admin("tenure status")?;
        let expected = ["node1", "node2", "node3", "leader node", "failure tolerance 1"];
        ensure!(expected.iter().all(|text| status.contains(text)), "{status}");

        // Each node must show a role, and exactly one that of the leader.
        let is_shown =
            format!("{ROLE} | grep --extended-regexp --count '^(leader|follower of node N), term N$'");
        let mut leaders = 0;
        for node in &self.nodes {
            node.wait(&is_shown, "1")?;
            leaders += usize::from(node.run(ROLE)?.starts_with("leader"));
        }
        ensure!(leaders == 1, "systemctl shows {leaders} leaders");
        Ok(())
    }

    /// Checks that a client without TLS is refused with the cause, and that one with TLS is served.
    fn refuse_without_tls(&self) -> Result<()> {
        let printed = self.on_desk("env --unset=TENURE_TLS_AUTHORITY tenure lease list 2>&1 || true")?;
        ensure!(printed.contains("10.0.0.1:7101 accepts only connections with TLS"), "{printed}");
        self.as_admin("tenure lease acquire first --holder bot --ttl 1s").map(drop)
    }

    /// Runs the commands of "Renew certificates", which are for the first node.
    fn renew_certificate(&self) -> Result<()> {
        let fingerprint = "openssl x509 -noout -fingerprint";
        let served =
            format!("openssl s_client -connect 10.0.0.1:7101 < /dev/null 2> /dev/null | {fingerprint}");
        let old = self.on_desk(&served)?;
        self.on_desk(&manual::blocks(SECURITY, "## Renew certificates", "sh")?.concat())?;
        let new = self.on_desk(&format!("{fingerprint} -in authority/node1/node.crt"))?;
        ensure!(new != old, "the certificate was not renewed: {new}");
        self.desk_waits(&served, &new)
    }

    /// Writes the settings for backups on the machine with this index, and returns the commands that make its
    /// first backup.
    fn prepare_backups(&self, node: usize) -> Result<String> {
        let settings = manual::blocks(BACKUPS, SHARE, "ini")?.concat();
        self.nodes[node].write("/etc/tenure/backup.env", &settings)?;
        Ok(manual::blocks(BACKUPS, SHARE, "sh")?.concat())
    }

    /// Runs the commands of "Enforce permissions" in one shell. Then a lease must need a login, and the
    /// bot's token must work only for its prefix.
    fn enforce_permissions(&self) -> Result<()> {
        let steps = manual::steps(SECURITY, "## Enforce permissions")?;
        let commands: Vec<String> = steps.into_iter().map(|step| step.command).collect();
        let printed = self.as_admin(&commands.join("\n"))?;
        ensure!(printed.contains("root     admin   all     all       no        1"), "{printed}");

        let acquire = "tenure lease acquire --holder bot --ttl 1s";
        let printed = self.on_desk(&format!("{acquire} desk/a 2>&1 || true"))?;
        ensure!(printed.contains("needs a login"), "{printed}");
        self.as_admin("tenure token issue bot-1 > bot.token")?;
        self.on_desk(&format!("export TENURE_TOKEN_FILE=bot.token\n{acquire} desk/a"))?;
        let printed =
            self.on_desk(&format!("export TENURE_TOKEN_FILE=bot.token\n{acquire} other/a 2>&1 || true"))?;
        ensure!(printed.contains("none of the user's lease prefixes"), "{printed}");

        // The way back for an operator who has lost every token.
        let commands = manual::blocks(SECURITY, "## Enforce permissions", "sh")?.concat();
        let token = self.nodes[1].run(&format!("{}{commands}", self.shell))?;
        self.on_desk(&format!("export TENURE_TOKEN={}\ntenure user list", token.trim())).map(drop)
    }

    /// Makes a backup on the second machine, which needs an access token.
    fn back_up_with_token(&self) -> Result<()> {
        let (node, back_up) = (self.nodes[1], self.prepare_backups(1)?);
        ensure!(
            node.run(&back_up).is_err(),
            "a backup without access token was made under enforced permissions"
        );
        self.as_admin("tenure user add backup --role backup")?;
        node.run(
            "install -m 640 /dev/null /etc/tenure/backup.token
             tenure token issue backup --endpoints unix:/run/tenure/admin.sock > /etc/tenure/backup.token
             echo TENURE_TOKEN_FILE=/etc/tenure/backup.token >> /etc/tenure/backup.env",
        )?;
        node.run(&back_up)?;
        expect_backup(node)
    }

    /// Runs the commands of "Monthly timer" on the second machine, which has the access token for backups.
    fn drill(&self) -> Result<()> {
        self.nodes[1].run(&manual::blocks(BACKUPS, "## Rehearse", "sh")?.concat())?;
        self.nodes[1].expect("systemctl is-active tenure-drill.timer", "active")?;
        let recorded = self.as_admin("tenure audit list --action 'drill restore'")?;
        ensure!(recorded.contains("passed"), "{recorded}");
        Ok(())
    }

    /// Runs the commands of "Restart nodes one by one" while a bot holds a lease.
    fn restart_nodes(&self) -> Result<()> {
        self.on_desk(
            "systemd-run --quiet --unit=bot --working-directory=$PWD --setenv=TENURE_TOKEN_FILE=bot.token \
             --setenv=TENURE_ENDPOINTS=$TENURE_ENDPOINTS --setenv=TENURE_TLS_AUTHORITY=$TENURE_TLS_AUTHORITY \
             tenure lease exec desk/bot -- sleep infinity",
        )?;
        self.as_admin_waits("tenure check lease desk/bot | cut --delimiter=: --fields=1", "LEASE OK")?;

        let token = self.as_admin(TOKEN)?;
        for Step { host, command, output } in manual::steps(OPERATIONS, "## Restart nodes one by one")? {
            match host.strip_prefix("node") {
                Some(number) => self.nodes[number.parse::<usize>()? - 1].expect(&command, &output)?,
                None => {
                    // The page shows only the beginning of this output.
                    let first = format!("{command} | cut --bytes=1-{}", output.len());
                    self.as_admin_waits(&first, &output)?;
                }
            }
        }
        ensure!(self.as_admin(TOKEN)? == token, "the bot has lost its lease");
        self.desk.expect("systemctl is-active bot", "active")
    }

    /// Stops two nodes. The third one reports that it has no quorum, and its socket still answers.
    fn lose_quorum(&self) -> Result<()> {
        self.nodes[0].run("systemctl stop tenure")?;
        self.nodes[1].run("systemctl stop tenure")?;
        self.nodes[2].wait(ROLE, "waiting for a quorum, term N")?;
        let socket = manual::blocks(SECURITY, "## All certificates have expired", "sh")?.concat();
        let printed = self.nodes[2].run(&format!("{} || true", socket.trim()))?;
        ensure!(printed.contains("node3"), "{printed}");
        println!("ok: a node without a quorum shows that it waits for one");
        Ok(())
    }

    /// Runs a command on the operator's machine, in a shell with the variables of the manual.
    fn on_desk(&self, command: &str) -> Result<String> {
        self.desk.run(&format!("{}{command}", self.shell))
    }

    /// Repeats such a command until it prints the expected text.
    fn desk_waits(&self, command: &str, expected: &str) -> Result<()> {
        self.desk.wait(&format!("{}{command}", self.shell), expected)
    }

    /// Runs a command on the operator's machine with the admin's access token.
    fn as_admin(&self, command: &str) -> Result<String> {
        self.on_desk(&format!("export TENURE_TOKEN_FILE=admin.token\n{command}"))
    }

    fn as_admin_waits(&self, command: &str, expected: &str) -> Result<()> {
        self.desk_waits(&format!("export TENURE_TOKEN_FILE=admin.token\n{command}"), expected)
    }
}

/// Fails unless the timer for backups runs on this machine, and the share has one sound restore point.
fn expect_backup(node: &Machine) -> Result<()> {
    node.expect("systemctl is-active tenure-backup.timer", "active")?;
    let verified = node.run("runuser -u tenure -- tenure backup verify /srv/backup/tenure")?;
    ensure!(verified.starts_with("sound: 1 restore point"), "{verified}");
    Ok(())
}
