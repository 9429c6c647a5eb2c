//! External orders: where each comes from, and for whose position it counts.

use crate::digest::Hasher;
pub use crate::orders::forced_cause::ForcedCause;
use crate::orders::id::ClientOrderId;
use crate::orders::order::{Order, Origin};
use crate::orders::report::{Fact, OrderName, Report};
use crate::trading::scope::{Holder, PositionKey};
use crate::{AccountId, ExternalClientId, LogTime, StrategyId, Symbol, VenueOrderId};

/// Origin of an *external* order: one that the venue has shown, and that was not submitted here, so it has no
/// intent. It was placed by hand, for example on the exchange's website, or it is forced or restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct External {
    pub account: AccountId,
    pub symbol: Symbol,
    /// Client order id of a *restored* order: one that this cluster placed after the backup from which it was
    /// restored. Suppose that the backup is from 12:00, and a bot placed a stop at 12:05. The log has lost
    /// that stop, so the leader finds it at the venue, but cannot know its strategy. It counts as restored
    /// until a strategy adopts it.
    pub restored: Option<ClientOrderId>,
    /// Venue's id of its order list, such as an OCO.
    pub list: Option<VenueOrderId>,
    /// The order's *owner*, for whose position it counts: the strategy that has adopted it. On a futures
    /// account it is otherwise the owner of its symbol, because the venue has only that one position.
    pub owner: Option<StrategyId>,
    pub forced: Option<ForcedCause>,
    /// Client order id, if no cluster has made it.
    pub client_id: Option<ExternalClientId>,
    /// Time at which its owner adopted it.
    pub adopted_at: Option<LogTime>,
}

impl Order {
    /// Returns the position for which the order counts.
    pub fn position_key(&self) -> PositionKey {
        let holder = match &self.origin {
            Origin::Intent(intent) => Holder::Strategy(intent.strategy.clone()),
            Origin::External(external) => external.holder(),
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

    /// Returns the strategy whose bot acts on the order: the one that has submitted or adopted it.
    pub fn acting_strategy(&self) -> Option<&StrategyId> {
        self.strategy().filter(|_| !self.is_external() || self.is_adopted())
    }

    /// Returns the time since which a strategy answers for the order: that of its authorisation, or of its
    /// adoption.
    pub fn answerable_since(&self) -> Option<LogTime> {
        match self.as_external() {
            Some(external) => external.adopted_at,
            None => self.authorization.map(|authorization| authorization.at),
        }
    }

    pub fn is_adopted(&self) -> bool {
        self.as_external().is_some_and(|external| external.adopted_at.is_some())
    }

    /// Returns whether a restore has lost the order, and no strategy has adopted it since.
    pub fn is_restored(&self) -> bool {
        self.restored_id().is_some() && !self.is_adopted()
    }

    /// Returns whether the order is neither of this cluster nor adopted, so that no lease and no kill switch
    /// covers it.
    pub fn is_by_hand(&self) -> bool {
        self.is_external() && self.restored_id().is_none() && !self.is_adopted()
    }

    /// Returns the id under which the bot of an adopted order knew it: its id in the lost cluster, or else
    /// the venue's. A stop on futures keeps its id as a stop.
    pub fn former_id(&self) -> Option<String> {
        if let Some(intent) = self.intent() {
            return intent.options.former_id.map(|id| id.to_string());
        }

        let external = self.as_external().filter(|_| self.is_adopted())?;
        if let Some(restored) = external.restored {
            return Some(restored.order.to_string());
        }

        match self.venue_stop_id() {
            Some(id) => id.as_stop().map(str::to_owned),
            None => self.venue_order_id().map(|id| id.to_string()),
        }
    }

    /// Returns the client order id that another program has given an external order.
    pub fn external_client_id(&self) -> Option<&ExternalClientId> {
        self.as_external()?.client_id.as_ref()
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

    /// Gives an external order to another owner. `adopted_at` is the time of the adoption, if it is one.
    pub(crate) fn set_owner(&mut self, owner: StrategyId, adopted_at: Option<LogTime>) {
        if let Origin::External(external) = &mut self.origin {
            external.owner = Some(owner);
            external.adopted_at = adopted_at;
        }
    }

    /// Returns whether an external stop on futures is one order together with the order that it triggers, as
    /// a submitted stop is. The bot of an adopted stop needs that, and only a client order id links the two.
    pub(super) fn includes_triggered_order(&self) -> bool {
        let has_client_id = self.restored_id().is_some() || self.external_client_id().is_some();
        self.is_adopted() && has_client_id && self.venue_stop_id().is_some()
    }

    /// Returns whether a report is the first about the order that this adopted stop has triggered.
    pub(crate) fn awaits_triggered_order(&self, report: &Report) -> bool {
        let has_client_id = match &report.order {
            OrderName::Client(client) => self.restored_id() == Some(*client),
            _ => report.client_id.is_some() && report.client_id.as_ref() == self.external_client_id(),
        };

        // The venue keeps the client order ids of stops apart from those of orders, so another order can have
        // the same one.
        let has_side = report.terms.as_ref().is_none_or(|terms| self.side() == Some(terms.side));
        has_client_id
            && has_side
            && report.has_order_id()
            && self.includes_triggered_order()
            && self.venue_order_id().is_none()
    }

    /// Returns whether two external orders in one symbol have the same client order id.
    pub(crate) fn shares_client_id(&self, other: &Self) -> bool {
        let Some((own, other)) = self.as_external().zip(other.as_external()) else { return false };
        (own.restored.is_some() || own.client_id.is_some())
            && (own.restored, &own.client_id) == (other.restored, &other.client_id)
            && (&own.account, &own.symbol) == (&other.account, &other.symbol)
    }

    /// Returns whether the report has a client order id, and this is an external order that has none yet.
    pub(super) fn lacks_client_id(&self, report: &Report) -> bool {
        report.client_id.is_some() && self.as_external().is_some_and(|external| external.client_id.is_none())
    }

    /// Records the client order id of an external order. Returns whether it was new: the first stays.
    pub(super) fn join_client_id(&mut self, report: &Report) -> bool {
        let is_new = self.lacks_client_id(report);
        if is_new && let Origin::External(external) = &mut self.origin {
            external.client_id.clone_from(&report.client_id);
        }
        is_new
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
        Self {
            account,
            symbol,
            restored: None,
            list: None,
            owner: None,
            forced: None,
            client_id: None,
            adopted_at: None,
        }
    }

    /// Returns the holder of the position for which the order counts.
    fn holder(&self) -> Holder {
        match self {
            Self { owner: Some(owner), .. } => Holder::Strategy(owner.clone()),
            Self { restored: Some(_), .. } => Holder::Restored,
            _ => Holder::ByHand,
        }
    }

    /// Returns the length of all its texts.
    pub(super) fn text_bytes(&self) -> usize {
        let list = self.list.as_ref().map_or(0, |id| id.as_str().len());
        let owner = self.owner.as_ref().map_or(0, |id| id.as_str().len());
        let client_id = self.client_id.as_ref().map_or(0, |id| id.as_str().len());
        self.account.as_str().len() + self.symbol.as_str().len() + list + owner + client_id
    }

    /// Adds the origin to the digest of its order. Optional fields count only if they are set, so that older
    /// orders keep theirs.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { account, symbol, restored, list, owner, forced, client_id, adopted_at } = self;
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
        if let Some(id) = client_id {
            hasher.bytes(b"client id").bytes(id.as_str().as_bytes());
        }
        if let Some(at) = adopted_at {
            hasher.bytes(b"adopted").u64(at.as_ns());
        }
    }
}
