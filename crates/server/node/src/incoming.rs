//! The connections that a listener passes to its server: within the connection limit, and after their TLS
//! handshake.
//!
//! A connection that is refused or fails is left out, so the streams have no errors.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use consensus::environment::{Accepted, Identity, Remote};
use domain::NodeId;
use futures_util::future::ready;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use tls::{Acceptor, Owner};
use tokio::net::TcpListener;

use crate::admission::{Admission, Admitted, Ticket};
use crate::host;

/// Stream of established connections, each with its ticket of the connection limit.
pub(crate) struct Incoming(BoxStream<'static, (tls::Accepted, Ticket)>);

impl Incoming {
    pub(crate) fn new(listener: TcpListener, admission: Arc<Admission>, acceptor: Acceptor) -> Self {
        // The limit comes first, so that connections in a handshake count against it too.
        let admitted = host::accept(listener).filter_map(move |socket| {
            let admission = admission.clone();
            async move { socket.ok().zip(admission.admit().await) }
        });

        // A connection that is still in its handshake has sent no request, so it can be evicted.
        let handshakes = admitted.map(move |(socket, ticket)| {
            let acceptor = acceptor.clone();
            async move {
                let accepted = tokio::select! {
                    accepted = acceptor.accept(socket) => accepted?,
                    () = poll_fn(|context| ticket.poll_evicted(context)) => return None,
                };
                acceptor.follow(&accepted, ticket.closer());
                Some((accepted, ticket))
            }
        });

        // Handshakes run concurrently, so that a slow client delays no other. The tickets limit their number.
        Self(handshakes.buffer_unordered(usize::MAX).filter_map(ready).boxed())
    }

    /// Returns the connections for a server of gRPC or HTTP.
    pub(crate) fn for_http(self) -> impl Stream<Item = io::Result<Accepted>> + Send + Unpin {
        self.0.map(|(accepted, ticket)| {
            let is_encrypted = accepted.is_encrypted();
            let requested = ticket.requested().unwrap_or_default();
            let tls::Accepted { stream, peer, owner, .. } = accepted;
            let remote =
                Remote { address: Some(peer), identity: owner.map(identity), is_encrypted, requested };
            Ok(Accepted { socket: Box::new(ticket.attach(stream)), remote })
        })
    }

    /// Returns the connections for a server of the Redis protocol.
    pub(crate) fn for_redis(
        self,
    ) -> impl Stream<Item = io::Result<redis::Accepted<Admitted<tls::Stream>>>> + Send + Unpin {
        self.0.map(|(tls::Accepted { stream, peer, local, owner }, ticket)| {
            let identity = owner.map(identity);
            // `None` marks a connection beyond the limit, which gets only an error.
            let requested = ticket.requested();
            Ok(redis::Accepted { stream: ticket.attach(stream), peer, local, identity, requested })
        })
    }
}

fn identity(owner: Owner) -> Identity {
    match owner {
        Owner::Node(id) => Identity::Node(NodeId(id)),
        Owner::User(name) => Identity::User(name.into()),
    }
}
