//! Records the commands of a test or a checker, if `TENURE_RECORDINGS` names a directory.
//!
//! Each thread appends to a file with its name. For a test that is the test's name, so each golden script
//! becomes a log of its own.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use anyhow::{Context, Result};
use domain::{Command, Position};
use prost::Message;
use wire::Payload;

use crate::PinnedLog;
use crate::step::{Step, members_command};

static DIRECTORY: LazyLock<Option<PathBuf>> =
    LazyLock::new(|| std::env::var_os("TENURE_RECORDINGS").map(PathBuf::from));

pub fn is_recording() -> bool {
    DIRECTORY.is_some()
}

/// Records a command that the caller applies. Does nothing unless [`is_recording`].
pub fn record(at: Position, command: &Command) {
    record_with_key_capacity(at, command, None);
}

/// Records a command that the caller applies to a state whose key store may be smaller than usual.
pub fn record_with_key_capacity(at: Position, command: &Command, key_capacity: Option<usize>) {
    let Some(directory) = &*DIRECTORY else { return };

    let mut step = Step::new(at, command);
    step.key_capacity = key_capacity.map(|capacity| capacity as u64);
    let step = step.encode_length_delimited_to_vec();

    let path = directory.join(std::thread::current().name().unwrap_or("unnamed"));
    let file = OpenOptions::new().create(true).append(true).open(&path);
    if let Err(error) = file.and_then(|mut file| file.write_all(&step)) {
        panic!("cannot record to {}: {error}", path.display());
    }
}

/// Records the commands of a committed log entry.
pub fn record_entry(index: u64, term: u64, entry: &[u8]) {
    match wire::decode_payload(entry).expect("a node has applied the entry") {
        Payload::Blank => {}
        Payload::Membership(membership) => {
            record(Position { index, offset: 0, term, stamp: None }, &members_command(&membership));
        }
        Payload::Batch { stamp, commands } => {
            for (offset, command) in (0..).zip(&commands) {
                record(Position { index, offset, term, stamp: Some(stamp) }, command);
            }
        }
    }
}

/// Returns the recordings in a directory as logs without results, sorted by name.
pub fn recordings_in(directory: &Path) -> Result<Vec<PinnedLog>> {
    let mut logs = Vec::new();
    for file in fs::read_dir(directory).with_context(|| directory.display().to_string())? {
        let file = file?;
        let bytes = fs::read(file.path())?;

        let mut unread = bytes.as_slice();
        let mut steps = Vec::new();
        while !unread.is_empty() {
            steps.push(Step::decode_length_delimited(&mut unread)?);
        }
        logs.push(PinnedLog { name: file.file_name().display().to_string(), steps, ..PinnedLog::default() });
    }

    logs.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(logs)
}
