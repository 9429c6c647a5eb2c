//! [`Share`] and [`Held`]: the memory of one connection, and of one of its buffers.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

use bytes::Bytes;

use crate::budget::Connection;
use crate::limits::SMALL_BYTES_MAX;
use crate::{Budget, Full};

/// Whether a request can be refused for its size, or delayed for others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    Ordinary,
    /// A renewal, an order or an operator's command. It may use the reserve.
    Vital,
}

/// The memory of one connection. Its server must close the connection once it is evicted.
#[derive(Clone, Debug)]
pub struct Share(Arc<Registration>);

#[derive(Debug)]
struct Registration {
    budget: Budget,
    connection: Arc<Connection>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.budget.close(&self.connection);
    }
}

impl Share {
    pub(crate) fn new(budget: Budget, connection: Arc<Connection>) -> Self {
        Self(Arc::new(Registration { budget, connection }))
    }

    /// Counts memory that cannot be refused.
    pub fn hold(&self, bytes: usize) -> Held {
        let held = Held { share: self.clone(), bytes: AtomicUsize::new(0) };
        held.resize(bytes);
        held
    }

    /// Counts memory, unless [`Held::grow_to`] would refuse it.
    pub fn try_hold(&self, bytes: usize, priority: Priority) -> Result<Held, Full> {
        let held = self.hold(0);
        held.grow_to(bytes, priority)?;
        Ok(held)
    }

    pub fn held_bytes(&self) -> usize {
        self.0.connection.held_bytes.load(Relaxed)
    }

    pub fn budget(&self) -> &Budget {
        &self.0.budget
    }

    pub fn is_evicted(&self) -> bool {
        self.0.connection.is_evicted.load(Relaxed)
    }

    /// Returns `Ready` once the connection is evicted. Only the task that has asked last is woken.
    pub fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        // Register first, so that an eviction between these two lines still wakes the task.
        self.0.connection.task.register(context.waker());
        if self.is_evicted() { Poll::Ready(()) } else { Poll::Pending }
    }

    pub async fn evicted(&self) {
        poll_fn(|context| self.poll_evicted(context)).await;
    }
}

/// Memory that counts until this is dropped. One task at a time may change its size.
#[derive(Debug)]
pub struct Held {
    share: Share,
    bytes: AtomicUsize,
}

impl Held {
    /// Sets the size of memory that cannot be refused. This can evict connections, its own too.
    pub fn resize(&self, bytes: usize) {
        let Registration { budget, connection } = &*self.share.0;
        let before = self.bytes.swap(bytes, Relaxed);

        if bytes > before {
            budget.add(connection, bytes - before);
        } else if bytes < before {
            budget.subtract(connection, before - bytes);
        }
    }

    /// Raises the size to at least `bytes`. Fails if a large, ordinary buffer would take from the reserve.
    pub fn grow_to(&self, bytes: usize, priority: Priority) -> Result<(), Full> {
        let before = self.bytes.load(Relaxed);
        if bytes <= before {
            return Ok(());
        }
        if bytes <= SMALL_BYTES_MAX || priority == Priority::Vital {
            self.resize(bytes);
            return Ok(());
        }

        let Registration { budget, connection } = &*self.share.0;
        budget.try_add(connection, bytes - before)?;
        self.bytes.store(bytes, Relaxed);
        Ok(())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Returns the same bytes, which keep `guard` until they are sent. A library can queue a reply for long after
/// its request is done.
pub fn with_guard(data: Bytes, guard: impl Send + 'static) -> Bytes {
    struct Guarded<G> {
        data: Bytes,
        _guard: G,
    }

    impl<G> AsRef<[u8]> for Guarded<G> {
        fn as_ref(&self) -> &[u8] {
            &self.data
        }
    }

    Bytes::from_owner(Guarded { data, _guard: guard })
}
