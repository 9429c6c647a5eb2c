//! A desk of three real nodes that lives through many days in a few minutes.
//!
//! Each night its wall clock and its log time jump by a day, so orders move to the history as on a real desk.
//! The cluster records that jump as an outage. It then trades for twelve hours, and the kill switch stops it
//! for the other twelve. Each hour ends with a restore point.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use backup::Timestamp;
use domain::limits::HALT_PRECISION_MS;
use futures_util::future::try_join_all;
use tests::cli::Cli;
use tests::desk::{Desk, Setup, TIMEOUT};
use tests::moved_clock::{DAY, MovedClock};
use tests::trading::{self, LogClock, TEST_STOPWATCH};
use tests::wall_time::wall_ms;
use tests::{grpc, node, wait};
use tokio::time::sleep;
use tonic::transport::Channel;
use wire::v1;
use wire::v1::config_service_client::ConfigServiceClient;
use wire::v1::lease_service_client::LeaseServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use super::puller::Puller;

/// Retention of the backups, as a set-up has it.
pub(super) const KEEP_DAYS: u32 = 35;

/// Days between two prunings while the desk ages. Daily ones would leave the same files, and take minutes.
const PRUNE_INTERVAL_DAYS: u32 = 20;

const HOURS: i64 = 24;
const TRADING_HOURS: i64 = 12;
const HOUR_MS: i64 = 60 * 60 * 1000;

/// Filled orders in each hour of trading. In 400 days they fill as many history files as a run reads again.
const ORDERS_PER_HOUR: usize = 8;

/// Step between the numbers of two orders. [`trading`] lets all orders with such numbers be filled.
const ORDER_NUMBER_STEP: usize = 10;

/// A day here has few log entries. With this setting a node still takes about one snapshot a day.
const SNAPSHOTS: &str = "[raft]\nsnapshot_entries = 60\n";

/// A file system in memory, which has the backups while the desk ages: their syncs would take minutes.
const MEMORY: &str = "/dev/shm";

/// Name of the desk's lease, and of its holder.
const LEASE: &str = "desk";

pub(super) struct AgedDesk {
    /// Runs commands with the desk's clock.
    pub(super) cli: Cli,
    /// Directory of the backups.
    pub(super) backups: String,
    desk: Desk,
    wall_clock: MovedClock,
    log_clock: LogClock,
    channel: Channel,
    puller: Puller,
    days: u32,
    orders: usize,
}

impl AgedDesk {
    /// Starts a desk below `directory`, and returns it at an age of `days`, with its backups there too.
    pub(super) async fn live(days: u32, faketime: &Path, directory: &Path) -> Result<Self> {
        let began = Instant::now();
        let memory = tempfile::tempdir_in(MEMORY).context(MEMORY)?;
        let mut desk = Self::start(faketime, directory, memory.path()).await?;

        for day in 1..=days {
            desk.live_day().await.with_context(|| format!("day {day} of {days}"))?;
            if day.is_multiple_of(PRUNE_INTERVAL_DAYS) || day == days {
                desk.cli
                    .json(&["backup", "prune", &desk.backups, "--keep-days", &KEEP_DAYS.to_string()])
                    .await?;
                eprintln!("day {day} of {days} after {} s", began.elapsed().as_secs());
            }
        }

        let on_disk = directory.join("backups");
        let copied = Command::new("cp").arg("-a").arg(memory.path()).arg(&on_disk).status()?;
        ensure!(copied.success(), "the backups cannot be copied to {}", on_disk.display());
        desk.backups = on_disk.display().to_string();
        Ok(desk)
    }

    async fn start(faketime: &Path, directory: &Path, backups: &Path) -> Result<Self> {
        std::fs::create_dir(directory)?;
        let wall_clock = MovedClock::new(faketime.as_os_str(), directory)?;
        let log_clock = LogClock::new(directory)?;
        let mut environment = wall_clock.environment();
        environment.push((TEST_STOPWATCH.into(), log_clock.file().into()));

        let settings = format!("{}{SNAPSHOTS}", node::LOG);
        let setup = Setup { settings, environment, data: Some(directory.into()), ..trading::setup() };
        let desk = Desk::start(setup).await?;

        // The leader answers soonest.
        let leader = desk.leader().await?;
        let channel = grpc::channel(desk.api_ports()[leader])?;
        Ok(Self {
            cli: desk.cli().with_binary(wall_clock.program()),
            backups: backups.display().to_string(),
            puller: Puller::new(channel.clone(), backups),
            desk,
            wall_clock,
            log_clock,
            channel,
            days: 0,
            orders: 0,
        })
    }

