//! The adapters for Binance: [`spot`] and [`usdm`] (USD-M futures), and the code that they share.
//!
//! A client order id is no idempotency key at Binance: it is free again as soon as the first order is closed.
//! So an adapter sends a new order once and learns its outcome by queries.
//!
//! The two markets sign, count and page alike. They must never share paths, messages or a table of errors:
//! the same code can have different meanings.
//!
//! Read in this order: [`api`] (the differences of the markets), [`venue`] (one exchange without an account),
//! [`transport`] (connections, clock and rate limits, shared by all accounts of a node), [`session`] (the
//! signed requests of one account), [`signature`] (signing), [`refusal`] (answers that are errors),
//! [`absence`] and [`search`] (the proof that an order was never placed), [`socket`] (connections for
//! events), [`message`] and [`row`] (the JSON), [`symbols`] (their filters), [`weight`] (request weight),
//! [`order_count`] (an account's limit of orders), [`relay`] (reads for bots), [`quotes`] (prices for
//! drills), [`hosts`] (the addresses of each network).

mod absence;
mod api;
pub(crate) mod hosts;
mod message;
mod number;
mod order_count;
mod quotes;
mod refusal;
mod relay;
mod row;
mod search;
mod session;
mod shared_lists;
mod signature;
mod socket;
mod spot;
mod symbols;
mod transport;
mod usdm;
mod venue;
mod weight;

pub(crate) use spot::Spot;
pub(crate) use usdm::Usdm;
pub(crate) use venue::open;
