//! The accounts and exchanges of this node, and its role: all that the loops of the controller share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use consensus::Replica;
use consensus::environment::Spawn;
use domain::orders::order::TermAndTime;
use domain::trading::account::AccountMode;
use domain::{AccountId, Audit, VenueId};
use observe::Distribution;
use tokio::sync::watch;
use tokio::time::timeout;
use venue::Exchange;

use crate::account::AccountHandle;
use crate::duplicates::Proposals;
use crate::in_flight::InFlight;
use crate::limits::ANSWER_TIMEOUT;
use crate::shared_exchange::SharedExchange;

/// An account for which this node has an API key.
#[derive(Clone)]
pub struct Account {
    /// The exchange that the key belongs to, as the desk's file names it.
    pub venue: VenueId,
    /// The adapter that signs requests with the key.
    pub exchange: Arc<dyn Exchange>,
}

/// Accounts by their names in the desk's file.
pub type Accounts = BTreeMap<AccountId, Account>;

/// Step in the sending of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The order gets its timestamp, and is then proposed to the log.
    Proposed,
    /// The log has authorised the order.
    Authorized,
    /// The first byte of the order leaves this process.
    Sent,
    /// The exchange has answered, or there will be no answer.
    Answered,
    /// The log has the answer.
    Recorded,
}

impl Step {
    pub const ALL: [Self; 5] = [Self::Proposed, Self::Authorized, Self::Sent, Self::Answered, Self::Recorded];

    pub fn name(self) -> &'static str {
        match self {
            Self::Proposed => "proposed",
            Self::Authorized => "authorized",
            Self::Sent => "sent",
            Self::Answered => "answered",
            Self::Recorded => "recorded",
        }
    }
}

/// Called at each step of each order, on the thread that sends it. It must return at once.
pub type Observer = Arc<dyn Fn(Step) + Send + Sync>;

/// Sends the orders that this node authorises while it leads. Cheap to clone.
#[derive(Clone)]
pub struct Controller(pub(crate) Arc<Inner>);

pub(crate) type Handles = BTreeMap<AccountId, Arc<AccountHandle>>;

pub(crate) struct Inner {
    pub(crate) replica: Replica,
    pub(crate) spawn: Arc<dyn Spawn>,
    pub(crate) background: Arc<dyn Spawn>,
    pub(crate) observer: Observer,
    /// Accounts are only added: an order in flight must keep its adapter until its outcome is recorded.
    pub(crate) accounts: Arc<watch::Sender<Handles>>,
    /// Orders whose submission waits for an answer.
    pub(crate) placing: InFlight,
    /// Orders whose cancel waits for an answer.
    pub(crate) canceling: InFlight,
    /// Orders whose amendment waits for an answer.
    pub(crate) amending: InFlight,
    pub(crate) proposals: Proposals,
}

impl Controller {
    pub(crate) fn account(&self, id: &AccountId) -> Option<Arc<AccountHandle>> {
        self.0.accounts.borrow().get(id).cloned()
    }

    pub(crate) fn accounts(&self) -> Vec<Arc<AccountHandle>> {
        self.0.accounts.borrow().values().cloned().collect()
    }

    /// Returns the accounts that share an exchange.
    pub(crate) fn accounts_at(&self, exchange: &SharedExchange) -> Vec<Arc<AccountHandle>> {
        let handles = self.0.accounts.borrow();
        handles.values().filter(|handle| *handle.venue() == exchange.venue).cloned().collect()
    }

    /// Returns the exchanges for which this node has accounts, sorted by venue.
    pub(crate) fn exchanges(&self) -> Vec<Arc<SharedExchange>> {
        let handles = self.0.accounts.borrow();
        let by_venue = BTreeMap::from_iter(handles.values().map(|handle| (handle.venue(), &handle.exchange)));
        by_venue.into_values().cloned().collect()
    }

    /// Returns by how many milliseconds the clock of each exchange is ahead of this wall clock. Exchanges
    /// whose clock was not measured are missing.
    pub fn clock_differences(&self, wall_ms: i64) -> Vec<(VenueId, i64)> {
        let mut differences = Vec::new();
        for exchange in self.exchanges() {
            if let Some(exchange_ms) = exchange.adapter.venue().now_ms() {
                differences.push((exchange.venue.clone(), exchange_ms - wall_ms));
            }
        }
        differences
    }

