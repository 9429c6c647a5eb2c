//! The commands that configure the desk, trade, stop trading, and compare the log with the exchanges.
//!
//! * the desk: [`desk`], [`desk_file`], [`desk_symbols`], [`venue`](mod@self::venue), [`venue_configure`];
//! * orders: [`order`];
//! * stop trading: [`switch`], [`mass_cancel`], [`flatten`], [`break_glass`];
//! * accounts: [`position`], [`balance`], [`reconcile`];
//! * the digits of amounts in their tables: [`amounts`].

mod amounts;
pub mod balance;
mod break_glass;
pub mod desk;
pub mod desk_file;
mod desk_symbols;
mod flatten;
mod mass_cancel;
pub mod order;
pub mod position;
pub mod reconcile;
pub mod switch;
pub mod venue;
mod venue_configure;
