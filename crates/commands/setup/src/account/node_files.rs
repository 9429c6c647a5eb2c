//! The part of an account in a node's folder: its tables in the config file, and its two key files.
//!
//! Tables that exist are never changed, and a key is replaced only on request.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cli_common::failure::Failure;
use toml_edit::{DocumentMut, value};
use venue::Adapter;

use super::conflict;
use super::exchange::Exchange;
use super::key_file::Key;
use crate::disk;
use crate::folder::{Folder, NODE_FILE};

/// Directory of the key files, beside the config file.
pub(super) const KEYS: &str = "keys";

pub(super) struct ChosenKey {
    pub key: Key,
    /// Whether no node has it yet.
    pub is_new: bool,
    /// The other accounts that have the key which it replaces.
    pub left_behind: Vec<String>,
}

/// Returns a node's config file with the tables of the account and its venue.
pub(super) fn extended(
    folder: &Folder,
    node: &str,
    account: &str,
    exchange: &Exchange,
) -> Result<DocumentMut> {
    let path = folder.path(node).join(NODE_FILE);
    let config = folder.node_config(node)?;
    let mut text = folder.node_file(node)?.to_string();

    let venue = &exchange.name;
    let url = &exchange.settings.url;
    match config.venues.get(venue) {
        None => text += &venue_table(exchange),
        Some(known) if known.kind != exchange.settings.kind => {
            let message = format!("{} has the venue {venue} as {}", path.display(), known.kind);
            return Err(conflict(message, "give the other exchange a name with --venue"));
        }
        Some(known) if known.url.trim_end_matches('/') == url => {}
        Some(known) => {
            let message = format!("{} has the venue {venue} at {}, not at {url}", path.display(), known.url);
            return Err(conflict(message, "pass that --url, or give the other exchange a name with --venue"));
        }
    }

    match config.accounts.get(account) {
        None => text += &account_table(account, venue, ""),
        Some(known) if known.venue == *venue => {}
        Some(known) => return Err(other_venue(account, &known.venue, &path)),
    }

    // The parser's error would quote the file.
    let extended = text.parse().ok();
    extended.with_context(|| {
        format!("{} cannot be extended; write its inline tables as [tables]", path.display())
    })
}

pub(super) fn other_venue(account: &str, venue: &str, file: &Path) -> anyhow::Error {
    let message = format!("{} has the account {account} at the venue {venue}", file.display());
    conflict(message, &format!("pass --venue {venue}; an account at another exchange needs another name"))
}

pub(super) fn venue_table(exchange: &Exchange) -> String {
    let name = toml_edit::Key::new(&exchange.name);
    let url = value(&exchange.settings.url);
    let live = if exchange.settings.live { "live = true  # REAL MONEY\n" } else { "" };

    // The default is left out.
    let kind = exchange.settings.kind;
    let kind = if kind == Adapter::default() { String::new() } else { format!("kind = \"{kind}\"\n") };
    format!("\n[venues.{name}]\n{kind}url = {url}\n{live}")
}

/// Returns the table of an account whose key files are below `directory`, which is empty or ends with a
/// slash.
pub(super) fn account_table(account: &str, venue: &str, directory: &str) -> String {
    let [id, secret] = file_names(account);
    format!(
        "\n[accounts.{}]\nvenue = \"{venue}\"\napi_key = {{ file = \"{directory}{id}\" }}\nsecret = {{ file = \"{directory}{secret}\" }}\n",
        toml_edit::Key::new(account)
    )
}

/// Returns false if the operator has moved the key elsewhere, such as into a systemd credential.
pub(super) fn takes_key_from_folder(document: &DocumentMut, account: &str) -> bool {
    let [_, secret] = file_names(account);
    document["accounts"][account]["secret"].get("file").and_then(|file| file.as_str()) == Some(&secret)
}

/// Returns the names and texts of an account's key files.
pub(super) fn key_files(account: &str, key: &Key) -> [(String, String); 2] {
    let [id, secret] = file_names(account);
    [(id, format!("{}\n", key.id)), (secret, format!("{}\n", key.secret))]
}

