//! `tenure drill`: drills that pass, that must fail, that are refused, and that are stopped in the middle.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cli::{Cli, CommandResult};
use tests::cluster::{Cluster, Options};
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::resp::Connection;
use tests::{gateway, http, process, suite, wait};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::parallel::interfaces::formats;

const WITHIN: Duration = Duration::from_secs(60);

/// A failover drill in which each node hands over as soon as it leads.
const FAILOVER: &str = "drill failover --yes --lead-for 0s";

/// Number of audit records after which a history file is sealed.
const HISTORY_RECORDS_PER_FILE: usize = 4096;

/// A failover drill lets each node lead in turn. The first leader must lead again afterwards, whether the
/// drill passes, misses its objective, or is interrupted.
#[test]
fn failover_drill_returns_leadership() {
    suite::parallel(async {
        let cluster = start(Options { with_desk: true, ..Options::default() }).await?;
        let cli = cluster.cli();
        let first = cluster.leader().await?;
        let token = gateway::acquire(&cluster).await?;
        run(&cli, "drill failover").await?.expect(2, "USAGE")?;
        run(&cli, "kill-switch engage --reason harmless --yes").await?.expect(0, "")?;

        let result = passes(run(&cluster.cli_at(2), FAILOVER).await?)?;
        let leaders = Vec::from_iter(rows(&result["failovers"]).map(|turn| turn["node"].as_u64()));
        let route = [1, 2, 3].into_iter().filter(|node| *node != first).chain([first]);
        ensure!(leaders == Vec::from_iter(route.map(Some)), "{result}");
        let history = cli.json(&["history"]).await?;
        ensure!(rows(&history).filter(|change| change["cause"] == "transfer").count() == 3, "{history}");

        let late = fails(run(&cli, &format!("{FAILOVER} --max-failover-time 0s")).await?, "objective of 0s")?;
        ensure!(status_of(&late, "return") == "ok" && cluster.leader().await? == first, "{late}");

        let drill = spawn(&cluster, "drill failover --yes --lead-for 1h")?;
        wait::until(WITHIN, "another leader", || async {
            Ok(cli.status().await?.active.filter(|active| *active != first))
        })
        .await?;

        // Only one drill runs at a time: it holds the lease `tenure-drill`.
        run(&cli, FAILOVER).await?.expect(6, "HELD")?;
        let stopped = fails(stop(drill, Signal::INT).await?, "interrupted")?;
        ensure!(status_of(&stopped, "return") == "ok" && cluster.leader().await? == first, "{stopped}");

        ensure!(recorded(&cli, "failover").await? == ["failed", "failed", "passed"]);
        ensure!(cli.json(&["lease", "get", "manual"]).await?["token"] == token, "a bot has lost its lease");
        let ledger: Value = cluster.exchange().get("/ledger").await?;
        ensure!(ledger["orders"] == json!([]), "a drill placed an order");
        Ok(())
    });
}

/// A follower restarts with a wrong secret for the exchange. The drill must find that before it moves the
/// leadership.
#[test]
fn failover_drill_fails_for_wrong_key() {
    suite::parallel(async {
        let mut cluster = start(Options { with_desk: true, ..Options::default() }).await?;
        let (cli, node) = (cluster.cli(), cluster.followers().await?[1]);
        let file = cluster.data().join(format!("node{node}.toml"));
        tests::node::write_secret(&cluster.data().join("wrong.secret"), "wrong")?;
        std::fs::write(&file, std::fs::read_to_string(&file)?.replace("exchange.secret", "wrong.secret"))?;
        cluster.signal(node, Signal::KILL).await?;
        let term = cluster.wait_ready().await?.term;

        let result = fails(run(&cli, FAILOVER).await?, "key main")?;
        ensure!(status_of(&result, &format!("venues node{node}")) == "critical", "{result}");
        ensure!(cluster.status().await?.term == term, "leadership has moved: {result}");

        // With a draining node the drill does not begin, and so is not recorded.
        run(&cli, &format!("drain {node} --yes")).await?.expect(0, "")?;
        let refused = run(&cli, FAILOVER).await?.expect(8, "UNHEALTHY")?;
        ensure!(refused.stdout.is_empty() && refused.stderr.contains("drain"), "{refused:?}");
        ensure!(recorded(&cli, "failover").await? == ["failed"]);
        ensure!(run(&cli, "lease get tenure-drill").await?.code == 3, "a refused drill keeps its lease");
        Ok(())
    });
}

