//! Runs other programs, and knows the directories of the repository.

use std::ffi::OsStr;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};

/// Returns the root of the repository.
pub(crate) fn root() -> PathBuf {
    let here = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(3).map(PathBuf::from).unwrap_or(here)
}

/// Returns the directory of each crate in `crates/`, sorted. A crate lies there itself, or in the folder of
/// its role.
pub(crate) fn crate_directories() -> Result<Vec<PathBuf>> {
    let mut crates = Vec::new();
    for directory in subdirectories(&root().join("crates"))? {
        if directory.join("Cargo.toml").exists() {
            crates.push(directory);
        } else {
            crates.extend(subdirectories(&directory)?);
        }
    }

    crates.sort();
    Ok(crates)
}

fn subdirectories(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(directory).with_context(|| directory.display().to_string())?;
    Ok(entries.flatten().map(|entry| entry.path()).filter(|path| path.is_dir()).collect())
}

/// Returns the directory of the crate with this name, relative to the root: `crates/core/domain`.
pub(crate) fn crate_directory(name: &str) -> Result<String> {
    let found = crate_directories()?.into_iter().find(|directory| directory.ends_with(name));
    let directory = found.with_context(|| format!("no crate {name} in crates/"))?;
    Ok(directory.strip_prefix(root())?.display().to_string())
}

/// Returns the build directory.
pub(crate) fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), |target| root().join(target))
}

/// Returns name and text of the tracked files, and of new ones that are not ignored. Files that are not text
/// are left out.
pub(crate) fn repository_files() -> Result<Vec<(String, String)>> {
    let list = ["ls-files", "--cached", "--others", "--exclude-standard"];
    let names = output(Command::new("git").current_dir(root()).args(list))?;
    let read = |name: &str| Some((name.to_owned(), std::fs::read_to_string(root().join(name)).ok()?));
    Ok(names.lines().filter_map(read).collect())
}

/// Returns a command for the cargo that runs this program.
pub(crate) fn cargo() -> Command {
    in_root(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Returns a command for cargo or one of its plugins, in the root of the repository.
pub(crate) fn in_root(program: impl AsRef<OsStr>) -> Command {
    let mut cargo = Command::new(program);
    cargo.current_dir(root());
    // `cargo run` sets these for this program. The build script of ring watches them, and would run again.
    let is_own = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(is_own) {
        cargo.env_remove(name);
    }
    cargo
}

/// Runs a program with its output shown. Returns whether it succeeded.
pub(crate) fn succeeds(command: &mut Command) -> Result<bool> {
    let status = command.status().with_context(|| format!("cannot run {:?}", command.get_program()))?;
    Ok(status.success())
}

/// Returns the output of a program, or an error if it fails.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("cannot run {:?}", command.get_program()))?;
    ensure!(output.status.success(), "{command:?} ended with {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs a program quietly. Its error output becomes part of the error if it fails.
pub(crate) fn quietly(command: &mut Command) -> Result<()> {
    let output = command.stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("cannot run {:?}", command.get_program()))?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{command:?} ended with {}: {}", output.status, stderr.trim());
    Ok(())
}

/// Returns the absolute path of a file that a user has named.
pub(crate) fn existing(file: &Path) -> Result<PathBuf> {
    std::fs::canonicalize(file).with_context(|| file.display().to_string())
}

/// Applies `work` to all items, on every processor at the same time. Returns the results in the order of the
/// items.
pub(crate) fn on_every_processor<T: Sync, R: Send + Sync>(
    items: &[T],
    work: impl Fn(&T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    in_parallel(processors(), items, work)
}

pub(crate) fn processors() -> NonZeroUsize {
    std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN)
}

/// Does the same as [`on_every_processor`], with this number of threads.
pub(crate) fn in_parallel<T: Sync, R: Send + Sync>(
    threads: NonZeroUsize,
    items: &[T],
    work: impl Fn(&T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let next = AtomicUsize::new(0);
    let results: Vec<OnceLock<Result<R>>> = items.iter().map(|_| OnceLock::new()).collect();

    // Each thread takes the next item that is left, with the slot for its result.
    let take = || {
        let index = next.fetch_add(1, Ordering::Relaxed);
        items.get(index).zip(results.get(index))
    };
    std::thread::scope(|scope| {
        for _ in 0..threads.get() {
            scope.spawn(|| {
                while let Some((item, result)) = take() {
                    result.get_or_init(|| work(item));
                }
            });
        }
    });

    results.into_iter().filter_map(OnceLock::into_inner).collect()
}
