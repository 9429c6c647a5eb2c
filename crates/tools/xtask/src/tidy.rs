//! Style checks that no compiler makes: files that are too long, tests that are skipped or sleep, traces of
//! one machine.
//!
//! Only `cargo xtask check` calls them, and they change nothing.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::documents::{broken_links, broken_mentions, unwrapped, unwrapped_comments};
use crate::run::{crate_directories, repository_files, root};
use crate::wording::unclear;

/// Maximum number of lines of a source file, without the tests at its end.
const LINES_MAX: usize = 550;

/// Crates that programs of users depend on.
const PUBLISHED: [&str; 2] = ["tenure-client", "tenure-proto"];

/// Returns forbidden texts, and the reason for each. They are put together here, so that this file does not
/// contain them.
fn never() -> [(String, &'static str); 6] {
    [
        (["/ho", "me/"].concat(), "a path that exists on one machine only"),
        (["/ro", "ot/"].concat(), "a path that exists on one machine only"),
        (["/wo", "rk/"].concat(), "a path that exists on one machine only"),
        (["todo", "!("].concat(), "unfinished code"),
        (["unimple", "mented!("].concat(), "unfinished code"),
        (["#[ig", "nore]"].concat(), "a test that is left out without a reason"),
    ]
}

/// Returns the calls that pause a thread or a task. A test must wait for a condition with a deadline instead.
fn sleeps() -> [String; 2] {
    [["thread::", "sleep("].concat(), ["time::", "sleep("].concat()]
}

/// Returns all findings in the repository.
pub(crate) fn untidy() -> Result<Vec<String>> {
    let files = repository_files()?;
    Ok(files.iter().flat_map(|(name, text)| look(name, text)).chain(manifests(&root())?).collect())
}

fn look(name: &str, text: &str) -> Vec<String> {
    let mut findings = Vec::new();
    for (number, line) in text.lines().enumerate() {
        for (what, why) in never().iter().filter(|(what, _)| line.contains(what)) {
            findings.push(format!("{name}:{}: {what} is {why}", number + 1));
        }
    }
    findings.extend(unclear(name, text));
    if name.ends_with(".rs") {
        findings.extend(look_at_source(name, text));
    }
    // Fixtures are recorded files, and never change.
    if name.ends_with(".rs") && !name.starts_with("tests/fixtures/") {
        findings.extend(unwrapped_comments(name, text));
    }
    if name.ends_with(".md") {
        findings.extend(broken_links(name, text));
        findings.extend(unwrapped(name, text));
    } else if !name.starts_with("tests/fixtures/") {
        let without_tests = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
        findings.extend(broken_mentions(name, without_tests));
    }
    findings
}

fn look_at_source(name: &str, text: &str) -> Vec<String> {
    let mut findings = Vec::new();
    let is_test = name.split('/').any(|part| part == "tests" || part == "testing.rs");
    let own_lines = text.lines().take_while(|line| *line != "#[cfg(test)]").count();

    if !is_test && own_lines > LINES_MAX {
        findings.push(format!("{name}: {own_lines} lines before its tests exceed the limit of {LINES_MAX}"));
    }
    if !is_test && !text.starts_with("//!") && !text.starts_with("#!") {
        findings.push(format!("{name}: the file must begin with a description (`//!`)"));
    }
    // In a loop that checks a condition with a deadline, a pause only avoids a busy wait.
    let mut recent: [&str; 12] = [""; 12];
    for (number, line) in text.lines().enumerate() {
        let in_test =
            name.starts_with("tests/tests/") || (number >= own_lines && name.starts_with("crates/"));
        let looks = recent.iter().any(|before| before.contains("loop {") || before.contains("while "));
        if in_test && !looks && sleeps().iter().any(|sleep| line.contains(sleep)) {
            findings.push(format!(
                "{name}:{}: a test must not sleep; wait for the condition with a deadline",
                number + 1
            ));
        }
        recent[number % recent.len()] = line;
    }
    findings
}

/// Checks that every crate uses the lints of the workspace, has a description, and is published only if it is
/// for users.
fn manifests(root: &Path) -> Result<Vec<String>> {
    let mut findings = Vec::new();
    let mut manifests: Vec<PathBuf> = vec![root.join("tests/Cargo.toml")];
    manifests.extend(crate_directories()?.iter().map(|directory| directory.join("Cargo.toml")));

    for manifest in manifests {
        let text = std::fs::read_to_string(&manifest).with_context(|| manifest.display().to_string())?;
        let is_for_users =
            PUBLISHED.iter().any(|name| manifest.ends_with(Path::new(name).join("Cargo.toml")));
        let publish = if is_for_users { "publish = true" } else { "publish.workspace = true" };
        for line in ["[lints]\nworkspace = true", publish, "description = "] {
            if !text.contains(line) {
                let name = manifest.strip_prefix(root).unwrap_or(&manifest).display();
                findings.push(format!("{name}: the manifest must contain {line:?}"));
            }
        }
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untidy_file_is_reported() {
        for (what, _) in never() {
            assert_eq!(look("crates/x/y.toml", &format!("a\n{what}\n")).len(), 1, "{what}");
        }
        for sleep in sleeps() {
            let body = format!("//! Test.\nfn test() {{\n    {sleep}SECOND);\n}}\n");
            assert_eq!(look("tests/tests/e2e/x.rs", &body).len(), 1, "{sleep}");
            assert_eq!(look("crates/x/src/y.rs", &body).len(), 0, "not in a test: {sleep}");
        }
        assert_eq!(look("crates/x/src/lib.rs", "fn x() {}\n").len(), 1);
        assert_eq!(look("crates/x/src/lib.rs", &format!("//! X.\n{}", "\n".repeat(LINES_MAX))).len(), 1);
    }

    #[test]
    fn comment_is_wrapped_at_its_limit() {
        let header = |columns: usize| format!("//! a {}\n", "b".repeat(columns - 6));

        assert_eq!(look("crates/x/src/lib.rs", &header(110)), Vec::<String>::new());
        assert_eq!(look("crates/x/src/lib.rs", &header(111)).len(), 1);
    }

    #[test]
    fn tidy_file_passes() {
        for sleep in sleeps() {
            let looks =
                format!("//! Test.\nfn test() {{\n    loop {{\n        {sleep}SECOND);\n    }}\n}}\n");
            assert_eq!(look("tests/tests/e2e/x.rs", &looks), Vec::<String>::new());
        }
        let tests = format!("//! X.\n#[cfg(test)]\n{}", "\n".repeat(LINES_MAX));
        assert_eq!(look("crates/x/src/lib.rs", &tests), Vec::<String>::new());
    }
}
