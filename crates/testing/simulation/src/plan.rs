//! Plan of a run: the cluster, its load and the faults that it must survive, all drawn from the seed.
//!
//! [`Plan::from_seed`] is deterministic. A new field must be drawn after all others, so that old seeds keep
//! their plan.

pub mod protection;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use self::protection::{Market, Protection};

/// Kind of fault that the nemesis injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Kills a process. Its disk keeps everything that it wrote.
    Kill,
    /// Cuts the power of some nodes, sometimes of all. Unsynced writes are lost or torn. Sometimes it kills
    /// the leader first, and cuts the power of the nodes that have just given a vote.
    PowerCut,
    /// Cuts the power in the middle of a write.
    TornWrite,
    /// Cuts one node off from all others.
    Isolate,
    /// Partitions the cluster into two parts.
    Halves,
    /// Partitions the cluster into two parts that are connected through one node only.
    Bridge,
    /// Drops messages in one direction.
    OneWay,
    /// Holds all messages to and from a node and delivers them later, as if its process had been paused.
    Hold,
    /// Drops some messages of a link, which breaks its connections.
    Loss,
    /// Raises the latency of a link.
    Slow,
    /// Makes the syncs of a disk slow.
    SlowDisk,
    /// Stalls disks for seconds: no write and no sync completes.
    DiskStall,
    /// Fails a write or a sync with an error.
    DiskError,
    /// Fills a disk for a while.
    DiskFull,
    /// Flips a bit in the files of a stopped node.
    BitFlip,
    /// Steps one wall clock for good, or all of them ahead for a while.
    ClockStep,
    /// Transfers leadership.
    Transfer,
    /// Drains a node, stops it and starts it again.
    Drain,
    /// Removes a member for good and adds another in its place.
    Replace,
    /// Rejects the connections between two nodes, as a firewall does.
    Reject,
    /// Rejects the connections between the leader and its followers for a moment. It seems dead, but runs.
    FalseSuspicion,
    /// Pauses the leader before its followers learn of a commit, and keeps one of them behind the next
    /// leader.
    StaleFollower,
}

impl Fault {
    /// Faults that mislead the failure detector. Each is in half of all runs.
    const MISLEADING: [Self; 2] = [Self::Reject, Self::FalseSuspicion];

    /// Faults that are each in a third of all runs.
    const OCCASIONAL: [Self; 2] = [Self::StaleFollower, Self::DiskStall];

    /// The other faults, of which a run has two to six.
    const COMMON: [Self; 18] = [
        Self::Kill,
        Self::PowerCut,
        Self::TornWrite,
        Self::Isolate,
        Self::Halves,
        Self::Bridge,
        Self::OneWay,
        Self::Hold,
        Self::Loss,
        Self::Slow,
        Self::SlowDisk,
        Self::DiskError,
        Self::DiskFull,
        Self::BitFlip,
        Self::ClockStep,
        Self::Transfer,
        Self::Drain,
        Self::Replace,
    ];
}

/// Everything that the seed determines before a run.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    /// Number of initial members.
    pub nodes: u64,
    pub clients: u32,
    /// Number of shared keys of each kind.
    pub keys: u32,
    /// Padding added to each value. Only a write of several sectors can be torn.
    pub value_bytes: usize,
    /// Mean pause of a client between two requests.
    pub pause: Duration,
    pub faults: BTreeSet<Fault>,
    /// Mean pause between two faults.
    pub fault_interval: Duration,
    /// Duration of the phase with faults.
    pub safety: Duration,
    /// Time limit for the healed cluster to converge.
    pub liveness: Duration,
    pub snapshot_entries: u64,
    pub retain_bytes: u64,
    /// Maximum latency of a message unless a fault makes its link slower.
    pub latency_max: Duration,
    /// Duration of a sync on a healthy disk. A power cut can fall between a promise and its sync only if this
    /// is long.
    pub sync_time: Duration,
    /// Maximum drift of a node's clock from true time, in parts per million.
    pub drift_ppm_max: i64,
    /// Trading load on Spot, in seven of nine runs without futures. Six of them have a gateway.
    pub trading: Option<Trading>,
    /// Trading load on a futures account, in a quarter of the runs.
    pub futures: Option<Futures>,
    /// Replaces all other load and faults, in a plan of [`Plan::of_protection`].
    pub protection: Option<Protection>,
}

/// Futures gateway account, its load, and its exchange.
#[derive(Clone, Copy, Debug)]
pub struct Futures {
    pub is_hedge: bool,
    pub is_isolated: bool,
    /// Mean pause of a bot between two actions.
    pub pause: Duration,
    pub cancels_after_lease_loss: bool,
    /// Whether the operator flattens the account under faults. Every run ends with a flatten.
    pub has_flattens: bool,
    pub has_liquidations: bool,
    pub round_trip_ms: u32,
    /// Whether the events of a triggered order come before those of its stop.
    pub fills_before_trigger_event: bool,
}

