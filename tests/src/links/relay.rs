//! Carries TCP connections, and delays or holds their bytes in each direction. It loses none, as TCP itself
//! does not.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const BUFFER_BYTES: usize = 16 * 1024;

/// Condition of a link in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Flow {
    #[default]
    Free,
    Delayed(Duration),
    Held,
}

/// Relays connections until it is dropped.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    /// Towards the target, and back.
    flows: [watch::Sender<Flow>; 2],
    _task: JoinSet<()>,
}

impl Relay {
    pub(super) async fn start(address: &str, target: String) -> Result<Self> {
        let listener =
            TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
        let address = listener.local_addr()?;
        let flows = <[watch::Sender<Flow>; 2]>::default();

        let mut task = JoinSet::new();
        task.spawn(accept(listener, target, flows.each_ref().map(watch::Sender::subscribe)));
        Ok(Self { address, flows, _task: task })
    }

    /// Sets the flow towards the target and back, also for the connections that are open.
    pub(super) fn set(&self, out: Flow, back: Flow) {
        self.flows[0].send_replace(out);
        self.flows[1].send_replace(back);
    }
}

/// Relays each accepted connection to `target`. The connections end with this task.
async fn accept(listener: TcpListener, target: String, flows: [watch::Receiver<Flow>; 2]) {
    let mut connections = JoinSet::new();
    while let Ok((near, _)) = listener.accept().await {
        connections.spawn(connect(near, target.clone(), flows.clone()));

        // The set would otherwise keep the result of every connection that has ended.
        while connections.try_join_next().is_some() {}
    }
}

/// Connects to the target and carries the bytes both ways, until one side has closed its connection.
async fn connect(mut near: TcpStream, target: String, [out, back]: [watch::Receiver<Flow>; 2]) -> Result<()> {
    let mut far = TcpStream::connect(target).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;

    let (from_near, to_near) = near.split();
    let (from_far, to_far) = far.split();
    tokio::select! {
        ended = carry(from_near, to_far, out) => ended,
        ended = carry(from_far, to_near, back) => ended,
    }
}

/// Copies the bytes of one direction, delayed or held as `flow` demands. Returns when the end of the source
/// has passed the link too.
async fn carry(
    mut source: ReadHalf<'_>,
    mut sink: WriteHalf<'_>,
    mut flow: watch::Receiver<Flow>,
) -> Result<()> {
    // The reader never waits for the writer. So a delay counts from the arrival of the bytes, and does not
    // add up.
    let (arrivals, mut in_transit) = mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(length @ 1..) = source.read(&mut buffer).await {
            arrivals.send((Instant::now(), buffer[..length].to_vec()))?;
        }

        // An empty message stands for the close, which must be delayed or held like the bytes.
        anyhow::Ok(arrivals.send((Instant::now(), Vec::new()))?)
    };

    let write = async {
        while let Some((arrived, bytes)) = in_transit.recv().await {
            let present = *flow.wait_for(|flow| *flow != Flow::Held).await?;
            if let Flow::Delayed(delay) = present {
                sleep_until(arrived + delay).await;
            }
            sink.write_all(&bytes).await?;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}
