//! Network between the nodes of one group: the client side, which openraft and the forwarding of commands
//! use, and the server side.
//!
//! The sender uses `channels` (connections), `client` (openraft's messages), `pacing` and `gossip`. The
//! receiver uses `incoming`, `server`, `route_check`, `appends`, `snapshot` and `refusals`. `convert` maps
//! openraft's messages to our wire format.

mod appends;
pub(crate) mod channels;
mod client;
mod convert;
pub(crate) mod gossip;
pub(crate) mod incoming;
mod pacing;
mod refusals;
mod route_check;
mod server;
mod snapshot;

pub(crate) use channels::{Channels, ConnectionPurpose};
pub(crate) use client::Network;
pub(crate) use refusals::Refusals;
pub(crate) use server::Peer;
