//! Notices an event stream that is connected, but delivers nothing.
//!
//! An idle account has no events, so silence alone proves nothing. The evidence is a change that the leader
//! has learned of otherwise: an order that the exchange has accepted, a fill, or the end of a stop. The
//! stream is *silent* if no event of any order follows that change within [`EVENT_TIMEOUT`]. A single lost
//! event among others proves nothing.
//!
//! A new subscription must never end the silence: only an event does.

use std::time::Duration;

use domain::orders::report::{Fact, Report, VenueStatus};
use tokio::time::Instant;
use venue::Outcome;

use crate::limits::{CLOCK_ERROR_MS, EVENT_TIMEOUT};

/// The leader's knowledge of whether an account's stream delivers.
#[derive(Default)]
pub(crate) struct EventWatch {
    /// Time of the subscription, or of the last event of an order after it.
    heard_at: Option<Instant>,
    /// The earliest deadline for an event, and the change that must bring it.
    awaited: Option<(Instant, Change)>,
    /// The change that has shown the stream to be silent.
    silence: Option<Change>,
}

/// A change at the exchange that has an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Order,
    Fill,
    EndedStop,
}

impl EventWatch {
    /// Notes a new subscription. It owes no event for what has happened before.
    pub(crate) fn note_subscription(&mut self) {
        self.heard_at = Some(Instant::now());
        self.awaited = None;
    }

    /// Notes an event of an order. Returns whether it ends a silence.
    pub(crate) fn note_event(&mut self) -> bool {
        self.heard_at = Some(Instant::now());
        self.awaited = None;
        self.silence.take().is_some()
    }

    /// Takes the outcome of a new order that was sent after `began`.
    pub(crate) fn note_order(&mut self, began: Instant, outcome: &Outcome) {
        if let Outcome::Accepted(reports) = outcome
            && reports.iter().any(has_event)
        {
            self.await_event(Change::Order, began, Instant::now());
        }
    }

    /// Takes a fill that is new to the log, with its age by this node's reading of the exchange's clock.
    pub(crate) fn note_fill(&mut self, age: Duration) {
        self.await_event_of_past(Change::Fill, age);
    }

    /// Takes the end or the trigger of a stop that a poll has found, with its age as for a fill.
    pub(crate) fn note_ended_stop(&mut self, age: Duration) {
        self.await_event_of_past(Change::EndedStop, age);
    }

    /// Returns whether an awaited event was overdue at `due_by`, and has not come since. The stream counts as
    /// silent from then on.
    pub(crate) fn expire(&mut self, due_by: Instant) -> bool {
        let overdue = self.awaited.take_if(|(deadline, _)| *deadline <= due_by);
        let Some((_, change)) = overdue else { return false };

        // The first cause stays, so that the text of the problem does not change.
        self.silence.get_or_insert(change);
        true
    }

    pub(crate) fn is_silent(&self) -> bool {
        self.silence.is_some()
    }

    /// Describes the silence, if there is one.
    pub(crate) fn problem(&self) -> Option<String> {
        let change = match self.silence? {
            Change::Order => "an accepted order",
            Change::Fill => "a fill",
            Change::EndedStop => "the end of a stop",
        };
        let seconds = EVENT_TIMEOUT.as_secs();
        Some(format!("its event stream connects, but brought no event within {seconds} s of {change}"))
    }

    /// Awaits the event of a change of this age, which is as exact as the reading of the exchange's clock.
    fn await_event_of_past(&mut self, change: Change, age: Duration) {
        let error = Duration::from_millis(CLOCK_ERROR_MS.unsigned_abs());
        if let Some(earliest) = Instant::now().checked_sub(age.saturating_add(error)) {
            self.await_event(change, earliest, earliest + 2 * error);
        }
    }

