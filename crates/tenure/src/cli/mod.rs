//! The command line: its definition ([`args`]), the operator's commands ([`command`]), a local cluster ([`dev`]), programs under a
//! lease ([`exec`]), the check of a Redis server ([`doctor`]) and the simulated exchange ([`venue_sim`]).

pub mod args;
pub mod command;
pub mod dev;
pub mod doctor;
#[cfg(test)]
mod documented;
pub mod exec;
pub mod output;
#[cfg(test)]
mod reference;
pub mod transport;
pub mod venue_sim;
