//! Conversions of the command that submits an OCO list.
//!
//! An OCO list has two orders of which one cancels the other: the *stop* limits the loss, and the *target*
//! takes the profit.

use domain::orders::command::SubmitOco;
use domain::orders::oco::Target;

use crate::log;
use crate::stored::stored;

stored! {
    SubmitOco as log::SubmitOco { stop, target, name }
    Target as log::OcoTarget {
        key, order_type, time_in_force, price, stop_price, trailing_delta_bps, venue_strategy_id,
        venue_strategy_type
    }
}
