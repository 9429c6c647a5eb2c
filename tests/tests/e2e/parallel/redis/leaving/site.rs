//! The machines of a move: a Redis master with a replica, three nodes of Tenure, and the bots.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::manual::{Machines, SHOWN_WITHIN};
use tests::redis_server::RedisServer;
use tests::{resp, suite, wait};
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

use super::journal::Journal;

/// TTL of the bots' lock.
pub(super) const TTL: Duration = Duration::from_millis(800);

/// The counter of the election before the test: above the tokens of a new cluster.
const ELECTIONS_BEFORE: &str = "5000000";

/// Programs of other projects.
pub(super) struct Tools {
    pub redis_cli: PathBuf,
    python: PathBuf,
}

impl Tools {
    pub(super) fn find() -> Option<Self> {
        let redis_cli = suite::tool("TENURE_REDIS_CLI")?.into();
        let python = suite::tool("TENURE_PYTHON")?.into();
        Some(Self { redis_cli, python })
    }
}

/// Source of the tokens of a bot on Tenure. On Redis it is always the counter.
#[derive(Clone, Copy)]
pub(super) enum Fencing {
    Counter,
    TenureTokens { offset: u64 },
}

pub(super) struct Site {
    pub tools: Tools,
    pub journal: Journal,
    pub fencing: Fencing,
    /// The bots that run, by machine and unit.
    bots: BTreeMap<(String, String), Child>,
    /// The servers with their ports. The master is first.
    redis: [(RedisServer, u16); 2],
    pub tenure: Machines,
}

impl Site {
    /// Starts all servers, without creating the cluster of Tenure. The bot on the machine `active` leads, and
    /// `standby` waits.
    pub(super) async fn start(tools: Tools, fencing: Fencing) -> Result<Self> {
        let tenure = Machines::start(false).await?;
        let start_redis = async |port| {
            let options = ["--repl-diskless-sync-delay", "0"];
            anyhow::Ok((RedisServer::start_at(&tools.redis_cli, port, &options).await?, port))
        };
        let redis = [start_redis(tenure.ports.base).await?, start_redis(tenure.ports.base + 1).await?];

        let mut site =
            Self { tools, journal: Journal::create()?, fencing, bots: BTreeMap::new(), redis, tenure };
        resp::ask(site.redis_ports()[0], &["SET", "fence", ELECTIONS_BEFORE]).await?;
        site.replicate().await?;

        site.start_bot("active", "bot@redis").await?;
        site.leader_on("bot@redis", 0).await?;
        site.start_bot("standby", "bot@redis").await?;
        Ok(site)
    }

    /// Returns the ports of the master and of the replica.
    pub(super) fn redis_ports(&self) -> [u16; 2] {
        [self.redis[0].1, self.redis[1].1]
    }

    pub(super) fn tenure_ports(&self) -> [u16; 3] {
        [179, 279, 379].map(|offset| self.tenure.ports.base + offset)
    }

    /// Starts a bot, unless it runs, and waits until it contends.
    pub(super) async fn start_bot(&mut self, machine: &str, unit: &str) -> Result<()> {
        let name = (machine.to_owned(), unit.to_owned());
        if self.bots.contains_key(&name) {
            return Ok(());
        }

        let is_on_redis = unit == "bot@redis";
        let ports = if is_on_redis { self.redis_ports().to_vec() } else { self.tenure_ports().to_vec() };
        let ports: Vec<_> = ports.iter().map(u16::to_string).collect();
        let fencing = match self.fencing {
            Fencing::TenureTokens { offset } if !is_on_redis => offset.to_string(),
            _ => "incr".to_owned(),
        };

        let mut command = Command::new(&self.tools.python);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/python/moving_bot.py"));
        command.args([format!("{unit}-{machine}"), ports.join(","), TTL.as_millis().to_string(), fencing]);
        command.arg(self.journal.path()).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut bot = command.spawn()?;
        let output = bot.stdout.as_mut().context("the output is piped")?;
        output.read_u8().await.context("the bot ended before it was ready")?;
        self.bots.insert(name, bot);
        Ok(())
    }

    /// Kills a bot, if it runs. It does not release its lock.
    pub(super) async fn kill_bot(&mut self, machine: &str, unit: &str) -> Result<()> {
        if let Some(mut bot) = self.bots.remove(&(machine.to_owned(), unit.to_owned())) {
            ensure!(bot.try_wait()?.is_none(), "{unit} on {machine} has ended by itself");
            bot.kill().await?;
        }
        Ok(())
    }

    /// Kills the bot that led last, if it still runs, and starts it again as its supervisor would.
    pub(super) async fn crash_leader(&mut self) -> Result<()> {
        let last = self.journal.terms()?.pop().context("no bot has led")?;
        let is_leader =
            |(machine, unit): &&(String, String)| last.owner.starts_with(&format!("{unit}-{machine}"));
        let Some((machine, unit)) = self.bots.keys().find(is_leader).cloned() else { return Ok(()) };
        self.kill_bot(&machine, &unit).await?;
        self.start_bot(&machine, &unit).await
    }

    /// Waits until a bot of this unit has begun a term, after the first `terms_before` terms.
    pub(super) async fn leader_on(&self, unit: &str, terms_before: usize) -> Result<()> {
        wait::until(SHOWN_WITHIN, &format!("a leader of the unit {unit}"), || async {
            let terms = self.journal.terms()?;
            Ok(terms.iter().skip(terms_before).any(|term| term.owner.starts_with(unit)).then_some(()))
        })
        .await
    }

    /// Kills both Redis servers, and makes the former replica the master. Both have lost what they had not
    /// saved.
    pub(super) async fn crash_redis(&mut self) -> Result<()> {
        // The replica first: it would copy the data of a master that has restarted.
        self.redis.reverse();
        for (server, _) in &mut self.redis {
            server.crash().await?;
        }
        self.replicate().await
    }

    async fn replicate(&self) -> Result<()> {
        let [master, replica] = self.redis_ports();
        wait::until(SHOWN_WITHIN, "the replica", || async {
            resp::ask(replica, &["REPLICAOF", "127.0.0.1", &master.to_string()]).await?;
            let info = resp::ask(replica, &["INFO", "replication"]).await?;
            Ok(info.text()?.contains("master_link_status:up").then_some(()))
        })
        .await
    }
}
