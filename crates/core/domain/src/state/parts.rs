//! Joins the parts of the state, none of which can change another: lends each one what it needs, and passes
//! the changes of one on to the others.

use super::{State, elections};
use crate::audit_trail::AuditTrail;
use crate::desk::{self, Cluster, Context, DeskMut};
use crate::elections::history::End;
use crate::keyspace::Change;
use crate::monitoring::Recorder;
use crate::trading::lease_loss::GrantEnd;
use crate::{Audit, Epoch, EpochShare, FeatureLevel, Position, Refusal, level};

// Write access.
impl State {
    pub(super) fn desk_mut(&mut self, at: Position) -> DeskMut<'_> {
        self.desk.change(Context {
            at,
            clock: &mut self.clock,
            cluster: Cluster::new(&self.keys, &self.checkpoint, &self.members, self.reliability.is_disk_low),
            lease_states: &mut self.lease_states,
            trail: AuditTrail::new(&mut self.history, &mut self.reliability, self.activity.as_mut()),
        })
    }

    pub(crate) fn recorder(&mut self) -> Recorder<'_> {
        let cluster = Cluster::new(&self.keys, &self.checkpoint, &self.members, self.reliability.is_disk_low);
        let desk = self.desk.view(&self.clock, &self.lease_states, cluster);
        Recorder { reliability: &mut self.reliability, clock: &self.clock, desk, tenures: &self.tenures }
    }

    /// Appends a record to the audit history. Refuses one with a text that is too long.
    pub(super) fn audit(&mut self, at: Position, audit: Audit) -> Result<(), Refusal> {
        let mut trail = AuditTrail::new(&mut self.history, &mut self.reliability, self.activity.as_mut());
        trail.audit(&self.clock, at.term, audit)
    }
}

// Changes that concern several parts.
impl State {
    /// Passes on the changes of the named leases, which any command on keys can grant or free. `end` is the
    /// way in which the last command frees one. `silent_ms` is the longest time since the renewal of a desk's
    /// lease that has expired.
    pub(super) fn follow_leases(&mut self, at: Position, end: GrantEnd, silent_ms: u64) {
        let mut changed = self.keys.take_changed_reserved();
        if changed.is_empty() {
            return;
        }

        let recorded_end = match end {
            GrantEnd::Ordinary => End::Released,
            GrantEnd::Failure => End::Failed,
            GrantEnd::Expiry => End::Expired,
        };
        elections::follow_keys(self, &changed, recorded_end);

        changed.retain(|key| self.keys.reserved().is_desk_lease(key));
        if !changed.is_empty() {
            desk::apply::follow_leases(&mut self.desk_mut(at), &changed, end, silent_ms);
            self.recorder().follow_bot_gaps(end);
        }
    }

    /// Brings the records of halts and the desk's streaks of failed orders in step.
    pub(super) fn follow_halts(&mut self, at: Position) {
        for account in Vec::from_iter(self.trading().failures.0.keys().cloned()) {
            self.recorder().end_outdated_halts(&account);
            let halted = self.monitor().explained_halts(&account);
            desk::requests::end_past_streaks(&mut self.desk_mut(at), &account, &halted);
        }
        self.recorder().record_halts();
    }

    /// Raises the feature level, and brings the parts up to its rules. Returns whether the level was lower.
    pub(super) fn raise_level(&mut self, at: Position, level: FeatureLevel, audit: &Audit) -> bool {
        let before = self.clock.level;
        let lost = self.monitor().lost_records();
        self.clock.level = before.max(level);
        self.recorder().note_lost_records(lost);

        if self.clock.level >= level::TRACED_FROM_START {
            self.keys.trace(self.clock.serial);
        }
        elections::follow_names(self);
        desk::apply::follow_level(&mut self.desk_mut(at), before, audit);

        if before.crosses(level, level::WHOLE_LEASE_NAMES) {
            self.grant_whole_lease_names(at, audit);
        }

        if before.crosses(level, level::STANDBYS) {
            self.recorder().follow_bot_gaps(GrantEnd::Ordinary);
        }
        level > before
    }

    /// Begins an epoch after a restore or a recovery. Each recovered node has its own `share` of the epochs,
    /// so that no two grant the same token.
    pub(super) fn begin_epoch(
        &mut self,
        at: Position,
        change: Change,
        after: Epoch,
        share: EpochShare,
        wall_ms: i64,
    ) {
        self.clock.epoch = self.clock.epoch.max(after).next(share);
        self.keys.block_leases(change);
        elections::follow_epoch(self, Change { epoch: self.clock.epoch, ..change });
        desk::apply::follow_epoch(&mut self.desk_mut(at), wall_ms);

        self.recorder().note_new_epoch(share);
        // A blocked lease has no holder, so its bot counts as failed.
        self.recorder().follow_bot_gaps(GrantEnd::Failure);
        self.clock.skip_lost_serials(share);
    }
}
