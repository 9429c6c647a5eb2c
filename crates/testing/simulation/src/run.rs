//! Executes one plan: initialises the cluster, runs the four phases and judges the result.
//!
//! The phases are faults under load, healing, a power cut of all nodes, and a final read by all clients.
//! [`run`] is called once a process, by `main`. Broken promises are listed in the [`Report`]; an error means
//! that the cluster could not be initialised or the simulation itself failed.

mod protection;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use domain::limits::{CANCELS_PER_ORDER_MAX, SETTLED_MS};
use domain::orders::OrderId;
use domain::{Elections, NodeId, Serial};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use turmoil::{Builder, Sim};

use crate::clients::{Clients, FINISHED_WITHIN, Phase, RESOLVED_WITHIN, trace};
use crate::clock::{EPOCH_MS, LEAP};
use crate::invariants::Invariants;
use crate::judge::orders::{self, Figures};
use crate::judge::{futures, grants, judge, messages};
use crate::nemesis::Nemesis;
use crate::nodes::{Node, NodeRequest, Place, founder, host};
use crate::openings::Openings;
use crate::plan::Plan;
use crate::{coverage, exchange};

/// Time that the watch of all orders adds to the final reads: up to 8 s for its stream before them, and 4 s
/// to show what they have.
const WATCH_TIME_MAX: Duration = Duration::from_secs(12);

/// turmoil never frees the port of a refused connection, and a node that is cut off for ten minutes needs
/// more than its default.
const EPHEMERAL_PORTS: RangeInclusive<u16> = 10_000..=u16::MAX;

/// Interval between two checks of the invariants: a multiple of every [`Plan::tick`].
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Minimum number of acknowledged operations for a conclusive run.
const ACKNOWLEDGED_MIN: u64 = 300;

/// Timeout for starting the nodes, and again for initialising the cluster. There are no faults yet.
const FOUNDED_WITHIN: Duration = Duration::from_secs(10);

/// Time after the last fault within which every symbol must open: the longest pause between two questions
/// about an order, and the proof that it was never placed.
const OPEN_WITHIN: Duration = Duration::from_secs(90);

/// Capacity of the key store in a run that evicts keys: less than nearly every run has orders.
const TOMBSTONES_MAX: usize = 16;

/// Result of a run.
#[derive(Debug)]
pub struct Report {
    pub violations: Vec<String>,
    pub summary: serde_json::Value,
    pub is_conclusive: bool,
}

struct Run {
    plan: Arc<Plan>,
    sim: Sim<'static>,
    nodes: BTreeMap<Place, Arc<Node>>,
    nemesis: Nemesis,
    clients: Clients,
    /// Newest term with a leader, and when that leader was first seen.
    elected: (u64, Duration),
    invariants: Invariants,
    /// Set in a run with a gateway.
    openings: Option<Openings>,
    watches_openings: bool,
    /// Time of the last regular check of the invariants.
    checked_at: Duration,
}

/// Term of each order's authorisation, and serial of its first cancel, by order id.
#[derive(Default)]
struct OrderFacts {
    terms: BTreeMap<u64, u64>,
    first_cancels: BTreeMap<u64, u64>,
}

/// Runs a plan from beginning to end. Call it once a process: it replaces the clocks and random numbers of
/// the whole process.
pub fn run(plan: Plan) -> Result<Report> {
    let plan = Arc::new(plan);

    // Every generator of the run is seeded from this one. A change in the order of these draws changes the
    // trace of every seed.
    let mut random = StdRng::seed_from_u64(plan.seed ^ 0x7e4d_5eed);
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(random.random()));
    if plan.evicts_keys() {
        planted::limits::TOMBSTONES.lower_to(TOMBSTONES_MAX);
    }

    let _clocks = mad_turmoil::time::SimClocksGuard::init();
    let mut sim = Builder::new()
        .tick_duration(plan.tick())
        .simulation_duration(Duration::from_secs(3600))
        .min_message_latency(plan.tick())
        .max_message_latency(plan.latency_max)
        .tcp_capacity(65_536)
        .ephemeral_ports(EPHEMERAL_PORTS)
        .rng_seed(random.random())
        .build();

    // A spare node has no id yet, and gets its host only when it replaces a member.
    let nodes: BTreeMap<Place, Arc<Node>> =
        (1..=plan.hosts()).map(|place| (place, Node::new(place, &plan, &mut random))).collect();
    for node in nodes.values().filter(|node| node.id().is_some()) {
        node.install(&mut sim);
    }
    let clients = Clients::start(&plan, &mut sim, &mut random);
    let nemesis = Nemesis::new(plan.clone(), StdRng::seed_from_u64(random.random()), nodes.clone());
    exchange::install(&mut sim, &plan);

    let openings = plan.trading.filter(|trading| trading.has_gateway).map(|trading| Openings::new(&trading));
    let invariants = Invariants::default();
    let run = Run {
        plan,
        sim,
        nodes,
        nemesis,
        clients,
        elected: (0, Duration::ZERO),
        invariants,
        openings,
        watches_openings: true,
        checked_at: Duration::ZERO,
    };

    match run.clients.protection_load() {
        Some(load) => run.protect(&load),
        None => run.go(),
    }
}