/// Trading load and the limits of its desk.
#[derive(Clone, Copy, Debug)]
pub struct Trading {
    /// Two traders on one strategy, or three on two strategies.
    pub traders: u32,
    /// Mean pause of a trader between two actions.
    pub pause: Duration,
    /// Whether reports of traders close orders. Without it there are no limits, because no order would ever
    /// close.
    pub trusts_traders: bool,
    pub open_orders_max: u32,
    /// Position limit for each symbol.
    pub position_max: &'static str,
    /// Whether the elected node sends the orders of a second account. Without it, nothing sends them.
    pub has_gateway: bool,
    pub exchange: Exchange,
    /// Whether the cluster cancels the orders of the first strategy when it has lost its lease. Needs a
    /// gateway.
    pub cancels_after_lease_loss: bool,
    /// Whether the run ends with a leap of a day, after which a small key store evicts the keys of its
    /// orders.
    pub evicts_keys: bool,
    /// Whether an order that is unknown after a failover closes its symbol until it is resolved.
    pub closes_on_unknown: bool,
}

/// Size, distance and failures of the exchange.
#[derive(Clone, Copy, Debug)]
pub struct Exchange {
    /// Number of symbols of the desk, besides the one whose amounts are rounded. Traders use that and the
    /// first four.
    pub symbols: usize,
    pub round_trip_ms: u32,
    /// Whether the nodes have a fallback URL.
    pub has_fallback: bool,
    /// Incidents that recur in a run with a gateway.
    pub incidents: [Incident; 3],
    pub lasting: Option<LastingFault>,
}

/// Event at the exchange that concerns the gateway account for some seconds at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incident {
    SlowNetwork,
    CutConnections,
    RestrictedLocation,
    RefusedStream,
    LostEvents,
    OrderCount,
    ReadOnlyKey,
    RevokedKey,
    Halt,
    Delisting,
    Amendment,
    RoutedFill,
}

impl Incident {
    const ALL: [Self; 12] = [
        Self::SlowNetwork,
        Self::CutConnections,
        Self::RestrictedLocation,
        Self::RefusedStream,
        Self::LostEvents,
        Self::OrderCount,
        Self::ReadOnlyKey,
        Self::RevokedKey,
        Self::Halt,
        Self::Delisting,
        Self::Amendment,
        Self::RoutedFill,
    ];
}

/// Fault of [`LastingFault::SYMBOL`] that never ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastingFault {
    Halted,
    Delisted,
    /// The exchange forgets all orders and trades.
    Wiped,
}

impl LastingFault {
    pub const SYMBOL: &str = "A0004USDT";
}

/// Spare hosts for members that are added later.
pub const SPARES: u64 = 2;

impl Plan {
    /// Returns the length of a step, which is also the minimum latency of a message. Each step costs CPU time
    /// on every host, and a slow network needs no fine ones.
    pub fn tick(&self) -> Duration {
        if self.protection.is_some() {
            return protection::TICK;
        }
        Duration::from_millis(match self.latency_max.as_millis() {
            ..=2 => 1,
            3..=5 => 2,
            _ => 4,
        })
    }

    /// Whether the elected node sends orders.
    pub fn has_gateway(&self) -> bool {
        self.protection.is_some()
            || self.futures.is_some()
            || self.trading.is_some_and(|trading| trading.has_gateway)
    }

    /// Whether the gateway account trades futures.
    pub fn has_futures(&self) -> bool {
        self.futures.is_some() || self.protection.as_ref().is_some_and(|plan| plan.market != Market::Spot)
    }

    /// Returns the number of hosts for nodes. A restore needs a second set.
    pub fn hosts(&self) -> u64 {
        self.nodes + if self.protection.is_some() { self.nodes } else { SPARES }
    }

    /// Returns the keys that are declared as elections. A desk's leases have a history without that, and
    /// most other runs have none, as most keys do.
    pub fn elections(&self) -> Vec<String> {
        let is_declared = self.trading.is_none() && self.seed.is_multiple_of(7);
        let names = (1..=self.keys).flat_map(|number| [format!("lease-{number}"), format!("mixed-{number}")]);
        names.filter(|_| is_declared).collect()
    }

    pub fn evicts_keys(&self) -> bool {
        self.trading.is_some_and(|trading| trading.evicts_keys)
    }

    /// Whether the plan has disk faults after which a node must stop.
    pub fn spoils_disks(&self) -> bool {
        let spoiling = [Fault::TornWrite, Fault::DiskError, Fault::DiskFull, Fault::PowerCut];
        spoiling.iter().any(|fault| self.faults.contains(fault))
    }

