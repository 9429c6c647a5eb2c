//! The context that the operator's folder adds. It is never selected.
//!
//! Under `sudo` both the invoking user and root get it: only root can read the backups, and a restore needs the context too. The CA's
//! certificate and the token are copied beside the contexts, so the context outlives the folder.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use cli_common::contexts::{Context, Store};

use super::{Machine, Source};
use crate::disk::{self, Owner, PRIVATE_DIRECTORY, PRIVATE_FILE};
use crate::folder::{ADMIN_TOKEN, AUTHORITY_CERTIFICATE};
use crate::refusal;

/// The directory of the contexts, below a user's home.
const STORE: &str = ".config/tenure";

/// The files and the context that one user lacks.
pub(super) struct Change {
    store: Store,
    /// Root writes for the user whose directory it is.
    owner: Option<Owner>,
    name: String,
    files: Vec<(PathBuf, String)>,
    /// The new context, and the file that has it.
    context: Option<(Context, PathBuf)>,
}

/// Returns the changes for each user who lacks the context. Refuses if its name stands for another cluster.
pub(super) fn changes(source: &Source, machine: &Machine) -> Result<Vec<Change>> {
    let mut changes = Vec::new();
    for directory in stores(machine)? {
        let change = Change::find(source, machine, &directory)?;
        if change.paths().next().is_some() {
            changes.push(change);
        }
    }
    Ok(changes)
}

/// Returns the directories of the contexts, as their users see them.
fn stores(machine: &Machine) -> Result<Vec<PathBuf>> {
    let mut stores = vec![match machine.root {
        Some(_) => Path::new("/root").join(STORE),
        None => Store::of_user()?.directory().to_owned(),
    }];

    if let Some(name) = &machine.sudo_user
        && let Some(user) = machine.find_user(name)?
        && machine.path(&user.home).is_dir()
    {
        stores.push(user.home.join(STORE));
    }
    stores.dedup();
    Ok(stores)
}

impl Change {
    fn find(source: &Source, machine: &Machine, directory: &Path) -> Result<Self> {
        let manifest = &source.manifest;
        let store = Store::at(machine.path(directory));
        let owner = owner_of(store.directory()).and_then(|owner| machine.settable(owner));

        // The identity in the name keeps the token of an older cluster from being overwritten.
        let copies = directory.join(format!("{}-{:.8}", manifest.cluster, manifest.id));
        let (authority, token) = (copies.join(AUTHORITY_CERTIFICATE), copies.join(ADMIN_TOKEN));
        let mut files = Vec::new();
        for (path, name) in [(&authority, AUTHORITY_CERTIFICATE), (&token, ADMIN_TOKEN)] {
            let (place, text) = (machine.path(path), source.read(name)?);
            if disk::read(&place)?.as_ref() != Some(&text) {
                files.push((place, text));
            }
        }

        let name = &manifest.cluster;
        let old = store.read()?.contexts.remove(name);
        if old.as_ref().is_some_and(|old| old.tls_authority.as_ref() != Some(&authority)) {
            let message = format!(
                "{} has a context {name} that is not from this folder; nothing was changed",
                store.file().display()
            );
            return Err(refusal(
                "OTHER_CLUSTER",
                message,
                &format!("if it is no longer needed, as that user: tenure context remove {name}"),
            ));
        }

        // A user can have given the context a login of their own.
        let first = Context { tls_authority: Some(authority), token_file: Some(token), ..Context::default() };
        let new = Context { endpoints: manifest.endpoints.clone(), ..old.clone().unwrap_or(first) };
        let is_owned =
            owner.is_none_or(|owner| store.file().metadata().is_ok_and(|file| file.uid() == owner.uid));
        let context = (old.as_ref() != Some(&new) || !is_owned).then(|| (new, store.file()));
        Ok(Self { store, owner, name: name.clone(), files, context })
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.files.iter().map(|(path, _)| path).chain(self.context.iter().map(|(_, file)| file))
    }

    pub(super) fn apply(&self) -> Result<()> {
        for (path, text) in &self.files {
            disk::create_directories(path.parent().unwrap_or(path), PRIVATE_DIRECTORY, self.owner)?;
            disk::write(path, text, PRIVATE_FILE, self.owner)?;
        }

        let Some((context, file)) = &self.context else { return Ok(()) };
        self.store.update(|all| {
            all.contexts.insert(self.name.clone(), context.clone());
            Ok(())
        })?;
        disk::set_access(file, PRIVATE_FILE, self.owner)
    }
}

/// Returns the owner of a directory, or of its nearest parent that exists.
fn owner_of(directory: &Path) -> Option<Owner> {
    let found = directory.ancestors().find_map(|directory| directory.metadata().ok())?;
    Some(Owner { uid: found.uid(), gid: found.gid() })
}
