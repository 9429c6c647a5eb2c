//! The adapter for Binance Spot: requests over REST, events over the WebSocket API.
//!
//! Read in this order: [`api`], [`account`] (the adapter), [`placement`] (parameters of new orders),
//! [`replacement`] (cancel-replace), [`list`] (order lists), [`queries`] (balances, orders and trades),
//! [`resolution`] (one unknown order), [`events`] (order events), [`errors`] (their classification),
//! [`message`] (the JSON), [`symbols`], [`price`] and [`quotes`] (public data), [`weight`] (request weight),
//! [`wallet`] (histories of transfers), [`relay`] (reads for bots).

mod account;
mod api;
mod errors;
mod events;
mod key_permissions;
mod list;
mod message;
mod placement;
mod price;
mod queries;
mod quotes;
mod relay;
mod replacement;
mod resolution;
mod symbols;
mod wallet;
mod weight;

pub(crate) use api::Spot;
