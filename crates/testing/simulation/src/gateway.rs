//! Starts the controller of a simulated node, which sends the orders of the gateway account to the simulated
//! exchange.
//!
//! The nemesis can set a [`Trap`]: it stops the node's next send at a chosen [`Boundary`], and the process is
//! then killed there.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use api::cluster::LocalFacts;
use consensus::Replica;
use consensus::environment::{BoxFuture, Clock, Spawn};
use controller::{Account, Accounts, Controller, Note, ReachabilityStatus};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::TcpStream;
use venue::{Adapter, ApiKey, Connect, Endpoint, Endpoints, Socket};
use venue_sim::identity::{ACCOUNTS, Identity};
use wire::v1;

use crate::exchange::{FALLBACK_PORT, HOST, PORT};
use crate::nodes::Node;

/// Second account of the exchange. The first belongs to the traders who send their orders themselves.
pub(crate) const IDENTITY: Identity = ACCOUNTS[1];

/// Name of the exchange in the desk's configuration.
pub(crate) const VENUE: &str = "sim";

/// First bytes of a request that must be sent at most once: a new order or an amendment. A test order is
/// none.
const NEW_ORDER: [&[u8]; 6] = [
    b"POST /api/v3/order?",
    b"POST /api/v3/order/cancelReplace?",
    b"POST /api/v3/orderList/oco?",
    b"POST /fapi/v1/order?",
    b"POST /fapi/v1/algoOrder?",
    b"PUT /fapi/v1/order?",
];

/// Number of bytes that are sent before the process stops in the middle of a request.
const FIRST_BYTES: usize = 1;

/// Starts the controller of a node that has just started. Its tasks end with the host.
pub(crate) fn control(node: &Arc<Node>, replica: &Replica, spawn: Arc<dyn Spawn>) -> Controller {
    let endpoint = |port| Endpoint { host: HOST.into(), port, is_encrypted: false };
    let has_fallback = node.plan.trading.is_some_and(|trading| trading.exchange.has_fallback);
    let fallbacks = Vec::from_iter(has_fallback.then(|| endpoint(FALLBACK_PORT)));
    let endpoints = Endpoints { primary: endpoint(PORT), fallbacks, events: None };

    let steady = node.clone();
    let steady_ms = Arc::new(move || steady.clock.monotonic_ns() / 1_000_000);
    let adapter = if node.plan.has_futures() { Adapter::BinanceUsdm } else { Adapter::BinanceSpot };
    let venue = adapter.open(endpoints, Arc::new(Network(node.trap.clone())), steady_ms);

    let key = ApiKey::new(IDENTITY.api_key, IDENTITY.secret).expect("the exchange's own key is valid");
    let id: domain::AccountId = IDENTITY.account.parse().expect("the name is valid");
    let exchange = venue.account(id.clone(), key.into());
    let account = Account { venue: VENUE.parse().expect("the name is valid"), exchange };

    Controller::start(
        replica.clone(),
        spawn.clone(),
        spawn.clone(),
        Accounts::from([(id, account)]),
        Arc::new(|_| ()),
    )
}

/// Returns the controller's part of a node's status.
pub(crate) fn facts(controller: &Controller) -> LocalFacts {
    let route = |route: ReachabilityStatus| v1::Way {
        venue: route.venue.to_string(),
        fault: route.fault,
        ..Default::default()
    };
    let note = |Note { kind, what, next, account, subject }| {
        let account = account.map(|account| account.to_string());
        v1::TradingNote {
            is_warning: kind.is_warning(),
            code: kind.code().into(),
            what,
            next,
            account,
            subject,
        }
    };

    LocalFacts {
        ways: controller.reachability().into_iter().map(route).collect(),
        notes: controller.notes().into_iter().map(note).collect(),
        ..LocalFacts::default()
    }
}

/// Point at which a process stops while it sends an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Boundary {
    /// The order is committed, and no byte of the request was sent.
    Committed,
    /// A part of the request was sent.
    FirstBytes,
    /// The whole request was sent.
    Sent,
    /// The answer has arrived, and the outcome is not logged yet.
    Answered,
}

impl Boundary {
    pub(crate) const ALL: [Self; 4] = [Self::Committed, Self::FirstBytes, Self::Sent, Self::Answered];
}

/// Stops the next send of a node at a boundary. The nemesis then kills the process.
#[derive(Default)]
pub(crate) struct Trap {
    boundary: Mutex<Option<Boundary>>,
    has_sprung: AtomicBool,
}

impl Trap {
    /// Sets the trap, or removes it with `None`.
    pub(crate) fn set(&self, boundary: Option<Boundary>) {
        *self.boundary.lock() = boundary;
    }

    /// Whether the trap has stopped a send since the last call.
    pub(crate) fn take_sprung(&self) -> bool {
        self.has_sprung.swap(false, Ordering::Relaxed)
    }

    fn spring(&self) {
        self.set(None);
        self.has_sprung.store(true, Ordering::Relaxed);
    }
}

struct Network(Arc<Trap>);

impl Connect for Network {
    fn connect(&self, to: Endpoint) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let trap = self.0.clone();
        Box::pin(async move {
            let stream = TcpStream::connect(to.to_string()).await?;
            Ok(Box::new(TrappedConnection { stream, trap, stops_at_answer: false, is_stopped: false })
                as Box<dyn Socket>)
        })
    }
}

/// Connection to the exchange. Once it has stopped, it passes no more bytes.
struct TrappedConnection {
    stream: TcpStream,
    trap: Arc<Trap>,
    stops_at_answer: bool,
    is_stopped: bool,
}

impl TrappedConnection {
    fn stop(&mut self) {
        self.is_stopped = true;
        self.trap.spring();
    }
}

impl AsyncRead for TrappedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_stopped {
            return Poll::Pending;
        }
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_ready() && self.stops_at_answer {
            // The answer is still delivered: the process can act on it for the rest of this step.
            self.stop();
        }
        read
    }
}

impl AsyncWrite for TrappedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.is_stopped {
            return Poll::Pending;
        }

        // The trap applies only to requests that must be sent at most once.
        let is_order = NEW_ORDER.iter().any(|start| bytes.starts_with(start));
        let boundary = is_order.then(|| *self.trap.boundary.lock()).flatten();

        // The boundary decides how much of the request is written, and then when the connection stops.
        let bytes = match boundary {
            Some(Boundary::Committed) => {
                self.stop();
                return Poll::Pending;
            }
            Some(Boundary::FirstBytes) => &bytes[..FIRST_BYTES],
            Some(Boundary::Sent | Boundary::Answered) | None => bytes,
        };

        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        match boundary {
            Some(Boundary::Answered) => self.stops_at_answer = true,
            Some(_) if written.is_ready() => self.stop(),
            _ => {}
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
