//! The books: all that the exchange, a bot or an operator says about orders, positions, balances and prices.
//!
//! [`reports`] adds a report to its order, [`stray_reports`] drops those of the wrong bot, and [`resolve`]
//! lets an operator decide. [`prices`] values the positions. [`balances`] and [`futures`] record what the
//! leader has read about an account, [`verification`] what it has found in the exchange's lists, and
//! [`adjustments`] and [`assignment`] what an operator corrects. Nothing here authorises a request to an
//! exchange.

mod adjustments;
mod assignment;
mod balances;
mod futures;
mod prices;
mod reports;
mod resolve;
mod stray_reports;
mod verification;

pub use reports::{find_reported, is_idempotent, is_news, is_orphaned};
pub use stray_reports::orders_with_stray_reports;
pub use verification::lists_to_begin;

pub(crate) use adjustments::{acknowledge_lost_stop, adjust_position};
pub(crate) use balances::{accept_finding, record_balance};
pub(crate) use futures::record_futures;
pub(crate) use prices::{record_price, record_prices};
pub(crate) use reports::report_order;
pub(crate) use resolve::resolve_order;
pub(crate) use stray_reports::correct_closed_orders;
pub(crate) use verification::{apply_journal, begin_lists, drop_removed_lists};
