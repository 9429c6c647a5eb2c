//! Asks members about themselves: whether they can be relied on, before a change of the group that would need
//! them; how full their disks are; whether they can trade; and how far their clocks differ (clock skew).
//!
//! The checks precede the promotion or removal of a voter, a change of address, and an offer of leadership.
//! Disks and clocks are surveyed every 5 s. A member that does not answer within 1 s counts as silent. If a
//! change would leave no majority, the operator gets a refusal that names the silent members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use domain::{AccountId, NodeId};
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, sleep, timeout};
use wire::peer;

use super::Admin;
use crate::AdminError;
use crate::limits::{CLOCK_DIFFERENCE_MAX_MS, DESCRIBE_WAIT, SLOW_INTERVAL, SURVEY_INTERVAL, VERIFY_WAIT};
use crate::peer::ConnectionPurpose;
use crate::types::Member;

/// Answer of a member about itself. A member that cannot be reached has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Readiness {
    /// Reason why it would not lead, as in "is draining".
    pub(super) unfit: Option<String>,
    /// Milliseconds by which its wall clock is ahead of this node's; `None`: not reported, or the answer was
    /// too slow.
    pub(super) ahead_ms: Option<i64>,
    /// Its wall clock, in milliseconds since 1970; `None`: not reported.
    pub(super) wall_ms: Option<i64>,
    /// Whether its disk is below its reserve; `None`: not reported.
    pub(super) is_disk_low: Option<bool>,
    /// Memory that it may use; `None`: not reported.
    pub(super) memory_limit_bytes: Option<usize>,
    pub(super) access: ExchangeAccess,
    /// The time that this answer took.
    pub(super) round_trip: Duration,
    /// Mean duration of the last syncs of its log.
    pub(super) sync_time: Duration,
    /// The time that a commit takes if it leads; `None`: not reported.
    pub(super) commit_time: Option<Duration>,
}

/// A node's answer to whether it can trade.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExchangeAccess {
    /// The exchanges that answered its last probe.
    pub(crate) exchanges: Vec<peer::ReachedExchange>,
    /// The gateway accounts for which it has no working key, or the wrong kind of venue.
    pub(crate) unusable_accounts: Vec<String>,
}

impl Readiness {
    pub(super) fn would_lead(&self) -> bool {
        self.unfit.is_none() && self.is_disk_low != Some(true)
    }
}

