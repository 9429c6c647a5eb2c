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

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use consensus::environment::Spawn;
use consensus::{Authorized, ExchangeTime, Replica};
use domain::AccountId;
use domain::trading::account::AccountMode;
use domain::trading::command::TradingAction;
use domain::trading::venue::Market;
use domain::trading::{BlockCause, TradingBlock};
use futures_util::future::{join, join3, join4};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::account::{AccountHandle, missing_key};
use crate::cancels::CancelRepeater;
use crate::controller::{Account, Accounts, Controller, Handles, Inner, Observer, Step};
use crate::countdown::CountdownKeeper;
use crate::duplicates::Proposals;
use crate::event_watch::EventWatch;
use crate::giving_way::{self, GivingWay};
use crate::in_flight::InFlight;
use crate::limits::ROUND_PAUSE;
use crate::mass_cancel::{MassCanceler, StageRecorder};
use crate::rules::Rules;
use crate::shared_exchange::SharedExchange;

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

            let leader = Leader { controller: &self, term };
            let stages = StageRecorder { controller: &self };
            tokio::select! {
                biased;
                () = self.wait_until_deposed(term) => tracing::info!(term, "another node takes over the accounts"),
                _ = join3(leader.lead_accounts(), leader.block_unserved_accounts(), stages.run()) => {}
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
}

/// The work of this node in one term in which it leads.
#[derive(Clone, Copy)]
struct Leader<'a> {
    controller: &'a Controller,
    term: u64,
}

impl Leader<'_> {
    /// Does the leader's work for each account and its exchange, also for those that are added during the
    /// term. Never returns.
    async fn lead_accounts(&self) {
        let Self { controller, term } = *self;
        let mut added = controller.0.accounts.subscribe();
        let mut led_accounts = BTreeSet::new();
        let mut led_venues = BTreeSet::new();
        let mut work = FuturesUnordered::new();
        loop {
            for handle in controller.accounts() {
                if led_accounts.insert(handle.account.clone()) {
                    work.push(self.lead_account(handle).boxed());
                }
            }

            for exchange in controller.exchanges() {
                if led_venues.insert(exchange.venue.clone()) {
                    // All queries wait for an answered probe in this term.
                    exchange.wake();
                    work.push(async move { controller.follow_rules(&exchange, term).await }.boxed());
                }
            }

            tokio::select! {
                biased;
                _ = added.changed() => {}
                Some(()) = work.next() => {}
            }
        }
    }

    async fn lead_account(&self, handle: Arc<AccountHandle>) {
        let (Self { controller, term }, handle) = (*self, &*handle);

        // The mass cancel is polled before the repeats, so that a new leader repeats no cancel while orders
        // are untried.
        join4(
            controller.reconcile(handle, term),
            MassCanceler { controller, handle }.run(),
            CancelRepeater { controller, handle }.run(),
            CountdownKeeper { controller, handle, term }.run(),
        )
        .await;
    }

    /// Keeps a block in the log for each gateway account that this node's config file does not have at its
    /// venue, or has with an adapter for another market. Such an account has no reconciler that would log the
    /// cause.
    async fn block_unserved_accounts(&self) {
        loop {
            self.controller.propose_trading(self.unserved_blocks()).await;
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Returns the actions that block the gateway accounts which this node cannot serve, unless the log has
    /// that block already.
    fn unserved_blocks(&self) -> Vec<TradingAction> {
        let Self { controller, term } = *self;
        let state = controller.0.replica.local();
        let trading = state.trading();
        let mut actions = Vec::new();
        for account in trading.configuration.accounts().filter(|account| account.mode == AccountMode::Gateway)
        {
            // An account with the right venue and market has no conflict, and so gets no block here.
            let block =
                match controller.account(&account.id).filter(|handle| *handle.venue() == account.venue) {
                    Some(handle) => handle
                        .market_conflict(account)
                        .map(|detail| TradingBlock::new(BlockCause::Futures, &detail)),
                    None => Some(missing_key()),
                };

            let logged = trading.controls().blocks_of(&account.id).and_then(|logged| logged.account.as_ref());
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
