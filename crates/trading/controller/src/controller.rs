//! Life cycle of the controller: standby until this node leads, then one reconciler for each account, until
//! another node leads.
//!
//! The leader reconciles every gateway account, and a direct one only if the desk sets `watch` for it.
//!
//! A node that no longer leads must send no order. The next leader resolves the orders that have no answer by
//! then.
//!
//! To *take over* an account is to reconcile it for the first time in a term, or with a new key. It sends no
//! order before that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use consensus::environment::Spawn;
use consensus::{Authorized, ExchangeTime, Replica};
use domain::orders::order::TermAndTime;
use domain::trading::account::AccountMode;
use domain::trading::command::TradingAction;
use domain::trading::venue::Market;
use domain::trading::{BlockCause, TradingBlock};
use domain::{AccountId, Audit, VenueId};
use futures_util::future::{join, join3, join4};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use observe::Distribution;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use venue::Exchange;

use crate::account::{AccountHandle, missing_key};
use crate::cancels::CancelRepeater;
use crate::countdown::CountdownKeeper;
use crate::duplicates::Proposals;
use crate::event_watch::EventWatch;
use crate::giving_way::{self, GivingWay};
use crate::in_flight::InFlight;
use crate::limits::{ANSWER_TIMEOUT, ROUND_PAUSE};
use crate::mass_cancel::{MassCanceler, StageRecorder};
use crate::rules::Rules;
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

type Handles = BTreeMap<AccountId, Arc<AccountHandle>>;

pub(crate) struct Inner {
    pub(crate) replica: Replica,
    pub(crate) spawn: Arc<dyn Spawn>,
    background: Arc<dyn Spawn>,
    pub(crate) observer: Observer,
    /// Accounts are only added: an order in flight must keep its adapter until its outcome is recorded.
    accounts: Arc<watch::Sender<Handles>>,
    /// Orders whose submission waits for an answer.
    pub(crate) placing: InFlight,
    /// Orders whose cancel waits for an answer.
    pub(crate) canceling: InFlight,
    /// Orders whose amendment waits for an answer.
    pub(crate) amending: InFlight,
    pub(crate) proposals: Proposals,
}

impl Controller {
    /// Takes over the sending of orders from `replica`. Must be called once for each replica. Orders are sent
    /// in tasks of `spawn`. Long answers are parsed and compared in tasks of `background`, which should not
    /// share Raft's thread.
    pub fn start(
        replica: Replica,
        spawn: Arc<dyn Spawn>,
        background: Arc<dyn Spawn>,
        accounts: Accounts,
        observer: Observer,
    ) -> Self {
        let handles = Arc::default();
        // The replica sends each request that the log has authorised at this leader into this channel.
        let authorized = replica.act(exchange_time(Arc::downgrade(&handles), observer.clone()));
        let controller = Self(Arc::new(Inner {
            replica,
            spawn: spawn.clone(),
            background: background.clone(),
            observer,
            accounts: handles,
            placing: InFlight::default(),
            canceling: InFlight::default(),
            amending: InFlight::default(),
            proposals: Proposals::default(),
        }));

        spawn.task("orders", Box::pin(controller.clone().send_all(authorized)));
        controller.add_accounts(accounts);
        controller.0.replica.check_trading_with(Box::new(giving_way::Check(Arc::downgrade(&controller.0))));
        let own = controller.clone();
        spawn.task("giving way", Box::pin(async move { GivingWay { controller: &own }.run().await }));
        background.task("reconciliation", Box::pin(controller.clone().run()));
        controller
    }

    /// Adds the accounts that this node does not have yet, and leaves the others as they are. A leader takes
    /// each new one over as after an election. All accounts of a venue must share one connection to it.
    pub fn add_accounts(&self, accounts: Accounts) {
        let mut new_exchanges = Vec::new();
        let mut new_handles = Vec::new();
        self.0.accounts.send_modify(|handles| {
            for (id, Account { venue, exchange: adapter }) in accounts {
                if handles.contains_key(&id) {
                    continue;
                }

                let exchange = match handles.values().find(|handle| *handle.venue() == venue) {
                    Some(neighbour) => neighbour.exchange.clone(),
                    None => {
                        let exchange = Arc::new(SharedExchange::new(&venue, &adapter, &self.0.replica));
                        new_exchanges.push(exchange.clone());
                        exchange
                    }
                };
                exchange.put_under_breaker(&*adapter);
                let handle = Arc::new(AccountHandle::new(id.clone(), exchange, adapter));
                new_handles.push(handle.clone());
                handles.insert(id, handle);
            }
        });

        let Inner { spawn, background, .. } = &*self.0;
        for exchange in new_exchanges {
            background.task("market prices", Box::pin(self.clone().follow_prices(exchange.clone())));
            background.task("standby", Box::pin(self.clone().stand_by(exchange.clone())));
            spawn.task("exchange", Box::pin(self.clone().watch_reachability(exchange.clone())));
            spawn.task("circuit breaker", Box::pin(async move { exchange.breaker.run().await }));
        }
        for handle in new_handles.into_iter().filter(|handle| handle.adapter.market() != Market::Spot) {
            background.task("countdowns", Box::pin(self.clone().note_countdowns(handle)));
        }
    }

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

