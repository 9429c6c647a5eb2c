//! Checks that the documents know every route, metric, reason code and problem code, and that the terms of the glossary lead somewhere.
//!
//! The sources are read as text. A name that the code has and its page lacks fails `cargo xtask check`.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::run::root;

/// An interface whose names must all stand on a page.
struct Interface {
    what: &'static str,
    source: &'static str,
    /// Text in front of each name in the source. The name ends at the next quotation mark.
    before: &'static str,
    page: &'static str,
}

const INTERFACES: [Interface; 8] = [
    Interface {
        what: "route",
        source: "crates/http/src/router.rs",
        before: ".route(\"",
        page: "docs/http-api.md",
    },
    Interface {
        what: "metric",
        source: "crates/node/src/metrics/catalogue.rs",
        before: "\"tenure_",
        page: "docs/metrics.md",
    },
    Interface {
        what: "metric",
        source: "crates/node/src/metrics/listeners.rs",
        before: "\"tenure_",
        page: "docs/metrics.md",
    },
    Interface {
        what: "metric",
        source: "crates/node/src/metrics/desk.rs",
        before: "\"tenure_",
        page: "docs/metrics.md",
    },
    Interface {
        what: "reason",
        source: "crates/tenure-proto/src/reason.rs",
        before: " = \"",
        page: "docs/reasons.md",
    },
    Interface {
        what: "problem",
        source: "crates/diagnosis/src/problem.rs",
        before: " => \"",
        page: "docs/problems.md",
    },
    Interface {
        what: "problem",
        source: "crates/controller/src/notes.rs",
        before: " => \"",
        page: "docs/problems.md",
    },
    Interface {
        what: "problem",
        source: "crates/api/src/risk/code.rs",
        before: " => \"",
        page: "docs/problems.md",
    },
];

/// The glossary: a table of terms, meanings and files.
const GLOSSARY: &str = "docs/glossary.md";

/// Returns the names that their page lacks, and the terms that their file does not mention.
pub(crate) fn incomplete() -> Result<Vec<String>> {
    let mut findings = Vec::new();
    for Interface { what, source, before, page } in INTERFACES {
        let (source_text, page_text) = (read(source)?, read(page)?);
        let names = names(&source_text, before);
        ensure!(
            !names.is_empty(),
            "{source} has no {what} after {before:?}: mend crates/xtask/src/documents.rs"
        );
        let missing = names.into_iter().filter(|name| !mentions(&page_text, name));
        findings.extend(missing.map(|name| format!("{page}: the {what} {name} of {source} is missing")));
    }
    for (term, file) in terms(&read(GLOSSARY)?) {
        let Ok(text) = read(&file) else {
            findings.push(format!("{GLOSSARY}: {term} leads to {file}, which does not exist"));
            continue;
        };
        if !header(&text).contains(&term.to_lowercase()) {
            findings.push(format!(
                "{file}: its header does not mention `{term}`, which {GLOSSARY} looks for there"
            ));
        }
    }
    Ok(findings)
}

fn read(name: &str) -> Result<String> {
    std::fs::read_to_string(root().join(name)).with_context(|| name.to_owned())
}

/// Returns the names in quotation marks after `before`, without those of the file's tests.
fn names(source: &str, before: &str) -> Vec<String> {
    let source = source.split("#[cfg(test)]").next().unwrap_or_default();
    // A prefix of the name itself, such as `tenure_`, belongs to it.
    let prefix = before.rsplit('"').next().unwrap_or_default();
    let mut names: Vec<String> = source
        .split(before)
        .skip(1)
        .filter_map(|rest| rest.split_once('"'))
        .map(|(name, _)| format!("{prefix}{name}"))
        .collect();
    names.sort();
    names.dedup();
    names
}

/// Whether a page has a name as a word of its own. A route may follow a port.
fn mentions(page: &str, name: &str) -> bool {
    let is_part = |character: char| character.is_alphanumeric() || matches!(character, '_' | '/');
    page.match_indices(name).any(|(at, _)| {
        let begins = name.starts_with('/') || !page[..at].ends_with(is_part);
        begins && !page[at + name.len()..].starts_with(is_part)
    })
}

/// Returns the terms of the glossary with their files. Example of a row: `| rate limit | … | [rate.rs](../crates/…/rate.rs) |`.
fn terms(glossary: &str) -> Vec<(String, String)> {
    let rows = glossary.lines().filter(|line| line.starts_with("| ") && line.contains("](../"));
    rows.filter_map(|row| {
        let term = row.trim_start_matches("| ").split(" |").next()?;
        let (_, link) = row.rsplit_once("](../")?;
        Some((term.to_owned(), link.split(')').next()?.to_owned()))
    })
    .collect()
}

/// Returns the `//!` header of a source file, in lower case and on one line.
fn header(text: &str) -> String {
    let lines = text.lines().map_while(|line| line.strip_prefix("//!"));
    lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ").to_lowercase()
}

/// Returns the links of a document that lead nowhere.
pub(crate) fn broken_links(name: &str, text: &str) -> Vec<String> {
    let directory = root().join(name).parent().map(Path::to_owned).unwrap_or_default();
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let local = targets.filter(|target| !target.contains("://") && !target.contains(' '));
    local
        .filter_map(|target| {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = if file.is_empty() { root().join(name) } else { directory.join(file) };
            let is_broken = match anchor {
                "" => !path.exists(),
                anchor => {
                    !std::fs::read_to_string(path).is_ok_and(|page| anchors(&page).any(|it| it == anchor))
                }
            };
            is_broken.then(|| format!("{name}: the link to {target} leads nowhere"))
        })
        .collect()
}

/// Returns the anchors of a page's headings, as GitHub makes them.
fn anchors(page: &str) -> impl Iterator<Item = String> {
    page.lines().filter(|line| line.starts_with('#')).map(|line| {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        let kept = title.chars().filter(|it| it.is_alphanumeric() || matches!(it, ' ' | '-' | '_'));
        kept.map(|it| if it == ' ' { '-' } else { it }).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_with_their_prefix() {
        assert_eq!(
            names("gauge(\"tenure_active\", \"x\")\n#[cfg(test)]\n\"tenure_test\"", "\"tenure_"),
            ["tenure_active"]
        );
        assert_eq!(names(".route(\"/livez\", get(live))", ".route(\""), ["/livez"]);
    }

    #[test]
    fn longer_name_is_not_the_name() {
        assert!(mentions("| `FULL` |", "FULL"));
        assert!(!mentions("| `FULL_DISK` |", "FULL"));
        assert!(!mentions("| `KEY_EXPIRED` |", "EXPIRED"));
        assert!(!mentions("GET /api/v1/orders/watch", "/api/v1/orders"));
    }

    #[test]
    fn glossary_row_gives_term_and_file() {
        let row = "| rate limit | so many in a time | [rate.rs](../crates/domain/src/trading/rate.rs) |";
        assert_eq!(terms(row), [("rate limit".to_owned(), "crates/domain/src/trading/rate.rs".to_owned())]);
        assert_eq!(header("//! Rate\n//! limit.\n\nuse x;"), "rate limit.");
    }

    #[test]
    fn heading_gives_its_anchor() {
        assert_eq!(anchors("# Stop trading, fast!\n").collect::<Vec<_>>(), ["stop-trading-fast"]);
    }
}
