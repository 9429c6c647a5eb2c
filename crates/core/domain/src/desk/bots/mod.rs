//! The bots behind the leases: whether a strategy has one, and whether it knows all of its orders.
//!
//! [`commands`] applies their writes of state and the hand-overs, [`liveness`] times their absence, and
//! [`saved_state`] keeps their state in step with their orders. [`views`] reads what they believe about their
//! positions. Nothing here changes an order.

mod commands;
mod liveness;
mod saved_state;
mod views;

pub use commands::is_handing_over;
pub use liveness::{has_lost_lease, has_position_under, is_bot_missing, is_in_crash_loop, needs_bot};
pub use saved_state::{unclaimed_orders, unclaimed_under};
pub use views::{Belief, BotView};

pub(crate) use commands::{ask_for_hand_over, disown_order, note_held_back, state_growth, write_state};
pub(crate) use liveness::{follow_grants, update_lease_timers};
pub(crate) use saved_state::{
    acknowledge_order, follow_unsaved, is_unclaimed, note_unsaved, with_saved_state,
};
