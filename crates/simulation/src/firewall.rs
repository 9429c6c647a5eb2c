//! The connections of a node to its peers, behind a firewall that can reject them. To the node, a rejected peer looks like a dead
//! process: its connections end, and new ones are refused.

use std::io;

use consensus::environment::{BoxFuture, Connect, Socket};
use domain::NodeId;
use futures_util::StreamExt;
use tokio::sync::watch;
use tokio_util::io::{ReaderStream, StreamReader};
use turmoil::net::TcpStream;

#[derive(Default)]
pub(crate) struct Firewall {
    /// The rejected peers, once for each fault that rejects them.
    rejected: watch::Sender<Vec<NodeId>>,
}

impl Firewall {
    pub(crate) fn reject(&self, peer: NodeId) {
        self.rejected.send_modify(|rejected| rejected.push(peer));
    }

    pub(crate) fn admit(&self, peer: NodeId) {
        self.rejected.send_modify(|rejected| {
            if let Some(at) = rejected.iter().position(|it| *it == peer) {
                rejected.swap_remove(at);
            }
        });
    }
}

impl Connect for Firewall {
    fn connect(&self, peer: NodeId, address: String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let mut rejected = self.rejected.subscribe();
        Box::pin(async move {
            if rejected.borrow().contains(&peer) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let (read, write) = TcpStream::connect(address).await?.into_split();
            let cut = Box::pin(async move { drop(rejected.wait_for(|it| it.contains(&peer)).await) });
            let read = StreamReader::new(ReaderStream::new(read).take_until(cut));
            Ok(Box::new(tokio::io::join(read, write)) as Box<dyn Socket>)
        })
    }
}
