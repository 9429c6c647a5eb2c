//! Desk with one futures account, in one-way or hedge mode. Each seed runs it after the Spot desk, with
//! random numbers of its own.
//!
//! It has the parts of the Spot desk: [`step`], [`actors`], [`model`], [`cluster`], [`run`], [`probes`] and
//! [`script`]. Its model follows `docs/futures.md`.

mod actors;
mod cluster;
mod model;
mod probes;
mod run;
mod script;
mod step;

pub(crate) use run::Run;
