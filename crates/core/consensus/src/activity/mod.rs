//! Log lines, counters and traces of commands and orders.
//!
//! A node reports the activity only of entries that its process has proposed. So one node writes each line,
//! and a restart or a snapshot repeats none. An entry in flight when its leader is killed gets no line: the
//! order log is the record, not these lines.

mod counters;
mod lines;
mod refusals;
mod traces;

use domain::Activity;
use domain::orders::Status;
use observe::Trace;

pub use counters::{AccountCounts, ActivityCounts};
pub use refusals::{RefusalSeries, Refusals};
pub(crate) use traces::Traces;

use crate::shared::Shared;

/// Writes and counts the activity of one command. `request` is the trace of that command.
pub(crate) fn report(shared: &Shared, request: Option<Trace>, activities: &[Activity]) {
    let traces = &shared.traces;
    for activity in activities {
        let trace = match activity {
            // A client's request leads to these statuses. All later changes of the order belong to the trace
            // of its last request.
            Activity::Order {
                order,
                status: Status::Intent | Status::Submitting | Status::PendingCancel,
                ..
            } => {
                if let Some(trace) = request {
                    traces.follow_order(order.id, trace);
                }
                traces.of_order(order.id)
            }
            Activity::Order { order, .. } => traces.of_order(order.id),
            Activity::Position { order, .. } => traces.of_order(*order),
            // Time causes an expiry, not the command during which it is noticed.
            Activity::LeaseExpired(_) => None,
            _ => request,
        };

        lines::write(activity, trace);
        shared.metrics.activity.lock().count(activity, &shared.state.read().trading().configuration);

        let now = shared.state.read().now();
        shared.metrics.refusals.lock().note(activity, now);
    }
}