#[test]
fn lesser_roles_drill_under_tls() {
    suite::parallel(async {
        let cluster = start(Options { with_desk: true, tls: true, ..Options::default() }).await?;
        let (cli, directories) = (cluster.cli(), Directories::new()?);
        let log_in = async |user: &str, rights: &str| {
            run(&cli, &format!("user add {user} {rights}")).await?.expect(0, "")?;
            let issued = cli.json(&["token", "issue", user]).await?;
            anyhow::Ok(cli.clone().with_token(issued["token"].as_str().context("a token")?))
        };
        let admin = log_in("root", "--role admin").await?;
        let operator = log_in("drill", "--role operator --lease-prefix tenure-drill").await?;
        let puller = log_in("puller", "--role backup").await?;
        run(&admin, "user enforce on --reason test").await?.expect(0, "")?;
        let point = directories.back_up(&puller).await?;

        run(&cli, &directories.drill("")).await?.expect(4, "LOGIN_REQUIRED")?;
        let before = files(&directories.backups)?;
        let result = passes(run(&puller, &directories.drill("")).await?)?;
        ensure!(result["serial"] == point["serial"] && result["recovery_time_ms"].is_u64(), "{result}");
        ensure!(files(&directories.backups)? == before, "the drill has changed the backups");
        ensure!(directories.is_clean()? && recorded(&admin, "restore").await? == ["passed"]);

        // Its scope gives the role `backup` nothing more.
        for command in [FAILOVER, "lease acquire manual --holder h --ttl 10s", "token issue root"] {
            run(&puller, command).await?.expect(4, "ACCESS_DENIED")?;
        }

        let socket = Cli::new(&[format!("unix:{}/node1/admin.sock", cluster.data().display())]);
        run(&socket, FAILOVER).await?.expect(5, "UNREACHABLE")?;

        // The denial names the command that grants the missing permission, and that command must work.
        let denied = run(&operator, FAILOVER).await?.expect(4, "ACCESS_DENIED")?.error()?;
        let remedy =
            denied["next"].as_str().and_then(|next| next.strip_prefix("tenure ")).context("a command")?;
        run(&admin, remedy).await?.expect(0, "")?;
        passes(run(&operator, FAILOVER).await?).map(drop)
    });
}

/// A restore drill is refused without a backup, without space, and in the directory of backups. It fails for
/// a missed objective, and for a flipped bit in a history file or in the log. The next backup repairs both.
#[test]
fn restore_drill_fails_for_damaged_backup() {
    suite::parallel(async {
        let (cluster, directories) = (start(Options::default()).await?, Directories::new()?);
        let cli = cluster.cli();
        run(&cli, &directories.drill("")).await?.expect(3, "NO_BACKUP")?;
        seal_history(&cluster).await?;
        directories.back_up(&cli).await?;
        run(&cli, &directories.drill("--keep-free 1000TiB")).await?.expect(8, "DISK_LOW")?;
        let within = format!("drill restore {0} --work-dir {0}", directories.backups.display());
        run(&cli, &within).await?.expect(2, "USAGE")?;

        let late = run(&cli, &directories.drill("--max-data-loss 0s --max-recovery-time 0s")).await?;
        let late = fails(late, "exceeds the objective")?;
        let statuses =
            ["data loss", "recovery time", "fencing", "digest", "history"].map(|step| status_of(&late, step));
        ensure!(statuses == ["critical", "critical", "ok", "ok", "ok"], "{late}");

        for (ending, cause) in [("hist", "1 of 1 history files"), ("log", "is damaged")] {
            let mut found = files(&directories.backups)?.into_iter();
            let (file, mut bytes) = found
                .find(|(file, _)| file.extension().is_some_and(|extension| extension == ending))
                .context(ending)?;
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(file, bytes)?;
            fails(run(&cli, &directories.drill("")).await?, cause)?;
        }
        ensure!(directories.is_clean()? && recorded(&cli, "restore").await? == ["failed"; 3]);

        directories.back_up(&cli).await?;
        passes(run(&cli, &directories.drill("")).await?).map(drop)
    });
}

