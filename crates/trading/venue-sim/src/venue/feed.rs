//! Public market streams: trades, best quotes and changes of the order book.
//!
//! Messages are collected here until the server takes them. Trades are sent at once, changed quotes after
//! each command, changes of the book once a second. An unknown stream sends nothing.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::{Frame, PRODUCTS, Venue};
use crate::api::{futures, wire};
use crate::engine::{Depth, Engine, Product, SilentStreams, Trade};

/// Interval between two messages of a depth stream, as at Binance by default.
const DEPTH_INTERVAL_MS: i64 = 1000;

/// The suffixes with which futures clients ask for faster depth streams. All have the same interval here.
const FUTURES_DEPTH_SPEEDS: &[&str] = &["", "@0ms", "@100ms", "@250ms", "@500ms"];

/// A connection that is subscribed to market streams.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    /// Whether messages are in an envelope with the name of their stream.
    pub(crate) is_combined: bool,
    pub(crate) streams: BTreeSet<String>,
    /// Whether the URL has the listen key in its query, as `?listenKey=KEY`.
    is_by_query: bool,
    /// The types of account events that the URL asks for; all by default.
    events: Option<BTreeSet<String>>,
}

impl Listener {
    /// Returns whether the connection gets an account event of this type.
    fn receives(&self, kind: &str, silent: SilentStreams) -> bool {
        let is_silent = match silent {
            SilentStreams::None => false,
            SilentStreams::Path => !self.is_by_query,
            SilentStreams::Query => self.is_by_query,
            SilentStreams::Both => true,
        };
        !is_silent && self.events.as_ref().is_none_or(|events| events.contains(kind))
    }
}

/// All subscribers of one product, with the state that was last sent.
#[derive(Clone, Debug)]
pub(crate) struct Feed {
    product: Product,
    listeners: BTreeMap<u64, Listener>,
    frames: Vec<(u64, Frame)>,
    /// Best bid and ask with their quantities, by symbol.
    quotes: BTreeMap<String, [(Decimal, Decimal); 2]>,
    /// The last sent update id, by symbol.
    update_ids: BTreeMap<String, u64>,
    depths_next_ms: i64,
}

/// Changed levels of the order book, for one message.
#[derive(Debug)]
pub(crate) struct DepthChange<'a> {
    pub(crate) symbol: &'a str,
    /// The last update id that was sent before.
    pub(crate) before: u64,
    pub(crate) changes: &'a Depth,
}

impl Feed {
    pub(crate) fn new(product: Product) -> Feed {
        Feed {
            product,
            listeners: BTreeMap::new(),
            frames: Vec::new(),
            quotes: BTreeMap::new(),
            update_ids: BTreeMap::new(),
            depths_next_ms: 0,
        }
    }

    /// Sends a trade to the trade streams of its symbol.
    pub(crate) fn send_trade(&mut self, trade: &Trade, now_ms: i64) {
        if self.listeners.is_empty() {
            return;
        }
        let symbol = trade.symbol.to_lowercase();
        match self.product {
            Product::Spot => self.send(&format!("{symbol}@trade"), &wire::trade_message(trade, now_ms)),
            Product::Futures => {
                self.send(&format!("{symbol}@trade"), &futures::trade_message(trade, now_ms));
                self.send(&format!("{symbol}@aggTrade"), &futures::aggregate_message(trade, now_ms));
            }
        }
    }

    /// Sends the best bid and ask of each symbol on which they have changed since its last message.
    pub(crate) fn send_quotes(&mut self, engine: &Engine, now_ms: i64) {
        if self.listeners.is_empty() {
            return;
        }
        for (symbol, _) in engine.symbols() {
            let depth = engine.depth(&symbol.name, 1).unwrap_or_default();
            let best = [depth.best_bid(), depth.best_ask()];
            if self.quotes.insert(symbol.name.clone(), best) == Some(best) {
                continue;
            }

            let message = match self.product {
                Product::Spot => wire::quote_message(&symbol.name, &depth),
                Product::Futures => futures::quote_message(&symbol.name, &depth, now_ms),
            };
            self.send(&format!("{}@bookTicker", symbol.name.to_lowercase()), &message);
            if self.product == Product::Futures {
                self.send("!bookTicker", &message);
            }
        }
    }

    /// Sends the changed levels of each book, once per interval.
    pub(crate) fn send_depths(&mut self, now_ms: i64, engine: &mut Engine) {
        if now_ms < self.depths_next_ms {
            return;
        }
        self.depths_next_ms = now_ms + DEPTH_INTERVAL_MS;

        let symbols: Vec<String> = engine.symbols().map(|(symbol, _)| symbol.name.clone()).collect();
        for symbol in symbols {
            let changes = engine.take_depth_changes(&symbol).unwrap_or_default();
            let before = self.update_ids.insert(symbol.clone(), changes.update_id).unwrap_or(0);
            if self.listeners.is_empty() || (changes.bids.is_empty() && changes.asks.is_empty()) {
                continue;
            }

            let change = DepthChange { symbol: &symbol, before, changes: &changes };
            let message = match self.product {
                Product::Spot => wire::depth_message(&change, now_ms),
                Product::Futures => futures::depth_message(&change, now_ms),
            };
            let speeds = if self.product == Product::Futures { FUTURES_DEPTH_SPEEDS } else { &[""] };
            for speed in speeds {
                self.send(&format!("{}@depth{speed}", symbol.to_lowercase()), &message);
            }
        }
    }

    /// Returns the streams that have a subscriber.
    pub(crate) fn subscribed(&self) -> BTreeSet<String> {
        self.listeners.values().flat_map(|listener| &listener.streams).cloned().collect()
    }

    /// Sends a message to all subscribers of a stream.
    pub(crate) fn send(&mut self, stream: &str, message: &Value) {
        self.send_if(stream, message, |_| true);
    }

