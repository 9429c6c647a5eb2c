//! Minimal Redis client that shows exactly what was sent, answered and left unanswered.

mod frame;

use std::io;

use anyhow::{Result, bail, ensure};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

pub use self::frame::{Body, Frame};

/// One reply in RESP2.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Simple(String),
    Error(String),
    Integer(i64),
    Bulk(Vec<u8>),
    Null,
    Array(Vec<Value>),
}

impl Value {
    /// Rejects the types of RESP3, which a server must not send unless the client has asked for them.
    fn decode(frame: &Frame<'_>) -> io::Result<Self> {
        Ok(match (frame.kind(), &frame.body) {
            (b'+', Body::Line(line)) => Self::Simple(String::from_utf8_lossy(line).into_owned()),
            (b'-', Body::Line(line)) => Self::Error(String::from_utf8_lossy(line).into_owned()),
            (b':', Body::Line(line)) => Self::Integer(frame::number(line)?),
            (b'$', Body::Bulk(bytes)) => Self::Bulk(bytes.to_vec()),
            (b'*', Body::Items(items)) => {
                Self::Array(items.iter().map(Self::decode).collect::<io::Result<_>>()?)
            }
            (_, Body::Null) => Self::Null,
            _ => return Err(frame::invalid(frame.raw)),
        })
    }

    /// Returns an integer reply, or the number in a bulk string, as `GET` returns a counter.
    pub fn integer(&self) -> Result<i64> {
        match self {
            Self::Integer(integer) => Ok(*integer),
            Self::Bulk(bytes) => Ok(str::from_utf8(bytes)?.parse()?),
            other => bail!("not an integer: {other:?}"),
        }
    }

    pub fn text(&self) -> Result<&str> {
        match self {
            Self::Simple(text) => Ok(text),
            Self::Bulk(bytes) => Ok(str::from_utf8(bytes)?),
            other => bail!("not a text: {other:?}"),
        }
    }

    pub fn array(&self) -> Result<&[Value]> {
        match self {
            Self::Array(items) => Ok(items),
            other => bail!("not an array: {other:?}"),
        }
    }

    pub fn is_ok(&self) -> bool {
        matches!(self, Self::Simple(text) if text == "OK")
    }

    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Error(text) => Some(text),
            _ => None,
        }
    }
}

/// Connection to a server. Requests are sent and answered in the order in which they were pushed.
pub struct Connection<S = tls::Stream> {
    stream: S,
    unsent: Vec<u8>,
    read: Vec<u8>,
    /// Number of bytes at the start of `read` whose replies were already returned.
    consumed: usize,
}

impl Connection {
    pub async fn open(port: u16) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.set_nodelay(true)?;
        Ok(Self::on(tls::Stream::Left(stream)))
    }

    /// Connects with TLS.
    pub async fn open_secured(port: u16, client: &tls::Client) -> io::Result<Self> {
        Ok(Self::on(client.connect(tls::Protocol::Redis, &format!("127.0.0.1:{port}")).await?))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub fn on(stream: S) -> Self {
        Self { stream, unsent: Vec::new(), read: Vec::new(), consumed: 0 }
    }

    /// Queues a request until the next `flush`.
    pub fn push(&mut self, arguments: &[&[u8]]) {
        self.unsent.extend_from_slice(format!("*{}\r\n", arguments.len()).as_bytes());
        for argument in arguments {
            self.unsent.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
            self.unsent.extend_from_slice(argument);
            self.unsent.extend_from_slice(b"\r\n");
        }
    }

    /// Queues a request whose arguments are text.
    pub fn push_words(&mut self, words: &[&str]) {
        let arguments: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        self.push(&arguments);
    }

    /// Queues raw bytes.
    pub fn push_raw(&mut self, bytes: &[u8]) {
        self.unsent.extend_from_slice(bytes);
    }

    pub async fn flush(&mut self) -> io::Result<()> {
        let written = self.stream.write_all(&self.unsent).await;
        self.unsent.clear();
        written
    }

    /// Returns the next reply. `UnexpectedEof` means that the server closed the connection in good order.
    pub async fn next(&mut self) -> io::Result<Value> {
        self.next_as(Value::decode).await?
    }

    /// Returns the bytes of the next reply, in RESP2 or RESP3.
    pub async fn next_raw(&mut self) -> io::Result<Vec<u8>> {
        self.next_as(|frame| frame.raw.to_vec()).await
    }

    /// Returns the next reply, in RESP2 or RESP3, as `decode` converts it.
    pub async fn next_as<T>(&mut self, decode: fn(&Frame<'_>) -> T) -> io::Result<T> {
        loop {
            if let Some(reply) = self.buffered_as(decode)? {
                return Ok(reply);
            }

            // Once for each read, not for each reply: a read can bring thousands of them.
            self.read.drain(..self.consumed);
            self.consumed = 0;
            if self.stream.read_buf(&mut self.read).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Returns a reply that has already arrived.
    pub fn buffered(&mut self) -> io::Result<Option<Value>> {
        self.buffered_as(Value::decode)?.transpose()
    }

    /// Takes the next reply from the bytes that were read. Returns `None` if it has not arrived completely.
    fn buffered_as<T>(&mut self, decode: fn(&Frame<'_>) -> T) -> io::Result<Option<T>> {
        let Some(frame) = Frame::parse(&self.read[self.consumed..])? else { return Ok(None) };
        self.consumed += frame.raw.len();
        Ok(Some(decode(&frame)))
    }

    /// Sends one request and returns its reply.
    pub async fn call(&mut self, arguments: &[&str]) -> Result<Value> {
        self.push_words(arguments);
        self.flush().await?;
        Ok(self.next().await?)
    }

    /// Sends one request and returns the bytes of its reply.
    pub async fn call_raw(&mut self, arguments: &[&str]) -> io::Result<Vec<u8>> {
        self.push_words(arguments);
        self.flush().await?;
        self.next_raw().await
    }

    /// Sends one request and fails if the reply is an error.
    pub async fn ask(&mut self, arguments: &[&str]) -> Result<Value> {
        let reply = self.call(arguments).await?;
        ensure!(reply.error().is_none(), "{arguments:?}: {reply:?}");
        Ok(reply)
    }
}

/// Sends one request on a new connection.
pub async fn ask(port: u16, arguments: &[&str]) -> Result<Value> {
    Connection::open(port).await?.ask(arguments).await
}