impl Admin {
    /// Returns the reason why this node would not lead, if there is one.
    pub(crate) fn unfit(&self) -> Option<&'static str> {
        if self.shared.out_of_service() {
            Some("is out of service")
        } else if self.shared.is_draining() {
            Some("is draining")
        } else if self.shared.outcomes.disk_stall().is_some() {
            Some("has a disk that hangs")
        } else if self.shared.options.leads_last {
            Some("is set to lead last")
        } else {
            None
        }
    }

    /// Returns the term and the last index up to which another node's log is durable and the same as this
    /// leader's; 0 if this node does not lead.
    pub(crate) fn matching(&self, node: NodeId) -> (u64, u64) {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let matching =
            metrics.replication.as_ref().and_then(|replication| replication.get(&node.0).copied()).flatten();
        (metrics.current_term, matching.map_or(0, |id| id.index))
    }

    /// Returns whether this node leads and another was removed from the group. The answer is also true for an
    /// id that was only just reserved: its node does not run yet, and does not ask.
    pub(crate) fn has_removed(&self, node: NodeId) -> bool {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let is_member = metrics.membership_config.membership().get_node(&node.0).is_some();

        // `known` also has the ids of former members, so an id that never belonged to the group is not
        // reported as removed.
        self.leads() && !is_member && self.shared.state.read().members().known.contains(&node)
    }

    pub(super) async fn ask_readiness(&self, member: &Member) -> Option<Readiness> {
        self.ask_after_verifying(member, &BTreeSet::new()).await
    }

    /// Asks a member, which first tries the routes and keys of these accounts. Returns `None` if it does not
    /// answer in time.
    pub(super) async fn ask_after_verifying(
        &self,
        member: &Member,
        accounts: &BTreeSet<AccountId>,
    ) -> Option<Readiness> {
        let mut client =
            self.shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands).ok()?;
        let request = peer::DescribeReadinessRequest {
            route: Some(self.shared.route(member.id.0)),
            verify_accounts: accounts.iter().map(ToString::to_string).collect(),
            // Announces that this build reads `unusable_accounts` in the answer.
            reads_keys: true,
        };
        let wait = if accounts.is_empty() { DESCRIBE_WAIT } else { VERIFY_WAIT };

        let clock = &self.shared.environment.clock;
        let asked_at = Instant::now();
        let asked_ms = clock.wall_ms();
        match timeout(wait, client.describe_readiness(request)).await.ok()? {
            Ok(response) => {
                let answer = response.into_inner();
                Some(Readiness {
                    unfit: Some(answer.unfit).filter(|reason| !reason.is_empty()),
                    ahead_ms: clock_ahead_ms(asked_ms, answer.wall_ms, clock.wall_ms()),
                    wall_ms: Some(answer.wall_ms),
                    is_disk_low: answer.disk_low,
                    memory_limit_bytes: answer.memory_limit_bytes.and_then(|bytes| bytes.try_into().ok()),
                    access: ExchangeAccess {
                        exchanges: answer.exchanges,
                        unusable_accounts: answer.unusable_accounts,
                    },
                    round_trip: asked_at.elapsed(),
                    sync_time: Duration::from_micros(answer.sync_us),
                    commit_time: answer.commit_us.map(Duration::from_micros),
                })
            }
            Err(status) => {
                tracing::debug!(node = %member.id, %status, "a member did not report whether it is ready");
                None
            }
        }
    }

    /// Asks the other members about their disks, their memory, their wall clocks and their speed, for the
    /// life of the node. A follower does so too, because it may lead next.
    pub(crate) async fn survey(self) {
        loop {
            let others = self.members().into_iter().filter(|member| member.id != self.shared.node);
            let ask = async |member: Member| (member.id, self.ask_readiness(&member).await);
            let answers = join_all(others.map(ask)).await;

            self.record_disks(&answers);
            self.record_memory_limits(&answers);
            self.record_clocks(&answers);

            // A commit waits for no learner.
            let voters = self.voters();
            let mut voter_answers = Vec::new();
            for (node, answer) in &answers {
                if voters.contains(node)
                    && let Some(answer) = answer
                {
                    voter_answers.push((*node, answer));
                }
            }
            self.judge_commit_time(&voter_answers).await;

            // A slow leader measures more often: it hands over only after it has stayed slow for a while.
            let pause = if self.shared.commit_time.is_suspect() { SLOW_INTERVAL } else { SURVEY_INTERVAL };
            sleep(pause).await;
        }
    }

    /// Records which disks are low. A silent member's disk becomes unknown, and no longer counts as having
    /// space.
    fn record_disks(&self, answers: &[(NodeId, Option<Readiness>)]) {
        let disks = answers
            .iter()
            .map(|(node, answer)| (*node, answer.as_ref().and_then(|answer| answer.is_disk_low)));
        self.shared.space.update(&self.voters(), disks);
        self.shared.space.observe(&self.shared.state.read());
    }

    /// Records the memory limits. A silent member keeps its last one, because it must hold the state on its
    /// return.
    fn record_memory_limits(&self, answers: &[(NodeId, Option<Readiness>)]) {
        let limits =
            answers.iter().filter_map(|(node, answer)| Some((*node, answer.as_ref()?.memory_limit_bytes?)));
        self.shared.memory.update(&self.voters(), limits);
        // A lower limit can make the memory full without any command, so the size is checked again.
        self.shared.memory.observe(&self.shared.state.read());
    }

    /// Records by how much the wall clocks of the others are ahead of this node's.
    fn record_clocks(&self, answers: &[(NodeId, Option<Readiness>)]) {
        let clocks: BTreeMap<NodeId, i64> =
            answers.iter().filter_map(|(node, answer)| Some((*node, answer.as_ref()?.ahead_ms?))).collect();

        // If no majority agrees now, the last agreed difference stays.
        let voter_clocks = self.voters().into_iter().filter_map(|node| clocks.get(&node).copied()).collect();
        if let Some(ahead_ms) = majority_ahead_ms(voter_clocks, self.voters().len()) {
            self.shared.majority_ahead_ms.store(ahead_ms, Ordering::Relaxed);
        }

        // Only the leader reports clock skew.
        self.publish_clocks(if self.leads() { clocks } else { BTreeMap::new() });
    }

    /// Publishes the differences of the clocks, and warns once when a member's begins to exceed the limit.
    fn publish_clocks(&self, clocks: BTreeMap<NodeId, i64>) {
        let previous = self.shared.as_leader.clocks.borrow().clone();
        let is_skewed = |ahead_ms: &i64| ahead_ms.unsigned_abs() > CLOCK_DIFFERENCE_MAX_MS;
        for (node, ahead_ms) in &clocks {
            if is_skewed(ahead_ms) && !previous.get(node).is_some_and(is_skewed) {
                tracing::warn!(peer = %node, ahead_ms, "the wall clock of a member differs from this leader's");
            }
        }
        self.shared.as_leader.clocks.send_replace(clocks);
    }

    /// Returns the ids of the voters among [`Admin::members`]: during a change, the voters before it.
    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        let membership = self.shared.membership.read();
        let voters = membership.membership().get_joint_config().first();
        voters.into_iter().flatten().copied().map(NodeId).collect()
    }

    /// Rejects a change after which these members would be the voters, unless a majority of them answers now.
    /// Raft itself accepts any change, and then waits for a majority that may never come.
    pub(super) async fn check_majority(&self, will_vote: impl Fn(&Member) -> bool) -> Result<(), AdminError> {
        let voters: Vec<Member> = self.members().into_iter().filter(will_vote).collect();
        let name_if_silent = async |member: &Member| {
            let is_alive = member.id == self.shared.node || self.ask_readiness(member).await.is_some();
            (!is_alive).then(|| format!("node {} ({})", member.id, member.name))
        };
        let silent: Vec<String> =
            join_all(voters.iter().map(name_if_silent)).await.into_iter().flatten().collect();

        let answering = voters.len() - silent.len();
        if answering > voters.len() / 2 {
            return Ok(());
        }
        Err(AdminError::Refused(format!(
            "this change would leave the cluster without a majority: of its {} voters, {} would not answer; start it, or remove it first",
            voters.len(),
            silent.join(" and ")
        )))
    }
}

