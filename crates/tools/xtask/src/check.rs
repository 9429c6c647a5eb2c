//! `cargo xtask check`, which only reads, and `cargo xtask fix`, which writes.
//!
//! `check` runs all steps, even if one fails, and lists the failed ones at the end.

use anyhow::Result;

use crate::profile::{self, Profile, cargo_workspace};
use crate::run::{cargo, root, succeeds};
use crate::{compatibility, documents, features, linters, reference, rules, structure, tidy};

/// Flags of rustdoc. The module list in a crate's header also links to private modules.
const RUSTDOC_FLAGS: &str =
    "--document-private-items --deny warnings --allow rustdoc::private-intra-doc-links";

/// Script that documents a library in place of running its examples.
const RUSTDOC_WRAPPER: &str = "crates/tools/xtask/rustdoc-wrapper.sh";

/// The name of a check, and whether it has passed.
type Outcome = (&'static str, bool);

/// Runs every check. Returns false if any of them failed.
pub(crate) fn check() -> Result<bool> {
    let lints = ["--quiet", "--all-targets", "--", "--deny", "warnings"];

    let mut outcomes = vec![
        ("lints", succeeds(cargo_workspace("clippy").args(lints))?),
        (
            "documents",
            succeeds(
                cargo_workspace("doc").args(["--quiet", "--no-deps"]).env("RUSTDOCFLAGS", RUSTDOC_FLAGS),
            )?,
        ),
    ];
    outcomes.extend(check_files()?);
    Ok(sum_up(&outcomes))
}

/// Runs the checks beside a test run, whose build of `targets` has run clippy already.
pub(crate) fn check_after_build(targets: &[&str]) -> Result<bool> {
    let mut outcomes = vec![
        ("lints", print_findings(profile::warnings(targets)?)),
        ("documents", document_built_libraries()?),
        ("shared build", print_findings(features::unshared()?)),
    ];
    outcomes.extend(check_files()?);
    Ok(sum_up(&outcomes))
}

/// Runs rustdoc on each library. `cargo doc` would check every dependency once more, but for examples cargo
/// gives rustdoc the dependencies that are built already.
fn document_built_libraries() -> Result<bool> {
    let mut cargo = cargo_workspace("test");
    cargo.args(["--quiet", "--doc", "--no-fail-fast"]);
    cargo.env("RUSTDOC", root().join(RUSTDOC_WRAPPER)).env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
    succeeds(cargo.env("DOCUMENTS", Profile::Dev.directory().join("doc")))
}

/// Runs the checks that compile no Rust.
fn check_files() -> Result<Vec<Outcome>> {
    Ok(vec![
        ("format", succeeds(cargo().args(["fmt", "--all", "--check"]))?),
        ("Python", linters::python()?),
        ("JavaScript", linters::javascript()?),
        ("shell", linters::shell()?),
        ("dependency rules", print_findings(rules::broken()?)),
        ("cycles", print_findings(structure::cycles::too_large()?)),
        ("size of types", print_findings(structure::methods::too_many()?)),
        ("tidiness", print_findings(tidy::untidy()?)),
        ("manual", print_findings(documents::check_manual()?)),
        ("reference tables", print_findings(reference::stale()?)),
        ("compatibility page", compatibility::is_current()?),
    ])
}

fn sum_up(outcomes: &[Outcome]) -> bool {
    let failed: Vec<&str> =
        outcomes.iter().filter(|(_, has_passed)| !has_passed).map(|(name, _)| *name).collect();
    if failed.is_empty() {
        println!("check: passed");
    } else {
        println!("check: failed: {}", failed.join(", "));
    }
    failed.is_empty()
}

fn print_findings(findings: Vec<String>) -> bool {
    for finding in &findings {
        eprintln!("error: {finding}");
    }
    findings.is_empty()
}

pub(crate) fn fix() -> Result<bool> {
    let lints = ["--quiet", "--all-targets", "--fix", "--allow-dirty", "--allow-staged"];
    Ok(compatibility::fix()?
        & reference::fix()?
        & succeeds(cargo_workspace("clippy").args(lints))?
        & succeeds(cargo().args(["fmt", "--all"]))?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::profile::WRAPPER;
    use crate::run::{cargo, root};

    #[test]
    fn stale_lock_file_fails_every_task() {
        let place = tempfile::tempdir().unwrap();
        let stale = "version = 4\n\n[[package]]\nname = \"xtask\"\nversion = \"0.1.0\"\n";
        let files = [
            (".cargo/config.toml", &*fs::read_to_string(root().join(".cargo/config.toml")).unwrap()),
            ("Cargo.toml", "[package]\nname = \"xtask\"\nversion = \"0.2.0\"\nedition = \"2024\"\n"),
            ("Cargo.lock", stale),
            ("src/main.rs", "fn main() {}"),
        ];
        for (name, text) in files {
            let file = place.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }

        let mut task = cargo();
        task.current_dir(&place).env_remove("CARGO_TARGET_DIR").args(["xtask", "check"]);
        let ran = task.env("RUSTC_WORKSPACE_WRAPPER", root().join(WRAPPER)).output().unwrap();

        assert!(
            !ran.status.success() && String::from_utf8_lossy(&ran.stderr).contains("--locked"),
            "{ran:?}"
        );
        assert_eq!(fs::read_to_string(place.path().join("Cargo.lock")).unwrap(), stale);
    }
}