    /// Awaits the event of a change that has happened between two times.
    fn await_event(&mut self, change: Change, earliest: Instant, latest: Instant) {
        // The event may have come already, also before the answer to its order. Or the change is older than
        // the subscription.
        if self.heard_at.is_none_or(|heard_at| heard_at >= earliest) {
            return;
        }

        let deadline = latest + EVENT_TIMEOUT;
        if self.awaited.is_none_or(|(awaited_by, _)| deadline < awaited_by) {
            self.awaited = Some((deadline, change));
        }
    }
}

/// Returns whether a report in the answer to an order shows that it has rested or traded. An order that has
/// expired at once can leave neither a record nor an event.
fn has_event(report: &Report) -> bool {
    match &report.fact {
        Fact::Acknowledged => true,
        Fact::Status { status, cumulative } => *status == VenueStatus::Open || cumulative.is_positive(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use domain::orders::id::OrderId;
    use domain::orders::report::{OrderName, Rejection, ReportSource, Text, UnknownCause};
    use domain::{Decimal, Serial};
    use tokio::time::advance;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Returns the watch of a stream that was subscribed to a minute ago.
    async fn subscribed() -> EventWatch {
        let mut watch = EventWatch::default();
        watch.note_subscription();
        advance(MINUTE).await;
        watch
    }

    fn accepted(status: VenueStatus) -> Outcome {
        Outcome::Accepted(vec![Report {
            account: "main".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            order: OrderName::Id(OrderId(Serial(1))),
            client_id: None,
            created_ms: None,
            by: ReportSource::Venue,
            venue_ms: None,
            venue_order_id: None,
            terms: None,
            fact: Fact::Status { status, cumulative: Decimal::ZERO },
        }])
    }

    #[tokio::test(start_paused = true)]
    async fn first_order_sets_the_deadline() {
        let mut watch = subscribed().await;
        watch.note_order(Instant::now(), &accepted(VenueStatus::Open));
        advance(EVENT_TIMEOUT - Duration::from_millis(1)).await;
        watch.note_order(Instant::now(), &accepted(VenueStatus::Open));
        assert!(!watch.expire(Instant::now()));

        advance(Duration::from_millis(1)).await;
        assert!(watch.expire(Instant::now()));
    }

    #[tokio::test(start_paused = true)]
    async fn deadline_within_a_stall_proves_nothing() {
        let mut watch = subscribed().await;
        let before_stall = Instant::now();
        watch.note_order(before_stall, &accepted(VenueStatus::Open));
        advance(MINUTE).await;
        assert!(!watch.expire(before_stall));
        assert!(watch.expire(Instant::now()));
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_event_ends_the_silence() {
        let mut watch = subscribed().await;
        watch.note_fill(MINUTE / 2);
        assert!(watch.expire(Instant::now()));

        watch.note_subscription();
        assert!(watch.is_silent());
        assert!(watch.note_event() && !watch.is_silent());
    }

    #[tokio::test(start_paused = true)]
    async fn event_counts_before_and_after_answer() {
        for is_event_first in [true, false] {
            let mut watch = subscribed().await;
            let began = Instant::now();
            if is_event_first {
                watch.note_event();
            }
            watch.note_order(began, &accepted(VenueStatus::Open));

            advance(EVENT_TIMEOUT - Duration::from_millis(1)).await;
            if !is_event_first {
                watch.note_event();
            }
            advance(MINUTE).await;
            assert!(!watch.expire(Instant::now()), "{is_event_first}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn orders_without_events_prove_nothing() {
        let mut watch = subscribed().await;
        for outcome in [
            Outcome::Refused(Rejection::default()),
            Outcome::Unknown(UnknownCause::Timeout),
            accepted(VenueStatus::Expired(Text::new("not filled"))),
        ] {
            watch.note_order(Instant::now(), &outcome);
        }
        advance(MINUTE).await;
        assert!(!watch.expire(Instant::now()));
    }

    /// The fill is 400 ms newer than the subscription, which is within the error of the clock.
    #[tokio::test(start_paused = true)]
    async fn fill_before_subscription_proves_nothing() {
        let mut watch = subscribed().await;
        watch.note_fill(MINUTE - Duration::from_millis(400));
        assert!(!watch.expire(Instant::now()));
    }
}
