//! Queries single orders that no list has resolved, until the exchange shows them or their absence is proven.
//!
//! These are the unresolved and the unlisted orders, and those with an amendment in doubt.
//!
//! Only evidence from the exchange counts here: a bot's report or a timeout must never resolve an order.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use domain::orders::id::OrderId;
use domain::orders::order::{Authorization, Order};
use domain::orders::report::Fact;
use domain::orders::status::{flags, is_unresolved};
use domain::orders::table::Row;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;
use venue::{OrderQuery, ReadKind, Resolution};

use super::symbols::SymbolState;
use super::{Reconciler, backoff};
use crate::amending::resolving_report;
use crate::budget::Priority;
use crate::limits::{
    ASK_INTERVAL_MAX, CLOCK_ERROR_MS, ORDERS_IN_DOUBT_MIN, QUESTIONS_MAX, REPORTS_PER_STEP_MAX, RETRY_PAUSE,
    RETRY_PAUSE_MAX,
};
use crate::sending::{cluster_report, queried_ref};

/// State of the queries about one order.
#[derive(Clone, Copy, Default)]
struct Inquiry {
    is_in_flight: bool,
    /// Time of the next query; `None` before the first.
    next_at: Option<Instant>,
    /// Pause before the next query.
    pause: Duration,
    /// Exchange's time of the first "not found" that counts. A proof of absence needs a second one.
    not_found_ms: Option<i64>,
}

