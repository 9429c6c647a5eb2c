//! The network between adapters and the simulated exchange: one line for each host name, which a test can
//! break.
//!
//! Only tests use this crate. It stands apart from `testing`, so that the tests of `venue` build no Raft, and
//! those of `consensus` no exchange.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, copy_bidirectional, duplex};
use tokio::sync::watch;
use tokio::time::sleep;
use venue::{Connect, Endpoint, Socket};
use venue_sim::memory::Memory;

/// Bytes that a connection buffers in each direction.
const BUFFER_BYTES: usize = 1 << 16;

/// The condition of the network path to one host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Line {
    #[default]
    Works,
    /// Closes its connections, and refuses new ones.
    Refuses,
    /// Drops all packets.
    Silent,
    /// Drops all packets of its open connections, and takes new ones: a NAT that has lost its table.
    Forgets,
    /// Answers each request itself, with a body of this size.
    Answers { status: u16, bytes: usize },
}

/// The lines of all hosts. They lead to the same simulated exchange, and work until a test sets them
/// otherwise.
pub struct Lines {
    exchange: Memory,
    by_host: Mutex<BTreeMap<String, watch::Sender<Line>>>,
    /// The host of each attempt to connect.
    pub dialed: Mutex<Vec<String>>,
    /// Time for the handshakes of TCP and TLS.
    pub handshake: Mutex<Duration>,
}

impl Lines {
    pub fn new(exchange: Memory) -> Arc<Self> {
        Arc::new(Self {
            exchange,
            by_host: Mutex::default(),
            dialed: Mutex::default(),
            handshake: Mutex::default(),
        })
    }

    /// Changes the line of a host. Any call, even with [`Line::Works`], ends the traffic of its open
    /// connections.
    pub async fn set(&self, host: &str, line: Line) {
        self.by_host.lock().entry(host.into()).or_default().send_replace(line);
        // Under paused time this returns when the open connections have seen the change.
        sleep(Duration::from_millis(1)).await;
    }
}

impl Connect for Lines {
    /// Opens a connection that behaves as the host's line does now, and returns the adapter's end of it.
    fn connect(&self, to: Endpoint) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        self.dialed.lock().push(to.host.clone());
        let changes = self.by_host.lock().entry(to.host).or_default().subscribe();
        let line = *changes.borrow();

        let (near, far) = duplex(BUFFER_BYTES);
        match line {
            Line::Works | Line::Forgets => {
                drop(tokio::spawn(carry(far, self.exchange.connect("nodes"), changes)))
            }
            Line::Refuses => return Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) }),
            Line::Silent => return Box::pin(pending()),
            Line::Answers { status, bytes } => drop(tokio::spawn(answer(far, status, bytes))),
        }

        let handshake = *self.handshake.lock();
        Box::pin(async move {
            if !handshake.is_zero() {
                sleep(handshake).await;
            }
            Ok(Box::new(near) as Box<dyn Socket>)
        })
    }
}

/// Forwards bytes between a node and the exchange, until the connection ends or its line changes.
async fn carry(mut node: DuplexStream, mut exchange: impl Socket, mut changes: watch::Receiver<Line>) {
    tokio::select! {
        biased;
        _ = changes.changed() => {}
        _ = copy_bidirectional(&mut node, &mut exchange) => {}
    }

    // Returning closes both ends. A line that drops packets must keep them open, so that the node notices
    // only silence.
    let _ = changes.wait_for(|line| !matches!(line, Line::Silent | Line::Forgets)).await;
}

/// Answers the first request in place of the exchange, with this HTTP status and a body of `bytes` zeros.
async fn answer(mut node: DuplexStream, status: u16, bytes: usize) -> io::Result<()> {
    node.read_u8().await?;
    let head = format!("HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {bytes}\r\n\r\n");
    node.write_all(head.as_bytes()).await?;
    node.write_all(&vec![0; bytes]).await
}
