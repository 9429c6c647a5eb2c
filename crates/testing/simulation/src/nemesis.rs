//! Fault injection: starts and ends faults at times that are drawn from the seed.
//!
//! The nemesis works from outside. `run` calls [`Nemesis::turn`] between two steps; it cuts links, ends
//! processes and corrupts disks. Every fault has an end that is fixed when it begins, and [`Nemesis::heal`]
//! ends all at once. A node that ends itself or refuses to start without a fault that explains it is a
//! violation. A `Place` is the number of a node's host. The last argument of `kill` is true for a power cut.

mod outage;
mod sending;
mod stale_follower;
mod strike;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use domain::NodeId;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use turmoil::Sim;

use crate::nodes::{ExitReason, Node, Place};
use crate::plan::{Fault, Plan};
use crate::replacement::Replacement;

/// Downtime of a killed process.
const DEAD_MS: std::ops::Range<u64> = 100..4000;

/// Downtime after a power cut during an election: less than the election timeout.
const DEAD_AT_ELECTION_MS: std::ops::Range<u64> = 1..50;

/// Duration of a network or disk fault: longer than a slow election, shorter than the phase.
const FAULT_MS: std::ops::Range<u64> = 200..6000;

/// Duration of a false suspicion: from less than a probe to more than an election.
const SUSPICION_MS: std::ops::Range<u64> = 1..200;

/// Duration of a disk stall: longer than every timeout of an election, shorter than the 10 s after which a
/// node ends itself.
const STALL_MS: std::ops::Range<u64> = 2000..8000;

/// Error of a time server that all nodes follow. It is enough to begin the next trading day.
const WRONG_TIME_MS: i64 = 60 * 60 * 1000;

pub(crate) struct Nemesis {
    plan: Arc<Plan>,
    random: StdRng,
    nodes: BTreeMap<Place, Arc<Node>>,
    /// Time of the next fault.
    next: Duration,
    /// Time at which a fault last began or ended.
    changed: Duration,
    /// Time at which the next trap is set for a node that sends an order.
    next_trap: Duration,
    /// Killed processes, and when each restarts.
    dead: BTreeMap<Place, Duration>,
    /// Members that are lost for good.
    gone: BTreeSet<Place>,
    /// Nodes with a damaged file, by its name. They may refuse to start or to go on.
    damaged: BTreeMap<Place, String>,
    /// Terms of all nodes when a power cut at the next election was planned.
    before_election: Option<BTreeMap<Place, u64>>,
    stale_follower: Option<stale_follower::StaleFollower>,
    replacement: Option<Replacement>,
    /// Faults in progress, and when each ends.
    lasting: Vec<(Duration, ActiveFault)>,
    /// Number of injected faults of each kind.
    done: BTreeMap<Fault, u32>,
    /// Nodes whose process has ended since the last call of [`Self::take_buried`].
    buried: Vec<Place>,
    /// Nodes that ended or refused to start without a fault that explains it.
    violations: Vec<String>,
}

/// Fault that must be undone.
enum ActiveFault {
    Cut(Vec<(Place, Place)>),
    Held(Vec<(Place, Place)>),
    Rejected(Vec<(Place, NodeId)>),
    Stalled(Place, NodeId),
    Lossy(Place, Place),
    Slow(Place, Place),
    SlowDisk(Place),
    StalledDisk(Place),
    FullDisk(Place),
    ClocksAhead,
}

impl Nemesis {
    pub(crate) fn new(plan: Arc<Plan>, random: StdRng, nodes: BTreeMap<Place, Arc<Node>>) -> Self {
        Self {
            plan,
            random,
            nodes,
            next: Duration::MAX,
            changed: Duration::ZERO,
            next_trap: Duration::ZERO,
            dead: BTreeMap::new(),
            gone: BTreeSet::new(),
            damaged: BTreeMap::new(),
            before_election: None,
            stale_follower: None,
            replacement: None,
            lasting: Vec::new(),
            done: BTreeMap::new(),
            buried: Vec::new(),
            violations: Vec::new(),
        }
    }

    /// Returns current and future members, dead ones included.
    pub(crate) fn members(&self) -> Vec<Place> {
        let places = self.nodes.iter().filter(|(_, node)| node.id().is_some()).map(|(place, _)| *place);
        places.filter(|place| !self.gone.contains(place)).collect()
    }

    /// Whether no member is being replaced.
    pub(crate) fn is_settled(&self) -> bool {
        self.replacement.is_none()
    }

    pub(crate) fn take_violations(&mut self) -> Vec<String> {
        std::mem::take(&mut self.violations)
    }

    /// Whether a power cut is planned for the next election; then the invariants are checked at every step.
    pub(crate) fn awaits_election(&self) -> bool {
        self.before_election.is_some()
    }

