//! Many idle clients on one node, like the waiting processes of a desk. They are connected or subscribed and
//! send no requests.

use std::io;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Channel of the clients that receive messages.
pub const CHANNEL: &str = "crowd";

/// Kinds of idle clients: their first request, and the end of its answer. `#` stands for the client's number,
/// and `@` for [`CHANNEL`], to which only the last kind subscribes.
const KINDS: [(&str, &str); 4] = [
    ("PING\r\n", "+PONG\r\n"),
    ("HELLO 3\r\nPING\r\n", "+PONG\r\n"),
    ("SUBSCRIBE lock:#:released\r\n", ":1\r\n"),
    ("HELLO 3\r\nSUBSCRIBE @\r\n", ":1\r\n"),
];

/// Idle clients, the same number of each kind.
pub struct IdleClients(Vec<TcpStream>);

impl IdleClients {
    /// Connects all clients at once, as after the loss of a node. Fails if one is refused.
    pub async fn connect_all(port: u16, size: usize) -> Result<Self> {
        let mut connecting = JoinSet::new();
        for number in 0..size {
            connecting.spawn(async move { Ok((number, connect(port, number).await?)) });
        }

        let mut all = Vec::with_capacity(size);
        while let Some(connected) = connecting.join_next().await {
            let connected: io::Result<_> = connected?;
            all.push(connected.with_context(|| format!("{} of {size} clients were connected", all.len()))?);
        }

        // `hear` knows the kind of a client by its position.
        all.sort_by_key(|(number, _)| *number);
        Ok(Self(all.into_iter().map(|(_, stream)| stream).collect()))
    }

    /// Waits until every subscriber of [`CHANNEL`] has received the message, and returns their number.
    pub async fn hear(&mut self, message: &str) -> Result<usize> {
        let ending = format!("\r\n{message}\r\n");
        let mut heard = 0;
        for stream in self.0.iter_mut().skip(KINDS.len() - 1).step_by(KINDS.len()) {
            read_until(stream, ending.as_bytes()).await.context("a subscriber received no message")?;
            heard += 1;
        }
        Ok(heard)
    }

    /// Waits until the node has closed every connection. Fails if one was reset or received anything else.
    pub async fn expect_clean_close(self) -> Result<()> {
        for mut stream in self.0 {
            let mut rest = Vec::new();
            stream.read_to_end(&mut rest).await.context("a connection was reset")?;
            ensure!(
                rest.is_empty(),
                "unexpected data before the close: {:?}",
                rest.escape_ascii().to_string()
            );
        }
        Ok(())
    }
}

/// Connects one client, sends the request of its kind, and waits for the answer.
async fn connect(port: u16, number: usize) -> io::Result<TcpStream> {
    let (request, ending) = KINDS[number % KINDS.len()];
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let request = request.replace('#', &number.to_string()).replace('@', CHANNEL);
    stream.write_all(request.as_bytes()).await?;
    read_until(&mut stream, ending.as_bytes()).await?;
    Ok(stream)
}

/// Reads until the data ends with `ending`.
async fn read_until(stream: &mut TcpStream, ending: &[u8]) -> io::Result<()> {
    let mut read = Vec::new();
    while !read.ends_with(ending) {
        if stream.read_buf(&mut read).await? == 0 {
            let received = read.escape_ascii().to_string();
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, format!("closed after {received}")));
        }
    }
    Ok(())
}
