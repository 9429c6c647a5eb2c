//! External orders: those that a venue has shown, and that were not submitted here.
//!
//! Such an order was placed by hand, or *forced* by the venue, or it is *restored*: this cluster placed it
//! after the backup from which it was restored. It can be a leg of an *order list*, such as an OCO (one
//! cancels the other).
//!
//! On a spot account its strategy is unknown, so it never counts for a strategy's position. On a futures
//! account it counts for the owner of its symbol, because the venue has only that one position.

use crate::digest::Hasher;
pub use crate::orders::forced_cause::ForcedCause;
use crate::orders::id::ClientOrderId;
use crate::orders::order::{Order, Origin};
use crate::orders::report::Fact;
use crate::trading::scope::{Holder, PositionKey};
use crate::{AccountId, StrategyId, Symbol, VenueOrderId};

/// Origin of an external order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct External {
    pub account: AccountId,
    pub symbol: Symbol,
    /// Client order id, if this cluster placed the order after the backup from which it was restored.
    pub restored: Option<ClientOrderId>,
    /// Venue's id of its order list, such as an OCO.
    pub list: Option<VenueOrderId>,
    /// Strategy that owned the symbol on a futures account when the order was recorded.
    pub owner: Option<StrategyId>,
    pub forced: Option<ForcedCause>,
}

impl Order {
    /// Returns the position for which the order counts.
    pub fn position_key(&self) -> PositionKey {
        let holder = match &self.origin {
            Origin::Intent(intent) => Holder::Strategy(intent.strategy.clone()),
            Origin::External(External { owner: Some(owner), .. }) => Holder::Strategy(owner.clone()),
            Origin::External(External { restored: Some(_), .. }) => Holder::Restored,
            Origin::External(_) => Holder::ByHand,
        };

        let account = self.account().clone();
        let symbol = self.symbol().clone();
        PositionKey { account, symbol, position_side: self.position_side(), holder }
    }

    /// Returns the strategy that has submitted the order, or for which an external one counts.
    pub fn strategy(&self) -> Option<&StrategyId> {
        match &self.origin {
            Origin::Intent(intent) => Some(&intent.strategy),
            Origin::External(external) => external.owner.as_ref(),
        }
    }

    /// Returns the client order id of an order that this cluster placed after the backup from which it was
    /// restored.
    pub fn restored_id(&self) -> Option<ClientOrderId> {
        self.as_external()?.restored
    }

    /// Returns the venue's id of the order list of an external order, if one was reported.
    pub fn list(&self) -> Option<&VenueOrderId> {
        self.as_external()?.list.as_ref()
    }

    /// Returns why the venue itself has placed the order; `None` for any other order.
    pub fn forced(&self) -> Option<ForcedCause> {
        self.as_external()?.forced
    }

    /// Returns whether a fact is the first report that the venue has forced the order, or that its trigger
    /// has failed. Only the first raises a problem: a repetition must not bring back one that an operator has
    /// dealt with.
    pub(crate) fn lacks_futures_fact(&self, fact: &Fact) -> bool {
        match fact {
            Fact::Forced(_) => self.extends_origin(fact),
            Fact::TriggerFailed(_) => self.venue.ends.expired.is_none(),
            _ => false,
        }
    }

    /// Returns the origin of an external order; `None` for one that was submitted here.
    fn as_external(&self) -> Option<&External> {
        if let Origin::External(external) = &self.origin { Some(external) } else { None }
    }

    /// Returns whether the fact names an order list or a cause, and this is an external order that has none
    /// yet.
    pub(super) fn extends_origin(&self, fact: &Fact) -> bool {
        self.as_external().is_some_and(|external| match fact {
            Fact::Listed(_) => external.list.is_none(),
            Fact::Forced(_) => external.forced.is_none(),
            _ => false,
        })
    }

    /// Records the order list or the cause that a fact names for an external order. Returns whether it was
    /// new: the first stays.
    pub(super) fn join_origin(&mut self, fact: &Fact) -> bool {
        let is_new = self.extends_origin(fact);
        match (&mut self.origin, fact) {
            (Origin::External(external), Fact::Listed(id)) if is_new => external.list = Some(id.clone()),
            (Origin::External(external), Fact::Forced(cause)) if is_new => external.forced = Some(*cause),
            _ => {}
        }
        is_new
    }
}

impl External {
    /// Returns the origin of an order of which only the account and the symbol are known.
    pub fn new(account: AccountId, symbol: Symbol) -> Self {
        Self { account, symbol, restored: None, list: None, owner: None, forced: None }
    }

    /// Returns the length of all its texts.
    pub(super) fn text_bytes(&self) -> usize {
        let list = self.list.as_ref().map_or(0, |id| id.as_str().len());
        let owner = self.owner.as_ref().map_or(0, |id| id.as_str().len());
        self.account.as_str().len() + self.symbol.as_str().len() + list + owner
    }

    /// Adds the origin to the digest of its order. Optional fields count only if they are set, so that older
    /// orders keep theirs.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { account, symbol, restored, list, owner, forced } = self;
        hasher.bytes(account.as_str().as_bytes()).bytes(symbol.as_str().as_bytes());

        if let Some(id) = restored {
            hasher.bytes(b"restored").bytes(id.to_string().as_bytes());
        }
        if let Some(id) = list {
            hasher.bytes(b"list").bytes(id.as_str().as_bytes());
        }
        if let Some(id) = owner {
            hasher.bytes(b"owner").bytes(id.as_str().as_bytes());
        }
        if let Some(cause) = forced {
            hasher.bytes(b"forced").u64(*cause as u64);
        }
    }
}
