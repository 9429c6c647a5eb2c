//! Words of the commands that Tenure prints for the operator to copy.

use std::path::Path;

/// Returns the text as one word of a POSIX shell. The crate `shlex` would also quote every `--flag=value`.
pub fn quote(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-/=:@,+".contains(letter);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns a path as one word that no program takes for a flag, and `scp` not for a host.
pub fn path(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_ambiguous = path.is_relative() && (text.starts_with('-') || text.contains(':'));
    quote(&if is_ambiguous { format!("./{text}") } else { text.into_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_words_are_quoted() {
        assert_eq!(quote("desk/node1"), "desk/node1");
        assert_eq!(quote("ann's $desk"), r"'ann'\''s $desk'");
        assert_eq!(quote(""), "''");
        assert_eq!(path(Path::new("a:b/node1")), "./a:b/node1");
    }
}
