//! The work of an engaged kill switch: the orders that it must cancel, and the positions that it must close.
//!
//! [`mass_cancel`] lists the orders, and [`kept_stops`] the stops that stay. [`flatten`] follows the closing
//! of positions, with the [`sale`] of a Spot position, the [`lifted_stops`] that make room for it, and the
//! [`residuals`] that it leaves. [`scope`] says what a switch covers. [`entries`] finds the orders that
//! `tenure stop` cancels without a kill switch.
//!
//! This part keeps the plan and its progress. It changes no order: the leader reads the plan, and requests
//! each cancel and each closing order.

mod entries;
mod flatten;
mod kept_stops;
mod lifted_stops;
mod mass_cancel;
mod residuals;
mod sale;
mod scope;

pub use entries::{entries_in, is_suspended_entry, suspended_entries};
pub use flatten::{
    delays_closing, flatten_rounds, flattens_of, obstacles_to_closing, reasons_against_closing,
};
pub use kept_stops::{is_abandoned, protective_stops_in};
pub use lifted_stops::{
    lifted_stops_of, reasons_against_reinstating, stop_that_sold_first, stops_giving_way,
};
pub use residuals::{open_residuals, retry_room};
pub use sale::{FlattenSale, flatten_sale, forecast_sale, sale_limit};
pub use scope::{direct_orders_in, may_lack_orders, position_to_flatten, positions_to_flatten};

pub(crate) use flatten::{
    check_reduces, count_closing_order, drop_unconfigured_flattens, end_flatten,
    reasons_against_closing_order,
};
pub(crate) use kept_stops::{follow_recovery, judge_kept_stops};
pub(crate) use lifted_stops::{
    follow_lifted_stops, forget_lifted_stop, may_be_of_cluster, note_adopted_stops, note_kept_stop,
    note_lifted,
};
pub(crate) use mass_cancel::{
    advance_mass_cancel, begin_mass_cancel, leave_mass_cancels, note_in_mass_cancels,
    note_keeping_mass_cancels,
};
pub(crate) use sale::unlocked;
pub(crate) use scope::is_known_subject;
