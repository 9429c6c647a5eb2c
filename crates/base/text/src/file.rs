//! Reads text files as editors save them: UTF-8 with or without a byte order mark, or UTF-16 with one.

use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};

use crate::{characters, toml};

/// The byte order mark.
pub const MARK: &str = "\u{feff}";

/// Reads a text file, without its byte order mark.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_from(std::fs::File::open(path)?)
}

/// Reads a TOML file, and makes it [plain](toml::plain). Pass an error about its text to [`toml::explain`].
pub fn read_toml(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(toml::plain(&read(path)?))
}

/// Reads a file that has one [value](characters::value): a token, a key or a URL.
pub fn read_value(path: impl AsRef<Path>) -> io::Result<String> {
    characters::value(&read(path)?).map_err(invalid)
}

/// Reads text up to the end of the input, without its byte order mark.
pub fn read_from(mut input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;

    match Encoding::for_bom(&bytes) {
        Some((encoding, mark_bytes)) if encoding != UTF_8 => encoding
            .decode_without_bom_handling_and_without_replacement(&bytes[mark_bytes..])
            .map(String::from)
            .ok_or_else(|| invalid("it is not text; save it as UTF-8".to_owned())),
        _ => from_utf8(without_mark(&bytes)),
    }
}

/// Decodes UTF-8. The error has the place of the first other byte.
fn from_utf8(bytes: &[u8]) -> io::Result<String> {
    let Some(chunk) = bytes.utf8_chunks().next() else { return Ok(String::new()) };
    let what = match chunk.invalid() {
        [] => return Ok(chunk.valid().to_owned()),
        // In Latin-1 and in the code pages of Windows.
        [0xa0] => "a non-breaking space",
        _ => "a character",
    };
    let place = characters::place_after(chunk.valid());
    Err(invalid(format!("{place} has {what} in another encoding: save the file as UTF-8")))
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Returns UTF-8 without the byte order mark at its beginning.
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(MARK.as_bytes()).unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_gives_same_text() {
        let marked = "\u{feff}pä𝄞\r\n";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for bytes in
            [marked.into(), marked[MARK.len()..].into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
        {
            assert_eq!(read_from(&bytes[..]).unwrap(), "pä𝄞\r\n");
        }
    }

    /// The cases: Latin-1, UTF-16 with an odd number of bytes, and UTF-16 with an unpaired surrogate.
    #[test]
    fn other_bytes_are_refused() {
        for bytes in [&b"p\xe4"[..], b"\xff\xfea", b"\xff\xfe\x00\xd8"] {
            assert_eq!(read_from(bytes).unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
    }

    #[test]
    fn other_encoding_is_located() {
        let error = read_from(&b"a = 1\r\nb\xa0= 2"[..]).unwrap_err().to_string();
        assert!(error.starts_with("line 2, column 2 has a non-breaking space in another"), "{error}");
        assert_eq!(read_from(&b""[..]).unwrap(), "");
    }
}
