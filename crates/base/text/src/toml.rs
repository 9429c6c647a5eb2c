//! The [misleading characters](crate::characters) of a TOML file.
//!
//! Between strings and comments TOML allows only ASCII, so replacing a character there changes no valid file.
//! A string is the user's text, and is never changed.

use crate::characters::{self, describe, find_invisible, find_misleading, with_line_feeds};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Syntax,
    String,
    Comment,
}

/// Returns the file with plain line ends, and with [plain](characters::plain) text between its strings and
/// comments.
pub fn plain(file: &str) -> String {
    let file = with_line_feeds(file);
    let mut plain = String::with_capacity(file.len());
    for (_, text, part) in parts(&file) {
        match part {
            Part::Syntax => plain += &characters::plain(text),
            Part::String | Part::Comment => plain += text,
        }
    }
    plain
}

/// Adds a line to an error about a file, if a misleading character can be its cause.
pub fn explain(file: &str, error: &str) -> String {
    // A character in the syntax is certainly wrong, and one in a string only probably.
    let in_syntax = find(file, Part::Syntax, |text| {
        text.find(|character: char| !character.is_ascii()).or_else(|| find_misleading(text))
    });
    let in_string =
        || find(file, Part::String, |text| find_misleading(text).or_else(|| find_invisible(text)));

    match in_syntax.or_else(in_string) {
        Some(offset) => format!("{}\n{}", error.trim_end(), describe(file, offset)),
        None => error.to_owned(),
    }
}

/// Returns the offset in the file of the first finding in the parts of one kind.
fn find(file: &str, wanted: Part, search: impl Fn(&str) -> Option<usize>) -> Option<usize> {
    let mut parts = parts(file).into_iter().filter(|(_, _, part)| *part == wanted);
    parts.find_map(|(offset, text, _)| Some(offset + search(text)?))
}

/// Splits a file, which need not be valid, into its parts. Each comes with its offset.
fn parts(file: &str) -> Vec<(usize, &str, Part)> {
    let mut parts = Vec::new();
    let mut offset = 0;
    while offset < file.len() {
        let rest = &file[offset..];
        let (end, part) = match rest.as_bytes()[0] {
            b'#' => (rest.find('\n'), Part::Comment),
            b'"' | b'\'' => (end_of_string(rest), Part::String),
            _ => (rest.find(['#', '"', '\'']), Part::Syntax),
        };
        let text = &rest[..end.unwrap_or(rest.len())];
        parts.push((offset, text, part));
        offset += text.len();
    }
    parts
}

/// Returns the end of the string with which a text begins. Without its closing quote, a string of one line
/// ends with that line.
fn end_of_string(text: &str) -> Option<usize> {
    let quote = &text[..1];
    let is_multi_line = text.starts_with(&quote.repeat(3));
    let delimiter = if is_multi_line { &text[..3] } else { quote };

    let mut characters = text.char_indices().skip(delimiter.len());
    while let Some((offset, character)) = characters.next() {
        let rest = &text[offset..];
        if rest.starts_with(delimiter) {
            // A multi-line string can have quotes right before its closing ones.
            let after = if is_multi_line { rest.trim_start_matches(quote) } else { &rest[1..] };
            return Some(text.len() - after.len());
        }
        if character == '\n' && !is_multi_line {
            return Some(offset);
        }
        if character == '\\' && quote == "\"" {
            characters.next();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A valid file. Each `_` is between strings and comments, and each `~` within one.
    const FILE: &str = "[node]_# ~ it's\nname_=_\"~\\\"#~\"_\npath = '~\\'_\n\
        long =_\"\"\"\n~\"~\"\"\"\"_# \"\nraw = ['''~'\n~''',_\"\",_'']\n";

    #[test]
    fn only_syntax_is_replaced() {
        for (odd, meant) in [("\u{a0}", " "), ("\u{3000}", " "), ("\u{200b}", ""), ("\u{feff}", "")] {
            for (line_end, plain_end) in [("\n", "\n"), ("\r\n", "\r\n"), ("\r", "\n")] {
                let typed = FILE.replace(['_', '~'], odd).replace('\n', line_end);
                let expected = FILE.replace('_', meant).replace('~', odd).replace('\n', plain_end);
                assert_eq!(plain(&typed), expected);
                assert_eq!(plain(&expected), expected);
            }
        }
    }

    #[test]
    fn error_names_character() {
        for (file, line) in [
            ("a = \"\u{a0}\"\nb = “x”", "line 2, column 5 has a curly quotation mark (U+201C)"),
            ("a = \"x”\nb = 1", "line 1, column 7 has a curly quotation mark (U+201D)"),
            ("# “x”\na = \"main\u{200b}\"", "line 2, column 10 has a zero-width character (U+200B)"),
            ("a = \u{2212}1", "line 1, column 5 has a typographic dash (U+2212)"),
            ("größe = 1", "line 1, column 3 has a character that is not ASCII (U+00F6)"),
        ] {
            let explained = explain(file, "wrong\n");
            assert!(explained.starts_with(&format!("wrong\n{line}: ")), "{explained}");
        }
        assert_eq!(explain("# a – b\nname = \"Zürich\"\n", "wrong"), "wrong");
    }
}
