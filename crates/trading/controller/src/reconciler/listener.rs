//! Subscribes to an account's events at its exchange, and records them.
//!
//! Events bring fills, cancels and transfers into the log within milliseconds. They are recorded like any
//! other report. Those about income and settings only prompt a read. Nothing may depend on an event: the
//! regular comparison with the exchange finds what was missed, and runs at once after a gap in the stream.
//!
//! If the exchange refuses the subscription or ends it, the listener subscribes again after 0.5 s to 60 s. A
//! refusal stops no trading; `tenure status` warns of it. The same holds for a stream that is
//! [silent](crate::event_watch). It counts as down, through further subscriptions, until an event arrives.

use std::sync::atomic::Ordering;

use domain::orders::StopKind;
use domain::orders::table::VenueName;
use domain::trading::balance::BalanceEntry;
use futures_util::StreamExt;
use tokio::time::{Instant, sleep};
use venue::{Event, Events};

use super::{Reconciler, Stream};
use crate::limits::{
    EVENTS_PER_BATCH_MAX, ROUND_PAUSE, SUBSCRIBE_PAUSE, SUBSCRIBE_PAUSE_MAX, UNREPORTED_STREAM_PAUSE_MAX,
};

impl Reconciler<'_> {
    /// Keeps the account subscribed, with exponential backoff. Never returns.
    pub(super) async fn listen(&self) {
        let mut pause = SUBSCRIBE_PAUSE;
        loop {
            self.until_may_query().await;
            let began = Instant::now();
            let subscribed = self.handle.adapter.events().await;
            self.handle.faults.lock().events = subscribed.as_ref().err().map(ToString::to_string);

            match subscribed {
                Ok(events) => {
                    self.record_events(events).await;
                    // A ban ends the stream too. No comparison must leave before the answer that announces it
                    // has arrived.
                    sleep(ROUND_PAUSE).await;
                }
                Err(error) => {
                    tracing::warn!(account = %self.handle.account, %error, "no events from the exchange; polling it instead");
                }
            }
            self.set_stream(Stream::Down);

            // The exchange limits new connections, so only a stream that lasted resets the backoff.
            if began.elapsed() > SUBSCRIBE_PAUSE_MAX {
                pause = SUBSCRIBE_PAUSE;
            }

            // The pause counts from the attempt, so a stream that has worked for a while returns soon.
            let rest = pause.saturating_sub(began.elapsed()).max(SUBSCRIBE_PAUSE);
            if rest > UNREPORTED_STREAM_PAUSE_MAX && !self.handle.lacks_events() {
                self.handle.faults.lock().events =
                    Some("its event stream has ended soon after its start".into());
            }
            sleep(rest).await;
            pause = (pause * 2).min(SUBSCRIBE_PAUSE_MAX);
        }
    }

    /// Records events until the stream ends or is silent, or the desk no longer follows the account.
    async fn record_events(&self, events: Events) {
        let watch = &self.handle.event_watch;
        watch.lock().note_subscription();
        let was_silent = watch.lock().is_silent();
        self.set_stream(if was_silent { Stream::Down } else { Stream::Up });

        // Events stay in the connection until the first comparison has confirmed that the key belongs to this
        // account.
        self.until_compared().await;

        let mut batches = events.ready_chunks(EVENTS_PER_BATCH_MAX);
        loop {
            // Events that have arrived go first: a listener that was slow must not blame the stream.
            let batch = tokio::select! {
                biased;
                batch = batches.next() => batch,
                () = self.until_silent() => return,
            };
            let Some(batch) = batch else {
                self.handle.note_stream_drop(self.controller.0.replica.wall_ms());
                return;
            };

            let has_order = batch.iter().any(|event| matches!(event, Ok(Event::Order(_))));
            let ends_silence = has_order && watch.lock().note_event();
            if ends_silence {
                self.set_stream(Stream::Up);
            }

            let mut reports = Vec::new();
            let mut transfers = Vec::new();
            let mut closed_legs = Vec::new();
            for event in batch {
                match event {
                    Ok(Event::Order(order_reports)) => reports.extend(order_reports),
                    Ok(Event::Transfer(transfer)) => {
                        // An event can be so late that its transfer was booked from the wallet's histories.
                        if !self.progress.lock().booked.claim(&transfer) {
                            transfers.push(BalanceEntry::Transfer(transfer));
                        }
                    }
                    // The event of a list does not show how each leg has closed.
                    Ok(Event::ListClosed { symbol, legs }) => {
                        closed_legs.extend(
                            legs.into_iter().map(|id| (self.handle.account.clone(), symbol.clone(), id)),
                        );
                    }
                    Ok(Event::IncomeBooked) => self.prompts.income.raise(),
                    Ok(Event::SettingsChanged) => self.prompts.settings.raise(),
                    Ok(Event::MarginCall(positions)) => {
                        tracing::warn!(account = %self.handle.account, ?positions, "the exchange has sent a margin call");
                        self.prompts.margins.raise();
                    }
                    Err(error) => tracing::info!(account = %self.handle.account, %error, "subscribing again"),
                }
            }

            if !self.controller.follows(self.handle) {
                return;
            }

            // A fill changes the margin figures, so they are read again.
            if self.is_futures && reports.iter().any(|report| !report.trades().is_empty()) {
                self.prompts.margins.raise();
            }
            let stops = Vec::from_iter(reports.iter().filter_map(|report| {
                let id = report.venue_order_id.clone().filter(|id| id.as_stop().is_some())?;
                Some((report.account.clone(), report.symbol.clone(), id))
            }));
            self.controller.record_events(reports).await;
            self.query_resting(&closed_legs);
            self.query_unknown_stops(&stops);

            // A transfer that the log does not take is found by a comparison.
            let _ = self.record_balances(transfers).await;
        }
    }

    /// Waits until an event is overdue, and has the adapter make the next subscription in another form.
    async fn until_silent(&self) {
        // The stream is read for a whole round after the deadline. If this machine has stalled, or the log
        // has held the listener up, the event can still be waiting in the connection.
        loop {
            let began = Instant::now();
            sleep(ROUND_PAUSE).await;
            if self.handle.event_watch.lock().expire(began) {
                break;
            }
        }
        tracing::warn!(account = %self.handle.account, "the event stream is silent; polling, and subscribing again");
        self.handle.adapter.note_silent_stream();
    }

    /// Has those legs of closed lists queried that still rest in the log at the next round: their own events
    /// may be lost.
    fn query_resting(&self, legs: &[VenueName]) {
        for name in legs {
            let id = self.state().orders().by_venue_order_id(name).map(|order| order.id);
            self.handle.orders_to_query.lock().extend(id);
        }
    }

    /// Has those stops queried whose events have left their terms unknown. Until then they give no cover, and
    /// cannot be adopted.
    fn query_unknown_stops(&self, stops: &[VenueName]) {
        for name in stops {
            let id = {
                let state = self.state();
                let stop = state.orders().by_venue_order_id(name);
                stop.filter(|stop| stop.stop_kind() == Some(StopKind::Unknown)).map(|stop| stop.id)
            };
            self.handle.orders_to_query.lock().extend(id);
        }
    }

    fn set_stream(&self, stream: Stream) {
        let account = &self.handle.account;
        let is_up = stream == Stream::Up;
        let was_up = self.handle.has_events.swap(is_up, Ordering::Relaxed);
        match (was_up, is_up) {
            (false, true) => tracing::info!(%account, "the event stream is connected"),
            (true, false) => tracing::warn!(%account, "the event stream is disconnected"),
            _ => {}
        }

        // A stream reports nothing from before its beginning or after its end, so both are a gap.
        let mut progress = self.progress.lock();
        progress.has_gap |= is_up || progress.stream == Stream::Up;
        // Changes of settings and income while the stream was down had no event, and no comparison of orders
        // reads them.
        if is_up && progress.stream == Stream::Down {
            self.prompts.settings.raise();
            self.prompts.income.raise_after_lag();
        }
        progress.stream = stream;
        self.handle.wake();
    }
}
