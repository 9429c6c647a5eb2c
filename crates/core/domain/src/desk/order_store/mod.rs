//! The only place where an order enters the memory, changes or leaves it.
//!
//! [`changes`] stores an order, and brings every record that depends on it up to date. [`room`] refuses an
//! order that could not be kept, and [`archive`] moves settled ones to the history.

mod archive;
mod changes;
mod room;

pub(crate) use archive::advance;
pub(crate) use changes::{follow_position, put_order, put_order_with, take_back_cancels};
pub(crate) use room::{has_room_for_external, refuse_lost_keys, with_room};
