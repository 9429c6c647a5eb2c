//! Writes figures into the manual. A benchmark replaces only the text between its two markers.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use ::tests::suite;
use anyhow::{Context, Result, ensure};

use crate::machine::Machine;
use crate::program;

/// Environment variable with the profile of the measured program, and whatever else its version does not
/// show.
const BUILD: &str = "TENURE_BUILD";

/// The page with the main figures of speed, and the one with their full tables.
pub(crate) const MAIN: &str = "docs/benchmarks.md";
pub(crate) const LOADS: &str = "docs/benchmarks-loads.md";

/// Returns the name of the measured build. The page takes no figures of a build without a name.
pub(crate) fn build(is_for_page: bool) -> Result<String> {
    let build = std::env::var(BUILD).ok();
    ensure!(
        build.is_some() || !is_for_page,
        "--page must name the build in TENURE_BIN; set {BUILD} to its profile"
    );
    Ok(build.unwrap_or_else(|| suite::binary().display().to_string()))
}

/// Returns the line that names the date, the builds and the machine of a run. `other_build` describes the
/// program `other`. Call it before the run, because it fails if the page could not take the figures.
pub(crate) fn run_line(
    is_for_page: bool,
    other: Option<&Path>,
    other_build: &str,
    data: &Path,
) -> Result<String> {
    let version = program::version(&suite::binary(), "Tenure", suite::BINARY)?;
    let mut line = format!("Run of {}. Tenure: {version}, {}.", today(), build(is_for_page)?);
    if let Some(other) = other {
        line += &format!(" Other build: {}, {other_build}.", program::version(other, "Tenure", "--other")?);
    }
    Ok(format!("{line} Machine: {}.", Machine::describe(data)?))
}

pub(crate) fn today() -> String {
    let now = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    now.split('T').next().unwrap_or_default().into()
}

pub(crate) fn path(page: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(page)
}

/// Replaces one section of a page.
pub(crate) fn write(page: &str, section: &str, text: &str) -> Result<()> {
    let old = std::fs::read_to_string(path(page)).with_context(|| format!("cannot read {page}"))?;
    let new = replace(&old, section, text).with_context(|| format!("cannot update {page}"))?;
    Ok(std::fs::write(path(page), new)?)
}

fn replace(page: &str, section: &str, text: &str) -> Result<String> {
    let (begin, end) = (format!("<!-- begin {section} -->"), format!("<!-- end {section} -->"));
    let missing = |marker| format!("the line {marker} is missing; restore it");
    let (before, rest) = page.split_once(&begin).with_context(|| missing(&begin))?;
    let (_, after) = rest.split_once(&end).with_context(|| missing(&end))?;
    Ok(format!("{before}{begin}\n\n{}\n\n{end}{after}", text.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_marked_section_changes() {
        let page = "a\n<!-- begin x -->\nold\n<!-- end x -->\nb";
        assert_eq!(replace(page, "x", "new\n").unwrap(), "a\n<!-- begin x -->\n\nnew\n\n<!-- end x -->\nb");
        assert!(replace(page, "y", "new").is_err());
    }

    #[test]
    fn pages_have_every_section() {
        let main = ["summary", "order", "steady"].map(|section| (MAIN, section));
        let full = ["loads", "order", "steady", "take-over"].map(|section| (LOADS, section));
        for (page, section) in main.into_iter().chain(full) {
            let text = std::fs::read_to_string(path(page)).unwrap();
            replace(&text, section, "").unwrap();
        }
    }
}
