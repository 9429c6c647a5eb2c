//! The API keys of this node: checks them while it does not lead, so that a key that does not work is found before a
//! failover, and checks a new key before it replaces the old one.
//!
//! `node` starts it with the node, and offers the keys that have changed at each SIGHUP. A key passes if it belongs to
//! the account that the log knows, and may trade. Otherwise it is logged as an error, and `tenure status` shows it. A
//! check without an answer is repeated after 5 s.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::trading::breaker::venue_failures::VenueFailures;
use domain::{AccountId, AccountNumber, Symbol, VenueId};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use venue::{Exchange, ReadError, ReadKind, Signal};

use crate::account::AccountHandle;
use crate::budget::Priority;
use crate::controller::Controller;
use crate::limits::{KEY_CHECK_DELAY, KEY_INTERVAL, KEY_INTERVAL_REFUSED};

/// The API keys of this node. Cheap to clone.
#[derive(Clone)]
pub struct Keys {
    controller: Controller,
    refused: Arc<Mutex<BTreeMap<AccountId, Fault>>>,
    offers: mpsc::UnboundedSender<BTreeMap<AccountId, NewKey>>,
}

/// A key that is not in use yet.
pub struct NewKey {
    /// An adapter with this key, only for the check.
    pub exchange: Arc<dyn Exchange>,
    /// Makes the account use the key.
    pub adopt: Box<dyn FnOnce() + Send + Sync>,
}

#[derive(Clone, PartialEq)]
struct Fault {
    cause: String,
    is_of_new_key: bool,
}

/// The checks of one account's key: the new one if there is one, else the one in use.
#[derive(Default)]
struct Check {
    new_key: Option<NewKey>,
    /// The account of the key. It never changes, and its query is expensive.
    number: Option<AccountNumber>,
    next: Option<Instant>,
}

impl Keys {
    /// Starts to check the keys of the controller's accounts, in a task of its own.
    pub fn watch(controller: Controller) -> Self {
        let (offers, offered) = mpsc::unbounded_channel();
        let keys = Self { controller, refused: Arc::default(), offers };
        keys.controller.0.spawn.task("keys", Box::pin(keys.clone().run(offered)));
        keys
    }

    /// Has these keys checked at once, and used if they pass. They replace those of an earlier offer.
    pub fn offer(&self, keys: BTreeMap<AccountId, NewKey>) {
        // Without a receiver the node is stopping.
        let _ = self.offers.send(keys);
    }

    /// Returns the gateway and watched accounts whose key does not work at this node, each with the reason.
    pub fn faults(&self) -> BTreeMap<AccountId, String> {
        let inner = &self.controller.0;
        // While this node leads, the reconciliation of the account shows whether the key in use works.
        let follows = inner.replica.stamp().is_none();
        let fault = |id: &AccountId| match self.refused.lock().get(id) {
            Some(fault) if fault.is_of_new_key => Some(format!("its new key is not used: {}", fault.cause)),
            Some(fault) if follows => Some(fault.cause.clone()),
            _ if inner.accounts.get(id).is_some_and(|it| it.exchange.has_key()) => None,
            _ => Some("its file names no key that can be read".to_owned()),
        };
        let state = inner.replica.local();
        let followed = state.trading().configuration.accounts().filter(|it| it.is_followed());
        followed.filter_map(|account| Some((account.id.clone(), fault(&account.id)?))).collect()
    }

    async fn run(self, mut offered: mpsc::UnboundedReceiver<BTreeMap<AccountId, NewKey>>) {
        let mut checks = BTreeMap::new();
        loop {
            if let Ok(Some(keys)) = timeout(KEY_CHECK_DELAY, offered.recv()).await {
                let check = |(id, key)| (id, Check { new_key: Some(key), ..Check::default() });
                checks = keys.into_iter().map(check).collect();
                self.refused.lock().retain(|_, fault| !fault.is_of_new_key);
            }
            for (id, desk) in &self.controller.0.accounts {
                let check = checks.entry(id.clone()).or_default();
                // All nodes share an address, so a follower must leave the weight to a take-over.
                let priority = if check.new_key.is_some() { Priority::Urgent } else { Priority::Background };
                if self.is_due(desk, check).await
                    && let Some(_reservation) = desk.site.reserve(&[ReadKind::Holdings], priority)
                {
                    self.check(desk, check).await;
                }
            }
        }
    }

    async fn is_due(&self, desk: &AccountHandle, check: &Check) -> bool {
        let replica = &self.controller.0.replica;
        check.next.is_none_or(|at| Instant::now() >= at)
            && (check.new_key.is_some() || replica.stamp().is_none())
            && self.controller.follows(&desk.account, &desk.site.venue)
            // A node that lags may lack a ban, or the number of the account.
            && replica.read().await.is_ok()
    }

    async fn check(&self, desk: &AccountHandle, check: &mut Check) {
        let account = &desk.account;
        let cause = match self.find_fault(desk, check).await {
            Ok(cause) => cause,
            Err(ReadError { message, signal: Signal::Unauthorized | Signal::Blocked(_) }) => Some(message),
            // Any other error says nothing about the key.
            Err(_) => return,
        };
        check.next = Some(Instant::now() + if cause.is_some() { KEY_INTERVAL_REFUSED } else { KEY_INTERVAL });
        if let Some(cause) = cause {
            let fault = Fault { cause, is_of_new_key: check.new_key.is_some() };
            if self.refused.lock().insert(account.clone(), fault.clone()).as_ref() != Some(&fault) {
                tracing::error!(%account, is_new = fault.is_of_new_key, fault = fault.cause, "this node cannot trade with its API key");
            }
            return;
        }
        self.refused.lock().remove(account);
        if let Some(key) = check.new_key.take() {
            (key.adopt)();
            desk.key_replaced();
            tracing::info!(%account, "the new API key is in use");
            if self.controller.0.replica.stamp().is_some() {
                desk.site.breaker.decide("a new key works", VenueFailures::authorized);
            }
        }
    }

    /// Returns the fault of a key that belongs to another account. Fails if the key of a gateway account may not trade.
    async fn find_fault(&self, desk: &AccountHandle, check: &mut Check) -> Result<Option<String>, ReadError> {
        let exchange = check.new_key.as_ref().map_or(&desk.exchange, |key| &key.exchange);
        // First, because it is cheap, and a refused key is checked often.
        let trades = self.controller.sends_for(&desk.account, &desk.site.venue);
        if let Some(symbol) = self.any_symbol(&desk.site.venue).filter(|_| trades) {
            exchange.check_key(&symbol).await?;
        }
        let number = match &check.number {
            Some(number) => number,
            None => check.number.insert(exchange.holdings().await?.number),
        };
        let state = self.controller.0.replica.local();
        let other = state.trading().ledgers.number(&desk.account).filter(|known| *known != number);
        Ok(other
            .map(|known| format!("the key belongs to account {number} of the exchange, and not to {known}")))
    }

    fn any_symbol(&self, venue: &VenueId) -> Option<Symbol> {
        let state = self.controller.0.replica.local();
        state.trading().configuration.venue(venue)?.symbols.keys().next().cloned()
    }
}
