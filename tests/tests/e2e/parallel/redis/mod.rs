//! The Redis and Sentinel ports, with unmodified clients and lock libraries.

mod bad_input;
mod clients;
mod declared_election;
pub(crate) mod differential;
mod doctor;
mod election;
mod large_answers;
mod leaving;
pub(crate) mod libraries;
mod messages;
mod refused_writes;
mod scripts;
mod sentinel;
mod snippets;
mod three_masters;
mod transactions;
