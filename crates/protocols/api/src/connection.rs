//! A client's connection, with its limit of streaming calls and its share of the memory for clients.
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
use std::task::{Context, Poll, ready};

use client_memory::{Budget, Share};
use consensus::Incoming;
use consensus::environment::{Accepted, Remote};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;
use tonic::transport::server::Connected;

use crate::limits::{STREAMING_CALLS_PER_CONNECTION_MAX, STREAMS_PER_CONNECTION_MAX};
use crate::refusal::Reason;
use crate::turn::Turn;

const _: () = assert!(STREAMING_CALLS_PER_CONNECTION_MAX < STREAMS_PER_CONNECTION_MAX as usize);

pub(crate) struct Connection {
    socket: Incoming,
    room: StreamingRoom,
    turn: Turn,
}

impl Connection {
    pub(crate) fn new(accepted: Accepted, budget: &Budget) -> Self {
        let calls = Arc::new(Semaphore::new(STREAMING_CALLS_PER_CONNECTION_MAX));
        let memory = budget.open(accepted.remote.address);
        let room = StreamingRoom { calls, memory, remote: accepted.remote.clone() };
        Self { socket: Incoming(accepted), room, turn: Turn::default() }
    }

    /// Returns the socket, or an error that ends the connection if it holds too much memory.
    fn socket(&mut self, cx: &Context<'_>) -> io::Result<Pin<&mut Incoming>> {
        match self.room.memory.poll_evicted(cx) {
            Poll::Ready(()) => Err(io::ErrorKind::OutOfMemory.into()),
            Poll::Pending => Ok(Pin::new(&mut self.socket)),
        }
    }
}

/// Number of streaming calls that a connection can still open, its memory, and its other end. Every request
/// of the connection carries it as an extension.
#[derive(Clone)]
pub(crate) struct StreamingRoom {
    calls: Arc<Semaphore>,
    memory: Share,
    remote: Remote,
}

impl StreamingRoom {
    pub(crate) fn remote(&self) -> &Remote {
        &self.remote
    }

    pub(crate) fn memory(&self) -> &Share {
        &self.memory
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
        ready!(self.turn.poll_pause(cx));

        let before = buf.filled().len();
        let Poll::Ready(read) = self.socket(cx)?.poll_read(cx, buf) else {
            self.turn.end();
            return Poll::Pending;
        };
        read?;

        // The bytes must begin no calls if counting them has evicted the connection.
        let Self { turn, room, .. } = &mut *self;
        turn.count(&buf.filled()[before..], &room.memory);
        Poll::Ready(self.socket(cx).map(drop))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.socket(cx)?.poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket(cx)?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket(cx)?.poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.socket(cx)?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }
}
