//! Limits the connections of a listener. At the limit it closes the oldest connection that has sent no
//! request, or else refuses the new one. So idle connections neither use up the descriptors of the node nor
//! lock out its clients.
//!
//! Each accepted socket passes through it. The limits follow from the number of file descriptors.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use consensus::environment::Requested;
use futures_util::task::AtomicWaker;
use tls::Closer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Maximum number of connections beyond the limit that a listener keeps open to send them an error.
pub(crate) const REFUSALS_MAX: usize = 16;

/// Time that a connection beyond the limit waits for one of the [`REFUSALS_MAX`] slots. It is then closed
/// without an error message.
const REFUSAL_WAIT: Duration = Duration::from_secs(1);

/// Interval at which a listener at its limit logs that.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The connections of one listener.
pub(crate) struct Admission {
    pub listener: &'static str,
    pub max: usize,
    slots: Arc<Semaphore>,
    /// `None`: the protocol has no error for a connection beyond the limit.
    refusals: Option<Arc<Semaphore>>,
    /// Whether the last connection beyond the limit got no slot for its refusal.
    are_refusals_stalled: AtomicBool,
    queue: Mutex<Queue>,
    /// Connections without a request that were closed for a new one.
    pub evicted: AtomicU64,
    pub refused: AtomicU64,
}

#[derive(Default)]
struct Queue {
    /// Connections in the order of their arrival. Those with a request leave it when they reach its front.
    waiting: BTreeMap<u64, Arc<Eviction>>,
    /// Number of admitted connections so far: the key of the newest.
    arrivals: u64,
    /// Time of the last warning about the limit.
    warned: Option<Instant>,
}

/// State through which the listener closes one connection.
#[derive(Default)]
struct Eviction {
    /// Set at the first request. The connection is then safe from eviction.
    requested: Requested,
    /// Whether the connection must close.
    is_due: AtomicBool,
    task: AtomicWaker,
}

/// Permit of a connection to hold a file descriptor. Dropping it frees the slot.
pub(crate) struct Ticket {
    admission: Arc<Admission>,
    /// `None`: it is beyond the limit.
    arrival: Option<u64>,
    eviction: Arc<Eviction>,
    _slot: OwnedSemaphorePermit,
}

/// A stream that fails once its connection is evicted.
pub(crate) struct Admitted<S> {
    // Dropped in this order: the descriptor is free before the slot is.
    stream: S,
    ticket: Ticket,
}

impl Admission {
    /// With `has_refusal`, connections beyond the limit get a ticket, too, for the error of their protocol.
    pub(crate) fn new(listener: &'static str, max: usize, has_refusal: bool) -> Arc<Self> {
        Arc::new(Self {
            listener,
            max,
            slots: Arc::new(Semaphore::new(max)),
            refusals: has_refusal.then(|| Arc::new(Semaphore::new(REFUSALS_MAX))),
            are_refusals_stalled: AtomicBool::new(false),
            queue: Mutex::default(),
            evicted: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        })
    }

    /// Returns the number of open connections within the limit.
    pub(crate) fn open(&self) -> usize {
        self.max - self.slots.available_permits()
    }

    /// Returns the ticket of a new connection; `None` if the caller must close it. At the limit it evicts an
    /// idle connection, and waits until that has closed.
    pub(crate) async fn admit(self: &Arc<Self>) -> Option<Ticket> {
        let admission = self.clone();
        let eviction = Arc::<Eviction>::default();

        let slot = match self.slots.clone().try_acquire_owned() {
            Ok(slot) => slot,
            // The evicted connection frees its slot when its task drops it.
            Err(_) if self.evict() => self.slots.clone().acquire_owned().await.ok()?,
            // Every connection has sent a request. The new one stays open only to receive an error.
            Err(_) => {
                self.refused.fetch_add(1, Ordering::Relaxed);
                return Some(Ticket {
                    admission,
                    arrival: None,
                    eviction,
                    _slot: self.refusal_slot().await?,
                });
            }
        };

        // Until its first request, the new connection can be evicted itself.
        let mut queue = self.queue();
        queue.arrivals += 1;
        let arrival = queue.arrivals;
        queue.waiting.insert(arrival, eviction.clone());
        Some(Ticket { admission, arrival: Some(arrival), eviction, _slot: slot })
    }

    /// Returns a slot in which a connection beyond the limit can receive its error.
    async fn refusal_slot(&self) -> Option<OwnedSemaphorePermit> {
        let refusals = self.refusals.clone()?;

        // Silent clients can hold all slots for the time of a TLS handshake, and the listener accepts nothing
        // while it waits here. So after one timeout it does not wait again until a slot was free.
        let slot = match self.are_refusals_stalled.load(Ordering::Relaxed) {
            true => refusals.try_acquire_owned().ok(),
            false => timeout(REFUSAL_WAIT, refusals.acquire_owned()).await.ok().and_then(Result::ok),
        };
        self.are_refusals_stalled.store(slot.is_none(), Ordering::Relaxed);
        slot
    }

