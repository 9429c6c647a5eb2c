//! A few seeds of the simulation. `cargo xtask test` runs more, and `cargo xtask seeds` fresh ones.

use std::process::Command;

/// Runs the simulation in a process of its own, because it replaces the clocks and the random numbers of
/// that. Returns its exit code and its violations.
fn simulate(arguments: &[&str]) -> (Option<i32>, String) {
    let run = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().expect("it is built");
    (run.status.code(), String::from_utf8_lossy(&run.stderr).into_owned())
}

#[test]
fn cluster_keeps_its_promises_under_faults() {
    for seed in ["1", "2", "3"] {
        let (code, violations) = simulate(&["--seed", seed]);
        assert_eq!(code, Some(0), "seed {seed}: {violations}");
    }
}

#[test]
fn positions_keep_their_stops_under_faults() {
    let (code, violations) = simulate(&["--protection", "--seed", "1"]);
    assert_eq!(code, Some(0), "{violations}");
}

#[test]
fn planted_bug_is_found() {
    let (code, violations) = simulate(&["--seed", "1", "--planted", "end-not-prolonged"]);
    assert!(code == Some(1) && violations.contains("two holders"), "{code:?}: {violations}");
}
