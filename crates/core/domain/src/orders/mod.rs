//! Orders: their intents, their authorisation, the reports about them, and the status that follows.
//!
//! * Requests: [`id`] names an order, [`intent`] is the order as a bot requested it, [`command`] carries it
//!   through the log, [`options`] has its rare fields, [`oco`] joins two orders to a list, [`reason`] has the
//!   reasons for rejecting it, [`transition`] lists the requests that each status allows, [`amendment`]
//!   changes the size of a resting order.
//! * Reports: [`report`] is one fact from a venue or a bot, [`fill`] one trade, [`fills`] all trades of an
//!   order, [`evidence`] the sum of all reports, [`hints`] that of untrusted bots.
//! * Orders: [`order`] is the record, [`status`] derives its status from the evidence, [`explanation`] puts
//!   that into words, [`contradiction`] finds reports that cannot all be true, [`resolution`] is an
//!   operator's decision about the order, [`booking`] its share in limits, [`external`] the origin of one
//!   that was not submitted here. [`StopKind`] classifies it as a stop.
//! * Storage: [`table`] holds the orders in memory, [`by_account`] indexes them, [`tombstone`] keeps the keys
//!   of archived ones, [`archived`] and [`archived_external`] their ids, [`filter`] selects orders for a
//!   list.
//!
//! Requests may be rejected. A report about a known order must never be rejected because it comes late.

mod amend_outcome;
pub mod amendment;
pub mod archived;
pub mod archived_external;
mod authorization;
pub mod booking;
pub mod by_account;
pub mod cancel_map;
pub mod command;
pub mod contradiction;
pub mod evidence;
pub mod explanation;
pub mod external;
pub mod fill;
mod fill_map;
mod fill_tree;
pub mod fills;
pub mod filter;
mod forced_cause;
pub mod hints;
pub mod id;
pub mod identity;
pub mod intent;
mod join;
mod name_index;
pub mod oco;
pub mod options;
pub mod order;
mod order_digest;
mod quantities;
pub mod reason;
mod reason_digest;
mod reason_message;
pub mod report;
pub mod resolution;
pub mod status;
mod stop_kind;
pub mod table;
mod terms;
mod text;
pub mod tombstone;
pub mod transition;
pub mod unknown_causes;
pub mod venue_ids;

pub use contradiction::Contradiction;
pub use evidence::Evidence;
pub use fill::{Fill, FillKey};
pub use filter::Filter;
pub use id::{ClientOrderId, OrderId, Tag};
pub use intent::{Intent, OrderType, PositionSide, Side, TimeInForce};
pub use order::{Authorization, Order, TermAndTime};
pub use reason::Reason;
pub use report::{Fact, Report};
pub use status::{Flags, Status};
pub use stop_kind::StopKind;
pub use transition::OrderRequest;
