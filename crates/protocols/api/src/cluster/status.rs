//! The status of a node: its view of itself, of the cluster and of trading. It needs no quorum.

use std::time::Duration;

use consensus::environment::BoxFuture;
use consensus::{Reading, Role, StatusSource};
use domain::trading::{Phase, SwitchNote};
use domain::{AccountId, State, VenueId};
use tokio::sync::MutexGuard;
use tokio::time::timeout;
use wire::v1;

use super::gateway::gateway_accounts;
use super::{Cluster, LocalFacts, contact_to_wire, member_to_wire, safeguards};
use crate::account::finding;
use crate::call::local_header;
use crate::config::switch::{breaker_state, engaged_switches};
use crate::limits::QUORUM_WAIT_MAX;
use crate::{bots, election, keys, lease_state, risk, standby};

impl Cluster {
    /// Waits for the turn of a request that copies the state of trading. With thousands of switches that
    /// takes milliseconds, and hundreds of such requests in a row would keep Raft from its heartbeats: they
    /// share a thread.
    pub(super) async fn turn(&self) -> MutexGuard<'_, ()> {
        let turn = self.turns.lock().await;
        tokio::task::yield_now().await;
        turn
    }

    /// Returns the status of this node.
    ///
    /// It waits up to `quorum_wait` for a quorum round, which proves the leader. Without one the `proven_`
    /// fields stay empty.
    pub(super) async fn view(&self, quorum_wait: Duration) -> v1::StatusResponse {
        let proven: Option<Reading> = match quorum_wait {
            Duration::ZERO => None,
            wait => timeout(wait.min(QUORUM_WAIT_MAX), self.replica.read()).await.ok().and_then(Result::ok),
        };

        let _turn = self.turn().await;
        let status = self.replica.status();
        let me = status.members.iter().find(|member| member.id == status.node);
        let voter = me.is_some_and(|member| member.voter);

        // The state of trading, from the log.
        let (accounts, findings, breakers, (kill_switches, modes), risk_notes, upgrade_effects) = {
            let state = self.replica.local();
            let switches = state.trading().controls().switches();
            (
                gateway_accounts(&state, status.term),
                finding::all(state.trading()),
                unclosed_breakers(&state),
                engaged_switches(switches),
                [
                    risk::notes(&state, (self.wall_ms)()),
                    standby::notes(&state, self.replica.standbys()),
                    bots::notes(&state, self.replica.standbys()),
                    Vec::from_iter(lease_state::notes(&state)),
                    keys::notes(&state),
                    election::notes(&state),
                ]
                .concat(),
                risk::upgrade_effects(&state),
            )
        };
        // A verdict states whether an account can trade, and lists the obstacles if it cannot.
        let (verdicts, lacks_voters) = {
            let state = self.replica.local();
            (diagnosis::verdict::of_state(&state, status.term), state.monitor().lacks_voters())
        };
        let short_outages = diagnosis::repetition::short_outages(&self.replica.local(), (self.wall_ms)());

        // The facts that only this node has.
        let LocalFacts {
            exchange_clocks,
            key_faults,
            ways,
            notes,
            node_notes,
            certificates,
            optional_tls,
            latent_faults,
            crashes_ms,
            disk,
            peer_reports,
            stream_drops,
            set_up_name,
            token_uses,
            passwords,
            revoked_tokens,
        } = self.local.facts();
        let exposure = self.local.exposure();
        let safeguards =
            safeguards::records(&self.replica.local(), set_up_name, &exposure, &token_uses, (self.wall_ms)());
        let clock =
            |(venue, ahead_ms): (VenueId, i64)| v1::ExchangeClock { venue: venue.to_string(), ahead_ms };
        let key_fault =
            |(account, fault): (AccountId, String)| v1::KeyFault { account: account.to_string(), fault };

        // A wall clock that was set back can be before the start.
        let uptime_ms = u64::try_from((self.wall_ms)() - self.started_ms).unwrap_or(0);
        let level = self.replica.local().level().0;
        v1::StatusResponse {
            header: Some(local_header(&self.replica)),
            members: status.members.iter().map(member_to_wire).collect(),
            proven_leader: proven.as_ref().map(|reading| reading.leader.0),
            proven_active: proven.as_ref().and_then(|reading| reading.active()).map(|node| node.0),
            proven_term: proven.as_ref().map(|reading| reading.term),
            accounts,
            breakers,
            kill_switches,
            modes,
            exchange_clocks: exchange_clocks.into_iter().map(clock).collect(),
            key_faults: key_faults.into_iter().map(key_fault).collect(),
            ways,
            notes: [notes, risk::refused_entries::notes(&self.replica)].concat(),
            node_notes,
            risk_notes,
            upgrade_effects,
            verdicts,
            findings,
            certificates,
            latent_faults,
            peer_reports,
            short_outages,
            stream_drops,
            safeguards: Some(safeguards),
            passwords,
            revoked_tokens,
            optional_tls: optional_tls.into_iter().map(str::to_owned).collect(),
            clocks: status
                .clocks
                .iter()
                .map(|(node, ahead_ms)| v1::MemberClock { node: node.0, ahead_ms: *ahead_ms })
                .collect(),
            up: status.up.iter().flatten().map(|node| node.0).collect(),
            node: Some(v1::NodeStatus {
                member: Some(contact_to_wire(status.node, &status.contact, voter)),
                role: role_to_wire(status.role).into(),
                term: status.term,
                leader: status.leader.map(|leader| leader.0),
                last_log: status.last_log,
                committed: status.committed,
                applied: status.applied,
                digest: status.digest.map(|(_, digest)| digest.to_string()).unwrap_or_default(),
                digest_index: status.digest.map_or(0, |(index, _)| index),
                version: status.version,
                pid: status.pid,
                draining: status.draining,
                out_of_service: status.out_of_service,
                fault: status.fault.map(|fault| fault.to_string()).unwrap_or_default(),
                snapshot_index: status.snapshot,
                purged_index: status.purged,
                log_bytes: status.log_bytes,
                disk_low: status.disk_low,
                memory: Some(v1::StateMemory {
                    state_bytes: status.memory.state_bytes as u64,
                    capacity_bytes: status.memory.capacity_bytes as u64,
                    import_room_bytes: status.memory.operator_room_bytes as u64,
                    smallest_node: status.memory.smallest.0,
                    smallest_limit_bytes: status.memory.smallest_limit_bytes as u64,
                }),
                strategies_without_room: status.without_room.iter().map(ToString::to_string).collect(),
                crashes_unix_ms: crashes_ms,
                disk,
                data_lost: status.data_lost,
                disk_stall_ms: status.disk_stall.map(millis),
                commit_pause_ms: status.commit_pause.map(millis),
                slow_commit_ms: status.slow_commit.map(millis),
                cut_off: status.cut_off,
                lacks_voters,
                leads_last: self.replica.leads_last(),
                uptime_ms,
                level,
                newest_level: self.replica.newest_level().0,
            }),
        }
    }
}

impl StatusSource for Cluster {
    fn status(&self, quorum_wait: Duration) -> BoxFuture<'_, v1::StatusResponse> {
        Box::pin(self.view(quorum_wait))
    }
}

fn unclosed_breakers(state: &State) -> Vec<v1::StandingBreaker> {
    let breaker = |(venue, phase, note): (&VenueId, Option<Phase>, &SwitchNote)| v1::StandingBreaker {
        venue: venue.to_string(),
        state: breaker_state(phase).into(),
        reason: note.reason.clone(),
    };
    state.trading().unclosed_breakers().map(breaker).collect()
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

fn role_to_wire(role: Role) -> v1::Role {
    match role {
        Role::Leader => v1::Role::Leader,
        Role::Follower => v1::Role::Follower,
        Role::Candidate => v1::Role::Candidate,
        Role::Learner => v1::Role::Learner,
    }
}
