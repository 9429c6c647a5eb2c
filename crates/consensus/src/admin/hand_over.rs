//! Hands leadership to another node: because an operator requests it, or to drain this node. A hand-over also happens before a
//! planned stop, and when the leader is slow, its disk is low or hangs, or its state is wrong.
//!
//! A hand-over that is refused changes nothing, and the operator gets the reason of each follower. openraft cannot
//! withdraw an offer: a leader that has offered leadership proposes no more entries, whether anybody takes it or not.
//! So a follower is first asked whether it would lead. If it fails after that, this node steps down and the group
//! elects anew.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use domain::{Action, Audit, Cause, NodeId};
use tokio::time::{sleep, timeout};

use super::{Admin, PROMOTE_LAG_MAX};
use crate::AdminError;
use crate::limits::{HAND_OVER_ANSWER_WAIT, HAND_OVER_COOLDOWN, LEADER_WAIT, RETRY_PAUSE, TRANSFER_TIMEOUT};
use crate::types::Member;
use crate::write::trading_stop::TradingStop;
use crate::write::until_logged::propose_until_logged;

/// A hand-over in which no node took over.
struct FailedHandOver {
    /// The node to which leadership was offered last. If there is one, this node proposes no more entries.
    offered: Option<NodeId>,
    why: String,
}

/// The followers to which leadership has not been offered yet.
#[derive(Default)]
struct Candidates {
    /// The likeliest successor first.
    unasked: VecDeque<Member>,
    /// Those that cannot trade every account, by the number that they lack, and then in the order of asking.
    limited: BTreeMap<(usize, usize), Member>,
    refusals: Vec<String>,
}

impl Admin {
    /// Drains this node: it hands leadership over and stands for no election.
    pub(super) async fn drain(&self, audit: &Audit) -> Result<NodeId, AdminError> {
        if self.leads() {
            let handed_over = match self.hears_majority() {
                true => self.hand_over(None, Some(audit)).await,
                false => Err(AdminError::NoQuorum),
            };
            handed_over.map_err(|error| match error {
                // No node took over, because the quorum was lost meanwhile.
                AdminError::Refused(_) if !self.hears_majority() => AdminError::NoQuorum,
                error => error,
            })?;
        } else {
            self.record(Action::Audit(Box::new(audit.clone()))).await?;
        }
        self.shared.set_draining(true);
        Ok(self.shared.node)
    }

    /// Drains this node without a quorum: it stands for no election and trades no more. The audit record follows later.
    pub(super) fn drain_alone(&self, audit: &Audit, stop: TradingStop) {
        self.shared.set_draining(true);
        let record = Action::Audit(Box::new(audit.clone()));
        let admin = self.clone();
        self.shared.environment.task("drain alone", async move {
            propose_until_logged(&admin.router, || admin.naming.name(&admin.shared, record.clone())).await;
            // It may still lead, or lead again.
            admin.hand_over_while_drained().await;
            drop(stop);
        });
    }

    /// Stands for election although this node is drained, when its log is longer than that of a candidate. The candidate may need
    /// its vote, and can never get it. As the leader this node replicates its log, and hands over at once.
    pub(crate) async fn pass_on_longer_log(self) {
        let mut leadership = self.shared.leadership.subscribe();
        let mut has_stood = false;
        loop {
            let elected = async { drop(leadership.wait_for(|seen| seen.clock_runs).await) };
            tokio::select! {
                () = self.shared.shorter_candidate.notified() => {
                    if self.shared.is_draining() && !self.shared.out_of_service() {
                        // With a pre-vote: nothing happens while this node or a majority hears a leader.
                        has_stood = self.raft.trigger().elect(true).await.is_ok();
                    }
                }
                () = elected, if has_stood => {
                    has_stood = false;
                    self.hand_over_while_drained().await;
                }
            }
        }
    }

