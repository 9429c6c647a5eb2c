//! Faults of the cluster whose times a plan fixes, and the loss of all nodes.
//!
//! The last argument of `kill` is false here: the process dies, and its disk keeps its power.

use std::time::Duration;

use domain::NodeId;
use turmoil::Sim;

use super::sending::{CLIENTS, EXCHANGE};
use super::strike::both_ways;
use super::{ActiveFault, Nemesis};
use crate::nodes::{Place, RESERVE_BYTES};
use crate::plan::protection::Disturbance;

impl Nemesis {
    /// Begins a disturbance, if it is one of the cluster.
    pub(crate) fn disturb(&mut self, sim: &mut Sim<'_>, disturbance: Disturbance, end: Duration) {
        let members = self.members();
        // The first endpoint of the clients.
        let first = members[0];
        let peers = &members[1..];
        let leader = self.leader().unwrap_or(first);

        match disturbance {
            Disturbance::LeaderDown => self.kill_until(sim, &[leader], end),
            Disturbance::QuorumLost => self.kill_until(sim, &members[members.len() / 2..], end),
            Disturbance::NodeCutOff => _ = self.cut(sim, both_ways(&[first], peers), end),
            Disturbance::LeaderWithoutExchange => self.hold_links(sim, leader, &[EXCHANGE], end),
            Disturbance::NodeFrozen => {
                self.hold_links(sim, first, &[peers, &[EXCHANGE, CLIENTS]].concat(), end)
            }
            Disturbance::DiskLow => members.iter().for_each(|place| self.fill_disk(*place, end)),
            _ => {}
        }
    }

    /// Destroys all members, and starts as many empty nodes on new hosts. They are numbered from 1 again.
    pub(crate) fn replace_all(&mut self, sim: &mut Sim<'_>) {
        for place in self.living() {
            self.kill(sim, place, sim.elapsed(), false);
        }
        self.dead.clear();
        self.gone.extend(self.members());

        for node in self.nodes.values().filter(|node| node.id().is_none()) {
            node.admit(NodeId(node.place - self.plan.nodes));
            node.install(sim);
        }
    }

    fn kill_until(&mut self, sim: &mut Sim<'_>, victims: &[Place], end: Duration) {
        for place in self.living().into_iter().filter(|place| victims.contains(place)) {
            self.kill(sim, place, sim.elapsed(), false);
            self.dead.insert(place, end);
        }
    }

    /// Leaves half of the reserve on the disk of a node.
    fn fill_disk(&mut self, place: Place, end: Duration) {
        let disk = &self.nodes[&place].directory.disk;
        let used: usize =
            disk.names().iter().filter_map(|name| disk.bytes(name)).map(|file| file.len()).sum();
        disk.set_capacity(used as u64 + RESERVE_BYTES / 2);
        self.lasting.push((end, ActiveFault::FullDisk(place)));
    }

    fn hold_links(&mut self, sim: &mut Sim<'_>, place: Place, others: &[Place], end: Duration) {
        for other in others {
            sim.hold(self.host(place), self.host(*other));
        }
        self.lasting.push((end, ActiveFault::Held(others.iter().map(|other| (place, *other)).collect())));
    }
}
