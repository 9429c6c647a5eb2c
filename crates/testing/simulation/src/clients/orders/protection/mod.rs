//! Load of a run that is judged by the outcomes for positions. Two [`bot`]s trade with stops and a third
//! quotes, each in its [`session`]. The [`market`] moves and fails, the [`operator`] intervenes and follows
//! the [`runbook`], and [`reads`] asks for `status` and the ledger. All reach the cluster through
//! [`endpoints`]. A bot can begin with orders that were placed [`by_hand`], and the account's [`owner`] can
//! sell beside it.
//!
//! [`ProtectionLoad`] is shared by all of them and keeps the record that `judge/protection` checks.

mod bot;
mod by_hand;
mod configuration;
mod endpoints;
mod market;
mod operator;
mod owner;
mod reads;
mod runbook;
mod session;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rust_decimal::Decimal;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use self::bot::Bot;
use self::operator::{Intervention, Operator};
use crate::clients::Shared;
use crate::clock::now_ns;
use crate::judge::protection::Record;
use crate::plan::protection::{Disturbance, Habits, Market, Protection};

/// Strategy of the bot that only quotes.
const QUOTER: &str = "grid";

/// The smallest order of 5 USDT at the lowest price of a run, rounded up: 0.07.
const DUST: Decimal = Decimal::from_parts(7, 0, 0, false, 2);

/// Time between two backups.
const BACKUP_PAUSE_MS: Range<u64> = 1_000..40_000;

pub(crate) struct ProtectionLoad {
    pub(crate) plan: Protection,
    pub(crate) founded: Notify,
    pub(crate) backup: Errand,
    pub(crate) restore: Errand,
    shared: Arc<Shared>,
    record: Mutex<Record>,
    /// Market price of the symbols with positions, which move together.
    price: Mutex<Decimal>,
    /// The prices that the exchange has confirmed, with their times.
    moves: Mutex<Vec<(u64, Decimal)>>,
    are_bots_stopped: AtomicBool,
    /// The operator's interventions, with their times.
    interventions: Mutex<Vec<(Intervention, u64)>>,
}

/// Work on the nodes' machines, which the run does for the operator between two steps.
#[derive(Default)]
pub(crate) struct Errand(watch::Sender<bool>);

impl ProtectionLoad {
    pub(in crate::clients) fn new(plan: Protection, shared: Arc<Shared>) -> Arc<Self> {
        let symbols =
            plan.bots.iter().map(|bot| (bot.strategy, bot.symbol)).chain([(QUOTER, Protection::SYMBOLS[2])]);
        let times = |is_wanted: fn(Disturbance) -> bool| {
            plan.disturbances
                .iter()
                .filter(|(kind, _)| is_wanted(*kind))
                .map(|(_, time)| time.clone())
                .collect()
        };
        let has_opt_out = |bot: &Habits| {
            bot.is_short || !plan.has_safe_defaults() && plan.bots.iter().any(|bot| bot.is_short)
        };
        let long_only = plan.bots.iter().filter(|bot| plan.market == Market::Spot && !has_opt_out(bot));
        let record = Record {
            is_futures: plan.market != Market::Spot,
            dust: DUST,
            owes_cover: plan.level >= domain::level::STAND_IN_STOPS.0,
            covers_failed_bots: plan.level >= domain::level::SAFETY_STOPS.0,
            cuts_sales: plan.has_safe_defaults(),
            has_dead_man_switch: !plan.has_minimal_desk,
            long_only: long_only.map(|bot| bot.strategy.into()).collect(),
            symbols: symbols.map(|(strategy, symbol)| (strategy.into(), symbol.into())).collect(),
            outages: times(is_outage),
            stalls: times(can_stall_cluster),
            silent_streams: times(|kind| kind == Disturbance::StreamSilent),
            refused_streams: times(|kind| kind == Disturbance::EventsBlocked),
            end_ms: plan.end_ms,
            ..Record::default()
        };

        Arc::new(Self {
            plan,
            founded: Notify::new(),
            backup: Errand::default(),
            restore: Errand::default(),
            shared,
            record: Mutex::new(record),
            price: Mutex::new(Decimal::ONE_HUNDRED),
            moves: Mutex::default(),
            are_bots_stopped: AtomicBool::new(false),
            interventions: Mutex::default(),
        })
    }

