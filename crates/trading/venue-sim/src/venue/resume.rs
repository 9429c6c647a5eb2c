//! The parts of the exchange that the journal records.
//!
//! The journal takes the changes after each request, and the complete state when it is rewritten.

use super::{PRODUCTS, Venue};
use crate::journal::{Line, Recorder};
use crate::limits::JOURNAL_ROWS_PER_LINE;

impl Venue {
    /// Starts to collect changes for a journal.
    pub(crate) fn record(&mut self) {
        for product in PRODUCTS {
            self.segment_mut(product).recorder = Some(Recorder::default());
        }
    }

    /// Returns whether rows were wiped or aged since the last call. An appended line cannot express that, so
    /// the journal must be rewritten.
    pub(crate) fn take_needs_rewrite(&mut self) -> bool {
        std::mem::take(&mut self.needs_rewrite)
    }

    /// Returns the changes since the last call; `None` if there are none.
    pub(crate) fn take_changes(&mut self) -> Option<Line> {
        let [spot, futures] = PRODUCTS.map(|product| {
            let segment = self.segment_mut(product);
            segment.recorder.as_mut()?.take(&segment.engine, &segment.truth)
        });
        let wallet = self.wallet.take_changed();
        let has_changed = spot.is_some() || futures.is_some() || !wallet.is_empty();
        has_changed.then(|| Line { names: Some(self.names.state()), spot, futures, wallet })
    }

    /// Writes the complete state, line by line.
    pub(crate) fn write_everything(&mut self, write: &mut dyn FnMut(&Line)) {
        write(&Line { names: Some(self.names.state()), ..Line::default() });

        // All movements are written here, so none is left for the next appended line.
        self.wallet.take_changed();
        let movements: Vec<_> = self.wallet.movements().cloned().collect();
        for movements in movements.chunks(JOURNAL_ROWS_PER_LINE) {
            write(&Line { wallet: movements.to_vec(), ..Line::default() });
        }

        for product in PRODUCTS {
            let segment = self.segment_mut(product);
            if let Some(recorder) = &mut segment.recorder {
                let write = &mut |change| write(&Line::of(product, change));
                recorder.write_everything(&segment.engine, &segment.truth, write);
            }
        }
    }
}
