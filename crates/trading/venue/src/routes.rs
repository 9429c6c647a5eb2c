//! The routes to an exchange: its URL and the fallback URLs, of which one is in use.
//!
//! A route is chosen before the first byte of a request, and never after it, because the request could then
//! be executed twice. A failed request only makes the *next* one take another route. A route stays in use
//! until it fails.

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

/// The addresses at which a bot reads market data, beside the REST API of its own market.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarketDataEndpoints {
    pub streams: Endpoint,
    /// The REST APIs of the exchange's other markets, each after the beginning of its paths.
    pub other_markets: Vec<(&'static str, Endpoint)>,
}

/// One installation of an exchange, with its known hosts. New accounts get the first that fits.
pub(crate) struct Network {
    pub(crate) rest_hosts: &'static [&'static str],
    /// The end of these hosts, and of unlisted ones that share their market data.
    pub(crate) rest_suffix: &'static str,
    /// The first is the default.
    pub(crate) event_hosts: &'static [&'static str],
    pub(crate) market_stream_host: &'static str,
    /// The REST hosts of the exchange's other markets, each after the beginning of its paths.
    pub(crate) other_markets: &'static [(&'static str, &'static str)],
    /// Whether its orders use no real money.
    pub(crate) is_test: bool,
}

impl Network {
    pub(crate) fn has(&self, host: &str) -> bool {
        self.rest_hosts.contains(&host) || self.event_hosts.contains(&host)
    }
}

/// Returns the endpoint of events for that of a REST API. An unknown host is assumed to serve both.
pub(crate) fn events_endpoint(networks: &[Network], rest: &Endpoint) -> Endpoint {
    match networks.iter().find(|network| network.rest_hosts.contains(&rest.host.as_str())) {
        Some(network) => Endpoint { host: network.event_hosts[0].to_owned(), ..rest.clone() },
        None => rest.clone(),
    }
}

/// The addresses of one service of an exchange, and the one that new requests take.
pub(crate) struct Routes {
    endpoints: Vec<Endpoint>,
    connect: Arc<dyn Connect>,
    /// An index into `endpoints`.
    in_use: AtomicUsize,
}

/// A *route* is one of an exchange's URLs, here by its place in the [`Routes`].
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

    pub(crate) fn endpoint(&self, route: Route) -> &Endpoint {
        &self.endpoints[route.0]
    }

    /// Opens a connection on the route in use, or else on the next that works. The error has the cause for
    /// each route.
    pub(crate) async fn open(&self) -> io::Result<(Route, Box<dyn Socket>)> {
        let first = self.in_use();
        let deadline = Instant::now() + CONNECT_TIMEOUT;

        // The attempts start one after another, beginning with the route in use, and share one deadline.
        let attempts =
            (0..self.endpoints.len()).map(|steps| self.open_on(self.after(first, steps), deadline));
        let opened = first_to_connect(attempts.collect(), NEXT_URL_DELAY).await;

        match &opened {
            Ok((route, _)) => self.switch(first, *route),
            // Silent routes may have left no time for the last ones, so the next call begins at another.
            Err(_) => self.leave(first),
        }
        opened
    }

    /// Makes further requests take the route after one that has failed.
    pub(crate) fn leave(&self, failed: Route) {
        self.switch(failed, self.after(failed, 1));
    }

    /// Opens a connection on one route. The error names its address.
    async fn open_on(&self, route: Route, deadline: Instant) -> io::Result<(Route, Box<dyn Socket>)> {
        let endpoint = self.endpoint(route);
        let opened = timeout_at(deadline, self.connect.connect(endpoint.clone())).await;
        match opened.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(socket) => Ok((route, socket)),
            Err(error) => Err(io::Error::other(format!("cannot connect to {endpoint}: {error}"))),
        }
    }

    /// Returns the route that comes `steps` after this one. The first follows the last.
    fn after(&self, route: Route, steps: usize) -> Route {
        Route((route.0 + steps) % self.endpoints.len())
    }

    /// Switches only while `from` is in use, so that requests that fail together skip no route.
    fn switch(&self, from: Route, to: Route) {
        let _ = self.in_use.compare_exchange(from.0, to.0, Ordering::Relaxed, Ordering::Relaxed);
    }
}
