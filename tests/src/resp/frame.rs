//! Parser of Redis replies in RESP2 and RESP3. It shares no code with the server.

use std::io;

/// One reply, as the server sent it.
pub struct Frame<'a> {
    /// All bytes of the reply.
    pub raw: &'a [u8],
    pub body: Body<'a>,
}

pub enum Body<'a> {
    /// Rest of the only line: a status, an error, a number, a boolean, or the null of RESP3.
    Line(&'a [u8]),
    /// String with a length.
    Bulk(&'a [u8]),
    /// Elements of an array, a set or a push message. In a map, keys and values alternate.
    Items(Vec<Frame<'a>>),
    /// Null string or null array of RESP2.
    Null,
}

impl<'a> Frame<'a> {
    /// Parses the first reply in `bytes`. Returns `None` if it is incomplete.
    pub fn parse(bytes: &'a [u8]) -> io::Result<Option<Self>> {
        let Some(line_end) = bytes.windows(2).position(|two| two == b"\r\n") else { return Ok(None) };
        let (kind, line) = bytes[..line_end].split_first().ok_or_else(|| invalid(bytes))?;
        let mut end = line_end + 2;

        let body = match kind {
            // Status, error, integer, double, boolean, big number, null.
            b'+' | b'-' | b':' | b',' | b'#' | b'(' | b'_' => Body::Line(line),
            b'$' | b'*' if number::<i64>(line)? < 0 => Body::Null,
            // Bulk string, verbatim string, bulk error: the line has the length of the bytes that follow.
            b'$' | b'=' | b'!' => {
                let length: usize = number(line)?;
                let Some(with_line_end) = bytes.get(end..end + length + 2) else { return Ok(None) };
                end += with_line_end.len();
                Body::Bulk(&with_line_end[..length])
            }
            // Array, set, push message, map: the line has the number of entries that follow.
            b'*' | b'~' | b'>' | b'%' => {
                let items_per_entry = if *kind == b'%' { 2 } else { 1 };
                let mut items = Vec::new();
                for _ in 0..number::<usize>(line)? * items_per_entry {
                    let Some(item) = Self::parse(&bytes[end..])? else { return Ok(None) };
                    end += item.raw.len();
                    items.push(item);
                }
                Body::Items(items)
            }
            _ => return Err(invalid(bytes)),
        };
        Ok(Some(Self { raw: &bytes[..end], body }))
    }

    /// Returns the first byte, which is the type of the reply.
    pub fn kind(&self) -> u8 {
        self.raw[0]
    }
}

pub(super) fn number<T: std::str::FromStr>(line: &[u8]) -> io::Result<T> {
    str::from_utf8(line).ok().and_then(|text| text.parse().ok()).ok_or_else(|| invalid(line))
}

/// Returns the error for bytes that are no valid reply. It quotes their start.
pub(super) fn invalid(bytes: &[u8]) -> io::Error {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(60)]);
    io::Error::new(io::ErrorKind::InvalidData, format!("unexpected bytes in a Redis reply: {start:?}"))
}