    async fn hand_over_while_drained(&self) {
        while self.leads() && self.shared.is_draining() && self.hand_over(None, None).await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Whether a majority of the voters, with this leader, has answered it lately.
    fn hears_majority(&self) -> bool {
        let voters: Vec<NodeId> =
            self.members().into_iter().filter(|member| member.voter).map(|member| member.id).collect();
        let heard = voters.iter().filter(|id| **id == self.shared.node || !self.is_silent(**id)).count();
        heard > voters.len() / 2
    }

    /// Ends the drain, so that this node can lead again. Works also if the group has no leader because all of its nodes
    /// were drained.
    pub(super) async fn end_drain(&self, audit: &Audit) -> Result<NodeId, AdminError> {
        self.shared.set_draining(false);
        if let Err(error) = self.record(Action::Audit(Box::new(audit.clone()))).await {
            tracing::warn!(%error, "the end of the drain is not in the audit history");
        }
        Ok(self.shared.node)
    }

    /// Hands leadership to `to`, or to the first follower that takes it, the likeliest first. If none does, this node
    /// can lead on.
    pub(crate) async fn hand_over(
        &self,
        to: Option<NodeId>,
        audit: Option<&Audit>,
    ) -> Result<NodeId, AdminError> {
        let led = self.shared.leadership.borrow().term;
        let FailedHandOver { offered, why } = match self.offer(to, audit).await? {
            Ok(leader) => return Ok(leader),
            Err(unaccepted) => unaccepted,
        };
        if let Some(target) = offered
            && let Some(leader) = self.step_down(led, target).await
            && to.is_none_or(|to| to == leader)
        {
            return Ok(leader);
        }
        Err(AdminError::Refused(why))
    }

    /// Hands leadership over without an operator, and logs the result. `reason` goes into the audit history.
    pub(crate) async fn resign(&self, to: Option<NodeId>, reason: &str) {
        let audit = Audit {
            wall_ms: self.shared.environment.clock.wall_ms(),
            actor: format!("node {}", self.shared.node),
            action: "transfer".into(),
            subject: to.map(|to| to.to_string()).unwrap_or_default(),
            reason: reason.into(),
        };
        match self.hand_over(to, Some(&audit)).await {
            Ok(successor) => tracing::warn!(%successor, reason, "handed leadership over"),
            Err(error) => tracing::warn!(%error, reason, "cannot hand leadership over"),
        }
    }

    /// Returns whether this node leads, and may resign for a faster one. A node that was handed leadership keeps it for the
    /// cooldown, so that faults that come and go do not pass it around.
    pub(crate) fn may_resign(&self) -> bool {
        let Some(tenure) = self.shared.state.read().tenure().cloned() else { return false };
        let leads = self.shared.as_leader.clock.stamp().is_some_and(|stamp| stamp.term == tenure.term);

        let led = Duration::from_millis(self.shared.environment.clock.wall_ms().abs_diff(tenure.wall_ms));
        leads && (tenure.cause != Cause::Transfer || led >= HAND_OVER_COOLDOWN)
    }

    /// Hands leadership over from a node that is about to stop. If nobody takes over, this node is not made able to
    /// lead on.
    pub(crate) async fn hand_over_for_stop(&self, audit: &Audit) -> Result<NodeId, AdminError> {
        self.offer(None, Some(audit)).await?.map_err(|unaccepted| AdminError::Refused(unaccepted.why))
    }

    /// Offers leadership to one follower after the other. Before the first offer the audit is recorded, and the orders in flight
    /// get their answers.
    async fn offer(
        &self,
        to: Option<NodeId>,
        mut audit: Option<&Audit>,
    ) -> Result<Result<NodeId, FailedHandOver>, AdminError> {
        let me = self.shared.node;
        if to == Some(me) {
            return Ok(Ok(me));
        }
        let mut candidates = Candidates { unasked: self.successors(to)?.into(), ..Candidates::default() };
        let mut offered = None;
        let mut hold = None;
        while let Some(Member { id: target, name, .. }) = self.next_candidate(&mut candidates).await {
            if let Some(audit) = audit.take() {
                hold.get_or_insert_with(|| self.shared.as_leader.order_hold.hold_all());
                // Once this entry is committed, the controller has every order that was proposed before the hold.
                self.record(Action::Audit(Box::new(audit.clone()))).await?;
                let _ = timeout(HAND_OVER_ANSWER_WAIT, self.shared.as_leader.orders.all_answered()).await;
            }
            offered = Some(target);
            match self.hand_over_to(target).await {
                Some(leader) if to.is_none_or(|to| to == leader) => return Ok(Ok(leader)),
                Some(leader) => {
                    let why = format!("node {leader} took over instead of node {target}");
                    return Err(AdminError::Refused(why));
                }
                None => candidates.refusals.push(format!("node {target} ({name}) did not take over in time")),
            }
        }

        let Candidates { refusals, .. } = candidates;
        let why = if refusals.is_empty() { "it is the only voter".into() } else { refusals.join("; ") };
        Ok(Err(FailedHandOver { offered, why: format!("no node can take over from node {me}: {why}") }))
    }

    /// Returns the other voters, the likeliest successor first, or only `to` if it is one of them.
    fn successors(&self, to: Option<NodeId>) -> Result<Vec<Member>, AdminError> {
        let is_meant = |member: &Member| {
            member.voter && member.id != self.shared.node && to.is_none_or(|to| to == member.id)
        };
        let mut targets: Vec<Member> = self.members().into_iter().filter(is_meant).collect();
        if let Some(to) = to.filter(|_| targets.is_empty()) {
            return Err(AdminError::NotFound(to));
        }
        targets.sort_by_key(|it| (self.is_silent(it.id), self.lag(it.id).unwrap_or(u64::MAX)));
        Ok(targets)
    }

    /// Returns the next follower to which leadership is offered: one that can trade every account, or else the one that lacks the
    /// fewest. They are asked in turn, so that a silent follower delays nothing while a likelier one will do.
    async fn next_candidate(&self, candidates: &mut Candidates) -> Option<Member> {
        while let Some(member) = candidates.unasked.pop_front() {
            match self.examine_successor(&member).await {
                Ok(0) => return Some(member),
                Ok(untradable) => {
                    candidates.limited.insert((untradable, candidates.limited.len()), member);
                }
                Err(why) => candidates.refusals.push(format!("node {} ({}) {why}", member.id, member.name)),
            }
        }
        candidates.limited.pop_first().map(|(_, member)| member)
    }

    /// Returns the number of accounts that a follower cannot trade, or the reason why leadership is not offered to it.
    async fn examine_successor(&self, member: &Member) -> Result<usize, String> {
        let readiness = self.ask_readiness(member).await.ok_or("does not answer")?;
        if let Some(unfit) = readiness.unfit {
            return Err(unfit);
        }
        if let Some(lag) = self.lag(member.id).filter(|lag| *lag > PROMOTE_LAG_MAX) {
            return Err(format!("lacks {lag} entries"));
        }
        Ok(self.untradable(&readiness.access).len())
    }

    /// Returns the node that took over from this one; `None` if `target` refused or gave no answer in time.
    async fn hand_over_to(&self, target: NodeId) -> Option<NodeId> {
        let me = self.shared.node;
        let mut leadership = self.shared.leadership.subscribe();
        self.shared.as_leader.transfer_refused.send_replace(None);
        let mut refused = self.shared.as_leader.transfer_refused.subscribe();
        self.raft.trigger().transfer_leader(target.0).await.ok()?;
        let new = leadership.wait_for(|seen| seen.leader.is_some_and(|leader| leader != me));
        tokio::select! {
            biased;
            seen = timeout(TRANSFER_TIMEOUT, new) => seen.ok()?.ok()?.leader,
            _ = refused.wait_for(|refused| *refused == Some(target)) => None,
        }
    }

    /// Ends the term that this node `led`, after `target` did not take the offered leadership. Returns the other node
    /// that leads then, if one does. That may also be one that took over late, whose term goes on.
    async fn step_down(&self, led: u64, target: NodeId) -> Option<NodeId> {
        let me = self.shared.node;
        if self.shared.leadership.borrow().term == led {
            // This starts the election timer, by which openraft ends a hand-over that has expired.
            tracing::warn!(successor = %target, "nobody took the offered leadership: the group elects anew");
            self.shared.signs.suspect(led);
        }

        let mut leadership = self.shared.leadership.subscribe();
        let elected = leadership.wait_for(|seen| seen.term > led && seen.leader.is_some());
        timeout(LEADER_WAIT, elected).await.ok()?.ok()?.leader.filter(|leader| *leader != me)
    }
}
