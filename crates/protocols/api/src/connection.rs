//! A client's connection, with its limit of streaming calls.
//!
//! HTTP/2 limits the calls on a connection, and a client queues the next one without an error. Streaming
//! calls such as `Watch` stay open for hours: without a limit of their own, a renewal queued behind them
//! would be sent after its lease has expired.
//!
//! Each socket has one, and each streaming call reserves a place in it. A call beyond the limit is refused at
//! once as `LIMIT`.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use consensus::Incoming;
use consensus::environment::{Accepted, Remote};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;
use tonic::transport::server::Connected;

use crate::limits::{STREAMING_CALLS_PER_CONNECTION_MAX, STREAMS_PER_CONNECTION_MAX};
use crate::refusal::Reason;

const _: () = assert!(STREAMING_CALLS_PER_CONNECTION_MAX < STREAMS_PER_CONNECTION_MAX as usize);

pub(crate) struct Connection {
    socket: Incoming,
    room: StreamingRoom,
}

impl Connection {
    pub(crate) fn new(accepted: Accepted) -> Self {
        let calls = Arc::new(Semaphore::new(STREAMING_CALLS_PER_CONNECTION_MAX));
        let room = StreamingRoom { calls, remote: accepted.remote.clone() };
        Self { socket: Incoming(accepted), room }
    }
}

/// Number of streaming calls that a connection can still open, and its other end. Every request of the
/// connection carries it as an extension.
#[derive(Clone)]
pub(crate) struct StreamingRoom {
    calls: Arc<Semaphore>,
    remote: Remote,
}

impl StreamingRoom {
    pub(crate) fn remote(&self) -> &Remote {
        &self.remote
    }

    /// Reserves a streaming call until the permit is dropped. Fails if the limit is reached.
    pub(crate) fn take(&self) -> Result<OwnedSemaphorePermit, Status> {
        self.calls.clone().try_acquire_owned().map_err(|_| {
            Reason::Limit.status(format!(
                "this connection has reached the limit of {STREAMING_CALLS_PER_CONNECTION_MAX} open streaming calls such as Watch; close some, or \
                 open more on another connection"
            ))
        })
    }
}

impl Connected for Connection {
    type ConnectInfo = StreamingRoom;

    fn connect_info(&self) -> StreamingRoom {
        self.room.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }
}
