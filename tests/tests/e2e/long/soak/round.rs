//! One round: a new cluster under full load, one fault after another, and the checks.

use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tests::figures;
use tests::ledger::{self, ClientHistory};
use tests::load::{Gap, Load, Options};
use tests::rng::Rng;
use tokio::time::sleep;

use super::Setting;
use super::cluster::{Counts, NODES, UnsupervisedCluster};
use super::disturbance::{self, Disturbance, Fault};
use crate::parallel::cluster::status::digests_agree;

/// Number of acknowledged requests before the first fault.
const BEFORE: u64 = 5000;

/// Requests that must be acknowledged within this time after a fault; otherwise the cluster does not serve
/// again.
const SERVED: u64 = 1000;
const SERVES_WITHIN: Duration = Duration::from_secs(30);

const POLL_PAUSE: Duration = Duration::from_millis(2);

/// Result of a round.
pub(super) struct Round {
    pub(super) setting: Setting,
    pub(super) quota: String,
    pub(super) faults: Vec<(Fault, u64)>,
    pub(super) acknowledged: u64,
    pub(super) unknown: u64,
    pub(super) refused: u64,
    pub(super) tokens: u64,
    pub(super) counts: Counts,
    pub(super) entries: u64,
    pub(super) purged_to: u64,
    /// Number of terms, with the first election of the group.
    pub(super) terms: u64,
    pub(super) longest_gap: Duration,
    pub(super) serves_again: Vec<Duration>,
    pub(super) ready_again: Vec<Duration>,
    /// Memory of the node that uses most, after each fault.
    pub(super) resident_bytes: Vec<u64>,
}

/// Load, and its longest gap.
struct Traffic {
    load: Load,
    gap: Gap,
}

/// Runs a new cluster with faults for `length`, then checks it.
pub(super) async fn run(seed: u64, setting: Setting, length: Duration) -> Result<Round> {
    let mut rng = Rng::new(seed);
    let mut cluster = UnsupervisedCluster::init(setting).await?;
    let end = Instant::now() + length;
    let load = Load::start(&Options {
        value_bytes: setting.value_bytes,
        ..Options::full("soak", cluster.redis_ports())
    });
    let mut traffic = Traffic { gap: Gap::new(&load), load };
    traffic.load.run_until(BEFORE, 0).await?;
    traffic.gap = Gap::new(&traffic.load);

    let mut round = Round::new(setting, cluster.quota());
    'disturbed: loop {
        for disturbance in disturbance::draw(&mut rng) {
            if Instant::now() >= end {
                break 'disturbed;
            }
            let disturbed = disturb(&mut cluster, &mut traffic, disturbance, &mut rng, &mut round).await;
            // A node that has ended is the cause of any other failure, so it is reported first.
            cluster.check_all_run().and(disturbed).with_context(|| format!("{disturbance:?}"))?;
        }
    }

    round.longest_gap = traffic.gap.longest;
    let clients = traffic.load.finish().await?;
    let ledgers: Vec<ClientHistory> = clients.into_iter().map(|client| client.ledger).collect();
    round.judge(&mut cluster, &ledgers).await?;
    cluster.end().await?;
    Ok(round)
}

/// Applies one fault and waits until the cluster has recovered.
async fn disturb(
    cluster: &mut UnsupervisedCluster,
    traffic: &mut Traffic,
    disturbance: Disturbance,
    rng: &mut Rng,
    round: &mut Round,
) -> Result<()> {
    let times = traffic.watch_during(disturbance.apply(cluster, rng)).await?;
    let fault_ended = Instant::now();

    let goal = traffic.load.acknowledged() + SERVED;
    while traffic.load.acknowledged() < goal {
        traffic.check().await?;
        let only = traffic.load.acknowledged();
        ensure!(
            fault_ended.elapsed() < SERVES_WITHIN,
            "{only} of {goal} acknowledged within {SERVES_WITHIN:?}"
        );
        sleep(POLL_PAUSE).await;
    }
    let served = fault_ended.elapsed();

    traffic.watch_during(cluster.ready()).await?;
    let ready = fault_ended.elapsed();
    traffic.watch_during(cluster.read_counts()).await?;
    let resident = cluster.resident_bytes_max()?;
    eprintln!(
        "  {:?} {times}, {:?}: serves after {served:?}, ready after {ready:?}, {} acknowledged, {} snapshots installed, \
         {} MiB",
        disturbance.fault,
        disturbance.share,
        traffic.load.acknowledged(),
        cluster.counts().installed,
        resident >> 20,
    );

    round.faults.push((disturbance.fault, times));
    round.serves_again.push(served);
    round.ready_again.push(ready);
    round.resident_bytes.push(resident);
    Ok(())
}

impl Traffic {
    /// Runs `work` and watches the load meanwhile.
    async fn watch_during<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                () = sleep(POLL_PAUSE) => self.check().await?,
            }
        }
    }

    /// Updates the longest gap. Fails if a client has ended.
    async fn check(&mut self) -> Result<()> {
        self.gap.update(&self.load);
        self.load.check_alive().await
    }
}

impl Round {
    fn new(setting: Setting, quota: String) -> Self {
        Self {
            setting,
            quota,
            faults: Vec::new(),
            acknowledged: 0,
            unknown: 0,
            refused: 0,
            tokens: 0,
            counts: Counts::default(),
            entries: 0,
            purged_to: 0,
            terms: 0,
            longest_gap: Duration::ZERO,
            serves_again: Vec::new(),
            ready_again: Vec::new(),
            resident_bytes: Vec::new(),
        }
    }

    /// Checks after the end of the load that every node has all acknowledged data, and that all three have
    /// the same state.
    async fn judge(&mut self, cluster: &mut UnsupervisedCluster, ledgers: &[ClientHistory]) -> Result<()> {
        let sum = |what: fn(&ClientHistory) -> u64| ledgers.iter().map(what).sum::<u64>();
        self.acknowledged = sum(|ledger| ledger.acknowledged);
        self.unknown = sum(|ledger| ledger.unknown);
        self.refused = sum(|ledger| ledger.refused);
        self.tokens = sum(|ledger| ledger.tokens.len() as u64);

        let status = cluster.ready().await.context("at the end")?;
        self.terms = status.term;
        ledger::verify_everywhere(ledgers, cluster.redis_ports()).await?;
        digests_agree(&cluster.cli()).await?;

        cluster.read_counts().await?;
        self.counts = cluster.counts();
        for node in NODES {
            let status = cluster.status(node).await?;
            self.entries = self.entries.max(status.last_log);
            self.purged_to = self.purged_to.max(status.purged_index);
        }
        cluster.check_all_run()?;
        ensure!(self.purged_to > 0, "inconclusive: nothing was purged");

        let (acknowledged, gap) = (self.acknowledged, figures::millis(self.longest_gap));
        let Counts { built, installed, .. } = self.counts;
        eprintln!(
            "  {acknowledged} acknowledged, {} unknown, longest gap {gap} ms, {built} snapshots, {installed} installed, \
             purged to {} of {}",
            self.unknown, self.purged_to, self.entries
        );
        Ok(())
    }
}
