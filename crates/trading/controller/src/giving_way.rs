//! A leader that cannot trade an account gives way to a node that can trade that one too, and all that the
//! leader can.
//!
//! The cause can be its route, its key, or the kind of venue in its config file. The successor tries route
//! and key first, so a fault that all nodes share moves nothing. Each such hand-over gains an account, so it
//! needs no cooldown.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use consensus::TradingCheck;
use domain::{AccountId, NodeId};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join, join_all};
use tokio::time::{Instant, sleep};
use venue::{Purpose, Signal};

use crate::account::AccountHandle;
use crate::controller::{Controller, Inner};
use crate::limits::{GIVE_WAY_AFTER, HAND_OVER_DELAY, ROUND_PAUSE, SUCCESSOR_SEARCH_PAUSE};

/// Answers the replica's questions about the accounts that this node can trade. Its reference is weak,
/// because the controller owns the replica, and the replica owns this.
pub(crate) struct Check(pub(crate) Weak<Inner>);

impl TradingCheck for Check {
    fn can_use(&self, account: &AccountId) -> bool {
        self.0.upgrade().is_some_and(|inner| Controller(inner).usable_account(account).is_some())
    }

    /// Probes the exchanges of these accounts and checks their keys, so that this node's report of what it
    /// can trade is current.
    fn verify(&self, accounts: Vec<AccountId>) -> BoxFuture<'static, ()> {
        let controller = self.0.upgrade().map(Controller);
        async move {
            let Some(controller) = controller else { return };
            let handles = Vec::from_iter(accounts.iter().filter_map(|id| controller.usable_account(id)));

            // An exchange that is lost already counts as untradable, so neither it nor its keys are tried.
            let mut exchanges = controller.exchanges();
            exchanges.retain(|exchange| {
                !exchange.reachability.is_lost()
                    && handles.iter().any(|handle| *handle.venue() == exchange.venue)
            });

            let probes = join_all(exchanges.iter().map(|exchange| controller.probe_unless_paused(exchange)));
            let is_reached = |handle: &&Arc<AccountHandle>| !handle.exchange().reachability.is_lost();
            let keys = join_all(handles.iter().filter(is_reached).map(|handle| controller.try_key(handle)));
            join(probes, keys).await;
        }
        .boxed()
    }
}

/// The loop that hands leadership over while this node cannot trade.
pub(crate) struct GivingWay<'a> {
    pub(crate) controller: &'a Controller,
}