    /// Returns the times from the authorisation of an order to its answer, for each exchange.
    pub fn order_durations(&self) -> Vec<(VenueId, Distribution)> {
        let exchanges = self.exchanges().into_iter();
        exchanges.map(|exchange| (exchange.venue.clone(), exchange.order_durations.read())).collect()
    }

    /// Returns whether the event stream of each followed account is connected and not silent; nothing unless
    /// this node leads.
    pub fn event_streams(&self) -> Vec<(AccountId, bool)> {
        if !self.leads() {
            return Vec::new();
        }

        let mut streams = Vec::new();
        for handle in self.accounts() {
            if self.follows(&handle) && !handle.is_bridged() {
                streams.push((handle.account.clone(), handle.has_events.load(Ordering::Relaxed)));
            }
        }
        streams
    }

    /// Waits until this node leads, and returns the term.
    pub(crate) async fn wait_for_leadership(&self) -> u64 {
        let mut role = self.0.replica.watch_role();
        loop {
            if let Some(term) = self.leader_term() {
                return term;
            }
            role.changed().await;
        }
    }

    /// Waits until this node no longer leads in `term`.
    pub(crate) async fn wait_until_deposed(&self, term: u64) {
        let mut role = self.0.replica.watch_role();
        while self.leads_in(term) {
            role.changed().await;
        }
    }

    /// Returns whether the cluster sends orders for this account, by the desk's present configuration.
    pub(crate) fn sends_for(&self, handle: &AccountHandle) -> bool {
        let state = self.0.replica.local();
        let account = state.trading().configuration.account(&handle.account);
        account.is_some_and(|account| account.mode == AccountMode::Gateway && handle.serves(account))
    }

    /// Returns whether the cluster sends cancels for an account: a gateway account, or one that has left the
    /// desk with open orders.
    pub(crate) fn cancels_for(&self, handle: &AccountHandle) -> bool {
        let is_removed = self.0.replica.local().trading().configuration.account(&handle.account).is_none();
        is_removed || self.sends_for(handle)
    }

    /// Returns whether the leader reconciles this account: a gateway account, or a watched one.
    pub(crate) fn follows(&self, handle: &AccountHandle) -> bool {
        let state = self.0.replica.local();
        let account = state.trading().configuration.account(&handle.account);
        account.is_some_and(|account| account.is_followed() && handle.serves(account))
            && handle.exchange().kind_conflict(&state.trading().configuration).is_none()
    }

    /// Returns whether the desk has an account at this exchange, whether the cluster or its bots send the
    /// orders.
    pub(crate) fn trades_at(&self, venue: &VenueId) -> bool {
        self.0.replica.local().trading().configuration.accounts().any(|account| account.venue == *venue)
    }

    /// Returns the term in which this node leads. This is its own belief, without a quorum round.
    pub(crate) fn leader_term(&self) -> Option<u64> {
        self.0.replica.stamp().map(|timestamp| timestamp.term)
    }

    pub(crate) fn leads(&self) -> bool {
        self.leader_term().is_some()
    }

    pub(crate) fn leads_in(&self, term: u64) -> bool {
        self.leader_term() == Some(term)
    }

    /// Returns `term` with the present log time. A node that no longer leads has only the time of its state.
    pub(crate) fn term_and_time(&self, term: u64) -> TermAndTime {
        let now = match self.0.replica.stamp() {
            Some(timestamp) => timestamp.time,
            None => self.0.replica.local().now(),
        };
        TermAndTime { term, now }
    }

    /// Creates the audit record of an action of this node.
    pub(crate) fn audit(&self, action: &str, subject: String, reason: &str) -> Audit {
        let wall_ms = self.0.replica.wall_ms();
        let actor = format!("node {}", self.0.replica.node());
        Audit { wall_ms, actor, action: action.into(), subject, reason: reason.into() }
    }

    /// Waits for the answers that are pending, for a planned stop. The next leader resolves orders that have
    /// none by then.
    pub async fn finish(&self) {
        let answered = async {
            self.0.placing.all_answered().await;
            self.0.canceling.all_answered().await;
            self.0.amending.all_answered().await;
        };
        if timeout(ANSWER_TIMEOUT, answered).await.is_err() {
            tracing::warn!("stopping while orders wait for answers; the next leader resolves them");
        }
    }
}
