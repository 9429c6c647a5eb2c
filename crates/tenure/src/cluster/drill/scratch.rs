//! The throw-away nodes of the restore drill, and their directory.
//!
//! Their files name no exchange and no API key, their environment is empty, and they listen on loopback. They
//! demand a login, also for a backup of an open cluster. They die with the drill, also after `kill -9`; the
//! next drill then removes their directory.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use cli_common::failure::{Exit, Failure};
use local_cluster::{Environment, Layout, Ports, Process, login};
use store::{Disk, RealDisk};
use tempfile::TempDir;
use tenure_client::{Client, ConnectOptions};
use tokio::time::sleep;

use super::limits::{ANSWER_WITHIN, NODE_BYTES, NODES, POLL_INTERVAL};
use super::steps::{failed, failure_of};
use crate::cluster::backup::size;

const PREFIX: &str = "tenure-drill-";

/// File that marks a directory as that of a drill. The drill locks the directory first, and until its end.
const MARK: &str = "throw-away";

/// Dropping it kills the nodes, then removes their data.
pub struct Scratch {
    nodes: Vec<Process>,
    /// Client of the nodes' ports, for the restore itself. It logs in as their first admin, and has no
    /// certificate and no token of the live cluster.
    pub ports: Client,
    /// Client of their admin sockets, which need no login.
    pub sockets: Client,
    /// The section `[access]` of their config files.
    access: toml::Table,
    layout: Layout,
    _directory: TempDir,
    _lock: File,
}

impl Scratch {
    /// Creates the directory in `parent`, which must be outside `backups`. Starts no node yet.
    pub fn create(parent: &Path, backups: &Path) -> Result<Self, Failure> {
        let wrong = |why: String| {
            let message = format!("the work directory {} {why}", parent.display());
            Failure::new(Exit::Usage, "USAGE", message, "pass another one as --work-dir")
        };
        let unusable = |error: std::io::Error| wrong(format!("cannot be used: {error}"));
        let parent = parent.canonicalize().map_err(unusable)?;
        if backups.canonicalize().is_ok_and(|backups| parent.starts_with(backups)) {
            return Err(wrong(
                "is within the directory of the backups, which a drill must not change".into(),
            ));
        }

        remove_abandoned(&parent);

        // Only this user may read it: it will hold the whole state of the live cluster.
        let mut builder = tempfile::Builder::new();
        let directory = builder.prefix(PREFIX).permissions(Permissions::from_mode(0o700)).tempdir_in(&parent);
        let directory = directory.map_err(unusable)?;
        let data = directory.path().to_owned();

        // Lock before marking: another drill removes a directory that is marked and not locked.
        let lock = File::open(&data).and_then(|lock| lock.lock().map(|()| lock)).map_err(unusable)?;
        File::create(data.join(MARK)).map_err(unusable)?;

        let sockets = login::sockets(NODES, &data);
        let sockets = sockets.ok_or_else(|| wrong("has too long a path for the sockets of nodes".into()))?;
        let ports = Ports::free(NODES).context("no free ports").map_err(failure_of)?.without_exchange();

        // The name must not be that of a user in the backup.
        let token = access::token::text_of(rand::random());
        let admin = format!("drill-{:08x}", rand::random::<u32>());
        let first_admins = toml::Table::from_iter([(admin, access::token::hex_hash_of(&token).into())]);

        Ok(Self {
            nodes: Vec::new(),
            access: toml::toml! { access.first_admins = first_admins },
            ports: Client::new(ports.endpoints(), ConnectOptions::default().with_token(&token)?)?,
            sockets: Client::new(sockets, ConnectOptions::default())?,
            layout: Layout { data, ports, environment: Environment::Cleared },
            _directory: directory,
            _lock: lock,
        })
    }

    /// Refuses the drill unless the disk has room for a backup of this size, and `keep_free` besides.
    pub fn require_space(&self, backup_bytes: u64, keep_free: u64) -> Result<(), Failure> {
        let data = &self.layout.data;
        let space = RealDisk::shared(data).space().map_err(|error| failure_of(error.into()))?;
        let needed = bytes_needed(backup_bytes);
        if space.available >= needed.saturating_add(keep_free) {
            return Ok(());
        }
        let message = format!(
            "{} has {} free; the throw-away nodes need {}, and {} must stay free; nothing was changed",
            data.parent().unwrap_or(data).display(),
            size(space.available),
            size(needed),
            size(keep_free),
        );
        Err(Failure::new(Exit::Refused, "DISK_LOW", message, "free some space, or pass another --work-dir"))
    }

    /// Starts the nodes, and waits until they answer. Must run on the main thread, with which they die.
    pub async fn start(&mut self) -> Result<()> {
        for id in self.layout.ports.ids() {
            // Three nodes on one busy machine would elect needlessly with the default timeouts.
            let mut node =
                self.layout.node(id, [toml::toml! { raft.profile = "robust" }, self.access.clone()])?;
            node.start()?;
            self.nodes.push(node);
        }

        let started = Instant::now();
        loop {
            let statuses = self.ports.statuses(Duration::ZERO).await;
            let Some(silent) = statuses.into_iter().find_map(|(_, status)| status.err()) else {
                return Ok(());
            };
            self.check_alive()?;
            if started.elapsed() > ANSWER_WITHIN {
                anyhow::bail!(
                    "a throw-away node does not answer after {ANSWER_WITHIN:?}: {}",
                    silent.message()
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a node exits.
    pub async fn exit(&mut self) -> Failure {
        loop {
            match self.check_alive() {
                Ok(()) => sleep(POLL_INTERVAL).await,
                Err(exit) => return exit,
            }
        }
    }

    /// Fails if a node has exited, with the end of its log: the file is about to be removed.
    fn check_alive(&mut self) -> Result<(), Failure> {
        for node in &mut self.nodes {
            if let Some(exit) = node.exited().map_err(failure_of)? {
                let log = fs::read_to_string(&node.log).unwrap_or_default();
                let lines = Vec::from_iter(log.lines());
                let end = lines[lines.len().saturating_sub(2)..].join(" ");
                let message = format!("throw-away {exit}, now removed, ended with: {end}");
                return Err(failed(message, "check the memory and the disk of this machine"));
            }
        }
        Ok(())
    }
}

/// Returns the disk space for all nodes. Each has the data twice: as files, and as its applied state and its
/// index.
fn bytes_needed(backup_bytes: u64) -> u64 {
    backup_bytes.saturating_mul(2).saturating_add(NODE_BYTES).saturating_mul(NODES.into())
}

/// Removes the directories of this user's drills that were killed. A failure only costs space, which is
/// checked later.
fn remove_abandoned(parent: &Path) {
    let user = rustix::process::geteuid().as_raw();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let path = entry.path();

        // The lock ends with its process, so a marked directory that can be locked has no running drill.
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == user)
            && path.join(MARK).exists()
            && File::open(&path).is_ok_and(|directory| directory.try_lock().is_ok())
        {
            let _ = fs::remove_dir_all(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_abandoned_directories_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let [abandoned, foreign] = ["old", "notes"].map(|name| parent.path().join(format!("{PREFIX}{name}")));
        fs::create_dir(&foreign).unwrap();
        let running = Scratch::create(parent.path(), &foreign).unwrap();
        fs::create_dir(&abandoned).unwrap();
        File::create(abandoned.join(MARK)).unwrap();
        remove_abandoned(parent.path());
        assert_eq!(
            [&abandoned, &foreign, &running.layout.data].map(|path| path.exists()),
            [false, true, true]
        );
    }
}
