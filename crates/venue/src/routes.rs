//! The routes to an exchange: its URL and the fallback URLs, of which one is in use.
//!
//! `pool.rs` and `binance/events.rs` open their connections here. A way is chosen before the first byte of a request, and never
//! after it: a failed request only makes the *next* one take another way. A way stays in use until it fails.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::time::{Instant, timeout_at};

use crate::connect::{Connect, Endpoint, Socket, first_to_connect};
use crate::limits::{CONNECT_TIMEOUT, NEXT_URL_DELAY};

/// The configured addresses of an exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    pub primary: Endpoint,
    /// Other addresses of the same exchange, in the order in which they are tried.
    pub fallbacks: Vec<Endpoint>,
    /// The address of the event stream; `None` if the adapter derives it from the others.
    pub events: Option<Endpoint>,
}

impl From<Endpoint> for Endpoints {
    fn from(primary: Endpoint) -> Self {
        Self { primary, fallbacks: Vec::new(), events: None }
    }
}

pub(crate) struct Routes {
    endpoints: Vec<Endpoint>,
    connect: Arc<dyn Connect>,
    in_use: AtomicUsize,
}

/// One of the [`Routes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route(usize);

impl Routes {
    pub(crate) fn new(endpoints: Vec<Endpoint>, connect: Arc<dyn Connect>) -> Self {
        assert!(!endpoints.is_empty(), "an exchange has an address");
        Self { endpoints, connect, in_use: AtomicUsize::new(0) }
    }

    pub(crate) fn in_use(&self) -> Route {
        Route(self.in_use.load(Ordering::Relaxed))
    }

    pub(crate) fn endpoint(&self, way: Route) -> &Endpoint {
        &self.endpoints[way.0]
    }

    /// Opens a connection on the way in use, or else on the next that works. The error has the cause for each way.
    pub(crate) async fn open(&self) -> io::Result<(Route, Box<dyn Socket>)> {
        let (first, deadline) = (self.in_use(), Instant::now() + CONNECT_TIMEOUT);
        let attempts =
            (0..self.endpoints.len()).map(|steps| self.open_on(self.after(first, steps), deadline));
        let opened = first_to_connect(attempts.collect(), NEXT_URL_DELAY).await;
        match &opened {
            Ok((way, _)) => self.switch(first, *way),
            // Silent routes may have left no time for the last ones.
            Err(_) => self.leave(first),
        }
        opened
    }

    /// Makes further requests take the way after one that has failed.
    pub(crate) fn leave(&self, failed: Route) {
        self.switch(failed, self.after(failed, 1));
    }

    async fn open_on(&self, way: Route, deadline: Instant) -> io::Result<(Route, Box<dyn Socket>)> {
        let endpoint = self.endpoint(way);
        let opened = timeout_at(deadline, self.connect.connect(endpoint.clone())).await;
        match opened.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(socket) => Ok((way, socket)),
            Err(error) => Err(io::Error::other(format!("cannot connect to {endpoint}: {error}"))),
        }
    }

    fn after(&self, way: Route, steps: usize) -> Route {
        Route((way.0 + steps) % self.endpoints.len())
    }

    /// Switches only while `from` is in use, so that requests that fail together skip no way.
    fn switch(&self, from: Route, to: Route) {
        let _ = self.in_use.compare_exchange(from.0, to.0, Ordering::Relaxed, Ordering::Relaxed);
    }
}
