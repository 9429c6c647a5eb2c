//! Generator of the reference tables: metrics, reasons, problems, settings and limits; and of the Python
//! stubs.
//!
//! A page is written by hand, except between its markers `<!-- begin NAME -->` and `<!-- end NAME -->`. The
//! sources are parsed and not compiled, so no product crate is built. A source that the generator does not
//! understand must be an error, never a missing row.
//!
//! `cargo xtask check` fails if a page is out of date; `cargo xtask reference` and `fix` write it.

mod constant;
mod limits;
mod markdown;
mod metrics;
mod problems;
mod reasons;
mod settings;
mod source;
mod stubs;

use anyhow::{Context, Result};

use self::markdown::Block;
use crate::documents::read;
use crate::run::root;

type Generator = fn() -> Result<Vec<Block>>;

const PAGES: [(&str, Generator); 5] = [
    ("docs/metrics.md", metrics::blocks),
    ("docs/reasons.md", reasons::blocks),
    ("docs/problems.md", problems::blocks),
    ("docs/settings.md", settings::blocks),
    ("docs/limits.md", limits::blocks),
];

/// Returns a finding for each page that is out of date, and for the stubs.
pub(crate) fn stale() -> Result<Vec<String>> {
    let mut findings = Vec::new();
    for (page, generator) in PAGES {
        if read(page)? != current_text(page, generator)? {
            findings.push(format!("{page} is out of date with the code; run `cargo xtask reference`"));
        }
    }
    findings.extend(stubs::stale()?);
    Ok(findings)
}

/// Writes the tables of all pages, and the stubs.
pub(crate) fn fix() -> Result<bool> {
    for (page, generator) in PAGES {
        std::fs::write(root().join(page), current_text(page, generator)?).context(page)?;
    }
    stubs::fix()?;
    Ok(true)
}

/// Returns the page as it should be: its text by hand, with newly generated blocks between the markers.
fn current_text(page: &str, generator: Generator) -> Result<String> {
    let mut blocks = generator()?;
    for block in &mut blocks {
        block.text =
            markdown::link_pages(&block.text, read).with_context(|| format!("{page}: {}", block.name))?;
    }
    markdown::fill(&read(page)?, &blocks).with_context(|| page.to_owned())
}
