//! Implementation of each kind of fault: chooses its victims and injects it.
//!
//! A `Place` is the number of a node's host. The last argument of `kill` is true for a power cut, which loses
//! unsynced data. The *neighbors* of a node are the other members, the exchange, or both.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus::{Change, Role};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use turmoil::Sim;

use super::stale_follower::StaleFollower;
use super::{ActiveFault, FAULT_MS, Nemesis, STALL_MS, SUSPICION_MS, WRONG_TIME_MS, draw};
use crate::nodes::{Node, NodeRequest, Place};
use crate::plan::Fault;

impl Nemesis {
    /// Injects a fault. Returns false if it is not possible now.
    pub(super) fn strike(&mut self, sim: &mut Sim<'_>, fault: Fault, now: Duration) -> bool {
        let members = self.members();
        let end = now + draw(&mut self.random, FAULT_MS);
        match fault {
            Fault::Kill => {
                let victims = self.victims();
                victims.iter().for_each(|id| self.kill(sim, *id, now, false));
                !victims.is_empty()
            }
            // Kills the leader to force an election. `cut_power_of_voters` cuts the power once it begins.
            Fault::PowerCut if self.random.random_ratio(1, 3) => {
                let terms = self.terms();
                let Some(leader) = self.leader() else { return false };
                self.kill(sim, leader, now, false);
                self.before_election = Some(terms);
                true
            }
            Fault::PowerCut => {
                let victims = self.victims();
                victims.iter().for_each(|id| self.kill(sim, *id, now, true));
                !victims.is_empty()
            }
            Fault::TornWrite => self.with_living(|node, random| {
                if random.random() {
                    node.directory.disk.lose_power_in(random.random_range(0..8));
                } else {
                    node.directory.disk.tear_next_long_write();
                }
            }),
            Fault::DiskError => self.with_living(|node, random| {
                if random.random() {
                    node.directory.disk.fail_sync_in(random.random_range(0..4));
                } else {
                    node.directory.disk.fail_write_in(random.random_range(0..4));
                }
            }),
            Fault::Isolate => {
                let one = self.any_member();
                let cut = both_ways(&[one], &self.neighbors(one));
                self.cut(sim, cut, end)
            }
            Fault::Halves => {
                let some = self.random_subset(&members);
                let cut = both_ways(&some, &others(&members, &some));
                self.cut(sim, cut, end)
            }
            // Two groups cannot reach each other, but both reach the bridge.
            Fault::Bridge => {
                let bridge = self.any_member();
                let rest = others(&members, &[bridge]);
                let some = self.random_subset(&rest);
                let cut = both_ways(&some, &others(&rest, &some));
                self.cut(sim, cut, end)
            }
            // One node either cannot send or cannot receive.
            Fault::OneWay => {
                let one = self.any_member();
                let to = self.neighbors(one);
                let mut cut: Vec<(Place, Place)> = to.iter().map(|to| (one, *to)).collect();
                if self.random.random() {
                    cut = cut.into_iter().map(|(from, to)| (to, from)).collect();
                }
                self.cut(sim, cut, end)
            }
            Fault::Hold => {
                let one = self.any_member();
                let held: Vec<(Place, Place)> =
                    self.neighbors(one).iter().map(|other| (one, *other)).collect();
                for (a, b) in &held {
                    sim.hold(self.host(*a), self.host(*b));
                }
                self.lasting.push((end, ActiveFault::Held(held)));
                true
            }
            Fault::Reject => {
                let (a, b) = self.any_link();
                self.reject(both_ways(&[a], &[b]), end)
            }
            Fault::FalseSuspicion => {
                let Some(leader) = self.leader() else { return false };
                let end = now + draw(&mut self.random, SUSPICION_MS);
                self.reject(both_ways(&[leader], &others(&members, &[leader])), end)
            }
            Fault::StaleFollower if self.stale_follower.is_some() => false,
            Fault::StaleFollower => {
                self.stale_follower = Some(StaleFollower::new(now));
                true
            }
            Fault::Loss => {
                let (a, b) = self.any_link();
                let rate = self.random.random_range(0.001..0.05);
                sim.set_link_fail_rate(self.nodes[&a].host(), self.nodes[&b].host(), rate);
                self.lasting.push((end, ActiveFault::Lossy(a, b)));
                true
            }
            Fault::Slow => {
                let (a, b) = self.any_link();
                let latency = Duration::from_millis(self.random.random_range(20..400));
                sim.set_link_max_message_latency(self.nodes[&a].host(), self.nodes[&b].host(), latency);
                self.lasting.push((end, ActiveFault::Slow(a, b)));
                true
            }
            Fault::SlowDisk => {
                let one = self.any_member();
                self.nodes[&one].sync_time.set(Duration::from_millis(self.random.random_range(20..500)));
                self.lasting.push((end, ActiveFault::SlowDisk(one)));
                true
            }
            Fault::DiskStall => self.stall_disks(now),
            Fault::DiskFull => {
                let one = self.any_member();
                self.nodes[&one].directory.disk.set_capacity(0);
                self.lasting.push((end, ActiveFault::FullDisk(one)));
                true
            }
            // All clocks are wrong alike, as with a faulty time server.
            Fault::ClockStep if self.random.random_ratio(1, 3) => {
                self.step_all_clocks(WRONG_TIME_MS);
                self.lasting.push((end, ActiveFault::ClocksAhead));
                true
            }
            Fault::ClockStep => {
                let one = self.any_member();
                self.nodes[&one].clock.step(self.random.random_range(-3_600_000..=3_600_000));
                true
            }
            // Asks any node for a transfer of leadership, half of the time without naming a target.
            Fault::Transfer => {
                let (at, to) = (self.any_member(), self.any_member());
                let to = self.nodes[&to].id().filter(|_| self.random.random());
                self.nodes[&at].order(NodeRequest::Change(Change::Transfer(to)))
            }
            // `order` queues a request at the node, and returns false if it is not running or its queue is
            // full.
            Fault::Drain => {
                let one = self.any_member();
                self.nodes[&one].order(NodeRequest::Stop)
            }
            // Both faults can cost a member for good, so they need a spare node, and no other loss under way.
            Fault::BitFlip => self.may_lose_one() && self.flip_a_bit(sim, now),
            Fault::Replace => {
                let living = self.living();
                let Some(victim) = living.choose(&mut self.random).copied().filter(|_| self.may_lose_one())
                else {
                    return false;
                };
                self.kill(sim, victim, now, true);
                // The victim never restarts.
                self.dead.remove(&victim);
                self.gone.insert(victim);
                self.replace(victim);
                true
            }
        }
    }

