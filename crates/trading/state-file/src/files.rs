//! All state files of a lease before its bot starts: whether this machine could start it, and the start
//! itself.
//!
//! A local file is never overwritten, only set aside.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tenure_client::{Client, v1};

use crate::Error;
use crate::choice::{Choice, Doubt, Facts, choose};
use crate::limits::FILES_BYTES_MAX;
use crate::local::{LocalFile, Marker};
use crate::rounds::Tracked;
use crate::source::Source;
use crate::stored::Stored;
use crate::version::{HEADS, Head, head_key};

/// The files that follow a lease on this machine.
#[derive(Clone, Debug)]
pub struct StateFiles {
    pub(crate) lease: String,
    files: Vec<LocalFile>,
}

impl StateFiles {
    /// Returns the files at these paths. Fails if two have the same name, because the cluster knows a file by
    /// its name alone.
    pub fn new(lease: &str, paths: &[PathBuf]) -> Result<Self, Error> {
        let files = paths.iter().map(|path| LocalFile::new(path)).collect::<Result<Vec<_>, _>>()?;

        let mut names = BTreeSet::new();
        if let Some(file) = files.iter().find(|file| !names.insert(&file.name)) {
            return Err(Error::Usage(format!(
                "two state files have the name {}; each needs its own",
                file.name
            )));
        }
        Ok(Self { lease: lease.to_owned(), files })
    }

    /// Checks that this machine could put the right files in place: no operator must decide, the disk has
    /// room, and the files together are within their limit. It changes no state file, and downloads no
    /// contents. It records the cluster's versions in the markers.
    pub async fn check(&self, client: &Client) -> Result<(), Error> {
        let heads = self.read_heads(client).await?;
        let mut bytes = 0;

        for file in &self.files {
            let head = head_in(&heads, file)?;
            let choice = self.choice(file, head.as_ref(), &heads)?;
            if let Some(head) = &head {
                self.note_version(file, head)?;
            }

            // The cluster's version needs room on the disk. Any other choice needs only room for the marker.
            match head.filter(|_| choice == Choice::Cluster) {
                Some(head) => {
                    file.check_room(head.length)?;
                    bytes += head.length;
                }
                None => {
                    file.check_room(0)?;
                    bytes += file.length()?.unwrap_or_default();
                }
            }

            if bytes > FILES_BYTES_MAX {
                return Err(Error::TooLarge { path: file.path.clone(), bytes });
            }
        }
        Ok(())
    }

    /// Returns whether a bot on this machine has run on the file at this path under the lease.
    pub fn has_run_on(&self, path: &Path) -> bool {
        let marker = LocalFile::new(path).ok().and_then(|file| file.marker(&self.lease));
        marker.is_some_and(|marker| !marker.lineage.is_empty())
    }

    /// Records an operator's decision for each file. The contents that were not chosen are kept aside. No bot
    /// may run on the files.
    pub async fn choose(&self, client: &Client, choice: Choice) -> Result<(), Error> {
        for file in &self.files {
            let stored = Stored::download(client, &self.lease, &file.name).await?;
            let has_file = file.length()?.is_some();

            // With the lineage and the token of the cluster's version, the next start takes the local file if
            // there is one, and else that version.
            let (lineage, token) = match &stored.head {
                Some(head) => (head.lineage.clone(), head.token),
                None => (new_lineage(), 0),
            };

            let refusal = match (choice, has_file, &stored.head) {
                (Choice::Local, false, _) => Some("it does not exist"),
                (Choice::Cluster, _, None) => Some("the cluster has no version of it"),
                (Choice::Empty, _, Some(_)) => {
                    Some("the cluster has a version of it; delete the lease's state first")
                }
                _ => None,
            };
            if let Some(why) = refusal {
                return Err(Error::Usage(format!("{}: {why}", file.path.display())));
            }

            match (choice, stored.contents()) {
                (Choice::Local, Ok(contents)) => {
                    let aside = file.keep_aside(contents)?;
                    tracing::info!(kept_as = %aside.display(), "kept the cluster's version aside");
                }
                // The cluster has no version, or a damaged one, so there is nothing to keep.
                (Choice::Local, Err(_)) => {}
                (Choice::Cluster | Choice::Empty, _) => file.set_aside()?,
            }

            file.mark(&Marker {
                lease: self.lease.clone(),
                lineage,
                token,
                may_be_absent: choice == Choice::Empty,
                newest_seen: 0,
            })?;
        }
        Ok(())
    }

    /// Puts each file in place for the grant with this token, and begins to watch it.
    pub(crate) async fn put_in_place(
        &self,
        client: &Client,
        token: u64,
    ) -> Result<Vec<(Source, Tracked)>, Error> {
        let heads = self.read_heads(client).await?;

        let mut placed = Vec::new();
        for file in &self.files {
            let stored = Stored::download(client, &self.lease, &file.name).await?;
            let choice = self.choice(file, stored.head.as_ref(), &heads)?;
            let choice = if choice == Choice::Local { unless_damaged(file, &stored)? } else { choice };

            match choice {
                Choice::Local => {}
                Choice::Cluster => file.replace(stored.contents()?)?,
                // A `-wal` file can outlast its database, and SQLite would apply it to the new one.
                Choice::Empty => file.set_aside()?,
            }

            let marker = self.next_marker(file, stored.head.as_ref(), choice, token);
            file.mark(&marker)?;
            tracing::info!(file = %file.path.display(), from = ?choice, "the state file is in place");

            let source = Source::watch(file.clone(), is_database(&stored))?;
            placed.push((source, Tracked::new(file.name.clone(), marker.lineage, stored)));
        }
        Ok(placed)
    }

