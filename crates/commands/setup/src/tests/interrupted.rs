//! Random sequences of commands, each killed at a random step and then repeated.
//!
//! No key may change, and the result must equal that of commands that were never killed. `SETUP_SEEDS=N` runs
//! more seeds.

use std::fs;

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::machine::Host;
use super::{Desk, Files, differing, files};
use crate::disk::STEPS_LEFT;

const SEEDS: u64 = 3;
const COMMANDS_OF_SEED: usize = 4;

const COMMANDS: [&str; 7] = [
    "renew DIR",
    "notify DIR json=HOME/url",
    "notify DIR discord=HOME/url --remove slack",
    "notify DIR slack=HOME/url --remove json",
    "move DIR --node b=NET.4",
    "move DIR --node b=NET.5 --node c=NET.6",
    "replace DIR --all-lost --node c=NET.7",
];

#[test]
fn repeated_commands_finish_killed_ones() {
    let seeds = std::env::var("SETUP_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    (0..seeds).for_each(run);
}

fn run(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);

    // The reference runs the same commands on the same addresses, and is never killed.
    let reference = Desk::empty();
    let desk = Desk { network: reference.network.clone(), ..Desk::empty() };
    let reference_host = Host::new();
    let host = Host::new();

    let mut lines = vec!["CREATE"];
    lines.extend((0..COMMANDS_OF_SEED).map(|_| COMMANDS[random.random_range(..COMMANDS.len())]));
    for line in lines {
        println!("seed {seed}: {line}");
        let steps = count_steps(|| reference.run(line).map(drop));
        let before = desk.files();
        kill(steps, &mut random, || desk.run(line).map(drop));
        let killed = desk.files();
        desk.run(line).unwrap();

        let finished = desk.files();
        for (path, text) in before.iter().chain(&killed).filter(|(path, _)| is_secret(path)) {
            assert_eq!(finished.get(path), Some(text), "{path} has changed");
        }
        assert_eq!(comparable(&desk, finished), comparable(&reference, reference.files()));
        ["a", "b", "c"].into_iter().for_each(|node| desk.assert_certified(node));

        // Both machines get the same folder, so that their files can be compared as they are.
        let folder = ["a", "a", "operator"][random.random_range(..3usize)];
        let steps = count_steps(|| reference_host.install(&desk, folder).map(drop));
        kill(steps, &mut random, || host.install(&desk, folder).map(drop));
        assert!(!host.install(&desk, folder).unwrap().restart_needed);
        assert_same(&host, &reference_host, steps > 0);
    }
}

/// Runs a command to its end, and returns the number of points at which it could have been interrupted.
fn count_steps(command: impl FnOnce() -> Result<()>) -> usize {
    STEPS_LEFT.set(usize::MAX);
    command().unwrap();
    usize::MAX - STEPS_LEFT.get()
}

/// Runs a command, and interrupts it at a random one of its steps.
fn kill(steps: usize, random: &mut StdRng, command: impl FnOnce() -> Result<()>) {
    if steps > 0 {
        STEPS_LEFT.set(random.random_range(..steps));
        assert!(command().is_err());
        STEPS_LEFT.set(usize::MAX);
    }
}

fn is_secret(path: &str) -> bool {
    [".key", ".token", ".password"].iter().any(|ending| path.ends_with(ending))
}

/// Replaces what is random in a folder. Copies of one secret must still be equal.
fn comparable(desk: &Desk, files: Files) -> Files {
    let id = crate::folder::Folder::open(&desk.path("")).unwrap().settings.id;
    let hashes = ["admin", "backup"]
        .map(|user| access::token::hex_hash_of(files[&format!("operator/{user}.token")].trim()));
    let replace = |(path, text): (&String, &String)| {
        let first_copy = files.iter().find(|(_, other)| *other == text).unwrap().0;
        let text = match is_secret(path) || path.ends_with(".crt") {
            true => first_copy.clone(),
            false => text.replace(&id, "ID").replace(&hashes[0], "ADMIN").replace(&hashes[1], "BACKUP"),
        };
        (path.clone(), text)
    };
    files.iter().map(replace).collect()
}

/// Fails unless both machines have the same files and units. `has_changed`: the last installation had work to
/// do.
fn assert_same(host: &Host, reference: &Host, has_changed: bool) {
    assert_eq!(differing(&host.files(), &reference.files()), [""; 0]);
    assert_eq!(host.systemd.enabled, reference.systemd.enabled);
    assert!(host.systemd.active.borrow().keys().eq(reference.systemd.active.borrow().keys()));

    // The units must have read the new files, also if the killed run had written all of them.
    let stale = differing(&host.systemd.loaded.borrow(), &files(&host.path("etc/tenure")));
    assert!(!has_changed || stale.iter().all(|path| path.starts_with("installed/")), "{stale:?}");

    for directory in ["var/backups/tenure/desk", "root/.config/tenure"] {
        let mode = |host: &Host| fs::metadata(host.path(directory)).ok().map(|found| found.permissions());
        assert_eq!(mode(host), mode(reference), "{directory}");
    }
}
