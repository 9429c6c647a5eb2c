//! Limits the connections of a listener. At the limit it closes the oldest connection that has sent no request, or else refuses the
//! new one. So idle connections neither use up the descriptors of the node nor lock out its clients.
//!
//! Each accepted socket passes through it. The limits follow from the number of file descriptors.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use consensus::environment::Requested;
use futures_util::task::AtomicWaker;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Connections beyond the limit of a listener that receive the error of its protocol at the same time.
pub(crate) const REFUSALS_MAX: usize = 16;

/// Time that a connection beyond the limit waits for its turn among those. It is then closed without an error message.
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
    arrivals: u64,
    warned: Option<Instant>,
}

#[derive(Default)]
struct Eviction {
    requested: Requested,
    is_due: AtomicBool,
    task: AtomicWaker,
}

/// The right of a connection to its descriptor.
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

    pub(crate) fn open(&self) -> usize {
        self.max - self.slots.available_permits()
    }

    /// Returns the ticket of a new connection, after an evicted one has closed. `None`: close it.
    pub(crate) async fn admit(self: &Arc<Self>) -> Option<Ticket> {
        let (admission, eviction) = (self.clone(), Arc::<Eviction>::default());
        let slot = match self.slots.clone().try_acquire_owned() {
            Ok(slot) => slot,
            Err(_) if self.evict() => self.slots.clone().acquire_owned().await.ok()?,
            Err(_) => {
                self.refused.fetch_add(1, Ordering::Relaxed);
                return Some(Ticket {
                    admission,
                    arrival: None,
                    eviction,
                    _slot: self.turn_for_refusal().await?,
                });
            }
        };
        let mut queue = self.queue();
        queue.arrivals += 1;
        let arrival = queue.arrivals;
        queue.waiting.insert(arrival, eviction.clone());
        Some(Ticket { admission, arrival: Some(arrival), eviction, _slot: slot })
    }

    /// Silent clients can hold all turns for the time of a TLS handshake. The listener then waits only once.
    async fn turn_for_refusal(&self) -> Option<OwnedSemaphorePermit> {
        let turns = self.refusals.clone()?;
        let turn = match self.are_refusals_stalled.load(Ordering::Relaxed) {
            true => turns.try_acquire_owned().ok(),
            false => timeout(REFUSAL_WAIT, turns.acquire_owned()).await.ok().and_then(Result::ok),
        };
        self.are_refusals_stalled.store(turn.is_none(), Ordering::Relaxed);
        turn
    }

    /// Closes the oldest connection without a request. Returns false if there is none.
    fn evict(&self) -> bool {
        let mut queue = self.queue();
        if queue.warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            queue.warned = Some(Instant::now());
            let (listener, limit) = (self.listener, self.max);
            tracing::warn!(
                listener,
                limit,
                "connection limit reached; closing those without a request, then new ones"
            );
        }
        let mut oldest_first = std::iter::from_fn(|| queue.waiting.pop_first());
        let Some((_, idle)) = oldest_first.find(|(_, it)| !it.requested.is_set()) else { return false };
        idle.is_due.store(true, Ordering::Release);
        idle.task.wake();
        self.evicted.fetch_add(1, Ordering::Relaxed);
        true
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket {
    /// Returns the mark that the server sets at the first request. `None` for a connection beyond the limit.
    pub(crate) fn requested(&self) -> Option<Requested> {
        self.arrival.map(|_| self.eviction.requested.clone())
    }

    pub(crate) fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        self.eviction.task.register(context.waker());
        if self.eviction.is_due.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }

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
        let (ticket, (client, server)) = (admission.admit().await?, duplex(1));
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
        let admission = Admission::new("test", 3, false);
        let mut busy = connect(&admission, true).await;
        let (mut older, mut newer) = (connect(&admission, false).await, connect(&admission, false).await);
        let _fourth = connect(&admission, true).await.unwrap();
        assert!(is_closed(&mut older).await && !is_closed(&mut newer).await && !is_closed(&mut busy).await);
        let _fifth = connect(&admission, true).await.unwrap();
        assert!(connect(&admission, true).await.is_none(), "all have sent a request");
        let counts = [&admission.evicted, &admission.refused].map(|count| count.load(Ordering::Relaxed));
        assert_eq!((admission.open(), counts), (3, [2, 1]));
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
