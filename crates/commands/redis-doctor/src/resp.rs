//! Minimal Redis client for RESP2 and RESP3. It is small, so that it is certain which bytes it sends.
//!
//! A request fails if there is no answer within 5 s, if the server closes the connection, or if the answer is
//! not RESP. Nothing is retried here.

use std::io;

use tls::Protocol;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::command::TIMEOUT;

/// Maximum size of an answer. All answers to the catalogue are far smaller.
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum depth of nested arrays: the server may send anything.
const DEPTH_MAX: usize = 32;

/// User name and password, and the certificates for TLS, which can be a login, too.
#[derive(Clone, Default)]
pub(crate) struct Login {
    pub user: Option<String>,
    pub password: Option<String>,
    /// `None`: without TLS.
    pub tls: Option<tls::Client>,
}

/// The reason why a server cannot be tested.
pub(crate) enum ServerError {
    Io(io::Error),
    /// The TLS handshake failed, or there was no connection for it.
    Tls(io::Error),
    /// The login failed. With the server's error message.
    NotPermitted(String),
    /// The user may not lock the keys of the test. With the server's error message, and the command that
    /// grants the permission.
    TooFewRights {
        said: String,
        grant: &'static str,
    },
}

impl From<io::Error> for ServerError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// An answer. `Other` holds types that RESP2 does not have and that no library in the catalogue needs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Simple(String),
    Error(String),
    Integer(i64),
    Text(String),
    /// A string that is not UTF-8.
    Binary(Vec<u8>),
    Null,
    Array(Vec<Value>),
    /// A map, as keys and values in turn. In RESP2 it arrives as an array.
    Map(Vec<Value>),
    Other(String),
}

impl Value {
    /// Returns the bytes of a string.
    pub(crate) fn bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Text(text) => Some(text.as_bytes()),
            Self::Binary(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Returns an integer that is not negative.
    pub(crate) fn count(&self) -> Option<usize> {
        match self {
            Self::Integer(number) => usize::try_from(*number).ok(),
            _ => None,
        }
    }
}

pub(crate) struct Connection {
    stream: tls::Stream,
    read: Vec<u8>,
}

impl Connection {
    /// Connects and logs in.
    pub(crate) async fn open(address: &str, login: &Login) -> Result<Self, ServerError> {
        let stream = match &login.tls {
            Some(client) => {
                with_timeout(client.connect(Protocol::Redis, address)).await.map_err(ServerError::Tls)?
            }
            None => {
                let stream = with_timeout(TcpStream::connect(address)).await?;
                stream.set_nodelay(true)?;
                tls::Stream::Left(stream)
            }
        };
        let mut connection = Self { stream, read: Vec::new() };

        let Some(password) = &login.password else { return Ok(connection) };
        let request: Vec<&str> =
            ["AUTH"].into_iter().chain(login.user.as_deref()).chain([password.as_str()]).collect();
        match connection.call(&request).await? {
            Value::Error(message) => Err(ServerError::NotPermitted(message)),
            _ => Ok(connection),
        }
    }

    pub(crate) async fn call(&mut self, request: &[&str]) -> io::Result<Value> {
        self.send(&[request.iter().map(|argument| argument.as_bytes()).collect()]).await?;
        self.next().await
    }

    /// Sends the requests in one write, and returns their answers.
    pub(crate) async fn pipeline(&mut self, requests: &[Vec<&[u8]>]) -> io::Result<Vec<Value>> {
        self.send(requests).await?;

        let mut answers = Vec::new();
        for _ in requests {
            answers.push(self.next().await?);
        }
        Ok(answers)
    }

    async fn send(&mut self, requests: &[Vec<&[u8]>]) -> io::Result<()> {
        let mut bytes = Vec::new();
        for request in requests {
            bytes.extend_from_slice(format!("*{}\r\n", request.len()).as_bytes());
            for argument in request {
                bytes.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
                bytes.extend_from_slice(argument);
                bytes.extend_from_slice(b"\r\n");
            }
        }
        with_timeout(self.stream.write_all(&bytes)).await
    }

    /// Receives the next answer or push message.
    pub(crate) async fn next(&mut self) -> io::Result<Value> {
        loop {
            if let Some((value, used)) = parse(&self.read, 0)? {
                self.read.drain(..used);
                return Ok(value);
            }
            if self.read.len() > ANSWER_BYTES_MAX {
                return Err(invalid("an endless answer"));
            }
            if with_timeout(self.stream.read_buf(&mut self.read)).await? == 0 {
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection"));
            }
        }
    }
}

async fn with_timeout<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = || io::Error::new(io::ErrorKind::TimedOut, format!("timeout: no answer within {TIMEOUT:?}"));
    timeout(TIMEOUT, work).await.unwrap_or_else(|_| Err(late()))
}

