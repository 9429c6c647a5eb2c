//! Notifications: the nodes send the start and the end of each incident to webhooks, without a quorum and
//! without the log.
//!
//! In reading order:
//! * what is sent: `topic` (problems that belong together), `tracker` (when an incident begins and ends),
//!   `report` (its facts);
//! * who sends it: `ledger` (what the nodes tell each other), `notifier` (the loops of a node), `courier`
//!   (one receiver);
//! * how: `target` (the secret URL), `message` (the formats), `request` (HTTP).
//!
//! [`limits`] has the delays. The node passes in the diagnosis, its peers, its disk and the connections.
//!
//! Architecture invariant: a message counts as delivered only after the receiver has accepted it. In doubt it
//! is sent twice.

mod courier;
mod ledger;
pub mod limits;
mod message;
mod notifier;
mod report;
mod request;
mod target;
#[cfg(test)]
mod tests;
mod topic;
mod tracker;

pub use courier::Health;
pub use ledger::Ledger;
pub use notifier::{Gossip, Host, Notifier, Receiver, Settings};
pub use target::{Kind, Target};
