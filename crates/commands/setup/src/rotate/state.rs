//! `secrets/rotation.toml`: the progress of a rotation, and the tokens that rotations have replaced. It has
//! secrets until the rotation is finished.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Result, anyhow};
use serde::{Deserialize, Serialize};
use wire::v1;

use crate::folder::{Folder, SECRETS};

const FILE: &str = "rotation.toml";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    /// Whether the folder has a new CA that a running bot may not know yet. A rotation restarts every bot, so
    /// its end settles that too.
    pub has_new_authority: bool,
    /// The new token of each user. It is empty between rotations.
    pub new: BTreeMap<String, String>,
    /// It is never emptied: an older backup still has these tokens.
    pub replaced: BTreeSet<Replaced>,
}

/// A token to revoke. Another cluster from the same folder can use its id again, but not at the same time.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Replaced {
    id: u64,
    issued_ms: i64,
}

impl State {
    pub(crate) fn read(folder: &Folder) -> Result<Self> {
        let file = Path::new(SECRETS).join(FILE);
        let text = folder.read(&file)?.unwrap_or_default();

        // The parser's error would quote a token.
        toml::from_str(&text).map_err(|_| anyhow!("{} is damaged; remove it", folder.path(&file).display()))
    }

    pub(crate) fn write(&self, folder: &Folder) -> Result<()> {
        let text = format!("# Written by `tenure setup rotate`. Do not edit it.\n{}", toml::to_string(self)?);
        folder.write(Path::new(SECRETS).join(FILE), &text)
    }
}

impl Replaced {
    pub(super) fn of(token: &v1::AccessToken) -> Self {
        Self { id: token.id, issued_ms: token.issued_ms }
    }

    pub(super) fn label(&self) -> String {
        access::token::label(self.id, self.issued_ms)
    }
}
