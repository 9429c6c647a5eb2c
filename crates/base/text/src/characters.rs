//! Characters that people cannot see, or take for others. Web pages, chats and word processors put them into
//! copied text.
//!
//! A reader accepts such a character where it can mean only one thing. Otherwise its error names the
//! character and its place, and never quotes the text around it, which may be a secret.

/// The way in which a character misleads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Space,
    Invisible,
    /// It looks like this ASCII character.
    Like(char),
    Other,
}

/// Returns the text with plain spaces, without invisible characters, and with LF for each CR that ends a line
/// alone.
pub fn plain(text: &str) -> String {
    let replacement = |character: char| match kind(character) {
        Some(Kind::Space) => Some(' '),
        Some(Kind::Invisible) => None,
        _ => Some(character),
    };
    with_line_feeds(text).chars().filter_map(replacement).collect()
}

/// Returns a token, a key or a URL as it was meant. Fails if a misleading character is within it.
pub fn value(text: &str) -> Result<String, String> {
    let text = with_line_feeds(text);
    let is_blank = |character: char| character.is_whitespace() || kind(character) == Some(Kind::Invisible);
    let start = text.len() - text.trim_start_matches(is_blank).len();
    let inner = text.trim_matches(is_blank);

    match find_misleading(inner) {
        Some(offset) => Err(describe(&text, start + offset)),
        None => Ok(plain(inner)),
    }
}

/// Adds the first misleading character of a text to an error about that text.
pub fn explain(text: &str, error: &str) -> String {
    match find_misleading(text) {
        Some(offset) => format!("{error}; {}", describe(text, offset)),
        None => error.to_owned(),
    }
}

/// Returns the text with LF for each CR that ends a line alone. CRLF stays.
pub(crate) fn with_line_feeds(text: &str) -> String {
    let lines = text.split("\r\n").map(|line| line.replace('\r', "\n"));
    Vec::from_iter(lines).join("\r\n")
}

/// Returns the offset of the first character that looks like another one. A word in another script is not
/// misleading, but a single letter of that script beside a Latin one is.
pub(crate) fn find_misleading(text: &str) -> Option<usize> {
    let is_misleading = |&(offset, character): &(usize, char)| {
        let before = text[..offset].chars().next_back();
        let after = text[offset..].chars().nth(1);
        let neighbours = || before.into_iter().chain(after);

        let is_stray_letter = script(character).is_some()
            && neighbours().any(|neighbour| neighbour.is_ascii_alphanumeric())
            && neighbours().all(|neighbour| script(neighbour).is_none());
        is_stray_letter || kind(character).is_some_and(|kind| kind != Kind::Invisible)
    };
    text.char_indices().find(is_misleading).map(|(offset, _)| offset)
}

/// Returns the offset of the first invisible character.
pub(crate) fn find_invisible(text: &str) -> Option<usize> {
    text.find(|character| kind(character) == Some(Kind::Invisible))
}

/// Returns the place and the name of the character at this offset, and the remedy.
pub(crate) fn describe(text: &str, offset: usize) -> String {
    let character = text[offset..].chars().next().expect("a character begins at the offset");
    let name = known(character).map(|(name, _)| name).or(script(character));
    let remedy = match kind(character) {
        Some(Kind::Space) => "delete it, or type a plain space".to_owned(),
        Some(Kind::Invisible) => "delete it".to_owned(),
        Some(Kind::Like(meant)) => format!("type {meant} instead"),
        Some(Kind::Other) => "delete it, and save the file as UTF-8".to_owned(),
        None => "type the word again".to_owned(),
    };
    format!(
        "{} has {} (U+{:04X}): {remedy}",
        place_after(&text[..offset]),
        name.unwrap_or("a character that is not ASCII"),
        u32::from(character)
    )
}

/// Returns the line and the column of the character that follows this beginning of a text.
pub(crate) fn place_after(beginning: &str) -> String {
    let beginning = with_line_feeds(beginning);
    let line = 1 + beginning.matches('\n').count();
    let column = 1 + beginning.chars().rev().take_while(|character| *character != '\n').count();
    format!("line {line}, column {column}")
}

fn kind(character: char) -> Option<Kind> {
    known(character).map(|(_, kind)| kind)
}

/// Returns the name and the kind of a character that misleads wherever it stands.
fn known(character: char) -> Option<(&'static str, Kind)> {
    Some(match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a non-breaking space", Kind::Space),
        '\u{2000}'..='\u{2006}' | '\u{2008}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => {
            ("a typographic space", Kind::Space)
        }
        '\u{200b}'..='\u{200d}' | '\u{2060}' => ("a zero-width character", Kind::Invisible),
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            ("an invisible mark of direction", Kind::Invisible)
        }
        '\u{ad}' => ("a soft hyphen", Kind::Invisible),
        '\u{feff}' => ("a byte order mark", Kind::Invisible),
        '\u{201c}'..='\u{201f}' | '\u{2033}' => ("a curly quotation mark", Kind::Like('"')),
        '\u{2018}'..='\u{201b}' | '\u{2032}' => ("a curly apostrophe", Kind::Like('\'')),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", Kind::Like('-')),
        // These are the printable ASCII characters, in the same order.
        '\u{ff01}'..='\u{ff5e}' => {
            ("a full-width character", Kind::Like(char::from_u32(u32::from(character) - 0xfee0)?))
        }
        '\u{2028}' | '\u{2029}' => ("a Unicode line separator", Kind::Other),
        '\t' | '\n' | '\r' => return None,
        _ if character.is_control() => ("a control character", Kind::Other),
        _ => return None,
    })
}

/// Returns the name of a letter whose script has letters that look like Latin ones.
fn script(character: char) -> Option<&'static str> {
    match character {
        '\u{391}'..='\u{3c9}' => Some("a Greek letter"),
        '\u{400}'..='\u{4ff}' => Some("a Cyrillic letter"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copied_value_is_accepted() {
        for copied in [
            "abc",
            "abc\r",
            "\u{a0}abc\u{a0}\r\n",
            "\u{200b} a\u{ad}b\u{200b}c\u{feff}\n",
            "\u{202a}abc\u{202c}",
        ] {
            assert_eq!(value(copied).as_deref(), Ok("abc"), "{copied:?}");
        }
        assert_eq!(value("a\rb\r\nc\r").as_deref(), Ok("a\nb\r\nc"));
        for url in ["https://a.example/заказ", "https://a.example/?title=desk%20заказ1"] {
            assert_eq!(value(url).as_deref(), Ok(url));
        }
        assert_eq!(value("\u{200b}\n").as_deref(), Ok(""));
    }

    #[test]
    fn misleading_character_is_named() {
        for (copied, error) in [
            (
                "\r\rab\u{a0}c",
                "line 3, column 3 has a non-breaking space (U+00A0): delete it, or type a plain space",
            ),
            ("\r\n ä\u{2013}b", "line 2, column 3 has a typographic dash (U+2013): type - instead"),
            ("http\u{ff1a}//", "line 1, column 5 has a full-width character (U+FF1A): type : instead"),
            ("m\u{430}in", "line 1, column 2 has a Cyrillic letter (U+0430): type the word again"),
            (
                "a\0",
                "line 1, column 2 has a control character (U+0000): delete it, and save the file as UTF-8",
            ),
        ] {
            assert_eq!(value(copied), Err(error.to_owned()));
            assert_eq!(explain(copied, "wrong"), format!("wrong; {error}"));
        }
        assert_eq!(explain("plain\r\n", "wrong"), "wrong");
    }
}
