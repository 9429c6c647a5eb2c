//! Event loop of one client connection: reads bytes, executes requests in batches, writes replies.
//!
//! Each connection has a task of its own. While a batch is with the Raft group, the loop goes on reading and writing.
//! Backpressure: a client with more than [`UNREAD_BYTES_SOFT`] unread reply bytes is not read from, and above
//! [`UNREAD_BYTES_MAX`] it is disconnected. The replies to a pipeline are sent together. A change of leader never closes a
//! connection. An I/O error does, and is logged at the debug level.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Poll, ready};

use access::Login;
use bytes::BytesMut;
use consensus::environment::Requested;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, ReadHalf, WriteHalf};
use tokio::sync::watch;

use crate::batch::{Executed, RequestBatch};
use crate::blocking::Ending;
use crate::clients::Client;
use crate::codec::Protocol;
use crate::codec::decode::{Decoder, ProtocolError};
use crate::error::Error;
use crate::group::Group;
use crate::limits::{
    FLUSH_BYTES, INPUT_BYTES_MAX, LINGER_BYTES_MAX, READ_BYTES, UNREAD_BYTES_MAX, UNREAD_BYTES_SOFT,
};
use crate::metrics::Count;
use crate::node::Node;
use crate::pubsub::mailbox::DisconnectReason;
use crate::session::{Planned, Session};

pub(crate) struct Connection<G, S> {
    group: G,
    node: Arc<Node>,
    client: Arc<Client>,
    requested: Requested,
    session: Session,
    reader: ReadHalf<S>,
    writer: WriteHalf<S>,
    decoder: Decoder,
    /// Planned requests that are queued until the current batch is done.
    backlog: VecDeque<Planned>,
    output: BytesMut,
    /// Protocol version of the last reply; published messages use the same.
    protocol: Protocol,
    /// Bytes of `output` to send now: the replies to complete pipelines.
    due: usize,
    unflushed: bool,
    /// Positions in the client's byte stream: the end of the executed requests, and the end of the current pipeline.
    executed: u64,
    pipeline_end: u64,
    /// No more input is read.
    input_ended: bool,
    /// The last request has been decoded; later input is ignored.
    closing: bool,
}

