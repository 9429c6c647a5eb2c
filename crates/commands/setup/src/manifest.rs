//! The manifest of a sub-folder: what it is, and to which cluster it belongs. It holds no secret.
//!
//! It is the last file that a command writes, so a sub-folder without one is incomplete.

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::{disk, names};

pub const FILE: &str = "manifest.toml";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub kind: Kind,
    /// The cluster's name.
    pub cluster: String,
    /// Random identity of the set-up folder. It tells two clusters of one name apart, and outlives a restore.
    pub id: String,
    /// The name of the node or the bot; for the others that of their kind.
    pub name: String,
    /// The gRPC addresses of all nodes.
    pub endpoints: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Node,
    Operator,
    /// A machine that only pulls backups.
    Backup,
    Bot,
}

impl Manifest {
    /// Reads the manifest of a sub-folder, if it has one.
    pub fn read(directory: &Path) -> Result<Option<Self>> {
        let path = directory.join(FILE);
        let Some(text) = disk::read(&path)? else { return Ok(None) };
        let damaged = || format!("{} is damaged", path.display());
        let manifest: Self = toml::from_str(&text).with_context(damaged)?;

        // Both names become parts of paths.
        names::check("cluster", &manifest.cluster).with_context(damaged)?;
        names::check("name", &manifest.name).with_context(damaged)?;
        Ok(Some(manifest))
    }

    pub fn to_text(&self) -> String {
        let fields = toml::to_string(self).expect("a manifest has only strings");
        format!("# `tenure setup install` recognises this folder by this file. Do not edit it.\n{fields}")
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Node => "node",
            Self::Operator => "operator",
            Self::Backup => "backup",
            Self::Bot => "bot",
        })
    }
}
