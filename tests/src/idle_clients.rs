//! Many idle clients on one node, like the waiting processes of a desk. They are connected or subscribed and send no
//! requests.

use std::io;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Channel of the clients that receive messages.
pub const CHANNEL: &str = "crowd";

/// Kinds of idle clients: their first request, and the end of its answer. The last kind subscribes to [`CHANNEL`].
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
        let mut coming = JoinSet::new();
        for number in 0..size {
            coming.spawn(async move { Ok((number, come(port, number).await?)) });
        }
        let mut all = Vec::with_capacity(size);
        while let Some(came) = coming.join_next().await {
            let came: io::Result<_> = came?;
            all.push(came.with_context(|| format!("{} of {size} clients were connected", all.len()))?);
        }
        all.sort_by_key(|(number, _)| *number);
        Ok(Self(all.into_iter().map(|(_, stream)| stream).collect()))
    }

    /// Waits until every subscriber has received the message, and returns their number.
    pub async fn hear(&mut self, message: &str) -> Result<usize> {
        let ending = format!("\r\n{message}\r\n");
        let mut heard = 0;
        for stream in self.0.iter_mut().skip(KINDS.len() - 1).step_by(KINDS.len()) {
            until(stream, ending.as_bytes()).await.context("a subscriber received no message")?;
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

async fn come(port: u16, number: usize) -> io::Result<TcpStream> {
    let (says, ending) = KINDS[number % KINDS.len()];
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let says = says.replace('#', &number.to_string()).replace('@', CHANNEL);
    stream.write_all(says.as_bytes()).await?;
    until(&mut stream, ending.as_bytes()).await?;
    Ok(stream)
}

/// Reads until the data ends with `ending`.
async fn until(stream: &mut TcpStream, ending: &[u8]) -> io::Result<()> {
    let mut read = Vec::new();
    while !read.ends_with(ending) {
        if stream.read_buf(&mut read).await? == 0 {
            let said = read.escape_ascii().to_string();
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, format!("closed after {said}")));
        }
    }
    Ok(())
}
