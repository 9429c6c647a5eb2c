//! `cargo xtask dist --test`: tries the results on machines with systemd, in parts that each boot their own
//! machines.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;

use super::site::Site;
use super::{ansible, by_hand, installation, mistakes, operations, program, results, ten_commands};
use crate::run::target;
use crate::timing::Timing;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Part {
    /// Package and archive on single machines
    Package,
    /// The ten commands of the install page, and the operation of that cluster
    Setup,
    /// Mistakes during the installation
    Mistakes,
    /// Installation and upgrade by the Ansible role
    Ansible,
    /// A cluster without set-up, with backups on a network share
    ByHand,
    /// Scripts of Redis clients, in the packaged program
    Scripts,
}

/// Runs the parts in `only`, or all if it is empty. The first failure ends the run with an error.
pub(crate) fn test(only: &[Part]) -> Result<bool> {
    let package = result(".deb")?;
    let parts = if only.is_empty() { Part::value_variants() } else { only };
    let mut timing = Timing::begin();
    for part in parts {
        match part {
            Part::Package => {
                installation::install_and_purge(&package)?;
                installation::take_over(&package)?;
                installation::install_archive(&result(".tar.gz")?)?;
            }
            Part::Setup => {
                let mut site = Site::boot(&package)?;
                ten_commands::test(&site)?;
                operations::test(&mut site)?;
            }
            Part::ByHand => by_hand::test(&package)?,
            Part::Mistakes => mistakes::test(&Site::boot(&package)?)?,
            Part::Ansible => ansible::test(&Site::boot(&package)?)?,
            Part::Scripts => {
                // Another linker and another C++ library than in all other tests: Luau is C++, and jumps
                // across Rust frames.
                let scripts = ["parallel::redis::scripts::"];
                ensure!(
                    crate::test::with_program(&program::stripped(), &scripts, Vec::new())?,
                    "a test has failed"
                );
            }
        }
        timing.end(format!("{part:?}"));
    }
    println!("{timing}");
    Ok(true)
}

/// Boots the machines of the test with a spare one, writes a script for each that runs commands in it, and
/// waits to be ended.
pub(crate) fn machines() -> Result<bool> {
    let mut site = Site::boot(&result(".deb")?)?;
    site.add("node4", "10.0.0.4")?;
    ansible::provide(&site.desk)?;

    let directory = target().join("dist-machine/on");
    std::fs::create_dir_all(&directory)?;
    for machine in site.machines() {
        let script = directory.join(&machine.name);
        std::fs::write(&script, machine.entrance_script()?)?;
        std::fs::set_permissions(&script, Permissions::from_mode(0o755))?;
    }

    println!("ready: desk (10.0.0.100) and node1 to node4 (10.0.0.1 to 4) run until Ctrl-C");
    println!("run a command as root with: {}/desk 'ls -l'", directory.display());
    loop {
        std::thread::park();
    }
}

/// Returns the file with this ending that `cargo xtask dist` has built.
fn result(ending: &str) -> Result<PathBuf> {
    let files = std::fs::read_dir(results()).context("run `cargo xtask dist` first")?;
    let mut files = files.flatten().map(|entry| entry.path());
    let file = files.find(|file| file.to_string_lossy().ends_with(ending));
    file.with_context(|| format!("{} holds no {ending}; run `cargo xtask dist` first", results().display()))
}
