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

/// Packages a stripped program and the licences of its libraries, and copies the package to the results.
/// Fails if lintian does.
pub(super) fn package(program: &Path, licences: &Path, release: &Release) -> Result<()> {
    let stage = target().join("dist-debian");
    if stage.exists() {
        std::fs::remove_dir_all(&stage)?;
    }

    // debhelper expects its files in `debian`, at the top of a source tree.
    let source = stage.join("tenure");
    copy_tracked(&["README.md", "CHANGELOG.md", "docs", "cluster", "deploy"], &source)?;
    crate::site::build(&source)?;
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
    use crate::runner::SKIPPED;
    use crate::tools::SYSTEMD_ANALYZE;

    /// systemd rates the sandbox of a unit from 0 (tight) to 100 (none). No service may exceed 20.
    #[test]
    #[ignore = "needs systemd-analyze"]
    fn units_expose_little() {
        let Some(program) = std::env::var_os(SYSTEMD_ANALYZE) else {
            skip_or_fail(&format!("{SYSTEMD_ANALYZE} is not set; `cargo xtask test` installs what it needs"));
            return;
        };

        for unit in SERVICES {
            let mut analyze = Command::new(&program);
            analyze.args(["security", "--offline=true", "--threshold=20"]);
            let report = analyze.arg(root().join("deploy").join(unit)).output().unwrap();
            assert!(report.status.success(), "{unit}: {}", String::from_utf8_lossy(&report.stdout));
        }
    }

    /// Reports the present test as skipped to xtask. Fails under any other runner, which would count it as
    /// passed.
    fn skip_or_fail(why: &str) {
        let Some(directory) = std::env::var_os(SKIPPED) else { panic!("{why}") };
        let thread = std::thread::current();
        let test = thread.name().expect("a test's thread has its name");
        std::fs::write(Path::new(&directory).join(test), why).expect("xtask has created the directory");
    }
}
