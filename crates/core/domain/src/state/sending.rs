//! Last check of an order or an addition of margin before it is sent, and of a report before it is logged.
//! They change nothing.
//!
//! An order with a reason against it is not sent, and is recorded as not sent. A report without news is
//! dropped.

use super::State;
use crate::level;
use crate::orders::id::OrderId;
use crate::orders::intent::Intent;
use crate::orders::order::{Authorization, Order, TermAndTime};
use crate::orders::reason::Reason;
use crate::orders::report::{Fact, Report};
use crate::trading::{CheckContext, MarginAddition};

impl State {
    /// Returns the reasons against an authorised order that have come up since: a lost lease, a kill switch,
    /// a mode, a breaker, a change of leadership.
    pub fn reasons_against_sending(&self, order: &Order, present: TermAndTime) -> Vec<Reason> {
        let Some((intent, authorization)) = order.intent().zip(order.authorization) else {
            return vec![Reason::NotInState];
        };
        if order.is_closing {
            return self.reasons_against_closing_order(order, intent, present);
        }
        self.reasons_since(order.id, intent, &authorization, present)
    }

    /// Returns the reasons against a request of a bot that have come up since its authorisation.
    pub(super) fn reasons_since(
        &self,
        order: OrderId,
        intent: &Intent,
        authorization: &Authorization,
        present: TermAndTime,
    ) -> Vec<Reason> {
        let lease = self.lease_of(&intent.lease);
        let request = self.request(present, authorization.sender, lease.as_ref(), authorization.wall_ms);

        // An exit of a protected position can pass some controls. Its waivers are computed only if a control
        // objects.
        let mut reasons = self.desk().send(intent, &request);
        if !reasons.is_empty() {
            let waivers = self.waivers(intent, Some(order), &request);
            reasons = self.desk().send(intent, &CheckContext { waivers, ..request });
        }

        reasons.extend(self.disagreement());
        reasons
    }

    /// Returns the reasons against an addition of margin now.
    pub fn reasons_against_margin(&self, addition: &MarginAddition) -> Vec<Reason> {
        let lease = self.lease_of(&addition.lease);
        let mut reasons = self.desk().add_margin(addition, lease.as_ref());
        reasons.extend(self.disagreement());
        reasons
    }

    /// Returns whether a report by an exchange would change anything, so that known facts are not logged
    /// again. A report that the feature level does not allow yet cannot be logged, and is no news.
    pub fn is_news(&self, report: &Report) -> bool {
        let can_be_logged = (self.level >= level::UNICODE_NAMES || report.has_ascii_names())
            && (self.level >= level::EXTERNAL_ORIGINS || !matches!(report.fact, Fact::Listed(_)));

        // A report about an order that is not in memory is news, if the log can hold it.
        can_be_logged && self.find_reported(report).is_none_or(|order| order.is_news(report, self.level))
    }
}
