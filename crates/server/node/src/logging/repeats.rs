//! Limits the repeats of log lines, so that a failure that lasts or a client in a loop cannot fill the disk.
//!
//! Each statement in the code has limits of its own, so a flood of one message never hides another. Its next
//! line reports how many were left out.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;

/// Maximum number of lines of one statement about one subject in a [`WINDOW`].
const REPEATS_MAX: u64 = 60;

const WINDOW: Duration = Duration::from_secs(60);

/// Maximum number of subjects with a limit of their own, for each statement. Clients choose the names, so
/// further ones share one.
const SUBJECTS_MAX: usize = 64;

pub(super) type Repeats = HashMap<Identifier, Statement>;

/// Counts of the lines of one log statement.
#[derive(Default)]
pub(super) struct Statement {
    window_began: Option<Instant>,
    /// Lines written in this window, by subject. `None` stands for all subjects beyond [`SUBJECTS_MAX`].
    written: HashMap<Option<u64>, u64>,
    /// Lines left out since the last one that was written.
    suppressed: u64,
}

impl Statement {
    /// Returns `None` if the line is left out, and else the number that were left out before it.
    pub(super) fn admit(&mut self, subject: u64, now: Instant) -> Option<u64> {
        if self.window_began.is_none_or(|began| now.duration_since(began) >= WINDOW) {
            self.window_began = Some(now);
            self.written.clear();
        }

        let has_own_limit = self.written.len() < SUBJECTS_MAX || self.written.contains_key(&Some(subject));
        let written = self.written.entry(has_own_limit.then_some(subject)).or_default();
        if *written == REPEATS_MAX {
            self.suppressed += 1;
            return None;
        }

        *written += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_line_reports_suppressed_ones() {
        let mut statement = Statement::default();
        let now = Instant::now();
        let noisy = 1;
        let quiet = 2;

        let written = (0..REPEATS_MAX + 7).filter_map(|_| statement.admit(noisy, now)).count();
        assert_eq!(written as u64, REPEATS_MAX);

        // Another subject has a limit of its own, and its line reports the count.
        assert_eq!(statement.admit(quiet, now), Some(7));
        assert_eq!(statement.admit(noisy, now), None);

        let later = now + 9 * WINDOW;
        assert_eq!(statement.admit(noisy, later), Some(1));
        assert_eq!(statement.admit(noisy, later), Some(0));
    }

    #[test]
    fn subjects_beyond_limit_share_one() {
        let (mut statement, now) = (Statement::default(), Instant::now());
        let written = (0..10_000).filter_map(|subject| statement.admit(subject, now)).count();
        assert_eq!(written, SUBJECTS_MAX + REPEATS_MAX as usize);
    }
}
