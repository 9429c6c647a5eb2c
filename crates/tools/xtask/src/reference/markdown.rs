//! The Markdown of the generated pages: tables, links, and the markers between which they stand.

use anyhow::{Context, Result, ensure};

use crate::documents::anchor;

const BEGIN: &str = "<!-- begin ";

/// The generated text between one pair of markers.
#[derive(Debug)]
pub(super) struct Block {
    pub name: String,
    pub text: String,
}

/// Returns the page with each block between its markers. Blocks and markers must match one to one.
pub(super) fn fill(page: &str, blocks: &[Block]) -> Result<String> {
    let mut page = page.to_owned();
    for Block { name, text } in blocks {
        let begin = format!("{BEGIN}{name} -->");
        let end = format!("<!-- end {name} -->");
        let (before, rest) = page.split_once(&begin).with_context(|| format!("{begin} is missing"))?;
        let (_, after) = rest.split_once(&end).with_context(|| format!("{end} is missing"))?;
        page = format!("{before}{begin}\n\n{}\n\n{end}{after}", text.trim());
    }

    // A table that is no longer generated would stay on the page, and look current.
    let names: Vec<&str> = blocks.iter().map(|block| block.name.as_str()).collect();
    ensure!(
        page.matches(BEGIN).count() == names.len(),
        "remove all markers but one pair for each of {names:?}"
    );
    Ok(page)
}

/// Returns a table. The line breaks of a cell become spaces.
pub(super) fn table<const N: usize>(head: [&str; N], rows: &[[String; N]]) -> String {
    let mut table = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells = row.each_ref().map(|cell| one_line(cell).replace('|', "\\|"));
        table += &format!("| {} |\n", cells.join(" | "));
    }
    table
}

/// Replaces each run of whitespace, line breaks included, by one space.
pub(super) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns names as a list of code spans.
pub(super) fn code_list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let spans: Vec<String> = names.into_iter().map(|name| format!("`{}`", name.as_ref())).collect();
    spans.join(", ")
}

/// Turns each path such as `docs/redis.md#redlock` into a link that shows the heading.
///
/// Comments and help texts name a page by its path, because a relative link would lead nowhere in rustdoc or
/// in a scrape.
pub(super) fn link_pages(text: &str, read: impl Fn(&str) -> Result<String>) -> Result<String> {
    let mut linked = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("docs/") {
        // A full stop at the end belongs to the sentence, not to the path.
        let is_part = |letter: char| letter.is_alphanumeric() || "-_./#".contains(letter);
        let length = after.find(|letter| !is_part(letter)).unwrap_or(after.len());
        let target = after[..length].trim_end_matches('.');

        let label = match target.split_once('#') {
            Some((file, wanted)) => heading(&read(&format!("docs/{file}"))?, wanted).with_context(|| {
                format!("the link to docs/{target} leads nowhere; correct it in the source")
            })?,
            None => target.to_owned(),
        };
        linked += &format!("{before}[{label}]({target})");
        rest = &after[target.len()..];
    }
    Ok(linked + rest)
}

/// Returns the text of the heading that has this anchor.
fn heading(page: &str, wanted: &str) -> Option<String> {
    let line = page.lines().find(|line| line.starts_with('#') && anchor(line) == wanted)?;
    Some(line.trim_start_matches('#').trim().to_owned())
}

/// Removes rustdoc's links to items, which lead nowhere on a page. The name of the item stays.
pub(super) fn without_item_links(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text;
    while let Some((before, link)) = rest.split_once("[`")
        && let Some((name, after)) = link.split_once("`]")
    {
        plain += &format!("{before}`{name}`");

        // A target in parentheses right after the link goes with it.
        rest = match after.split_once(')') {
            Some((_, after_target)) if after.starts_with('(') => after_target,
            _ => after,
        };
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "a\n<!-- begin x -->\nold\n<!-- end x -->\nb";

    fn block(name: &str) -> Block {
        Block { name: name.into(), text: "new\n".into() }
    }

    #[test]
    fn only_text_between_markers_changes() {
        assert_eq!(fill(PAGE, &[block("x")]).unwrap(), "a\n<!-- begin x -->\n\nnew\n\n<!-- end x -->\nb");
    }

    #[test]
    fn blocks_and_markers_must_match() {
        let error = fill(PAGE, &[block("x"), block("y")]).unwrap_err();
        assert_eq!(error.to_string(), "<!-- begin y --> is missing");
        assert!(fill(PAGE, &[]).is_err());
    }

    #[test]
    fn cell_cannot_break_its_row() {
        assert_eq!(table(["a"], &[["x |\ny".into()]]), "| a |\n|---|\n| x \\| y |\n");
    }

    #[test]
    fn path_becomes_link_with_heading() {
        let read = |_: &str| Ok("# TLS\n## Replace the CA\n".to_owned());
        let linked = link_pages("See docs/tls.md#replace-the-ca. Or\ndocs/tls.md.", read).unwrap();
        assert_eq!(linked, "See [Replace the CA](tls.md#replace-the-ca). Or\n[tls.md](tls.md).");
        assert!(link_pages("See docs/tls.md#gone.", read).is_err());
    }

    #[test]
    fn item_link_keeps_its_name() {
        assert_eq!(without_item_links("[`A`] (or [`B`](crate::B))."), "`A` (or `B`).");
    }
}
