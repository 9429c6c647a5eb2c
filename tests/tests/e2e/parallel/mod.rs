//! Tests whose result does not depend on the other load of the machine, by subject.

mod clients;
pub(crate) mod cluster;
pub(crate) mod interfaces;
mod leases;
mod node;
pub(crate) mod redis;
pub(crate) mod security;
pub(crate) mod trading;
