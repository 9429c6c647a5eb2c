//! TLS, users and their rights, and secrets.

pub(crate) mod access;
pub(crate) mod access_redis;
mod contexts;
mod first_admins;
mod installations;
pub(crate) mod released_setup;
mod safeguards;
mod scopes;
mod secrets;
mod setup;
mod setup_bot;
mod tls;
