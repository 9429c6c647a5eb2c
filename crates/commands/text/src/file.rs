//! Reads text files as editors save them: UTF-8 with or without a byte order mark, or UTF-16 with one.

use std::io::{self, Read};
use std::path::Path;

/// The byte order mark.
pub const MARK: &str = "\u{feff}";

/// Reads a text file, without its byte order mark.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_from(std::fs::File::open(path)?)
}

/// Reads text up to the end of the input, without its byte order mark.
pub fn read_from(mut input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;

    // Returns `None` for an odd number of bytes, or an unpaired surrogate.
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| match bytes.as_chunks() {
        (pairs, []) => char::decode_utf16(pairs.iter().copied().map(unit)).map(Result::ok).collect(),
        _ => None,
    };

    // The byte order mark of UTF-16 shows its endianness. Anything else must be UTF-8.
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        bytes => str::from_utf8(without_mark(bytes)).ok().map(str::to_owned),
    };
    text.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "it is not text; save it as UTF-8"))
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
}