    /// Remembers the cluster's version, so that this machine notices if a restore takes it away.
    fn note_version(&self, file: &LocalFile, head: &Head) -> Result<(), Error> {
        // The marker of a machine that has never held the lease belongs to no lineage.
        let first = || Marker {
            lease: self.lease.clone(),
            lineage: String::new(),
            token: 0,
            may_be_absent: false,
            newest_seen: 0,
        };

        let marker = file.marker(&self.lease).unwrap_or_else(first);
        // This machine has seen that version already, or has held the lease since.
        if head.token <= marker.newest_seen.max(marker.token) {
            return Ok(());
        }
        file.mark(&Marker { newest_seen: head.token, ..marker })
    }

    /// Returns the marker for a file that is put in place under the grant with this token.
    fn next_marker(&self, file: &LocalFile, head: Option<&Head>, choice: Choice, token: u64) -> Marker {
        let old = file.marker(&self.lease);
        // An operator's permission to start without the file lasts only until there is one.
        let may_be_absent = choice == Choice::Empty && old.as_ref().is_some_and(|old| old.may_be_absent);

        // If a restore has taken the file from the cluster, it keeps its own lineage, because the other
        // machines know that one.
        let own_lineage =
            old.filter(|old| choice == Choice::Local && !old.lineage.is_empty()).map(|old| old.lineage);
        let lineage = head.map(|head| head.lineage.clone()).or(own_lineage).unwrap_or_else(new_lineage);
        Marker { lease: self.lease.clone(), lineage, token, may_be_absent, newest_seen: 0 }
    }

    /// Decides with which contents of a file the bot starts. Fails with advice if only an operator can
    /// decide.
    fn choice(
        &self,
        file: &LocalFile,
        head: Option<&Head>,
        heads: &v1::ReadStateResponse,
    ) -> Result<Choice, Error> {
        let marker = file.marker(&self.lease);
        let facts = Facts {
            has_file: file.length()?.is_some(),
            marker: marker.as_ref(),
            head,
            has_position: heads.has_position,
            token_min: heads.token_min,
        };

        match (choose(facts), head) {
            (Ok(choice), _) => Ok(choice),
            // An exact copy of the cluster's version needs no decision.
            (Err(Doubt::UnknownFile), Some(head)) if file.equals(head)? => Ok(Choice::Local),
            (Err(doubt), _) => Err(Error::Undecided(self.explain(doubt, &file.path))),
        }
    }

    /// Returns the message for an operator: the cause, and the command with the choices that fit it.
    fn explain(&self, doubt: Doubt, path: &Path) -> String {
        let (cause, choices) = match doubt {
            Doubt::UnknownFile => ("the cluster has never seen this file, and has another", "cluster|local"),
            Doubt::NoFile => (
                "neither the cluster nor this machine has the file, and the strategy has a position",
                "empty",
            ),
            Doubt::Outdated => (
                "a restore may have taken a newer version from the cluster, so the machine of the last holder must start; if that is lost, close the trades since the backup, which this bot would repeat",
                "cluster|local|empty",
            ),
        };
        let path = path.display();
        format!(
            "{cause}; decide there: tenure lease state choose {} --state-file {path} --use {choices}",
            self.lease
        )
    }

    /// Reads the heads of all files of the lease, without their contents.
    async fn read_heads(&self, client: &Client) -> Result<v1::ReadStateResponse, Error> {
        let name = self.lease.clone();
        let request =
            v1::ReadStateRequest { name, prefix: HEADS.into(), with_files: true, ..Default::default() };
        Ok(client.read_all_state(request).await?)
    }
}

/// Chooses the local file if it is sound, and else the cluster's version if there is one.
fn unless_damaged(file: &LocalFile, stored: &Stored) -> Result<Choice, Error> {
    match Source::watch(file.clone(), is_database(stored))?.read() {
        Err(damage @ Error::Damaged { .. }) if stored.contents().is_ok() => {
            tracing::warn!(error = %damage, "the bot starts with the cluster's version");
            Ok(Choice::Cluster)
        }
        read => read.map(|_| Choice::Local),
    }
}

/// Returns whether the cluster's version is an SQLite database.
fn is_database(stored: &Stored) -> bool {
    stored.head.as_ref().is_some_and(|head| head.is_database)
}

/// Returns the head of one file; `None` if the cluster has no version of it.
fn head_in(heads: &v1::ReadStateResponse, file: &LocalFile) -> Result<Option<Head>, Error> {
    let key = head_key(&file.name);
    let Some(value) = heads.values.iter().find(|value| value.key == key) else { return Ok(None) };
    Head::parse(&value.value).map_err(|why| Error::DamagedVersion { name: file.name.clone(), why })
}

/// Returns a random name for the versions of a file that the cluster does not have yet.
fn new_lineage() -> String {
    format!("{:016x}", rand::random::<u64>())
}