fn file_names(account: &str) -> [String; 2] {
    ["key", "secret"].map(|suffix| format!("{KEYS}/{account}.{suffix}"))
}

/// Returns the key that the `holders` must have: the given one, or else the one that they have. `None` if
/// there is no holder. `may_share` selects the accounts that may have the same key.
pub(super) fn choose_key(
    account: &str,
    given: Option<Key>,
    may_replace: bool,
    holders: &[PathBuf],
    may_share: &dyn Fn(&str) -> bool,
) -> Result<Option<ChosenKey>> {
    if holders.is_empty() {
        if given.is_none() {
            return Ok(None);
        }
        let message = format!("the nodes take the key of {account} from outside the folder");
        return Err(conflict(message, "leave --key-file out, and store the key there"));
    }

    // The holders are directories, each with a copy of the key. A run that was interrupted can have left them
    // different.
    let mut stored = Vec::new();
    for holder in holders {
        stored.extend(stored_key(holder, account)?);
    }
    let key = match given {
        Some(key) => key,
        None => stored.first().cloned().ok_or_else(|| {
            Failure::usage(format!("the account {account} has no API key yet; pass --key-file FILE"))
        })?,
    };

    if !may_replace && stored.iter().any(|stored| *stored != key) {
        let message = format!("the account {account} has another API key");
        return Err(conflict(
            message,
            "pass --replace-key, or another name for another account at the exchange",
        ));
    }

    // The cluster also refuses two names for one account at the exchange, but only when it first trades.
    let sharing = other_accounts_with(&key, account, &holders[0])?;
    if let Some(other) = sharing.iter().find(|other| !may_share(other)) {
        let message = format!("the account {other} has this API key already");
        return Err(conflict(message, "pass the key of another account; several bots can share one account"));
    }

    let left_behind = match stored.iter().find(|stored| stored.id != key.id) {
        Some(replaced) => other_accounts_with(replaced, account, &holders[0])?,
        None => Vec::new(),
    };
    Ok(Some(ChosenKey { is_new: !stored.contains(&key), key, left_behind }))
}

/// Returns an account's key in a directory. Half a key, as an interrupted run leaves it, counts as none.
fn stored_key(holder: &Path, account: &str) -> Result<Option<Key>> {
    let [id, secret] = file_names(account).map(|file| disk::read(&holder.join(file)));
    let (Some(id), Some(secret)) = (id?, secret?) else { return Ok(None) };
    Ok(Some(Key { id: id.trim().to_owned(), secret: secret.trim().to_owned() }))
}

/// Returns the accounts in a directory that have this key, other than `account`.
fn other_accounts_with(key: &Key, account: &str, holder: &Path) -> Result<Vec<String>> {
    let mut others = Vec::new();
    for entry in holder.join(KEYS).read_dir().into_iter().flatten() {
        let file = entry?.file_name();
        let Some(other) = file.to_str().and_then(|file| file.strip_suffix(".key")) else { continue };
        if other != account && stored_key(holder, other)?.is_some_and(|stored| stored.id == key.id) {
            others.push(other.to_owned());
        }
    }
    others.sort();
    Ok(others)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_key_names_other_accounts() {
        let key = |id: &str| Key { id: id.into(), secret: format!("secret of {id}") };
        let holder = tempfile::tempdir().unwrap();
        std::fs::create_dir(holder.path().join(KEYS)).unwrap();
        for (account, id) in [("spot", "shared"), ("futures", "shared"), ("hedge", "own")] {
            for (file, text) in key_files(account, &key(id)) {
                std::fs::write(holder.path().join(file), text).unwrap();
            }
        }

        let holders = [holder.path().to_owned()];
        let left_behind = |account: &str, id: &str| {
            choose_key(account, Some(key(id)), true, &holders, &|_| true).unwrap().unwrap().left_behind
        };
        assert_eq!(left_behind("spot", "new"), ["futures"]);
        assert!(left_behind("spot", "shared").is_empty() && left_behind("hedge", "new").is_empty());
    }
}