    /// Draws the plan of a seed. Fields are drawn in the order in which they are written here.
    pub fn from_seed(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let count = random.random_range(2..=6);
        let faults = Fault::COMMON.sample(&mut random, count).copied().collect();

        let mut plan = Self {
            seed,
            nodes: if random.random_ratio(1, 5) { 5 } else { 3 },
            clients: random.random_range(4..=8),
            keys: random.random_range(2..=6),
            pause: Duration::from_millis(random.random_range(20..=100)),
            faults,
            fault_interval: Duration::from_millis(random.random_range(500..=4000)),
            safety: Duration::from_secs(60),
            liveness: Duration::from_secs(20),
            snapshot_entries: *[20, 50, 200, 5000].choose(&mut random).expect("it is not empty"),
            retain_bytes: *[1, 16 << 10, 64 << 20].choose(&mut random).expect("it is not empty"),
            latency_max: Duration::from_millis(*[2, 5, 20].choose(&mut random).expect("it is not empty")),
            drift_ppm_max: *[0, 100, 500].choose(&mut random).expect("it is not empty"),
            sync_time: Duration::from_micros(
                *[1500, 1500, 10_000, 40_000].choose(&mut random).expect("it is not empty"),
            ),
            value_bytes: *[0, 0, 1000].choose(&mut random).expect("it is not empty"),
            // New fields are drawn last, so that a seed keeps its old values.
            trading: Trading::draw(&mut random),
            futures: Futures::draw(seed),
            protection: None,
        };

        plan.faults.extend(Fault::MISLEADING.into_iter().filter(|_| random.random()));
        plan.faults.extend(Fault::OCCASIONAL.into_iter().filter(|_| random.random_ratio(1, 3)));
        if let Some(trading) = &mut plan.trading {
            trading.closes_on_unknown = random.random();
        }

        // A futures account replaces the Spot load. That is drawn anyway, so the later draws are the same
        // either way.
        plan.trading = plan.trading.filter(|_| plan.futures.is_none());
        plan
    }
}

impl Futures {
    /// Mask that derives its random numbers from the seed, so that the rest of a plan is the same with and
    /// without it.
    const SEED: u64 = 0xf07_05eed;

    /// Returns whether a seed has a futures account. No seed that was recorded for a bug on Spot has one of
    /// these remainders.
    pub fn is_in(seed: u64) -> bool {
        [6, 8, 10].contains(&(seed % 12))
    }

    fn draw(seed: u64) -> Option<Self> {
        let mut random = StdRng::seed_from_u64(seed ^ Self::SEED);
        Self::is_in(seed).then(|| Self {
            is_hedge: random.random_ratio(3, 5),
            is_isolated: random.random_ratio(1, 3),
            pause: Duration::from_millis(random.random_range(50..=250)),
            cancels_after_lease_loss: random.random(),
            has_flattens: random.random(),
            has_liquidations: random.random_ratio(2, 3),
            round_trip_ms: *[0, 20, 80, 250].choose(&mut random).expect("it is not empty"),
            fills_before_trigger_event: random.random(),
        })
    }
}

impl Trading {
    fn draw(random: &mut StdRng) -> Option<Self> {
        // The fields are drawn even in a run without trading, so the number of draws does not depend on this
        // one.
        let has_trading = random.random_ratio(7, 9);
        let mut trading = Self {
            traders: random.random_range(2..=3),
            pause: Duration::from_millis(random.random_range(100..=400)),
            trusts_traders: random.random_ratio(4, 5),
            open_orders_max: random.random_range(5..=20),
            position_max: *["0.02", "0.05", "0.2"].choose(random).expect("it is not empty"),
            has_gateway: random.random_ratio(6, 7),
            exchange: Exchange::draw(random),
            cancels_after_lease_loss: random.random(),
            evicts_keys: random.random_ratio(1, 3),
            closes_on_unknown: false,
        };
        trading.cancels_after_lease_loss &= trading.has_gateway;
        has_trading.then_some(trading)
    }
}

impl Exchange {
    fn draw(random: &mut StdRng) -> Self {
        let lasting = [LastingFault::Halted, LastingFault::Delisted, LastingFault::Wiped];
        Self {
            symbols: *[4, 12, 40].choose(random).expect("it is not empty"),
            round_trip_ms: *[0, 20, 80, 250].choose(random).expect("it is not empty"),
            has_fallback: random.random_ratio(2, 3),
            incidents: Incident::ALL.sample_array(random).expect("there are more than three"),
            lasting: lasting.choose(random).copied().filter(|_| random.random()),
        }
    }
}
