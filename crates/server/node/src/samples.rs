//! Takes the samples for charts on a thread of their own, and keeps them in the file `samples` of the data
//! directory.
//!
//! The file is only a cache. It is never synced and in no backup, and a missing or damaged one must never
//! stop the node.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use api::account::Sampler;
use consensus::limits::SAMPLE_FILE_BYTES_MAX;
use consensus::{Replica, Samples};

use crate::host;
use crate::listeners::start_runtime;

const FILE: &str = "samples";

/// Time between two writes of the file. After a restart the other nodes supply the samples since the last
/// one.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) fn start(replica: &Replica, data: &Path) -> Result<()> {
    start_runtime("samples")?.spawn(run(replica.clone(), data.join(FILE)));
    Ok(())
}

/// Loads the file, then takes samples for ever and saves them every [`SAVE_INTERVAL`]. It blocks its thread
/// for the file: a slow disk costs samples, and nothing else.
async fn run(replica: Replica, file: PathBuf) {
    match load(replica.samples(), &file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, file = %file.display(), "the samples for charts are ignored; other nodes supply theirs");
        }
        _ => {}
    }

    let mut sampler = Sampler::new(replica.clone(), Arc::new(host::wall_ms));
    let mut saved_at: Option<Instant> = None;
    let mut has_failed = false;
    loop {
        let is_recorded = sampler.sample().await;
        if is_recorded && saved_at.is_none_or(|at| at.elapsed() >= SAVE_INTERVAL) {
            saved_at = Some(Instant::now());
            let saved = save(replica.samples(), &file);

            // One warning is enough until a write succeeds again.
            if let Err(error) = &saved
                && !has_failed
            {
                tracing::warn!(%error, file = %file.display(), "the samples for charts cannot be saved");
            }
            has_failed = saved.is_err();
        }
        sampler.wait().await;
    }
}

fn load(samples: &Samples, file: &Path) -> io::Result<()> {
    // A longer file is cut, and then fails its checksum.
    let mut content = Vec::new();
    File::open(file)?.take(SAMPLE_FILE_BYTES_MAX as u64).read_to_end(&mut content)?;

    if samples.add_file(&content, host::wall_ms()) {
        Ok(())
    } else {
        Err(io::Error::other("the file is damaged"))
    }
}

/// Replaces the file through a rename, so that a failed write leaves the old one.
fn save(samples: &Samples, file: &Path) -> io::Result<()> {
    let draft = file.with_extension("new");
    let saved = fs::write(&draft, samples.to_file()).and_then(|()| fs::rename(&draft, file));

    // A full disk needs the space for its log.
    if saved.is_err() {
        let _ = fs::remove_file(&draft);
    }
    saved
}
