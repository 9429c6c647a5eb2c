//! Writes figures into `docs/benchmarks.md`. A benchmark replaces only the text between its two markers.

use std::path::{Path, PathBuf};

use ::tests::suite;
use anyhow::{Context, Result, ensure};

/// Environment variable with the profile of the measured program, and whatever else its version does not show.
const BUILD: &str = "TENURE_BUILD";

/// Returns the name of the measured build. The page takes no figures of a build without a name.
pub(crate) fn build(is_for_page: bool) -> Result<String> {
    let build = std::env::var(BUILD).ok();
    ensure!(
        build.is_some() || !is_for_page,
        "--page must name the build in TENURE_BIN; set {BUILD} to its profile"
    );
    Ok(build.unwrap_or_else(|| suite::binary().display().to_string()))
}

/// Returns the path of the page.
pub(crate) fn path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/benchmarks.md")
}

/// Replaces one section of the page.
pub(crate) fn write(section: &str, text: &str) -> Result<()> {
    let page = std::fs::read_to_string(path()).context("cannot read docs/benchmarks.md")?;
    Ok(std::fs::write(path(), replace(&page, section, text)?)?)
}

fn replace(page: &str, section: &str, text: &str) -> Result<String> {
    let (begin, end) = (format!("<!-- begin {section} -->"), format!("<!-- end {section} -->"));
    let missing = |marker| format!("docs/benchmarks.md lacks the line {marker}; restore it");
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
    fn page_has_every_section() {
        let page = std::fs::read_to_string(path()).unwrap();
        for section in ["summary", "loads", "order", "take-over"] {
            replace(&page, section, "").unwrap();
        }
    }
}