    /// Starts a task for every authorised order, so that none waits for the answer to another.
    async fn send_all(self, mut authorized: mpsc::Receiver<Authorized>) {
        while let Some(request) = authorized.recv().await {
            self.start_request(request);
        }
    }

    /// Does the leader's work in each term in which this node leads. Never returns.
    async fn run(self) {
        // Below a served level the log takes no report of an exchange. A level never falls.
        let mut applied = self.0.replica.watch();
        while !self.0.replica.local().level().is_served() {
            applied.changed().await;
        }

        loop {
            let term = self.wait_for_leadership().await;
            tracing::info!(term, accounts = self.accounts().len(), "taking over the accounts");

            let stages = StageRecorder { controller: &self };
            tokio::select! {
                biased;
                () = self.wait_until_deposed(term) => tracing::info!(term, "another node takes over the accounts"),
                _ = join3(self.lead_accounts(term), self.block_unserved_accounts(term), stages.run()) => {}
                _ = join(self.log_gaps(term), self.log_restored_losses(term)) => {}
            }

            // Only a leader keeps these up to date.
            for handle in self.accounts() {
                handle.has_events.store(false, Ordering::Relaxed);
                *handle.event_watch.lock() = EventWatch::default();
            }
            for exchange in self.exchanges() {
                exchange.rules.send_modify(Rules::clear);
            }
        }
    }

    /// Does the leader's work for each account and its exchange, also for those that are added during the
    /// term. Never returns.
    async fn lead_accounts(&self, term: u64) {
        let mut added = self.0.accounts.subscribe();
        let mut led_accounts = BTreeSet::new();
        let mut led_venues = BTreeSet::new();
        let mut work = FuturesUnordered::new();
        loop {
            for handle in self.accounts() {
                if led_accounts.insert(handle.account.clone()) {
                    work.push(self.lead_account(handle, term).boxed());
                }
            }

            for exchange in self.exchanges() {
                if led_venues.insert(exchange.venue.clone()) {
                    // All queries wait for an answered probe in this term.
                    exchange.wake();
                    work.push(async move { self.follow_rules(&exchange, term).await }.boxed());
                }
            }

            tokio::select! {
                biased;
                _ = added.changed() => {}
                Some(()) = work.next() => {}
            }
        }
    }

    async fn lead_account(&self, handle: Arc<AccountHandle>, term: u64) {
        let (controller, handle) = (self, &*handle);

        // The mass cancel is polled before the repeats, so that a new leader repeats no cancel while orders
        // are untried.
        join4(
            self.reconcile(handle, term),
            MassCanceler { controller, handle }.run(),
            CancelRepeater { controller, handle }.run(),
            CountdownKeeper { controller, handle, term }.run(),
        )
        .await;
    }

    /// Keeps a block in the log for each gateway account that this node's config file does not have at its
    /// venue, or has with an adapter for another market. Such an account has no reconciler that would log the
    /// cause.
    async fn block_unserved_accounts(&self, term: u64) {
        loop {
            self.propose_trading(self.unserved_blocks(term)).await;
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Returns the actions that block the gateway accounts which this node cannot serve, unless the log has
    /// that block already.
    fn unserved_blocks(&self, term: u64) -> Vec<TradingAction> {
        let state = self.0.replica.local();
        let trading = state.trading();
        let mut actions = Vec::new();
        for account in trading.configuration.accounts().filter(|account| account.mode == AccountMode::Gateway)
        {
            // An account with the right venue and market has no conflict, and so gets no block here.
            let block = match self.account(&account.id).filter(|handle| *handle.venue() == account.venue) {
                Some(handle) => handle
                    .market_conflict(account)
                    .map(|detail| TradingBlock::new(BlockCause::Futures, &detail)),
                None => Some(missing_key()),
            };

            let logged =
                trading.reconciled.blocks.get(&account.id).and_then(|logged| logged.account.as_ref());
            if block.is_some() && block.as_ref() != logged {
                actions.push(TradingAction::SetBlock {
                    account: account.id.clone(),
                    symbol: None,
                    block,
                    term,
                });
            }
        }
        actions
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

/// Returns the clock from which an order gets its timestamp: that of its account's exchange. Each reading is
/// a [`Step::Proposed`]. The replica keeps this clock, and the accounts keep the replica, so they are weak.
fn exchange_time(accounts: Weak<watch::Sender<Handles>>, observer: Observer) -> ExchangeTime {
    Arc::new(move |account: &AccountId| {
        let now_ms = accounts.upgrade()?.borrow().get(account)?.adapter.venue().now_ms();
        observer(Step::Proposed);
        now_ms
    })
}
