//! Checks that the manual stays short, that links to it and within it lead somewhere, and that its prose is
//! wrapped.

use std::path::Path;

use anyhow::{Context, Result};

use crate::run::{repository_files, root};

/// Maximum number of words that are written by hand below `docs`. A longer manual is not read.
const MANUAL_WORDS_MAX: usize = 45_000;

/// The places in the manual that messages, metrics, config files and units of the last release name. Those of
/// alerts are checked with their rules.
const RELEASED_LINKS: &str = "\
    backups.md exchange-port.md exchanges.md#api-keys exchanges.md#routes-to-the-exchange experiments.md \
    going-live.md#leave-again install.md#data-on-a-disk-of-its-own monitoring.md operations.md#a-disk-is-full \
    operations.md#memory-is-low problems.md#can-an-account-trade protection.md#a-renamed-strategy reasons.md \
    reconciliation.md redis-compatibility.md#commands redis.md#redlock redis.md#refused-writes settings.md \
    simulated-exchange.md trading.md upgrading.md";

const PROSE_COLUMNS_MAX: usize = 100;

/// Maximum width of a comment in Rust: that of the code.
const COMMENT_COLUMNS_MAX: usize = 110;

/// The words with which a page says that a program writes it, or its parts between two markers.
const GENERATED: &str = "*This page is generated";

/// Returns what is wrong with the manual as a whole: its length, or a released link that it no longer serves.
pub(crate) fn check_manual() -> Result<Vec<String>> {
    let mut findings = Vec::new();
    for link in RELEASED_LINKS.split(' ').filter(|link| !leads_somewhere(&root().join("docs"), link)) {
        findings.push(format!("the last release names docs/{link}; keep it"));
    }

    let files = repository_files()?;
    let pages = files.iter().filter(|(name, _)| name.starts_with("docs/") && name.ends_with(".md"));
    let lines = pages.flat_map(|(_, text)| lines_by_hand(text));
    let words: usize = lines.map(|(_, line)| line.split_whitespace().count()).sum();

    println!("the manual has {words} words by hand");
    if words > MANUAL_WORDS_MAX {
        findings.push(format!(
            "docs exceeds the limit of {MANUAL_WORDS_MAX} words; move a topic to the reference"
        ));
    }
    Ok(findings)
}

/// Returns the lines of a page that no program writes, with their numbers.
fn lines_by_hand(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let is_all_generated = text.contains(GENERATED) && !text.contains("<!-- begin");
    let mut is_between_markers = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        is_between_markers =
            line.starts_with("<!-- begin") || (is_between_markers && !line.starts_with("<!-- end"));
        !is_all_generated && !is_between_markers
    })
}

/// Reads a file of the repository.
pub(crate) fn read(name: &str) -> Result<String> {
    std::fs::read_to_string(root().join(name)).with_context(|| name.to_owned())
}

/// Returns the links of a document that lead nowhere.
pub(crate) fn broken_links(name: &str, text: &str) -> Vec<String> {
    let page = root().join(name);
    let directory = page.parent().unwrap_or(&page);
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());

    let mut findings = Vec::new();
    for target in targets.filter(|target| !target.contains("://") && !target.contains(' ')) {
        // A link without a file leads to a heading of the same document.
        let exists = if target.starts_with('#') {
            leads_somewhere(&root(), &format!("{name}{target}"))
        } else {
            leads_somewhere(directory, target)
        };
        if !exists {
            findings.push(format!("{name}: the link to {target} leads nowhere"));
        }
    }
    findings
}

/// Returns the paths below `docs` that a source names in a message or a comment, and that lead nowhere.
pub(crate) fn broken_mentions(name: &str, text: &str) -> Vec<String> {
    let is_part = |letter: char| letter.is_alphanumeric() || "-_./#".contains(letter);
    let paths = text.split("docs/").skip(1).filter_map(|rest| rest.split(|letter| !is_part(letter)).next());

    // A full stop at the end belongs to the sentence.
    let pages = paths.map(|path| path.trim_end_matches('.')).filter(|path| path.contains(".md"));
    let broken = pages.filter(|page| !leads_somewhere(&root().join("docs"), page));
    broken.map(|page| format!("{name}: docs/{page} leads nowhere")).collect()
}

