//! Installs foreign programs for the end-to-end tests and for `cargo xtask dist`, once.
//!
//! Debian packages are installed by apt as root, or otherwise unpacked below `target/tools`. Python and Node libraries
//! are always below `target/tools` ([`crate::libraries`]). A missing program skips its tests with a warning, except in
//! CI, where it is an error.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::libraries;
use crate::run::{cargo, output, quietly, target};
use crate::runner::Environment;

/// Environment variables with the path of each tool.
const PYTHON: &str = "TENURE_PYTHON";
const VENUE_PYTHON: &str = "TENURE_VENUE_PYTHON";
const NODE_MODULES: &str = "TENURE_NODE_MODULES";
const CHROMIUM: &str = "TENURE_CHROMIUM";
const CONSOLE_MODULES: &str = "TENURE_CONSOLE_MODULES";
const REDIS_CLI: &str = "TENURE_REDIS_CLI";
const FAKETIME: &str = "TENURE_FAKETIME";
const PHP: &str = "TENURE_PHP";
const RUBY: &str = "TENURE_RUBY";
const HIREDIS: &str = "TENURE_HIREDIS";
const PROMETHEUS: &str = "TENURE_PROMETHEUS";
const ALERTMANAGER: &str = "TENURE_ALERTMANAGER";
pub(crate) const STRACE: &str = "TENURE_STRACE";
pub(crate) const SYSTEMD_ANALYZE: &str = "TENURE_SYSTEMD_ANALYZE";
const ETCD: &str = "TENURE_ETCD";
const ETCD_CURRENT: &str = "TENURE_ETCD_CURRENT";

/// Libraries of redis-tools that a minimal system lacks.
const REDIS_LIBRARIES: [&str; 3] = ["libatomic1", "libjemalloc2", "liblzf1"];

/// Installs missing tools and returns the environment that names their paths.
pub(crate) fn install() -> Result<Environment> {
    let tools = target().join("tools");
    std::fs::create_dir_all(&tools)?;
    let installed = [
        (FAKETIME, faketime(&tools)),
        (REDIS_CLI, redis_cli(&tools)),
        (PYTHON, libraries::python(&tools)),
        (VENUE_PYTHON, libraries::venue_python(&tools)),
        (NODE_MODULES, libraries::node_modules(&tools)),
        (CHROMIUM, chromium()),
        (CONSOLE_MODULES, libraries::console_modules(&tools)),
        (PHP, libraries::php()),
        (RUBY, libraries::ruby()),
        (HIREDIS, libraries::hiredis(&tools)),
        (PROMETHEUS, prometheus(&tools)),
        (ALERTMANAGER, alertmanager(&tools)),
        (STRACE, strace()),
        (SYSTEMD_ANALYZE, libraries::debian("systemd-analyze", &["--version"], &["systemd"])),
    ];
    let mut environment = unpacked_libraries(&tools)?;
    for (variable, path) in installed {
        match path {
            Ok(path) => environment.push((variable, path.into())),
            Err(error) if is_ci() => return Err(error.context(format!("CI requires {variable}"))),
            Err(error) => eprintln!("WARNING: skipping the tests that need {variable}: {error:#}"),
        }
    }
    Ok(environment)
}

