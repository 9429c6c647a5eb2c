//! Sessions of the WebSocket API: logon, subscriptions and outgoing messages.
//!
//! Each connection has a session. A session ends with its connection. A ban closes all sessions of its
//! address and product.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::stream::Listeners;
use super::{RequestContext, Venue};
use crate::api::{EventFilter, wire};
use crate::engine::Product;
use crate::limits::{CONNECTION_WEIGHT, FUTURES_CONNECTION_WEIGHT};
use crate::refusal::Refusal;

/// An outgoing message, or the end of a connection.
#[derive(Clone, Debug, PartialEq)]
pub enum Frame {
    Text(String),
    /// Closes the connection.
    Close,
}

/// One connection to the WebSocket API.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    product: Product,
    pub(crate) address: String,
    pub(crate) connected_ms: i64,
    /// Whether answers contain the rate limits, unless the request says otherwise.
    pub(crate) returns_rate_limits: bool,
    pub(crate) logon: Option<Logon>,
    /// Subscriptions by id.
    pub(crate) subscriptions: BTreeMap<u64, Subscription>,
    /// The number of subscriptions so far.
    pub(crate) subscribed: u64,
}

/// The API key with which a session has logged on.
#[derive(Clone, Debug)]
pub(crate) struct Logon {
    pub(crate) api_key: &'static str,
    pub(crate) account: &'static str,
    pub(crate) since_ms: i64,
}

/// A session's subscription to the events of an account.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    pub(crate) account: &'static str,
    /// Whether the subscription ends when the session logs out.
    pub(crate) by_logon: bool,
    pub(crate) filter: EventFilter,
}

/// An event as one subscription receives it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EventMessage<'a> {
    event: &'a Value,
    subscription_id: u64,
}

/// All open sessions, and their outgoing messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    open: BTreeMap<u64, Session>,
    opened: u64,
    frames: Vec<(u64, Frame)>,
    /// Whether subscriptions succeed, but lose all events.
    pub(super) are_silent: bool,
}

impl Sessions {
    pub(crate) fn get(&self, id: u64) -> Option<&Session> {
        self.open.get(&id)
    }

    /// Closes all connections of an address to a product, except one.
    pub(crate) fn close_address(&mut self, product: Product, address: &str, but: Option<u64>) {
        self.close_those(|id, session| {
            session.product == product && session.address == address && Some(id) != but
        });
    }

    /// Closes the sessions for which `which` returns true, given their id and their state.
    fn close_those(&mut self, which: impl Fn(u64, &Session) -> bool) {
        let closed: Vec<u64> =
            self.open.iter().filter(|(id, session)| which(**id, session)).map(|(id, _)| *id).collect();
        for id in closed {
            self.open.remove(&id);
            self.frames.push((id, Frame::Close));
        }
    }

    pub(crate) fn take_frames(&mut self) -> Vec<(u64, Frame)> {
        std::mem::take(&mut self.frames)
    }
}

impl Listeners for Sessions {
    /// Sends an event to each subscription to the account whose filter it passes.
    fn send(&mut self, account: &str, event: &Value) {
        if self.are_silent {
            return;
        }
        for (id, session) in &self.open {
            for (subscription, wanted) in &session.subscriptions {
                if wanted.account == account && wanted.filter.passes(event) {
                    let text = wire::text(&EventMessage { event, subscription_id: *subscription });
                    self.frames.push((*id, Frame::Text(text)));
                }
            }
        }
    }

    fn close(&mut self, account: &str) {
        self.close_those(|_, session| session.subscriptions.values().any(|wanted| wanted.account == account));
    }
}

impl Venue {
    /// Opens a connection to the WebSocket API of spot and returns its id.
    pub fn connect(&mut self, now_ms: i64, address: &str, returns_rate_limits: bool) -> u64 {
        self.connect_to(Product::Spot, now_ms, address, returns_rate_limits)
    }

    /// Opens a connection to a product's WebSocket API and returns its id.
    pub fn connect_to(
        &mut self,
        product: Product,
        now_ms: i64,
        address: &str,
        returns_rate_limits: bool,
    ) -> u64 {
        self.advance(now_ms);
        let own_ms = self.now_ms;
        let is_banned = self.segment(product).usage.is_banned(address, own_ms);
        self.ledger.requests_while_banned += u64::from(is_banned);
        // The connection opens even beyond the rate limit. The client gets the refusal as the answer to its
        // first request.
        let weight = if product == Product::Spot { CONNECTION_WEIGHT } else { FUTURES_CONNECTION_WEIGHT };
        let _too_much = self.segment_mut(product).usage.charge(address, own_ms, weight);

        let id = self.new_connection();
        let session = Session {
            product,
            address: address.into(),
            connected_ms: self.now_ms,
            returns_rate_limits,
            logon: None,
            subscriptions: BTreeMap::new(),
            subscribed: 0,
        };
        self.sessions.open.insert(id, session);
        id
    }

    /// Sends a last message to a connection and closes it.
    pub fn close(&mut self, id: u64, last_message: String) {
        self.sessions.frames.push((id, Frame::Text(last_message)));
        self.sessions.frames.push((id, Frame::Close));
    }

    /// Returns a new id for a connection of any kind.
    pub(crate) fn new_connection(&mut self) -> u64 {
        self.sessions.opened += 1;
        self.sessions.opened
    }

    /// Removes a closed connection.
    pub fn disconnect(&mut self, id: u64) {
        self.sessions.open.remove(&id);
        self.spot.feed.leave(id);
        self.futures.feed.leave(id);
    }

    /// Returns the session of a request. Refuses a request that came over REST, or whose connection has
    /// closed.
    pub(crate) fn session_mut(&mut self, request: &RequestContext<'_>) -> Result<&mut Session, Refusal> {
        let session = request.session.and_then(|id| self.sessions.open.get_mut(&id));
        session.ok_or_else(|| Refusal::new(400, -1020, "This operation is not supported."))
    }

    /// Ends a subscription and notifies its session.
    pub(crate) fn end_subscription(&mut self, request: &RequestContext<'_>, id: u64) -> Result<(), Refusal> {
        let now_ms = self.now_ms;
        self.session_mut(request)?.subscriptions.remove(&id);
        let event = json!({"e": "eventStreamTerminated", "E": now_ms});
        let text = wire::text(&EventMessage { event: &event, subscription_id: id });
        self.sessions.frames.extend(request.session.map(|session| (session, Frame::Text(text))));
        Ok(())
    }

    /// Notifies every connection that the exchange shuts down.
    pub(crate) fn announce_shutdown(&mut self) {
        let text = json!({"event": {"e": "serverShutdown", "E": self.now_ms}}).to_string();
        let ids: Vec<u64> = self.sessions.open.keys().copied().collect();
        self.sessions.frames.extend(ids.into_iter().map(|id| (id, Frame::Text(text.clone()))));
        self.spot.feed.announce_shutdown(self.now_ms);
        self.futures.feed.announce_shutdown(self.now_ms);
    }

    /// Notifies all connections and closes them.
    pub fn shut_down(&mut self) {
        self.announce_shutdown();
        self.close_all();
    }

    /// Closes every connection.
    pub(crate) fn close_all(&mut self) {
        self.sessions.close_those(|_, _| true);
        self.spot.feed.close_all();
        self.futures.feed.close_all();
    }
}
