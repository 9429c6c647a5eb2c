//! This build gives the results of each release in `tests/fixtures/logs`.
//!
//! A failure means that nodes of this build and of that release would disagree. Never write the logs again:
//! let the new behaviour wait for a feature level.

use std::collections::BTreeSet;
use std::path::Path;

/// Replays the logs of one source, for each release. Returns the feature levels at which they end.
fn replay(source: &str) -> BTreeSet<u32> {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fixtures/logs");

    let mut levels = BTreeSet::new();
    for release in releases.read_dir().expect("the fixtures exist") {
        let file = release.expect("the directory can be read").path().join(source).with_extension("zst");
        for log in pinned_logs::read(&file).expect("the file is intact") {
            let state = log.replay().unwrap_or_else(|error| panic!("{}: {error:#}", file.display()));
            levels.insert(state.level().0);
        }
    }
    levels
}

#[test]
fn golden_scripts_give_pinned_results() {
    assert!(replay("scripts").is_superset(&[3, 4, 5, 6, 7, 8].into()));
}

#[test]
fn risk_checker_gives_pinned_results() {
    assert!(replay("risk-checker").is_superset(&[5, 6, 7, 8].into()));
}

#[test]
fn simulation_gives_pinned_results() {
    assert!(replay("simulation").is_superset(&[6, 7, 8].into()));
}

/// These logs reach the other arm of a branch on the level. Some are recordings that were pinned at a level
/// below their own, and the others are named after their case.
#[test]
fn logs_for_branches_give_pinned_results() {
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fixtures/logs/0.6.0");

    let mut levels = BTreeSet::new();
    for file in ["lowered.zst", "branches.zst"] {
        for log in pinned_logs::read(&release.join(file)).expect("the file is intact") {
            levels.insert(log.replay().unwrap_or_else(|error| panic!("{error:#}")).level().0);
        }
    }
    assert_eq!(levels, [3, 4, 5, 6, 7, 8].into());
}
