//! Tests of the checkers: correct histories must pass, wrong ones must be reported by the right rule. Random
//! histories come from a model server that keeps the rules or breaks one.

mod build;
mod defaults;
mod desk;
mod futures;
mod orders;
mod protection;
mod random;
mod right;
mod sending;
mod server;
mod table;
mod wrong;
