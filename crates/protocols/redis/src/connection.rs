//! Event loop of one client connection: reads bytes, executes requests in batches, writes replies.
//!
//! Each connection has a task of its own. While a batch is with the Raft group, the loop goes on reading and
//! writing. Backpressure: a client with more than [`UNREAD_BYTES_SOFT`] unread reply bytes is not read from,
//! and above [`UNREAD_BYTES_MAX`] it is disconnected. The replies to a pipeline are sent together. A change
//! of leader never closes a connection. An I/O error does, and is logged at the debug level.
//!
//! The connection counts its buffers in the node's memory for clients. A large request without room there is
//! skipped, and answered with `OOM`.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Poll, ready};

use access::Login;
use bytes::BytesMut;
use client_memory::limits::SMALL_BYTES_MAX;
use client_memory::{Full, Held, Priority};
use consensus::environment::Requested;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, ReadHalf, WriteHalf};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::batch::{Executed, RequestBatch};
use crate::blocking::Ending;
use crate::clients::Client;
use crate::codec::Protocol;
use crate::codec::decode::{Decoder, ProtocolError};
use crate::error::Error;
use crate::group::Group;
use crate::limits::{
    FAILED_PROBE_SILENCE, FLUSH_BYTES, INPUT_BYTES_MAX, LINGER_BYTES_MAX, READ_BYTES, SUBSCRIBER_BYTES_MAX,
    UNREAD_BYTES_MAX, UNREAD_BYTES_SOFT,
};
use crate::metrics::Count;
use crate::node::Node;
use crate::pubsub::mailbox::DisconnectReason;
use crate::session::{Planned, Session};

