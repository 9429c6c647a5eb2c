//! Probes of cancels: people can cancel and move what a desk file has stranded, and the cluster cancels all
//! orders of a kill switch or a lost lease but the protective stops that it was told to keep.
//!
//! An order or a position is *stranded* if the desk file no longer permits its account, symbol or strategy.
//! An order is *abandoned* if its strategy has lost its lease for too long. `tally.check` records a violation
//! of a kind unless its condition holds.

use domain::desk::kill_switch;
use domain::orders::Reason;
use domain::orders::reason::Mode;
use domain::trading::command::TradingAnswer;

use crate::model::orders::Order;
use crate::names::NAMES;
use crate::run::Run;
use crate::step::{Canceler, Event};
use crate::terms::{Account, Label, Scope};
use crate::violation::Kind;

impl Run {
    /// Judges the answer to a cancel, and records the cancel in the model if it passed. `reasons` are those
    /// of its refusal.
    pub(crate) fn follow_cancel(&mut self, label: Label, by: Canceler, reasons: &[Reason]) {
        let model = &self.model;
        let order = &model.orders[label];
        let has_lease =
            order.place.strategy.is_some_and(|strategy| model.leases.grant(strategy.lease()).is_some());
        let is_entitled = match by {
            Canceler::Bot => {
                has_lease && !model.switches.has_mode(order.place, Mode::Halted) && !model.must_keep(order)
            }
            Canceler::Operator => true,
            Canceler::Cluster => model.switches.cancels(order) || model.is_abandoned(order),
        };

        let detail = || format!("the cancel of order o{label} is answered with {reasons:?}");

        // A rightful cancel of an open order must pass, and any other cancel of the cluster must be refused.
        if is_entitled && !order.is_closed {
            let kind =
                if model.desk.permits(order.place) { Kind::CancelRefused } else { Kind::StrandedOrderStays };
            self.tally.check(kind, reasons.is_empty(), detail);
        } else if by == Canceler::Cluster {
            self.tally.check(Kind::CanceledWithoutCause, !reasons.is_empty(), detail);
        }

        if reasons.is_empty() {
            self.model.cancel(label, by);
        }
    }

    /// Checks that the commands which `position_stranded` names work under the old name.
    pub(crate) fn judge_trading_action(&mut self, event: &Event, answer: &TradingAnswer) {
        let model = &self.model;
        let is_stranded = |order: &Order| is_sent_by_cluster(order) && !model.desk.permits(order.place);
        let kind = match *event {
            Event::MassCancel { scope, .. }
                if model.orders.open().any(|order| is_stranded(order) && scope.covers(order.place)) =>
            {
                Kind::StrandedOrderStays
            }
            Event::Adjust { place, is_from_hand: false, .. }
                if !model.desk.permits(place) && model.books.position(place) != 0 =>
            {
                Kind::StrandedPositionStays
            }
            _ => return,
        };
        self.tally.check(kind, matches!(answer, TradingAnswer::Switched(_)), || {
            format!("the command is answered with {answer:?}")
        });
    }

    /// Records a mass cancel in the model. For a new one, checks the number of protective stops that it
    /// reports as canceled.
    pub(crate) fn follow_mass_cancel(&mut self, scope: Scope, keep_stops: bool) {
        let is_new = self.model.switches.mass_cancel.is_none();
        let stops = self.model.mass_cancel(scope, keep_stops);

        if is_new && stops > 0 {
            let found =
                self.cluster.state.trading().controls().mass_cancels()[&NAMES.subject(scope)].canceled_stops;
            let expected = if keep_stops { 0 } else { stops as u64 };
            self.tally.check(Kind::StopsMiscounted, found == expected, || {
                format!("{found} protective stops are counted, not {expected}")
            });
        }
    }

    /// Asks for each open order of the gateway account whether the leader would cancel it now.
    pub(super) fn probe_cancels(&mut self) {
        let model = &self.model;
        let state = &self.cluster.state;

        for order in model.orders.open().filter(|order| is_sent_by_cluster(order)) {
            let row = self.cluster.order(order.label).expect("an open order is in memory");
            let is_canceled =
                state.desk().is_in_mass_cancel(row) || kill_switch::is_abandoned(state.desk(), row);
            let must_be_canceled = model.switches.cancels(order) || model.is_abandoned(order);
            let detail = || format!("the leader cancels order o{}: {is_canceled}", order.label);

            // The cancel of a bot can wait for the successor of its stop.
            let may_wait = order.has_firm_cancel
                && model.orders[order.stop_leg()].is_stop
                && model.protects(order.place);
            self.tally.check(
                self.kind_for_cancel(order, must_be_canceled),
                is_canceled == must_be_canceled || may_wait,
                detail,
            );

            // The leader repeats a firm cancel until the order is closed.
            if order.other_leg.is_some() && order.has_firm_cancel {
                let detail = || format!("order o{} has no cancel, although its list has", order.label);
                self.tally.check(Kind::CancelSparesOtherLeg, state.desk().has_firm_cancel(row), detail);
            }

            // A conditional replacement that was never placed must leave the old order alone.
            if order.has_failed_replacement && !order.has_firm_cancel {
                let detail = || {
                    format!("order o{} has a cancel, although its replacement was never placed", order.label)
                };
                self.tally.check(
                    Kind::FailedReplacementCancelsOrder,
                    !state.desk().has_firm_cancel(row),
                    detail,
                );
            }
        }
    }

    /// Returns the name of the violation if the leader disagrees with the model about the cancel of an order.
    fn kind_for_cancel(&self, order: &Order, must_be_canceled: bool) -> Kind {
        let model = &self.model;
        let strategy = order.place.strategy.expect("the cluster cancels only orders of strategies");
        let is_lost = model.leases.is_lost(&model.desk, strategy, model.now_ms);
        let is_in_scope =
            model.switches.mass_cancel.as_ref().is_some_and(|running| running.scope.covers(order.place));

        match must_be_canceled {
            true if is_lost && model.leases.has_crashed(strategy) => Kind::CrashKeepsOrders,
            true if order.is_stop => Kind::SurplusStopKept,
            true => Kind::OrderEscapesCancel,
            false if (is_lost || is_in_scope) && order.other_leg.is_some() => Kind::KeptListIsCanceled,
            false if is_lost || is_in_scope => Kind::ProtectiveStopCanceled,
            false => Kind::CanceledWithoutCause,
        }
    }
}

/// Returns whether the cluster sends the requests about an order.
fn is_sent_by_cluster(order: &Order) -> bool {
    order.place.account == Account::Main && order.place.strategy.is_some()
}
