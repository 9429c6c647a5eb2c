//! One budget for the memory that clients make a node hold: requests, replies, watches and subscriptions.
//!
//! Each client has limits of its own, but a thousand clients within their limits could still end a node. So
//! the servers for Redis, gRPC and HTTP count that memory in one [`Budget`]. Each connection has a [`Share`]
//! of it, and each buffer a [`Held`] amount, which returns to the budget when it is dropped.
//!
//! | memory in use | effect |
//! |---|---|
//! | up to three quarters | none |
//! | beyond that | a large request or reply is refused with [`Full`], unless it is [vital](Priority::Vital) |
//! | beyond the budget | the connections that hold the most are evicted: their servers close them |
//!
//! Small and vital requests are never refused, so a flood costs no client its lease. Eviction bounds them
//! too. Nor does a vital request wait behind ordinary ones for its thread: see [`Priority::schedule`].

mod budget;
pub mod limits;
mod share;
#[cfg(test)]
mod tests;
mod time_slice;

pub use budget::{Budget, Full, Usage};
pub use share::{Held, Priority, Share, with_guard};
