//! Polls the stops that positions depend on, so that a lost stop is a problem within 10 s even without its
//! event.
//!
//! An idle account has no events, so nothing shows that one is lost or that the stream is silent. The poll
//! therefore runs whatever the stream seems to be. It queries each stop, or lists all open orders if that
//! weighs less.
//!
//! A poll must never record anything itself. The read of a symbol records the end of a stop together with the
//! trades that can have closed its position, and only a comparison decides that a stop is missing.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use domain::desk::protection;
use domain::orders::id::OrderId;
use domain::orders::order::Order;
use domain::orders::report::{Fact, Report, VenueStatus};
use domain::orders::table::Row;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep_until};
use venue::{ReadError, ReadKind};

use super::Reconciler;
use super::inquiry::needs_operator;
use crate::account::AccountHandle;
use crate::budget::Priority;
use crate::limits::{QUESTIONS_MAX, STOP_POLL_INTERVAL, STOP_POLL_LOAD_PERCENT};

/// The loop that looks for stops which have ended without an event.
pub(super) struct StopPoller<'a> {
    pub(super) reconciler: &'a Reconciler<'a>,
    pub(super) handle: &'a AccountHandle,
}

impl StopPoller<'_> {
    /// Polls at each interval. Never returns.
    pub(super) async fn run(self) {
        self.reconciler.until_compared().await;

        // Stops that their last query has not found.
        let mut missing = BTreeSet::new();
        let mut began = Instant::now();
        loop {
            sleep_until(began + self.stop_poll_interval()).await;
            began = Instant::now();

            // A poll that fails is followed by the next, and the comparisons report what lasts.
            if let Ok(stops) = self.stops_to_query().await {
                missing.retain(|id| stops.iter().any(|stop| stop.id == *id));
                self.query_stops(&stops, &mut missing).await;
            }
        }
    }

    /// Returns the interval at which the polls of all accounts together leave room in the rate limit.
    fn stop_poll_interval(&self) -> Duration {
        let exchange = self.handle.exchange();
        let accounts = self.reconciler.controller.accounts_at(exchange);
        let weight = accounts.iter().map(|handle| handle.stop_poll_weight.load(Ordering::Relaxed)).sum();
        STOP_POLL_INTERVAL.max(exchange.interval_for(weight, STOP_POLL_LOAD_PERCENT))
    }

    /// Returns the stops that need a query of their own: all, or those that a list of the open orders lacks.
    async fn stops_to_query(&self) -> Result<Vec<Row>, ReadError> {
        let adapter = &self.handle.adapter;
        let mut stops = self.stops_with_positions();

        let weight_of_queries = stops.len() as u64 * u64::from(adapter.cost(ReadKind::Orders(1)));
        let weight_of_list = u64::from(adapter.cost(ReadKind::OpenOrders));
        self.handle.stop_poll_weight.store(weight_of_queries.min(weight_of_list), Ordering::Relaxed);

        if weight_of_queries > weight_of_list {
            let _reservation = self.reconciler.reserve(&[ReadKind::OpenOrders], Priority::Urgent)?;
            let listed = self.reconciler.query_uncounted(adapter.open_orders()).await?;
            let open = self.reconciler.reported_orders(&listed.reports);
            stops.retain(|stop| !open.contains(&stop.id));
        }
        Ok(stops)
    }

    /// Returns the resting stops whose end could leave a position without its stop.
    fn stops_with_positions(&self) -> Vec<Row> {
        let state = self.reconciler.state();
        let orders = state.orders();
        let account = &self.handle.account;

        let resting = orders.symbols_in_use(account).flat_map(|(symbol, _)| orders.resting(account, symbol));
        resting
            .filter(|stop| protection::position_behind(state.desk(), stop).is_some() && !needs_operator(stop))
            .cloned()
            .collect()
    }

    /// Queries these stops, at most [`QUESTIONS_MAX`] at once, and follows up on each that is not open.
    async fn query_stops(&self, stops: &[Row], missing: &mut BTreeSet<OrderId>) {
        for chunk in stops.chunks(QUESTIONS_MAX) {
            let queries = Vec::from_iter(chunk.iter().map(|stop| self.query_stop(stop)));
            let answers = join_all(queries).await;

            for (stop, answer) in chunk.iter().zip(answers) {
                let Ok(reports) = answer else { continue };
                let Some(status) = reports.first() else {
                    self.note_missing_stop(stop, missing);
                    continue;
                };

                missing.remove(&stop.id);
                if !matches!(status.fact, Fact::Status { status: VenueStatus::Open, .. }) {
                    self.note_ended_stop(stop, &reports);
                }
            }
        }
    }

    /// Returns the reports on a stop, or on the order that it has triggered; none if the exchange does not
    /// find it.
    async fn query_stop(&self, stop: &Order) -> Result<Vec<Report>, ReadError> {
        let id = stop.venue_order_id().or_else(|| stop.venue_stop_id());
        let found = self.reconciler.look_up(stop.symbol(), BTreeSet::from_iter(id)).await?;
        Ok(found.into_values().flatten().collect())
    }

    /// Has the symbol of a stop read that the exchange has closed or triggered, and awaits the event of that.
    fn note_ended_stop(&self, stop: &Order, reports: &[Report]) {
        // Its event has usually arrived before the answer.
        if !self.reconciler.state().orders().is_resting(stop) {
            return;
        }

        let ended_ms = reports.iter().filter_map(|report| report.venue_ms).max();
        if let Some(age) = ended_ms.and_then(|ended_ms| self.handle.age_of(ended_ms)) {
            self.handle.event_watch.lock().note_ended_stop(age);
        }

        // The target of its list has ended with it, and would count against the bot's next stop.
        let mut progress = self.reconciler.progress.lock();
        progress.unlisted.insert(stop.id);
        progress.unlisted.extend(stop.other_leg());
        if let Some(symbol) = progress.symbols.get_mut(stop.symbol()) {
            symbol.request_read(Priority::Urgent);
        }
        self.handle.wake();
    }

    /// Starts a comparison for a stop that the exchange does not find, as after the end of an old one. It
    /// does so only once, because a query can keep missing a stop that is open.
    fn note_missing_stop(&self, stop: &Order, missing: &mut BTreeSet<OrderId>) {
        if self.reconciler.is_past_read_lag(stop.venue.venue_ms) && missing.insert(stop.id) {
            let mut progress = self.reconciler.progress.lock();
            let is_compared = progress.unlisted.contains(&stop.id);
            progress.has_gap |= !is_compared;
        }
    }
}
