//! Probes of a futures run: compare the behaviour of the state machine with the model. None of them changes
//! the state of the run.
//!
//! * [`orders`]: does each order and amendment pass or fail as the model says, and has every position a way
//!   out?
//! * [`books`]: are orders, positions, wallet, the day's loss and the findings the model's?
//! * [`stopping`]: does the cluster cancel the right orders, and does a flatten only reduce?

mod books;
mod orders;
mod stopping;

use super::run::Run;
use super::step::{Event, Position};
use crate::violation::Kind;

// Mean numbers of steps between two runs of the costly probes.
const ALL_POSITIONS_EVERY: i64 = 17;
const IMAGE_EVERY: i64 = 499;

impl Run {
    /// Probes the rules after an event. The books come first, because no other finding counts once they
    /// differ.
    pub(super) fn probe(&mut self, event: &Event, kind_if_books_differ: Kind) {
        self.probe_books(event, kind_if_books_differ);
        if self.is_due(IMAGE_EVERY) {
            let is_equal = self.cluster.log.equals_its_image();
            self.tally.check(Kind::ImageDiffers, is_equal, || {
                "the state differs from the one that its image gives".to_owned()
            });
        }

        // The account takes no orders before it is reconciled.
        if !self.model.is_reconciled {
            return;
        }

        let touched = self.position_of(event);
        for position in self.model.positions() {
            if touched == Some(position) || self.is_due(ALL_POSITIONS_EVERY) {
                self.probe_exit(position);
                self.probe_runaway(position);
            }
        }
        self.probe_gate();
        self.probe_cancels();
    }

    /// Returns whether a costly probe has its turn. The time of the step decides, so that a replay has the
    /// same turns.
    fn is_due(&self, every: i64) -> bool {
        self.is_thorough || self.model.now_ms % every == 0
    }

    /// Returns the position that an event is about; `None` if it is about no single one.
    fn position_of(&self, event: &Event) -> Option<Position> {
        match *event {
            Event::Submit(request) => Some(request.position),
            Event::Amend(amendment) => Some(self.model.orders[&amendment.order].request.position),
            Event::Report(report) => Some(report.order.position),
            Event::Difference(position, _) => Some(position),
            _ => None,
        }
    }
}
