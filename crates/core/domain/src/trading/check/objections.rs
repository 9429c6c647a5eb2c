//! Objections: the reasons against one order, filtered by the table of controls.
//!
//! A [`Control`] that does not apply to an order's [`Class`] must never refuse the order.

use crate::orders::reason::Reason;
use crate::trading::controls::{Circumstances, Class, Control, Waivers};
use crate::trading::limits::Limits;

/// Reasons against an order so far. Their order is a part of the replicated state, and must not change.
pub(super) struct Objections {
    pub(super) class: Class,
    pub(super) waivers: Waivers,
    pub(super) reasons: Vec<Reason>,
}

impl Objections {
    /// Begins an empty list for an order of this class.
    pub(super) fn against(class: Class, waivers: Waivers) -> Self {
        Self { class, waivers, reasons: Vec::new() }
    }

    /// Adds faults of the request itself, which hold for every class.
    pub(super) fn add_faults(&mut self, faults: impl IntoIterator<Item = Reason>) {
        self.reasons.extend(faults);
    }

    /// Returns whether a control applies to the order.
    pub(super) fn is_subject_to(&self, control: Control) -> bool {
        control.applies_to(self.class, Circumstances { waivers: self.waivers, ..Circumstances::default() })
    }

    /// Adds the reasons of a control, if it applies to the order.
    pub(super) fn add(&mut self, control: Control, reasons: impl IntoIterator<Item = Reason>) {
        if self.is_subject_to(control) {
            self.reasons.extend(reasons);
        }
    }

    /// Adds the reason of a limit on size, if its table of limits applies it to the class of the order.
    pub(super) fn add_size(&mut self, limits: &Limits, reason: Option<Reason>) {
        if self.is_sized_by(limits) {
            self.reasons.extend(reason);
        }
    }

    /// Returns whether the limits on size in a table apply to the order. An exit passes them unless the
    /// table has `limit_exits = true`.
    pub(super) fn is_sized_by(&self, limits: &Limits) -> bool {
        let circumstances = Circumstances { limit_exits: limits.limits_exits(), ..Circumstances::default() };
        Control::Size.applies_to(self.class, circumstances)
    }
}
