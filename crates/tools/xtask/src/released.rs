//! The last release: its sources, its program, and programs that were written for its clients. All is built
//! below `target/released`.

use std::env::join_paths;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use crate::run::{cargo, quietly, root, succeeds, target};
use crate::runner::Environment;

/// Commit of the last release, whose nodes must agree with those of this build.
const COMMIT: &str = "59dd6c19";

/// Programs for the Rust clients of the releases, beside the last release's own example.
const DESK_PROGRAM: &str = "tests/fixtures/clients/0.6.0/desk.rs";
const STANDBY_PROGRAM: &str = "tests/fixtures/clients/0.6.0/standby.rs";
const HALT_PROGRAM: &str = "tests/fixtures/clients/0.6.0/halt.rs";

/// Builds the program `tenure` of the release, and returns its path.
pub(crate) fn program() -> Result<PathBuf> {
    let sources = sources()?;
    let build = sources.join("target");

    let mut cargo = cargo();
    cargo.current_dir(&sources).env("CARGO_TARGET_DIR", &build);
    let is_built = succeeds(cargo.args(["build", "--locked", "--release", "--package", "tenure"]))?;
    ensure!(is_built, "the build of the released commit {COMMIT} failed; see the errors above");
    Ok(build.join("release/tenure"))
}

/// Builds the release's Rust programs with its library and with the present one. Returns the variables that
/// name them, and both Python libraries.
pub(crate) fn clients() -> Result<Environment> {
    let sources = sources()?;
    let programs = [
        ("bot", sources.join("crates/tenure-client/examples/bot.rs")),
        ("desk", root().join(DESK_PROGRAM)),
        ("standby", root().join(STANDBY_PROGRAM)),
        ("halt", root().join(HALT_PROGRAM)),
    ];

    let mut built = build_with(&sources, "released", &programs)?;
    built.extend(build_with(&root(), "present", &programs)?);

    let libraries = [sources, root()].map(|checkout| checkout.join("clients/python/src"));
    Ok(vec![
        ("TENURE_RUST_PROGRAMS", join_paths(built)?),
        ("TENURE_PYTHON_LIBRARIES", join_paths(libraries)?),
    ])
}

/// Builds programs as a user does, in a package `name` that depends on the client in a checkout. `programs`
/// has the name and the source file of each. Returns the paths of the executables.
fn build_with(checkout: &Path, name: &str, programs: &[(&str, PathBuf)]) -> Result<Vec<PathBuf>> {
    let package = directory().join(name);
    let build = directory().join("clients");

    let client = checkout.join("crates/tenure-client");
    let mut manifest = format!(
        r#"package = {{ name = "{name}", edition = "2024" }}
workspace = {{}}
profile.dev.debug = false

[dependencies]
tenure-client = {{ path = {client:?} }}
tokio = {{ version = "1", features = ["macros", "rt-multi-thread", "time"] }}
"#
    );
    let mut built = Vec::new();
    for (program, source) in programs {
        manifest += &format!("[[bin]]\nname = \"{name}-{program}\"\npath = {source:?}\n");
        built.push(build.join(format!("debug/{name}-{program}")));
    }

    fs::create_dir_all(&package)?;
    fs::write(package.join("Cargo.toml"), manifest)?;
    // Cargo keeps the versions of this file, and drops the crates that the package does not need.
    fs::copy(checkout.join("Cargo.lock"), package.join("Cargo.lock"))?;

    let is_built = succeeds(cargo().current_dir(package).env("CARGO_TARGET_DIR", build).arg("build"))?;
    ensure!(
        is_built,
        "a program of the last release does not build with the {name} client; see the errors above"
    );
    Ok(built)
}

/// Returns the sources of the release, which are checked out as a git worktree unless they are present.
fn sources() -> Result<PathBuf> {
    let sources = directory().join(COMMIT);
    if !sources.exists() {
        let mut git = Command::new("git");
        quietly(
            git.current_dir(root())
                .args(["worktree", "add", "--force", "--detach"])
                .arg(&sources)
                .arg(COMMIT),
        )?;
    }
    Ok(sources)
}

fn directory() -> PathBuf {
    target().join("released")
}
