//! Reads the commands of the documents, which the tests of the package run as they are printed.

use anyhow::{Context, Result, ensure};

use crate::run::root;

pub(super) const INSTALL: &str = "docs/install.md";

pub(super) const SECURITY: &str = "docs/security.md";

/// Command with the beginning of the output that the page shows, up to the first `…`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Step {
    /// Machine in front of `$`; empty if the page names none.
    pub(super) host: String,
    pub(super) command: String,
    pub(super) output: String,
}

/// Returns the code blocks of a section that are in this language. The heading is the whole line, such as
/// `## Backups`.
pub(super) fn blocks(page: &str, heading: &str, language: &str) -> Result<Vec<String>> {
    let text = std::fs::read_to_string(root().join(page)).with_context(|| page.to_owned())?;
    let blocks = blocks_of(&text, heading, language);
    ensure!(!blocks.is_empty(), "{page} has no {language} block under {heading:?}");
    Ok(blocks)
}

/// Returns the commands that a section shows in a console.
pub(super) fn steps(page: &str, heading: &str) -> Result<Vec<Step>> {
    Ok(blocks(page, heading, "console")?.iter().flat_map(|block| steps_of(block)).collect())
}

/// Returns the same commands, with the lines of the first node repeated for the other two.
pub(super) fn steps_for_all_nodes(page: &str, heading: &str) -> Result<Vec<Step>> {
    Ok(repeat_for_all_nodes(&steps(page, heading)?))
}

/// Repeats the lines of the first node for the other two, with their names and addresses. These lines are the
/// copy of its folder, and the commands on its machine that follow.
fn repeat_for_all_nodes(steps: &[Step]) -> Vec<Step> {
    let mut all = Vec::new();
    // A group is one step, with the steps on `node1` that follow it.
    for lines in steps.chunk_by(|_, next| next.host == "node1") {
        let count = if lines[0].command.contains("desk/node1 ") { 3 } else { 1 };
        for number in 1..=count {
            let for_this_node = |text: &str| {
                text.replace("node1", &format!("node{number}"))
                    .replace("@10.0.0.1", &format!("@10.0.0.{number}"))
            };
            all.extend(lines.iter().map(|step| Step {
                host: for_this_node(&step.host),
                command: for_this_node(&step.command),
                ..step.clone()
            }));
        }
    }
    all
}

/// Does the work of [`blocks`] on the text of a page. A section ends at the next heading of the second level.
fn blocks_of(text: &str, heading: &str, language: &str) -> Vec<String> {
    let section = text.lines().skip_while(|line| *line != heading).skip(1);
    let section: Vec<&str> = section.take_while(|line| !line.starts_with("## ")).collect();
    let section = section.join("\n");

    // Every second part lies between two fences, and begins with its language.
    let blocks = section.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| Some(block.strip_prefix(language)?.strip_prefix('\n')?.to_owned())).collect()
}

/// Parses a console block. A line `HOST$ COMMAND` begins a step, and the other lines are its output.
fn steps_of(block: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for line in block.lines() {
        match line.split_once("$ ") {
            Some((host, command)) if host.chars().all(char::is_alphanumeric) => {
                steps.push(Step { host: host.into(), command: command.into(), output: String::new() });
            }
            _ => {
                if let Some(step) = steps.last_mut() {
                    step.output += &format!("{line}\n");
                }
            }
        }
    }

    for step in &mut steps {
        let shown = step.output.split('…').next().unwrap_or_default().trim_end().to_owned();
        step.output = shown;
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_end_with_their_section() {
        let page = "# Page\n```sh\nfirst\n```\n## One\n```toml\nx\n```\n```sh\nsecond\n```\n## Two\n```sh\nthird\n```\n";
        assert_eq!(blocks_of(page, "# Page", "sh"), ["first\n"]);
        assert_eq!(blocks_of(page, "## One", "sh"), ["second\n"]);
        assert!(blocks_of(page, "## Three", "sh").is_empty());
    }

    /// The first two lines copy and install the folder of node 1, so they come three times. The two lines for
    /// the bot come once.
    #[test]
    fn only_lines_of_node_are_repeated() {
        let page = "desk$ scp desk/node1 root@10.0.0.1:\nnode1$ install node1\ndesk$ scp bot root@10.0.0.1:\nnode1$ install bot\n";
        let steps = repeat_for_all_nodes(&steps_of(page));
        assert_eq!(steps.len(), 8);
        assert_eq!(steps[4..6], steps_of("desk$ scp desk/node3 root@10.0.0.3:\nnode3$ install node3\n"));
    }

    #[test]
    fn output_ends_at_ellipsis() {
        let step = |host: &str, command: &str, output: &str| Step {
            host: host.into(),
            command: command.into(),
            output: output.into(),
        };
        let steps = steps_of("node1$ restart\ndesk$ check\nOK: …\n$ x=$(y)\n");
        assert_eq!(
            steps,
            [step("node1", "restart", ""), step("desk", "check", "OK:"), step("", "x=$(y)", "")]
        );
    }
}
