//! Faults of a node that sends orders: its process is killed at a chosen boundary of a send, and its link to
//! the exchange fails.
//!
//! A *boundary* is a point in the sending of an order, such as after its first byte. A *trap* stops the
//! node's next send there.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use turmoil::Sim;

use super::{Nemesis, draw};
use crate::gateway::Boundary;
use crate::nodes::Place;
use crate::plan::Fault;
use crate::{clients, exchange};

/// Interval between two traps. After a trap the account takes no order until the outcome of the last one is
/// known, which takes up to 24 seconds. Orders must get through between two traps.
const TRAP_PAUSE_MS: std::ops::Range<u64> = 8_000..30_000;

/// Places of the exchange and of the clients in lists of cut or held links. No node has them.
pub(super) const EXCHANGE: Place = 0;
pub(super) const CLIENTS: Place = Place::MAX;

impl Nemesis {
    pub(super) fn host(&self, place: Place) -> String {
        match place {
            EXCHANGE => exchange::HOST.to_owned(),
            CLIENTS => clients::HOST.to_owned(),
            _ => self.nodes[&place].host(),
        }
    }

    /// Returns the neighbors of a node whose links a fault affects: the other members, the exchange, or both.
    pub(super) fn neighbors(&mut self, of: Place) -> Vec<Place> {
        let members = self.members().into_iter().filter(|place| *place != of).collect();
        if !self.plan.has_gateway() {
            return members;
        }
        match self.random.random_range(0..3) {
            0 => members,
            1 => vec![EXCHANGE],
            _ => members.into_iter().chain([EXCHANGE]).collect(),
        }
    }

    /// Kills nodes whose send has stopped at a boundary, and sometimes sets a trap for the next node that
    /// sends.
    pub(super) fn stop_senders(&mut self, sim: &mut Sim<'_>, now: Duration) {
        if !self.plan.has_gateway() {
            return;
        }
        for place in self.living() {
            if self.nodes[&place].trap.take_sprung() {
                tracing::info!(place, "killed a node that was sending an order");
                self.set_traps(None);
                // `false`: no power cut.
                self.kill(sim, place, now, false);
                *self.done.entry(Fault::Kill).or_default() += 1;
            }
        }

        // Outside the phase with faults, `next` is `Duration::MAX`.
        if self.next == Duration::MAX || now < self.next_trap {
            return;
        }

        // The first call only starts the interval, so that some orders pass before the first trap.
        let is_first = self.next_trap.is_zero();
        self.next_trap = now + draw(&mut self.random, TRAP_PAUSE_MS);
        if is_first {
            return;
        }

        let boundary = Boundary::ALL.choose(&mut self.random).copied();
        tracing::info!(?boundary, "the next node that sends an order will be killed");
        self.set_traps(boundary);
    }

    pub(super) fn set_traps(&self, boundary: Option<Boundary>) {
        self.nodes.values().for_each(|node| node.trap.set(boundary));
    }
}