impl Reconciler<'_> {
    /// Queries the orders that are due, at most [`QUESTIONS_MAX`] at once. Never returns.
    pub(super) async fn inquire(&self) {
        self.until_compared().await;

        let mut rounds = self.handle.rounds();
        let mut inquiries: BTreeMap<OrderId, Inquiry> = BTreeMap::new();
        let mut queries = FuturesUnordered::new();
        loop {
            let due = self.due_orders(&mut inquiries);
            for (priority, order) in due.into_iter().take(QUESTIONS_MAX - queries.len()) {
                let inquiry = inquiries.entry(order.id).or_default();
                let query = self.order_query(&order, inquiry);
                // No later order is more urgent, so without room in the rate limit all wait for the next
                // round.
                let Ok(reservation) = self.reserve(&[ReadKind::Order(&query)], priority) else { break };

                inquiry.is_in_flight = true;
                let last_pause = inquiry.pause;
                queries.push(async move {
                    let _reservation = reservation;
                    (order.id, self.query_order(&order, &query, last_pause).await)
                });
            }

            tokio::select! {
                biased;
                Some((id, inquiry)) = queries.next() => {
                    inquiries.insert(id, inquiry);
                }
                () = rounds.next() => {}
            }
        }
    }

    /// Returns the orders to query now, the most urgent first, and drops the inquiries that have ended.
    fn due_orders(&self, inquiries: &mut BTreeMap<OrderId, Inquiry>) -> Vec<(Priority, Row)> {
        // An order whose cancel has failed may have left the book, so it is treated as unlisted.
        let requested = take(&mut *self.handle.orders_to_query.lock());
        self.progress.lock().unlisted.extend(requested);

        let orders = self
            .unlisted_orders()
            .into_iter()
            .chain(self.unresolved_orders())
            .chain(self.orders_with_doubtful_amendment());
        let orders: BTreeMap<OrderId, Row> = orders.map(|order| (order.id, order)).collect();
        inquiries.retain(|id, _| orders.contains_key(id));

        let has_many_unknown = self.has_many_unknown_orders();
        let progress = self.progress.lock();
        let now = Instant::now();
        let mut due = Vec::new();
        for order in orders.into_values() {
            let Inquiry { is_in_flight, next_at, .. } = inquiries.get(&order.id).copied().unwrap_or_default();

            // The read of a symbol answers for all of its orders that the exchange has shown.
            let is_left_to_read = order.venue.is_alive()
                && progress.symbols.get(order.symbol()).is_some_and(SymbolState::is_being_read);

            // With many unknown orders, one comparison weighs less than their queries. So after its first
            // query an order is left to the comparisons, which saves the weight for its proof of absence.
            let is_left_to_comparison =
                has_many_unknown && next_at.is_some() && !self.must_be_shown_by_now(&order);

            if is_in_flight || is_left_to_read || is_left_to_comparison || next_at > Some(now) {
                continue;
            }

            // Only the first query of an order with an unknown outcome is urgent. `Sweep` is the lowest
            // priority.
            let priority = if needs_operator(&order) {
                Priority::Sweep
            } else if !order.venue.is_alive() && next_at.is_none() {
                Priority::Urgent
            } else {
                Priority::Routine
            };
            due.push((priority, next_at, order));
        }

        due.sort_by_key(|(priority, next_at, _)| (Reverse(*priority), *next_at));
        due.into_iter().map(|(priority, _, order)| (priority, order)).collect()
    }

    /// Returns whether every query must show an order if the exchange has ever got it.
    fn must_be_shown_by_now(&self, order: &Order) -> bool {
        let engine_delay_ms = self.handle.adapter.engine_delay().as_millis() as i64;
        let arrived_ms = |sent: Authorization| {
            if order.venue.is_alive() { sent.wall_ms } else { sent.not_after_ms() + engine_delay_ms }
        };
        self.is_past_read_lag(order.authorization.map(arrived_ms))
    }

    /// Returns the query for an order, with what the adapter needs to prove that the exchange never had it.
    fn order_query(&self, order: &Order, inquiry: &Inquiry) -> OrderQuery {
        // The deadline serves a proof of absence, so an order that certainly reached the exchange has none.
        // The legs of a list arrive together.
        let state = self.state();
        let has_arrived =
            order.venue.is_alive() || state.desk().other_leg(order).is_some_and(|leg| leg.venue.is_alive());
        let deadline_ms = match order.authorization {
            Some(authorization) if !has_arrived => Some(authorization.not_after_ms()),
            _ => None,
        };

        OrderQuery {
            order: queried_ref(&state, order),
            seen_ms: order.venue.venue_ms,
            deadline_ms,
            known_fills: order.venue.fills.traded(),
            not_found_ms: inquiry.not_found_ms,
        }
    }

    /// Queries an order, records the answer, and returns the schedule of the next query.
    async fn query_order(&self, order: &Order, query: &OrderQuery, last_pause: Duration) -> Inquiry {
        // Taken before the query: only one that begins after this time shows for certain whether the
        // amendment was applied.
        let amendment = order.pending_amendment();
        let last_applied_ms =
            amendment.map(|amendment| amendment.authorization.not_after_ms() + CLOCK_ERROR_MS);
        let is_final = self.is_past_read_lag(last_applied_ms);

        let answer = self.query_counted(self.handle.adapter.resolve(query)).await;
        let amended = match (amendment, &answer) {
            (Some(amendment), Ok(Resolution::Found(found))) => {
                resolving_report(order, amendment, found, is_final)
            }
            (Some(amendment), Ok(_)) => resolving_report(order, amendment, &[], is_final),
            _ => None,
        };

        let is_found = matches!(answer, Ok(Resolution::Found(_)));
        // Each answer gives the reports to record, the pause before the next query, and the "not found" that
        // this query carries forward.
        let (reports, pause, not_found_ms) = match answer {
            Ok(Resolution::Found(reports)) => (reports, backoff(last_pause, RETRY_PAUSE_MAX), None),
            Ok(Resolution::Absent(proof)) => {
                tracing::info!(order = %order.id, ?proof, "the exchange never had the order");
                (vec![cluster_report(order, Fact::Absent)], RETRY_PAUSE, None)
            }
            Ok(Resolution::NotYet { ask_after, not_found_ms }) => {
                (Vec::from_iter(self.not_found_report(order)), ask_after, not_found_ms)
            }
            // Its trigger alone closes an external stop that no strategy has adopted.
            Ok(Resolution::TriggeredOrderLost(reports)) if order.acting_strategy().is_none() => {
                (reports, backoff(last_pause, RETRY_PAUSE_MAX), None)
            }
            // The exchange no longer keeps such orders, so no query can decide.
            Ok(Resolution::BeyondMemory | Resolution::TriggeredOrderLost(_)) => {
                (Vec::from_iter(self.not_found_report(order)), backoff(last_pause, ASK_INTERVAL_MAX), None)
            }
            Err(error) => {
                tracing::debug!(order = %order.id, %error, "cannot query the order");
                (Vec::new(), RETRY_PAUSE, query.not_found_ms)
            }
        };
        self.controller.record(amended.into_iter().chain(reports).collect()).await;

        // An unlisted or unqueried order blocks its symbol in a take-over. These marks change only now:
        // either can open the symbol, and it must not open before the log has the answer.
        if is_found {
            self.progress.lock().unlisted.remove(&order.id);
        }
        if self.predates_take_over(order) {
            self.progress.lock().queried.insert(order.id);
        }
        self.handle.wake();

        let pause = if needs_operator(order) { ASK_INTERVAL_MAX } else { pause };
        Inquiry { is_in_flight: false, next_at: Some(Instant::now() + pause), pause, not_found_ms }
    }

    /// Returns whether so many orders may or may not have reached the exchange that a comparison weighs less
    /// than their queries.
    pub(super) fn has_many_unknown_orders(&self) -> bool {
        let unknown = self.unresolved_orders().iter().filter(|order| !order.venue.is_alive()).count();
        unknown >= ORDERS_IN_DOUBT_MIN
    }

    /// Returns the orders that are unresolved by the exchange's evidence alone.
    pub(super) fn unresolved_orders(&self) -> Vec<Row> {
        let present = self.controller.term_and_time(self.term);
        let mut orders = self.pending_orders();
        orders.retain(|order| is_unresolved(order, &order.venue, present));
        orders
    }

    /// Returns the orders whose amendment may or may not be applied, and will get no answer.
    fn orders_with_doubtful_amendment(&self) -> Vec<Row> {
        let present = self.controller.term_and_time(self.term);
        let mut orders = self.pending_orders();
        orders.retain(|order| {
            order.pending_amendment().is_some_and(|amendment| amendment.is_in_doubt(present))
        });
        orders
    }

    /// Returns the orders that are unresolved, that wait for the exchange's answer, or that are being
    /// canceled.
    pub(super) fn pending_orders(&self) -> Vec<Row> {
        self.state().orders().pending(&self.handle.account).cloned().collect()
    }

    /// Returns the unlisted orders. Drops those that the log has closed, or marked as forgotten, in the
    /// meantime.
    pub(super) fn unlisted_orders(&self) -> Vec<Row> {
        let mut progress = self.progress.lock();

        // The state is locked for one chunk at a time, because Raft waits for the lock.
        let mut unlisted = Vec::new();
        for ids in Vec::from_iter(&progress.unlisted).chunks(REPORTS_PER_STEP_MAX) {
            let state = self.state();
            let orders = state.orders();
            for id in ids {
                if let Some(order) = orders.get(**id)
                    && orders.is_resting(order)
                    && !order.flags().forgotten
                {
                    unlisted.push(order.clone());
                }
            }
        }

        progress.unlisted = unlisted.iter().map(|order| order.id).collect();
        unlisted
    }
}

/// Returns whether further queries will hardly resolve an order: its reports contradict each other, or the
/// exchange has forgotten it.
pub(crate) fn needs_operator(order: &Order) -> bool {
    let flags = flags(order, &order.venue);
    flags.quarantined || flags.forgotten
}
