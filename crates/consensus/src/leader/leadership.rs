//! Follows the leadership of the group: starts the log's clock in each term in which this node leads, stops it after
//! that, and records the tenure with the phases of the failover. Ends the process when Raft has failed.
//!
//! It runs at each change that Raft reports. A record of the tenure that fails is proposed again until the log has it or the term
//! is over.

use std::sync::Arc;
use std::time::Duration;

use domain::{Cause, NodeId, Tenure};
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use tokio::time::sleep;

use crate::failover::signs::LastSigns;
use crate::limits::{RETRY_PAUSE, TRANSFER_TIMEOUT};
use crate::shared::{Leadership, Shared};
use crate::storage::raft::Raft;
use crate::write::sequencer::Sequencer;
use crate::write::verdict::Verdict;

/// Timestamps of the current election attempt, on the monotonic clock.
#[derive(Clone, Copy, Default)]
struct Attempt {
    signs: LastSigns,
    detected_ns: u64,
    elected_ns: u64,
}

/// Runs for the life of the node. Ends the process when Raft has stopped by itself.
pub(crate) async fn follow(shared: Arc<Shared>, raft: Raft, sequencer: Sequencer) {
    let mut metrics = raft.metrics();
    let mut applied = shared.applied.subscribe();
    let mut attempt = Attempt::default();
    let mut state_before = ServerState::Learner;
    loop {
        let (state, term, leader, running) = {
            // Held briefly: this lock holds up the core of Raft.
            let seen = metrics.borrow_watched();
            (seen.state, seen.current_term, seen.current_leader, seen.running_state.clone())
        };
        match running {
            Ok(()) => {}
            // Raft was asked to stop.
            Err(Fatal::Stopped) => return,
            Err(fatal) => return shared.crash(&format!("Raft has failed: {fatal}")),
        }
        let now_ns = shared.environment.clock.monotonic_ns();
        let leads = state == ServerState::Leader && leader == Some(shared.node.0);
        let before = *shared.leadership.borrow();
        if before.clock_runs && !leads {
            // If this node is elected again, the failover counts from now, and not from the leader before it.
            shared.signs.heard(shared.node, before.term, now_ns);
        }
        if state != state_before {
            match state {
                ServerState::Candidate => attempt.begin(shared.signs.get(), now_ns),
                ServerState::Leader => {
                    if state_before != ServerState::Candidate {
                        attempt.begin(shared.signs.get(), now_ns);
                    }
                    attempt.elected_ns = now_ns;
                }
                _ => {}
            }
            state_before = state;
        }
        let clock_runs = leads && keep_clock(&shared, &sequencer, term, attempt);
        if !leads {
            shared.as_leader.clock.stop();
        }
        publish(&shared, Leadership { term, leader: leader.map(NodeId), clock_runs });
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() {
                return;
            },
            _ = applied.changed(), if leads && !clock_runs => {}
        }
    }
}

fn publish(shared: &Shared, now: Leadership) {
    shared.leadership.send_if_modified(|seen| {
        if seen.leader != now.leader {
            shared.metrics.leader_changes.add(1);
            tracing::info!(term = now.term, leader = now.leader.map(|leader| leader.0), "leader");
        }
        std::mem::replace(seen, now) != now
    });
}

/// Starts the clock of this term once the term's first entry is applied, and records the tenure. Returns whether the
/// clock runs.
fn keep_clock(shared: &Arc<Shared>, sequencer: &Sequencer, term: u64, attempt: Attempt) -> bool {
    if shared.as_leader.clock.stamp().is_some_and(|stamp| stamp.term == term) {
        return true;
    }
    // A leader's first entry of a term is its blank one, so any applied entry of the term shows that the blank one was
    // applied.
    if shared.applied.borrow().term != term {
        return false;
    }
    let (base, last) = {
        let state = shared.state.read();
        (state.now(), state.tenure().cloned())
    };
    shared.as_leader.clock.start(term, base);
    let tenure = attempt.tenure(shared, term, last);
    if tenure.cause.is_hand_over() {
        shared.as_leader.order_hold.hold_until_open(term);
    }
    tracing::info!(term, total_ms = tenure.active_ms, cause = ?tenure.cause, "took over");
    shared.environment.task("record of tenure", record(shared.clone(), sequencer.clone(), tenure));
    true
}

/// Proposes the record of the tenure until it is in the log or this node's term has ended.
async fn record(shared: Arc<Shared>, sequencer: Sequencer, tenure: Tenure) {
    let leads = || shared.as_leader.clock.stamp().is_some_and(|stamp| stamp.term == tenure.term);
    while leads() {
        if let Ok(Verdict::Outcomes(_)) = sequencer.submit(vec![tenure.clone().into_command()]).await {
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}

impl Attempt {
    fn begin(&mut self, signs: LastSigns, now_ns: u64) {
        *self = Self { signs, detected_ns: now_ns, elected_ns: now_ns };
    }

    /// Returns the record of this tenure. It includes no reconciliation with exchanges: the node counts as active as
    /// soon as it has applied everything.
    fn tenure(&self, shared: &Shared, term: u64, last: Option<Tenure>) -> Tenure {
        let now_ns = shared.environment.clock.monotonic_ns();
        let LastSigns { leader, heard_ns, broken, handed_over_ns, .. } = self.signs;
        let from_ns = if leader.is_some() { heard_ns } else { self.detected_ns };
        let since_ms = |ns: u64| Duration::from_nanos(ns.saturating_sub(from_ns)).as_millis() as u64;
        let handed_over = handed_over_ns.is_some_and(|asked_ns| {
            Duration::from_nanos(self.detected_ns.saturating_sub(asked_ns)) < TRANSFER_TIMEOUT
        });
        let drained = || shared.state.read().last_audit().is_some_and(|audit| audit.action == "drain");
        let cause = match leader {
            None => Cause::Start,
            Some(_) if handed_over && drained() => Cause::Drain,
            Some(_) if handed_over => Cause::Transfer,
            Some(_) if broken => Cause::Crash,
            Some(_) => Cause::Timeout,
        };
        let applied_ms = since_ms(now_ns);
        Tenure {
            term,
            node: shared.node,
            from: leader.or(last.map(|tenure| tenure.node)),
            cause,
            detected_ms: since_ms(self.detected_ns),
            elected_ms: since_ms(self.elected_ns),
            applied_ms,
            reconciled_ms: applied_ms,
            active_ms: applied_ms,
            wall_ms: shared.environment.clock.wall_ms(),
        }
    }
}
