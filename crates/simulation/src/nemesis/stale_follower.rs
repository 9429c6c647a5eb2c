//! The fault `StaleFollower`: a follower serves reads while it lacks a write that the previous leader has acknowledged.
//!
//! Such a read is correct only if the new leader makes the follower wait for everything of the earlier terms. The moment lasts
//! about a millisecond, so that random faults hardly ever hit it. The fault checks for it after every step.

use std::time::Duration;

use consensus::{Role, Status};
use turmoil::Sim;

use super::{ActiveFault, Nemesis, draw};
use crate::world::Place;

/// Time for which the old leader is paused if no successor is elected.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Time for which the follower gets no entries: long enough for a quorum round, too short for a connection to be closed.
const BEHIND_MS: std::ops::Range<u64> = 100..600;

/// Progress of the fault.
#[derive(Clone, Copy)]
pub(super) enum Stage {
    /// Waits for a command that only the leader has applied.
    AwaitsCommit,
    /// The leader of `term` is paused. Waits for a follower of its successor.
    AwaitsSuccessor { paused: Place, term: u64, until: Duration },
}

impl Nemesis {
    pub(super) fn advance_stale_follower(&mut self, sim: &mut Sim<'_>, now: Duration) {
        self.stale_follower = match self.stale_follower {
            None => None,
            Some(Stage::AwaitsCommit) => self.pause_leader_if_ahead(sim, now).or(Some(Stage::AwaitsCommit)),
            Some(stage @ Stage::AwaitsSuccessor { paused, term, until }) => {
                let is_done = now >= until || self.keep_follower_behind(paused, term, now);
                (!is_done).then_some(stage)
            }
        };
    }

    /// Pauses the leader if no other node knows of its last commit. Its answers still reach the clients.
    fn pause_leader_if_ahead(&mut self, sim: &mut Sim<'_>, now: Duration) -> Option<Stage> {
        let statuses = self.statuses();
        let (leader, ahead) = statuses.iter().find(|(_, status)| status.role == Role::Leader)?;
        let followers = statuses.iter().filter(|(place, _)| place != leader);
        if followers.clone().any(|(_, status)| status.committed >= ahead.applied) {
            return None;
        }

        let held: Vec<(Place, Place)> = followers.map(|(place, _)| (*leader, *place)).collect();
        for (from, to) in &held {
            sim.hold(self.host(*from), self.host(*to));
        }
        let until = now + PAUSE_MAX;
        self.lasting.push((until, ActiveFault::Held(held)));
        Some(Stage::AwaitsSuccessor { paused: *leader, term: ahead.term, until })
    }

    /// Stalls the new leader's connections to the first follower that knows it. Returns false if there is none yet.
    fn keep_follower_behind(&mut self, paused: Place, term: u64, now: Duration) -> bool {
        let statuses = self.statuses();
        let follows_successor = |status: &&Status| {
            status.term > term && status.leader.is_some_and(|leader| leader != status.node)
        };
        let Some(follower) = statuses.iter().map(|(_, status)| status).find(follows_successor) else {
            return false;
        };
        let Some((successor, _)) = statuses.iter().find(|(_, status)| Some(status.node) == follower.leader)
        else {
            return false;
        };

        // The follower's own connections work: it can still ask for the index of a read.
        self.nodes[successor].firewall.stall(follower.node);
        let end = now + draw(&mut self.random, BEHIND_MS);
        self.lasting.push((end, ActiveFault::Stalled(*successor, follower.node)));

        // Without the follower, the quorum round of that read needs the old leader.
        for (end, fault) in &mut self.lasting {
            if matches!(fault, ActiveFault::Held(held) if held.iter().all(|(from, _)| *from == paused)) {
                *end = now;
            }
        }
        true
    }

    fn statuses(&self) -> Vec<(Place, Status)> {
        let status = |place: Place| Some((place, self.nodes[&place].replica()?.status()));
        self.living().into_iter().filter_map(status).collect()
    }
}
