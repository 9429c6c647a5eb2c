//! Connections to peers. Each peer has one for each purpose. It is opened at the first use; tonic keeps it
//! and reopens it.
//!
//! Every file that sends a request to another node gets its client here. If a connection is not open within 1
//! s, the request fails as unavailable, and its sender decides whether to retry. A peer that answers no ping
//! for 2 s counts as frozen, and its connection is closed.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use domain::NodeId;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tonic::transport::{Channel, Endpoint, Uri};
use wire::peer::peer_service_client::PeerServiceClient;

use crate::environment::Connect;
use crate::limits::{CONNECT_TIMEOUT, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, PEER_MESSAGE_BYTES_MAX};

pub(crate) type PeerClient = PeerServiceClient<Channel>;

/// The purpose of a connection. Entries, votes and snapshots must not wait for one another: a heartbeat
/// behind a snapshot block would look like a dead leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionPurpose {
    Entries,
    Votes,
    Snapshots,
    Commands,
}

pub(crate) struct Channels {
    connect: Arc<dyn Connect>,
    open: Mutex<BTreeMap<(NodeId, String, ConnectionPurpose), Channel>>,
}

impl Channels {
    pub(crate) fn new(connect: Arc<dyn Connect>) -> Self {
        Self { connect, open: Mutex::default() }
    }

    /// Returns a client on the connection for this purpose. It connects at its first request, so only an
    /// invalid address fails here.
    pub(crate) fn client(
        &self,
        node: NodeId,
        address: &str,
        purpose: ConnectionPurpose,
    ) -> Result<PeerClient, tonic::transport::Error> {
        // The address is a part of the key, so a member that has moved gets a new connection.
        let mut open = self.open.lock();
        let key = (node, address.to_owned(), purpose);
        let channel = match open.get(&key) {
            Some(channel) => channel.clone(),
            None => {
                let channel = self.channel(node, address)?;
                open.insert(key, channel.clone());
                channel
            }
        };

        Ok(PeerServiceClient::new(channel)
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX))
    }

    fn channel(&self, node: NodeId, address: &str) -> Result<Channel, tonic::transport::Error> {
        let connect = self.connect.clone();
        let address = address.to_owned();
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(1024 * 1024)
            .initial_connection_window_size(4 * 1024 * 1024);

        // The environment opens the socket, so that it can add TLS, or simulate the network.
        Ok(endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let opening = connect.connect(node, address.clone());
            async move {
                match tokio::time::timeout(CONNECT_TIMEOUT, opening).await {
                    Ok(socket) => socket.map(TokioIo::new),
                    Err(_) => Err(io::Error::from(io::ErrorKind::TimedOut)),
                }
            }
        })))
    }
}
