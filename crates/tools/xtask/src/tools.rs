//! Finds foreign programs for the tests, the benchmarks and `cargo xtask dist`, and installs the missing
//! ones.
//!
//! A program on `PATH` is used as it is. Root installs Debian packages with apt; another user can only unpack
//! some of them below `target/tools`. Libraries for Python and Node.js are always there
//! ([`crate::libraries`]). Only apt installs outside `target`. [`crate::test_tools`] knows which test needs
//! which program.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::libraries;
use crate::run::{cargo, output, quietly, root, target};
use crate::runner::Environment;

/// Environment variables with the path of each tool.
pub(crate) const PYTHON: &str = "TENURE_PYTHON";
pub(crate) const VENUE_PYTHON: &str = "TENURE_VENUE_PYTHON";
pub(crate) const NODE_MODULES: &str = "TENURE_NODE_MODULES";
pub(crate) const CHROMIUM: &str = "TENURE_CHROMIUM";
pub(crate) const CONSOLE_MODULES: &str = "TENURE_CONSOLE_MODULES";
pub(crate) const REDIS_CLI: &str = "TENURE_REDIS_CLI";
pub(crate) const FAKETIME: &str = "TENURE_FAKETIME";
pub(crate) const PHP: &str = "TENURE_PHP";
pub(crate) const RUBY: &str = "TENURE_RUBY";
pub(crate) const HIREDIS: &str = "TENURE_HIREDIS";
pub(crate) const PROMETHEUS: &str = "TENURE_PROMETHEUS";
pub(crate) const ALERTMANAGER: &str = "TENURE_ALERTMANAGER";
pub(crate) const STRACE: &str = "TENURE_STRACE";
pub(crate) const SYSTEMD_ANALYZE: &str = "TENURE_SYSTEMD_ANALYZE";
const ETCD: &str = "TENURE_ETCD";
const ETCD_CURRENT: &str = "TENURE_ETCD_CURRENT";

/// Debian packages of each tool.
pub(crate) const FAKETIME_PACKAGES: [&str; 1] = ["libfaketime"];
pub(crate) const CHROMIUM_PACKAGES: [&str; 2] = ["chromium", "fonts-dejavu-core"];
pub(crate) const STRACE_PACKAGES: [&str; 1] = ["strace"];
pub(crate) const SYSTEMD_PACKAGES: [&str; 1] = ["systemd"];
pub(crate) const SHELLCHECK_PACKAGES: [&str; 1] = ["shellcheck"];

/// Package of redis-cli, and those of its libraries that a minimal system lacks.
pub(crate) const REDIS_PACKAGES: [&str; 4] = ["redis-tools", "libatomic1", "libjemalloc2", "liblzf1"];

/// Programs of which the tests also run a companion from the same directory. `redis-check-rdb` serves as
/// redis-server.
const COMPANIONS: [(&str, &str); 4] = [
    ("redis-cli", "redis-check-rdb"),
    ("prometheus", "promtool"),
    ("alertmanager", "amtool"),
    ("prometheus-alertmanager", "amtool"),
];

/// Directory from which Debian's Alertmanager reads its templates. No flag changes it.
const DEBIAN_TEMPLATES: &str = "/usr/share/prometheus/alertmanager";

/// Directory that replaces [`DEBIAN_TEMPLATES`], relative to the working directory. `tests/src/monitoring.rs`
/// provides it.
const LOCAL_TEMPLATES: &str = "templates";

