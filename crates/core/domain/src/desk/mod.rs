//! The desk: the rules that join [`orders`](crate::orders) with the [`trading`](crate::trading) records.
//!
//! [`Desk`] owns both. A rule is a function of a [`DeskView`] if it only reads, and of a [`DeskMut`] if it
//! changes something. Each part exports its interface in its `mod.rs`, and calls only the parts below it:
//!
//! | part | responsibility |
//! |---|---|
//! | [`status`] | problems, advice and obstacles; only reads |
//! | [`apply`] | passes each command to its part |
//! | [`controls`] | sets the configuration, switches, modes, breakers and blocks |
//! | [`adoption`] | gives external orders to a strategy |
//! | [`requests`] | checks and authorises orders, cancels and replacements |
//! | [`books`] | takes reports, prices, balances, corrections and adjustments |
//! | [`order_store`] | stores each change of an order, and passes it on to the four parts below |
//! | [`journal`] | records each change of a balance or a position |
//! | [`kill_switch`] | plans mass cancels and flattens |
//! | [`protection`] | knows the stops of each position, and keeps its way out open |
//! | [`bots`] | follows the holders of the leases, and their state |
//! | [`view`] | facts about one order, position or lease |

pub mod adoption;
pub(crate) mod apply;
pub mod books;
pub mod bots;
mod context;
mod controls;
pub mod journal;
pub mod kill_switch;
mod order_store;
pub mod protection;
pub mod requests;
pub mod status;
mod storage;
mod view;

pub(crate) use context::{Context, DeskMut};
pub(crate) use storage::Desk;
pub(crate) use view::Cluster;
pub use view::DeskView;
