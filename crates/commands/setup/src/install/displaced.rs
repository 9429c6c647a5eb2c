//! The installed files that an installation replaces or removes. A machine can have the last copy of a
//! secret, so an older folder is refused, and a secret is deleted only if a set-up command has displaced it.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::record::{Record, hash};
use super::{CONFIG_DIRECTORY, Installation, Machine, Source, UNITS};
use crate::folder::NODE_FILE;
use crate::{disk, history, manifest, refusal};

/// Has the files that are kept. Only root can read it, and nothing empties it.
pub(super) const KEPT: &str = "/etc/tenure/displaced";

/// The files that an installation makes from the endpoints in the manifest.
const ENVIRONMENTS: [&str; 2] = ["backup.env", "bot.env"];

pub(crate) struct Displaced {
    pub path: PathBuf,
    pub is_removed: bool,
    /// Whether the machine's file is newer than the folder's.
    pub is_newer: bool,
    /// The path under which the machine keeps the old text, if it does.
    pub kept_as: Option<PathBuf>,
}

/// Compares the files of the last installation with those of a folder.
pub(super) struct Comparison<'a> {
    pub installation: &'a Installation,
    pub source: &'a Source,
    pub record: &'a Record,
    /// Whether every displaced file is kept.
    pub overwrite: bool,
}

impl Comparison<'_> {
    /// Judges the displacement of the `old` text of an installed file by the `new` one.
    pub(super) fn judge(&self, path: &Path, old: &str, new: Option<&str>) -> Result<Displaced> {
        let Source { manifest, history, .. } = self.source;
        let file = self.origin(path);

        // The folders `operator` and `backup` install the same files, but each has its own history.
        let lacks_change =
            self.record.name == manifest.name && !history.continues(&self.record.history, &file);

        // Settings go back and forth by hand, so only the history can tell about them.
        let is_unexplained = is_credential(path) && !history.explains(&file, old, new);
        let is_newer = lacks_change || (is_unexplained && self.is_newer_by_content(path, old, new)?);

        let kept_as = (self.overwrite || is_unexplained).then(|| kept_name(path, old));
        Ok(Displaced { path: path.to_owned(), is_removed: new.is_none(), is_newer, kept_as })
    }

    /// Judges a credential that was changed without a trace in the history: by hand, or by 0.4.0.
    fn is_newer_by_content(&self, path: &Path, old: &str, new: Option<&str>) -> Result<bool> {
        let Source { directory, history, .. } = self.source;
        let file = self.origin(path);

        // A folder cannot have removed on purpose what it never had.
        let Some(new) = new else {
            let is_still_there = disk::read(&directory.join(&file))?.as_deref() == Some(old);
            return Ok(!is_still_there && !history.has(&file, old));
        };

        // Only a hand edit that the machine has not had yet can be newer than the machine's text.
        let was_replaced = self.record.replaced.get(path).is_some_and(|hashes| hashes.contains(&hash(new)));
        Ok(was_replaced || history.ends_with(&file, Some(new)))
    }

    /// Returns the folder's file from which an installed one is made.
    fn origin(&self, path: &Path) -> PathBuf {
        if is_environment(path) {
            return manifest::FILE.into();
        }
        below(path, &self.installation.home).to_owned()
    }
}

/// Returns the refusal of a folder that would remove and replace these newer files.
pub(super) fn older_copy(removed: &[PathBuf], replaced: &[PathBuf]) -> anyhow::Error {
    let mut losses = Vec::new();
    for (verb, files) in [("delete", removed), ("replace", replaced)] {
        if !files.is_empty() {
            let files = Vec::from_iter(files.iter().map(|file| file.display().to_string()));
            losses.push(format!("{verb} the newer {}", files.join(", ")));
        }
    }

    let message = format!(
        "this folder lacks changes that this machine has, so it comes from an older copy: it would {}; nothing was changed",
        losses.join(", and ")
    );
    let next = "copy it again from the current set-up folder. If that is lost, `tenure setup rebuild` makes a new one from the \
                machines: docs/security.md#the-folder-is-lost. To install this one all the same, pass --overwrite, which \
                keeps these files";
    refusal("OLDER_COPY", message, next)
}

/// Refuses a folder that would displace a newer file.
pub(super) fn refuse_older_copy(displaced: &[Displaced], machine: &Machine) -> Result<()> {
    let mut removed = Vec::new();
    let mut replaced = Vec::new();
    for file in displaced.iter().filter(|file| file.is_newer) {
        let losses = if file.is_removed { &mut removed } else { &mut replaced };
        losses.push(machine.path(&file.path));
    }
    if removed.is_empty() && replaced.is_empty() { Ok(()) } else { Err(older_copy(&removed, &replaced)) }
}

/// Returns whether an installed file is a key, a token, a password, a URL or a certificate.
pub(super) fn is_credential(path: &Path) -> bool {
    !(path.ends_with(NODE_FILE) || is_environment(path) || path.starts_with(UNITS))
}

/// Returns whether an installed file has the variables of a unit. The folder has no such file.
pub(crate) fn is_environment(path: &Path) -> bool {
    ENVIRONMENTS.iter().any(|name| path.ends_with(name))
}

/// Returns the path under which a text is kept. It has the text's version, so it never displaces another.
fn kept_name(path: &Path, text: &str) -> PathBuf {
    let file = below(path, Path::new(CONFIG_DIRECTORY));
    Path::new(KEPT).join(file).with_added_extension(history::version(Some(text)))
}

/// Returns the path below a directory, or the name alone for a file elsewhere, such as a unit.
fn below<'a>(path: &'a Path, directory: &Path) -> &'a Path {
    path.strip_prefix(directory).unwrap_or_else(|_| Path::new(path.file_name().unwrap_or_default()))
}