/// Returns the environment in which unpacked programs find unpacked libraries.
fn unpacked_libraries(tools: &Path) -> Result<Environment> {
    let libraries = tools.join(format!("debian/usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    Ok(if libraries.exists() { vec![search_path("LD_LIBRARY_PATH", &[libraries])?] } else { Vec::new() })
}

pub(crate) fn is_ci() -> bool {
    std::env::var_os("CI").is_some_and(|ci| ci == "true")
}

fn faketime(tools: &Path) -> Result<PathBuf> {
    debian(tools, &["libfaketime"], "libfaketime.so.1")
}

pub(crate) fn redis_cli(tools: &Path) -> Result<PathBuf> {
    let cli = debian(tools, &[&["redis-tools"], &REDIS_LIBRARIES[..]].concat(), "redis-cli")?;
    quietly(Command::new(&cli).arg("--version").envs(unpacked_libraries(tools)?))?;
    Ok(cli)
}

/// Returns the environment that names the browser and its driver.
pub(crate) fn browser() -> Result<Environment> {
    let modules = libraries::console_modules(&target().join("tools"))?;
    Ok(vec![(CHROMIUM, chromium()?.into()), (CONSOLE_MODULES, modules.into())])
}

fn chromium() -> Result<PathBuf> {
    let installed =
        || libraries::debian("/usr/bin/chromium", &["--version"], &["chromium", "fonts-dejavu-core"]);
    std::env::var_os(CHROMIUM).map_or_else(installed, |path| Ok(path.into()))
}

/// Returns strace, which stalls disks, if it may attach to a process.
pub(crate) fn strace() -> Result<PathBuf> {
    let scope = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    ensure!(
        matches!(scope.trim(), "" | "0") || is_root(),
        "strace is not allowed to attach to processes; run this as root, or `sysctl kernel.yama.ptrace_scope=0`"
    );
    libraries::debian("strace", &["--version"], &["strace"])
}

pub(crate) fn shellcheck(tools: &Path) -> Result<PathBuf> {
    debian(tools, &["shellcheck"], "shellcheck")
}

/// Returns the environment that names the servers of `cargo xtask bench compare`. A variable that is set already stays.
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

fn etcd(tools: &Path) -> Result<PathBuf> {
    server(tools, "etcd-server", "etcd")
}

/// Returns the path of conda-forge's etcd. A channel that has only versions as old as Debian's is an error.
fn current_etcd(tools: &Path) -> Result<PathBuf> {
    let (prefix, package) = (tools.join("etcd"), "etcd>=3.5");
    let program = prefix.join("bin/etcd");
    if !program.is_file() {
        let create = ["create", "--yes", "--quiet", "--channel", "conda-forge", package, "--prefix"];
        quietly(Command::new("micromamba").args(create).arg(&prefix))
            .with_context(|| format!("micromamba cannot install {package} from conda-forge"))?;
    }
    Ok(program)
}

/// Returns the environment that names Prometheus and Alertmanager.
pub(crate) fn monitoring() -> Result<Environment> {
    let tools = target().join("tools");
    Ok(vec![(PROMETHEUS, prometheus(&tools)?.into()), (ALERTMANAGER, alertmanager(&tools)?.into())])
}

fn prometheus(tools: &Path) -> Result<PathBuf> {
    server(tools, "prometheus", "prometheus")
}

/// Returns the path of Alertmanager. Debian's build reads its templates from a fixed directory, so they are copied there.
fn alertmanager(tools: &Path) -> Result<PathBuf> {
    let program = server(tools, "prometheus-alertmanager", "prometheus-alertmanager")?;
    let directory = "usr/share/prometheus/alertmanager";
    let (unpacked, installed) = (tools.join("debian").join(directory), Path::new("/").join(directory));
    for name in ["default.tmpl", "email.tmpl"].into_iter().filter(|name| !installed.join(name).exists()) {
        std::fs::create_dir_all(&installed)
            .and_then(|()| std::fs::copy(unpacked.join(name), installed.join(name)))
            .with_context(|| format!("Alertmanager needs /{directory}/{name}; run this once as root"))?;
    }
    Ok(program)
}

/// Returns the path of a server. Its package is only unpacked, even as root: an installed one would start a service.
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

/// Name and version of a subcommand of cargo. The results for a commit must not change with the version.
pub(crate) type Plugin = (&'static str, &'static str);

pub(crate) const CYCLONEDX: Plugin = ("cyclonedx", "0.5.10");
pub(crate) const DENY: Plugin = ("deny", "0.19.0");

/// Installs what builds and checks a Debian package.
pub(crate) fn packaging() -> Result<()> {
    let is_missing = |(program, _): &&(&str, &str)| !Path::new("/usr/bin").join(program).is_file();
    let missing: Vec<&str> = PACKAGING.iter().filter(is_missing).map(|(_, package)| *package).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let missing_names = missing.join(" ");
    ensure!(is_root(), "{missing_names} are missing; install them (Debian: apt-get install {missing_names})");
    eprintln!("installing {missing_names} …");
    apt_install(&missing)
}

/// Returns a command of cargo that a [`Plugin`] provides. The plugin is built unless that version is installed.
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
    eprintln!("installing {} …", packages.join(", "));
    if is_root() {
        apt_install(packages)?;
    } else {
        unpack(tools, packages)?;
    }
    find(tools, file).with_context(|| format!("the package {} does not contain {file}", packages[0]))
}

pub(crate) fn is_root() -> bool {
    // The kernel shows the user of this process; no library is needed.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().any(|line| line.starts_with("Uid:") && line.split_ascii_whitespace().nth(2) == Some("0"))
}

fn apt(arguments: &[&str]) -> Result<()> {
    quietly(Command::new("apt-get").args(arguments).env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Installs Debian packages; needs root.
pub(crate) fn apt_install(packages: &[&str]) -> Result<()> {
    let install = || apt(&[&["install", "--yes", "--no-install-recommends"], packages].concat());
    // The package list may be old or missing.
    install().or_else(|_| apt(&["update"]).and_then(|()| install()))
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

/// Returns a file with this name from the system's directories or from `target/tools/debian`.
fn find(tools: &Path, name: &str) -> Option<PathBuf> {
    let unpacked = tools.join("debian");
    let mut places = vec![PathBuf::from("/usr/bin"), unpacked.join("usr/bin")];
    for root in [PathBuf::from("/usr/lib"), unpacked.join("usr/lib")] {
        let Ok(entries) = std::fs::read_dir(&root) else { continue };
        places.extend(entries.flatten().map(|entry| entry.path().join("faketime")));
        places.push(root.join("faketime"));
    }
    places.into_iter().map(|place| place.join(name)).find(|path| path.is_file())
}
