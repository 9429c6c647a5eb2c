//! Closed-loop load generator: each client has one request in flight and sends the next one when it is
//! answered.
//!
//! All clients run on one thread, which leaves the other cores to the nodes. The clients wait for the nodes
//! only.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tests::process;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::results::Samples;
use super::scenario::{Load, Metric, Setting};
use super::system::{Client, Cluster};
use crate::cpu::Threads;
use crate::latency::Latencies;

/// Time without an answer after which a request counts as hung; it is not a latency.
pub(super) const HANG: Duration = Duration::from_secs(20);

/// Time for which a slow follower stands still, and then runs. It is far below any election timeout.
const STALL: Duration = Duration::from_millis(20);

/// Answers that a slice needs at least: in all, for its 99th percentile, and for each client, so that their
/// common start and end weigh little, and the same in a slow system as in a fast one.
const ANSWERS_MIN: u64 = 100;
const ANSWERS_PER_CLIENT_MIN: u64 = 12;

/// The clients of one cluster. They stay connected between two slices.
pub(super) struct Generator<'a> {
    cluster: &'a Cluster,
    load: Load,
    clients: Vec<Client>,
    /// Index of the leader, and its term.
    leader: (usize, u64),
    slices: usize,
    /// Share of its latency for which a client keeps each answer back, to show what the benchmark detects.
    pub(super) planted_delay: f64,
}

/// The state that the clients of one slice share.
struct Slice {
    load: Load,
    earliest_end: Instant,
    /// Whether a slow follower has yet to finish a period.
    is_stalling: Cell<bool>,
    planted_delay: f64,
    latencies: RefCell<Latencies>,
}

impl<'a> Generator<'a> {
    pub(super) async fn connect(cluster: &'a Cluster, load: Load) -> Result<Self> {
        let leader = cluster.leader().await?;
        let clients = clients(cluster, load, leader.0).await?;
        Ok(Self { cluster, load, clients, leader, slices: 0, planted_delay: 0.0 })
    }

    /// Sends requests for at least this long, and waits for their answers. Fails if a request fails or the
    /// leader has changed.
    pub(super) async fn slice(&mut self, time: Duration) -> Result<Samples> {
        let nodes = self.cluster.pids()?;
        let own = [std::process::id()];
        let threads = || anyhow::Ok([Threads::read(&nodes)?, Threads::read(&own)?]);

        // Each reading has the CPU time of the nodes first, and then that of the clients.
        let before = threads()?;
        let (latencies, took) = self.run(&nodes, time).await?;
        let after = threads()?;
        ensure!(self.cluster.leader().await? == self.leader, "there was an election");

        // The first answer of each client has no latency.
        let count = latencies.count() as f64 + self.load.clients as f64;
        let [nodes_cpu_us, clients_cpu_us] = [0, 1].map(|part| after[part].micros_since(&before[part]));
        Ok(vec![
            (Metric::PerSecond, count / took.as_secs_f64()),
            (Metric::Median, latencies.micros_at(0.5)),
            (Metric::P99, latencies.micros_at(0.99)),
            (Metric::Cpu, nodes_cpu_us / count),
            (Metric::ClientShare, 100.0 * clients_cpu_us / (nodes_cpu_us + clients_cpu_us)),
        ])
    }

    /// Returns the latencies, and the time until the last answer.
    async fn run(&mut self, nodes: &[u32], time: Duration) -> Result<(Latencies, Duration)> {
        let began = Instant::now();
        let load = self.load;
        let slice = Rc::new(Slice {
            load,
            earliest_end: began + time,
            is_stalling: Cell::new(load.setting == Setting::SlowFollower),
            planted_delay: self.planted_delay,
            latencies: RefCell::default(),
        });

        let mut tasks = JoinSet::new();
        for client in self.clients.drain(..) {
            tasks.spawn_local(slice.clone().work(client));
        }

        // The followers alternate, because a leader may prefer either.
        self.slices += 1;
        let follower = nodes[(self.leader.0 + 1 + self.slices % 2) % nodes.len()];
        let mut stalls = JoinSet::new();
        if slice.is_stalling.get() {
            stalls.spawn_local(slice.clone().slow_down(follower));
        }

        while let Some(ended) =
            timeout(time + HANG, tasks.join_next()).await.context("a request got no answer")?
        {
            self.clients.push(ended??);
        }
        let took = began.elapsed();

        if let Some(ended) = stalls.join_next().await {
            ended??;
        }
        Ok((slice.latencies.take(), took))
    }
}

/// Connects the clients of a load. Each Redis client has a connection; gRPC clients share theirs.
async fn clients(cluster: &Cluster, load: Load, leader: usize) -> Result<Vec<Client>> {
    let mut clients = Vec::new();
    if load.setting == Setting::Redis {
        for client in 0..load.clients {
            clients.push(cluster.redis_client(leader, client).await?);
        }
        return Ok(clients);
    }

    // Round robin twice: the connections over the nodes, and the clients over the connections.
    let nodes = if load.setting == Setting::Spread { vec![0, 1, 2] } else { vec![leader] };
    let channels = nodes.into_iter().cycle().take(load.connections).map(|node| cluster.connect(node));
    let channels = channels.collect::<Result<Vec<_>>>()?.into_iter().cycle();
    Ok(channels.zip(0..load.clients).map(|(channel, client)| cluster.grpc_client(channel, client)).collect())
}

impl Slice {
    fn has_enough(&self) -> bool {
        let wanted = ANSWERS_MIN.max(ANSWERS_PER_CLIENT_MIN * self.load.clients as u64);
        self.latencies.borrow().count() >= wanted && Instant::now() >= self.earliest_end
    }

    /// Sends one request after the other until the slice is over.
    async fn work(self: Rc<Self>, mut client: Client) -> Result<Client> {
        // The first request meets a cluster that has rested, and all other clients at once.
        self.call(&mut client).await?;

        while self.is_stalling.get() || !self.has_enough() {
            let latency = self.call(&mut client).await?;
            self.latencies.borrow_mut().record(latency);
        }
        Ok(client)
    }

    async fn call(&self, client: &mut Client) -> Result<Duration> {
        let sent = Instant::now();
        client.call(self.load.operation).await?;

        // No timer is fine enough for a part of a latency.
        let latency = sent.elapsed().mul_f64(1.0 + self.planted_delay);
        while sent.elapsed() < latency {
            std::hint::spin_loop();
        }
        Ok(latency)
    }

    /// Stops a follower for the second half of each period. The slice has whole periods.
    async fn slow_down(self: Rc<Self>, follower: u32) -> Result<()> {
        while !self.has_enough() {
            sleep(STALL).await;
            let _frozen = process::freeze(follower).inspect_err(|_| self.is_stalling.set(false))?;
            sleep(STALL).await;
        }

        self.is_stalling.set(false);
        Ok(())
    }
}
