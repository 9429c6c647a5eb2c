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

/// The judge must find the harm of the defaults that feature level 9 has replaced. If a change of the
/// simulation makes a seed miss its harm, `cargo xtask sim --protection --level 8 --seeds 200` names another.
#[test]
fn old_defaults_do_harm() {
    let harms_of_seeds = [("12", &["certainly has (Fees)", "certainly has (NotBought)"][..])];

    for (seed, harms) in harms_of_seeds {
        let (code, violations) = simulate(&["--protection", "--level", "8", "--seed", seed]);
        let missed = Vec::from_iter(harms.iter().filter(|harm| !violations.contains(**harm)));
        assert!(code == Some(1) && missed.is_empty(), "seed {seed} lacks {missed:?}: {violations}");
    }
}

#[test]
fn planted_bug_is_found() {
    let (code, violations) = simulate(&["--seed", "3", "--planted", "end-not-prolonged"]);
    assert!(code == Some(1) && violations.contains("two holders"), "{code:?}: {violations}");
}
