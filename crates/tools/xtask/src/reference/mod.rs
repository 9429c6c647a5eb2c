//! Generator of the reference pages that can be read from the sources, and of the Python stubs.
//!
//! A page's introduction is written by hand, and the rest stands between its markers `<!-- begin NAME -->`
//! and `<!-- end NAME -->`. The sources are parsed and not compiled, so no product crate is built. A source
//! that the generator does not understand must be an error, never a missing row. The pages of commands,
//! routes and problems need compiled code, so a test of their crate writes them.
//!
//! `cargo xtask check` fails if a page is out of date; `cargo xtask reference` and `fix` write it.

mod alerts;
mod constant;
mod copies;
mod limits;
mod markdown;
mod metrics;
mod reasons;
mod settings;
mod source;
mod stubs;

use anyhow::{Context, Result};

use self::markdown::Block;
use crate::documents::read;
use crate::run::root;

type Generator = fn() -> Result<Vec<Block>>;

const PAGES: [(&str, Generator); 8] = [
    ("docs/metrics.md", metrics::blocks),
    ("docs/reasons.md", reasons::blocks),
    ("docs/runbooks.md", alerts::blocks),
    ("docs/settings.md", settings::blocks),
    ("docs/limits.md", limits::blocks),
    ("docs/intervals.md", limits::intervals),
    ("docs/desk-file.md", copies::desk_files),
    ("docs/simulated-exchange.md", copies::simulated_exchange),
];

/// Returns a finding for each page that is out of date, and for the stubs.
pub(crate) fn stale() -> Result<Vec<String>> {
    let mut findings = Vec::new();
    for (page, text) in current_pages()? {
        if !read(&page).is_ok_and(|written| written == text) {
            findings.push(format!("{page} is out of date with the code; run `cargo xtask reference`"));
        }
    }
    findings.extend(stubs::stale()?);
    Ok(findings)
}

/// Writes all pages, and the stubs.
pub(crate) fn fix() -> Result<bool> {
    for (page, text) in current_pages()? {
        std::fs::write(root().join(&page), text).context(page)?;
    }
    stubs::fix()?;
    Ok(true)
}

/// Returns the path of each page, with the text that it should have.
fn current_pages() -> Result<Vec<(String, String)>> {
    PAGES.into_iter().map(|(page, generator)| Ok((page.into(), current_text(page, generator)?))).collect()
}

/// Returns the page as it should be: its text by hand, with newly generated blocks between the markers.
fn current_text(page: &str, generator: Generator) -> Result<String> {
    let mut blocks = generator()?;
    for block in blocks.iter_mut().filter(|block| !block.text.starts_with("```")) {
        block.text =
            markdown::link_pages(&block.text, read).with_context(|| format!("{page}: {}", block.name))?;
    }
    markdown::fill(&read(page)?, &blocks).with_context(|| page.to_owned())
}
