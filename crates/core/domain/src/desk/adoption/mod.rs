//! Gives external orders to a strategy, which then acts on them as on its own.
//!
//! [`plan`] prepares an adoption for the operator, [`checks`] refuses one that would do harm, and
//! [`transfer`] applies it.

mod checks;
mod plan;
mod transfer;

pub use checks::{AdoptionObstacle, obstacle_to_adoption};
pub use plan::{
    AdoptionWarning, LeftOut, add_filled_orders, adoption_warnings, complete_lists, select_for_adoption,
};

pub(crate) use transfer::{adopt_orders, move_orders_to_owners};
