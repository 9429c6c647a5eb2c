//! `tenure lease state …`: the values that a lease keeps for its next holder, and the choice between two
//! versions of a state file.
//!
//! Only a holder writes state. So `import` and `delete` hold the lease while they run, and fail if a bot has
//! it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Subcommand, ValueEnum};
use cli_common::audit::actor;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, say};
use state_file::{Choice, StateFiles};
use tenure_client::{Acquisition, Client, LeaseOptions};
use tenure_json::lease_state::{StateValue, StateWritten};
use wire::v1;

use crate::args::Why;
use crate::command::confirmed;

/// TTL of the lease while this command holds it.
const TTL: Duration = Duration::from_secs(10);

/// Size and number of the values in one write of an import. With one more value of any size they stay within
/// the cluster's limits.
const IMPORT_BYTES_PER_WRITE: usize = 128 << 10;
const IMPORT_VALUES_PER_WRITE: usize = 512;

/// Attempts to read all values between two writes of the bot.
const EXPORT_ATTEMPTS_MAX: usize = 5;

#[derive(Subcommand, Debug)]
pub enum State {
    /// Show one value. Exit code 3 if there is none.
    Get {
        /// Name of the lease.
        name: String,
        /// Key of the value.
        key: String,
    },
    /// Set one value, as the holder of the lease. Exit code 6 if the token is fenced.
    Set {
        /// Name of the lease.
        name: String,
        /// Key of the value.
        key: String,
        /// The value, as text. The Python client reads it as JSON.
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Fencing token of the lease.
        #[arg(long, env = "TENURE_FENCING_TOKEN")]
        token: u64,
    },
    /// Remove one value, as the holder of the lease.
    Unset {
        /// Name of the lease.
        name: String,
        /// Key of the value.
        key: String,
        /// Fencing token of the lease.
        #[arg(long, env = "TENURE_FENCING_TOKEN")]
        token: u64,
    },
    /// List the values of a lease, without its state files.
    List {
        /// Name of the lease.
        name: String,
    },
    /// Print all state of a lease with its files, one JSON document a line.
    Export {
        /// Name of the lease.
        name: String,
    },
    /// Replace all state of a free lease by an export.
    Import {
        /// Name of the lease.
        name: String,
        /// The output of `export`.
        file: PathBuf,
        #[command(flatten)]
        why: Why,
    },
    /// Delete all state of a free lease. Files on the bot's machines stay.
    Delete {
        /// Name of the lease.
        name: String,
        #[command(flatten)]
        why: Why,
    },
    /// Decide with which state file the bot on this machine starts. Run it as the bot's user, while that bot
    /// does not run.
    Choose {
        /// Name of the lease.
        name: String,
        /// The file, as `lease exec` names it. Repeatable.
        #[arg(long, value_name = "PATH", required = true)]
        state_file: Vec<PathBuf>,
        /// The contents to start with. The others are kept beside the file.
        #[arg(long = "use", value_name = "CONTENTS", ignore_case = true)]
        contents: Contents,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Contents {
    Cluster,
    Local,
    Empty,
}

pub(super) async fn run(client: &Client, state: State, format: Format) -> Result<()> {
    match state {
        State::Get { name, key } => get(client, name, key, format).await,
        State::Set { name, key, value, token } => {
            write(client, name, token, v1::StateEntry { key, value: Some(value.into()) }, format).await
        }
        State::Unset { name, key, token } => {
            write(client, name, token, v1::StateEntry { key, value: None }, format).await
        }
        State::List { name } => {
            let all = client.read_all_state(v1::ReadStateRequest { name, ..Default::default() }).await?;
            Ok(format.many(&Vec::from_iter(all.values.into_iter().map(StateValue::from)), table)?)
        }
        State::Export { name } => export(client, name).await,
        State::Import { name, file, why } => {
            let entries = read_export(&file)?;
            require_memory_for(client, &name, &entries).await?;
            let question =
                format!("Replace all state of {name} by the {} values of {}?", entries.len(), file.display());
            replace(client, &name, entries, confirmed(client, why, &question).await?, format).await
        }
        State::Delete { name, why } => {
            let reason = confirmed(client, why, &format!("Delete all state of {name}?")).await?;
            replace(client, &name, Vec::new(), reason, format).await
        }
        State::Choose { name, state_file, contents } => choose(client, &name, &state_file, contents).await,
    }
}

async fn get(client: &Client, name: String, key: String, format: Format) -> Result<()> {
    let request = v1::ReadStateRequest {
        name: name.clone(),
        prefix: key.clone(),
        limit: 1,
        with_files: true,
        ..Default::default()
    };

    // The request selects by prefix, so its first value can have a longer key.
    let Some(value) = client.read_state(request).await?.values.into_iter().find(|value| value.key == key)
    else {
        let message = format!("lease {name} has no value with the key {key:?}");
        return Err(Failure::new(
            Exit::NotFound,
            "NOT_FOUND",
            message,
            &format!("tenure lease state list {name}"),
        )
        .into());
    };
    Ok(format.one(&StateValue::from(value), |value| format!("{}\n", text::printable(shown(value))))?)
}

async fn write(
    client: &Client,
    name: String,
    token: u64,
    entry: v1::StateEntry,
    format: Format,
) -> Result<()> {
    let request = v1::WriteStateRequest { name, token, entries: vec![entry], ..Default::default() };
    print_written(client.write_state(request).await?, format)
}

fn print_written(reply: v1::WriteStateResponse, format: Format) -> Result<()> {
    let written = StateWritten { revision: reply.header.unwrap_or_default().serial };
    Ok(format.one(&written, |written| format!("written at revision {}\n", written.revision))?)
}

fn table(values: &[StateValue]) -> Table {
    let mut table = Table::with_head(&["key", "value", "revision", "age_ms"]);
    for value in values {
        table.row([
            value.key.clone(),
            shown(value).to_owned(),
            value.revision.to_string(),
            value.age_ms.to_string(),
        ]);
    }
    table
}

/// Returns the value as text, or in Base64 if it is no text.
fn shown(value: &StateValue) -> &str {
    value.value.as_deref().or(value.value_base64.as_deref()).unwrap_or_default()
}

/// Prints the values as they were at one moment.
async fn export(client: &Client, name: String) -> Result<()> {
    let request = v1::ReadStateRequest { name: name.clone(), with_files: true, ..Default::default() };
    for _ in 0..EXPORT_ATTEMPTS_MAX {
        let all = client.read_all_state(request.clone()).await?;
        if is_one_revision(&all) {
            if all.values.is_empty() {
                eprintln!("warning: lease {name} has no state, so the export is empty");
            }
            return Ok(
                Format::Jsonl.many(&Vec::from_iter(all.values.into_iter().map(StateValue::from)), table)?
            );
        }
    }

    let message = format!(
        "the state of {name} has changed during each of {EXPORT_ATTEMPTS_MAX} reads; nothing was exported"
    );
    Err(Failure::new(
        Exit::Conflict,
        "STALE_REVISION",
        message,
        "stop the bot, or export from a restored backup",
    )
    .into())
}

/// Returns whether the pages of a read have exactly the values that the lease had at the first page.
fn is_one_revision(all: &v1::ReadStateResponse) -> bool {
    // A value that the bot wrote during the read has a later revision than the first page.
    let began_at = all.header.as_ref().map_or(0, |header| header.serial);
    let has_later_value = all.values.iter().any(|value| value.revision > began_at);

    // A value that it deleted leaves no revision, but is missing from the size that the first page reported.
    let sizes = all.values.iter().map(|value| domain::lease_state::size_of(&value.key, &value.value));
    !has_later_value && sizes.sum::<usize>() as u64 == all.size_bytes
}

/// Reads and checks a whole export, so that a bad line deletes nothing.
fn read_export(file: &Path) -> Result<Vec<v1::StateEntry>> {
    let text = text::file::read(file).with_context(|| file.display().to_string())?;
    let mut entries: Vec<v1::StateEntry> = Vec::new();

    for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let invalid = |why: String| Failure::usage(format!("{}:{}: {why}", file.display(), index + 1));
        let value: StateValue = serde_json::from_str(line).map_err(|error| invalid(error.to_string()))?;
        let entry = value.into_entry().map_err(|error| invalid(error.0))?;

        api::check_state_entry(&entry).map_err(invalid)?;
        entries.push(entry);
    }

    // The export of a mistyped name is empty, and so is the file of one that has failed.
    if entries.is_empty() {
        let why = "has no values; nothing was changed. To delete all state, use `tenure lease state delete`";
        return Err(Failure::usage(format!("{} {why}", file.display())).into());
    }

    // A state file is stored as blocks and a head that names them. In the order of the keys, the head is
    // written after its blocks.
    entries.sort_by(|one, other| one.key.cmp(&other.key));
    match entries.windows(2).find(|pair| pair[0].key == pair[1].key) {
        Some(pair) => {
            Err(Failure::usage(format!("{}: the key {:?} is repeated", file.display(), pair[0].key)).into())
        }
        None => Ok(entries),
    }
}

/// Fails unless an import fits in place of the present state. A refusal midway would leave the lease with
/// neither its old values nor the new.
async fn require_memory_for(client: &Client, name: &str, entries: &[v1::StateEntry]) -> Result<()> {
    let sizes = entries.iter().map(|entry| domain::lease_state::size_of(&entry.key, entry.value()));
    let needed = sizes.sum::<usize>() as u64;

    let request = v1::ReadStateRequest { name: name.into(), limit: 1, ..Default::default() };
    let replaced = client.read_state(request).await?.size_bytes;

    // Every node holds the whole state, so the one with the least room decides.
    let statuses = client.statuses(Duration::ZERO).await;
    let memories = statuses.into_iter().filter_map(|(_, status)| status.ok()?.node?.memory);
    let room = |memory: v1::StateMemory| {
        (memory.capacity_bytes + replaced).saturating_sub(memory.state_bytes) + memory.import_room_bytes
    };
    let free = memories.map(room).min();
    let Some(free) = free.filter(|free| needed > *free) else { return Ok(()) };

    let message = format!(
        "the import needs {} KiB of memory, and the cluster has {} KiB left; nothing was changed",
        needed.div_ceil(1024),
        free / 1024
    );
    let next = "delete keys or the state of a lease, or restart each node with more memory";
    Err(Failure::new(Exit::Refused, "LIMIT", message, next).into())
}

/// Replaces all state of a free lease. If it fails midway, the lease has only a part of the new values.
async fn replace(
    client: &Client,
    name: &str,
    mut entries: Vec<v1::StateEntry>,
    reason: v1::Reason,
    format: Format,
) -> Result<()> {
    let holder = format!("{} ({})", domain::lease_state::IMPORT_HOLDER, actor());
    let lease = match client.try_acquire(&LeaseOptions::new(name, holder, TTL)).await? {
        Acquisition::Granted(lease) => lease,
        Acquisition::Held(held) => {
            let message = format!("{name} is held by {}; nothing was changed", held.holder());
            return Err(
                Failure::new(Exit::Conflict, "HELD", message, "stop the bot and its standbys first").into()
            );
        }
    };

    // An imported state file gets this grant's token, so that it counts as newer than the copies on all
    // machines.
    entries.iter_mut().for_each(|entry| state_file::adopt(entry, lease.token()));

    let request = v1::WriteStateRequest { name: name.into(), token: lease.token(), ..Default::default() };

    // The block catches every early return, so that the lease is released after a failure too.
    let written = async {
        let mut reply = client
            .write_state(v1::WriteStateRequest { clear: true, reason: Some(reason), ..request.clone() })
            .await?;
        for entries in batches(entries) {
            reply = client.write_state(v1::WriteStateRequest { entries, ..request.clone() }).await?;
        }
        anyhow::Ok(reply)
    }
    .await;

    // If this fails, the lease expires.
    let _ = lease.release().await;
    print_written(written?, format)
}

/// Splits the entries into writes, in their order. The last entry of a batch can exceed its byte limit.
fn batches(entries: Vec<v1::StateEntry>) -> Vec<Vec<v1::StateEntry>> {
    let mut batches: Vec<Vec<v1::StateEntry>> = Vec::new();
    let mut bytes = 0;
    for entry in entries {
        let entry_bytes = entry.key.len() + entry.value().len();
        match batches.last_mut() {
            Some(batch) if bytes < IMPORT_BYTES_PER_WRITE && batch.len() < IMPORT_VALUES_PER_WRITE => {
                bytes += entry_bytes;
                batch.push(entry);
            }
            _ => {
                bytes = entry_bytes;
                batches.push(vec![entry]);
            }
        }
    }
    batches
}

async fn choose(client: &Client, name: &str, paths: &[PathBuf], contents: Contents) -> Result<()> {
    let choice = match contents {
        Contents::Cluster => Choice::Cluster,
        Contents::Local => Choice::Local,
        Contents::Empty => Choice::Empty,
    };

    // The holder's next save would overtake the local file again.
    if let (Choice::Local, Some(holder)) = (choice, client.get_lease(name).await?.holder) {
        let message =
            format!("{name} is held by {holder}, whose file would overtake this one; nothing was changed");
        return Err(Failure::new(Exit::Conflict, "HELD", message, "stop that bot first").into());
    }

    let chosen = async { StateFiles::new(name, paths)?.choose(client, choice).await };
    match chosen.await {
        Ok(()) => say("chosen; a waiting `lease exec` notices it by itself"),
        Err(state_file::Error::Usage(message)) => return Err(Failure::usage(message).into()),
        Err(state_file::Error::Cluster(error)) => return Err(error.into()),
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use domain::limits::STATE_VALUE_BYTES_MIN;

    use super::*;

    #[test]
    fn export_without_values_is_refused() {
        for text in ["", "\n \r\n", "\u{feff}"] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();

            let refusal = read_export(file.path()).unwrap_err().to_string();
            assert!(refusal.contains("has no values"), "{text:?}: {refusal}");
        }
    }

    /// At the first page, under the serial 10, the lease had two small values.
    #[test]
    fn export_notices_changes_between_pages() {
        let read = |revisions: &[u64]| v1::ReadStateResponse {
            header: Some(v1::ReplyHeader { serial: 10, ..Default::default() }),
            values: Vec::from_iter(
                revisions.iter().map(|&revision| v1::StateValue { revision, ..Default::default() }),
            ),
            size_bytes: 2 * STATE_VALUE_BYTES_MIN as u64,
            ..Default::default()
        };

        assert!(is_one_revision(&read(&[9, 10])));
        assert!(!is_one_revision(&read(&[9, 11])), "the second value was written");
        assert!(!is_one_revision(&read(&[9])), "the second value was deleted");
    }
}
