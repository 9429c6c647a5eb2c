//! One exchange, as all accounts of this node share it: its clock, its rate limit and its circuit breaker.
//!
//! `controller.rs` creates it when the node starts. A new leader first measures the clock, and asks the exchange
//! nothing else before. The same holds after a pause or an outage.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use consensus::Replica;
use domain::{AccountId, StrategyId, VenueId};
use observe::Histogram;
use tokio::sync::{Notify, watch};
use venue::{Exchange, ReadKind};

use crate::breaker::CircuitBreaker;
use crate::budget::{Budget, Priority, Reservation};
use crate::controller::{Account, Accounts};
use crate::limits::COMPARISON_LOAD_PERCENT;
use crate::reachability::Reachability;
use crate::rules::Rules;

pub(crate) struct SharedExchange {
    pub(crate) venue: VenueId,
    /// The client of any one account: clock and pauses belong to the address.
    pub(crate) exchange: Arc<dyn Exchange>,
    /// The accounts that this node has keys for.
    pub(crate) accounts: BTreeSet<AccountId>,
    pub(crate) breaker: Arc<CircuitBreaker>,
    pub(crate) way: Reachability,
    /// Times from the authorisation of an order to the answer of the exchange.
    pub(crate) order_durations: Histogram,
    pub(crate) rules: watch::Sender<Rules>,
    /// Whether refused orders or cancels suggest a halt, or cancels wait for its end.
    pub(crate) are_rules_doubted: AtomicBool,
    /// The term in which the clock was last measured.
    timed: AtomicU64,
    budget: Budget,
    wake: Notify,
    /// Notified after each answered probe of a node that does not lead.
    pub(crate) standby_probed: Notify,
}

impl SharedExchange {
    pub(crate) fn all(accounts: &Accounts, replica: &Replica) -> BTreeMap<VenueId, Arc<Self>> {
        let mut sites = BTreeMap::new();
        for (id, Account { venue, exchange }) in accounts {
            let site = sites.entry(venue.clone()).or_insert_with(|| Self {
                venue: venue.clone(),
                exchange: exchange.clone(),
                accounts: BTreeSet::new(),
                breaker: Arc::new(CircuitBreaker::new(replica.clone(), venue.clone())),
                way: Reachability::default(),
                order_durations: Histogram::default(),
                rules: watch::Sender::default(),
                are_rules_doubted: AtomicBool::default(),
                timed: AtomicU64::default(),
                budget: Budget::default(),
                wake: Notify::new(),
                standby_probed: Notify::new(),
            });
            site.accounts.insert(id.clone());
            exchange.obey(Arc::<CircuitBreaker>::downgrade(&site.breaker));
        }
        sites.into_iter().map(|(venue, site)| (venue, Arc::new(site))).collect()
    }

    /// Starts a probe now, if one is due.
    pub(crate) fn wake(&self) {
        self.wake.notify_one();
    }

    pub(crate) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// Returns whether the exchange's clock was measured in this term. A new leader asks for nothing else before.
    pub(crate) fn is_timed(&self, term: u64) -> bool {
        self.timed.load(Ordering::Relaxed) == term && self.exchange.now_ms().is_some()
    }

    /// Sets the term in which a probe was answered; `None` makes all queries wait for the next answered probe.
    pub(crate) fn set_timed(&self, term: Option<u64>) {
        self.timed.store(term.unwrap_or_default(), Ordering::Relaxed);
    }

    /// Reserves the weight of queries in the rate limit; `None` if there is no room for them.
    pub(crate) fn reserve(&self, reads: &[ReadKind<'_>], priority: Priority) -> Option<Reservation<'_>> {
        self.budget.reserve(self.cost(reads), priority, self.exchange.now_ms()?, self.exchange.allowance())
    }

    /// Does the same for a read of one of so many running `strategies`.
    pub(crate) fn reserve_relayed(
        &self,
        cost: u32,
        strategy: &StrategyId,
        strategies: u64,
    ) -> Option<Reservation<'_>> {
        let (now_ms, allowance) = (self.exchange.now_ms()?, self.exchange.allowance());
        self.budget.reserve_relayed(cost.into(), strategy, strategies, now_ms, allowance)
    }

    /// Returns the shortest interval at which all accounts can repeat these queries, and still leave room for others.
    pub(crate) fn shortest_interval(&self, reads: &[ReadKind<'_>]) -> Duration {
        let per_minute =
            u64::from(self.exchange.allowance().weight_per_minute) * COMPARISON_LOAD_PERCENT / 100;
        Duration::from_millis(60_000 * self.cost(reads) * self.accounts.len() as u64 / per_minute.max(1))
    }

    fn cost(&self, reads: &[ReadKind<'_>]) -> u64 {
        reads.iter().map(|read| u64::from(self.exchange.cost(*read))).sum()
    }
}
