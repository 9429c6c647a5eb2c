//! The commands that configure the desk, trade, stop trading, and compare the log with the exchanges.
//!
//! * the desk: [`desk`], [`desk_file`], [`desk_symbols`], [`venue`](mod@self::venue), [`venue_configure`];
//! * orders: [`order`];
//! * stop trading: [`suspension`], [`switch`], [`mass_cancel`], [`flatten`], [`break_glass`];
//! * accounts: [`position`], [`balance`], [`reconcile`], [`reconcile_run`], [`journal`], [`statement`];
//! * the digits of amounts in their tables: [`amounts`]; the rows of their exports: [`rows`].

mod amounts;
pub mod balance;
mod break_glass;
pub mod desk;
pub mod desk_file;
mod desk_symbols;
mod flatten;
pub mod journal;
mod mass_cancel;
pub mod order;
pub mod position;
pub mod reconcile;
mod reconcile_run;
mod rows;
pub mod statement;
pub mod suspension;
pub mod switch;
pub mod venue;
mod venue_configure;