impl GivingWay<'_> {
    /// Hands leadership over whenever another node can trade more accounts than this one. Never returns.
    pub(crate) async fn run(self) {
        let mut role = self.controller.0.replica.watch_role();
        loop {
            while !self.controller.leads() {
                role.changed().await;
            }

            if let Some((successor, reason)) = self.await_successor().await {
                self.controller.0.replica.resign(successor, &reason).await;

                // This node still leads, so the hand-over has failed. Each attempt costs an election, so the
                // next one waits.
                if self.controller.leads() {
                    sleep(HAND_OVER_DELAY).await;
                }
            }
        }
    }

    /// Returns a node that trades more than this leader, and the reason for the audit history; `None` once
    /// this node leads no more.
    async fn await_successor(&self) -> Option<(NodeId, String)> {
        let mut unable_since = BTreeMap::new();
        loop {
            sleep(ROUND_PAUSE).await;
            if !self.controller.leads() {
                return None;
            }

            // While this node leads, the reconciliation of an account shows whether its key works.
            for handle in self.controller.accounts() {
                let faults = handle.faults.lock();
                handle.is_key_refused.store(faults.key.is_some() || faults.has_foreign_key, Relaxed);
            }

            let untradable = self.controller.0.replica.untradable_accounts();
            unable_since.retain(|account, _| untradable.contains(account));
            for account in untradable {
                unable_since.entry(account).or_insert_with(Instant::now);
            }

            // The newest fault counts, so that an account that no node can trade does not shorten the wait
            // for another.
            let Some((account, &since)) = unable_since.iter().max_by_key(|(_, since)| **since) else {
                continue;
            };
            if since.elapsed() >= GIVE_WAY_AFTER {
                if let Some(successor) = self.confirmed_successor(since).await {
                    return Some((successor, self.obstacle_to(account)));
                }
                sleep(SUCCESSOR_SEARCH_PAUSE).await;
            }
        }
    }

    /// Returns a voter that can trade more accounts than this leader, whose newest fault began at `since`.
    /// Returns `None` if there is none, or if a last check shows that this node's faults have changed.
    async fn confirmed_successor(&self, since: Instant) -> Option<NodeId> {
        let untradable = self.controller.0.replica.untradable_accounts();
        let successor = self.controller.0.replica.voter_trading_more(since).await?;

        // The exchange may be back for all nodes, and the other one only saw it first.
        let mut exchanges = self.controller.exchanges();
        exchanges.retain(|exchange| {
            self.controller.accounts_at(exchange).iter().any(|handle| untradable.contains(&handle.account))
        });
        join_all(exchanges.iter().map(|exchange| self.controller.probe_unless_paused(exchange))).await;

        // A refused key may work again too, which the reconciler would find only at its next check.
        let mut refused = self.controller.accounts();
        refused.retain(|handle| untradable.contains(&handle.account) && handle.is_key_refused.load(Relaxed));
        let works_again = async |handle| {
            self.controller.try_key(handle).await && self.controller.is_key_of_account(handle).await
        };
        if join_all(refused.iter().map(|handle| works_again(handle))).await.contains(&true) {
            return None;
        }

        (self.controller.0.replica.untradable_accounts() == untradable).then_some(successor)
    }

    /// Describes why this leader cannot trade an account, for the audit history.
    fn obstacle_to(&self, account: &AccountId) -> String {
        match self.controller.account(account) {
            Some(handle) if self.controller.has_market_conflict(&handle) => {
                format!("the leader's config file has the wrong kind for {}", handle.venue())
            }
            Some(handle) if self.controller.usable_account(account).is_some() => {
                format!("the leader has no way to {}", handle.venue())
            }
            _ => format!("the leader has no working API key for {account}"),
        }
    }
}

impl Controller {
    /// Returns an account, unless its key or its kind of venue keeps this node from trading it.
    fn usable_account(&self, account: &AccountId) -> Option<Arc<AccountHandle>> {
        let handle = self.account(account)?;
        let has_working_key = handle.adapter.has_key() && !handle.is_key_refused.load(Relaxed);
        (has_working_key && !self.has_market_conflict(&handle)).then_some(handle)
    }

    fn has_market_conflict(&self, handle: &AccountHandle) -> bool {
        let state = self.0.replica.local();
        let account = state.trading().configuration.account(&handle.account);
        account.is_some_and(|account| handle.market_conflict(account).is_some())
    }

    /// Returns whether the exchange names the account that the log expects for a key, or one that the desk
    /// does not have yet.
    async fn is_key_of_account(&self, handle: &AccountHandle) -> bool {
        let Ok(holdings) = handle.adapter.holdings().await else { return false };
        let identity = self.identify(handle, &*handle.adapter, &holdings.number).await;
        identity.is_ok_and(|identity| identity.fault().is_none())
    }

    /// Returns whether a test order has shown that an account's key may trade; false if none could be sent.
    /// Only the exchange's refusal of the key is noted: any other error says nothing about it.
    async fn try_key(&self, handle: &AccountHandle) -> bool {
        let Some(symbol) = self.any_symbol(handle.venue()) else { return false };
        if handle.exchange().admit(Purpose::Query).is_err() {
            return false;
        }

        let checked = handle.adapter.check_key(&symbol).await;
        if checked.as_ref().is_err_and(|error| error.signal == Signal::Unauthorized) {
            handle.is_key_refused.store(true, Relaxed);
        }
        checked.is_ok()
    }
}