    /// Sends an event to the subscribers of a listen key that want its type, unless their stream is silent.
    pub(crate) fn send_account_event(&mut self, listen_key: &str, event: &Value, silent: SilentStreams) {
        let kind = event["e"].as_str().unwrap_or_default();
        self.send_if(listen_key, event, |listener| listener.receives(kind, silent));
    }

    fn send_if(&mut self, stream: &str, message: &Value, receives: impl Fn(&Listener) -> bool) {
        let listening = self
            .listeners
            .iter()
            .filter(|(_, listener)| listener.streams.contains(stream) && receives(listener));
        self.frames.extend(listening.map(|(id, listener)| {
            let text = if listener.is_combined {
                json!({"stream": stream, "data": message}).to_string()
            } else {
                message.to_string()
            };
            (*id, Frame::Text(text))
        }));
    }

    /// Sends `serverShutdown` to every connection, whatever its streams are.
    pub(crate) fn announce_shutdown(&mut self, now_ms: i64) {
        let message = json!({"e": "serverShutdown", "E": now_ms});
        let combined = json!({"stream": "!serverShutdown", "data": message});
        self.frames.extend(self.listeners.iter().map(|(id, listener)| {
            let message = if listener.is_combined { &combined } else { &message };
            (*id, Frame::Text(message.to_string()))
        }));
    }

    /// Closes all connections that are subscribed to a stream.
    pub(crate) fn close(&mut self, stream: &str) {
        let listens = |listener: &Listener| listener.streams.contains(stream);
        let closed: Vec<u64> =
            self.listeners.iter().filter(|(_, listener)| listens(listener)).map(|(id, _)| *id).collect();
        self.listeners.retain(|_, listener| !listens(listener));
        self.frames.extend(closed.into_iter().map(|id| (id, Frame::Close)));
    }

    pub(crate) fn close_all(&mut self) {
        let ids = std::mem::take(&mut self.listeners).into_keys();
        self.frames.extend(ids.map(|id| (id, Frame::Close)));
    }

    /// Removes a connection that has closed.
    pub(crate) fn leave(&mut self, id: u64) {
        self.listeners.remove(&id);
    }

    pub(crate) fn take_frames(&mut self) -> Vec<(u64, Frame)> {
        std::mem::take(&mut self.frames)
    }
}

impl Venue {
    /// Opens a connection to the market streams and returns its id. `streams` are names such as
    /// `btcusdt@trade`, and for futures also listen keys. An unknown stream sends nothing, as at Binance.
    pub fn listen(&mut self, now_ms: i64, product: Product, is_combined: bool, streams: &[&str]) -> u64 {
        let streams = streams.iter().map(|stream| (*stream).to_owned()).collect();
        self.add_listener(
            now_ms,
            product,
            Listener { is_combined, streams, is_by_query: false, events: None },
        )
    }

    /// Opens a connection to a futures user data stream as `?listenKey=KEY&events=A/B` does, and returns its
    /// id. `events` has the wanted values of `e`, separated by slashes. An unknown one selects nothing.
    pub fn listen_by_query(
        &mut self,
        now_ms: i64,
        is_combined: bool,
        listen_key: &str,
        events: Option<&str>,
    ) -> u64 {
        let streams = [listen_key.to_owned()].into();
        let events = events.map(|events| events.split('/').map(str::to_owned).collect());
        self.add_listener(
            now_ms,
            Product::Futures,
            Listener { is_combined, streams, is_by_query: true, events },
        )
    }

    fn add_listener(&mut self, now_ms: i64, product: Product, listener: Listener) -> u64 {
        self.advance(now_ms);
        let id = self.new_connection();
        self.segment_mut(product).feed.listeners.insert(id, listener);
        id
    }

    /// Handles a request of a subscriber, such as `SUBSCRIBE`, and returns the answer; null if the connection
    /// `id` has closed.
    pub fn instruct(&mut self, id: u64, text: &str) -> Value {
        let Ok(request) = serde_json::from_str::<Value>(text) else {
            return json!({"code": 3, "msg": "Invalid JSON: expected value at line 1 column 1"});
        };
        let request_id = request["id"].clone();

        let has_connection = |product: &Product| self.segment(*product).feed.listeners.contains_key(&id);
        let Some(product) = PRODUCTS.into_iter().find(has_connection) else { return Value::Null };
        let Some(listener) = self.segment_mut(product).feed.listeners.get_mut(&id) else {
            return Value::Null;
        };

        let names = request["params"].as_array().into_iter().flatten();
        let names = names.filter_map(Value::as_str).map(str::to_owned);
        let result = match request["method"].as_str() {
            Some("SUBSCRIBE") => {
                listener.streams.extend(names);
                Value::Null
            }
            Some("UNSUBSCRIBE") => {
                for name in names {
                    listener.streams.remove(&name);
                }
                Value::Null
            }
            Some("LIST_SUBSCRIPTIONS") => json!(listener.streams),
            // The only property is `combined`, so its name in the first parameter is not read.
            Some("SET_PROPERTY") => match request["params"][1].as_bool() {
                Some(is_combined) => {
                    listener.is_combined = is_combined;
                    Value::Null
                }
                None => return json!({"code": 1, "msg": "Invalid value type: expected Boolean"}),
            },
            Some("GET_PROPERTY") => json!(listener.is_combined),
            _ => {
                return json!({"code": 2, "msg": "Invalid request: unknown variant, expected one of `SUBSCRIBE`, `UNSUBSCRIBE`, `LIST_SUBSCRIPTIONS`, `SET_PROPERTY`, `GET_PROPERTY`", "id": request_id});
            }
        };
        json!({"result": result, "id": request_id})
    }
}
