//! Keeps the [`Reliability`](crate::Reliability) records: it compares the log's time, the desk and the leases
//! with them, and records what has begun or ended.
//!
//! [`Monitor`] reads the records, and [`Recorder`] changes them: [`outages`] of the log, [`halts`] of
//! trading, the [`bot_gaps`] of strategies, and the [`safeguards`] of the cluster. [`lost_records`] finds the
//! times that they do not cover. It only reads the desk, so a record can never change the answer to an order.

mod bot_gaps;
mod halts;
mod lost_records;
mod monitor;
mod outages;
mod safeguards;

pub use monitor::Monitor;
pub(crate) use monitor::Recorder;
