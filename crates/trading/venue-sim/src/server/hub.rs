//! The exchange, its journal and its WebSocket connections behind one lock.
//!
//! [`Hub::with`] runs for each request, and every 50 ms. The lock keeps messages in the order of the events.
//! Each change is written to the journal before any client hears of it. If the journal fails, nothing more is
//! sent and the exchange stops. A connection whose queue is full is closed.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::Clock;
use crate::journal::Journal;
use crate::limits::{CONNECTIONS_MAX, FRAMES_WAITING_MAX};
use crate::network::{Block, Network};
use crate::venue::{Frame, Venue};

pub(crate) struct Hub {
    inner: Mutex<Inner>,
    clock: Clock,
    pub(super) network: watch::Receiver<Network>,
    /// Set when a write to the journal has failed: no later event may be sent to anybody.
    is_broken: AtomicBool,
    broke: Notify,
    pong_timeout: watch::Sender<Duration>,
}

struct Inner {
    venue: Venue,
    journal: Option<Journal>,
    failure: Option<io::Error>,
    /// The outgoing queue of each connection, with the time at which a frame reaches the client.
    links: BTreeMap<u64, mpsc::Sender<(Instant, Frame)>>,
}

impl Hub {
    pub(crate) fn new(venue: Venue, journal: Option<Journal>, clock: Clock) -> Hub {
        let pong_timeout = watch::Sender::new(venue.pong_timeout());
        Hub {
            network: venue.network(),
            inner: Mutex::new(Inner { venue, journal, failure: None, links: BTreeMap::new() }),
            clock,
            is_broken: AtomicBool::new(false),
            broke: Notify::new(),
            pong_timeout,
        }
    }

    /// Runs `act` on the exchange, writes the changes to the journal, then sends the resulting messages.
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Venue, i64) -> T) -> T {
        let mut inner = self.inner.lock();
        let now_ms = (self.clock)();
        let result = act(&mut inner.venue, now_ms);
        self.publish(&mut inner);
        result
    }

    /// Registers a new WebSocket connection, which `open` creates in the exchange. Returns its id and its
    /// outgoing frames, each delayed by the network; `None` if there are too many connections.
    pub(crate) fn link(
        &self,
        open: impl FnOnce(&mut Venue, i64) -> u64,
    ) -> Option<(u64, BoxStream<'static, Frame>)> {
        let (sender, receiver) = mpsc::channel(FRAMES_WAITING_MAX);
        let mut inner = self.inner.lock();
        if inner.links.len() >= CONNECTIONS_MAX {
            tracing::warn!(
                connections = CONNECTIONS_MAX,
                "closed a new WebSocket: the connection limit is reached"
            );
            return None;
        }

        let now_ms = (self.clock)();
        let id = open(&mut inner.venue, now_ms);
        inner.links.insert(id, sender);
        self.publish(&mut inner);

        let frames = stream::unfold(receiver, |mut receiver| async {
            let (arrival, frame) = receiver.recv().await?;
            wait_until(arrival).await;
            Some((frame, receiver))
        });
        Some((id, Box::pin(frames)))
    }

    /// Waits while a message crosses the network in one direction.
    pub(crate) async fn travel(&self) {
        wait_until(self.arrival()).await;
    }

    /// Returns the time at which a message arrives that is sent now.
    fn arrival(&self) -> Instant {
        Instant::now() + self.network.borrow().one_way()
    }

    /// Waits until an address has a block that `applies`.
    pub(crate) async fn blocked(&self, address: &str, applies: impl Fn(Block) -> bool) {
        let mut network = self.network.clone();
        network.wait_for(|network| applies(network.block(address))).await.expect("the hub owns the sender");
    }

    /// Removes a WebSocket connection that has closed.
    pub(crate) fn unlink(&self, id: u64) {
        let mut inner = self.inner.lock();
        inner.links.remove(&id);
        inner.venue.disconnect(id);
    }

    /// Returns the timeout of a ping, which can change.
    pub(crate) fn pong_timeout(&self) -> watch::Receiver<Duration> {
        self.pong_timeout.subscribe()
    }

    /// Returns whether answers must be held back, because the journal has failed and a restart would lose
    /// what they report.
    pub(crate) fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Acquire)
    }

    /// Waits until the journal fails, and returns the error.
    pub(crate) async fn failure(&self) -> io::Error {
        self.broke.notified().await;
        let failure = self.inner.lock().failure.take();
        failure.unwrap_or_else(|| io::Error::other("the journal cannot be written"))
    }

    /// Writes the exchange's changes to the journal, and only then sends its messages. After a failed write
    /// it never sends again, and wakes [`Hub::failure`].
    fn publish(&self, inner: &mut Inner) {
        // The control API can have changed the timeout, and open connections must see that.
        let pong_timeout = inner.venue.pong_timeout();
        self.pong_timeout.send_if_modified(|known| std::mem::replace(known, pong_timeout) != pong_timeout);

        if self.is_broken() {
            return;
        }
        let written =
            inner.journal.as_mut().map_or(Ok(()), |journal| journal.append_changes(&mut inner.venue));
        match written {
            Ok(()) => inner.send(self.arrival()),
            Err(error) => {
                inner.failure = Some(error);
                self.is_broken.store(true, Ordering::Release);
                self.broke.notify_one();
            }
        }
    }
}

impl Inner {
    /// Sends the pending messages. Closes a connection that does not read them.
    fn send(&mut self, arrival: Instant) {
        for (id, frame) in self.venue.take_frames() {
            let fails_to_queue = |link: &mpsc::Sender<_>| link.try_send((arrival, frame)).is_err();
            if self.links.get(&id).is_some_and(fails_to_queue) {
                self.links.remove(&id);
                self.venue.disconnect(id);
            }
        }
    }
}

/// Waits until `time`. Returns at once if it has passed, whereas a timer would wait for its next tick.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}
