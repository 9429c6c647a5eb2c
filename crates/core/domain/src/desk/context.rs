//! [`DeskMut`]: the desk while a command changes it.
//!
//! Beyond the desk itself, a command can only take further serials, change the state of a lease, and append
//! to the history. It can never change a key, a user or a member.

use crate::audit_trail::AuditTrail;
use crate::change_tracker::Tracked;
use crate::clock::Clock;
use crate::desk::DeskView;
use crate::desk::view::Cluster;
use crate::lease_state::LeaseStates;
use crate::orders::table::{Orders, Row};
use crate::orders::{Tag, TermAndTime};
use crate::trading::exposure::Exposures;
use crate::trading::journal::Entry;
use crate::trading::{RiskView, Trading};
use crate::{Audit, HistoryEvent, Position, Refusal};

/// Parts of the state that `State` lends to the desk for one command.
pub(crate) struct Context<'a> {
    pub(crate) at: Position,
    pub(crate) clock: &'a mut Clock,
    pub(crate) cluster: Cluster<'a>,
    pub(crate) lease_states: &'a mut LeaseStates,
    pub(crate) trail: AuditTrail<'a>,
}

/// Write access to the desk. Every rule that changes something takes it as its first argument.
pub(crate) struct DeskMut<'a> {
    pub(super) trading: &'a mut Tracked<Trading>,
    pub(super) orders: &'a mut Orders,
    pub(super) exposures: &'a mut Exposures,
    pub(super) tag: &'a mut Option<Tag>,
    /// Position of the running command in the log.
    pub(super) at: Position,
    pub(super) clock: &'a mut Clock,
    pub(super) cluster: Cluster<'a>,
    pub(super) lease_states: &'a mut LeaseStates,
    pub(super) trail: AuditTrail<'a>,
    /// Journal entries of the running command, which go to the history at its end.
    pub(super) entries: Vec<Entry>,
}

impl DeskMut<'_> {
    pub(super) fn view(&self) -> DeskView<'_> {
        DeskView {
            trading: self.trading,
            orders: self.orders,
            exposures: self.exposures,
            tag: *self.tag,
            clock: self.clock,
            lease_states: self.lease_states,
            cluster: self.cluster,
        }
    }

    pub(super) fn risk(&self) -> RiskView<'_> {
        self.view().risk()
    }

    /// Returns the term and the log time of the running command, on which the status of an order depends.
    pub(super) fn present(&self) -> TermAndTime {
        TermAndTime { term: self.at.term, now: self.clock.now }
    }

    /// Records the leader's wall clock, so that later changes of orders have a wall clock time, too.
    pub(super) fn learn_wall_time(&mut self, wall_ms: i64) {
        self.clock.learn_wall_time(self.at.term, wall_ms);
    }

    /// Appends a record to the audit history. Refuses one with a text that is too long.
    pub(super) fn audit(&mut self, audit: Audit) -> Result<(), Refusal> {
        self.trail.audit(self.clock, self.at.term, audit)
    }

    /// Appends a closed order to the history.
    pub(super) fn add_to_history(&mut self, order: Row) {
        self.trail.append(self.clock, self.at.term, HistoryEvent::Order(order));
    }
}
