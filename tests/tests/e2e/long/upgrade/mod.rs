//! Rolling upgrade as an operator does it: `cargo xtask upgrade`. Nodes of the last release are replaced one
//! by one, then rolled back, then upgraded again, and the feature level is raised. Then TLS is switched on
//! and permissions are enforced.
//!
//! The cluster trades on a gateway account all the while, and writes many kinds of entries under leaders of
//! both builds.

mod accounts;
mod changes;
mod clients;
mod controls;
mod elections;
mod load;
mod manual;
mod order_options;
mod port;
mod protection;
mod refusals;
mod securing;
mod setup;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::cli::{Cli, Status};
use tests::desk::{Desk, Setup};
use tests::gateway::ACCOUNT;
use tests::node::{Node, NodeFile};
use tests::resp::Connection;
use tests::trader::RESTING;
use tests::{figures, grpc, suite, trading, wait};
use wire::v1::StatusRequest;

use self::accounts::{GatewayAccounts, STUCK, VENUE};
use self::changes::Round;
use self::load::Load;

/// Small files, and frequent snapshots. A flush leaves an audit record. Elections are slow, so that the
/// chosen node keeps the lead on a busy machine.
const SETTINGS: &str = "[redis]\nallow_flush = true\n[raft]\nprofile = \"wan\"\nround_trip = \"100ms\"\nsnapshot_entries = 500\n\
     [log]\nsegment = \"4MiB\"\nretain = \"8MiB\"\nreserve = \"64MiB\"\n";

/// Time for a change to be seen everywhere: checkpoints are ten seconds apart.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);

/// Largest lag, in entries, of a follower that has caught up.
const LAG_MAX: u64 = 200;

/// Size of the writes that fill the log.
const FILLER_BYTES: usize = 60_000;

/// Number of audit records that seal a history file, and some more.
const AUDITS: usize = 4_100;

/// Commands of the released build that scripts run, and that must go on working against newer nodes.
const RELEASED_COMMANDS: [&[&str]; 17] = [
    &["status"],
    &["history"],
    &["member", "list"],
    &["lease", "list"],
    &["desk", "show"],
    &["order", "list", "--limit", "5"],
    &["kill-switch", "show"],
    &["mode", "show"],
    &["breaker", "list"],
    &["reconcile", "status"],
    &["reconcile", "findings"],
    &["reconcile", "report"],
    &["position", "list"],
    &["balance", "list"],
    &["audit", "list"],
    &["upgrade", "status"],
    &["lease", "acquire", "released", "--holder", "a", "--ttl", "1s"],
];

/// First number of the second load's names. The first load does not get that far.
const SECOND_LOAD: u64 = 1_000_000;

/// Symbols of the exchange: two for the desk, and one more for each round of changes.
const SYMBOLS: usize = 6;

/// Version of the last release, and its newest feature level.
const RELEASED_VERSION: &str = "0.6.0";
const RELEASED_LEVEL: u32 = 8;

/// Whether finishing the upgrade raises the feature level. Otherwise the way back stays open.
const RAISES_LEVEL: bool = wire::FORMAT_VERSION > RELEASED_LEVEL;

/// Word in the error of an old build that opens data of a newer one.
const REFUSES: &str = "newer";

/// The three nodes of the upgrade, with their load.
struct Group {
    desk: Desk,
    cli: Cli,
    load: Load,
    accounts: GatewayAccounts,
    /// Settings of every node.
    settings: String,
    /// Rounds of changes so far.
    rounds: usize,
    released: PathBuf,
}

