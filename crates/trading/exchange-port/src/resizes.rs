//! Joins a stop and its resized successor, so that the bot sees one order that has become smaller.
//!
//! The exchange cancels the stop, and then places the successor. A bot that saw the cancel would place
//! another stop. So the end of the stop is held back until the successor has an outcome, and shown only if
//! that fails.

use std::collections::BTreeMap;

use crate::limits::CLOSED_KEPT_MAX;
use crate::order::{Order, Stage};

/// The stops that have a successor, by their ids in the log.
#[derive(Default)]
pub(crate) struct Resizes(BTreeMap<u64, Resize>);

enum Resize {
    /// The exchange has not shown the successor yet. This has the canceled stop, once that has arrived.
    Pending(Option<Box<Order>>),
    Done,
}

/// The version that the view gets for one from the log.
pub(crate) enum Admitted {
    Nothing,
    Version(Order),
    /// The order takes the place of the stop with the id `replaced`.
    Successor {
        order: Order,
        replaced: u64,
    },
}

impl Resizes {
    pub(crate) fn admit(&mut self, order: Order) -> Admitted {
        // A successor can be replaced in its turn, so this comes first.
        match self.0.get_mut(&order.id) {
            Some(Resize::Done) => return Admitted::Nothing,
            Some(Resize::Pending(canceled)) if order.stage == Stage::Canceled => {
                *canceled = Some(Box::new(order));
                return Admitted::Nothing;
            }
            Some(Resize::Pending(_)) | None => {}
        }
        let Some((replaced, _)) = order.resizing() else { return Admitted::Version(order) };

        if order.stage.is_placed() {
            self.0.insert(replaced, Resize::Done);
            if self.0.len() > CLOSED_KEPT_MAX {
                self.0.pop_first();
            }
            return Admitted::Successor { order, replaced };
        }
        if !order.stage.is_closed() {
            self.0.entry(replaced).or_insert(Resize::Pending(None));
            return Admitted::Nothing;
        }

        // This attempt has failed, but a later one may have succeeded already.
        match self.0.remove(&replaced) {
            Some(Resize::Pending(Some(canceled))) => return Admitted::Version(*canceled),
            Some(Resize::Done) => _ = self.0.insert(replaced, Resize::Done),
            Some(Resize::Pending(None)) | None => {}
        }
        Admitted::Nothing
    }
}
