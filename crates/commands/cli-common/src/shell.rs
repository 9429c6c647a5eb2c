//! Words of the commands that Tenure prints for the operator to copy.

use std::path::Path;

/// Returns the text as one word of a POSIX shell.
pub fn quote(text: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(text).expect("only NUL is ever refused").into_owned()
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
        assert_eq!(quote("my $desk"), "'my $desk'");
        assert_eq!(quote(""), "''");
        assert_eq!(path(Path::new("a:b/node1")), "./a:b/node1");
    }
}
