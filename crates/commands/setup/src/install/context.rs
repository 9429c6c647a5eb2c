//! The context that the operator's folder adds. It is never selected.
//!
//! Under `sudo` both the invoking user and root get it: only root can read the backups, and a restore needs
//! the context too. The CA's certificate, the token and the folder's history are copied beside the contexts,
//! so the context outlives the folder.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use cli_common::contexts::{Context, Store};
use rustix::thread::{Gid, Uid, set_thread_gid, set_thread_groups, set_thread_uid};

use super::apply::kept_name;
use super::displaced::older_copy;
use super::{Install, Machine, Source};
use crate::disk::{self, Owner, PRIVATE_DIRECTORY, PRIVATE_FILE};
use crate::folder::{ADMIN_TOKEN, AUTHORITY_CERTIFICATE};
use crate::history::{self, History};
use crate::{manifest, refusal};

/// The directory of the contexts, below a user's home.
const STORE: &str = ".config/tenure";

/// The files and the context that one user lacks.
pub(super) struct Change {
    store: Store,
    /// The user as whom the store is read and written, if that is not this process's.
    user: Option<Owner>,
    name: String,
    files: Vec<(PathBuf, String)>,
    /// The new context, and the file that has it.
    context: Option<(Context, PathBuf)>,
    /// Names the file in which a displaced token is kept.
    pub note: Option<String>,
}

/// Returns the changes for each user who lacks the context. Refuses if its name stands for another cluster.
pub(super) fn changes(source: &Source, machine: &Machine, options: &Install) -> Result<Vec<Change>> {
    let mut changes = Vec::new();
    for (directory, user) in stores(machine)? {
        let change = Change::find(source, machine, &directory, user, options)?;
        if change.paths().next().is_some() {
            changes.push(change);
        }
    }
    Ok(changes)
}

/// Returns the directories of the contexts as their users see them, each with its user if that is not this
/// process's.
fn stores(machine: &Machine) -> Result<Vec<(PathBuf, Option<Owner>)>> {
    // Below another root directory (`--root`), this process's own home means nothing.
    let own = match machine.root {
        Some(_) => Path::new("/root").join(STORE),
        None => Store::of_user()?.directory().to_owned(),
    };
    let invoker = machine.sudo_user.as_ref().map(|name| machine.find_user(name)).transpose()?.flatten();
    let Some(invoker) = invoker.filter(|user| machine.path(&user.home).is_dir()) else {
        return Ok(vec![(own, None)]);
    };

    // `sudo -E` leaves root the user's HOME.
    let user = machine.settable(invoker.owner);
    if own.starts_with(&invoker.home) {
        return Ok(vec![(own, user)]);
    }
    Ok(vec![(own, None), (invoker.home.join(STORE), user)])
}

impl Change {
    fn find(
        source: &Source,
        machine: &Machine,
        directory: &Path,
        user: Option<Owner>,
        options: &Install,
    ) -> Result<Self> {
        let manifest = &source.manifest;
        let store = Store::at(machine.path(directory));

        // The identity in the name keeps the token of an older cluster from being overwritten.
        let copies = directory.join(format!("{}-{:.8}", manifest.cluster, manifest.id));
        let authority = copies.join(AUTHORITY_CERTIFICATE);
        let token = copies.join(ADMIN_TOKEN);

        let history = &source.history;
        let place_of_copies = machine.path(&copies);
        let installed = as_user(user, || History::read(&place_of_copies))?;
        let is_older = |file: &str| !options.overwrite && !history.continues(&installed, Path::new(file));

        let mut files = Vec::new();
        let mut note = None;
        for (path, name) in [(&authority, AUTHORITY_CERTIFICATE), (&token, ADMIN_TOKEN)] {
            let place = machine.path(path);
            let text = source.read(name)?;
            match as_user(user, || disk::read(&place))? {
                Some(old) if old == text => continue,
                Some(_) if is_older(name) => return Err(older_copy(&[], &[place])),
                Some(old) if name == ADMIN_TOKEN && options.overwrite => {
                    let kept = kept_name(&place);
                    note = Some(format!(
                        "the old token is kept as {}, for its owner alone (mode 600)",
                        kept.display()
                    ));
                    files.push((kept, old));
                }
                // Unless a rotation has replaced it, this token may be the only valid one.
                Some(old) if name == ADMIN_TOKEN && !history.explains(Path::new(name), &old, Some(&text)) => {
                    return Err(other_token(&place));
                }
                _ => {}
            }
            files.push((place, text));
        }
        if *history != installed {
            files.push((place_of_copies.join(history::FILE), history.to_text()));
        }

        // A context is from this folder if it names this folder's copy of the CA's certificate.
        let name = &manifest.cluster;
        let old = as_user(user, || Ok(store.read()?))?.contexts.remove(name);
        if old.as_ref().is_some_and(|old| old.tls_authority.as_ref() != Some(&authority)) {
            let message = format!(
                "{} has a context {name} that is not from this folder; nothing was changed",
                store.file().display()
            );
            let next = format!("if it is no longer needed, as that user: tenure context remove {name}");
            return Err(refusal("OTHER_CLUSTER", message, &next));
        }

        if old.as_ref().is_some_and(|old| old.endpoints != manifest.endpoints) && is_older(manifest::FILE) {
            return Err(older_copy(&[], &[store.file()]));
        }

        // An existing context gets only new endpoints, since a user can have given it a login of their own.
        let first = Context { tls_authority: Some(authority), token_file: Some(token), ..Context::default() };
        let new = Context { endpoints: manifest.endpoints.clone(), ..old.clone().unwrap_or(first) };
        let context = (old.as_ref() != Some(&new)).then(|| (new, store.file()));
        Ok(Self { store, user, name: name.clone(), files, context, note })
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.files.iter().map(|(path, _)| path).chain(self.context.iter().map(|(_, file)| file))
    }

    pub(super) fn apply(&self) -> Result<()> {
        as_user(self.user, || {
            for (path, text) in &self.files {
                disk::create_directories(path.parent().unwrap_or(path), PRIVATE_DIRECTORY, None)?;
                disk::write(path, text, PRIVATE_FILE, None)?;
            }

            let Some((context, _)) = &self.context else { return Ok(()) };
            self.store.update(|all| Ok(all.contexts.insert(self.name.clone(), context.clone())))?;
            Ok(())
        })
    }
}

/// Returns the refusal to overwrite a token: the user may have rotated it there, and have no other copy.
fn other_token(place: &Path) -> anyhow::Error {
    let message = format!("{} has another token than the folder; nothing was changed", place.display());
    refusal(
        "EDITED",
        message,
        "if that token is the valid one, copy it into the folder; otherwise pass --overwrite",
    )
}

/// Does the work with the permissions of a user. Root must not follow the links that a user can put into
/// their own home.
fn as_user<T: Send>(user: Option<Owner>, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let Some(Owner { uid, gid }) = user else { return work() };

    // On Linux each thread has its own ids, so the others stay root.
    let as_user = || {
        set_thread_groups(&[])
            .and_then(|()| set_thread_gid(Gid::from_raw(gid)))
            .and_then(|()| set_thread_uid(Uid::from_raw(uid)))
            .with_context(|| format!("root cannot act as user {uid}"))?;
        work()
    };
    std::thread::scope(|scope| scope.spawn(as_user).join().expect("a panic ends the process"))
}
