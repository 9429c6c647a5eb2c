//! Words and forms that make a text hard to understand and impossible to search. `cargo xtask check` refuses
//! them.
//!
//! A comment names a thing with its noun: "Returns the idempotency key", not "By which it is known again". An
//! engineer who searches for a term of the field then finds the place.

/// Words that stand for a role without naming it. Write the role: caller, client, operator, holder, leader.
const VAGUE: [&str; 2] = ["whoever", "somebody"];

/// Words for which the field has a term of its own, each with that term.
const UNUSUAL: [(&str, &str); 8] = [
    ("hindrance", "reason"),
    ("hindrances", "reasons"),
    ("mend", "fix"),
    ("mended", "fixed"),
    ("mending", "fixing"),
    ("mends", "fixes"),
    ("patience", "wait time or deadline"),
    ("shelf", "copy-on-write slab"),
];

/// Words with which a doc comment must not begin: it makes no sense without the line below.
const FRAGMENTS: [&str; 7] = ["What", "Who", "Whoever", "Of", "By", "Under", "…"];

/// Files whose words never change: they are part of a digest, or list the words themselves.
const EXEMPT: [&str; 2] =
    ["crates/core/domain/src/orders/reason_digest.rs", "crates/tools/xtask/src/wording.rs"];

/// Endings of the names of files whose text is for people.
const TEXTS: [&str; 4] = [".rs", ".proto", ".md", ".toml"];

/// Returns the unclear texts of one file.
pub(crate) fn unclear(name: &str, text: &str) -> Vec<String> {
    if EXEMPT.contains(&name) || !TEXTS.iter().any(|ending| name.ends_with(ending)) {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let at = format!("{name}:{}", number + 1);
        for word in words(&line.to_lowercase()) {
            if VAGUE.contains(&word) {
                findings
                    .push(format!("{at}: `{word}` names nobody; write the role, such as caller or operator"));
            }
            if let Some((_, term)) = UNUSUAL.iter().find(|(unusual, _)| *unusual == word) {
                findings.push(format!("{at}: `{word}` is no term of the field; write {term}"));
            }
        }

        let begins_comment =
            text.lines().nth(number.wrapping_sub(1)).is_none_or(|before| doc(before).is_none());
        let first = doc(line).and_then(|comment| comment.split_whitespace().next());
        if let Some(first) = first.filter(|first| begins_comment && FRAGMENTS.contains(first)) {
            findings.push(format!("{at}: a doc comment begins with `{first}`; begin with a verb or a noun"));
        }
    }
    findings
}

/// Returns the text of a line of a doc comment.
fn doc(line: &str) -> Option<&str> {
    let line = line.trim_start();
    line.strip_prefix("///").or_else(|| line.strip_prefix("//!"))
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|character: char| !character.is_alphanumeric() && character != '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vague_word_is_found() {
        assert_eq!(unclear("docs/x.md", "Whoever holds it, and somebody else.\n").len(), 2);
        assert_eq!(unclear("docs/x.json", "whoever\n").len(), 0);
    }

    #[test]
    fn unusual_word_is_found_with_its_term() {
        assert_eq!(
            unclear("docs/x.md", "Mend it, or amend it.\n"),
            ["docs/x.md:1: `mend` is no term of the field; write fix"]
        );
    }

    #[test]
    fn fragment_is_found_at_start_of_comment_only() {
        assert_eq!(unclear("crates/x/src/y.rs", "/// What it holds.\nstruct Y;\n").len(), 1);
        assert_eq!(
            unclear("crates/x/src/y.rs", "/// Rejects the order.\n/// What follows is a sentence.\n").len(),
            0
        );
        assert_eq!(unclear("crates/x/src/y.rs", "// What a plain comment says.\n").len(), 0);
    }
}