impl Run {
    /// Runs the four phases, and judges the result.
    fn go(mut self) -> Result<Report> {
        let mut violations = Vec::new();
        self.found()?;

        // Faults under load.
        self.clients.enter(Phase::Load);
        self.nemesis.begin(self.sim.elapsed());
        self.steps(self.plan.safety)?;

        // Without faults, the cluster must converge and serve its clients again.
        self.nemesis.heal(&mut self.sim);
        self.clients.mark();
        if !self.steps_until(self.plan.liveness, |run| run.is_whole() && run.clients.is_flowing())? {
            violations.push(format!(
                "not converged {:?} after healing: {}",
                self.plan.liveness,
                self.summary()
            ));
        }
        violations.extend(self.wait_for_symbols("healing")?);

        // After a power cut of all nodes, only the data that was durable on their disks is left.
        self.nemesis.cut_all_power(&mut self.sim);
        self.clients.announce_power_cut();
        if !self.steps_until(self.plan.liveness, |run| run.is_whole())? {
            violations.push(format!(
                "not converged {:?} after a power cut: {}",
                self.plan.liveness,
                self.summary()
            ));
        }

        // The final reads show the judge whether an acknowledged write was lost.
        self.clients.enter(Phase::LastLook);
        violations.extend(self.wait_for_symbols("a power cut")?);
        let settling = match self.plan.futures {
            Some(_) => FINISHED_WITHIN,
            // Once for the outcomes of all orders, and once for the last mass cancel.
            None if self.plan.has_gateway() => 2 * RESOLVED_WITHIN,
            None => Duration::ZERO,
        };
        let last_look = self.plan.liveness + settling + WATCH_TIME_MAX;
        if !self.steps_until(last_look, |run| run.clients.are_done())? {
            violations.push(format!("the final reads took longer than {last_look:?}"));
        }

        // A day later the orders are no longer in memory.
        let facts = self.facts_of_orders();
        if self.plan.evicts_keys() && violations.is_empty() {
            violations.extend(self.next_day()?);
        }
        Ok(self.report(violations, facts))
    }

    /// Leaps a day, cuts the power while the nodes archive orders and evict keys, and lets a trader repeat
    /// its old keys.
    fn next_day(&mut self) -> Result<Option<String>> {
        let liveness = self.plan.liveness;
        let is_logged = |run: &Self| {
            let mut replicas = run.members().filter_map(|node| node.replica());
            replicas.any(|replica| replica.local().now() > domain::LogTime::from_ms(SETTLED_MS))
        };
        // The exchange stays in the previous day, so symbols are no longer watched.
        self.watches_openings = false;
        self.nemesis.leap(LEAP);
        // If the leader changes first, the leap is lost. The keys are then still in memory, which is correct
        // too.
        self.steps_until(liveness, is_logged)?;

        self.nemesis.cut_all_power(&mut self.sim);
        if !self.steps_until(liveness, Self::is_whole)? {
            return Ok(Some(format!("not converged {liveness:?} after a leap: {}", self.summary())));
        }

        self.clients.announce_next_day();
        let is_done = self.steps_until(liveness, |run| run.clients.are_done())?;
        Ok((!is_done).then(|| format!("repeating the old keys took longer than {liveness:?}")))
    }

    /// Waits for the nodes to start, and initialises the cluster through the first.
    fn found(&mut self) -> Result<()> {
        let is_up = |run: &Self| run.members().all(|node| node.replica().is_some());
        if !self.steps_until(FOUNDED_WITHIN, is_up)? {
            return Err(anyhow!("the nodes did not start within {FOUNDED_WITHIN:?}: {}", self.summary()));
        }

        self.nodes[&1].order(NodeRequest::Found((1..=self.plan.nodes).map(founder).collect()));
        if !self.steps_until(FOUNDED_WITHIN, Self::is_whole)? {
            return Err(anyhow!("the cluster was not founded within {FOUNDED_WITHIN:?}: {}", self.summary()));
        }
        self.declare_elections()
    }