pub(crate) struct Connection<G, S> {
    group: G,
    node: Arc<Node>,
    client: Arc<Client>,
    /// Set at the first request, so that a listener at its limit does not close this connection as idle.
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
    due_bytes: usize,
    /// Bytes were written to the stream since its last flush.
    unflushed: bool,
    /// End of the executed requests in the client's byte stream.
    executed: u64,
    /// End of the current pipeline in that stream: everything that had arrived when the pipeline began.
    pipeline_end: u64,
    /// No more input is read.
    input_ended: bool,
    /// The last request has been decoded; later input is ignored.
    closing: bool,
    /// The memory of all buffers, as [`Self::held_bytes`] has last counted it.
    held: Held,
    /// Memory of the requests in the current batch.
    batch_bytes: usize,
    /// Size of the allocation behind `output`. It stays until all of that is written.
    output_bytes: usize,
    /// Refusal of the request that the decoder is skipping.
    refusal: Option<Full>,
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
            held: client.memory.hold(0),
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
            due_bytes: 0,
            unflushed: false,
            executed: 0,
            pipeline_end: 0,
            input_ended: false,
            closing: false,
            batch_bytes: 0,
            output_bytes: 0,
            refusal: None,
        }
    }

    /// Logs the client in by its certificate.
    pub(crate) fn log_in(&mut self, login: Login) {
        self.session.log_in_by_certificate(login);
    }

    /// Serves the client until it disconnects, is killed, or the server drains. Every request that was read
    /// gets its reply.
    pub(crate) async fn serve(&mut self, draining: &mut watch::Receiver<bool>) -> io::Result<()> {
        let mut batch: Option<BoxFuture<'static, Executed>> = None;
        let client = self.client.clone();
        loop {
            self.deliver_messages()?;
            if batch.is_none() {
                batch = self.start_batch();
            }

            self.count_memory()?;
            if self.output.len() > UNREAD_BYTES_MAX {
                self.node.metrics.connections_stalled.add(1);
                return Err(io::Error::other("the client does not read its replies"));
            }
            let is_idle = batch.is_none() && self.output.is_empty() && !self.unflushed;
            if is_idle && (self.closing || self.input_ended) {
                return self.writer.shutdown().await;
            }

            // Backpressure: a client that does not read its replies is not read from, and gets no messages.
            let has_room = self.output.len() < UNREAD_BYTES_SOFT;
            let may_read = self.accepts_input() && has_room && (batch.is_none() || self.may_read_ahead());
            // Replies in the middle of a pipeline are held back, unless they are many.
            let must_write = self.due_bytes > 0 || self.output.len() >= FLUSH_BYTES;
            // `draining` stays true, so without this condition its arm would be ready in every iteration.
            let may_stop = !self.input_ended;
            let is_probe_over = is_idle && self.session.has_failed_probe;
            let transfers = self.priority_of_transfers();

            tokio::select! {
                executed = finished(&mut batch), if batch.is_some() => {
                    batch = None;
                    self.finish_batch(executed);
                }
                written = transfers.schedule(write_or_flush(&mut self.writer, &mut self.output, must_write)),
                    if must_write || self.unflushed =>
                {
                    match written? {
                        Some(bytes) => self.wrote(bytes)?,
                        None => self.flushed(),
                    }
                }
                read = transfers.schedule(receive(&mut self.reader, &mut self.decoder)), if may_read => {
                    self.received(read?);
                }
                _ = draining.wait_for(|draining| *draining), if may_stop => self.stop_reading(),
                () = client.killed.notified(), if may_stop => self.stop_reading(),
                () = async { sleep(FAILED_PROBE_SILENCE).await }, if is_probe_over => self.stop_reading(),
                // These only wake the loop, which handles them at its beginning.
                () = client.memory.evicted() => {}
                () = client.mailbox.arrived(), if has_room => {}
                () = client.mailbox.closed() => {}
            }
        }
    }

    /// Reads and drops what the client still sends after the last reply. Closing a socket with unread bytes
    /// would reset it, and the client could lose replies that it has not read yet.
    pub(crate) async fn linger(&mut self) {
        let mut dropped_bytes = 0;
        let mut discarded = BytesMut::new();
        while dropped_bytes < LINGER_BYTES_MAX {
            discarded.clear();
            match self.reader.read_buf(&mut discarded).await {
                Ok(0) | Err(_) => return,
                Ok(bytes) => dropped_bytes += bytes,
            }
        }
    }

    /// Moves published messages to the output, if the client has room for them. Fails if the client has
    /// missed one: a subscriber gets every message or is disconnected.
    fn deliver_messages(&mut self) -> io::Result<()> {
        let mailbox = &self.client.mailbox;
        match mailbox.lost() {
            Some(DisconnectReason::Slow) => {
                return Err(io::Error::other("the client does not read its messages"));
            }
            Some(DisconnectReason::Gap) => return Err(io::Error::other("messages were lost on this node")),
            None => {}
        }

        if self.output.len() < UNREAD_BYTES_SOFT && mailbox.empty_into(&mut self.output, self.protocol) {
            self.due_bytes = self.output.len();
        }
        Ok(())
    }

    /// Collects the next batch and returns its execution. Returns `None` if no request is complete, or if the
    /// client has too many unread replies.
    fn start_batch(&mut self) -> Option<BoxFuture<'static, Executed>> {
        // Replies are held until their whole pipeline is executed, so that they need few writes.
        if self.executed >= self.pipeline_end {
            self.due_bytes = self.output.len();
            self.pipeline_end = self.decoder.received();
        }

        // The client must read before more is executed, so it gets the replies even in the middle of a
        // pipeline.
        if self.output.len() >= UNREAD_BYTES_SOFT {
            self.due_bytes = self.output.len();
            return None;
        }

        let mut batch = RequestBatch::default();
        while let Some(planned) = self.backlog.pop_front().or_else(|| self.plan_next_request()) {
            if let Err(planned) = batch.push(planned) {
                self.backlog.push_front(planned);
                break;
            }
            // A login changes what the later requests may do, so they must not be planned yet.
            if batch.is_login() {
                break;
            }
        }

        // Held replies must not wait for the rest of an incomplete request, nor for a blocking pop or a
        // login.
        if batch.is_empty() {
            self.due_bytes = self.output.len();
            return None;
        }
        if batch.may_wait() {
            self.due_bytes = self.output.len();
        }
        self.batch_bytes = batch.held_bytes();
        Some(batch.execute(self.group.clone(), self.node.clone(), self.client.clone()).boxed())
    }

    /// Decodes and plans one request. Returns `None` if none is complete, or if the connection is closing.
    fn plan_next_request(&mut self) -> Option<Planned> {
        if self.closing {
            return None;
        }

        // A request whose password has just been verified is planned again, before any new one.
        let verified = if self.session.verdict.is_some() { self.session.unverified.take() } else { None };
        let next = match verified {
            Some(request) => Ok(Some(request)),
            None => self.decoder.next(self.session.allowance(&self.node)),
        };

        let mut planned = match next {
            Ok(None) => {
                self.make_room_for_request();
                return None;
            }
            Ok(Some(request)) => {
                // A listener at its limit closes only connections that have not sent a request.
                self.requested.set();
                match self.refusal.take() {
                    Some(full) => self.session.refuse(full.into()),
                    None => self.session.plan(&self.node, request),
                }
            }
            Err(ProtocolError { text, is_limit }) => {
                self.node.metrics.protocol_errors.add(1);
                let error = Error::Protocol(text);
                // A request that is only too large also counts as a refused write.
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

    /// Takes over the replies of an executed batch, and queues the requests that it has left.
    fn finish_batch(&mut self, executed: Executed) {
        let Executed { output, rest, end, last, protocol, verdict, held, .. } = executed;
        drop(held);
        self.batch_bytes = 0;

        // After a login this is the result of the password check, with which its request is planned again.
        self.session.verdict = verdict;
        self.protocol = protocol;
        self.output.unsplit(output);

        // These requests are older than any in the backlog.
        for planned in rest.into_iter().rev() {
            self.backlog.push_front(planned);
        }

        self.executed = end;

        // Nothing is executed after the last reply. The batch may have dropped requests, and the client would
        // take later replies for theirs.
        if last {
            self.closing = true;
            self.backlog.clear();
        }
    }

    /// Whether the input is open, and the decoder has room for another read.
    fn accepts_input(&self) -> bool {
        !self.input_ended && !self.closing && self.decoder.waiting() < INPUT_BYTES_MAX
    }

    /// Records a read. One of 0 bytes means that the client has closed its side.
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
        self.due_bytes = self.due_bytes.saturating_sub(bytes);
        self.unflushed = true;
        self.node.metrics.bytes_written.add(bytes as u64);
        Ok(())
    }

    fn flushed(&mut self) {
        self.unflushed = false;
        if self.output.is_empty() {
            // An idle client uses no buffer.
            self.output = BytesMut::new();
            self.output_bytes = 0;
        }
    }

    /// Reads what has already arrived, then ends the input.
    fn stop_reading(&mut self) {
        while self.accepts_input() {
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

// Memory.
impl<G, S> Connection<G, S> {
    /// Updates this connection's part of the memory for clients. Fails if it must close for holding too much.
    fn count_memory(&mut self) -> io::Result<()> {
        self.output_bytes = self.output_bytes.max(self.output.capacity());
        self.held.resize(self.held_bytes());

        if self.client.memory.is_evicted() { Err(io::ErrorKind::OutOfMemory.into()) } else { Ok(()) }
    }

    fn held_bytes(&self) -> usize {
        let input = self.decoder.waiting() + self.decoder.request_bytes();
        let backlog: usize = self.backlog.iter().map(|planned| size_of::<Planned>() + planned.bytes).sum();

        // The mailbox of a subscriber fills only while its output is full.
        let is_stalled = self.output.len() >= UNREAD_BYTES_SOFT && self.session.has_subscriptions();
        let mailbox = if is_stalled { SUBSCRIBER_BYTES_MAX } else { 0 };

        input + backlog + self.batch_bytes + self.session.held_bytes() + self.output_bytes + mailbox
    }

    /// Refuses the incomplete request if it is large, and the node has no memory for it.
    fn make_room_for_request(&mut self) {
        if self.decoder.request_bytes() > SMALL_BYTES_MAX
            && let Err(full) = self.held.grow_to(self.held_bytes(), Priority::Ordinary)
        {
            self.decoder.drop_request();
            self.refusal = Some(full);
        }
    }

    /// Returns the priority of reads and writes of the socket. Those of large requests and replies must not
    /// delay the renewals of other clients.
    fn priority_of_transfers(&self) -> Priority {
        let bytes = self.decoder.waiting() + self.decoder.request_bytes() + self.output.len();
        if bytes > SMALL_BYTES_MAX || self.refusal.is_some() { Priority::Ordinary } else { Priority::Vital }
    }

    /// Whether more of a pipeline may be read while a batch is executed.
    fn may_read_ahead(&self) -> bool {
        self.decoder.waiting() < READ_BYTES || !self.client.memory.budget().is_short()
    }
}

/// Reads at most [`READ_BYTES`]. The buffer is on the stack, so an idle client uses no memory for it.
async fn receive<S: AsyncRead>(reader: &mut ReadHalf<S>, decoder: &mut Decoder) -> io::Result<usize> {
    poll_fn(|context| {
        let mut buffer = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut buffer);
        ready!(Pin::new(&mut *reader).poll_read(context, &mut read))?;
        decoder.take(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    })
    .await
}

/// Writes a part of the output and returns its length, or flushes and returns `None`. Cancel-safe: a canceled
/// write has written nothing.
async fn write_or_flush<S: AsyncWrite>(
    writer: &mut WriteHalf<S>,
    output: &mut BytesMut,
    must_write: bool,
) -> io::Result<Option<usize>> {
    if must_write { writer.write_buf(output).await.map(Some) } else { writer.flush().await.map(|()| None) }
}

/// Waits for the result of the batch. Never returns if there is no batch.
async fn finished(batch: &mut Option<BoxFuture<'static, Executed>>) -> Executed {
    match batch {
        Some(batch) => batch.await,
        None => std::future::pending().await,
    }
}
