//! `tenure recover`: turns one stopped node into a new cluster, after a majority of the nodes was lost for
//! good.
//!
//! The operator may be wrong about the other nodes. So the command first tries to connect to each, and
//! refuses if one accepts, even with `--yes`.
//!
//! It runs on the machine of that node. No entry is written before the operator has confirmed. If the command
//! fails after that, the operator can run it again.

use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::hint::for_target;
use cli_common::output::{Format, Table};
use consensus::{Member, StoppedNode};
use domain::Audit;
use node::config::Config;
use node::host;
use serde::Serialize;
use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::time::timeout;

use super::stopped;
use crate::args::Why;
use crate::command::confirmed_at;

/// Timeout of a connection attempt to another member.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Serialize)]
struct Recovered {
    node: u64,
    cluster_id: String,
    /// Term and index of the node's last log entry.
    last_entry: String,
    /// Time of the last write to the log.
    last_written: String,
    /// Ids of the members that can never rejoin.
    lost: Vec<u64>,
}

pub fn run(file: &Path, why: Why, format: Format) -> Result<()> {
    let config = Config::load(file)?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let work = async |stopped| recover(&config, why, stopped).await;
    let recovered = runtime.block_on(stopped::at(&config, work))?;
    Ok(format.one(&recovered, |recovered| {
        let mut table = Table::default();
        let Recovered { node, cluster_id, .. } = recovered;
        table.row([format!("recovered: node {node} is now the only member of cluster {cluster_id}")]);
        table.row(["INCR counters can have gone back, unless an election names them"]);
        table.row([for_target("next: start it; with a desk, check `tenure reconcile report` and run `tenure order adopt`; then:")]);
        table.row([for_target("      tenure kill-switch release --reason TEXT")]);
        table.row([for_target("      add new nodes: tenure member add")]);
        table
    })?)
}

async fn recover(config: &Config, why: Why, stopped: StoppedNode) -> Result<Recovered> {
    let node = stopped.node();
    let last_written = last_written(&config.node.data)?;

    // If other members live, they and the recovered node could be two clusters that grant the same leases.
    let others: Vec<Member> = stopped.members().into_iter().filter(|member| member.id != node).collect();
    for member in &others {
        if let Some(address) = answering(member).await {
            return Err(alive(member, &address).into());
        }
    }

    let (term, index) = stopped.last();
    let last_entry = format!("{term}-{index}");
    let question = format!(
        "The log of node {node} ends at entry {last_entry}, written {last_written}. Later entries of other nodes are lost, \
         and those nodes can never rejoin. Recover node {node} alone?"
    );
    let reason = confirmed_at(&stopped::describe_cluster(config), why, &question)?;

    let audit = Audit {
        wall_ms: host::wall_ms(),
        actor: reason.actor,
        action: "recover".into(),
        subject: format!("node {node}"),
        reason: reason.text,
    };
    let cluster_id = stopped.recover(config.contact(), audit).await?;
    let cluster_id = format!("{:032x}", u128::from_be_bytes(cluster_id));
    let lost = others.iter().map(|member| member.id.0).collect();
    Ok(Recovered { node: node.0, cluster_id, last_entry, last_written, lost })
}

/// Returns the address at which a member accepts connections, if it does.
async fn answering(member: &Member) -> Option<String> {
    for address in [&member.peer, &member.api] {
        if let Ok(Ok(_)) = timeout(CALL_TIMEOUT, TcpStream::connect(address)).await {
            return Some(address.clone());
        }
    }
    None
}

fn alive(member: &Member, address: &str) -> Failure {
    let Member { id, name, .. } = member;
    Failure::new(
        Exit::Conflict,
        "NODE_ALIVE",
        format!("node {id} ({name}) is alive at {address}; nothing was changed"),
        "start this node: a majority needs no recovery; if the other node was recovered, add this one as a new member: tenure member add",
    )
}

/// Returns the time at which a file of the write-ahead log was last changed, in RFC 3339.
fn last_written(data: &Path) -> Result<String> {
    let mut latest = SystemTime::UNIX_EPOCH;
    for file in std::fs::read_dir(data.join("wal"))? {
        latest = latest.max(file?.metadata()?.modified()?);
    }
    Ok(humantime::format_rfc3339_seconds(latest).to_string())
}
