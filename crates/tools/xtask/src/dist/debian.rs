//! Builds the Debian package with debhelper from `deploy/debian`, and checks it with lintian.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::components::LICENCES_FILE;
use super::{Release, copy_tracked, results};
use crate::run::{output, quietly, root, target};

/// The package's units that run the program.
pub(super) const SERVICES: [&str; 5] = [
    "tenure.service",
    "tenure-backup.service",
    "tenure-backup@.service",
    "tenure-drill.service",
    "tenure-drill@.service",
];

/// Packages a stripped program.
pub(super) fn package(program: &Path, licences: &Path, release: &Release) -> Result<()> {
    let stage = target().join("dist-debian");
    if stage.exists() {
        std::fs::remove_dir_all(&stage)?;
    }
    let source = stage.join("tenure");
    copy_tracked(&["README.md", "CHANGELOG.md", "docs", "cluster", "deploy"], &source)?;
    let rules = std::fs::rename(source.join("deploy/debian"), source.join("debian"));
    rules.context("deploy/debian is not committed")?;
    std::fs::copy(program, source.join("tenure"))?;
    std::fs::copy(licences, source.join(LICENCES_FILE))?;
    std::fs::write(source.join("debian/changelog"), changelog(release)?)?;
    let mut build = Command::new("dpkg-buildpackage");
    build.current_dir(&source).args(["--build=binary", "--no-sign", "--no-check-builddeps"]);
    quietly(build.env("SOURCE_DATE_EPOCH", &release.committed_at))?;

    let architecture = output(Command::new("dpkg").arg("--print-architecture"))?;
    let name = format!("tenure_{}_{}.deb", release.version, architecture.trim());
    let package = stage.join(&name);
    // Root may run lintian only with this option.
    let findings = Command::new("lintian").args(["--allow-root", "--no-cfg"]).arg(&package).output();
    let findings = findings.context("cannot run lintian")?;
    ensure!(findings.status.success(), "lintian: {}", String::from_utf8_lossy(&findings.stdout));
    print!("{}", String::from_utf8_lossy(&findings.stdout));
    std::fs::copy(package, results().join(name))?;
    Ok(())
}

/// Returns the changelog that dpkg needs. It names the commit and leads to the real one.
fn changelog(release: &Release) -> Result<String> {
    let Release { version, commit, committed_at } = release;
    let date =
        output(Command::new("date").args(["--utc", "--rfc-email", "--date", &format!("@{committed_at}")]))?;
    let control = std::fs::read_to_string(root().join("deploy/debian/control"))?;
    let maintainer = control.lines().find_map(|line| line.strip_prefix("Maintainer: "));
    let maintainer = maintainer.context("deploy/debian/control names no maintainer")?;
    Ok(format!(
        "tenure ({version}) unstable; urgency=medium\n\n  * Built from commit {commit}. The changes are in CHANGELOG.md.\n\n \
         -- {maintainer}  {date}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_expose_little() {
        for unit in SERVICES {
            let mut analyze = Command::new("systemd-analyze");
            analyze
                .args(["security", "--offline=true", "--threshold=20"])
                .arg(root().join("deploy").join(unit));
            match analyze.output() {
                Ok(said) => {
                    assert!(said.status.success(), "{unit}: {}", String::from_utf8_lossy(&said.stdout))
                }
                Err(error) => eprintln!("SKIPPED: systemd-analyze cannot be run: {error}"),
            }
        }
    }
}
