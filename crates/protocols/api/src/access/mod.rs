//! Permissions of the gRPC and HTTP APIs, and `tenure.v1.AccessService`, which changes users and their
//! rights.
//!
//! The crate `access` decides; this module finds out what a request is about. In reading order:
//! * `login`: logs in each gRPC request, and refuses those for which the role is too low;
//! * `guard`: [`Guarded`], a service whose requests are checked first; then one file for each service:
//!   `lease`, `order`, `config`, `account`, `cluster`;
//! * `service`: [`AccessControl`], the service for users.
//!
//! The checks wrap the services, for gRPC and for HTTP. An account is *foreign* if it is outside the caller's
//! permissions.

mod account;
mod cluster;
mod config;
mod guard;
mod lease;
pub(crate) mod login;
mod order;
mod request;
mod service;

pub(crate) use cluster::hide_accounts;
pub use guard::Guarded;
use login::status_of;
pub use service::AccessControl;
