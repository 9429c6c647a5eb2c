//! Checks that the HTTP reference names every route, that the links of the documents lead somewhere, and
//! that their prose is wrapped.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::run::root;

const ROUTER: &str = "crates/protocols/http/src/router.rs";
const ROUTES_PAGE: &str = "docs/http-api.md";

const PROSE_COLUMNS_MAX: usize = 100;

/// Maximum width of a comment in Rust: that of the code.
const COMMENT_COLUMNS_MAX: usize = 110;

/// Pages that a program writes. Other pages have such parts between two markers.
const GENERATED_PAGES: [&str; 2] = ["docs/commands.md", "docs/redis-compatibility.md"];

/// Returns the routes that their page lacks.
pub(crate) fn incomplete() -> Result<Vec<String>> {
    let router = read(ROUTER)?;
    let routes = routes(&router);
    ensure!(!routes.is_empty(), "{ROUTER} has no route; correct {}", file!());

    let page = read(ROUTES_PAGE)?;
    let missing = routes.into_iter().filter(|route| !mentions(&page, route));
    Ok(missing.map(|route| format!("{ROUTES_PAGE}: the route {route} of {ROUTER} is missing")).collect())
}

/// Reads a file of the repository.
pub(crate) fn read(name: &str) -> Result<String> {
    std::fs::read_to_string(root().join(name)).with_context(|| name.to_owned())
}

/// Returns the paths in the calls of `.route`, without those of the file's tests.
fn routes(source: &str) -> BTreeSet<&str> {
    let source = source.split("#[cfg(test)]").next().unwrap_or_default();
    source.split(".route(\"").skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

/// Whether a page has a route, and not only a longer one that begins with it.
fn mentions(page: &str, route: &str) -> bool {
    let is_part = |character: char| character.is_alphanumeric() || matches!(character, '_' | '/');
    page.match_indices(route).any(|(at, _)| !page[at + route.len()..].starts_with(is_part))
}

/// Returns the links of a document that lead nowhere.
pub(crate) fn broken_links(name: &str, text: &str) -> Vec<String> {
    let directory = root().join(name).parent().map(Path::to_owned).unwrap_or_default();
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let local = targets.filter(|target| !target.contains("://") && !target.contains(' '));

    let mut findings = Vec::new();
    for target in local {
        // A link without a file leads to a heading of the same document.
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        let path = if file.is_empty() { root().join(name) } else { directory.join(file) };

        let exists = if anchor.is_empty() {
            path.exists()
        } else {
            std::fs::read_to_string(path).is_ok_and(|page| anchors(&page).any(|found| found == anchor))
        };
        if !exists {
            findings.push(format!("{name}: the link to {target} leads nowhere"));
        }
    }
    findings
}

/// Returns the lines of prose that are too long, and could be wrapped.
pub(crate) fn unwrapped(name: &str, text: &str) -> Vec<String> {
    if GENERATED_PAGES.contains(&name) {
        return Vec::new();
    }

    let mut findings = Vec::new();
    let mut is_code = false;
    let mut is_generated = false;
    for (number, line) in (1..).zip(text.lines()) {
        is_code ^= line.trim_start().starts_with("```");
        is_generated = line.starts_with("<!-- begin") || (is_generated && !line.starts_with("<!-- end"));

        // Indented code, tables, headings and HTML cannot be wrapped.
        let is_prose = !is_code
            && !is_generated
            && !line.starts_with("    ")
            && !line.trim_start().starts_with(['|', '#', '<']);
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
    fn routes_of_tests_are_left_out() {
        let source = ".route(\"/livez\", get(live))\n#[cfg(test)]\n.route(\"/test\", get(live))";
        assert_eq!(routes(source), BTreeSet::from(["/livez"]));
    }

    #[test]
    fn longer_route_is_not_the_route() {
        assert!(mentions("curl 127.0.0.1:7180/api/v1/orders?limit=1", "/api/v1/orders"));
        assert!(!mentions("GET /api/v1/orders/watch", "/api/v1/orders"));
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