    fn declare_elections(&mut self) -> Result<()> {
        let names = self.plan.elections();
        if names.is_empty() {
            return Ok(());
        }

        self.nodes[&1].order(NodeRequest::Declare(names.clone()));
        if !self.steps_until(FOUNDED_WITHIN, |run| run.elections().declared.len() == names.len())? {
            return Err(anyhow!("the elections were not declared within {FOUNDED_WITHIN:?}"));
        }
        Ok(())
    }

    /// Returns the elections and the history of leases, from the node that has applied the most.
    fn elections(&self) -> Arc<Elections> {
        let newest =
            self.members().filter_map(|node| node.replica()).max_by_key(|replica| replica.local().serial());
        newest.map(|replica| replica.local().elections().clone()).unwrap_or_default()
    }

    /// Waits until every symbol is open, or is listed with the cause of its lasting fault. Returns the
    /// violation otherwise.
    fn wait_for_symbols(&mut self, after: &str) -> Result<Option<String>> {
        let block = |run: &Self| run.openings.as_ref()?.unexplained_block();
        self.steps_until(OPEN_WITHIN, |run| block(run).is_none())?;
        Ok(block(self).map(|block| format!("{OPEN_WITHIN:?} after {after} {block}")))
    }

    fn steps(&mut self, time: Duration) -> Result<()> {
        self.steps_until(time, |_| false).map(drop)
    }

