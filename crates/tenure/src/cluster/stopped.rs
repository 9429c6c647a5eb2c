//! Changes to the data directory of a stopped node, given its configuration file.
//!
//! The store is locked meanwhile, so a running node is never changed. For a running node the command fails,
//! and also if the directory belongs to another node.

use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use consensus::{Member, StoppedNode};
use domain::NodeId;
use node::config::Config;
use node::host;
use store::RealDisk;
use tokio::runtime::Handle;
use wire::v1;

/// A file that exists in the data directory of every member.
const IDENTITY: &str = "IDENTITY";

/// Opens a stopped node and runs `work` on it. Afterwards all files belong to their old owner again: root may
/// run this, and the node must still be able to open them.
pub async fn at<T>(config: &Config, work: impl AsyncFnOnce(StoppedNode) -> Result<T>) -> Result<T> {
    let data = &config.node.data;
    ensure!(data.join(IDENTITY).exists(), "node.data = {data:?} holds no data of a cluster member");
    let owner = std::fs::metadata(data).with_context(|| format!("node.data = {data:?}"))?;

    // The block catches every early return, so that the owner is restored after a failure too.
    let open_and_work = async {
        let disk = Arc::new(RealDisk::open(data)?);
        let stopped = StoppedNode::open(
            disk,
            node::log_options(config),
            host::environment(Handle::current(), tls::Dialer::plain()),
        )?;
        let found = stopped.node();
        let configured = config.node.id;
        ensure!(
            found == NodeId(configured),
            "node.data belongs to node {found}, but node.id is {configured}"
        );
        work(stopped).await
    };
    let result = open_and_work.await;
    keep_owner(data, (owner.uid(), owner.gid()))?;
    result
}

/// Stores the new address of a member in the data directory of a stopped node, with that node's own
/// addresses. Returns that node's id.
pub async fn move_member(file: &Path, new: v1::Member) -> Result<u64> {
    let config = Config::load(file)?;
    let store_address = async |stopped: StoppedNode| {
        let known = stopped.members().into_iter().find(|member| member.id.0 == new.id);
        let known = known.ok_or_else(|| anyhow!("node {} is not a member", new.id))?;
        let v1::Member { id, name, api, peer, redis, sentinel, http, voter } = new;
        let new = Member { id: NodeId(id), name, api, peer, redis, sentinel, http, voter };
        // `with` keeps each known value that `new` leaves empty.
        stopped.move_member(&known.with(new))?;

        // This node writes the stored addresses to the log if it leads first, so its own must be among them.
        if id != config.node.id {
            stopped.move_member(&config.contact().member(stopped.node(), true))?;
        }
        Ok(stopped.node().0)
    };
    at(&config, store_address).await
}

/// Stores the current addresses of all nodes at each node of a stopped cluster, given their configuration
/// files. Skips nodes that were never in a cluster.
pub async fn move_group(files: &[PathBuf]) -> Result<()> {
    let configs = files.iter().map(|file| Config::load(file)).collect::<Result<Vec<_>, _>>()?;
    for config in configs.iter().filter(|config| config.node.data.join(IDENTITY).exists()) {
        let store_addresses = async |stopped: StoppedNode| {
            for other in &configs {
                // Only the addresses are stored, so the `true` for a voter has no effect.
                stopped.move_member(&other.contact().member(NodeId(other.node.id), true))?;
            }
            Ok(())
        };
        at(config, store_addresses).await?;
    }
    Ok(())
}

/// Gives `path` and everything below it to `owner`, a user id and a group id.
fn keep_owner(path: &Path, owner: (u32, u32)) -> Result<()> {
    let found = std::fs::symlink_metadata(path)?;
    if (found.uid(), found.gid()) != owner {
        chown(path, Some(owner.0), Some(owner.1)).with_context(|| format!("the owner of {path:?}"))?;
    }
    if found.is_dir() {
        for entry in std::fs::read_dir(path)? {
            keep_owner(&entry?.path(), owner)?;
        }
    }
    Ok(())
}

/// Describes the cluster of a node for a confirmation, by its config file and its data directory.
pub fn describe_cluster(config: &Config) -> String {
    let node = format!("that of {} at {}", config.name(), config.contact().api);
    match store::Identity::read(&RealDisk::shared(&config.node.data)) {
        Ok(Some(identity)) => format!("{node}, id {}", backup::ClusterId(identity.cluster_id)),
        Ok(None) | Err(_) => node,
    }
}
