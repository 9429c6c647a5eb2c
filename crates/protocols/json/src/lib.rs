//! The JSON of Tenure: the bodies of the HTTP API, which `tenure … -o json` prints too, and the desk file.
//! Each type converts from or to its gRPC message, and derives its part of the OpenAPI document.
//!
//! In reading order:
//! * leases and orders: [`lease`], [`election`], [`order`], [`order_request`], [`account`], [`overview`];
//! * the desk: [`desk`] (the file), [`config`], [`switch`], [`venue`], [`trading`];
//! * the cluster: [`diagnosis`](mod@crate::diagnosis), [`node`], [`status`], [`leadership`], [`member`],
//!   [`upgrade`], [`availability`], [`backup`], [`notification`], [`safeguard`];
//! * access: [`user`], [`token`], [`enforcement`], [`audit`];
//! * shared parts: [`request`], [`error`], `record` (conversions that copy fields), `convert` (single
//!   values), `strict` (values of the desk file), `words` (schemas of closed lists).
//!
//! Names of fields and of schemas are an interface. Doc comments of types and fields are the descriptions in
//! the OpenAPI document.
//!
//! Architecture invariant: this crate does no I/O and knows no HTTP server.

pub mod account;
pub mod adoption;
pub mod audit;
pub mod availability;
pub mod backup;
pub mod config;
mod convert;
pub mod desk;
pub mod diagnosis;
pub mod election;
pub mod enforcement;
pub mod error;
pub mod explanation;
pub mod journal;
pub mod leadership;
pub mod lease;
pub mod lease_state;
pub mod member;
pub mod node;
pub mod notification;
pub mod order;
pub mod order_request;
pub mod overview;
mod record;
pub mod request;
pub mod safeguard;
pub mod status;
mod strict;
pub mod suspension;
pub mod switch;
pub mod token;
pub mod trading;
pub mod upgrade;
pub mod user;
pub mod venue;
mod words;

pub use convert::rfc3339;
