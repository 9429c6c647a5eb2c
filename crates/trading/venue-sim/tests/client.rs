//! A test client without a connection: it signs requests, sends them to the exchange and returns the answers.

use std::collections::VecDeque;

use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};
use sha2::Sha256;
use venue_sim::identity::{ACCOUNTS, API_KEY, Identity, SECRET};
use venue_sim::{Arrival, Body, Call, Frame, Options, Reply, Venue};

use crate::sessions::with_signature;

/// The start time of all tests: Tuesday, 2023-11-14, 22:13:20 UTC.
pub(crate) const START_MS: i64 = 1_700_000_000_000;

/// An exchange with one client, at the address `local`. The clock moves only when the test moves it.
pub(crate) struct Client {
    pub(crate) venue: Venue,
    pub(crate) now_ms: i64,
    frames: VecDeque<(u64, Frame)>,
}

/// Returns options without a market maker, so that only the test's own orders trade.
pub(crate) fn without_market_maker() -> Options {
    Options { quoting: None, ..Options::default() }
}

impl Client {
    pub(crate) fn new(options: Options) -> Client {
        Client::from_venue(Venue::new(options, START_MS), START_MS)
    }

    /// Returns a client that is subscribed to the events of the first account.
    pub(crate) fn subscribed(options: Options) -> Client {
        let mut client = Client::new(options);
        let session = client.venue.connect(START_MS, "local", false);
        client.ws(session, "userDataStream.subscribe.signature", with_signature(json!({})));
        client
    }

    pub(crate) fn from_venue(venue: Venue, now_ms: i64) -> Client {
        Client { venue, now_ms, frames: VecDeque::new() }
    }

    /// Sends a request with the first account's API key and no signature. Returns the HTTP status and the
    /// body.
    pub(crate) fn unsigned(&mut self, method: &str, path: &str, query: &str) -> (u16, Value) {
        self.send(&Call::rest("local", method, path, query, "", Some(API_KEY)))
    }

    /// Sends a request that the first account has signed, with the current timestamp. Returns the HTTP status
    /// and the body.
    pub(crate) fn signed(&mut self, method: &str, path: &str, query: &str) -> (u16, Value) {
        let call = signed_call(method, path, query, self.now_ms);
        self.send(&call)
    }

    /// Sends a signed request that must succeed.
    pub(crate) fn ok(&mut self, method: &str, path: &str, query: &str) -> Value {
        let (status, answer) = self.signed(method, path, query);
        assert_eq!(status, 200, "{method} {path}?{query}: {answer}");
        answer
    }

    /// Sends a signed request with the HMAC key of an account.
    pub(crate) fn signed_by(
        &mut self,
        identity: &Identity,
        method: &str,
        path: &str,
        query: &str,
    ) -> (u16, Value) {
        let call = signed_call_of(identity, method, path, query, self.now_ms);
        self.send(&call)
    }

    pub(crate) fn send(&mut self, call: &Call) -> (u16, Value) {
        let reply = self.reply(call);
        let Body::Json(body) = reply.body else { panic!("JSON is expected") };
        (reply.status, serde_json::from_str(&body).expect("valid JSON"))
    }

    pub(crate) fn reply(&mut self, call: &Call) -> Reply {
        let arrival = self.arrive(call);
        self.venue.execute(self.now_ms, &arrival, call)
    }

    pub(crate) fn arrive(&mut self, call: &Call) -> Arrival {
        self.venue.arrive(self.now_ms, call)
    }

    /// Sends a request over the WebSocket API and returns the envelope.
    pub(crate) fn ws(&mut self, session: u64, method: &str, params: Value) -> Value {
        let call = Call::ws("local", session, method, Some(&params));
        let arrival = self.arrive(&call);
        self.venue.execute_ws(self.now_ms, &arrival, &call, &json!("id"))
    }

    /// Changes settings of the exchange, as `POST /settings` does.
    pub(crate) fn set(&mut self, settings: &Value) {
        self.venue.change_settings(&settings.to_string()).expect("the settings are valid");
    }

    /// Adds one fault, as `POST /faults` does.
    pub(crate) fn arm(&mut self, fault: &Value) {
        self.venue.arm(&json!({"faults": [fault]}).to_string()).expect("the fault is valid");
    }

    /// Lets BTCUSDT trade at a price.
    pub(crate) fn move_price(&mut self, price: &str) {
        let body = json!({"symbol": "BTCUSDT", "price": price});
        self.venue.move_price(&body.to_string()).expect("the price is valid");
    }

    /// Returns the free and the locked balance of the first account.
    pub(crate) fn balance(&self, asset: &str) -> [Value; 2] {
        let balance = &self.venue.ledger()["balances"]["sim"][asset];
        [balance["free"].clone(), balance["locked"].clone()]
    }

    /// Advances the clock of the client and of the exchange.
    pub(crate) fn wait(&mut self, ms: i64) {
        self.now_ms += ms;
        self.venue.advance(self.now_ms);
    }

    /// Returns the next unread message of any WebSocket connection; the string `closed` if a connection has
    /// closed.
    pub(crate) fn next_message(&mut self) -> Option<Value> {
        self.frames.extend(self.venue.take_frames());
        let (_, frame) = self.frames.pop_front()?;
        match frame {
            Frame::Text(text) => Some(serde_json::from_str(&text).expect("frames are JSON")),
            Frame::Close => Some(json!("closed")),
        }
    }

    /// Returns all events not yet read, in short form: kind, execution type and, for an order, its client id.
    pub(crate) fn unread_events(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.next_message()).map(|frame| in_short(&frame)).collect()
    }
}

/// Returns the fields `e`, `x` and `c` of an event, such as `executionReport NEW a`; the whole message if it
/// has none of them.
fn in_short(frame: &Value) -> String {
    let event = if frame["event"].is_object() { &frame["event"] } else { frame };
    let parts = [event["e"].as_str(), event["x"].as_str(), event["c"].as_str()];
    let parts: Vec<&str> = parts.into_iter().flatten().collect();
    if parts.is_empty() { frame.to_string() } else { parts.join(" ") }
}

/// Signs a request with the HMAC key of the first account.
pub(crate) fn signed_call(method: &str, path: &str, query: &str, timestamp_ms: i64) -> Call {
    signed_call_of(&ACCOUNTS[0], method, path, query, timestamp_ms)
}

/// Signs a request with the HMAC key of an account.
pub(crate) fn signed_call_of(
    identity: &Identity,
    method: &str,
    path: &str,
    query: &str,
    timestamp_ms: i64,
) -> Call {
    let query = if query.is_empty() { String::new() } else { format!("{query}&") };
    let query = format!("{query}timestamp={timestamp_ms}");
    let query = format!("{query}&signature={}", signature_with(identity.secret, &query));
    Call::rest("local", method, path, &query, "", Some(identity.api_key))
}

pub(crate) fn signature(payload: &str) -> String {
    signature_with(SECRET, payload)
}

pub(crate) fn signature_with(secret: &str, payload: &str) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("any key will do");
    mac.update(payload.as_bytes());
    mac.finalize().into_bytes().iter().map(|byte| format!("{byte:02x}")).collect()
}
