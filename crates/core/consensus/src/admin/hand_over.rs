//! Hands leadership to another node: because an operator requests it, or to drain this node. A hand-over also
//! happens before a planned stop, and when the leader is slow, its disk is low or hangs, or its state is
//! wrong.
//!
//! A hand-over that is refused changes nothing, and the operator gets the reason of each follower. openraft
//! cannot withdraw an offer: a leader that has offered leadership proposes no more entries, whether anybody
//! takes it or not. So a follower is first asked whether it would lead. If it fails after that, this node
//! steps down and the group elects anew.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use domain::{Action, Audit, Cause, NodeId};
use futures_util::future::BoxFuture;
use tokio::time::{sleep, timeout};

use super::{Admin, PROMOTE_LAG_MAX};
use crate::AdminError;
use crate::limits::{HAND_OVER_ANSWER_WAIT, HAND_OVER_COOLDOWN, LEADER_WAIT, RETRY_PAUSE, TRANSFER_TIMEOUT};
use crate::types::Member;
use crate::write::local_halt::LocalHalt;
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
    /// Followers that cannot trade every account. The key is the number of accounts that one cannot trade,
    /// and then the order in which they were asked.
    limited: BTreeMap<(usize, usize), Member>,
    /// The reason why each follower so far did not take over, for the operator.
    refusals: Vec<String>,
}

impl Admin {
    /// Drains this node: it hands leadership over and stands for no election.
    pub(super) async fn drain(&self, audit: &Audit) -> Result<NodeId, AdminError> {
        if self.leads() {
            if !self.hears_majority() {
                return Err(AdminError::NoQuorum);
            }

            // `None`: any follower may take over. The hand-over also writes the audit record.
            match self.hand_over(None, Some(audit)).await {
                Ok(_) => {}
                // No node took over, because the quorum was lost during the attempt.
                Err(AdminError::Refused(_)) if !self.hears_majority() => return Err(AdminError::NoQuorum),
                Err(error) => return Err(error),
            }
        } else {
            self.record(Action::Audit(Box::new(audit.clone()))).await?;
        }

        self.shared.set_draining(true);
        Ok(self.shared.node)
    }

    /// Drains this node without a quorum: it stands for no election and trades no more. The audit record
    /// follows later.
    pub(super) fn drain_alone(&self, audit: &Audit, stop: LocalHalt) {
        self.shared.set_draining(true);

        let record = Action::Audit(Box::new(audit.clone()));
        let admin = self.clone();
        self.shared.environment.task("drain alone", async move {
            propose_until_logged(&admin.router, || admin.naming.name(&admin.shared, record.clone())).await;

            // This node may still lead, or lead again. Trading stays stopped here until it has handed over.
            admin.hand_over_while_drained().await;
            drop(stop);
        });
    }

    /// Stands for election although this node is drained or leads last, when its log is longer than that of a
    /// candidate. The candidate may need its vote, and can never get it. As the leader this node replicates
    /// its log, and hands over.
    pub(crate) async fn pass_on_longer_log(self) {
        let mut leadership = self.shared.leadership.subscribe();
        let mut is_candidate = false;
        loop {
            // `clock_runs` is set once this node leads and has applied the first entry of its term.
            let elected = async { drop(leadership.wait_for(|current| current.clock_runs).await) };
            tokio::select! {
                () = self.shared.shorter_candidate.notified() => {
                    let stands_back = self.shared.is_draining() || self.shared.options.leads_last;
                    if stands_back && !self.shared.out_of_service() {
                        // With a pre-vote: nothing happens while this node or a majority hears a leader.
                        is_candidate = self.raft.trigger().elect(true).await.is_ok();
                    }
                }
                () = elected, if is_candidate => {
                    is_candidate = false;
                    self.hand_over_while_drained().await;
                }
            }
        }
    }

    /// Retries the hand-over until this node no longer leads, or its drain has ended.
    async fn hand_over_while_drained(&self) {
        while self.leads() && self.shared.is_draining() && self.hand_over(None, None).await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns whether a majority of the voters, counting this leader, has answered within an election
    /// timeout.
    fn hears_majority(&self) -> bool {
        let voters = self.voters();
        let heard = voters.iter().filter(|id| **id == self.shared.node || !self.is_silent(**id)).count();
        heard > voters.len() / 2
    }

    /// Ends the drain, so that this node can lead again. Works also if the group has no leader because all of
    /// its nodes were drained.
    pub(super) async fn end_drain(&self, audit: &Audit) -> Result<NodeId, AdminError> {
        self.shared.set_draining(false);
        if let Err(error) = self.record(Action::Audit(Box::new(audit.clone()))).await {
            tracing::warn!(%error, "the end of the drain is not in the audit history");
        }
        Ok(self.shared.node)
    }

    /// Hands leadership to `to`, or to the first follower that takes it, the likeliest first. Returns the new
    /// leader. If no follower takes over, this node continues to lead, or there is a new election.
    pub(crate) fn hand_over<'a>(
        &'a self,
        to: Option<NodeId>,
        audit: Option<&'a Audit>,
    ) -> BoxFuture<'a, Result<NodeId, AdminError>> {
        // Boxed, because each crate that awaits an `async fn` compiles it again, with all that it awaits.
        Box::pin(async move {
            // Read before the offer, during which a successor can raise the term.
            let own_term = self.shared.leadership.borrow().term;
            let FailedHandOver { offered, why } = match self.offer(to, audit).await? {
                Ok(leader) => return Ok(leader),
                Err(failure) => failure,
            };

            // After an offer this node proposes no more entries, so its term must end. If the election then
            // brings a leader that the caller accepts, the hand-over has succeeded after all.
            if let Some(target) = offered
                && let Some(leader) = self.step_down(own_term, target).await
                && to.is_none_or(|to| to == leader)
            {
                return Ok(leader);
            }
            Err(AdminError::Refused(why))
        })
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

