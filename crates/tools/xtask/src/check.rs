//! `cargo xtask check`, which only reads, and `cargo xtask fix`, which writes.
//!
//! `check` runs all steps, even if one fails, and lists the failed ones at the end.

use anyhow::Result;

use crate::profile::cargo_ci;
use crate::run::{cargo, succeeds};
use crate::{compatibility, cycles, documents, fuzz, linters, reference, rules, tidy};

/// `cargo fmt --all` does not reach the fuzz targets.
const FORMAT_FUZZ: [&str; 3] = ["fmt", "--manifest-path", fuzz::MANIFEST];

/// Runs every check. Returns false if any of them failed.
pub(crate) fn check() -> Result<bool> {
    let mut wrong = Vec::new();
    let mut step = |name: &'static str, is_right: bool| {
        if !is_right {
            wrong.push(name);
        }
    };
    step("format", succeeds(cargo().args(["fmt", "--all", "--check"]))?);
    step("format of the fuzz targets", succeeds(cargo().args(FORMAT_FUZZ).arg("--check"))?);
    let lints = ["--quiet", "--all-targets", "--", "--deny", "warnings"];
    step("lints", succeeds(cargo_ci("clippy").args(lints))?);
    let documents = ["--quiet", "--no-deps", "--document-private-items"];
    // The module list in a crate's header also links to private modules.
    let flags = "--deny warnings --allow rustdoc::private-intra-doc-links";
    step("documents", succeeds(cargo_ci("doc").args(documents).env("RUSTDOCFLAGS", flags))?);
    step("Python", linters::python()?);
    step("JavaScript", linters::javascript()?);
    step("shell", linters::shell()?);
    step("dependency rules", print_findings(rules::broken()?));
    step("cycles of imports", print_findings(cycles::too_large()?));
    step("tidiness", print_findings(tidy::untidy()?));
    step("completeness of the documents", print_findings(documents::incomplete()?));
    step("reference tables", print_findings(reference::stale()?));
    step("compatibility page", compatibility::is_current()?);
    if wrong.is_empty() {
        println!("check: passed");
    } else {
        println!("check: failed: {}", wrong.join(", "));
    }
    Ok(wrong.is_empty())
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
        & succeeds(cargo_ci("clippy").args(lints))?
        & succeeds(cargo().args(["fmt", "--all"]))?
        & succeeds(cargo().args(FORMAT_FUZZ))?)
}

#[cfg(test)]
mod tests {
    use std::fs;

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
        let ran = task.output().unwrap();

        assert!(
            !ran.status.success() && String::from_utf8_lossy(&ran.stderr).contains("--locked"),
            "{ran:?}"
        );
        assert_eq!(fs::read_to_string(place.path().join("Cargo.lock")).unwrap(), stale);
    }
}