/// Whether a file exists below a directory, and has the heading that follows a `#`.
fn leads_somewhere(directory: &Path, target: &str) -> bool {
    let Some((file, anchor)) = target.split_once('#') else { return directory.join(target).exists() };
    std::fs::read_to_string(directory.join(file))
        .is_ok_and(|page| anchors(&page).any(|found| found == anchor))
}

/// Returns the lines of prose that are too long, and could be wrapped.
pub(crate) fn unwrapped(name: &str, text: &str) -> Vec<String> {
    let mut findings = Vec::new();
    let mut is_code = false;
    for (number, line) in lines_by_hand(text) {
        is_code ^= line.trim_start().starts_with("```");

        // Indented code, tables, headings and HTML cannot be wrapped.
        let is_prose =
            !is_code && !line.starts_with("    ") && !line.trim_start().starts_with(['|', '#', '<']);
        if is_prose && line.chars().count() > PROSE_COLUMNS_MAX && can_be_wrapped(line) {
            findings.push(format!("{name}:{number}: wrap this line at {PROSE_COLUMNS_MAX} columns"));
        }
    }
    findings
}

/// Returns the comment lines of a Rust file that are too long. Tables and code in comments cannot be wrapped.
pub(crate) fn unwrapped_comments(name: &str, source: &str) -> Vec<String> {
    let mut findings = Vec::new();
    let mut is_code = false;
    for (number, line) in (1..).zip(source.lines()) {
        let Some(comment) = line.trim_start().strip_prefix("//") else { continue };
        let comment = comment.trim_start_matches(['/', '!']);
        is_code ^= comment.trim_start().starts_with("```");

        let is_prose =
            !is_code && !comment.starts_with("     ") && !comment.trim_start().starts_with(['|', '#']);
        if is_prose && line.chars().count() > COMMENT_COLUMNS_MAX && can_be_wrapped(comment) {
            findings.push(format!("{name}:{number}: wrap this comment at {COMMENT_COLUMNS_MAX} columns"));
        }
    }
    findings
}

/// Whether a line has a space outside its code spans. These stay whole, so that a search finds them.
fn can_be_wrapped(line: &str) -> bool {
    let text = line.trim_start_matches([' ', '*', '-']);
    text.split('`').step_by(2).any(|outside| outside.contains(' '))
}

/// Returns the anchors of a page's headings.
fn anchors(page: &str) -> impl Iterator<Item = String> {
    page.lines().filter(|line| line.starts_with('#')).map(anchor)
}

/// Returns the anchor of a heading, as GitHub makes it.
pub(crate) fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = title.chars().filter(|letter| letter.is_alphanumeric() || matches!(letter, ' ' | '-' | '_'));
    kept.map(|letter| if letter == ' ' { '-' } else { letter }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mention_of_missing_heading_is_found() {
        assert_eq!(broken_mentions("a.rs", "see docs/redis.md#redlock.").len(), 0);
        assert_eq!(broken_mentions("a.rs", "see docs/redis.md#gone, docs/gone.md").len(), 2);
    }

    #[test]
    fn generated_text_is_not_by_hand() {
        let page = format!("{GENERATED}.*\n<!-- begin a -->\nrow\n<!-- end a -->\nend");
        assert_eq!(Vec::from_iter(lines_by_hand(&page).map(|(number, _)| number)), [1, 4, 5]);
        assert_eq!(lines_by_hand(&format!("{GENERATED}.*\nrow")).count(), 0);
    }

    #[test]
    fn only_long_prose_must_be_wrapped() {
        let longest = "word ".repeat(PROSE_COLUMNS_MAX / 5);
        let long = format!("{longest}x");
        assert_eq!(
            unwrapped("a.md", &format!("{longest}\n{long}")),
            ["a.md:2: wrap this line at 100 columns"]
        );

        for exempt in [
            format!("| {long}"),
            format!("* `{long}`"),
            format!("```\n{long}\n```"),
            format!("<!-- begin a -->\n{long}\n<!-- end a -->"),
        ] {
            assert_eq!(unwrapped("a.md", &format!("{exempt}\n{long}")).len(), 1, "{exempt}");
        }
    }

    #[test]
    fn heading_gives_its_anchor() {
        assert_eq!(anchors("# Stop trading, fast!\n").collect::<Vec<_>>(), ["stop-trading-fast"]);
    }
}
