//! Subscribes to an account's events at its exchange, and records them.
//!
//! Events bring fills, cancels and transfers into the log within milliseconds. They are recorded like any other report, and nothing
//! depends on one: the comparison finds what was missed, at once after a gap. If the exchange refuses the subscription or ends
//! it, the listener subscribes again after 0.5 s to 60 s. A refusal stops no trading; `tenure status` warns of it.

use std::sync::atomic::Ordering;

use domain::trading::balance::BalanceEntry;
use futures_util::StreamExt;
use tokio::time::{Instant, sleep};
use venue::{Event, Events};

use super::{Reconciler, Stream};
use crate::limits::{EVENTS_PER_BATCH_MAX, ROUND_PAUSE, SUBSCRIBE_PAUSE, SUBSCRIBE_PAUSE_MAX};

impl Reconciler<'_> {
    pub(super) async fn listen(&self) {
        let mut pause = SUBSCRIBE_PAUSE;
        loop {
            self.until_may_ask().await;
            let begun = Instant::now();
            let subscribed = self.handle.exchange.events().await;
            self.handle.faults.lock().events = subscribed.as_ref().err().map(ToString::to_string);
            match subscribed {
                Ok(events) => {
                    self.follow(events).await;
                    // A ban ends the stream too. No comparison must leave before the answer that announces it has arrived.
                    sleep(ROUND_PAUSE).await;
                }
                Err(error) => {
                    tracing::warn!(account = %self.handle.account, %error, "no events from the exchange; polling it instead");
                }
            }
            self.set_stream(Stream::Down);
            if begun.elapsed() > SUBSCRIBE_PAUSE_MAX {
                pause = SUBSCRIBE_PAUSE;
            }
            sleep(pause).await;
            pause = (pause * 2).min(SUBSCRIBE_PAUSE_MAX);
        }
    }

    /// Records events until the stream ends. They stay in the connection until the first comparison has ended.
    async fn follow(&self, events: Events) {
        self.set_stream(Stream::Up);
        self.until_compared().await;
        let mut events = events.ready_chunks(EVENTS_PER_BATCH_MAX);
        while let Some(events) = events.next().await {
            let (mut reports, mut transfers) = (Vec::new(), Vec::new());
            for event in events {
                match event {
                    Ok(Event::Order(of_order)) => reports.extend(of_order),
                    Ok(Event::Transfer(transfer)) => transfers.push(BalanceEntry::Transfer(transfer)),
                    Err(error) => tracing::info!(account = %self.handle.account, %error, "subscribing again"),
                }
            }
            if !self.controller.follows(&self.handle.account, &self.handle.site.venue) {
                return;
            }
            self.controller.record(reports).await;
            // A transfer that the log does not take becomes a finding.
            let _ = self.record_balances(transfers).await;
        }
    }

    /// Notes a gap at the beginning and at the end of a stream: it reports nothing outside of them.
    fn set_stream(&self, stream: Stream) {
        let (account, is_up) = (&self.handle.account, stream == Stream::Up);
        match (self.handle.has_events.swap(is_up, Ordering::Relaxed), is_up) {
            (false, true) => tracing::info!(%account, "the event stream is connected"),
            (true, false) => tracing::warn!(%account, "the event stream is disconnected"),
            _ => {}
        }
        let mut progress = self.progress.lock();
        progress.has_gap |= stream == Stream::Up || progress.stream == Stream::Up;
        progress.stream = stream;
        self.handle.wake();
    }
}