    /// Stalls the leader's disk, or those of random nodes. One stall follows another, so that a majority
    /// mostly works.
    fn stall_disks(&mut self, now: Duration) -> bool {
        if self.nodes.values().any(|node| node.sync_time.stalled_since().is_some()) {
            return false;
        }

        let victims = if self.random.random() { Vec::from_iter(self.leader()) } else { self.victims() };
        let end = now + draw(&mut self.random, STALL_MS);
        for victim in &victims {
            self.nodes[victim].sync_time.set_stalled_since(Some(now));
            self.lasting.push((end, ActiveFault::StalledDisk(*victim)));
        }
        !victims.is_empty()
    }

    /// Kills a process and flips one bit in a file that it wrote.
    fn flip_a_bit(&mut self, sim: &mut Sim<'_>, now: Duration) -> bool {
        let Some(victim) = self.living().choose(&mut self.random).copied() else { return false };
        self.kill(sim, victim, now, false);

        let disk = &self.nodes[&victim].directory.disk;
        let files = disk.names().into_iter().filter_map(|name| Some((disk.bytes(&name)?.len() as u64, name)));
        let files: Vec<(u64, String)> = files.filter(|(len, _)| *len > 0).collect();
        let Some((len, name)) = files.choose(&mut self.random) else { return false };

        // Most of a log segment is empty; its data is at the beginning.
        let bits = if self.random.random() { len * 8 } else { (len * 8).min(1 << 16) };
        disk.flip_bit(name, self.random.random_range(0..bits));
        tracing::info!(victim, name, "flipped a bit");
        self.damaged.insert(victim, name.clone());
        true
    }

    /// Chooses victims: mostly one running node, sometimes two or all.
    fn victims(&mut self) -> Vec<Place> {
        let mut living = self.living();
        living.shuffle(&mut self.random);
        let count = match self.random.random_range(0..10) {
            0 => living.len(),
            1 | 2 => 2,
            _ => 1,
        };
        living.truncate(count);
        living
    }

    /// Applies `act` to a random running node. Returns false if there is none.
    fn with_living(&mut self, act: impl FnOnce(&Node, &mut StdRng)) -> bool {
        match self.living().choose(&mut self.random) {
            Some(place) => {
                act(&self.nodes[place], &mut self.random);
                true
            }
            None => false,
        }
    }

    /// Returns a node that believes that it leads.
    pub(super) fn leader(&self) -> Option<Place> {
        let leads = |place: &Place| {
            self.nodes[place].replica().is_some_and(|replica| replica.status().role == Role::Leader)
        };
        self.living().into_iter().find(leads)
    }

    fn any_member(&mut self) -> Place {
        *self.members().choose(&mut self.random).expect("there are members")
    }

    fn any_link(&mut self) -> (Place, Place) {
        let mut members = self.members();
        members.shuffle(&mut self.random);
        (members[0], members[1])
    }

    /// Returns a random non-empty part of the nodes: not all of them, unless there is only one.
    fn random_subset(&mut self, of: &[Place]) -> Vec<Place> {
        let mut of = of.to_vec();
        of.shuffle(&mut self.random);
        of.truncate(self.random.random_range(1..of.len().max(2)));
        of
    }

    /// Makes the firewalls reject each link until `end`. Returns true, as the result of [`Self::strike`].
    fn reject(&mut self, links: Vec<(Place, Place)>, end: Duration) -> bool {
        let links: Vec<_> =
            links.iter().filter_map(|(from, to)| Some((*from, self.nodes[to].id()?))).collect();
        links.iter().for_each(|(from, peer)| self.nodes[from].firewall.reject(*peer));
        self.lasting.push((end, ActiveFault::Rejected(links)));
        true
    }

    /// Drops the packets of each link, in its direction, until `end`. Returns true, as the result of
    /// [`Self::strike`].
    pub(super) fn cut(&mut self, sim: &mut Sim<'_>, cut: Vec<(Place, Place)>, end: Duration) -> bool {
        for (from, to) in &cut {
            sim.partition_oneway(self.host(*from), self.host(*to));
        }
        self.lasting.push((end, ActiveFault::Cut(cut)));
        true
    }
}

fn others(of: &[Place], without: &[Place]) -> Vec<Place> {
    let without: BTreeSet<Place> = without.iter().copied().collect();
    of.iter().filter(|id| !without.contains(id)).copied().collect()
}

/// Returns the links between two groups, in both directions.
pub(super) fn both_ways(some: &[Place], others: &[Place]) -> Vec<(Place, Place)> {
    some.iter().flat_map(|a| others.iter().flat_map(|b| [(*a, *b), (*b, *a)])).collect()
}