/// A restore drill starts three nodes of its own. They must end with it, whether it is interrupted or killed.
#[test]
fn throw_away_nodes_end_with_drill() {
    suite::parallel(async {
        let (cluster, directories) =
            (start(Options { with_desk: true, ..Options::default() }).await?, Directories::new()?);
        let cli = cluster.cli();
        directories.back_up(&cli).await?;

        let (drill, nodes) = start_stuck_drill(&cluster, &directories).await?;

        // These nodes have the orders of a real desk, so they must get no means to reach an exchange.
        for node in &nodes {
            ensure!(std::fs::read(format!("/proc/{node}/environ"))?.is_empty(), "a node has an environment");
        }
        let directory = std::fs::read_dir(&directories.work)?.next().context("a directory")??.path();
        let file = std::fs::read_to_string(directory.join("node1.toml"))?;
        ensure!(!file.contains("venues") && !file.contains("accounts"), "{file}");
        fails(stop(drill, Signal::TERM).await?, "interrupted")?;
        ensure!(directories.is_clean()? && !nodes.into_iter().any(process::is_alive));

        // A killed drill cannot remove its directory. The next drill does that, once the lease of the first
        // has expired.
        let (mut drill, nodes) = start_stuck_drill(&cluster, &directories).await?;
        drill.kill().await?;
        let ended = || async { Ok((!nodes.iter().copied().any(process::is_alive)).then_some(())) };
        wait::until(WITHIN, "the end of the nodes", ended).await?;
        ensure!(!directories.is_clean()?);
        let is_free = || async {
            let lease = http::get(cluster.http(1), "/api/v1/leases/tenure-drill").await?.body;
            Ok(lease.contains(r#""holder":null"#).then_some(()))
        };
        wait::until(WITHIN, "the expiry of the drill's lease", is_free).await?;
        passes(run(&cli, &directories.drill("")).await?)?;
        ensure!(directories.is_clean()?, "the data of the killed drill is left");
        Ok(())
    });
}

/// A single node runs on old data, whose feature level is not served, but takes backups.
#[test]
fn old_data_are_backed_up_and_restored() {
    suite::parallel(async {
        let (ports, directories) = (Ports::claim()?, Directories::new()?);
        let data = directories.root.path().join("old");
        let archive = std::fs::File::open(formats::directory().join("4").join(formats::DATA))?;
        tar::Archive::new(zstd::Decoder::new(archive)?).unpack(&data)?;
        let node = NodeFile::new(1, data.clone(), ports.base + 101).start().await?;
        let cli = Cli::new(&[format!("unix:{}/admin.sock", data.display())]);
        formats::active(&cli).await?;
        run(&cli, &format!("member update 1 --api {}", node.file.api())).await?.expect(0, "")?;
        directories.back_up(&cli).await?;
        run(&cli, "upgrade finish --reason test --yes").await?.expect(0, "")?;
        let ran = run(&cli, &directories.drill("")).await?.expect(0, "")?;
        ensure!(ran.json()?["recorded"] == true, "{ran:?}");
        let alone = run(&cli, FAILOVER).await?.expect(8, "UNHEALTHY")?;
        ensure!(alone.stderr.contains("one voter"), "{alone:?}");

        // A drill refuses the backup of another cluster.
        let other = NodeFile::new(1, directories.root.path().join("other"), ports.base + 201).start().await?;
        let cli = Cli::new(&[other.file.api()]);
        cli.json(&["init"]).await?;
        formats::active(&cli).await?;
        run(&cli, &directories.drill("")).await?.expect(6, "OTHER_CLUSTER").map(drop)
    });
}

/// A directory of backups, and a work directory.
struct Directories {
    root: tempfile::TempDir,
    backups: PathBuf,
    work: PathBuf,
}

impl Directories {
    fn new() -> Result<Self> {
        let root = tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?;
        let [backups, work] = ["backups", "work"].map(|name| root.path().join(name));
        std::fs::create_dir(&work)?;
        Ok(Self { root, backups, work })
    }

    async fn back_up(&self, cli: &Cli) -> Result<Value> {
        run(cli, &format!("backup run {}", self.backups.display())).await?.expect(0, "")?.json()
    }

    /// Returns the command line of a restore drill.
    fn drill(&self, flags: &str) -> String {
        format!("drill restore {} --work-dir {} {flags}", self.backups.display(), self.work.display())
    }

    /// Returns whether the work directory is empty.
    fn is_clean(&self) -> Result<bool> {
        Ok(std::fs::read_dir(&self.work)?.next().is_none())
    }
}

/// Starts a cluster in which a busy machine causes no election.
async fn start(options: Options) -> Result<Cluster> {
    let set = vec!["raft.profile = \"wan\"", "raft.round_trip = \"100ms\""];
    Cluster::start_with(Options { set, ..options }).await
}

async fn run(cli: &Cli, command: &str) -> Result<CommandResult> {
    cli.run_json(&Vec::from_iter(command.split_whitespace())).await
}

fn spawn(cluster: &Cluster, command: &str) -> Result<Child> {
    let mut drill = Command::new(suite::binary());
    drill
        .args(command.split_whitespace())
        .args(["-o", "json"])
        .env("TENURE_ENDPOINTS", cluster.endpoints().join(","));
    Ok(drill.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?)
}

/// Sends a signal to a running drill, and returns its result.
async fn stop(drill: Child, signal: Signal) -> Result<CommandResult> {
    process::signal(drill.id().context("the drill runs")?, signal)?;
    let output = timeout(WITHIN, drill.wait_with_output()).await??;
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    Ok(CommandResult {
        code: output.status.code().context("an exit code")?,
        stdout,
        stderr,
        took: Duration::ZERO,
    })
}

/// Starts a restore drill and freezes one of its nodes, so that it cannot end. Returns the process ids of the
/// nodes.
async fn start_stuck_drill(cluster: &Cluster, directories: &Directories) -> Result<(Child, Vec<u32>)> {
    let drill = spawn(cluster, &directories.drill(""))?;
    let pid = drill.id().context("the drill runs")?;
    let nodes = wait::until(WITHIN, "three throw-away nodes", || async {
        let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
        let nodes: Vec<u32> = children.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        // A node that is frozen earlier has not yet asked the kernel to end it with the drill.
        let has_begun = |node: &u32| {
            std::fs::read_dir(format!("/proc/{node}/task")).is_ok_and(|threads| threads.count() > 1)
        };
        Ok((nodes.len() == 3 && nodes.iter().all(has_begun)).then_some(nodes))
    })
    .await?;

    process::signal(nodes[2], Signal::STOP)?;
    Ok((drill, nodes))
}

/// Returns the report of a drill. Fails unless the drill has passed and was recorded.
fn passes(ran: CommandResult) -> Result<Value> {
    let result = ran.expect(0, "")?.json()?;
    ensure!(result["passed"] == true && result["recorded"] == true, "{result}");
    Ok(result)
}

/// Returns the report of a drill. Fails unless the drill has failed with `cause` in its summary.
fn fails(ran: CommandResult, cause: &str) -> Result<Value> {
    let result = ran.expect(1, "DRILL_FAILED")?.json()?;
    ensure!(
        result["passed"] == false && result["summary"].to_string().contains(cause),
        "not {cause}: {result}"
    );
    Ok(result)
}

fn rows(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the status of a step in the report of a drill, or `none` if there is no such step.
fn status_of<'a>(result: &'a Value, step: &str) -> &'a str {
    rows(&result["steps"])
        .find(|row| row["name"] == step)
        .and_then(|row| row["status"].as_str())
        .unwrap_or("none")
}

/// Returns the results of drills in the audit history, the newest first.
async fn recorded(cli: &Cli, drill: &str) -> Result<Vec<Value>> {
    let records = cli.json(&["audit", "list", "--action", &format!("drill {drill}")]).await?;
    Ok(rows(&records).map(|record| record["subject"].clone()).collect())
}

/// Returns the content of every file below a directory.
fn files(directory: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut all = BTreeMap::new();
    for entry in std::fs::read_dir(directory)? {
        match entry?.path() {
            path if path.is_dir() => all.extend(files(&path)?),
            path => drop(all.insert(path.clone(), std::fs::read(path)?)),
        }
    }
    Ok(all)
}

/// Fills a history file: each flush leaves an audit record.
async fn seal_history(cluster: &Cluster) -> Result<()> {
    let mut connection = Connection::open(cluster.redis(1)).await?;
    (0..HISTORY_RECORDS_PER_FILE).for_each(|_| connection.push(&[b"FLUSHDB"]));
    connection.flush().await?;
    for _ in 0..HISTORY_RECORDS_PER_FILE {
        ensure!(connection.next().await?.is_ok(), "a database was not flushed");
    }
    Ok(())
}
