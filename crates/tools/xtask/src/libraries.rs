//! Installs the Redis libraries of other languages and the exchange clients in the versions that
//! `tests/clients` pins.
//!
//! Python and Node libraries are installed below `target/tools`, Debian's packages through apt. The programs
//! in C and Rust are compiled below `target/tools`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::run::{cargo, output, quietly, root, target};
use crate::tools::{apt_install, on_path};

/// Debian packages that the libraries of each language need.
pub(crate) const PYTHON_PACKAGES: [&str; 1] = ["python3-venv"];
pub(crate) const NODE_PACKAGES: [&str; 2] = ["nodejs", "npm"];
pub(crate) const PHP_PACKAGES: [&str; 4] = ["php-cli", "php-redis", "php-nrk-predis", "php-symfony-lock"];
pub(crate) const RUBY_PACKAGES: [&str; 2] = ["ruby", "ruby-redis"];
pub(crate) const HIREDIS_PACKAGES: [&str; 1] = ["libhiredis-dev"];

/// Returns a Python with the libraries of `python/requirements.txt`.
pub(crate) fn python(tools: &Path) -> Result<PathBuf> {
    environment(&tools.join("venv"), &clients().join("python/requirements.txt"))
}

/// Returns a Python with the exchange clients of `venue/requirements.txt`.
pub(crate) fn venue_python(tools: &Path) -> Result<PathBuf> {
    environment(&tools.join("venue-venv"), &clients().join("venue/requirements.txt"))
}

/// Returns the Python of `venv` with the packages that the file `wanted` lists.
pub(crate) fn environment(venv: &Path, wanted: &Path) -> Result<PathBuf> {
    environment_of("python3", venv, wanted)
}

/// Does the same with a certain interpreter.
pub(crate) fn environment_of(interpreter: &str, venv: &Path, wanted: &Path) -> Result<PathBuf> {
    let python = venv.join("bin/python");
    unless_done(venv, &[wanted], || {
        eprintln!("installing {} …", wanted.display());
        if quietly(Command::new(interpreter).args(["-m", "venv", "--clear"]).arg(venv)).is_err() {
            // Debian has venv in a separate package.
            apt_install(&[&format!("{interpreter}-venv")])?;
            quietly(Command::new(interpreter).args(["-m", "venv", "--clear"]).arg(venv))?;
        }

        let install = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement"];
        quietly(Command::new(&python).args(install).arg(wanted).env("PIP_CACHE_DIR", cache("pip")))
    })?;
    Ok(python)
}

/// Returns the directory with the libraries of `node/package-lock.json`.
pub(crate) fn node_modules(tools: &Path) -> Result<PathBuf> {
    node_packages(&tools.join("node"), &clients().join("node"))
}

/// Returns the directory with the libraries of the console's tests.
pub(crate) fn console_modules(tools: &Path) -> Result<PathBuf> {
    node_packages(&tools.join("console"), &root().join("tests/console"))
}

/// Installs the packages of the `package-lock.json` in `source` into `directory`, and returns their
/// directory.
pub(crate) fn node_packages(directory: &Path, source: &Path) -> Result<PathBuf> {
    let wanted = ["package.json", "package-lock.json"].map(|name| source.join(name));
    unless_done(directory, &[&wanted[0], &wanted[1]], || {
        eprintln!("installing {} …", wanted[0].display());
        if on_path("npm").is_empty() {
            apt_install(&NODE_PACKAGES)?;
        }

        std::fs::create_dir_all(directory)?;
        for file in &wanted {
            std::fs::copy(file, directory.join(file.file_name().context("it is a file")?))?;
        }

        // Two libraries do not declare yet that they work with the present ioredis.
        let install = ["ci", "--silent", "--no-audit", "--no-fund", "--legacy-peer-deps"];
        quietly(
            Command::new("npm").args(install).current_dir(directory).env("npm_config_cache", cache("npm")),
        )
    })?;
    Ok(directory.join("node_modules"))
}

/// Returns a PHP with phpredis, Predis and Symfony's lock.
pub(crate) fn php() -> Result<PathBuf> {
    let works = "exit(class_exists('Redis') && (include 'Predis/autoload.php') \
                 && (include 'Symfony/Component/Lock/autoload.php') ? 0 : 1);";
    debian("php", &["-r", works], &PHP_PACKAGES)
}

/// Returns a Ruby with redis-rb.
pub(crate) fn ruby() -> Result<PathBuf> {
    debian("ruby", &["-r", "redis", "-e", ""], &RUBY_PACKAGES)
}

/// Compiles the test client in C, which uses hiredis.
pub(crate) fn hiredis(tools: &Path) -> Result<PathBuf> {
    let (source, program) = (clients().join("c/locks.c"), tools.join("hiredis"));
    let compile =
        || quietly(Command::new("cc").args(["-O1", "-o"]).args([&program, &source]).arg("-lhiredis"));
    if compile().is_err() {
        apt_install(&HIREDIS_PACKAGES)?;
        compile()?;
    }
    Ok(program)
}

/// Builds the test clients in Rust. They are a workspace of their own, so that nothing of Tenure is built
/// with their dependencies.
pub(crate) fn rust() -> Result<PathBuf> {
    let (source, built) = (clients().join("rust"), target().join("tools/rust"));
    eprintln!("building Redis libraries of Rust …");
    let mut build = cargo();
    build.current_dir(&source).args(["build", "--quiet", "--locked"]).env("CARGO_TARGET_DIR", &built);
    output(&mut build)?;
    Ok(built.join("debug/contender"))
}

fn clients() -> PathBuf {
    root().join("tests/clients")
}

/// Returns the cache directory of a package manager. Its default is in the user's home directory.
fn cache(manager: &str) -> PathBuf {
    target().join("tools/cache").join(manager)
}

/// Returns the first program with this name on `PATH` that succeeds with the arguments `works`. If there is
/// none, the Debian packages are installed first.
///
/// A later program can work where the first does not: the Ruby of a version manager does not see Debian's
/// libraries.
pub(crate) fn debian(program: &str, works: &[&str], packages: &[&str]) -> Result<PathBuf> {
    let working =
        || on_path(program).into_iter().find(|path| quietly(Command::new(path).args(works)).is_ok());
    if let Some(path) = working() {
        return Ok(path);
    }

    apt_install(packages)?;
    working().with_context(|| format!("no {program} on PATH succeeds with the arguments {works:?}"))
}

/// Calls `install`, unless that was done for the same content of the files `wanted`, which list the packages.
/// A copy of them in `directory`, written last, marks a complete installation.
pub(crate) fn unless_done(
    directory: &Path,
    wanted: &[&Path],
    install: impl Fn() -> Result<()>,
) -> Result<()> {
    let lists: Vec<String> = wanted.iter().map(std::fs::read_to_string).collect::<Result<_, _>>()?;
    let wanted = lists.concat();

    let mark = directory.join("installed");
    if std::fs::read_to_string(&mark).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }

    install()?;
    Ok(std::fs::write(mark, wanted)?)
}
