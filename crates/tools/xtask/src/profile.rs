//! Cargo's profiles, and the builds of the program with them.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::run::{cargo, root, succeeds, target};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    /// One build for lints, tests, the simulation and the program under test.
    Ci,
    /// The program as users build it.
    Release,
}

impl Profile {
    /// Returns the directory with the results of a build.
    pub(crate) fn directory(self) -> PathBuf {
        target().join(if self == Self::Ci { "ci" } else { "release" })
    }

    /// Builds the program and returns its path.
    pub(crate) fn program(self) -> Result<PathBuf> {
        if self == Self::Ci {
            return binary("tenure");
        }

        built(cargo().args(["build", "--release", "--package", "tenure"]))?;
        Ok(self.directory().join("tenure"))
    }
}

/// Builds a program of the workspace in the profile `ci`, and returns its path.
pub(crate) fn binary(name: &str) -> Result<PathBuf> {
    build(&["--bin", name])?;
    Ok(Profile::Ci.directory().join(name))
}

/// Returns a command of cargo for the whole workspace in the profile `ci`. For a single package cargo would choose other
/// features of the dependencies, and build them once more.
///
/// The planted bugs are compiled in, so that the program under test and the simulation share their libraries. Only the simulation
/// and the risk checker can activate one. The feature `foreign-tools` adds the tests that cannot run without xtask.
pub(crate) fn cargo_ci(command: &str) -> Command {
    let mut cargo = cargo();
    let profile = if command.starts_with("nextest") { "--cargo-profile" } else { "--profile" };
    cargo.args(command.split(' ')).args([
        profile,
        "ci",
        "--workspace",
        "--features",
        "planted,foreign-tools",
    ]);
    cargo.env("RUSTC_WORKSPACE_WRAPPER", root().join("crates/tools/xtask/unoptimised-tests.sh"));
    cargo
}

/// Builds these targets in the profile `ci`, and the program `bare_log` of the power cuts.
pub(crate) fn build(targets: &[&str]) -> Result<()> {
    // With an example among the targets, the dependencies have the same features as in the tests.
    built(cargo_ci("build").args(["--example", "bare_log"]).args(targets))
}

fn built(command: &mut Command) -> Result<()> {
    ensure!(succeeds(command)?, "the build failed; see the errors above");
    Ok(())
}