impl<G: Group, S: AsyncRead + AsyncWrite + Send + 'static> Connection<G, S> {
    pub(crate) fn new(
        group: G,
        node: Arc<Node>,
        client: Arc<Client>,
        stream: S,
        requested: Requested,
    ) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        Self {
            session: Session::new(client.clone(), &node),
            group,
            node,
            client,
            requested,
            reader,
            writer,
            decoder: Decoder::default(),
            backlog: VecDeque::new(),
            output: BytesMut::new(),
            protocol: Protocol::default(),
            due: 0,
            unflushed: false,
            executed: 0,
            pipeline_end: 0,
            input_ended: false,
            closing: false,
        }
    }

    /// Logs the client in by its certificate.
    pub(crate) fn log_in(&mut self, login: Login) {
        self.session.log_in_by_certificate(login);
    }

    /// Serves the client until it disconnects, is killed, or the server drains. Every request that was read gets its
    /// reply.
    pub(crate) async fn serve(&mut self, draining: &mut watch::Receiver<bool>) -> io::Result<()> {
        let mut run: Option<BoxFuture<'static, Executed>> = None;
        let client = self.client.clone();
        loop {
            self.hear()?;
            if run.is_none() {
                run = self.begin();
            }
            if self.output.len() > UNREAD_BYTES_MAX {
                self.node.metrics.connections_stalled.add(1);
                return Err(io::Error::other("the client does not read its replies"));
            }
            let idle = run.is_none() && self.output.is_empty() && !self.unflushed;
            if idle && (self.closing || self.input_ended) {
                return self.writer.shutdown().await;
            }
            let reads = !self.input_ended
                && !self.closing
                && self.decoder.waiting() < INPUT_BYTES_MAX
                && self.output.len() < UNREAD_BYTES_SOFT;
            let writes = self.due > 0 || self.output.len() >= FLUSH_BYTES;
            let stops = !self.input_ended;
            let hears = self.output.len() < UNREAD_BYTES_SOFT;
            tokio::select! {
                executed = finished(&mut run), if run.is_some() => {
                    run = None;
                    self.take(executed);
                }
                pushed = push(&mut self.writer, &mut self.output, writes), if writes || self.unflushed => {
                    match pushed? {
                        Some(bytes) => self.wrote(bytes)?,
                        None => self.flushed(),
                    }
                }
                read = receive(&mut self.reader, &mut self.decoder), if reads => self.received(read?),
                _ = draining.wait_for(|draining| *draining), if stops => self.stop_reading(),
                () = client.killed.notified(), if stops => self.stop_reading(),
                () = client.mailbox.arrived(), if hears => {}
                () = client.mailbox.closed() => {}
            }
        }
    }

    /// Reads and drops what the client still sends after the last reply. Closing a socket with unread bytes would
    /// reset it, and the client could lose replies that it has not read yet.
    pub(crate) async fn linger(&mut self) {
        let mut taken = 0;
        let mut waste = BytesMut::new();
        while taken < LINGER_BYTES_MAX {
            waste.clear();
            match self.reader.read_buf(&mut waste).await {
                Ok(0) | Err(_) => return,
                Ok(bytes) => taken += bytes,
            }
        }
    }

    /// Moves published messages to the output, if the client has room for them.
    fn hear(&mut self) -> io::Result<()> {
        let mailbox = &self.client.mailbox;
        match mailbox.lost() {
            Some(DisconnectReason::Slow) => {
                return Err(io::Error::other("the client does not read its messages"));
            }
            Some(DisconnectReason::Gap) => return Err(io::Error::other("messages were lost on this node")),
            None => {}
        }
        if self.output.len() < UNREAD_BYTES_SOFT && mailbox.empty_into(&mut self.output, self.protocol) {
            self.due = self.output.len();
        }
        Ok(())
    }

    /// Collects the next batch, unless the client has too many unread replies.
    fn begin(&mut self) -> Option<BoxFuture<'static, Executed>> {
        if self.executed >= self.pipeline_end {
            self.due = self.output.len();
            self.pipeline_end = self.decoder.received();
        }
        if self.output.len() >= UNREAD_BYTES_SOFT {
            self.due = self.output.len();
            return None;
        }
        let mut run = RequestBatch::default();
        while let Some(planned) = self.backlog.pop_front().or_else(|| self.understand()) {
            if let Err(planned) = run.push(planned) {
                self.backlog.push_front(planned);
                break;
            }
            if run.is_login() {
                break;
            }
        }
        if run.is_empty() {
            self.due = self.output.len();
            return None;
        }
        if run.may_wait() {
            self.due = self.output.len();
        }
        Some(run.execute(self.group.clone(), self.node.clone(), self.client.address).boxed())
    }

    fn understand(&mut self) -> Option<Planned> {
        if self.closing {
            return None;
        }
        let next = match self.session.verdict.and_then(|_| self.session.unverified.take()) {
            Some(request) => Ok(Some(request)),
            None => self.decoder.next(self.session.allowance(&self.node)),
        };
        let mut planned = match next {
            Ok(None) => return None,
            Ok(Some(request)) => {
                self.requested.set();
                self.session.plan(&self.node, request)
            }
            Err(ProtocolError { text, is_limit }) => {
                self.node.metrics.protocol_errors.add(1);
                let error = Error::Protocol(text);
                if is_limit {
                    self.session.record_oversized(&self.node, self.decoder.command(), error.clone());
                }
                Planned::goodbye(Some(error), self.session.protocol)
            }
        };
        planned.end = self.decoder.consumed();
        self.closing = planned.last;
        Some(planned)
    }

    fn take(&mut self, executed: Executed) {
        let Executed { output, rest, end, last, protocol, verdict, .. } = executed;
        self.session.verdict = verdict;
        self.protocol = protocol;
        self.output.unsplit(output);
        for planned in rest.into_iter().rev() {
            self.backlog.push_front(planned);
        }
        self.executed = end;
        self.closing |= last;
    }

    fn received(&mut self, bytes: usize) {
        self.node.metrics.bytes_read.add(bytes as u64);
        if bytes == 0 {
            self.end_input();
        }
    }

    fn wrote(&mut self, bytes: usize) -> io::Result<()> {
        if bytes == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        self.due = self.due.saturating_sub(bytes);
        self.unflushed = true;
        self.node.metrics.bytes_written.add(bytes as u64);
        Ok(())
    }

    fn flushed(&mut self) {
        self.unflushed = false;
        if self.output.is_empty() {
            // An idle client uses no buffer.
            self.output = BytesMut::new();
        }
    }

    /// Reads what has already arrived, then ends the input.
    fn stop_reading(&mut self) {
        while !self.input_ended && !self.closing && self.decoder.waiting() < INPUT_BYTES_MAX {
            match receive(&mut self.reader, &mut self.decoder).now_or_never() {
                Some(Ok(bytes)) => self.received(bytes),
                Some(Err(_)) | None => break,
            }
        }
        self.end_input();
    }

    /// Ends the input, and with it a blocking pop that might never return.
    fn end_input(&mut self) {
        self.input_ended = true;
        self.client.blocked.end(Ending::Gone);
    }
}

/// Reads at most [`READ_BYTES`]. The buffer is on the stack, so an idle client uses no memory for it.
async fn receive<S: AsyncRead>(reader: &mut ReadHalf<S>, decoder: &mut Decoder) -> io::Result<usize> {
    poll_fn(|context| {
        let mut room = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut room);
        ready!(Pin::new(&mut *reader).poll_read(context, &mut read))?;
        decoder.take(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    })
    .await
}

/// Writes a part of the output, or flushes what was written. Cancel-safe: a canceled write has written nothing.
async fn push<S: AsyncWrite>(
    writer: &mut WriteHalf<S>,
    output: &mut BytesMut,
    writes: bool,
) -> io::Result<Option<usize>> {
    if writes { writer.write_buf(output).await.map(Some) } else { writer.flush().await.map(|()| None) }
}

async fn finished(run: &mut Option<BoxFuture<'static, Executed>>) -> Executed {
    match run {
        Some(run) => run.await,
        None => std::future::pending().await,
    }
}
