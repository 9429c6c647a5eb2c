//! Writes the files that a set-up folder lacks. It replaces no key, token, password or config file.
//!
//! A missing file is restored from a copy in another sub-folder, and is only made anew if there is none. So
//! the same steps create a folder, finish an interrupted command, and repair a folder that has lost files.

use std::path::{Path, PathBuf};

use access::token;
use anyhow::Result;

use crate::folder::{ADMIN_TOKEN, BACKUP, BACKUP_TOKEN, BOTS, Folder, NODE_FILE, OPERATOR, SECRETS};
use crate::manifest::{Kind, Manifest};
use crate::node_file::{self, CERTIFICATE, FirstHashes, KEY, REDIS_PASSWORD};
use crate::settings::NodeSettings;
use crate::{certificates, refusal, tokens};

/// Writes everything but the manifests.
pub(crate) fn files(folder: &Folder) -> Result<()> {
    certificates::complete_authority(folder)?;
    let hashes =
        FirstHashes { admin: first_token(folder, ADMIN_TOKEN)?, backup: first_token(folder, BACKUP_TOKEN)? };

    // All nodes share one Redis password. A new one is made only if no copy is left.
    let mut holders = folder.node_names();
    holders.extend([OPERATOR.into(), SECRETS.into()]);
    let copies: Vec<PathBuf> = holders.iter().map(|holder| Path::new(holder).join(REDIS_PASSWORD)).collect();
    let password = first_text(folder, &copies)?.unwrap_or_else(|| random_hex() + "\n");
    write_missing(folder, &copies, &password)?;

    for node in &folder.settings.nodes {
        config_file(folder, node, &hashes)?;
        shared_files(folder, &node.name)?;
        certificates::complete_node(folder, &node.name)?;
    }
    Ok(())
}

/// Writes the manifests of all sub-folders, with the nodes' present endpoints.
pub(crate) fn seal_all(folder: &Folder) -> Result<()> {
    for name in bots(folder)? {
        folder.seal(Path::new(BOTS).join(&name), Kind::Bot, &name)?;
    }
    folder.seal(BACKUP, Kind::Backup, BACKUP)?;
    folder.seal(OPERATOR, Kind::Operator, OPERATOR)?;

    // A command that changes a node removes its manifest first, so the folder counts as unfinished until
    // here.
    folder.node_names().iter().try_for_each(|name| folder.seal(name, Kind::Node, name))
}

/// Returns the names of the complete folders of bots.
pub(crate) fn bots(folder: &Folder) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in folder.path(BOTS).read_dir().into_iter().flatten() {
        let path = entry?.path();
        let manifest = if path.is_dir() { Manifest::read(&path)? } else { None };
        let is_own =
            |manifest: &Manifest| manifest.id == folder.settings.id && path.ends_with(&manifest.name);
        names.extend(manifest.filter(is_own).map(|manifest| manifest.name));
    }
    names.sort();
    Ok(names)
}

/// Returns 128 random bits as text.
pub(crate) fn random_hex() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// Returns the text of the first of these files that exists.
pub(crate) fn first_text(folder: &Folder, copies: &[PathBuf]) -> Result<Option<String>> {
    copies.iter().find_map(|copy| folder.read(copy).transpose()).transpose()
}

/// Writes the text to each of these files that does not exist.
fn write_missing(folder: &Folder, copies: &[PathBuf], text: &str) -> Result<()> {
    for copy in copies {
        if !folder.path(copy).exists() {
            folder.write(copy, text)?;
        }
    }
    Ok(())
}

/// Returns the copies of a first user's token file, the operator's first.
pub(crate) fn token_copies(file: &str) -> Vec<PathBuf> {
    let holders: &[&str] =
        if file == BACKUP_TOKEN { &[OPERATOR, BACKUP, SECRETS] } else { &[OPERATOR, SECRETS] };
    holders.iter().map(|holder| Path::new(holder).join(file)).collect()
}

/// Completes the copies of a first user's access token, and returns its hash.
fn first_token(folder: &Folder, file: &str) -> Result<String> {
    let copies = token_copies(file);
    let is_in_use = folder.node_names().iter().any(|name| folder.path(name).join(NODE_FILE).exists());

    let text = match first_text(folder, &copies)? {
        Some(text) => text,
        // A new token would not match the hash that the nodes have.
        None if is_in_use => {
            let message = format!(
                "{} is lost, and the nodes' config files know only its hash",
                folder.path(&copies[0]).display()
            );
            let next = "write a token of that user into it; on a node, `tenure token issue USER --endpoints unix:/run/tenure/admin.sock` makes one";
            return Err(refusal("INCOMPLETE", message, next));
        }
        None => tokens::new_token(),
    };
    write_missing(folder, &copies, &text)?;
    Ok(token::hex_hash_of(text.trim()))
}

/// Writes a missing config file. It follows that of another node, which has the accounts, the receivers and
/// the operator's edits.
fn config_file(folder: &Folder, node: &NodeSettings, hashes: &FirstHashes) -> Result<()> {
    let has_file = |name: &String| folder.path(name).join(NODE_FILE).exists();
    if has_file(&node.name) {
        return Ok(());
    }

    let document = match folder.node_names().into_iter().find(has_file) {
        Some(other) => {
            let mut document = folder.node_file(&other)?;
            node_file::assign(&mut document, &folder.node_config(&other)?, node);

            // It suits one machine, and a cluster in which all lead last takes long to elect.
            if let Some(raft) = document.get_mut("raft").and_then(|raft| raft.as_table_like_mut()) {
                raft.remove("leads_last");
            }
            document
        }
        None => node_file::first(&folder.settings, node, hashes),
    };
    folder.write_node_file(&node.name, &document)
}

/// Restores the files that a node's file names, and that are the same on every node.
fn shared_files(folder: &Folder, name: &str) -> Result<()> {
    let settings = folder.node_file(name)?.to_string().parse()?;
    for file in node_file::relative_files(&settings) {
        // Each node has its own certificate and key.
        if file == Path::new(CERTIFICATE) || file == Path::new(KEY) {
            continue;
        }
        let copies: Vec<PathBuf> =
            folder.node_names().iter().map(|node| Path::new(node).join(&file)).collect();
        if let Some(text) = first_text(folder, &copies)? {
            write_missing(folder, &[Path::new(name).join(&file)], &text)?;
        }
    }
    Ok(())
}
