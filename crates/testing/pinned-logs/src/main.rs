//! `pinned-logs RECORDINGS FILE`: pins the recordings in a directory to the results of this build.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};

fn main() -> Result<()> {
    let arguments: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [recordings, file] = &arguments[..] else { bail!("usage: pinned-logs RECORDINGS FILE") };

    let mut logs = pinned_logs::recordings_in(recordings)?;
    for log in &mut logs {
        log.pin().with_context(|| log.name.clone())?;
    }

    let commands: usize = logs.iter().map(pinned_logs::PinnedLog::command_count).sum();
    println!("{}: {} logs with {commands} commands", file.display(), logs.len());
    pinned_logs::write(file, logs)
}
