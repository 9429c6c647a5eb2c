//! The fault `StaleFollower`: a follower serves reads while it lacks a write that the previous leader has
//! acknowledged.
//!
//! Such a read is correct only if the new leader makes the follower wait for everything of the earlier terms.
//! The moment lasts about a millisecond, so that random faults hardly ever hit it. The fault checks for it
//! after every step.

use std::time::Duration;

use consensus::{Role, Status};
use turmoil::Sim;

use super::{ActiveFault, Nemesis, draw};
use crate::nodes::Place;

/// Time after which the fault gives up waiting for a suitable commit.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(1500);

/// Time for the answer of a paused leader to reach its client: more than the latency, less than a heartbeat.
const ANSWER_DELAY: Duration = Duration::from_millis(24);

/// Time for which the old leader is paused if no successor is elected.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Time for which the new leader can commit nothing, so that the follower's reads reach it before its first
/// entry is applied.
const FIRST_COMMIT_DELAY: Duration = Duration::from_millis(60);

/// Time for which the follower gets no entries: long enough for a quorum round, too short for a connection to
/// be closed.
const BEHIND_MS: std::ops::Range<u64> = 200..600;

/// Progress of the fault. It ends at `deadline`, whatever it has reached.
#[derive(Clone, Copy)]
pub(super) struct StaleFollower {
    stage: Stage,
    deadline: Duration,
}

#[derive(Clone, Copy)]
enum Stage {
    /// Waits for an entry that only the leader has applied.
    Commit,
    /// The leader is paused. At `until` a client must have been shown a serial that no other node has
    /// reached.
    Answer { paused: Place, term: u64, until: Duration },
    /// Waits for a follower of the paused leader's successor.
    Successor { paused: Place, term: u64 },
}

impl StaleFollower {
    pub(super) fn new(now: Duration) -> Self {
        Self { stage: Stage::Commit, deadline: now + SEARCH_TIMEOUT }
    }
}

impl Nemesis {
    /// Advances the fault. `shown_serial` is the highest serial in any answer to a client.
    pub(super) fn advance_stale_follower(&mut self, sim: &mut Sim<'_>, now: Duration, shown_serial: u64) {
        let Some(mut fault) = self.stale_follower.take().filter(|fault| now < fault.deadline) else { return };
        match fault.stage {
            Stage::Commit => {
                // Keeps the load at full pace.
                self.changed = now;
                fault.stage = self.pause_leader_if_ahead(sim, now).unwrap_or(Stage::Commit);
            }
            Stage::Answer { until, .. } if now < until => {}
            Stage::Answer { paused, term, .. } if self.others_lack(paused, shown_serial) => {
                self.changed = now;
                fault = StaleFollower { stage: Stage::Successor { paused, term }, deadline: now + PAUSE_MAX };
            }
            Stage::Answer { paused, .. } => {
                self.resume_leader(paused, now);
                fault.stage = Stage::Commit;
            }
            Stage::Successor { paused, term } => {
                if self.keep_follower_behind(term, now) {
                    return self.resume_leader(paused, now + FIRST_COMMIT_DELAY);
                }
            }
        }
        self.stale_follower = Some(fault);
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
        self.lasting.push((now + PAUSE_MAX, ActiveFault::Held(held)));
        Some(Stage::Answer { paused: *leader, term: ahead.term, until: now + ANSWER_DELAY })
    }

    fn others_lack(&self, paused: Place, serial: u64) -> bool {
        let others = self.living().into_iter().filter(|place| *place != paused);
        others.filter_map(|place| self.nodes[&place].replica()).all(|other| other.local().serial().0 < serial)
    }

    /// Stalls the new leader's connections to the first follower that knows it. Returns false if there is
    /// none yet.
    fn keep_follower_behind(&mut self, term: u64, now: Duration) -> bool {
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
        true
    }

    /// Moves the end of the pause of `paused` to `at`.
    fn resume_leader(&mut self, paused: Place, at: Duration) {
        for (end, fault) in &mut self.lasting {
            if matches!(fault, ActiveFault::Held(held) if held.iter().all(|(from, _)| *from == paused)) {
                *end = at;
            }
        }
    }

    fn statuses(&self) -> Vec<(Place, Status)> {
        let status = |place: Place| Some((place, self.nodes[&place].replica()?.status()));
        self.living().into_iter().filter_map(status).collect()
    }
}