    /// Cuts the power of the nodes that have just entered a new term. They are back before the election is
    /// over.
    fn cut_power_of_voters(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let Some(before) = &self.before_election else { return };
        let terms = self.terms();
        let has_risen =
            |(place, term): &(Place, u64)| before.get(place).is_some_and(|old_term| old_term < term);
        let voters: Vec<Place> = terms.into_iter().filter(has_risen).map(|(place, _)| place).collect();

        // A node that has lost its vote can vote twice only if it restarts during the same election.
        for place in &voters {
            self.kill(sim, *place, now, true);
            self.dead.insert(*place, now + draw(&mut self.random, DEAD_AT_ELECTION_MS));
        }
        if !voters.is_empty() {
            self.before_election = None;
        }
    }

    fn terms(&self) -> BTreeMap<Place, u64> {
        let term = |place: Place| Some((place, self.nodes[&place].replica()?.status().term));
        self.living().into_iter().filter_map(term).collect()
    }

    /// Starts injecting faults.
    pub(crate) fn begin(&mut self, now: Duration) {
        self.next = now + self.plan.fault_interval;
    }

    pub(crate) fn next_fault(&self) -> Duration {
        self.next
    }

    /// Returns the time at which a fault last began or ended.
    pub(crate) fn changed(&self) -> Duration {
        self.changed
    }

    /// Returns the nodes whose process has ended since the last call.
    pub(crate) fn take_buried(&mut self) -> Vec<Place> {
        std::mem::take(&mut self.buried)
    }

    pub(crate) fn done(&self) -> &BTreeMap<Fault, u32> {
        &self.done
    }

    /// Ends, continues and starts faults; called between two steps with the highest serial that a client has
    /// been shown.
    pub(crate) fn turn(&mut self, sim: &mut Sim<'_>, shown_serial: u64) {
        let now = sim.elapsed();
        self.cut_power_of_voters(sim, now);
        self.advance_stale_follower(sim, now, shown_serial);
        self.reap_ended_processes(sim, now);
        self.stop_senders(sim, now);
        self.restart_due_processes(sim, now);
        // `turn` returns true once the replacement is complete.
        if let Some(replacement) = &mut self.replacement
            && replacement.turn(sim, &self.nodes, &mut self.random)
        {
            self.replacement = None;
        }

        self.end_due_faults(sim, now);
        if now >= self.next {
            self.start_random_fault(sim, now);
        }
    }

