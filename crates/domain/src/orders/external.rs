//! External orders: the position that each counts for, its client order id after a restore, and its order list.
//!
//! `state/reports.rs` records them from reports of the venue. Nothing can fail here.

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

    pub fn list(&self) -> Option<&VenueOrderId> {
        if let Origin::External { list, .. } = &self.origin { list.as_ref() } else { None }
    }

    pub(super) fn lacks_list(&self, fact: &Fact) -> bool {
        matches!((&self.origin, fact), (Origin::External { list: None, .. }, Fact::Listed(_)))
    }

    /// Notes the order list that a fact names. Returns whether it was new.
    pub(super) fn join_list(&mut self, fact: &Fact) -> bool {
        let (Origin::External { list: list @ None, .. }, Fact::Listed(id)) = (&mut self.origin, fact) else {
            return false;
        };
        *list = Some(id.clone());
        true
    }
}
