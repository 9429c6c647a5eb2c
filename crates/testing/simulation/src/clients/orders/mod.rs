//! Trading load. Traders have orders authorised by the log, send them to the exchange and report its answers;
//! an operator changes switches, and another makes `corrections`; a `watcher` follows the orders;
//! `final_reads` collects the final record.
//!
//! [`SpotLoad`] is shared by all of them and keeps the record that `judge/orders` checks. A run with a
//! futures account has the load of [`futures`] instead, and one that judges stops that of [`protection`]. All
//! three use one [`desk`].

mod caller;
mod configuration;
mod convert;
mod corrections;
mod desk;
mod exchange;
mod final_reads;
pub(super) mod futures;
mod incidents;
mod mass_cancel;
pub(super) mod old_keys;
mod operator;
pub(super) mod protection;
mod settling;
mod trader;
mod watcher;

use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::{Notify, watch};
use wire::v1;

use self::caller::Caller;
use self::configuration::{DAILY_LOSS_MAX, EXIT_STRATEGY, GUARDED_STRATEGY};
use self::operator::Operator;
pub(crate) use self::settling::RESOLVED_WITHIN;
use self::trader::Trader;
use self::watcher::Watcher;
use super::{Phase, READERS, Shared};
use crate::judge;
use crate::judge::orders::Record;
use crate::judge::orders::record::Listing;
use crate::plan::{Fault, LastingFault, Trading};

/// State that the traders, the operator and the final reads share.
pub(super) struct SpotLoad {
    plan: Trading,
    shared: Arc<Shared>,
    record: Mutex<Record>,
    /// Pending reports: not sent yet, or to be repeated.
    outbox: Mutex<Vec<v1::OrderReport>>,
    /// Orders that entered the exchange and may be open.
    alive: Mutex<Vec<Alive>>,
    /// Orders that the elected node should have sent.
    sent: Mutex<Vec<Alive>>,
    configured: watch::Sender<bool>,
    /// Notified when all nodes lose their power.
    pub(super) power_cut: Notify,
    /// Notified when the cluster is back after the leap of a day.
    pub(super) next_day: Notify,
}

/// Order at the exchange.
#[derive(Clone, Debug)]
struct Alive {
    strategy: String,
    symbol: String,
    client_order_id: String,
}

impl SpotLoad {
    pub(super) fn new(plan: Trading, shared: Arc<Shared>) -> Arc<Self> {
        Arc::new(Self {
            plan,
            shared,
            record: Mutex::default(),
            outbox: Mutex::default(),
            alive: Mutex::default(),
            sent: Mutex::default(),
            configured: watch::channel(false).0,
            power_cut: Notify::new(),
            next_day: Notify::new(),
        })
    }

    pub(super) fn record(&self) -> Record {
        self.record.lock().clone()
    }

    /// Returns the configuration that the checkers assume.
    pub(super) fn terms(&self) -> judge::orders::DeskConfiguration {
        let Trading { trusts_traders, open_orders_max, position_max, .. } = self.plan;
        let position = convert::number(position_max);
        let limits = trusts_traders
            .then_some(judge::orders::Limits { open_orders: open_orders_max as usize, position });

        let gateway = self.plan.has_gateway.then(|| judge::orders::Gateway {
            account: convert::gateway(&self.plan).into(),
            may_arrive_late: self.shared.plan.faults.contains(&Fault::Hold),
            stuck_symbol: self.plan.exchange.lasting.map(|_| LastingFault::SYMBOL.into()),
            guarded_strategy: self.plan.cancels_after_lease_loss.then(|| GUARDED_STRATEGY.into()),
            exit_trader: Some(judge::orders::ExitTrader {
                strategy: EXIT_STRATEGY.into(),
                daily_loss_max: DAILY_LOSS_MAX.into(),
                may_begin_day: self.shared.plan.faults.contains(&Fault::ClockStep),
            }),
        });

        judge::orders::DeskConfiguration {
            account: convert::ACCOUNT.into(),
            venue: convert::VENUE.into(),
            limits,
            gateway,
        }
    }

    /// Runs the traders and the operator until the load is over, and then the final reads.
    pub(super) async fn work(self: Arc<Self>, phases: watch::Receiver<Phase>, mut random: StdRng) {
        let mut draw = || StdRng::seed_from_u64(random.random());
        // The ids of traders follow those of all other clients.
        let first_id = self.shared.plan.clients + READERS + 1;
        let traders: Vec<Trader> =
            (0..self.plan.traders).map(|at| Trader::new(self.clone(), first_id + at, at, draw())).collect();
        let operator = Operator::new(self.clone(), draw());
        let final_reads_random = draw();
        let exit_trader = Trader::for_exits(self.clone(), first_id + self.plan.traders, draw());
        let mut watcher = Watcher::new(self.clone(), draw());

        let work = traders.into_iter().map(|trader| trader.work(phases.clone()));
        tokio::join!(
            join_all(work),
            operator.work(phases.clone()),
            exit_trader.trade_exits(phases.clone()),
            corrections::work(self.clone(), phases.clone(), draw()),
            watcher.work(phases.clone())
        );

        final_reads::look(&self, final_reads_random).await;
        watcher.finish().await;
    }

    /// Removes the orders of a symbol with a lasting fault: the exchange may never show their outcome.
    fn resolvable(&self, mut listing: Listing) -> Listing {
        listing
            .retain(|_, shown| self.plan.exchange.lasting.is_none() || shown.symbol != LastingFault::SYMBOL);
        listing
    }

    /// Marks the work of the desk as done.
    pub(super) fn leave(&self) {
        self.shared.working.fetch_sub(1, std::sync::atomic::Ordering::Relaxed);
    }

    fn caller(&self, random: StdRng) -> Caller {
        Caller::new(self.shared.clone(), random)
    }
}

/// Waits until the load has begun. Returns whether it still runs.
async fn is_on(phases: &mut watch::Receiver<Phase>) -> bool {
    phases.wait_for(|phase| *phase != Phase::Wait).await.is_ok_and(|phase| *phase == Phase::Load)
}
