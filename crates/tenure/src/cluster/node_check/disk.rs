//! Measures how long the disk of the data directory takes to sync. Every write of the cluster waits for that
//! on a majority.
//!
//! It works before the node starts, and while it runs. Its test file has no name, so nothing is left behind.

use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use node::config::Config;

use super::{CheckResult, Level};

/// Number of syncs, and the time after which no further one begins.
const SYNCS: usize = 200;
const SYNC_TIME_MAX: Duration = Duration::from_secs(3);

/// Size of a write: a small log entry, padded to the block of the disk.
const BLOCK: [u8; 4096] = [0x5a; 4096];

/// Time that 99 of 100 syncs must not exceed. Slower disks delay every write, and can cost a busy leader its
/// place.
const SYNC_P99_MAX: Duration = Duration::from_millis(10);

pub(super) fn check(config: &Config) -> CheckResult {
    let name = config.name();
    let data = &config.node.data;
    // systemd creates the directory at the first start; until then the disk above it counts.
    let place = data.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("."));
    let mut times = match measure(place) {
        Ok(times) => times,
        Err(error) => {
            let message = format!("{} cannot be written: {error}", place.display());
            return CheckResult::new(
                &name,
                "disk",
                Level::Critical,
                message,
                "run this as root, or as the node's user",
            );
        }
    };

    times.sort();
    let median = times[times.len() / 2];
    let p99 = times[times.len() * 99 / 100];
    let ms = |time: Duration| time.as_secs_f64() * 1000.0;
    let message = format!("{}: a sync takes {:.1} ms, p99 {:.1} ms", place.display(), ms(median), ms(p99));
    if p99 <= SYNC_P99_MAX {
        return CheckResult::ok(&name, "disk", message);
    }
    let next =
        format!("use a disk that syncs within {} ms, and nothing else beside it", SYNC_P99_MAX.as_millis());
    CheckResult::new(&name, "disk", Level::Warning, message, next)
}

/// Returns the duration of each sync; at least one.
fn measure(directory: &Path) -> io::Result<Vec<Duration>> {
    let mut file = tempfile::tempfile_in(directory)?;
    let began = Instant::now();
    let mut times = Vec::with_capacity(SYNCS);
    while times.is_empty() || (times.len() < SYNCS && began.elapsed() < SYNC_TIME_MAX) {
        let written = Instant::now();
        file.write_all(&BLOCK)?;
        file.sync_data()?;
        times.push(written.elapsed());
    }
    Ok(times)
}
