//! Handshakes of one listener on a thread of their own, a limited number at a time.
//!
//! A connection enters once its client has begun to speak TLS. After a failover thousands of clients connect at once. On Raft's
//! thread their handshakes would cost the new leader its office. Without the limit they would slow each other down until all of
//! them time out.

use std::io;
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;

use crate::failures::{late, reason};
use crate::limits::{HANDSHAKE_TIMEOUT, HANDSHAKES_MAX, TURN_MAX};

/// `None`: they run where the connection was accepted, without a limit.
pub(crate) struct Handshakes(Option<Aside>);

struct Aside {
    runtime: Handle,
    turns: Arc<Semaphore>,
}

impl Handshakes {
    pub(crate) fn on(runtime: Option<Handle>) -> Self {
        Self(runtime.map(|runtime| Aside { runtime, turns: Arc::new(Semaphore::new(HANDSHAKES_MAX)) }))
    }

    /// Completes a handshake. Returns the reason if that fails.
    pub(crate) async fn complete(
        &self,
        acceptor: TlsAcceptor,
        socket: TcpStream,
    ) -> Result<TlsStream<TcpStream>, String> {
        let Some(Aside { runtime, turns }) = &self.0 else {
            return in_time(acceptor.accept(socket)).await;
        };
        let (turns, socket) = (turns.clone(), socket.into_std().map_err(|error| reason(&error))?);
        let shaken = runtime.spawn(in_time(async move {
            let handshake = acceptor.accept(TcpStream::from_std(socket)?);
            in_turn(&turns, handshake).await
        }));
        // A listener at its limit drops this future to close the connection.
        let mut stream = AbortOnDropHandle::new(shaken).await.map_err(|error| error.to_string())??;
        adopt(stream.get_mut().0).map_err(|error| reason(&error))?;
        Ok(stream)
    }
}

async fn in_time<T>(handshake: impl Future<Output = io::Result<T>>) -> Result<T, String> {
    match timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(shaken) => shaken.map_err(|error| reason(&error)),
        Err(_) => Err(late()),
    }
}

/// Waits for a turn and runs a handshake. One that waits long for its client lets others go on.
async fn in_turn<T>(turns: &Semaphore, handshake: impl Future<Output = T>) -> T {
    let turn = turns.acquire().await.expect("nobody closes it");
    let mut handshake = pin!(handshake);
    if let Ok(shaken) = timeout(TURN_MAX, &mut handshake).await {
        return shaken;
    }
    drop(turn);
    handshake.await
}

/// Lets the present runtime watch a socket that another one has watched. Otherwise each request would wake both threads.
fn adopt(socket: &mut TcpStream) -> io::Result<()> {
    let same = socket.as_fd().try_clone_to_owned()?;
    *socket = TcpStream::from_std(same.into())?;
    Ok(())
}
