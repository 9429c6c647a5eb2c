//! Conversions for trading controls: the desk configuration ([`configuration`]), switches and counters ([`records`]), circuit
//! breakers ([`breaker`]), blocks ([`block`]), mass cancels ([`mass_cancel`]), account ledgers ([`ledger`]), positions
//! ([`position`]), balances ([`balance`]), market prices ([`market`]), commands ([`action`]) and their answers ([`answer`]).

pub mod action;
pub mod answer;
pub mod balance;
pub mod block;
pub mod breaker;
pub mod configuration;
pub mod ledger;
pub mod market;
pub mod mass_cancel;
pub mod position;
mod protection;
pub mod records;