/// Parses the first answer in `bytes`. Returns it with its length, or `None` if it is incomplete.
fn parse(bytes: &[u8], depth: usize) -> io::Result<Option<(Value, usize)>> {
    // Every answer begins with a line: one byte for its type, then its value or its length.
    let Some(end) = bytes.windows(2).position(|pair| pair == b"\r\n") else { return Ok(None) };
    if end == 0 {
        return Err(invalid(""));
    }
    let kind = bytes[0];
    let header_bytes = end + 2;
    let line = String::from_utf8_lossy(&bytes[1..end]).into_owned();
    let number = || line.parse::<i64>().map_err(|_| invalid(&line));
    let value = match kind {
        b'+' => Value::Simple(line),
        b'-' => Value::Error(line),
        b':' => Value::Integer(number()?),
        b'_' => Value::Null,
        // Boolean, double and big number.
        b'#' | b',' | b'(' => Value::Other(line),
        // Bulk string, verbatim string and bulk error. A negative length is the null of RESP2.
        b'$' | b'=' | b'!' => {
            let Ok(length) = usize::try_from(number()?) else { return Ok(Some((Value::Null, header_bytes))) };
            // The cap keeps the sums below from overflowing. The 2 in them is the closing CRLF.
            let length = length.min(ANSWER_BYTES_MAX);
            let Some(body) = bytes.get(header_bytes..header_bytes + length + 2) else { return Ok(None) };
            let text = String::from_utf8_lossy(&body[..length]).into_owned();
            let value = match kind {
                b'!' => Value::Error(text),
                // Skip the type, which is three letters and a colon.
                b'=' => Value::Text(text.chars().skip(4).collect()),
                // The lossy conversion has changed nothing, so the bytes are UTF-8.
                _ if text.as_bytes() == &body[..length] => Value::Text(text),
                _ => Value::Binary(body[..length].to_vec()),
            };
            return Ok(Some((value, header_bytes + length + 2)));
        }

        // Array, set, push message and map.
        b'*' | b'~' | b'>' | b'%' => {
            let Ok(count) = usize::try_from(number()?) else { return Ok(Some((Value::Null, header_bytes))) };
            if depth == DEPTH_MAX {
                return Err(invalid(&line));
            }

            // The count of a map is that of its pairs.
            let item_count = if kind == b'%' { count.saturating_mul(2) } else { count };
            let mut items = Vec::new();
            let mut used = header_bytes;
            for _ in 0..item_count {
                let Some((item, length)) = parse(&bytes[used..], depth + 1)? else { return Ok(None) };
                items.push(item);
                used += length;
            }
            let value = if kind == b'%' { Value::Map(items) } else { Value::Array(items) };
            return Ok(Some((value, used)));
        }
        _ => return Err(invalid(&line)),
    };
    Ok(Some((value, header_bytes)))
}

fn invalid(line: &str) -> io::Error {
    let start: String = line.chars().take(60).collect();
    io::Error::new(io::ErrorKind::InvalidData, format!("this is not the Redis protocol: {start:?}"))
}

impl std::fmt::Display for Value {
    /// Formats the value on one line of limited length. An error keeps the server's own words.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const LENGTH_MAX: usize = 160;
        let text = match self {
            Self::Simple(text) => format!("+{text}"),
            Self::Error(text) => text.clone(),
            Self::Integer(number) => format!(":{number}"),
            Self::Text(text) => format!("{text:?}"),
            Self::Binary(bytes) => format!("{:?}", String::from_utf8_lossy(bytes)),
            Self::Null => "null".into(),
            Self::Array(items) => format!("an array of {}", items.len()),
            Self::Map(items) => format!("a map of {}", items.len() / 2),
            Self::Other(text) => text.clone(),
        };
        f.write_str(&text.chars().take(LENGTH_MAX).collect::<String>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_protocol_versions_parse() {
        let text = |text: &str| Value::Text(text.into());
        let cases = [
            ("+OK\r\n", Value::Simple("OK".into())),
            ("-ERR no\r\n", Value::Error("ERR no".into())),
            ("$1\r\na\r\n", text("a")),
            ("$-1\r\n", Value::Null),
            ("*-1\r\n", Value::Null),
            ("_\r\n", Value::Null),
            ("=5\r\ntxt:a\r\n", text("a")),
            ("*2\r\n:1\r\n$0\r\n\r\n", Value::Array(vec![Value::Integer(1), text("")])),
            ("%1\r\n+a\r\n*0\r\n", Value::Map(vec![Value::Simple("a".into()), Value::Array(vec![])])),
            (">1\r\n#t\r\n", Value::Array(vec![Value::Other("t".into())])),
        ];
        for (bytes, value) in cases {
            assert_eq!(parse(bytes.as_bytes(), 0).unwrap(), Some((value, bytes.len())), "{bytes:?}");
            for end in 0..bytes.len() {
                assert_eq!(parse(&bytes.as_bytes()[..end], 0).unwrap(), None, "{bytes:?} up to {end}");
            }
        }
    }

    #[test]
    fn malformed_answer_is_rejected() {
        assert!(parse(b"HTTP/1.1 400 Bad Request\r\n", 0).is_err());
        assert!(parse(b"\r\n", 0).is_err());
        assert!(parse("*1\r\n".repeat(100).as_bytes(), 0).is_err());
    }
}
