//! Trading load of a futures run, on one gateway account. Two [`bot`]s own a symbol each, the [`market`]
//! fills and triggers their orders, pays funding and liquidates, and the [`operator`] accepts findings and
//! flattens.
//!
//! [`FuturesLoad`] is shared by all of them and keeps the record that `judge/futures` checks. [`reads`] fills
//! it at the end.

mod bot;
mod configuration;
mod market;
mod operator;
mod reads;

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rust_decimal::Decimal;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::bot::Bot;
use self::configuration::{CONTRACTS, POSITION_MAX};
use self::operator::Operator;
pub(crate) use self::reads::FINISHED_WITHIN;
use super::caller::Caller;
use super::is_on;
use crate::clients::{Phase, READERS, Shared};
use crate::judge::futures::Record;
use crate::plan::Futures;

/// Number of the latest orders of each kind that bots and market choose from. Most older ones are closed.
const PLACED_MAX: usize = 8;

pub(in crate::clients) struct FuturesLoad {
    plan: Futures,
    shared: Arc<Shared>,
    record: Mutex<Record>,
    limit_orders: Mutex<VecDeque<Placed>>,
    stops: Mutex<VecDeque<Placed>>,
    /// Notified when all nodes lose their power.
    pub(in crate::clients) power_cut: Notify,
}

/// Order that the elected node should have sent.
#[derive(Clone, Debug)]
struct Placed {
    symbol: &'static str,
    client_order_id: String,
    is_buy: bool,
    quantity: Decimal,
    /// Number of amendments that its bot has asked for.
    amendments: usize,
}

impl FuturesLoad {
    pub(in crate::clients) fn new(plan: Futures, shared: Arc<Shared>) -> Arc<Self> {
        let greatest = if plan.is_hedge { POSITION_MAX } else { POSITION_MAX + POSITION_MAX };
        let record = Record { position_max: Some(greatest), ..Record::default() };
        Arc::new(Self {
            plan,
            shared,
            record: Mutex::new(record),
            limit_orders: Mutex::default(),
            stops: Mutex::default(),
            power_cut: Notify::new(),
        })
    }

    pub(in crate::clients) fn record(&self) -> Record {
        self.record.lock().clone()
    }

    /// Trades until the load is over, and then compares the log with the exchange, before and after a last
    /// flatten.
    pub(in crate::clients) async fn work(
        self: Arc<Self>,
        mut phases: watch::Receiver<Phase>,
        mut random: StdRng,
    ) {
        let mut draw = || StdRng::seed_from_u64(random.random());
        let mut operator = Operator::new(self.clone(), draw());
        is_on(&mut phases).await;

        let healed = Instant::now() + self.shared.plan.safety;
        market::arm_faults(&self).await;
        operator.configure().await;

        // The ids of bots follow those of all other clients.
        let first = self.shared.plan.clients + READERS + 1;
        let bots =
            (first..).zip(&CONTRACTS).map(|(id, contract)| Bot::new(self.clone(), id, contract, draw()));
        let bots: Vec<_> = bots.map(|bot| bot.work(phases.clone())).collect();
        tokio::join!(join_all(bots), market::work(&self, healed, draw()), operator.work(healed));

        let mut caller = self.caller(draw());
        if reads::compare(&self, &mut caller).await {
            operator.flatten_for_good().await;
            reads::compare(&self, &mut caller).await;
        }
    }

    /// Returns the latest stops, or the latest limit orders.
    fn placed(&self, is_stop: bool) -> &Mutex<VecDeque<Placed>> {
        if is_stop { &self.stops } else { &self.limit_orders }
    }

    fn remember(&self, is_stop: bool, order: Placed) {
        let mut placed = self.placed(is_stop).lock();
        placed.push_front(order);
        placed.truncate(PLACED_MAX);
    }

    fn caller(&self, random: StdRng) -> Caller {
        Caller::new(self.shared.clone(), random)
    }
}