    pub(in crate::clients) async fn work(&self, mut random: StdRng) {
        let mut fork = || StdRng::from_rng(&mut random);
        tracing::info!("0 {:?}", self.plan);
        let mut operator = Operator::new(self, fork());
        let bots = Vec::from_iter(self.plan.bots.iter().map(|habits| Bot::new(self, *habits, fork())));

        // The account as it is before the cluster knows it.
        market::deposit_holdings(self).await;
        for bot in &bots {
            bot.trade_by_hand().await;
        }

        self.founded.notified().await;
        operator.configure().await;
        operator.move_in().await;

        // These run for ever; the timeout ends them.
        let work = async {
            tokio::join!(
                join_all(bots.into_iter().map(Bot::work)),
                bot::quote(self, fork()),
                market::work(self, fork()),
                operator.work(),
                self.back_up(fork()),
                reads::watch_status(self, fork()),
                owner::work(self, fork()),
            )
        };
        let _ = timeout(Duration::from_millis(self.plan.end_ms.saturating_sub(now_ms())), work).await;

        reads::record_ledger(self, fork()).await;
        self.shared.working.store(0, Ordering::Relaxed);
    }

    pub(crate) fn record(&self) -> Record {
        self.record.lock().clone()
    }

    /// Returns how often each kind of intervention began during each kind of disturbance, also if it never
    /// did.
    pub(crate) fn pairs(&self) -> BTreeMap<String, usize> {
        let interventions = self.interventions.lock();

        let mut pairs = BTreeMap::new();
        for intervention in Intervention::ALL {
            for disturbance in Disturbance::ALL {
                let met = interventions
                    .iter()
                    .filter(|(kind, at_ms)| *kind == intervention && self.has(disturbance, *at_ms));
                pairs.insert(format!("{intervention:?}/{disturbance:?}"), met.count());
            }
        }
        pairs
    }

    fn has(&self, disturbance: Disturbance, at_ms: u64) -> bool {
        self.plan.disturbances_at(at_ms).any(|present| present == disturbance)
    }

    fn is_spot(&self) -> bool {
        self.plan.market == Market::Spot
    }

    fn can_restore(&self) -> bool {
        self.plan.has_restore && self.record.lock().restored_ms.is_none()
    }

    async fn back_up(&self, mut random: StdRng) {
        while self.can_restore() {
            self.backup.ask().await;
            tracing::info!("{} backup", now_ms());
            pause(&mut random, BACKUP_PAUSE_MS).await;
        }
    }
}

impl Errand {
    pub(crate) fn is_wanted(&self) -> bool {
        *self.0.borrow()
    }

    pub(crate) fn finish(&self) {
        self.0.send_replace(false);
    }

    async fn ask(&self) {
        self.0.send_replace(true);
        // The sender is in `self`.
        let _ = self.0.subscribe().wait_for(|is_wanted| !is_wanted).await;
    }
}

/// Returns whether a disturbance can keep both a sale and a stop from the exchange.
fn is_outage(disturbance: Disturbance) -> bool {
    use Disturbance::{
        BotDown, DiskLow, EventsBlocked, Gap, MarketOrdersRefused, Runaway, StopsExpire, StreamSilent,
    };
    !matches!(
        disturbance,
        BotDown | DiskLow | EventsBlocked | Gap | MarketOrdersRefused | Runaway | StopsExpire | StreamSilent
    )
}

fn can_stall_cluster(disturbance: Disturbance) -> bool {
    use Disturbance::{LeaderDown, NodeCutOff, NodeFrozen, QuorumLost};
    matches!(disturbance, LeaderDown | NodeCutOff | NodeFrozen | QuorumLost)
}

fn now_ms() -> u64 {
    now_ns() / 1_000_000
}

async fn pause(random: &mut StdRng, ms: Range<u64>) {
    sleep(Duration::from_millis(random.random_range(ms))).await;
}
