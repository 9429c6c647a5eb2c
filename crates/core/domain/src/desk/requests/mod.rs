//! Requests to the exchange: each is checked, and then authorised or refused.
//!
//! Bots ask to [`submit`], [`cancel`], [`replace`] and [`amend`]. A flatten asks to [`close`] a position, and
//! to [`lift`] its stops. The leader asks for the [`stand_in`] stops that the cluster owes, and renews each
//! [`safety_stop`]. All new orders end in [`authorization`], and [`sending`] checks them once more before
//! their first byte leaves. [`failures`] counts the valid orders that fail.
//!
//! A refused request leaves the orders as they are.

mod amend;
mod authorization;
mod cancel;
mod close;
mod cut;
mod failures;
mod lift;
mod replace;
mod resize;
mod safety_stop;
mod sending;
mod stand_in;
mod submit;

pub use cancel::{CancelRepetition, cancel_repetition};
pub use lift::leaves_room_for_successor;
pub use sending::{reasons_against_amending, reasons_against_margin, reasons_against_sending};
pub use stand_in::{StandInStep, due_stand_in_steps, may_need_stand_in_steps};
pub use submit::reasons_against;

pub(crate) use amend::amend_order;
pub(crate) use cancel::{cancel_order, spare_stops};
pub(crate) use close::close_position;
pub(crate) use failures::{attempt_of, awaits_result, count_attempt, count_rejection, end_past_streaks};
pub(crate) use lift::{end_lifts, step_stop};
pub(crate) use replace::replace_order;
pub(crate) use stand_in::{away_from_market, step_stand_in};
pub(crate) use submit::{deny_expired_holds, submit_oco, submit_order};
