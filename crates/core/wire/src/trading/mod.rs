//! Conversions for trading controls: the desk configuration ([`configuration`]), switches and counters
//! ([`records`]), circuit breakers ([`breaker`]), blocks ([`block`]), mass cancels ([`mass_cancel`]), account
//! ledgers ([`ledger`]), positions ([`position`]), balances ([`balance`]), market prices ([`market`]), the
//! books of futures accounts ([`futures`]), the closing of positions ([`flatten`]), the [`journal`], commands
//! ([`action`]) and their answers ([`answer`]).

pub mod action;
pub mod answer;
mod archived;
pub mod balance;
pub mod block;
mod bots;
pub mod breaker;
pub mod configuration;
pub mod delayed_switch;
pub mod failures;
pub mod flatten;
pub mod futures;
mod futures_settings;
pub(crate) mod gaps;
mod incidents;
pub mod journal;
pub mod ledger;
pub mod market;
pub mod mass_cancel;
pub mod position;
pub(crate) mod protection;
pub mod records;
pub mod suspension;
