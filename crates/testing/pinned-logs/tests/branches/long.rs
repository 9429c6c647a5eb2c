//! A pinned log *holds* a branch on the feature level in `apply` if its replay fails with that branch
//! inverted.
//!
//! For a branch that is not held, add a log that reaches it at the level before, pinned by the last release.

use std::collections::BTreeSet;
use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use pinned_logs::PinnedLog;
use planted::branches::trial;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// The branches that no log holds, by the end of their line.
const UNHELD: [&str; 3] = [
    // Only the check of a request's permissions reads this, before the log.
    "level::WHOLE_LEASE_NAMES });",
    // These need a store that is full of orders, whose log would take megabytes.
    "!begins_entry && desk.clock.level < level::KEY_EVICTION {",
    "|| desk.clock.level >= level::RISK_RULES",
];

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let paths = directory.read_dir().expect("it exists").map(|entry| entry.expect("it is readable").path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Returns the file and the line of each comparison with a level in the sources of `apply`.
fn branches_in_source() -> BTreeSet<(String, u32)> {
    let mut branches = BTreeSet::new();
    for path in files_below(&Path::new(ROOT).join("crates/core/domain/src")) {
        let file = path.strip_prefix(ROOT).expect("it is below").display().to_string();
        let text = fs::read_to_string(&path).expect("it is text");

        for (line, code) in (1..).zip(text.lines()) {
            let compares = [">= ", "< ", "crosses("].iter().any(|word| code.contains(word));
            if compares && code.contains("level::") && !UNHELD.iter().any(|part| code.ends_with(part)) {
                branches.insert((file.clone(), line));
            }
        }
    }
    branches
}

#[test]
#[ignore = "takes minutes; see CONTRIBUTING.md"]
fn inverted_branches_fail_a_replay() {
    let files = files_below(&Path::new(ROOT).join("tests/fixtures/logs"));
    let mut logs =
        Vec::from_iter(files.iter().flat_map(|file| pinned_logs::read(file).expect("it is intact")));
    logs.sort_by_key(PinnedLog::command_count);

    let mut unheld = branches_in_source();
    assert!(unheld.len() > 100, "the sources were not read");

    // The shortest logs come first, so most branches are held before a long one is replayed.
    for log in &logs {
        if unheld.is_empty() {
            break;
        }

        for branch @ (file, line) in trial(None, || log.replay().is_ok()).1 {
            let name = (file.to_owned(), line);
            if unheld.contains(&name) {
                let (passes, _) = trial(Some(branch), || catch_unwind(|| log.replay().is_ok()));
                if !passes.unwrap_or(false) {
                    unheld.remove(&name);
                }
            }
        }
    }

    assert!(unheld.is_empty(), "no pinned log holds these branches: {unheld:#?}");
}
