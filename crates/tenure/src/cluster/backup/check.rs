//! `tenure check backup`: judges a directory of backups for a monitoring system.
//!
//! It asks no node and writes nothing. It checks only the last restore point; `backup verify` checks all.

use std::path::Path;
use std::time::Duration;

use backup::{Error, Point, Timestamp};

use super::{repository, space};
use crate::cluster::check::{Answer, Level};

/// Checks the age and the files of the last restore point, whether log was lost before it, and whether the
/// disk fills soon.
pub(in crate::cluster) fn check(directory: &Path, max_age: Duration) -> Answer {
    let answer = |status, message| Answer { check: "backup", status, message };
    let repository = repository(directory);
    let last = repository.last_point().and_then(|last| Ok((repository.history_files_missing(&last)?, last)));
    let (history_files_missing, last) = match last {
        Ok(last) => last,
        Err(error @ Error::Io(_)) => return answer(Level::Unknown, error.to_string()),
        Err(error) => return answer(Level::Critical, error.to_string()),
    };

    let (mut level, mut message) = judge_age(last.time, Timestamp(node::host::wall_ms()), max_age);
    let filling_disk = space::warning(&repository, repository.bytes_needed(&last));
    let warnings = [flaw(&last, history_files_missing), filling_disk];
    for warning in warnings.into_iter().flatten() {
        level = level.max(Level::Warning);
        message += &format!("; {warning}");
    }

    // The directory can be new on purpose, and its backup is sound. So the exit code stays.
    if let Some(doubt) = repository.earlier_backup_warning() {
        message += &format!("; {doubt}");
    }
    answer(level, message)
}

fn judge_age(last: Timestamp, now: Timestamp, max_age: Duration) -> (Level, String) {
    // Such a backup would look fresh until its time has come, even if no other followed it.
    let ahead = last.since(now);
    if ahead > max_age {
        let message = format!(
            "the last backup is {} ahead of this machine's clock, so its age is unknown: check the time service (NTP)",
            in_words(ahead)
        );
        return (Level::Critical, message);
    }

    let age = now.since(last);
    let message = format!("the last backup is {} old", in_words(age));
    if age > max_age {
        return (Level::Critical, format!("{message}, more than {}", in_words(max_age)));
    }
    (Level::Ok, message)
}

/// Returns the first reason why a restore point, which can be restored, is incomplete.
fn flaw(last: &Point, history_files_missing: usize) -> Option<String> {
    if let Some(gap) = last.gap {
        let lost = format!("log entries {} to {} before it were never archived", gap.first, gap.last);
        return Some(format!("{lost}: run backups more often"));
    }
    if history_files_missing > 0 {
        return Some(format!("{history_files_missing} of its history files are missing"));
    }
    last.unproven.then(|| "it was made without a quorum, and can lack writes".to_owned())
}

fn in_words(duration: Duration) -> String {
    humantime::format_duration(Duration::from_secs(duration.as_secs())).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn max_age_holds_in_both_directions() {
        let level = |age_ms: i64| judge_age(Timestamp(-age_ms), Timestamp(0), Duration::from_secs(1)).0;
        let expected = [Level::Critical, Level::Ok, Level::Ok, Level::Critical];
        assert_eq!([-1001, -1000, 1000, 1001].map(level), expected);
    }
}