    fn end_due_faults(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let (due, lasting): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.lasting).into_iter().partition(|(end, _)| *end <= now);
        self.lasting = lasting;
        for (_, fault) in due {
            self.undo(sim, fault);
        }
    }

    /// Draws the time of the next fault, and injects one of the plan's faults if it is possible now.
    fn start_random_fault(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let interval_ms = self.plan.fault_interval.as_millis() as u64;
        self.next = now + Duration::from_millis(self.random.random_range(interval_ms / 4..=interval_ms * 2));

        let faults: Vec<Fault> = self.plan.faults.iter().copied().collect();
        let Some(fault) = faults.choose(&mut self.random).copied() else { return };
        if self.strike(sim, fault, now) {
            tracing::info!(?fault, at_ms = now.as_millis() as u64, "fault");
            *self.done.entry(fault).or_default() += 1;
            self.changed = now;
        }
    }

    /// Ends every fault. Killed processes restart at once.
    pub(crate) fn heal(&mut self, sim: &mut Sim<'_>) {
        self.next = Duration::MAX;
        self.before_election = None;
        self.stale_follower = None;
        self.set_traps(None);
        for (_, fault) in std::mem::take(&mut self.lasting) {
            self.undo(sim, fault);
        }
        for at in self.dead.values_mut() {
            *at = sim.elapsed();
        }
    }

    /// Cuts the power of all machines at once; they come back after 100 ms.
    pub(crate) fn cut_all_power(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        for place in self.living() {
            self.kill(sim, place, now, true);
            self.dead.insert(place, now + Duration::from_millis(100));
        }
    }

    /// Lets time pass without steps. The wall clocks of all nodes leap, and so does the log time, which the
    /// leader measures.
    pub(crate) fn leap(&self, time: Duration) {
        self.step_all_clocks(time.as_millis() as i64);

        // A follower whose monotonic clock leaps would suspect the leader, and elect another before the leap
        // is logged.
        if let Some(leader) = self.leader() {
            self.nodes[&leader].clock.leap_monotonic(time);
        }
    }

    fn step_all_clocks(&self, by_ms: i64) {
        for node in self.nodes.values() {
            node.clock.step(by_ms);
        }
    }

    /// Records processes that ended by themselves or whose disk has lost power, and schedules their restart.
    fn reap_ended_processes(&mut self, sim: &mut Sim<'_>, now: Duration) {
        for place in self.living() {
            let node = self.nodes[&place].clone();
            let lost_power = node.directory.disk.has_lost_power();
            let end = node.end();
            if end.is_none() && !lost_power {
                continue;
            }

            if lost_power {
                self.drop_last_packets(sim, place, now);
            }
            sim.crash(node.host());
            node.bury();
            self.buried.push(place);
            if lost_power {
                node.directory.disk.crash();
            }

            match end {
                // A node that detects its damaged file is right to stop. It is replaced, not restarted.
                Some(ExitReason::Refused(why) | ExitReason::Crashed(why))
                    if self.names_the_damage(place, &why) =>
                {
                    tracing::info!(place, why, "a node reported the damaged file");
                    self.gone.insert(place);
                    self.replace(place);
                    continue;
                }
                // An injected disk fault explains a refused start.
                Some(ExitReason::Refused(why)) if !lost_power && !why.contains(store::INJECTED) => {
                    self.violations.push(format!("node {place} refused to start with its own data: {why}"));
                }
                Some(ExitReason::Crashed(why)) if !lost_power && !self.plan.spoils_disks() => {
                    self.violations.push(format!("node {place} ended itself without a disk fault: {why}"));
                }
                _ => {}
            }
            self.dead.insert(place, now + draw(&mut self.random, DEAD_MS));
        }
    }

    /// Whether the node names the file that was damaged.
    fn names_the_damage(&self, place: Place, why: &str) -> bool {
        self.damaged.get(&place).is_some_and(|file| why.contains(file.as_str()))
    }

    /// Starts the replacement of a lost member, if there is a spare node.
    fn replace(&mut self, victim: Place) {
        let spare = self.nodes.values().find(|node| node.id().is_none()).map(|node| node.place);
        if let Some(spare) = spare {
            self.replacement = Some(Replacement::new(victim, spare));
        }
    }

    /// Whether a member may be lost now: no other is lost or being replaced, and there is a spare node.
    fn may_lose_one(&self) -> bool {
        let is_spare = |node: &Arc<Node>| node.id().is_none();
        self.replacement.is_none()
            && self.damaged.keys().all(|place| self.gone.contains(place))
            && self.nodes.values().any(is_spare)
    }

    /// Returns the members with a running process.
    fn living(&self) -> Vec<Place> {
        self.members().into_iter().filter(|place| !self.dead.contains_key(place)).collect()
    }

    fn restart_due_processes(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let due: Vec<Place> =
            self.dead.iter().filter(|(_, at)| **at <= now).map(|(place, _)| *place).collect();
        for place in due {
            self.dead.remove(&place);
            sim.bounce(self.nodes[&place].host());
            self.changed = now;
        }
    }

    /// Kills a process and schedules its restart. A power cut also loses data that was not synced.
    fn kill(&mut self, sim: &mut Sim<'_>, place: Place, now: Duration, cuts_power: bool) {
        if cuts_power {
            self.drop_last_packets(sim, place, now);
        }
        let node = &self.nodes[&place];
        sim.crash(node.host());
        node.bury();
        self.buried.push(place);

        if cuts_power {
            node.directory.disk.crash();
            // Recovery must not trust the state store: it is lost in one power cut of four, and torn in
            // another.
            match self.random.random_range(0..4) {
                0 => node.directory.state.forget(),
                1 => node.directory.state.tear(&mut self.random),
                _ => {}
            }
        } else {
            node.directory.disk.kill();
        }
        self.dead.insert(place, now + draw(&mut self.random, DEAD_MS));
    }

    /// A machine without power closes no connection: the other members notice only its silence. The links are
    /// cut only until `now`, which drops just the packets that the crash would send.
    fn drop_last_packets(&mut self, sim: &mut Sim<'_>, place: Place, now: Duration) {
        let links = self.members().into_iter().filter(|other| *other != place).map(|other| (place, other));
        self.cut(sim, links.collect(), now);
    }

    fn undo(&mut self, sim: &mut Sim<'_>, fault: ActiveFault) {
        self.changed = sim.elapsed();
        let host = |id: &Place| self.host(*id);
        match fault {
            ActiveFault::Cut(cut) => {
                cut.iter().for_each(|(from, to)| sim.repair_oneway(host(from), host(to)))
            }
            ActiveFault::Held(held) => held.iter().for_each(|(a, b)| sim.release(host(a), host(b))),
            ActiveFault::Rejected(links) => {
                links.iter().for_each(|(at, peer)| self.nodes[at].firewall.admit(*peer))
            }
            ActiveFault::Stalled(at, peer) => self.nodes[&at].firewall.resume(peer),
            ActiveFault::Lossy(a, b) => sim.set_link_fail_rate(host(&a), host(&b), 0.0),
            ActiveFault::Slow(a, b) => {
                sim.set_link_max_message_latency(host(&a), host(&b), self.plan.latency_max)
            }
            ActiveFault::SlowDisk(id) => self.nodes[&id].sync_time.set(self.plan.sync_time),
            ActiveFault::StalledDisk(id) => self.nodes[&id].sync_time.set_stalled_since(None),
            ActiveFault::FullDisk(id) => self.nodes[&id].directory.disk.set_capacity(u64::MAX),
            ActiveFault::ClocksAhead => self.step_all_clocks(-WRONG_TIME_MS),
        }
    }
}

fn draw(random: &mut StdRng, ms: std::ops::Range<u64>) -> Duration {
    Duration::from_millis(random.random_range(ms))
}
