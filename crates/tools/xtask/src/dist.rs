//! `cargo xtask dist`: builds what users install, into `target/dist`: a Debian package, an archive for other
//! systems, the debug information, an SBOM and checksums.
//!
//! The same commit gives the same bytes: all times are that of the commit, no path of this machine is in
//! the program, and the counts that guide the compiler are in the repository ([`training`]).
//! `cargo xtask dist --test` then installs the results on simulated machines ([`trial`]).

mod ansible;
mod by_hand;
mod components;
mod debian;
mod evidence;
mod installation;
mod machine;
mod manual;
mod mistakes;
mod operations;
mod program;
mod site;
mod ten_commands;
mod training;
mod trial;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::run::{existing, output, quietly, root, succeeds, target};
use crate::timing::Timing;
use crate::tools;

pub(crate) use program::build;
pub(crate) use training::train;
pub(crate) use trial::{Part, machines, test};

/// Subject of a build: the version of the workspace, and the commit.
struct Release {
    version: String,
    commit: String,
    /// Seconds since 1970.
    committed_at: String,
}

impl Release {
    /// Describes the present checkout, and warns if it has changes that are not committed.
    fn of_checkout() -> Result<Self> {
        let git = |arguments: &[&str]| -> Result<String> {
            let printed = output(Command::new("git").current_dir(root()).args(arguments))?;
            Ok(printed.trim().to_owned())
        };
        if !git(&["status", "--porcelain"])?.is_empty() {
            eprintln!(
                "WARNING: the checkout has changes that are not committed: nobody can repeat this build"
            );
        }
        Ok(Self {
            version: env!("CARGO_PKG_VERSION").into(),
            commit: git(&["rev-parse", "--short=12", "HEAD"])?,
            committed_at: git(&["log", "-1", "--format=%ct"])?,
        })
    }
}

/// Returns the directory of the results.
fn results() -> PathBuf {
    target().join("dist")
}

/// Builds everything. With `binary` it packages that program instead of a new build.
pub(crate) fn dist(binary: Option<&Path>) -> Result<bool> {
    let mut parts = Timing::begin();
    tools::packaging()?;
    let release = Release::of_checkout()?;

    // Advisories are left out: their database changes daily, and a commit must give the same result later.
    if !succeeds(tools::cargo_plugin(tools::DENY)?.args(["check", "bans", "licenses", "sources"]))? {
        return Ok(false);
    }
    parts.end("rules for dependencies");

    let binary = binary.map_or_else(build, existing)?;
    parts.end("build of the program");

    let results = results();
    if results.exists() {
        std::fs::remove_dir_all(&results)?;
    }
    std::fs::create_dir_all(&results)?;

    let stripped = program::split(&binary, &release)?;
    parts.end("debug information");
    let licences = components::list(&release)?;
    parts.end("SBOM and licences");
    debian::package(&stripped, &licences, &release)?;
    parts.end("Debian package");
    archive(&stripped, &licences, &release)?;
    parts.end("archive");

    let sums = write_checksums()?;
    println!("{parts}");
    println!("program: {} MB, {} MB with debug information", megabytes(&stripped)?, megabytes(&binary)?);
    print!("{sums}");
    println!("in {}", results.display());
    Ok(true)
}

fn megabytes(file: &Path) -> Result<u64> {
    Ok(std::fs::metadata(file)?.len() / 1_000_000)
}

/// Packs the program, the documents and the example files for systems without dpkg.
fn archive(program: &Path, licences: &Path, release: &Release) -> Result<()> {
    let name = format!("tenure-{}-linux-{}", release.version, std::env::consts::ARCH);
    let directory = target().join("dist-archive").join(&name);
    if directory.exists() {
        std::fs::remove_dir_all(&directory)?;
    }
    std::fs::create_dir_all(&directory)?;

    std::fs::copy(program, directory.join("tenure"))?;
    std::fs::copy(licences, directory.join(components::LICENCES_FILE))?;
    copy_tracked(&["README.md", "CHANGELOG.md", "LICENSE", "docs", "cluster"], &directory)?;
    crate::site::build(&directory)?;
    copy_tracked(&["deploy/ansible", "deploy/monitoring", "deploy/experiments"], &directory)?;
    copy_tracked(&["deploy/tenure*.service", "deploy/tenure*.timer", "deploy/tenure.sysusers"], &directory)?;

    // Order, owners, modes and times are fixed, so that the same commit gives the same bytes.
    let mut tar = Command::new("tar");
    tar.arg("--directory").arg(target().join("dist-archive")).args(["--sort=name", "--format=gnu"]);
    tar.args(["--owner=0", "--group=0", "--numeric-owner", "--mode=u=rwX,go=rX"]);
    tar.arg(format!("--mtime=@{}", release.committed_at)).args(["--use-compress-program", "gzip -9n"]);
    quietly(tar.arg("--create").arg("--file").arg(results().join(format!("{name}.tar.gz"))).arg(&name))
}

/// Copies the files that git tracks below these paths into the directory `to`, under the same relative paths.
fn copy_tracked(paths: &[&str], to: &Path) -> Result<()> {
    let root = root();
    let files = output(Command::new("git").current_dir(&root).args(["ls-files", "--"]).args(paths))?;
    ensure!(!files.is_empty(), "the repository has no files in {paths:?}");
    for file in files.lines().filter(|file| root.join(file).exists()) {
        let copy = to.join(file);
        std::fs::create_dir_all(copy.parent().context("a file has a directory")?)?;
        std::fs::copy(root.join(file), copy).with_context(|| file.to_owned())?;
    }
    Ok(())
}

/// Writes `SHA256SUMS` and returns its text.
fn write_checksums() -> Result<String> {
    let results = results();
    let mut names = Vec::new();
    for entry in std::fs::read_dir(&results)? {
        names.push(entry?.file_name());
    }
    names.sort();

    let sums = output(Command::new("sha256sum").current_dir(&results).args(names))?;
    std::fs::write(results.join("SHA256SUMS"), &sums)?;
    Ok(sums)
}
