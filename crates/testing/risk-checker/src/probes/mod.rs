//! Probes: compare the behaviour of the state machine with the model. None of them changes the state of the
//! run.
//!
//! * [`orders`]: does each order pass or fail as the model says, also one that no bot has sent?
//! * [`books`]: do reports, prices and days leave the same figures?
//! * [`cancels`]: can every order be canceled, and does the cluster cancel the right ones?
//! * [`flatten`]: would a flatten now sell each position, and no more?
//! * [`problems`]: does `status` show each problem while it lasts, and no longer?

mod books;
mod cancels;
mod flatten;
mod orders;
mod problems;

pub(crate) use orders::control_of;

use crate::model::reports::Booking;
use crate::run::Run;
use crate::step::Event;
use crate::terms::Place;

// Mean numbers of steps between two runs of the costly probes.
const EXITS_EVERY: i64 = 5;
const PROBLEMS_EVERY: i64 = 3;
const ALL_BOOKS_EVERY: i64 = 29;
const MOVES_EVERY: i64 = 37;
const FLATTEN_EVERY: i64 = 127;
const IMAGE_EVERY: i64 = 499;

impl Run {
    /// Probes the rules after an event. The books come first, because no other finding counts once they
    /// differ.
    pub(crate) fn probe(&mut self, event: &Event, booking: Option<Booking>) {
        let touched = self.place_of(event);
        self.probe_books(event, touched, booking);
        if self.is_due(ALL_BOOKS_EVERY) {
            self.probe_all_books();
        }
        if self.is_due(IMAGE_EVERY) {
            self.probe_image();
        }

        let places: Vec<Place> = self.model.books.positions.keys().copied().collect();
        for place in places {
            if touched == Some(place) || self.is_due(EXITS_EVERY) {
                self.probe_exit(place);
            }
            if self.is_thorough {
                self.probe_runaway(place);
            }
        }
        if let Some(place) = touched {
            self.probe_runaway(place);
        }
        self.probe_gate();
        if self.is_due(MOVES_EVERY) || self.has_overtaken(event) {
            self.probe_moves();
        }

        self.probe_cancels();
        if self.is_due(PROBLEMS_EVERY) {
            self.probe_problems();
        }
        if self.is_due(FLATTEN_EVERY) {
            self.probe_flatten();
        }
    }

    /// Returns whether a costly probe has its turn. The time of the step decides, so that a replay has the
    /// same turns.
    fn is_due(&self, every: i64) -> bool {
        self.is_thorough || self.model.now_ms % every == 0
    }

    /// Returns whether a report has shown a conditional replacement before the end of its old order. That
    /// lasts a few steps only.
    fn has_overtaken(&self, event: &Event) -> bool {
        let Event::Report(report) = event else { return false };
        self.model.orders[report.order].conditional_on.is_some_and(|old| !self.model.orders[old].is_closed)
    }

    /// Returns the position that an event is about; `None` if it is about no single one.
    fn place_of(&self, event: &Event) -> Option<Place> {
        match *event {
            Event::Submit(request) | Event::ByHand(request) => Some(request.place),
            Event::Cancel(order, _) => Some(self.model.orders[order].place),
            Event::Report(report) => Some(self.model.orders[report.order].place),
            Event::Adjust { place, .. } => Some(place),
            _ => None,
        }
    }
}