    /// Closes the oldest connection without a request. Returns false if there is none.
    fn evict(&self) -> bool {
        let mut queue = self.queue();
        if queue.warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            queue.warned = Some(Instant::now());
            tracing::warn!(
                listener = self.listener,
                limit = self.max,
                "connection limit reached; closing those without a request, then new ones"
            );
        }

        // A connection that has sent a request can never be evicted, so it leaves the queue on the way.
        let mut oldest_first = std::iter::from_fn(|| queue.waiting.pop_first());
        let Some((_, idle)) = oldest_first.find(|(_, connection)| !connection.requested.is_set()) else {
            return false;
        };

        idle.close();
        self.evicted.fetch_add(1, Ordering::Relaxed);
        true
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Closer for Eviction {
    /// The connection's own task closes it: its next read or write fails.
    fn close(&self) {
        self.is_due.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl Ticket {
    pub(crate) fn closer(&self) -> Weak<dyn Closer> {
        Arc::<Eviction>::downgrade(&self.eviction)
    }

    /// Returns the mark that the server sets at the first request. `None` for a connection beyond the limit.
    pub(crate) fn requested(&self) -> Option<Requested> {
        self.arrival.map(|_| self.eviction.requested.clone())
    }

    /// Returns `Ready` once the connection is evicted.
    pub(crate) fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        // Register first, so that an eviction between these two lines still wakes the task.
        self.eviction.task.register(context.waker());
        if self.eviction.is_due.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Wraps the stream of the connection, which then holds this ticket.
    pub(crate) fn attach<S>(self, stream: S) -> Admitted<S> {
        Admitted { stream, ticket: self }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(arrival) = self.arrival {
            self.admission.queue().waiting.remove(&arrival);
        }
    }
}

impl<S: Unpin> Admitted<S> {
    /// Runs an operation on the stream, or fails if the connection is evicted.
    fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        match self.ticket.poll_evicted(context) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into())),
            Poll::Pending => operation(Pin::new(&mut self.stream), context),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Admitted<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(cx, |stream, cx| stream.poll_read(cx, buf))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Admitted<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll(cx, |stream, cx| stream.poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(cx, S::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(cx, S::poll_shutdown)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().poll(cx, |stream, cx| stream.poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, DuplexStream, duplex};

    use super::*;

    /// Returns the client's end of a connection whose server reads until it fails.
    async fn connect(admission: &Arc<Admission>, has_request: bool) -> Option<DuplexStream> {
        let ticket = admission.admit().await?;
        let (client, server) = duplex(1);
        if has_request {
            ticket.requested()?.set();
        }
        tokio::spawn(async move { ticket.attach(server).read_u8().await });
        Some(client)
    }

    async fn is_closed(client: &mut Option<DuplexStream>) -> bool {
        timeout(REFUSAL_WAIT, client.as_mut().unwrap().read_u8()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn oldest_idle_connection_is_evicted() {
        // Three slots, and no tickets for refusals. Only the first of the three connections sends a request.
        let admission = Admission::new("test", 3, false);
        let mut busy = connect(&admission, true).await;
        let mut older = connect(&admission, false).await;
        let mut newer = connect(&admission, false).await;

        let _fourth = connect(&admission, true).await.unwrap();
        assert!(is_closed(&mut older).await && !is_closed(&mut newer).await && !is_closed(&mut busy).await);

        // The fifth evicts the last idle connection, so the sixth is refused.
        let _fifth = connect(&admission, true).await.unwrap();
        assert!(connect(&admission, true).await.is_none(), "all have sent a request");

        assert_eq!(admission.open(), 3);
        assert_eq!(admission.evicted.load(Ordering::Relaxed), 2);
        assert_eq!(admission.refused.load(Ordering::Relaxed), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_are_limited_too() {
        let admission = Admission::new("test", 0, true);
        let mut refusals = Vec::new();
        while let Some(ticket) = admission.admit().await {
            assert!(ticket.requested().is_none());
            refusals.push(ticket);
        }
        assert_eq!(refusals.len(), REFUSALS_MAX);
        assert!(matches!(admission.admit().now_or_never(), Some(None)), "it does not wait again");
    }

    #[tokio::test]
    async fn closed_connection_leaves_nothing() {
        let admission = Admission::new("test", 1, false);
        drop(admission.admit().await);
        assert!(admission.open() == 0 && admission.queue().waiting.is_empty());
    }
}
