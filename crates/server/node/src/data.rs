//! Opens the data directory of a node and recovers the replica in it: log, snapshots, state store and history
//! index.
//!
//! It runs once at start. Commands on a stopped node use the same log options. A directory that this user
//! cannot write ends the process with exit code 78. Without its state store or history index the node starts
//! all the same.

use std::fs::Permissions;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use consensus::{Options, Replica, Start};
use domain::NodeId;
use rustix::fs::Mode;
use rustix::process::umask;
use store::{Disk, FileIndex, RealDisk, SledState, StateStore, WalOptions};
use tls::Dialer;
use tokio::runtime::Handle;

use crate::Misconfigured;
use crate::config::Config;
use crate::host;

/// Creates the data directory, and locks it for this process.
pub(crate) fn open(config: &Config) -> Result<Arc<dyn Disk>> {
    let disk = create_and_lock(&config.node.data).map_err(|error| unwritable(config, error))?;
    if disk.copies_on_write() {
        tracing::warn!(
            "node.data is on a copy-on-write file system, where a full disk crashes this node; use ext4 or XFS"
        );
    }
    Ok(Arc::new(disk))
}

fn create_and_lock(data: &Path) -> Result<RealDisk> {
    // Only the node's user may read the log: it contains every lease with its token.
    let mut directory = std::fs::DirBuilder::new();
    directory.recursive(true).mode(0o700);
    directory.create(data).with_context(|| format!("node.data = {data:?} cannot be created"))?;

    // An operator may have made the directory, as for a mounted disk. The mask keeps each new file private,
    // also where this user cannot close the directory.
    umask(Mode::RWXG | Mode::RWXO);
    let mode = data.metadata()?.mode();
    if mode & 0o007 != 0 {
        let _ = std::fs::set_permissions(data, Permissions::from_mode(mode & !0o007));
    }

    Ok(RealDisk::open(data)?)
}

/// Recovers the replica. Call it on the runtime that Raft is to run on.
pub(crate) async fn recover(config: &Config, disk: Arc<dyn Disk>, dialer: Dialer) -> Result<Replica> {
    let started = async { anyhow::Ok(Replica::start(prepare_start(config, disk, dialer)?).await?) };
    let replica = started.await.map_err(|error| unwritable(config, error))?;

    if !config.access.first_admins.is_empty() && !replica.access().borrow().enforced {
        tracing::warn!(
            "permissions are not enforced: access.first_admins counts only for a new cluster; see `tenure user enforce`"
        );
    }
    Ok(replica)
}

/// Returns everything that the replica needs to start.
fn prepare_start(config: &Config, disk: Arc<dyn Disk>, dialer: Dialer) -> Result<Start> {
    let options = Options {
        timeouts: config.timeouts(),
        snapshot_entries: config.raft.snapshot_entries,
        snapshot_bytes: config.raft.snapshot_bytes.0,
        memory_limit_bytes: crate::memory_limit::of_node(config),
        version: env!("CARGO_PKG_VERSION").into(),
        newest_level: domain::FeatureLevel::NEWEST,
        pid: std::process::id(),
        first_users: config.first_users().map_err(anyhow::Error::msg)?,
        is_exposed: config.is_exposed(),
        leads_last: config.raft.leads_last,
    };
    Ok(Start {
        node: NodeId(config.node.id),
        contact: config.contact(),
        disk: disk.clone(),
        wal: log_options(config),
        state_store: state_store(&config.node.data.join("sled")),
        history_index: Some(Box::new(FileIndex::new(disk))),
        options,
        environment: host::environment(Handle::current(), dialer),
    })
}

/// Returns the options of the write-ahead log, with a clock that starts now.
pub fn log_options(config: &Config) -> WalOptions {
    let origin = std::time::Instant::now();
    WalOptions {
        segment_bytes: config.log.segment.0,
        retain_bytes: config.log.retain.0,
        reserve_bytes: config.log.reserve.0,
        now: Some(Arc::new(move || origin.elapsed())),
        ..WalOptions::default()
    }
}

/// Opens the state store. Without it the node starts too, only slower.
fn state_store(path: &Path) -> Option<Box<dyn StateStore>> {
    match SledState::open(path) {
        Ok(store) => Some(Box::new(store)),
        Err(error) => {
            tracing::error!(%error, path = %path.display(), "the state store cannot be opened: this start takes longer");
            None
        }
    }
}

/// Turns a lack of permission for the data directory into an error after which the supervisor does not
/// restart.
fn unwritable(config: &Config, error: anyhow::Error) -> anyhow::Error {
    let is_refusal = |cause: &std::io::Error| {
        use std::io::ErrorKind::{NotADirectory, PermissionDenied, ReadOnlyFilesystem};
        matches!(cause.kind(), NotADirectory | PermissionDenied | ReadOnlyFilesystem)
    };
    if !error.chain().filter_map(|cause| cause.downcast_ref()).any(is_refusal) {
        return error;
    }

    let data = &config.node.data;
    let user = rustix::process::geteuid().as_raw();
    let message = format!("node.data = {data:?} is not writable by user {user}: {error:#}");
    Misconfigured { message, next: config.data_advice() }.into()
}
