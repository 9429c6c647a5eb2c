//! The traces of pending commands and of recent orders. They are kept beside the log, in the memory of this
//! node, and a failover loses them.
//!
//! The entry node notes the trace of each command under its id. The trace travels with the command, and the
//! leader notes it in the same way. So the router and the sequencer's queue know nothing of traces.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::orders::OrderId;
use domain::{Command, RequestId};
use observe::{Span, SpanKind, Trace};
use parking_lot::Mutex;

use crate::limits::TRACED_ORDERS_MAX;

type Pending = Arc<Mutex<BTreeMap<RequestId, Trace>>>;

#[derive(Default)]
pub(crate) struct Traces {
    commands: Pending,
    orders: Mutex<BTreeMap<OrderId, Trace>>,
}

/// Keeps the trace of a command until it is dropped.
pub(crate) struct TracedCommand(Pending, RequestId);

impl Traces {
    /// Keeps the trace of a command under its id, until the returned guard is dropped. Returns `None` if
    /// there is no trace, or the command has no id.
    pub(crate) fn follow(&self, command: &Command, trace: Option<Trace>) -> Option<TracedCommand> {
        let trace = trace?;
        // `once` holds the id by which the command is deduplicated.
        let id = command.once?.id;
        self.commands.lock().insert(id, trace);
        Some(TracedCommand(self.commands.clone(), id))
    }

    pub(crate) fn of(&self, command: &Command) -> Option<Trace> {
        self.commands.lock().get(&command.once?.id).copied()
    }

    /// Starts a span in the trace of each of these commands.
    pub(crate) fn spans(&self, commands: &[Command], name: &str) -> Vec<Span> {
        let mut traces: Vec<Trace> = commands.iter().filter_map(|command| self.of(command)).collect();

        // The commands of one request follow each other, and get one span together.
        traces.dedup();
        traces.into_iter().map(|trace| Span::child(Some(trace), name, SpanKind::Internal)).collect()
    }

    /// Remembers the trace of an order. Beyond the limit, the oldest order loses its trace.
    pub(super) fn follow_order(&self, order: OrderId, trace: Trace) {
        let mut orders = self.orders.lock();
        orders.insert(order, trace);
        if orders.len() > TRACED_ORDERS_MAX {
            orders.pop_first();
        }
    }

    pub(crate) fn of_order(&self, order: OrderId) -> Option<Trace> {
        self.orders.lock().get(&order).copied()
    }
}

impl Drop for TracedCommand {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use domain::Serial;

    use super::*;

    #[test]
    fn oldest_order_loses_its_trace() {
        let trace = Trace::parse("00-5c1e7d0a9b2f4e6c8d3a1b0f7e9c2d4a-1f2e3d4c5b6a7988-01");
        let traces = Traces::default();
        let order = |id| OrderId(Serial(id));
        (0..=TRACED_ORDERS_MAX as u64).for_each(|id| traces.follow_order(order(id), trace.unwrap()));
        assert_eq!([0, 1].map(|id| traces.of_order(order(id))), [None, trace]);
    }
}
