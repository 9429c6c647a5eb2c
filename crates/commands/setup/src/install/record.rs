//! The record of an installed folder, in `/etc/tenure/installed`: whose it is, and the hashes of its files.
//!
//! It distinguishes a hand edit from an older version, and shows a repeated run what an interrupted one left
//! undone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::Machine;
use crate::disk;
use crate::manifest::{Kind, Manifest};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub cluster: String,
    pub id: String,
    pub name: String,
    /// Whether files were being replaced, and the running units may not know it.
    pub is_unfinished: bool,
    /// The SHA-256 of each file. While unfinished, those of its old and its new text.
    pub files: BTreeMap<PathBuf, BTreeSet<String>>,
    /// Units that need a restart, with systemd's id of the invocation that has the old files.
    pub outdated: BTreeMap<String, String>,
    /// The SHA-256 of the earlier texts of each certificate and key. A folder that has one of them is an
    /// older copy.
    #[serde(default)]
    pub replaced: BTreeMap<PathBuf, BTreeSet<String>>,
}

impl Record {
    /// Returns the record's path. Folders that install the same files share one.
    pub(crate) fn path(manifest: &Manifest) -> PathBuf {
        let name = match manifest.kind {
            Kind::Node => "node".to_owned(),
            Kind::Operator | Kind::Backup => format!("backups-{}", manifest.cluster),
            Kind::Bot => format!("bot-{}", manifest.name),
        };
        format!("/etc/tenure/installed/{name}.toml").into()
    }

    pub(crate) fn read(manifest: &Manifest, machine: &Machine) -> Result<Option<Self>> {
        let path = machine.path(Self::path(manifest));
        let Some(text) = disk::read(&path)? else { return Ok(None) };
        toml::from_str(&text).with_context(|| format!("{} is damaged; remove it", path.display()))
    }

    pub(crate) fn to_text(&self) -> Result<String> {
        Ok(format!("# Written by `tenure setup install`. Do not edit it.\n{}", toml::to_string(self)?))
    }
}

pub(crate) fn hash(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}
