//! HTTP API: health checks, metrics and the gRPC services as JSON, for load balancers, Prometheus, curl and
//! bots without stubs.
//!
//! The services are passed in behind the traits of `wire`, and all decisions are made there. This crate
//! converts JSON to their requests, and their answers to JSON with an HTTP status. The JSON types are in the
//! crate `tenure-json`.
//!
//! In reading order:
//! * [`limits`]: all limits with their reasons;
//! * `server`: connections; `router`: the table of routes; `routes`: logins, permissions and deadlines;
//!   `services`;
//! * `health` (`/livez`, `/readyz`), `leadership` (`/leader`, `/active`), `status`, `upgrade`, `lease`,
//!   `order`, `config`, `switch`, `account`;
//! * `cluster`: members, leaders, the view of a node and the diagnosis; `audit`, `venue`, `backup`;
//! * `user`, `token` and `enforcement`: users, their rights and their access tokens;
//! * `pages`: the console, whose scripts are in `console/`, and the status page;
//! * `input`, `reply`, `events` and `refusal`: extractors, responses, event streams and error responses;
//! * `openapi`: the document that is derived from the routes and their types;
//! * `metrics`: counters of this crate.
//!
//! Architecture invariant: an answer says "leader" or "active" only after a quorum round for that very
//! request, and `/livez` never makes one. There are no cookies and no CORS headers, so no web page of another
//! origin can read an answer or post JSON.

mod account;
mod audit;
mod backup;
mod browser;
mod cluster;
mod config;
mod election;
mod enforcement;
mod events;
mod health;
mod input;
mod journal;
mod leadership;
mod lease;
mod lease_state;
pub mod limits;
mod memory;
mod metrics;
mod openapi;
mod order;
mod pages;
mod refusal;
mod reply;
mod router;
mod routes;
mod server;
mod services;
mod status;
mod switch;
mod token;
mod upgrade;
mod user;
mod venue;

pub use metrics::{Metrics, StatusClass};
pub use refusal::status_of;
pub use server::{Options, serve};
pub use services::Services;
