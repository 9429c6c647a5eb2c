//! The commands and the JSON in the documents and the help: every command of this program parses, with its
//! flags, and so does every JSON example that leaves nothing out.
//!
//! Part of the unit tests of `tenure`. A page with a command or a flag that does not exist fails here.
//! End-to-end tests run the commands of `docs/operations.md`, `docs/upgrading.md` and `docs/http-api.md`.

use std::path::Path;

use clap::{Arg, CommandFactory, Parser};

use crate::args::Args;
use crate::help;

/// Words that stand for values in the documents, with values that parse.
const PLACEHOLDERS: [(&str, &str); 6] =
    [("ID", "1"), ("TOKEN", "1"), ("N", "1"), ("DURATION", "1s"), ("SCOPE", "all"), ("…", "1")];

/// Returns the path and the text of the README and of each page in `docs`.
fn pages() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let docs = std::fs::read_dir(root.join("docs")).unwrap().map(|entry| entry.unwrap().path());
    let pages = docs
        .chain([root.join("README.md")])
        .filter(|page| page.extension().is_some_and(|extension| extension == "md"));
    pages.map(|page| (page.display().to_string(), std::fs::read_to_string(&page).unwrap())).collect()
}

#[test]
fn documented_commands_parse() {
    let mut parsed = 0;
    for (page, text) in pages() {
        for command in commands(&text) {
            if let Err(error) = Args::try_parse_from(&command)
                && error.use_stderr()
            {
                panic!("{page}: {command:?}: {error}");
            }
            parsed += 1;
        }
    }
    assert!(parsed > 40, "only {parsed} commands were found");
}

/// A command within a sentence can lack arguments, but its words and flags must exist.
#[test]
fn commands_in_sentences_exist() {
    let mut root = Args::command();
    root.build();

    for (page, text) in pages() {
        let prose = text.split("```").step_by(2);
        let spans = prose.flat_map(|part| part.split('`').skip(1).step_by(2));
        for span in spans.filter(|span| span.starts_with("tenure ")) {
            let mut command = &root;
            for word in span.split_whitespace().skip(1).take_while(|word| *word != "--") {
                if let Some(flag) = word.strip_prefix("--") {
                    let is_named = |argument: &Arg| {
                        argument.get_long() == Some(flag)
                            || argument.get_all_aliases().is_some_and(|all| all.contains(&flag))
                    };
                    assert!(command.get_arguments().any(is_named), "{page}: {span}");
                } else if let Some(subcommand) = command.find_subcommand(word) {
                    command = subcommand;
                } else {
                    let is_verb = word.chars().all(|letter| letter.is_ascii_lowercase());
                    assert!(!(is_verb && command.is_subcommand_required_set()), "{page}: {span}");
                }
            }
        }
    }
}

#[test]
fn help_examples_parse() {
    for (full_name, text) in help::all_examples() {
        let examples = commands(text);
        let shows_command = examples.iter().any(|example| example.join(" ").contains(full_name));
        assert!(shows_command, "no example runs `{full_name}`");

        let nested: Vec<_> = examples.iter().filter_map(|example| command_under_lease(example)).collect();
        for example in examples.iter().chain(&nested) {
            if let Err(error) = help::command(help::FirstPage::Complete).try_get_matches_from(example) {
                panic!("{full_name}: {example:?}: {error}");
            }
        }
    }
}

#[test]
fn documented_json_parses() {
    let mut parsed = 0;
    for (page, text) in pages() {
        // Every second piece between the fences is a code block.
        for example in text.split("```").skip(1).step_by(2).flat_map(json_examples) {
            if let Err(error) = serde_json::from_str::<serde_json::Value>(&example) {
                panic!("{page}: {error}: {example}");
            }
            parsed += 1;
        }
    }
    assert!(parsed > 20, "only {parsed} examples were found");
}

/// Returns the commands of this program at the beginning of a line or behind a prompt, split into words.
fn commands(page: &str) -> Vec<Vec<String>> {
    let joined = page.replace("\\\n", " ");
    let lines = joined.lines().map(|line| line.split_once("$ ").map_or(line, |(_, command)| command).trim());
    lines.filter(|line| line.starts_with("tenure ")).map(words).collect()
}

/// Returns the command of this program that a `lease exec` runs, if any. Flags stand in for the variables
/// that it would get.
fn command_under_lease(words: &[String]) -> Option<Vec<String>> {
    let separator = words.windows(2).position(|pair| pair[0] == "--" && pair[1] == "tenure")?;
    let mut command = words[separator + 1..].to_vec();
    command.extend(["--lease", "manual", "--token", "1"].map(String::from));
    Some(command)
}

/// Returns the JSON objects that begin a line of a code block, without those that leave something out (`…`).
fn json_examples(block: &str) -> Vec<String> {
    let mut examples = Vec::new();
    let mut open = String::new();
    for line in block.lines() {
        if open.is_empty() && !line.starts_with('{') {
            continue;
        }
        open += line;
        let count = |bracket| open.matches(bracket).count();
        if count('{') == count('}') && count('[') == count(']') {
            examples.push(std::mem::take(&mut open));
        }
    }
    // An object that never ends is wrong, too.
    examples.extend((!open.is_empty()).then_some(open));
    examples.retain(|example| !example.contains('…'));
    examples
}

/// Splits a command as a shell does, up to a pipe, a redirection or a comment. `$(…)` is one word.
fn words(command: &str) -> Vec<String> {
    let mut words = Vec::new();
    // `None` between words, so that `""` still counts as a word.
    let mut word = None::<String>;
    let mut quote = None;
    // The number of open parentheses. A space within them does not end the word.
    let mut depth = 0;
    for character in command.chars() {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (None, '"' | '\'') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, '|' | '>' | '<' | '#' | ';' | '&') if word.is_none() => break,
            (None, ' ') if depth == 0 => words.extend(word.take()),
            _ => {
                depth += i32::from(character == '(') - i32::from(character == ')');
                word.get_or_insert_default().push(character);
            }
        }
    }
    words.extend(word);

    let value = |word: String| {
        PLACEHOLDERS.iter().find(|(name, _)| *name == word).map_or(word, |(_, value)| (*value).to_owned())
    };
    words.into_iter().map(value).collect()
}
