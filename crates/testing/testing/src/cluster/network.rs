//! The network between the nodes of a test cluster: connections in memory, which a test can delay, hold and
//! break.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consensus::environment::{Accepted, BoxFuture, Connect, Socket};
use domain::NodeId;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// Channel that passes new connections to a listener.
pub(super) type Incoming = mpsc::Sender<io::Result<Accepted>>;

/// The network of this cluster. A cut connection holds bytes back, as a network that loses packets does to
/// TCP.
#[derive(Default)]
pub(super) struct Wires {
    /// The listeners by address, each with the id of its node.
    pub(super) listeners: Mutex<BTreeMap<String, (u64, Incoming)>>,
    /// The directions, as `(from, to)`, in which bytes are held back.
    pub(super) cut: watch::Sender<BTreeSet<(u64, u64)>>,
    /// Latency of each direction of a new connection.
    pub(super) latency: Mutex<Duration>,
    /// Tasks that carry bytes, each with the two nodes that it connects.
    pub(super) pumps: Mutex<Vec<(u64, u64, AbortHandle)>>,
}

impl Wires {
    /// Breaks every connection of a node, as happens when its process ends.
    pub(super) fn unplug(&self, node: u64) {
        self.listeners.lock().retain(|_, (at, _)| *at != node);
        self.pumps.lock().retain(|(from, to, pump)| {
            let concerned = *from == node || *to == node;
            if concerned {
                pump.abort();
            }
            !concerned
        });
    }

    /// Connects to the listener at an address. `None` if there is none, or if its queue is full.
    fn connect(self: &Arc<Self>, from: u64, address: &str) -> Option<DuplexStream> {
        let (to, listener) = self.listeners.lock().get(address)?.clone();

        // Each side gets a pipe of its own. The pumps between the two delay the bytes, or hold them back.
        let (near, near_end) = duplex(256 * 1024);
        let (far, far_end) = duplex(256 * 1024);
        listener.try_send(Ok(far.into())).ok()?;

        let (near_read, near_write) = tokio::io::split(near_end);
        let (far_read, far_write) = tokio::io::split(far_end);
        let latency = *self.latency.lock();
        let there = tokio::spawn(pump(self.cut.subscribe(), (from, to), latency, near_read, far_write));
        let back = tokio::spawn(pump(self.cut.subscribe(), (to, from), latency, far_read, near_write));
        self.pumps.lock().extend([(from, to, there.abort_handle()), (from, to, back.abort_handle())]);
        Some(near)
    }
}

/// Carries bytes in one direction. Each piece arrives `latency` after it was sent, however many are on the
/// way.
async fn pump(
    mut cut: watch::Receiver<BTreeSet<(u64, u64)>>,
    direction: (u64, u64),
    latency: Duration,
    mut from: tokio::io::ReadHalf<DuplexStream>,
    mut to: tokio::io::WriteHalf<DuplexStream>,
) {
    let (queue, mut in_flight) = mpsc::channel::<(Instant, Vec<u8>)>(1024);
    let send = async move {
        let mut bytes = vec![0; 64 * 1024];
        while let Ok(count @ 1..) = from.read(&mut bytes).await {
            if queue.send((Instant::now() + latency, bytes[..count].to_vec())).await.is_err() {
                return;
            }
        }
    };

    let deliver = async move {
        while let Some((arrival, bytes)) = in_flight.recv().await {
            tokio::time::sleep_until(arrival).await;
            if cut.wait_for(|cut| !cut.contains(&direction)).await.is_err()
                || to.write_all(&bytes).await.is_err()
            {
                return;
            }
        }
    };
    tokio::join!(send, deliver);
}

/// One node's access to the network. Once the node is not `alive`, its connections are refused.
pub(super) struct Cable {
    pub(super) from: u64,
    pub(super) alive: Arc<AtomicBool>,
    pub(super) wires: Arc<Wires>,
}

impl Connect for Cable {
    fn connect(&self, _: NodeId, address: String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let from = self.from;
        let wires = self.wires.clone();
        let alive = self.alive.clone();
        Box::pin(async move {
            let socket = if alive.load(Ordering::Relaxed) { wires.connect(from, &address) } else { None };
            socket
                .map(|socket| Box::new(socket) as Box<dyn Socket>)
                .ok_or(io::ErrorKind::ConnectionRefused.into())
        })
    }
}
