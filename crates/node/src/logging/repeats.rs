//! Limits the repeats of log lines, so that a failure that lasts or a client in a loop cannot fill the disk. The next line of a kind
//! reports how many were left out.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Maximum number of lines of one kind in a [`WINDOW`].
const REPEATS_MAX: u64 = 60;

const WINDOW: Duration = Duration::from_secs(60);

/// Maximum number of kinds with a limit of their own. Clients choose the names of leases, so further kinds share one limit.
const KINDS_MAX: usize = 256;

pub(super) struct Repeats {
    window_began: Instant,
    kinds: HashMap<Option<u64>, Counts>,
}

#[derive(Default)]
struct Counts {
    written: u64,
    suppressed: u64,
}

impl Repeats {
    pub(super) fn new(now: Instant) -> Self {
        Self { window_began: now, kinds: HashMap::new() }
    }

    /// Returns `None` if the line is left out, and else the number of its kind that were left out before it.
    pub(super) fn admit(&mut self, kind: u64, now: Instant) -> Option<u64> {
        if now.duration_since(self.window_began) >= WINDOW {
            self.window_began = now;
            // A count that is not reported within another window is dropped, so that old kinds never keep new ones out.
            self.kinds.retain(|_, counts| std::mem::take(&mut counts.written) > 0 && counts.suppressed > 0);
        }
        let has_own = self.kinds.len() < KINDS_MAX || self.kinds.contains_key(&Some(kind));
        let counts = self.kinds.entry(has_own.then_some(kind)).or_default();
        if counts.written == REPEATS_MAX {
            counts.suppressed += 1;
            return None;
        }
        counts.written += 1;
        Some(std::mem::take(&mut counts.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_window_reports_suppressed_lines() {
        let now = Instant::now();
        let mut repeats = Repeats::new(now);
        assert_eq!((0..REPEATS_MAX + 7).filter_map(|_| repeats.admit(1, now)).count() as u64, REPEATS_MAX);
        assert_eq!(repeats.admit(2, now), Some(0));
        assert_eq!([1, 1].map(|kind| repeats.admit(kind, now + WINDOW)), [Some(7), Some(0)]);
    }

    #[test]
    fn kinds_beyond_limit_share_one() {
        let now = Instant::now();
        let mut repeats = Repeats::new(now);
        let written = (0..10_000).filter_map(|kind| repeats.admit(kind, now)).count();
        assert_eq!(written, KINDS_MAX + REPEATS_MAX as usize);
    }
}
