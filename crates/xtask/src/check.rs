//! `cargo xtask check`, which only reads, and `cargo xtask fix`, which writes.
//!
//! `check` runs all steps, even if one fails, and lists the failed ones at the end.

use anyhow::Result;

use crate::profile::cargo_ci;
use crate::run::{cargo, succeeds};
use crate::{circles, compatibility, documents, fuzz, linters, rules, tidy};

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
    step("circles of imports", print_findings(circles::too_large()?));
    step("tidiness", print_findings(tidy::untidy()?));
    step("completeness of the documents", print_findings(documents::incomplete()?));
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
        & succeeds(cargo_ci("clippy").args(lints))?
        & succeeds(cargo().args(["fmt", "--all"]))?
        & succeeds(cargo().args(FORMAT_FUZZ))?)
}
