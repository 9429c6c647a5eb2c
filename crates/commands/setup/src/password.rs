//! `tenure setup password`: replaces the Redis password of a set-up folder, in two steps.
//!
//! After the first step the nodes accept both passwords, so the clients can change at their own pace.
//! `--finish` withdraws the old one. Both steps can be repeated, also after an interruption: the copy of the
//! old password in `secrets` is written first and removed last, and marks a rotation that has begun.
//!
//! The nodes get their files later than a client can read its own. So a running cluster is first told the
//! new password, as the stored one of the user `default`, and keeps it until `--finish`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use domain::access::DEFAULT_USER;
use toml_edit::Item;

use crate::folder::{Folder, OPERATOR, SECRETS};
use crate::node_file::{self, OLD_REDIS_PASSWORD, REDIS_PASSWORD};
use crate::report::Report;
use crate::tokens::{Cluster, Running};
use crate::{block_on, complete, refusal, shell};

/// File in `secrets` that exists while the cluster may store a password of this folder.
const ANNOUNCED: &str = "announced";

/// The sections of a config file that have a password.
const LISTENERS: [&str; 2] = ["redis", "sentinel"];

#[derive(clap::Args, Debug)]
pub struct Password {
    /// The set-up folder.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Withdraw the old password, after all clients have the new one.
    #[arg(long)]
    finish: bool,
}

pub(crate) fn run(Password { directory, finish }: &Password) -> Result<Report> {
    let folder = Folder::open(directory)?;
    folder.check_node_files()?;

    let note = if *finish { withdraw_old(&folder)? } else { begin(&folder)? };

    let mut next = Vec::new();
    if *finish {
        let cluster = folder.cluster();
        next.push(format!(
            "tenure --context {cluster} status   # names the clients that the next steps disconnect"
        ));
    }
    next.extend(folder.install_commands_of_all()?);
    next.push(format!("tenure --context {} check health", folder.cluster()));
    if !finish {
        let directory = shell::path(folder.directory());
        next.push(format!(
            "tenure setup password {directory} --finish   # when all clients have the new one"
        ));
    }
    Ok(folder.report(vec![note], next))
}

/// Continues a rotation that some nodes of a rebuilt folder were in. Returns a note in that case.
pub(crate) fn resume(folder: &Folder) -> Result<Option<String>> {
    for node in folder.node_names().iter().map(Path::new) {
        let Some(old) = folder.read(node.join(OLD_REDIS_PASSWORD))? else { continue };
        folder.write(secret(OLD_REDIS_PASSWORD), &old)?;
        folder.write(secret(REDIS_PASSWORD), &folder.require(node.join(REDIS_PASSWORD))?)?;
        folder.write(secret(ANNOUNCED), "")?;
        folder.write(for_clients(), &add_new(folder)?)?;

        let note = "the Redis password was being rotated, so all nodes get both; see `tenure setup password`";
        return Ok(Some(note.into()));
    }
    Ok(None)
}

/// Takes the first step. Returns a note.
fn begin(folder: &Folder) -> Result<String> {
    let new = add_new(folder)?;
    let file = folder.path(for_clients());
    let file = file.display();
    if folder.read(for_clients())?.as_ref() == Some(&new) {
        return Ok(format!("a rotation has begun already, and its new password is in {file}"));
    }

    let announced = with_cluster(folder, async |cluster| announce(folder, cluster, &new).await);
    folder.write(for_clients(), &new)?;
    Ok(match announced {
        Ok(()) => format!("the new password is in {file}, and the cluster accepts it already"),
        Err(error) => format!(
            "the new password is in {file}; give it to the clients once all nodes have it, because the \
             cluster was not told it: {error}"
        ),
    })
}

async fn announce(folder: &Folder, cluster: &Running<'_>, password: &str) -> Result<()> {
    let has_password = cluster.user(DEFAULT_USER).is_some_and(|user| user.has_password);
    if has_password && folder.read(secret(ANNOUNCED))?.is_none() {
        anyhow::bail!("the user {DEFAULT_USER} has a password of its own");
    }

    folder.write(secret(ANNOUNCED), "")?;
    cluster.set_password(DEFAULT_USER, Some(password.trim())).await
}

fn with_cluster(folder: &Folder, work: impl AsyncFnOnce(&Running<'_>) -> Result<()>) -> Result<()> {
    block_on(async {
        let client = folder.client()?;
        work(&Running::connect(folder, &client, "setup password".into()).await?).await
    })
}

/// Gives the nodes' folders a new password, or that of a rotation that has begun, and returns it.
fn add_new(folder: &Folder) -> Result<String> {
    let (present, kept) = (secret(REDIS_PASSWORD), secret(OLD_REDIS_PASSWORD));
    if folder.read(&kept)?.is_none() {
        folder.write(&kept, &folder.require(&present)?)?;
    }
    let old = folder.require(&kept)?;
    if folder.require(&present)? == old {
        folder.write(&present, &(complete::random_hex() + "\n"))?;
    }
    let new = folder.require(&present)?;

    // A node's folder keeps the old password valid before it gets the new one.
    for node in folder.node_names() {
        folder.write(Path::new(&node).join(OLD_REDIS_PASSWORD), &old)?;
        edit_listeners(folder, &node, |section| {
            node_file::set(section, "old_password_file", OLD_REDIS_PASSWORD)
        })?;
        folder.write(Path::new(&node).join(REDIS_PASSWORD), &new)?;
    }
    Ok(new)
}

/// Removes the old password from the folder. Returns a note.
fn withdraw_old(folder: &Folder) -> Result<String> {
    // The operator's copy is the last file of the first step.
    let of_clients = folder.read(for_clients())?;
    if of_clients.is_some() && of_clients == folder.read(secret(OLD_REDIS_PASSWORD))? {
        let next = format!("tenure setup password {}", shell::path(folder.directory()));
        return Err(refusal("INCOMPLETE", "the first step was interrupted; nothing was changed", &next));
    }

    if folder.read(secret(ANNOUNCED))?.is_some() {
        with_cluster(folder, async |cluster| match cluster.user(DEFAULT_USER) {
            Some(user) if user.has_password => cluster.set_password(DEFAULT_USER, None).await,
            _ => Ok(()),
        })?;
        folder.remove(secret(ANNOUNCED))?;
    }

    for node in folder.node_names() {
        edit_listeners(folder, &node, |section| {
            if let Some(settings) = section.as_table_like_mut() {
                settings.remove("old_password_file");
            }
        })?;
        folder.remove(Path::new(&node).join(OLD_REDIS_PASSWORD))?;
    }
    folder.remove(secret(OLD_REDIS_PASSWORD))?;
    Ok("a node refuses the old password once it has this folder, and ends the connections that use it".into())
}

/// Edits the sections of a node's file that use the folder's password.
fn edit_listeners(folder: &Folder, node: &str, edit: impl Fn(&mut Item)) -> Result<()> {
    let mut document = folder.node_file(node)?;
    for listener in LISTENERS {
        let file = document.get(listener).and_then(|section| section.get("password_file")?.as_str());
        if file == Some(REDIS_PASSWORD) {
            edit(&mut document[listener]);
        }
    }
    folder.write_node_file(node, &document)
}

fn for_clients() -> PathBuf {
    Path::new(OPERATOR).join(REDIS_PASSWORD)
}

fn secret(file: &str) -> PathBuf {
    Path::new(SECRETS).join(file)
}
