//! Life cycle of the controller: standby until this node leads, then one reconciler for each account, until
//! another node leads.
//!
//! The crate `node` starts it once. Orders without an answer when this node stops or is deposed are resolved by the
//! next leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use consensus::environment::Spawn;
use consensus::{Authorized, Replica};
use domain::orders::order::TermAndTime;
use domain::trading::account::AccountMode;
use domain::trading::command::TradingAction;
use domain::{AccountId, Audit, VenueId, level};
use futures_util::future::{join_all, join3, join4};
use observe::Distribution;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use venue::Exchange;

use crate::account::{AccountHandle, missing_key};
use crate::in_flight::InFlight;
use crate::limits::{ANSWER_TIMEOUT, ROUND_PAUSE};
use crate::rules::Rules;
use crate::shared_exchange::SharedExchange;

/// An account for which this node has an API key.
#[derive(Clone)]
pub struct Account {
    /// The exchange that the key belongs to, as the desk's file names it.
    pub venue: VenueId,
    pub exchange: Arc<dyn Exchange>,
}

/// Accounts by their names in the desk's file.
pub type Accounts = BTreeMap<AccountId, Account>;

/// Step of an order on its way to an exchange.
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

pub(crate) struct Inner {
    pub(crate) replica: Replica,
    pub(crate) spawn: Arc<dyn Spawn>,
    pub(crate) observer: Observer,
    pub(crate) accounts: BTreeMap<AccountId, Arc<AccountHandle>>,
    pub(crate) sites: Vec<Arc<SharedExchange>>,
    pub(crate) placing: InFlight,
    pub(crate) canceling: InFlight,
}

impl Controller {
    /// Takes over the sending of orders from `replica`. Must be called once for each replica. Orders are sent in tasks
    /// of `spawn`. Long answers are parsed and compared in tasks of `background`, which should not share Raft's thread.
    pub fn start(
        replica: Replica,
        spawn: Arc<dyn Spawn>,
        background: &dyn Spawn,
        accounts: Accounts,
        observer: Observer,
    ) -> Self {
        let (clocks, proposed) = (accounts.clone(), observer.clone());
        let exchange_ms = move |account: &AccountId| {
            let now_ms = clocks.get(account)?.exchange.now_ms();
            proposed(Step::Proposed);
            now_ms
        };
        let authorized = replica.act(Arc::new(exchange_ms));
        let sites = SharedExchange::all(&accounts, &replica);
        let desk = |(account, Account { venue, exchange }): (AccountId, Account)| {
            (account.clone(), Arc::new(AccountHandle::new(account, sites[&venue].clone(), exchange)))
        };
        let accounts = accounts.into_iter().map(desk).collect();
        let sites: Vec<Arc<SharedExchange>> = sites.into_values().collect();
        let (placing, canceling) = (InFlight::default(), InFlight::default());
        let inner = Inner {
            replica,
            spawn: spawn.clone(),
            observer,
            accounts,
            sites: sites.clone(),
            placing,
            canceling,
        };
        let controller = Self(Arc::new(inner));
        spawn.task("orders", Box::pin(controller.clone().send_all(authorized)));
        for site in sites {
            background.task("market prices", Box::pin(controller.clone().follow_prices(site.clone())));
            background.task("standby", Box::pin(controller.clone().stand_by(site.clone())));
            spawn.task("exchange", Box::pin(controller.clone().watch_way(site.clone())));
            spawn.task("circuit breaker", Box::pin(async move { site.breaker.run().await }));
        }
        background.task("reconciliation", Box::pin(controller.clone().run()));
        controller
    }

    /// Returns by how many milliseconds the clock of each exchange is ahead of this wall clock. Exchanges whose clock
    /// was not measured are missing.
    pub fn clock_differences(&self, wall_ms: i64) -> Vec<(VenueId, i64)> {
        let ahead =
            |site: &Arc<SharedExchange>| Some((site.venue.clone(), site.exchange.now_ms()? - wall_ms));
        self.0.sites.iter().filter_map(ahead).collect()
    }

    /// Returns the times from the authorisation of an order to its answer, for each exchange.
    pub fn order_durations(&self) -> Vec<(VenueId, Distribution)> {
        self.0.sites.iter().map(|site| (site.venue.clone(), site.order_durations.read())).collect()
    }

    /// Returns whether the event stream of each followed account is connected; nothing unless this node leads.
    pub fn event_streams(&self) -> Vec<(AccountId, bool)> {
        let leads = self.0.replica.stamp().is_some();
        let followed =
            self.0.accounts.values().filter(|it| leads && self.follows(&it.account, &it.site.venue));
        followed.map(|it| (it.account.clone(), it.has_events.load(Ordering::Relaxed))).collect()
    }

    /// Starts a task for every authorised order, so that none waits for the answer to another.
    async fn send_all(self, mut authorized: mpsc::Receiver<Authorized>) {
        while let Some(request) = authorized.recv().await {
            self.start_request(request);
        }
    }

