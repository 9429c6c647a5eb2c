//! The adapter for Binance Spot: requests over REST, events over the WebSocket API.
//!
//! A client order id is no idempotency key at Binance: it is free again as soon as the first order is closed. So the adapter
//! sends a new order once and learns its outcome by queries.
//!
//! Read in this order: [`transport`] (connections, clock and rate limits, shared by all accounts of a node), [`account`] (the
//! adapter), [`placement`] (parameters of new orders), [`list`] (order lists),
//! [`queries`] (balances, orders and trades), [`resolution`] (one unknown order), [`symbols`] (their rules),
//! [`absence`] (the proof that an order was never placed), [`events`] (order events), [`refusal`] (classification of
//! errors), [`price`] (market prices), [`message`] and [`row`] (the JSON), [`signature`] (API keys), [`weight`] (request weight),
//! [`order_count`] (an account's limit of orders), [`wallet`] (histories of transfers), [`relay`] (reads for bots),
//! [`market`] (the book, for drills).

mod absence;
mod account;
mod events;
mod list;
mod market;
mod message;
mod order_count;
mod placement;
mod price;
mod queries;
mod refusal;
mod relay;
mod replacement;
mod resolution;
mod row;
mod signature;
mod symbols;
mod transport;
mod wallet;
mod weight;

pub use account::Account;
pub use market::Market;
pub use signature::{ApiKey, InvalidKey, KeySlot};
pub use transport::Transport;