    /// Verifies the backups, and returns a sentence on the desk.
    pub(super) async fn summary(&self) -> Result<String> {
        let verified = self.cli.json(&["backup", "verify", &self.backups]).await?;
        Ok(format!(
            "After {} days and {} orders, {} of {} restore points and {} history files are kept and sound.",
            self.days,
            self.orders,
            verified["points"],
            i64::from(self.days) * HOURS,
            verified["history_files"],
        ))
    }

    pub(super) async fn discard(self) -> Result<()> {
        self.desk.discard().await
    }

    async fn live_day(&mut self) -> Result<()> {
        self.pass_night().await?;

        // The hours are those that the clock has just skipped.
        let now_ms = wall_ms(self.wall_clock.now()).cast_signed();
        let end_of = |hour: i64| Timestamp(now_ms - (HOURS - 1 - hour) * HOUR_MS);

        for hour in 0..TRADING_HOURS {
            self.trade(end_of(hour)).await?;
            retried("a backup", || self.puller.back_up(end_of(hour))).await?;
        }

        // A shorter stop could fall between two moments at which the cluster examines its accounts.
        self.set_kill_switch(true).await?;
        let shortest_stop = sleep(Duration::from_millis(HALT_PRECISION_MS));
        for hour in TRADING_HOURS..HOURS {
            retried("a renewal", || self.renew()).await?;
            retried("a backup", || self.puller.back_up(end_of(hour))).await?;
        }
        shortest_stop.await;
        self.set_kill_switch(false).await
    }

    /// Moves both clocks by a day, and waits until the log has that time: an earlier request would expire.
    async fn pass_night(&mut self) -> Result<()> {
        self.days += 1;
        self.wall_clock.advance(DAY)?;
        self.log_clock.pass(self.days.into())?;

        let morning = DAY * self.days;
        wait::until(TIMEOUT, "the next day of log time", || async {
            self.renew().await?;
            Ok((self.puller.log_time().await? >= morning).then_some(()))
        })
        .await
    }

    /// Authorises the orders of one hour, and reports their fills.
    async fn trade(&mut self, time: Timestamp) -> Result<()> {
        let first = self.orders;
        self.orders += ORDERS_PER_HOUR;

        let fills = (first..self.orders).map(|count| self.authorize(count * ORDER_NUMBER_STEP, time));
        let reports = try_join_all(fills).await?;
        let request = v1::ReportRequest { reports, request_id: grpc::request_id() };
        retried("a report of fills", || async {
            OrderServiceClient::new(self.channel.clone()).report(request.clone()).await?;
            Ok(())
        })
        .await
    }

    /// Authorises an order, and returns the report of its fill.
    async fn authorize(&self, number: usize, time: Timestamp) -> Result<v1::OrderReport> {
        // A key without a timestamp would stay in the state for ever.
        let key = format!("{}-{number}", time.0);
        let order = v1::NewOrder { key, ..trading::order(number, self.desk.token) };
        let request = v1::AuthorizeRequest { order: Some(order), request_id: grpc::request_id() };

        retried("an order", || async {
            let reply = OrderServiceClient::new(self.channel.clone()).authorize(request.clone()).await?;
            let order = reply.into_inner().order.context("the reply has no order")?;
            Ok(trading::report(number, order.order_id))
        })
        .await
    }

    async fn renew(&self) -> Result<()> {
        let request = grpc::renew(LEASE, LEASE, self.desk.token);
        LeaseServiceClient::new(self.channel.clone()).renew(request).await?;
        Ok(())
    }

    async fn set_kill_switch(&self, engaged: bool) -> Result<()> {
        let subject = Some(v1::Subject { scope: v1::Scope::All.into(), name: String::new() });
        let reason = Some(v1::Reason { actor: "bench".into(), text: "the daily stop".into() });
        let request = v1::SetKillSwitchRequest { subject, engaged, reason, ..Default::default() };

        retried("the kill switch", || async {
            ConfigServiceClient::new(self.channel.clone()).set_kill_switch(request.clone()).await?;
            Ok(())
        })
        .await
    }
}

/// Repeats a step until it succeeds, so that an election on a busy machine does not end a run of minutes.
async fn retried<T, Fut>(what: &str, step: impl Fn() -> Fut) -> Result<T>
where
    Fut: Future<Output = Result<T>>,
{
    wait::until(TIMEOUT, what, || async { step().await.map(Some) }).await
}
