//! Handshakes of one listener on a thread of their own, a limited number at a time.
//!
//! A connection enters once its client has begun to speak TLS. After a failover thousands of clients connect
//! at once. On Raft's thread their handshakes would delay the new leader until it loses its leadership.
//! Without the limit they would slow each other down until all of them time out.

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

/// Runs the handshakes of one listener. `None`: they run where the connection was accepted, without a limit.
pub(crate) struct Handshakes(Option<Background>);

/// The runtime of the handshakes' thread, and the limit on their number.
struct Background {
    runtime: Handle,
    /// One permit, or *turn*, for each handshake that can run at a time.
    turns: Arc<Semaphore>,
}

impl Handshakes {
    pub(crate) fn on(runtime: Option<Handle>) -> Self {
        Self(runtime.map(|runtime| Background { runtime, turns: Arc::new(Semaphore::new(HANDSHAKES_MAX)) }))
    }

    /// Completes a handshake. Returns the reason if that fails.
    pub(crate) async fn complete(
        &self,
        acceptor: TlsAcceptor,
        socket: TcpStream,
    ) -> Result<TlsStream<TcpStream>, String> {
        let Some(Background { runtime, turns }) = &self.0 else {
            return with_timeout(acceptor.accept(socket)).await;
        };

        // A Tokio socket is registered with one runtime. It moves to the other as a standard socket.
        let turns = turns.clone();
        let socket = socket.into_std().map_err(|error| reason(&error))?;
        let task = runtime.spawn(with_timeout(async move {
            let handshake = acceptor.accept(TcpStream::from_std(socket)?);
            in_turn(&turns, handshake).await
        }));

        // A listener at its limit drops this future to close the connection. That must end the task, which
        // owns the socket.
        let mut stream = AbortOnDropHandle::new(task).await.map_err(|error| error.to_string())??;
        move_to_this_runtime(stream.get_mut().0).map_err(|error| reason(&error))?;
        Ok(stream)
    }
}

/// Limits a handshake to [`HANDSHAKE_TIMEOUT`], and turns its error into a reason for the log.
async fn with_timeout<T>(handshake: impl Future<Output = io::Result<T>>) -> Result<T, String> {
    match timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(result) => result.map_err(|error| reason(&error)),
        Err(_) => Err(late()),
    }
}

/// Waits for a turn and runs a handshake. After [`TURN_MAX`] it goes on without its turn, so that slow
/// clients cannot take them all.
async fn in_turn<T>(turns: &Semaphore, handshake: impl Future<Output = T>) -> T {
    let turn = turns.acquire().await.expect("nobody closes it");
    let mut handshake = pin!(handshake);
    if let Ok(result) = timeout(TURN_MAX, &mut handshake).await {
        return result;
    }
    drop(turn);
    handshake.await
}

/// Registers a socket with the present runtime in place of its last one. Otherwise each request would wake
/// both threads.
fn move_to_this_runtime(socket: &mut TcpStream) -> io::Result<()> {
    let duplicate = socket.as_fd().try_clone_to_owned()?;
    *socket = TcpStream::from_std(duplicate.into())?;
    Ok(())
}
