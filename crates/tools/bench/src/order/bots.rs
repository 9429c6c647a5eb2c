//! The bots of one route: one whose orders are timed, and those of the load. They stay connected, and send in
//! short slices.

use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use tests::desk::TIMEOUT;
use tokio::sync::watch;
use tokio::time::{Instant, interval_at, sleep, timeout};
use tokio::try_join;

use super::report::Times;
use super::route::{Call, Route, Sender, Trade};
use super::stage::{LOAD_SYMBOL, Stage, TIMED_SYMBOL};

/// Timed orders of a slice. Those before them meet servers that have rested, and the last work of another
/// route.
pub(super) const SLICE_ORDERS: usize = 5;
const WARM_UP_ORDERS: usize = 2;

/// Pause after each timed order, in which the last work for it ends.
const ORDER_PAUSE: Duration = Duration::from_millis(2);

/// Orders a second of the load, and the bots that send them.
pub(super) const LOAD_PER_SECOND: u32 = 200;
const LOAD_BOTS: u32 = 4;

pub(super) struct Bots<'a> {
    stage: &'a Stage,
    route: Route,
    timed: Trader,
    load: Vec<Trader>,
}

/// A bot that buys and sells one symbol in turn, so that no balance runs out.
struct Trader {
    sender: Sender,
    next: Trade<'static>,
}

impl<'a> Bots<'a> {
    pub(super) async fn connect(stage: &'a Stage, route: Route) -> Result<Self> {
        let timed = Trader::new(stage.sender(route, true).await?, TIMED_SYMBOL);
        Ok(Self { stage, route, timed, load: Vec::new() })
    }

    /// Lets all later slices run beside the load.
    pub(super) async fn add_load(&mut self) -> Result<()> {
        for _ in 0..LOAD_BOTS {
            self.load.push(Trader::new(self.stage.sender(self.route, false).await?, LOAD_SYMBOL));
        }
        Ok(())
    }

    /// Adds the times of one slice to `times`.
    pub(super) async fn slice(&mut self, times: &mut Times) -> Result<()> {
        // The load stops when the timed bot has finished and drops `running`.
        let (running, stopped) = watch::channel(());
        let timed = async {
            let _running = running;
            self.timed.time_orders(self.stage, times).await
        };

        // The bots of the load start one after another, so that their orders are evenly spaced.
        let began = Instant::now();
        let spacing = Duration::from_secs(1) / LOAD_PER_SECOND;
        let load = (0..).zip(&mut self.load).map(|(number, bot): (u32, _)| {
            bot.trade_evenly(began + spacing * number, spacing * LOAD_BOTS, stopped.clone())
        });

        let both = async { try_join!(timed, try_join_all(load)) };
        timeout(TIMEOUT, both).await.context("an order hangs").flatten().context(self.route.name())?;
        Ok(())
    }
}

impl Trader {
    fn new(sender: Sender, symbol: &'static str) -> Self {
        Self { sender, next: Trade { symbol, buys: true } }
    }

    async fn trade(&mut self) -> Result<Call> {
        let call = self.sender.trade(self.next).await?;
        self.next.buys = !self.next.buys;
        Ok(call)
    }

    async fn time_orders(&mut self, stage: &Stage, times: &mut Times) -> Result<()> {
        for number in 0..WARM_UP_ORDERS + SLICE_ORDERS {
            let call = self.trade().await?;
            let passage = stage.tap.passage()?;

            if number >= WARM_UP_ORDERS {
                times.to_exchange.record(passage.arrived.duration_since(call.began)?);
                times.to_bot.record(call.learnt_fill.duration_since(passage.filled)?);
            }
            sleep(ORDER_PAUSE).await;
        }
        Ok(())
    }

    /// Trades until the sender of `stopped` is dropped. The last order gets its answer, which keeps the
    /// connection usable.
    async fn trade_evenly(
        &mut self,
        first: Instant,
        period: Duration,
        mut stopped: watch::Receiver<()>,
    ) -> Result<()> {
        let mut ticks = interval_at(first, period);
        loop {
            tokio::select! {
                biased;
                _ = stopped.changed() => return Ok(()),
                _ = ticks.tick() => self.trade().await?,
            };
        }
    }
}
