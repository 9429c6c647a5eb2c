//! The connections of a node to its peers, behind a firewall that can reject them. To the node, a rejected
//! peer looks like a dead process: its connections end, and new ones are refused. The firewall can also stall
//! them.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use consensus::environment::{BoxFuture, Connect, Socket};
use domain::NodeId;
use futures_util::StreamExt;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::io::{ReaderStream, StreamReader};
use turmoil::net::TcpStream;

/// turmoil never frees the port of a refused connection. After so many, each further attempt is delayed, so
/// that the ports of a node last through the longest cut.
const PROMPT_REFUSALS_MAX: u32 = 45_000;
const CONNECT_DELAY: Duration = Duration::from_millis(200);

/// The stalled peers, each with the tasks that wait for it.
type Stalled = Arc<Mutex<BTreeMap<NodeId, Vec<Waker>>>>;

#[derive(Default)]
pub(crate) struct Firewall {
    /// The rejected peers, once for each fault that rejects them.
    rejected: watch::Sender<Vec<NodeId>>,
    stalled: Stalled,
    refusals: Arc<AtomicU32>,
}

impl Firewall {
    pub(crate) fn reject(&self, peer: NodeId) {
        self.rejected.send_modify(|rejected| rejected.push(peer));
    }

    /// Undoes one call of [`Self::reject`]. The peer stays rejected while another fault rejects it.
    pub(crate) fn admit(&self, peer: NodeId) {
        self.rejected.send_modify(|rejected| {
            if let Some(at) = rejected.iter().position(|other| *other == peer) {
                rejected.swap_remove(at);
            }
        });
    }

    /// Stalls the connections that this node has opened to a peer. Those that the peer has opened still work.
    pub(crate) fn stall(&self, peer: NodeId) {
        self.stalled.lock().entry(peer).or_default();
    }

    pub(crate) fn resume(&self, peer: NodeId) {
        let waiting = self.stalled.lock().remove(&peer);
        waiting.into_iter().flatten().for_each(Waker::wake);
    }
}

impl Connect for Firewall {
    fn connect(&self, peer: NodeId, address: String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let mut rejected = self.rejected.subscribe();
        let stalled = self.stalled.clone();
        let refusals = self.refusals.clone();
        Box::pin(async move {
            if rejected.borrow().contains(&peer) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }

            if refusals.load(Ordering::Relaxed) > PROMPT_REFUSALS_MAX {
                sleep(CONNECT_DELAY).await;
            }
            let count_refusal = |_: &io::Error| _ = refusals.fetch_add(1, Ordering::Relaxed);
            let stream = TcpStream::connect(address).await.inspect_err(count_refusal)?;

            // If the peer is rejected later, the reading half ends, as if the peer had closed the connection.
            let (read, write) = stream.into_split();
            let cut = Box::pin(async move { drop(rejected.wait_for(|peers| peers.contains(&peer)).await) });
            let read = StreamReader::new(ReaderStream::new(read).take_until(cut));
            let socket = Box::new(tokio::io::join(read, write));
            Ok(Box::new(Connection { socket, peer, stalled }) as Box<dyn Socket>)
        })
    }
}

/// Connection to a peer, which passes no data during a stall.
struct Connection {
    socket: Box<dyn Socket>,
    peer: NodeId,
    stalled: Stalled,
}

impl Connection {
    fn poll_resumed(&self, context: &Context<'_>) -> Poll<()> {
        let mut stalled = self.stalled.lock();
        let Some(waiting) = stalled.get_mut(&self.peer) else { return Poll::Ready(()) };
        waiting.push(context.waker().clone());
        Poll::Pending
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_resumed(context));
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_resumed(context));
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
