//! Conversions for trading controls: the desk configuration ([`configuration`]), switches and counters ([`records`]), circuit
//! breakers ([`breaker`]), closures ([`closure`]),
//! account ledgers ([`ledger`]), market prices ([`market`]), and the answers to commands ([`answer`]).

pub mod answer;
pub mod breaker;
pub mod closure;
pub mod configuration;
pub mod ledger;
pub mod market;
pub mod records;
