//! Three nodes with TLS, a password and backups, and the failures that they must survive.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::authority::Authority;
use tests::cli::Cli;
use tests::node::{self, Node, NodeFile};
use tests::ports::Ports;
use tests::{suite, wait};

pub(super) const WITHIN: Duration = Duration::from_secs(40);

/// Command prefix that makes root obey the permissions of files.
const WITHOUT_PRIVILEGE: &str = "setpriv --bounding-set -dac_override,-dac_read_search";

pub(super) struct SecuredCluster {
    directory: PathBuf,
    pub(super) authority: Authority,
    pub(super) nodes: Vec<Node>,
    pub(super) cli: Cli,
    ports: Ports,
}

impl SecuredCluster {
    /// Starts and initialises the cluster. Its processes obey the permissions of files where `setpriv` works,
    /// so that a wrong mode has an effect under root too.
    pub(super) async fn init(directory: &Path) -> Result<Self> {
        let can_drop_privilege =
            Command::new("sh").args(["-c", &format!("{WITHOUT_PRIVILEGE} true")]).output()?.status.success();
        let binary = suite::wrapped_binary(
            directory,
            &format!("exec {}", if can_drop_privilege { WITHOUT_PRIVILEGE } else { "" }),
        )?;

        let ports = Ports::claim()?;
        let files = NodeFile::three(directory, ports.base);
        files.iter().try_for_each(|file| file.write().map(drop))?;
        let authority = Authority::create(directory.join("authority"), &files).await?;
        let cli = Cli::of_files(&files).with_binary(&binary).with_authority(&authority.certificate());
        let mut cluster = Self { directory: directory.into(), authority, nodes: Vec::new(), cli, ports };

        for mut file in files {
            let password = cluster.secrets(file.id).join("password");
            node::write_secret(&password, "a-long-password\n")?;
            file.settings +=
                &format!("[raft]\nsnapshot_entries = 20\n[redis]\npassword_file = {password:?}\n");
            file.settings += &cluster
                .authority
                .settings(file.id, "required")
                .replace("\nmode", "\napi = \"optional\"\nmode");
            file.write()?;
            cluster.nodes.push(NodeFile { binary: binary.clone(), keeps_file: true, ..file }.start().await?);
        }

        cluster.cli.init_open().await?;
        Ok(cluster)
    }

    /// Returns the directory with the certificates, the key and the password of a node.
    pub(super) fn secrets(&self, node: u64) -> PathBuf {
        self.authority.0.join(format!("node{node}"))
    }

    pub(super) fn backups(&self) -> PathBuf {
        self.directory.join("backups")
    }

    /// Acquires a lease at a node, and returns its token.
    pub(super) async fn write(&self, node: &NodeFile) -> Result<u64> {
        let cli = Cli::new(&[node.api()]).with_authority(&self.authority.certificate());
        let acquire = ["lease", "acquire", "desk", "--holder", "bot", "--ttl", "1h", "--take-over"];
        let what = format!("a write at node {}", node.id);
        wait::until(WITHIN, &what, || async { Ok(cli.json(&acquire).await?["token"].as_u64()) }).await
    }

    /// Kills each node in turn. The two others must take writes, also those that were restarted before.
    pub(super) async fn restart_each(&mut self) -> Result<()> {
        for _ in 0..3 {
            let killed = self.nodes.remove(0).kill().await?;
            for node in &self.nodes {
                self.write(&node.file).await?;
            }
            self.nodes.push(killed.start().await?);
            self.write(&self.nodes[2].file).await?;
        }
        Ok(())
    }

    /// Loses all nodes, and restores the last backup to new ones. Returns its serial. Then starts the old
    /// nodes again.
    pub(super) async fn restore(&mut self) -> Result<u64> {
        let mut old = Vec::new();
        for node in self.nodes.drain(..) {
            old.push(node.kill().await?);
        }

        let directory = tempfile::tempdir()?;
        let new = node::start_all(NodeFile::three(directory.path(), self.ports.base + 300)).await?;
        let cli = Cli::of_nodes(&new).with_binary(&old[0].binary);
        let backups = self.backups().display().to_string();
        let restored =
            cli.json(&["backup", "restore", &backups, "--reason", "all nodes lost", "--yes"]).await?;
        ensure!(restored["history_files_missing"] == 0, "{restored}");

        for node in new {
            node.kill().await?;
        }
        self.nodes = node::start_all(old).await?;
        restored["serial"].as_u64().context("a serial")
    }
}

/// Returns all files below a directory, sorted.
pub(super) fn files_in(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        files.extend(if path.is_dir() { files_in(&path)? } else { vec![path] });
    }
    files.sort();
    Ok(files)
}
