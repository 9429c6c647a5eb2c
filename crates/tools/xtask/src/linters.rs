//! Linters and type checkers for the files in Python, JavaScript and shell. `cargo xtask check` calls them.
//!
//! Linters read tests too; type checkers read only source. The files in `linters/unchecked.txt` are left as
//! they are. A tool is installed below `target/tools` when a file first needs it, in the version that
//! `linters/` pins.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::run::{repository_files, root, succeeds, target};
use crate::{libraries, tools};

const UNCHECKED: &str = include_str!("../linters/unchecked.txt");

const PYTHON_PACKAGE: &str = "clients/python/";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Language {
    Python,
    JavaScript,
    Shell,
}

/// Runs ruff and mypy. Returns whether they found nothing. Each runs even if the other has failed.
pub(crate) fn python() -> Result<bool> {
    let mut files = files(Language::Python)?;
    files.retain(|name| !name.starts_with(PYTHON_PACKAGE));

    let python =
        libraries::environment(&tools_directory().join("lint-venv"), &settings().join("requirements.txt"))?;

    let mut ruff = Command::new(&python);
    ruff.args(["-m", "ruff", "check", "--quiet", "--no-cache", "--config"]).arg(settings().join("ruff.toml"));

    let mut mypy = Command::new(&python);
    mypy.args(["-m", "mypy", "--no-error-summary", "--disallow-untyped-defs", "--ignore-missing-imports"]);
    mypy.arg("--cache-dir").arg(target().join("mypy"));

    Ok(passes(ruff, &files)? & passes(mypy, &source(&files))? & python_package(&python)?)
}

/// Checks the package with the settings in its `pyproject.toml`: for Python 3.10, with strict types, and
/// without the stubs.
fn python_package(python: &Path) -> Result<bool> {
    let package = root().join(PYTHON_PACKAGE);

    let mut ruff = Command::new(python);
    ruff.current_dir(&package).args(["-m", "ruff", "check", "--quiet", "--no-cache"]);

    let mut mypy = Command::new(python);
    mypy.current_dir(&package).args(["-m", "mypy", "--no-error-summary", "--cache-dir"]);
    mypy.arg(target().join("mypy-package"));

    Ok(succeeds(&mut ruff)? & succeeds(&mut mypy)?)
}

/// Runs ESLint, and TypeScript's type checker on the source. Returns whether they found nothing.
pub(crate) fn javascript() -> Result<bool> {
    let files = files(Language::JavaScript)?;
    if files.is_empty() {
        return Ok(true);
    }

    let modules = libraries::node_packages(&tools_directory().join("lint-node"), &settings())?;
    let mut eslint = Command::new(modules.join(".bin/eslint"));
    eslint.args(["--max-warnings", "0", "--config"]).arg(settings().join("eslint.config.cjs"));
    eslint.env("NODE_PATH", &modules);

    let mut tsc = Command::new(modules.join(".bin/tsc"));
    tsc.args([
        "--noEmit",
        "--allowJs",
        "--checkJs",
        "--strict",
        "--target",
        "es2022",
        "--module",
        "preserve",
    ]);
    Ok(passes(eslint, &files)? & passes(tsc, &source(&files))?)
}

pub(crate) fn shell() -> Result<bool> {
    passes(Command::new(tools::shellcheck(&tools_directory())?), &files(Language::Shell)?)
}

/// Runs a tool on files of the repository, and returns whether it found nothing. Without files it does not
/// run.
fn passes(mut tool: Command, files: &[String]) -> Result<bool> {
    Ok(files.is_empty() || succeeds(tool.current_dir(root()).args(files))?)
}

/// Returns the names of the repository's files in a language, except the unchecked ones.
fn files(wanted: Language) -> Result<Vec<String>> {
    let is_checked = |name: &str| !UNCHECKED.lines().any(|line| line == name);
    let files = repository_files()?.into_iter();
    let files = files.filter(|(name, text)| language(name, text) == Some(wanted) && is_checked(name));
    Ok(files.map(|(name, _)| name).collect())
}

/// Returns the files that are neither tests nor settings of a tool.
fn source(files: &[String]) -> Vec<String> {
    let is_source =
        |name: &&String| !name.split('/').any(|part| part == "tests" || part.contains(".config."));
    files.iter().filter(is_source).cloned().collect()
}

/// Returns the language of a file by its extension, or else by the interpreter in its first line.
fn language(name: &str, text: &str) -> Option<Language> {
    // The last word of `#!/bin/sh` or of `#!/usr/bin/env python3`.
    let interpreter =
        text.lines().next().and_then(|line| line.strip_prefix("#!/")?.rsplit(['/', ' ']).next());
    let extension = Path::new(name).extension().and_then(|extension| extension.to_str());
    [extension, interpreter].into_iter().find_map(|sign| match sign? {
        "py" | "python3" => Some(Language::Python),
        "js" | "mjs" | "cjs" | "node" => Some(Language::JavaScript),
        "sh" | "bash" => Some(Language::Shell),
        _ => None,
    })
}

/// Returns the directory with the settings and the pinned versions of the linters.
fn settings() -> PathBuf {
    root().join("crates/tools/xtask/linters")
}

fn tools_directory() -> PathBuf {
    target().join("tools")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn language_is_found_without_extension() {
        assert_eq!(language("deploy/tenure.postinst", "#!/bin/sh\n"), Some(Language::Shell));
        assert_eq!(language("run", "#!/usr/bin/env python3\n"), Some(Language::Python));
        assert_eq!(language("view.mjs", ""), Some(Language::JavaScript));
        assert_eq!(language("lib.rs", "#![no_std]\n"), None);
    }

    #[test]
    fn type_checkers_leave_out_tests() {
        let files = ["docs/a.py", "tests/clients/b.py", "crates/protocols/http/tests/c.js"].map(String::from);
        assert_eq!(source(&files), ["docs/a.py"]);
    }
}
