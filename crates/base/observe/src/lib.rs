//! Instruments that the crates of a node share: a [`Histogram`] of durations, counters of [`Requests`], and
//! the [`Span`]s of a [`Trace`].
//!
//! The crates only record. `node` exports: it reads the numbers at each scrape, and installs the tracer.
//! Without a tracer no span is made, and a client's trace is still passed on, so that log lines have its id.

mod histogram;
mod requests;
mod trace;

pub use histogram::{Distribution, Histogram};
pub use requests::{Outcome, Requests};
pub use trace::{Span, SpanKind, Trace, install_tracer};
