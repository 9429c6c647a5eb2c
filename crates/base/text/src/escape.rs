//! Keeps text of users from acting on the program that shows it: a terminal, a log viewer, a browser or a
//! spreadsheet.

use std::borrow::Cow;

/// Returns one line in which control characters are escaped as in JSON, such as `\n` and `\u001b`.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\n' | '\r' | '\t' => escaped.extend(character.escape_default()),
            _ if is_control(character) => escaped += &format!("\\u{:04x}", u32::from(character)),
            _ => escaped.push(character),
        }
    }
    escaped.into()
}

/// Returns whether a character must be escaped: a control character, a Unicode separator of lines or
/// paragraphs, or one that changes the direction of text.
fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Appends a text as one line that can stand between HTML tags.
pub fn push_html(out: &mut String, text: &str) {
    for character in printable(text).chars() {
        push_html_character(out, character);
    }
}

/// Appends a text that can stand within a line of Markdown. That can contain HTML, which is escaped too.
pub fn push_markdown(out: &mut String, text: &str) {
    for character in printable(text).chars() {
        if matches!(character, '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '$') {
            out.push('\\');
        }
        push_html_character(out, character);
    }
}

fn push_html_character(out: &mut String, character: char) {
    match character {
        '&' => out.push_str("&amp;"),
        '<' => out.push_str("&lt;"),
        '>' => out.push_str("&gt;"),
        _ => out.push(character),
    }
}

/// Returns the cell with an apostrophe before it if a spreadsheet would take it for a formula. A negative
/// number stays as it is.
pub fn csv_cell(text: &str) -> Cow<'_, str> {
    let is_digits = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let is_number = text.strip_prefix('-').is_some_and(is_digits);
    let is_formula = text.starts_with(['\t', '\r']) || text.trim_start().starts_with(['=', '+', '-', '@']);
    if is_formula && !is_number { format!("'{text}").into() } else { text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_as_json() {
        let text = "\x1b[31m币\r\n\t\0\u{7f}\u{9b}\u{2028}\u{202e}";
        let escaped = printable(text);
        assert_eq!(escaped, r"\u001b[31m币\r\n\t\u0000\u007f\u009b\u2028\u202e");
        assert_eq!(serde_json::from_str::<String>(&format!("\"{escaped}\"")).unwrap(), text);
    }

    #[test]
    fn markup_is_escaped() {
        let text = "<&>\\`*_[]|~$(币)\n";

        let mut html = String::from("<p>");
        push_html(&mut html, text);
        assert_eq!(html, r"<p>&lt;&amp;&gt;\`*_[]|~$(币)\n");

        let mut markdown = String::from("| ");
        push_markdown(&mut markdown, text);
        assert_eq!(markdown, r"| &lt;&amp;&gt;\\\`\*\_\[\]\|\~\$(币)\\n");
    }

    #[test]
    fn only_formulas_get_an_apostrophe() {
        for formula in ["=1+1", "+1", "-1+A1", "@SUM(A1)", " =1", "\tx", "\rx"] {
            assert_eq!(csv_cell(formula), format!("'{formula}"));
        }
        for text in ["", "-0.5", "a=b", "1"] {
            assert_eq!(csv_cell(text), text);
        }
    }
}
