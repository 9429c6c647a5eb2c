//! External orders: those that a venue has shown, and that were not submitted here.
//!
//! Such an order was placed by hand, or it is *restored*: this cluster placed it after the backup from which it was restored.
//! Its strategy is unknown in both cases, so it never counts for a strategy's position. It can be a leg of an *order list*,
//! such as an OCO (one cancels the other).

use crate::VenueOrderId;
use crate::orders::id::ClientOrderId;
use crate::orders::order::{Order, Origin};
use crate::orders::report::Fact;
use crate::trading::scope::{Holder, PositionKey};

impl Order {
    /// Returns the position for which the order counts.
    pub fn position_key(&self) -> PositionKey {
        let holder = match &self.origin {
            Origin::Intent(intent) => Holder::Strategy(intent.strategy.clone()),
            Origin::External { restored: Some(_), .. } => Holder::Restored,
            Origin::External { restored: None, .. } => Holder::ByHand,
        };
        PositionKey { account: self.account().clone(), symbol: self.symbol().clone(), holder }
    }

    /// Returns the client order id of an order that this cluster placed after the backup from which it was restored.
    pub fn restored_id(&self) -> Option<ClientOrderId> {
        if let Origin::External { restored, .. } = self.origin { restored } else { None }
    }

    /// Returns the venue's id of the order list of an external order, if one was reported.
    pub fn list(&self) -> Option<&VenueOrderId> {
        if let Origin::External { list, .. } = &self.origin { list.as_ref() } else { None }
    }

    /// Returns whether the fact names an order list, and this is an external order that has none yet.
    pub(super) fn lacks_list(&self, fact: &Fact) -> bool {
        matches!((&self.origin, fact), (Origin::External { list: None, .. }, Fact::Listed(_)))
    }

    /// Records the order list that a fact names for an external order. Returns whether it was new: the first list stays.
    pub(super) fn join_list(&mut self, fact: &Fact) -> bool {
        let (Origin::External { list: list @ None, .. }, Fact::Listed(id)) = (&mut self.origin, fact) else {
            return false;
        };

        *list = Some(id.clone());
        true
    }
}