    async fn run(self) {
        loop {
            let term = self.wait_for_leadership().await;
            tracing::info!(term, accounts = self.0.accounts.len(), "taking over the accounts");
            self.0.sites.iter().for_each(|site| site.wake());
            // The mass cancel looks first, so that a new leader repeats no cancel while orders are untried.
            let accounts =
                self.0.accounts.values().map(|it| {
                    join3(self.reconcile(it, term), self.cancel_in_mass(it), self.repeat_cancels(it))
                });
            let rules = self.0.sites.iter().map(|site| self.follow_rules(site, term));
            tokio::select! {
                biased;
                () = self.wait_until_deposed(term) => tracing::info!(term, "another node takes over the accounts"),
                _ = join4(join_all(accounts), join_all(rules), self.close_accounts_without_key(term), self.log_stages()) => {}
            }
            self.0.accounts.values().for_each(|it| it.has_events.store(false, Ordering::Relaxed));
            self.0.sites.iter().for_each(|site| site.rules.send_modify(Rules::clear));
        }
    }

    /// Logs the cause for gateway accounts that this node's file does not have at their venue. They have no reconciler.
    async fn close_accounts_without_key(&self, term: u64) {
        loop {
            let closing = {
                let state = self.0.replica.local();
                let (trading, block) = (state.trading(), Some(missing_key()));
                let unserved = trading.configuration.accounts().filter(|it| {
                    state.level() >= level::BLOCKS
                        && it.mode == AccountMode::Gateway
                        && self.0.accounts.get(&it.id).is_none_or(|handle| handle.site.venue != it.venue)
                        && trading.reconciled.blocks.get(&it.id).is_none_or(|logged| logged.account != block)
                });
                let close =
                    |account| TradingAction::SetBlock { account, symbol: None, block: block.clone(), term };
                unserved.map(|it| close(it.id.clone())).collect()
            };
            self.propose_trading(closing).await;
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Waits until this node leads, and returns the term.
    pub(crate) async fn wait_for_leadership(&self) -> u64 {
        let mut role = self.0.replica.watch_role();
        loop {
            if let Some(stamp) = self.0.replica.stamp() {
                return stamp.term;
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

    /// Returns whether the cluster sends orders for this account at this exchange, by the desk's present configuration.
    pub(crate) fn sends_for(&self, account: &AccountId, venue: &VenueId) -> bool {
        let state = self.0.replica.local();
        let account = state.trading().configuration.account(account);
        account.is_some_and(|it| it.mode == AccountMode::Gateway && it.venue == *venue)
    }

    /// Returns whether the cluster sends cancels for an account: a gateway account, or one that has left the desk with open orders.
    pub(crate) fn cancels_for(&self, handle: &AccountHandle) -> bool {
        let is_removed = {
            let state = self.0.replica.local();
            state.level() >= level::RISK_RULES
                && state.trading().configuration.account(&handle.account).is_none()
        };
        is_removed || self.sends_for(&handle.account, &handle.site.venue)
    }

    /// Returns whether the leader reconciles this account at this exchange: a gateway account, or a watched one.
    pub(crate) fn follows(&self, account: &AccountId, venue: &VenueId) -> bool {
        let state = self.0.replica.local();
        state
            .trading()
            .configuration
            .account(account)
            .is_some_and(|it| it.is_followed() && it.venue == *venue)
    }

    /// Returns whether the desk has an account at this exchange, whether the cluster or its bots send the orders.
    pub(crate) fn trades_at(&self, venue: &VenueId) -> bool {
        self.0.replica.local().trading().configuration.accounts().any(|it| it.venue == *venue)
    }

    pub(crate) fn leads_in(&self, term: u64) -> bool {
        self.0.replica.stamp().is_some_and(|stamp| stamp.term == term)
    }

    pub(crate) fn present(&self, term: u64) -> TermAndTime {
        let replica = &self.0.replica;
        TermAndTime { term, now: replica.stamp().map_or_else(|| replica.local().now(), |stamp| stamp.time) }
    }

    /// Creates the audit record of an act of this node.
    pub(crate) fn audit(&self, action: &str, subject: String, reason: &str) -> Audit {
        let (wall_ms, actor) = (self.0.replica.wall_ms(), format!("node {}", self.0.replica.node()));
        Audit { wall_ms, actor, action: action.into(), subject, reason: reason.into() }
    }

    /// Waits for the answers that are pending, for a planned stop. The next leader resolves orders that have none by
    /// then.
    pub async fn finish(&self) {
        let answered = async {
            self.0.placing.all_answered().await;
            self.0.canceling.all_answered().await;
        };
        if timeout(ANSWER_TIMEOUT, answered).await.is_err() {
            tracing::warn!("stopping while orders wait for answers; the next leader resolves them");
        }
    }
}