    /// Steps the simulation until `holds` returns true. Returns false if `time` passes first.
    fn steps_until(&mut self, time: Duration, mut holds: impl FnMut(&Self) -> bool) -> Result<bool> {
        let end = self.sim.elapsed() + time;
        let check_interval = if self.plan.protection.is_some() { protection::TURN } else { CHECK_INTERVAL };
        while self.sim.elapsed() < end {
            self.sim.step().map_err(|error| anyhow!("{error}"))?;

            // The nemesis is about to cut the power of the voters. Their new terms must be recorded first.
            if self.nemesis.awaits_election() {
                self.look();
            }

            let is_check_due = self.sim.elapsed() >= self.checked_at + check_interval;
            // Faults of seconds and minutes need no turn at every step.
            if is_check_due || self.plan.protection.is_none() {
                self.nemesis.turn(&mut self.sim, self.clients.shown_serial());
            }

            for place in self.nemesis.take_buried() {
                self.invariants.forget(place);
            }

            if is_check_due {
                self.checked_at = self.sim.elapsed();
                self.look();
                self.steer_clients();
                if holds(self) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Gives the clients the present members, and the pace for the latest events.
    fn steer_clients(&mut self) {
        self.clients.set_nodes(&self.nemesis.members());

        let now = self.sim.elapsed();
        let term = self.invariants.leaders().map(|(term, _)| term).last().unwrap_or(0);
        if term > self.elected.0 {
            self.elected = (term, now);
        }
        self.clients.pace().update(
            now,
            self.nemesis.changed().max(self.elected.1),
            self.nemesis.next_fault(),
        );
    }

    /// Checks the invariants on every running node, and records the symbols that have opened.
    fn look(&mut self) {
        let previous_ms = EPOCH_MS + self.sim.elapsed().saturating_sub(CHECK_INTERVAL).as_millis() as i64;
        let stall = |node: &Arc<Node>| node.id().zip(node.sync_time.stalled_since());
        let stalls: Vec<(NodeId, Duration)> = self.nodes.values().filter_map(stall).collect();
        self.invariants.end_stalls(&stalls);

        for (id, node) in &self.nodes {
            if let Some(replica) = node.replica() {
                self.invariants.look(*id, &replica);
                if let Some(openings) = self.openings.as_mut().filter(|_| self.watches_openings) {
                    openings.observe(&replica, previous_ms);
                }
            }
        }

        // The log of a stopped node may be longer than any that was seen.
        if !stalls.is_empty() && self.members().all(|node| node.replica().is_some()) {
            self.invariants.begin_stalls(&stalls);
        }
    }

    fn members(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nemesis.members().into_iter().map(|place| &self.nodes[&place])
    }

    /// Whether the cluster has converged: all members agree on term, leader and applied index, and no member
    /// is being replaced. The leader must also have logged its *tenure*, the record that it is active in this
    /// term.
    fn is_whole(&self) -> bool {
        let mut seen = Vec::new();
        for node in self.members() {
            let Some(replica) = node.replica() else { return false };
            let status = replica.status();
            let tenure = replica.local().tenure().map(|tenure| (tenure.term, tenure.node));
            seen.push((status.term, status.leader, status.applied, tenure));
        }

        if !self.nemesis.is_settled() {
            return false;
        }
        let all_agree = seen.windows(2).all(|pair| pair[0] == pair[1]);
        let Some((term, Some(leader), _, tenure)) = seen.first() else { return false };
        all_agree && *tenure == Some((*term, *leader))
    }

    fn summary(&self) -> String {
        let describe = |node: &Arc<Node>| match node.replica() {
            Some(replica) => {
                let status = replica.status();
                format!(
                    "node {}: {:?} term {} leader {:?} log {} committed {} applied {}",
                    node.place,
                    status.role,
                    status.term,
                    status.leader,
                    status.last_log,
                    status.committed,
                    status.applied
                )
            }
            None => format!("node {}: {:?}", node.place, node.end()),
        };
        self.members().map(describe).collect::<Vec<_>>().join("; ")
    }

    /// Returns the facts about orders that clients are not shown. They come from the state of a node.
    fn facts_of_orders(&self) -> OrderFacts {
        let mut facts = OrderFacts::default();
        let Some(replica) = self.members().find_map(|node| node.replica()) else { return facts };
        for row in replica.local().orders().before(OrderId(Serial(u64::MAX)), |_| true) {
            let id = row.id.0.0;
            facts.terms.extend(row.authorization.map(|authorization| (id, authorization.term)));
            // A full list may have lost its first cancel.
            let first_cancel = row.cancels.first().filter(|_| row.cancels.len() < CANCELS_PER_ORDER_MAX);
            facts.first_cancels.extend(first_cancel.map(|serial| (id, serial.0)));
        }
        facts
    }

    /// Judges everything that the clients recorded, and adds the result to the `violations` of the phases.
    /// `talk` has the published and received messages.
    fn report(mut self, mut violations: Vec<String>, facts: OrderFacts) -> Report {
        violations.extend(self.nemesis.take_violations());
        violations.append(&mut self.invariants.violations);

        let history = self.clients.history();
        let judged = judge(&history);
        violations.extend(judged.violations.iter().map(ToString::to_string));
        violations.extend(grants::examine(&history, &self.elections()));
        let talk = self.clients.talk();
        violations.extend(messages::examine(&talk).iter().map(ToString::to_string));

        // The judge of orders also needs facts that no client is shown.
        let mut orders = self.clients.orders();
        if let Some((record, _)) = &mut orders {
            record.openings = self.openings.iter().flat_map(Openings::all).collect();
            record.terms = facts.terms;
            record.first_cancels = facts.first_cancels;
            record.leaders = self.invariants.leaders().map(|(term, place)| (term, host(place))).collect();
        }
        if let Some((record, desk)) = &orders {
            violations.extend(orders::examine(record, &history, desk).iter().map(ToString::to_string));
        }

        let mut figures = orders.as_ref().map(|(record, desk)| Figures::of(record, desk)).unwrap_or_default();
        let futures = self.clients.futures();
        if let Some(record) = &futures {
            violations.extend(futures::examine(record).iter().map(ToString::to_string));
            figures.counts = futures::figures(record);
        }

        // A run without a violation proves little unless it had faults, load and comparisons.
        let faults = self.nemesis.done();
        let fault_kinds = faults.len();
        let is_conclusive = fault_kinds >= 2
            && judged.acknowledged >= ACKNOWLEDGED_MIN
            && judged.undecided == 0
            && self.invariants.compared > 0
            && (orders.is_none() || figures.says_something())
            && (futures.is_none() || futures::is_conclusive(&figures.counts));

        let summary = serde_json::json!({
            "seed": self.plan.seed,
            "nodes": self.plan.nodes,
            "clients": self.plan.clients,
            "simulated_ms": self.sim.elapsed().as_millis() as u64,
            "faults": faults.iter().map(|(fault, count)| (format!("{fault:?}"), *count)).collect::<BTreeMap<_, _>>(),
            "operations": judged.operations,
            "acknowledged": judged.acknowledged,
            "unknown": judged.unknown,
            "refused": judged.refused,
            "digests_compared": self.invariants.compared,
            "undecided": judged.undecided,
            "messages": talk.said.len(),
            "messages_heard": talk.heard.iter().map(|heard| heard.texts.len()).sum::<usize>(),
            "orders": figures.counts,
            "orders_refused": figures.refused,
            "commands": coverage::commands(),
            "reasons": coverage::reasons(),
            "trace": format!("{:016x}", trace(&(&history, &talk, &orders, &futures))),
            "conclusive": is_conclusive,
            "violations": violations.len(),
        });
        Report { violations, summary, is_conclusive }
    }
}
