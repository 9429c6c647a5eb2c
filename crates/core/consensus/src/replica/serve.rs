//! The part of [`Replica`] that serves the port of its peers.

use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use wire::peer::peer_service_server::PeerServiceServer;

use super::Replica;
use crate::environment::{Accepted, BoxFuture};
use crate::failover::detector::Detector;
use crate::limits::{KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, PEER_MESSAGE_BYTES_MAX, RESET_STREAMS_MAX};
use crate::peer::Peer;
use crate::peer::incoming::Incoming;

impl Replica {
    /// Serves peers until `stop` completes, then closes their streams after the requests in progress. Call it
    /// on the runtime that Raft runs on.
    pub async fn serve_peers(
        &self,
        incoming: impl Stream<Item = std::io::Result<Accepted>> + Send,
        stop: impl Future<Output = ()> + Send,
    ) -> Result<(), tonic::transport::Error> {
        self.serve_boxed(Box::pin(incoming), Box::pin(stop)).await
    }

    /// Serves peers without type parameters, so that the service is compiled once, here, and not again in
    /// every program with a replica.
    fn serve_boxed<'a>(
        &'a self,
        incoming: BoxStream<'a, std::io::Result<Accepted>>,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<(), tonic::transport::Error>> {
        Box::pin(self.serve_all(incoming, stop))
    }

    async fn serve_all(
        &self,
        incoming: BoxStream<'_, std::io::Result<Accepted>>,
        stop: BoxFuture<'_, ()>,
    ) -> Result<(), tonic::transport::Error> {
        let peer = Peer {
            shared: self.shared.clone(),
            raft: self.raft.clone(),
            wal: self.wal.clone(),
            sequencer: self.sequencer.clone(),
            reads: self.reads.clone(),
            snapshots: self.snapshots.clone(),
            detector: Detector { admin: self.admin.clone(), wal: self.wal.clone() },
            admin: self.admin.clone(),
            sealed: self.sealed.clone(),
            receiving: tokio::sync::Mutex::default(),
        };

        let service = PeerServiceServer::new(peer)
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX);
        let incoming = incoming.map(|socket| socket.map(Incoming));

        // The server waits for its open streams, and those of peers end only when `stopping` is set.
        let stop = async {
            stop.await;
            self.shared.stopping.send_replace(true);
        };

        tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
            .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
            // The sender resets heartbeats that a busy node answers too late. That is no attack, but the
            // default limit would treat it as one.
            .http2_max_pending_accept_reset_streams(Some(RESET_STREAMS_MAX))
            .initial_stream_window_size(1024 * 1024)
            .initial_connection_window_size(4 * 1024 * 1024)
            .add_service(service)
            .serve_with_incoming_shutdown(incoming, stop)
            .await
    }
}