#[test]
#[ignore = "heavy; see `cargo xtask --help`"]
fn nodes_upgrade_one_by_one_under_load() {
    suite::long("TENURE_RELEASED", |released| async move {
        let mut group = Group::start_released(released.into()).await?;
        let present = suite::binary();

        // One node of the new build works with two old ones, as follower and as leader.
        group.replace(1, &present).await?;
        for (round, leader) in [1, 2].into_iter().enumerate() {
            group.lead(leader).await?;
            let port = group.desk.nodes[0].file.first_port;
            refusals::refuse_everything(&group.cli, port, group.accounts.token, round).await?;
            group.wait_equal_digests().await.context("after refusals")?;
            group.apply_changes(1).await?;
        }
        order_options::authorize_all(&group.desk.nodes[0], group.accounts.token).await?;

        // The feature level cannot rise while a member runs the old build.
        if RAISES_LEVEL {
            let refused =
                group.cli.run_json(&["upgrade", "finish", "--reason", "too early", "--yes"]).await?;
            let why = refused.expect(6, "REFUSED")?.stderr;
            ensure!(why.contains("node 2") && why.contains(&format!("runs {RELEASED_VERSION}")), "{why}");
        }
        let diagnosis = tests::http::get(group.desk.nodes[0].file.http_port(), "/api/v1/cluster").await?.body;
        ensure!(
            diagnosis.contains("versions_differ") && !diagnosis.contains("node_unreachable"),
            "{diagnosis}"
        );

        // The old leader sends its snapshot and its history to a new node.
        group.replace_far_behind(3, 2, &present).await?;
        group.wait_equal_digests().await?;
        group.replace(2, &present).await?;
        group.wait_equal_digests().await?;
        group.run_released_commands().await?;

        // Rollback, as after a problem with the new version.
        let released = group.released.clone();
        group.replace(3, &released).await?;
        group.lead(3).await?;
        group.apply_changes(3).await?;
        group.lead(1).await?;
        group.replace(2, &released).await?;
        group.replace(1, &released).await?;
        group.wait_equal_digests().await?;

        // The second upgrade is finished.
        for node in 1..=3 {
            group.replace(node, &present).await?;
        }
        let status = group.wait_equal_digests().await?;
        let asks_to_finish = status.problems.iter().any(|problem| problem["next"] == "tenure upgrade finish");
        ensure!(asks_to_finish == RAISES_LEVEL, "{status:?}");
        refusals::remove_problems(group.desk.nodes[0].file.first_port).await?;
        let finished = group.cli.json(&["upgrade", "finish", "--reason", "all is well", "--yes"]).await?;
        ensure!(finished == json!({ "level": wire::FORMAT_VERSION }), "{finished}");
        group.apply_changes(1).await?;
        group.accounts.settle_problems(group.rounds).await?;
        group.run_released_commands().await?;
        let gateway = group.accounts.judge().await?;

        if !RAISES_LEVEL {
            group.replace(1, &released).await?;
            group.wait_equal_digests().await.context("back after the upgrade")?;
            group.replace(1, &present).await?;
        }
        let upgraded = group.load.finish().await?;
        if RAISES_LEVEL {
            group.refuse_old_release().await?;
        }

        group.load = Load::start(ports_of(&group.desk.nodes), group.accounts.token, SECOND_LOAD);
        let directory = group.desk.directory.clone();
        group.secure(&directory).await?;
        let secured = group.load.finish().await?;
        figures::record("upgrade", &json!({ "upgraded": upgraded, "secured": secured, "gateway": gateway }))
    });
}

impl Group {
    /// Starts three nodes of the last release under load.
    async fn start_released(released: PathBuf) -> Result<Self> {
        let setup = Setup {
            venue: VENUE,
            accounts: vec![ACCOUNT.into(), STUCK.into()],
            exchange_flags: vec![format!("--symbols={SYMBOLS}")],
            program: released.clone(),
            settings: SETTINGS.into(),
            lease: "manual",
            ..trading::setup()
        };
        let desk = Desk::start(setup).await?;

        // The trader has the lease `manual`. The load authorises direct orders under a second one.
        let token = desk.acquire("desk").await?;
        let accounts = GatewayAccounts::open(&desk, token).await?;
        let load = Load::start(ports_of(&desk.nodes), token, 0);

        let settings = desk.nodes[0].file.settings.clone();
        Ok(Self { cli: desk.cli(), desk, load, accounts, settings, rounds: 0, released })
    }