/// Returns by how much a member's clock is ahead, assuming that it answered half way between request and
/// reply. `None` after a slow round trip: a delay in one direction would look like a wrong clock.
fn clock_ahead_ms(asked_ms: i64, member_ms: i64, answered_ms: i64) -> Option<i64> {
    (asked_ms.abs_diff(answered_ms) <= CLOCK_DIFFERENCE_MAX_MS)
        .then(|| member_ms - (asked_ms + answered_ms) / 2)
}

/// Returns by how much the clocks of a majority of the voters are ahead of this node's: 0 if it belongs to
/// that majority, and `None` if no majority agrees. `others` has the differences of the other voters that
/// have answered.
fn majority_ahead_ms(others: Vec<i64>, voters: usize) -> Option<i64> {
    // This node's own clock comes first, so that it is chosen whenever a majority agrees with it.
    let clocks = [vec![0], others].concat();
    let count_agreeing = |ahead_ms: i64| {
        clocks.iter().filter(|other_ms| other_ms.abs_diff(ahead_ms) <= CLOCK_DIFFERENCE_MAX_MS).count()
    };
    clocks.iter().copied().find(|ahead_ms| count_agreeing(*ahead_ms) > voters / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_answer_measures_no_clock() {
        let limit_ms = CLOCK_DIFFERENCE_MAX_MS.cast_signed();
        assert_eq!(clock_ahead_ms(0, 5000 + limit_ms / 2, limit_ms), Some(5000));
        assert_eq!(clock_ahead_ms(0, 0, limit_ms + 1), None);
    }

    #[test]
    fn only_majority_overrules_own_clock() {
        assert_eq!(majority_ahead_ms(vec![-10_000, -10_020], 3), Some(-10_000));
        assert_eq!(majority_ahead_ms(vec![10_000, 30], 3), Some(0));
        assert_eq!(majority_ahead_ms(vec![10_000], 3), None);
        assert_eq!(majority_ahead_ms(vec![10_000, 20_000], 3), None);
        assert_eq!(majority_ahead_ms(Vec::new(), 1), Some(0));
    }
}