/// Returns the environment in which unpacked programs find unpacked libraries.
pub(crate) fn unpacked_libraries(tools: &Path) -> Result<Environment> {
    let libraries = tools.join(format!("debian/usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    Ok(if libraries.exists() { vec![search_path("LD_LIBRARY_PATH", &[libraries])?] } else { Vec::new() })
}

pub(crate) fn is_ci() -> bool {
    std::env::var_os("CI").is_some_and(|ci| ci == "true")
}

pub(crate) fn faketime(tools: &Path) -> Result<PathBuf> {
    debian(tools, &FAKETIME_PACKAGES, "libfaketime.so.1")
}

pub(crate) fn redis_cli(tools: &Path) -> Result<PathBuf> {
    let cli = debian(tools, &REDIS_PACKAGES, "redis-cli")?;
    quietly(Command::new(&cli).arg("--version").envs(unpacked_libraries(tools)?))
        .with_context(|| how_to_install(&REDIS_PACKAGES))?;
    Ok(cli)
}

/// Returns the browser that the variable names, or else Chromium.
pub(crate) fn chromium() -> Result<PathBuf> {
    match std::env::var_os(CHROMIUM) {
        Some(path) => Ok(path.into()),
        None => libraries::debian("chromium", &["--version"], &CHROMIUM_PACKAGES),
    }
}

/// Returns strace, which stalls disks, if it may attach to a process.
pub(crate) fn strace() -> Result<PathBuf> {
    let scope = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    ensure!(
        matches!(scope.trim(), "" | "0") || is_root(),
        "strace is not allowed to attach to processes; run this as root, or `sysctl kernel.yama.ptrace_scope=0`"
    );
    libraries::debian("strace", &["--version"], &STRACE_PACKAGES)
}

pub(crate) fn systemd_analyze() -> Result<PathBuf> {
    libraries::debian("systemd-analyze", &["--version"], &SYSTEMD_PACKAGES)
}

pub(crate) fn shellcheck(tools: &Path) -> Result<PathBuf> {
    debian(tools, &SHELLCHECK_PACKAGES, "shellcheck")
}

/// Returns the environment that names the servers of `cargo xtask bench compare`. A variable that is set
/// already stays.
pub(crate) fn compared() -> Result<Environment> {
    let tools = target().join("tools");
    let servers = [(ETCD, etcd as fn(&Path) -> _), (ETCD_CURRENT, current_etcd), (REDIS_CLI, redis_cli)];

    let mut environment = Environment::new();
    for (variable, install) in servers.into_iter().filter(|(name, _)| std::env::var_os(name).is_none()) {
        match install(&tools) {
            Ok(path) => environment.push((variable, path.into())),
            Err(error) => eprintln!("WARNING: a server is left out; set {variable} to its path: {error:#}"),
        }
    }
    environment.extend(unpacked_libraries(&tools)?);
    Ok(environment)
}

/// Returns the path of the etcd on `PATH`, or else of Debian's.
fn etcd(tools: &Path) -> Result<PathBuf> {
    server(tools, "etcd-server", "etcd")
}

/// Returns the path of conda-forge's etcd. A channel that has only versions as old as Debian's is an error.
fn current_etcd(tools: &Path) -> Result<PathBuf> {
    conda_forge(&tools.join("etcd"), "etcd>=3.5", "etcd")
}

pub(crate) fn grpcurl(tools: &Path) -> Result<PathBuf> {
    conda_forge(&tools.join("grpcurl"), "grpcurl", "grpcurl")
}

/// Returns the path of a program from conda-forge. Its package is installed into `prefix` if it is missing.
fn conda_forge(prefix: &Path, package: &str, program: &str) -> Result<PathBuf> {
    let program = prefix.join("bin").join(program);
    if !program.is_file() {
        let create = ["create", "--yes", "--quiet", "--channel", "conda-forge", package, "--prefix"];
        quietly(Command::new("micromamba").args(create).arg(prefix))
            .with_context(|| format!("micromamba cannot install {package} from conda-forge"))?;
    }
    Ok(program)
}

pub(crate) fn prometheus(tools: &Path) -> Result<PathBuf> {
    server(tools, "prometheus", "prometheus")
}

/// Returns the path of Alertmanager, which Debian calls `prometheus-alertmanager`.
pub(crate) fn alertmanager(tools: &Path) -> Result<PathBuf> {
    if let Some(program) = on_path("alertmanager").into_iter().find(|path| has_companion(path)) {
        return Ok(program);
    }

    let program = server(tools, "prometheus-alertmanager", "prometheus-alertmanager")?;
    let is_unpacked = program.starts_with(tools);
    if is_unpacked { with_local_templates(&program) } else { Ok(program) }
}

/// Returns a copy of an unpacked Alertmanager that reads its templates from [`LOCAL_TEMPLATES`]. The original
/// does not start without files in [`DEBIAN_TEMPLATES`], outside `target`.
fn with_local_templates(original: &Path) -> Result<PathBuf> {
    let copy = original.with_extension("local");
    if copy.is_file() {
        return Ok(copy);
    }

    // Slashes pad the new path to the length of the old one, so that nothing moves in the program.
    let length = DEBIAN_TEMPLATES.len();
    let padded = format!("{LOCAL_TEMPLATES:/<length$}");
    let mut bytes = std::fs::read(original)?;
    for start in 0..bytes.len() {
        if bytes[start..].starts_with(DEBIAN_TEMPLATES.as_bytes()) {
            bytes[start..start + length].copy_from_slice(padded.as_bytes());
        }
    }

    // An interrupted run must not leave half a program under the final name.
    let partial = original.with_extension("partial");
    std::fs::write(&partial, bytes)?;
    std::fs::set_permissions(&partial, original.metadata()?.permissions())?;
    std::fs::rename(&partial, &copy)?;
    Ok(copy)
}

/// Returns the path of a server. Its package is only unpacked, even as root: an installed one would start a
/// service.
fn server(tools: &Path, package: &str, program: &str) -> Result<PathBuf> {
    if let Some(path) = find(tools, program) {
        return Ok(path);
    }

    eprintln!("unpacking {package} …");
    let unpacked = unpack(tools, &[package]).or_else(|error| {
        if !is_root() {
            return Err(error);
        }
        // The package list may be old or missing.
        apt(&["update"]).and_then(|()| unpack(tools, &[package]))
    });

    let hint = || format!("{program} is missing; install it (Debian: apt-get install {package})");
    unpacked.with_context(hint)?;
    find(tools, program).with_context(hint)
}

/// Programs of `cargo xtask dist`, and the Debian packages that contain them.
const PACKAGING: [(&str, &str); 6] = [
    ("dh", "debhelper"),
    ("dpkg-buildpackage", "dpkg-dev"),
    ("help2man", "help2man"),
    ("lintian", "lintian"),
    ("objcopy", "binutils"),
    ("zstd", "zstd"),
];

/// Returns the path of llvm-profdata. It must belong to the LLVM of rustc, whose formats change between
/// versions.
pub(crate) fn llvm_profdata() -> Result<PathBuf> {
    let rustc = output(Command::new("rustc").current_dir(root()).arg("-vV"))?;
    let version = rustc.lines().find_map(|line| line.strip_prefix("LLVM version: "));
    let package = format!("llvm-tools={}", version.context("rustc does not name its LLVM")?);
    conda_forge(&target().join("tools").join(package.replace('=', "-")), &package, "llvm-profdata")
}

/// Name and version of a subcommand of cargo. The results for a commit must not change with the version.
pub(crate) type Plugin = (&'static str, &'static str);

pub(crate) const CYCLONEDX: Plugin = ("cyclonedx", "0.5.10");
pub(crate) const DENY: Plugin = ("deny", "0.19.0");

/// Installs what builds and checks a Debian package.
pub(crate) fn packaging() -> Result<()> {
    let is_missing = |(program, _): &&(&str, &str)| on_path(program).is_empty();
    let missing: Vec<&str> = PACKAGING.iter().filter(is_missing).map(|(_, package)| *package).collect();
    if missing.is_empty() {
        return Ok(());
    }
    apt_install(&missing)
}

/// Returns a command of cargo that a [`Plugin`] provides. The plugin is built unless that version is
/// installed.
pub(crate) fn cargo_plugin((name, version): Plugin) -> Result<Command> {
    let directory = target().join("tools").join(format!("{name}-{version}"));
    let command = || {
        let mut cargo = cargo();
        cargo.arg(name).envs([search_path("PATH", &[directory.join("bin")])?]);
        anyhow::Ok(cargo)
    };

    if !output(command()?.arg("--version")).is_ok_and(|found| found.contains(version)) {
        eprintln!("building cargo-{name} …");
        let install =
            ["install", "--quiet", "--locked", &format!("cargo-{name}"), "--version", version, "--root"];
        quietly(cargo().args(install).arg(&directory))?;
    }
    command()
}

/// Returns a search path of this process, such as `PATH`, with more directories in front of it.
pub(crate) fn search_path(
    variable: &'static str,
    directories: &[PathBuf],
) -> Result<(&'static str, OsString)> {
    let present = std::env::var_os(variable);
    let present = present.iter().flat_map(std::env::split_paths);
    Ok((variable, std::env::join_paths(directories.iter().cloned().chain(present))?))
}

/// Returns a file of Debian packages, which are installed or unpacked if it is missing.
fn debian(tools: &Path, packages: &[&str], file: &str) -> Result<PathBuf> {
    if let Some(path) = find(tools, file) {
        return Ok(path);
    }
    if is_root() {
        apt_install(packages)?;
    } else {
        eprintln!("unpacking {} …", packages.join(" "));
        unpack(tools, packages).with_context(|| how_to_install(packages))?;
    }
    find(tools, file).with_context(|| format!("the package {} does not contain {file}", packages[0]))
}

pub(crate) fn is_root() -> bool {
    // The kernel shows the user of this process; no library is needed.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    // The line is `Uid: REAL EFFECTIVE …`.
    status.lines().any(|line| line.starts_with("Uid:") && line.split_ascii_whitespace().nth(2) == Some("0"))
}

fn apt(arguments: &[&str]) -> Result<()> {
    quietly(Command::new("apt-get").args(arguments).env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Installs Debian packages. For another user than root, it fails with the command that installs them.
pub(crate) fn apt_install(packages: &[&str]) -> Result<()> {
    ensure!(is_root(), "{}", how_to_install(packages));
    eprintln!("installing {} with apt …", packages.join(" "));

    let install = || apt(&[&["install", "--yes", "--no-install-recommends"], packages].concat());
    // The package list may be old or missing.
    install().or_else(|_| apt(&["update"]).and_then(|()| install()))
}

fn how_to_install(packages: &[&str]) -> String {
    format!("packages are missing; as root, run `apt-get install {}`", packages.join(" "))
}

/// Unpacks packages without root below `target/tools/debian`. Their other dependencies must be installed.
fn unpack(tools: &Path, packages: &[&str]) -> Result<()> {
    let directory = tools.join("debian");
    std::fs::create_dir_all(&directory)?;
    quietly(Command::new("apt-get").arg("download").args(packages).current_dir(&directory))?;
    for entry in std::fs::read_dir(&directory)? {
        let file = entry?.path();
        if file.extension().is_some_and(|extension| extension == "deb") {
            quietly(Command::new("dpkg-deb").arg("--extract").arg(&file).arg(&directory))?;
            std::fs::remove_file(&file)?;
        }
    }
    Ok(())
}

/// Returns a program from `PATH`, a library of libfaketime from the system, or either from
/// `target/tools/debian`.
fn find(tools: &Path, name: &str) -> Option<PathBuf> {
    let unpacked = tools.join("debian");
    let mut places = vec![unpacked.join("usr/bin")];
    for root in [PathBuf::from("/usr/local/lib"), PathBuf::from("/usr/lib"), unpacked.join("usr/lib")] {
        let Ok(entries) = std::fs::read_dir(&root) else { continue };
        places.extend(entries.flatten().map(|entry| entry.path().join("faketime")));
        places.push(root.join("faketime"));
    }

    let elsewhere = places.into_iter().map(|place| place.join(name));
    on_path(name).into_iter().chain(elsewhere).find(|path| path.is_file() && has_companion(path))
}

/// Returns false for a program that lacks its companion of [`COMPANIONS`], such as a redis-cli that was
/// copied alone.
fn has_companion(program: &Path) -> bool {
    match COMPANIONS.iter().find(|(name, _)| program.ends_with(name)) {
        Some((_, companion)) => program.with_file_name(companion).is_file(),
        None => true,
    }
}

/// Returns each program with this name on `PATH`, in its order.
pub(crate) fn on_path(name: &str) -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // The tests run in other directories, where a relative path would lead elsewhere.
    let directories = std::env::split_paths(&path).filter(|directory| directory.is_absolute());
    directories.map(|directory| directory.join(name)).filter(|program| program.is_file()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redis_cli_without_server_is_passed_over() {
        let directory = tempfile::tempdir().unwrap();
        let redis_cli = directory.path().join("redis-cli");
        assert!(!has_companion(&redis_cli));

        std::fs::write(directory.path().join("redis-check-rdb"), "").unwrap();
        assert!(has_companion(&redis_cli));
    }

    #[test]
    fn copy_of_alertmanager_differs_only_in_the_path() {
        let directory = tempfile::tempdir().unwrap();
        let original = directory.path().join("alertmanager");
        std::fs::write(&original, format!("before {DEBIAN_TEMPLATES} after")).unwrap();

        let copy = with_local_templates(&original).unwrap();

        let padding = "/".repeat(DEBIAN_TEMPLATES.len() - LOCAL_TEMPLATES.len());
        assert_eq!(std::fs::read_to_string(copy).unwrap(), format!("before templates{padding} after"));
    }
}
