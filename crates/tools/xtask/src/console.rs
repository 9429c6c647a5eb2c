//! Runs the programs in `tests/console` that are no tests: the screenshot of the README, and the benchmark.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::run::{root, succeeds};
use crate::{test_tools, tools};

pub(crate) fn screenshot(program: &Path) -> Result<bool> {
    succeeds(script("screenshot.js", program)?.arg(root().join("docs/console.png")))
}

pub(crate) fn bench(program: &Path) -> Result<bool> {
    succeeds(&mut script("bench.js", program)?)
}

/// Returns the command that runs a script of `tests/console` against `program`. The browser is installed
/// first.
fn script(name: &str, program: &Path) -> Result<Command> {
    let browser = test_tools::require(&[tools::CHROMIUM, tools::CONSOLE_MODULES])?;
    let mut node = Command::new("node");
    node.arg(root().join("tests/console").join(name)).env("TENURE_BIN", program).envs(browser);
    Ok(node)
}