    /// Causes many kinds of entries through a node, and compares the digests.
    async fn apply_changes(&mut self, through: usize) -> Result<()> {
        self.rounds += 1;
        self.accounts.turn_to(&self.desk.nodes[through - 1].file);
        let before = self.cli.json(&["status"]).await?;
        let leader =
            self.desk.nodes.iter().find(|node| before["leader"] == node.file.id).context("a leader")?;
        let what = format!("changes at level {} under {}", before["level"], leader.file.binary.display());
        eprintln!("{what}");
        let round = Round { accounts: &self.accounts, number: self.rounds };
        round.run().await.context(what)?;
        let after = self.wait_equal_digests().await?;
        ensure!(after.leader == Some(leader.file.id), "another node has taken the lead: {after:?}");
        Ok(())
    }

    /// Stops a node as an operator does, and starts another build on its data. An order is filled while it is
    /// down.
    async fn replace(&mut self, id: u64, binary: &Path) -> Result<()> {
        let order = self.accounts.trader.place(RESTING, "OPEN").await?;
        let file = self.stop(id).await?;
        self.accounts.turn_to(&self.desk.nodes[0].file);
        self.accounts.trader.fill(order, 2, "0.0005").await?;
        self.start(file, binary).await?;
        self.accounts.trader.wait_status(order, "FILLED").await.map(drop)
    }

    /// Replaces a node that stood still until the leader had purged its log and sealed more history. The new
    /// build then needs the leader's snapshot and its history files.
    async fn replace_far_behind(&mut self, id: u64, leader: u64, binary: &Path) -> Result<()> {
        let file = self.stop(id).await?;
        let leader = self.desk.nodes.iter().find(|node| node.file.id == leader).context("the leader runs")?;
        let leader = leader.file.clone();
        let mut redis = Connection::open(leader.redis_port()).await?;
        redis.ask(&["SELECT", "5"]).await?;
        for _ in 0..AUDITS {
            ensure!(redis.ask(&["FLUSHDB"]).await?.is_ok(), "a flush was refused");
        }
        purge(&leader).await?;
        let data = file.data.clone();
        self.start(file, binary).await?;
        wait::until(SETTLED_WITHIN, "the leader's history files", || async {
            let (expected, fetched) = (history(&leader.data)?, history(&data)?);
            Ok((!expected.is_empty() && expected == fetched).then_some(()))
        })
        .await
    }

    /// Runs the released command line against the present nodes: a client that was built from the released
    /// protobuf files.
    async fn run_released_commands(&self) -> Result<()> {
        let released = self.cli.clone().with_binary(&self.released);
        for command in RELEASED_COMMANDS {
            released.json(command).await.context("a command of the released build")?;
        }
        Ok(())
    }

    /// Stops a node with SIGTERM, and lets the requests of the load to it fail.
    async fn stop(&mut self, id: u64) -> Result<NodeFile> {
        self.load.restarts(id);
        let node = self
            .desk
            .nodes
            .remove(self.desk.nodes.iter().position(|node| node.file.id == id).context("it runs")?);
        node.stop().await.with_context(|| format!("node {id}"))
    }

    /// Starts a build on the data of a stopped node, and waits until it has caught up.
    async fn start(&mut self, file: NodeFile, binary: &Path) -> Result<()> {
        let id = file.id;
        self.desk.nodes.push(NodeFile { binary: binary.to_owned(), ..file }.launch()?);
        self.desk.nodes.sort_by_key(|node| node.file.id);
        wait::until(SETTLED_WITHIN, "a node that has caught up", || async {
            let status = self.cli.status().await?;
            let caught_up = |node: &tests::cli::NodeStatus| node.lag.is_some_and(|lag| lag <= LAG_MAX);
            Ok((status.active.is_some() && status.nodes.iter().all(caught_up)).then_some(()))
        })
        .await?;
        self.load.restarts(0);
        self.load.check().with_context(|| format!("while node {id} was replaced by {}", binary.display()))
    }

