//! CA of a test, made by `tenure cert`: the certificates and TLS settings of its nodes, and clients that
//! trust it.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::cli::Cli;
use crate::node::NodeFile;

/// CA whose files are in this directory.
pub struct Authority(pub PathBuf);

impl Authority {
    /// Creates a CA that has issued a certificate for each node. The nodes' config files must exist.
    pub async fn create(directory: PathBuf, nodes: impl IntoIterator<Item = &NodeFile>) -> Result<Self> {
        let authority = Self(directory);
        authority.run("init", &[]).await?;
        for node in nodes {
            let file = node.path();
            authority.run("issue", &["--node", file.to_str().context("a path in UTF-8")?]).await?;
        }
        Ok(authority)
    }

    /// Runs `tenure cert COMMAND DIRECTORY ARGUMENTS…`, which needs no cluster.
    async fn run(&self, command: &str, arguments: &[&str]) -> Result<()> {
        let directory = self.0.to_str().context("a path in UTF-8")?;
        Cli::new(&[]).json(&[&["cert", command, directory], arguments].concat()).await?;
        Ok(())
    }

    /// Returns the path of its certificate.
    pub fn certificate(&self) -> PathBuf {
        self.0.join("authority.crt")
    }

    /// Returns a client that trusts the nodes and shows no certificate.
    pub fn client(&self) -> Result<tls::Client> {
        Ok(tls::Client::load(&self.certificate(), None)?)
    }

    /// Returns a client that is logged in by the certificate of a user.
    pub async fn client_of(&self, user: &str) -> Result<tls::Client> {
        self.run("issue", &["--user", user]).await?;
        let [certificate, key] = ["crt", "key"].map(|ending| self.0.join(format!("users/{user}.{ending}")));
        Ok(tls::Client::load(&self.certificate(), Some((&certificate, &key)))?)
    }

    /// Returns the section `[tls]` for the config file of a node.
    pub fn settings(&self, node: u64, mode: &str) -> String {
        let directory = self.0.join(format!("node{node}"));
        let [certificate, key, trusted] =
            ["node.crt", "node.key", "authority.crt"].map(|name| directory.join(name));
        format!(
            "[tls]\nmode = {mode:?}\ncertificate = {certificate:?}\nkey = {key:?}\nauthority = {trusted:?}\n"
        )
    }
}
