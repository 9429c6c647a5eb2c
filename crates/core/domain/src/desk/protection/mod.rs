//! Protection: keeps the cluster's own refusals from leaving a position without its stop or its exit.
//! `docs/protection.md` has the rules.
//!
//! The other parts report an [`Event`] to [`on`], which is the only way to change the records of protection.
//! Everything else that they can call is a question. Protection never changes an order.
//!
//! | question | module |
//! |---|---|
//! | Which stops cover a position, are needed, or are kept? | [`position_stops`] |
//! | May a bot cancel this stop? | [`stop_cancels`] |
//! | Which controls does this exit pass? | [`exits`], [`allowance`] |
//! | Has a position lost its stop? | [`lost_stops`](mod@lost_stops), from [`watches`] and [`incidents`] |
//! | Must a position have a stop? | [`stop_habits`] |
//! | Does the cluster owe a position a stop? | [`owed_stops`] |
//! | Does the leader find that it needs one? | [`survey`], [`safety_stops`] |
//! | May the cluster make a stop smaller? | [`oversold`] |
//! | Does a trailing stop trail yet? | [`activation`] |

mod activation;
mod allowance;
mod doubts;
mod events;
mod exits;
mod failed_exits;
mod fills;
mod incidents;
mod lost_stops;
mod oversold;
mod owed_stops;
mod position_stops;
mod safety_stops;
mod stop_cancels;
mod stop_habits;
mod survey;
mod watches;

pub use exits::passes_failed_breaker;
pub use lost_stops::LostStop;
pub use position_stops::{
    Cover, PositionStops, StopOwner, awaits_successor, gives_needed_cover, is_protective_stop,
    position_behind,
};
pub use safety_stops::{is_in_safety_list, is_safety_stop};
pub use stop_cancels::is_unguarded;
pub use survey::{Need, Survey, needs_on};

pub(crate) use activation::reaches_activation;
pub(crate) use events::{Event, on};
pub(crate) use exits::{can_be_made_reducing, check_with_waivers, reverses_without_stop, waivers};
pub(crate) use incidents::limit_against_exit;
pub(crate) use lost_stops::{lost_stop, lost_stops};
pub(crate) use owed_stops::{awaits_bot, owed_quantity, owed_stop, owing_positions, passed_spot_stop};
pub(crate) use position_stops::{
    Counted, current_holder, is_leaving, is_standing_stop, position_losing_stop,
};
pub(crate) use safety_stops::lone_safety_stops;
pub(crate) use stop_cancels::{reasons_against_size, reasons_to_keep_stop};
pub(crate) use watches::{covers_of_moved_stops, is_acknowledged_since_cancel};
