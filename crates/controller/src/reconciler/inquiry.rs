//! Asks the exchange about single orders that no list has resolved, until it shows them or their absence is proven.
//!
//! Only evidence from the exchange counts here: a bot's report resolves nothing.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use domain::level;
use domain::orders::id::OrderId;
use domain::orders::order::Order;
use domain::orders::report::{Fact, Report};
use domain::orders::status::{flags, is_unresolved};
use domain::orders::table::Row;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;
use venue::{OrderQuery, ReadKind, Resolution};

use super::{Reconciler, backoff};
use crate::budget::Priority;
use crate::limits::{
    ASK_INTERVAL_MAX, ORDERS_IN_DOUBT_MIN, QUESTIONS_MAX, REPORTS_PER_STEP_MAX, RETRY_PAUSE, RETRY_PAUSE_MAX,
};
use crate::sending::{cluster_report, queried_ref};

/// State of the questions about one order.
#[derive(Clone, Copy, Default)]
struct Inquiry {
    is_in_flight: bool,
    /// Time of the next question; `None` before the first.
    ask_at: Option<Instant>,
    pause: Duration,
    not_found_ms: Option<i64>,
}

impl Reconciler<'_> {
    pub(super) async fn inquire(&self) {
        self.until_compared().await;
        let mut rounds = self.handle.rounds();
        let mut inquiries: BTreeMap<OrderId, Inquiry> = BTreeMap::new();
        let mut questions = FuturesUnordered::new();
        loop {
            for (priority, order) in
                self.due_orders(&mut inquiries).into_iter().take(QUESTIONS_MAX - questions.len())
            {
                let inquiry = inquiries.entry(order.id).or_default();
                let question = self.question(&order, inquiry);
                let Ok(reservation) = self.reserve(&[ReadKind::Order(&question)], priority) else { break };
                inquiry.is_in_flight = true;
                let pause = inquiry.pause;
                questions.push(async move {
                    let _reservation = reservation;
                    (order.id, self.ask_about(&order, &question, pause).await)
                });
            }
            tokio::select! {
                biased;
                Some(asked) = questions.next() => inquiries.extend([asked]),
                () = rounds.next() => {}
            }
        }
    }

    /// Returns the orders to ask about now, the most urgent first, and drops the inquiries that have ended.
    fn due_orders(&self, inquiries: &mut BTreeMap<OrderId, Inquiry>) -> Vec<(Priority, Row)> {
        let suspects = take(&mut *self.handle.suspects.lock());
        self.progress.lock().unlisted.extend(suspects);
        let orders = self.unlisted_orders().into_iter().chain(self.unresolved_orders());
        let orders: BTreeMap<OrderId, Row> = orders.map(|order| (order.id, order)).collect();
        inquiries.retain(|id, _| orders.contains_key(id));
        let are_many = self.has_many_unknown_orders();
        let (progress, now) = (self.progress.lock(), Instant::now());
        let mut due = Vec::new();
        for order in orders.into_values() {
            let Inquiry { is_in_flight, ask_at, .. } = inquiries.get(&order.id).copied().unwrap_or_default();
            let is_paged = order.venue.is_alive()
                && progress.symbols.get(order.symbol()).is_some_and(|it| it.is_being_read());
            // Until queries must show them, one comparison asks for all unknown orders.
            let sent_ms = order.authorization.map(|it| it.wall_ms);
            let is_compared = are_many && ask_at.is_some() && !self.is_past_read_lag(sent_ms);
            if is_in_flight || is_paged || is_compared || ask_at > Some(now) {
                continue;
            }
            let priority = match (needs_person(&order), order.venue.is_alive(), ask_at) {
                (true, ..) => Priority::Sweep,
                (false, false, None) => Priority::Urgent,
                (false, ..) => Priority::Routine,
            };
            due.push((priority, ask_at, order));
        }
        due.sort_by_key(|(priority, ask_at, _)| (Reverse(*priority), *ask_at));
        due.into_iter().map(|(priority, _, order)| (priority, order)).collect()
    }

    fn question(&self, order: &Order, inquiry: &Inquiry) -> OrderQuery {
        OrderQuery {
            order: queried_ref(&self.state(), order),
            seen_ms: order.venue.venue_ms,
            deadline_ms: order.authorization.filter(|_| !order.venue.is_alive()).map(|it| it.not_after_ms()),
            known_fills: order.venue.fills.traded(),
            not_found_ms: inquiry.not_found_ms,
        }
    }

    /// Asks about an order, records the answer, and schedules the next question. `pause` was the pause before this one.
    async fn ask_about(&self, order: &Order, question: &OrderQuery, pause: Duration) -> Inquiry {
        let answer = self.ask_counted(self.handle.exchange.resolve(question)).await;
        let is_found = matches!(answer, Ok(Resolution::Found(_)));
        let (reports, pause, not_found_ms) = match answer {
            Ok(Resolution::Found(reports)) => (reports, backoff(pause, RETRY_PAUSE_MAX), None),
            Ok(Resolution::Absent(proof)) => {
                tracing::info!(order = %order.id, ?proof, "the exchange never had the order");
                (vec![cluster_report(order, Fact::Absent)], RETRY_PAUSE, None)
            }
            Ok(Resolution::NotYet { ask_after, not_found_ms }) => {
                (Vec::from_iter(self.forgotten(order)), ask_after, not_found_ms)
            }
            Ok(Resolution::BeyondMemory) => {
                (Vec::from_iter(self.forgotten(order)), backoff(pause, ASK_INTERVAL_MAX), None)
            }
            Err(error) => {
                tracing::debug!(order = %order.id, %error, "cannot query the order");
                (Vec::new(), RETRY_PAUSE, question.not_found_ms)
            }
        };
        self.controller.record(reports).await;
        // Only now: the symbol must not open before the log has the answer.
        if is_found {
            self.progress.lock().unlisted.remove(&order.id);
        }
        if self.is_from_before(order) {
            self.progress.lock().asked.insert(order.id);
        }
        self.handle.wake();
        let pause = if needs_person(order) { ASK_INTERVAL_MAX } else { pause };
        Inquiry { is_in_flight: false, ask_at: Some(Instant::now() + pause), pause, not_found_ms }
    }

    /// Returns the report for a resting order that the exchange does not find, unless the query may have lagged.
    pub(super) fn forgotten(&self, order: &Order) -> Option<Report> {
        let is_resting = self.state().orders().is_resting(order);
        let is_forgotten = is_resting && self.is_past_read_lag(order.venue.venue_ms);
        (is_forgotten && self.has_level(level::RESOLUTIONS)).then(|| cluster_report(order, Fact::Forgotten))
    }

    pub(super) fn has_many_unknown_orders(&self) -> bool {
        self.unresolved_orders().iter().filter(|order| !order.venue.is_alive()).count() >= ORDERS_IN_DOUBT_MIN
    }

    pub(super) fn unresolved_orders(&self) -> Vec<Row> {
        let present = self.controller.present(self.term);
        let mut orders: Vec<Row> = self.state().orders().pending(&self.handle.account).cloned().collect();
        orders.retain(|order| is_unresolved(order, &order.venue, present));
        orders
    }

    /// Returns the unlisted orders, without those that the log has closed, or marked as forgotten, since.
    pub(super) fn unlisted_orders(&self) -> Vec<Row> {
        let mut progress = self.progress.lock();
        let mut rows = Vec::new();
        for ids in Vec::from_iter(&progress.unlisted).chunks(REPORTS_PER_STEP_MAX) {
            let state = self.state();
            let orders = state.orders();
            let known = ids.iter().filter_map(|id| orders.get(**id));
            rows.extend(known.filter(|it| orders.is_resting(it) && !it.flags().forgotten).cloned());
        }
        progress.unlisted = rows.iter().map(|order| order.id).collect();
        rows
    }
}

/// Returns whether further questions will hardly resolve an order.
pub(super) fn needs_person(order: &Order) -> bool {
    let flags = flags(order, &order.venue);
    flags.quarantined || flags.forgotten
}