    /// Returns whether this node leads, and may resign for a faster one. A node that was handed leadership
    /// keeps it for the cooldown, so that faults that come and go do not pass it around.
    pub(crate) fn may_resign(&self) -> bool {
        let Some(tenure) = self.shared.state.read().tenure().cloned() else { return false };

        // Until its own tenure is applied, a new leader still finds that of its predecessor.
        let leads = self.shared.as_leader.clock.stamp().is_some_and(|stamp| stamp.term == tenure.term);

        let led_for = Duration::from_millis(self.shared.environment.clock.wall_ms().abs_diff(tenure.wall_ms));
        leads && (tenure.cause != Cause::Transfer || led_for >= HAND_OVER_COOLDOWN)
    }

    /// Hands leadership over from a node that is about to stop. Unlike [`Self::hand_over`], it starts no
    /// election if no follower takes over.
    pub(crate) fn hand_over_for_stop<'a>(
        &'a self,
        audit: &'a Audit,
    ) -> BoxFuture<'a, Result<NodeId, AdminError>> {
        // Boxed for the same reason as `hand_over`.
        Box::pin(async move {
            self.offer(None, Some(audit)).await?.map_err(|failure| AdminError::Refused(failure.why))
        })
    }

    /// Offers leadership to one follower after the other, and returns the new leader. With an `audit`, it is
    /// recorded before the first offer, new orders are held back, and those in flight get time for their
    /// answers.
    ///
    /// The inner error means that no follower took over. The outer one ends the hand-over for another reason.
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
        let mut order_hold = None;
        while let Some(Member { id: target, name, .. }) = self.next_candidate(&mut candidates).await {
            if let Some(audit) = audit.take() {
                // New orders are held back until this function returns.
                order_hold.get_or_insert_with(|| self.shared.as_leader.order_hold.hold_all());

                // Once this entry is committed, the controller, which sends orders to the exchange, has every
                // order that was proposed before the hold.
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
        let is_eligible = |member: &Member| {
            member.voter && member.id != self.shared.node && to.is_none_or(|to| to == member.id)
        };
        let mut targets: Vec<Member> = self.members().into_iter().filter(is_eligible).collect();
        if let Some(to) = to
            && targets.is_empty()
        {
            return Err(AdminError::NotFound(to));
        }

        // Followers that answer come first, and among them the one with most of the log.
        targets.sort_by_key(|member| (self.is_silent(member.id), self.lag(member.id).unwrap_or(u64::MAX)));
        Ok(targets)
    }

    /// Returns the next follower to which leadership is offered: one that can trade every account, or else
    /// the one that lacks the fewest. They are asked in turn, so that a silent follower delays nothing while
    /// a likelier one will do.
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

    /// Returns the number of accounts that a follower cannot trade, or the reason why leadership is not
    /// offered to it.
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

    /// Offers leadership to `target`. Returns the node that took over, which can be another one; `None` if
    /// `target` refused or gave no answer in time.
    async fn hand_over_to(&self, target: NodeId) -> Option<NodeId> {
        let me = self.shared.node;
        let mut leadership = self.shared.leadership.subscribe();

        // A refusal of an earlier offer must not end this one.
        self.shared.as_leader.transfer_refused.send_replace(None);
        let mut refused = self.shared.as_leader.transfer_refused.subscribe();
        self.raft.trigger().transfer_leader(target.0).await.ok()?;

        let taken_over = leadership.wait_for(|current| current.leader.is_some_and(|leader| leader != me));
        tokio::select! {
            biased;
            current = timeout(TRANSFER_TIMEOUT, taken_over) => current.ok()?.ok()?.leader,
            _ = refused.wait_for(|refused| *refused == Some(target)) => None,
        }
    }

    /// Ends `own_term`, in which this node led, after `target` did not take the offered leadership. Returns
    /// the other node that leads then, if one does. That may also be one that took over late, whose term goes
    /// on.
    async fn step_down(&self, own_term: u64, target: NodeId) -> Option<NodeId> {
        let me = self.shared.node;
        if self.shared.leadership.borrow().term == own_term {
            // This starts the election timer, by which openraft ends a hand-over that has expired.
            tracing::warn!(successor = %target, "nobody took the offered leadership: the group elects anew");
            self.shared.signs.suspect(own_term);
        }

        let mut leadership = self.shared.leadership.subscribe();
        let elected = leadership.wait_for(|current| current.term > own_term && current.leader.is_some());
        timeout(LEADER_WAIT, elected).await.ok()?.ok()?.leader.filter(|leader| *leader != me)
    }
}