    /// Transfers leadership to a node and waits until all nodes agree under it.
    async fn lead(&self, id: u64) -> Result<()> {
        let to = id.to_string();
        self.cli.json(&["leader", "transfer", "--to", &to, "--yes", "--reason", "test"]).await?;
        let status = self.wait_equal_digests().await?;
        ensure!(status.leader == Some(id), "node {id} does not lead: {status:?}");
        Ok(())
    }

    /// Waits until all nodes have the same digest at a new checkpoint, and checks the load.
    async fn wait_equal_digests(&self) -> Result<Status> {
        let status = equal_digests(&self.cli).await?;
        self.load.check()?;
        Ok(status)
    }

    /// Checks that the old release refuses the data of the raised level, and that the data stays intact.
    async fn refuse_old_release(&mut self) -> Result<()> {
        for purged in [false, true] {
            if purged {
                purge(&self.desk.nodes[0].file).await?;
            }
            for unused in [None, Some("sled")] {
                let file = self.stop(1).await?;
                if let Some(unused) = unused {
                    std::fs::remove_dir_all(file.data.join(unused))?;
                }
                let log = NodeFile { binary: self.released.clone(), ..file.clone() }.refused().await?;
                ensure!(log.contains(REFUSES), "purged {purged}, without {unused:?}: {log}");
                self.start(file, &suite::binary())
                    .await
                    .context("the present build must still open the data")?;
            }
        }
        Ok(())
    }
}

/// Waits until all nodes have the same digest at a new checkpoint.
async fn equal_digests(cli: &Cli) -> Result<Status> {
    let index = |status: &Status| status.nodes.iter().filter_map(|node| node.digest_index).max();
    let before = index(&cli.status().await?);
    wait::until(SETTLED_WITHIN, "equal digests of a new checkpoint", || async {
        let status = cli.status().await?;
        let mut digests: Vec<_> =
            status.nodes.iter().map(|node| (node.digest_index, node.digest.clone())).collect();
        digests.dedup();
        let out_of_service = status.nodes.iter().any(|node| node.out_of_service == Some(true));
        ensure!(!out_of_service, "a node is out of service: {status:?}");
        Ok((index(&status) > before && digests.len() == 1 && status.active.is_some()).then_some(status))
    })
    .await
}

/// Returns the gRPC and the Redis port of each node.
fn ports_of(nodes: &[Node]) -> Vec<[u16; 2]> {
    nodes.iter().map(|node| [node.file.first_port, node.file.redis_port()]).collect()
}

/// Returns the sealed history files of a data directory, with their content.
fn history(data: &Path) -> Result<BTreeMap<std::ffi::OsString, Vec<u8>>> {
    let files = std::fs::read_dir(data.join("history"))?.map(|entry| {
        let entry = entry?;
        Ok((entry.file_name(), std::fs::read(entry.path())?))
    });
    files.collect()
}

/// Writes until the node's log has purged all present entries. After that only a snapshot has the feature
/// level.
async fn purge(file: &NodeFile) -> Result<()> {
    let status = || async {
        let status = grpc::cluster(file.first_port)?.status(StatusRequest { quorum_wait_ms: 0 }).await?;
        status.into_inner().node.context("a status has a node")
    };
    let last = status().await?.last_log;
    let (mut redis, filler) = (Connection::open(file.redis_port()).await?, "x".repeat(FILLER_BYTES));
    let began = Instant::now();
    while status().await?.purged_index <= last {
        ensure!(redis.ask(&["SET", "filler", &filler]).await?.is_ok(), "a write was refused");
        ensure!(began.elapsed() < SETTLED_WITHIN, "the log is not purged");
    }
    Ok(())
}
