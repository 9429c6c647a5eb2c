//! Probes of stopping on futures: the cluster cancels all orders of a kill switch or a lost lease but the
//! reducing stops, and a flatten passes every switch with orders that cannot reverse a position.
//!
//! A *flatten* is a mass cancel that also closes the positions. `reasons` are those of the state machine's
//! refusal, and empty if the command passed. `tally.check` records a violation of a kind unless its condition
//! holds.

use domain::desk::kill_switch;
use domain::orders::reason::Mode;
use domain::orders::{OrderType, Reason};

use crate::futures::run::Run;
use crate::futures::step::{Origin, Request};
use crate::names::side;
use crate::step::Canceler;
use crate::terms::{Label, Scope};
use crate::violation::Kind;

impl Run {
    /// Judges the answer to a cancel, and has the model follow it.
    pub(in crate::futures) fn follow_cancel(&mut self, label: Label, by: Canceler, reasons: &[Reason]) {
        let model = &self.model;
        let order = &model.orders[&label];
        let position = order.request.position;
        let is_entitled = match by {
            Canceler::Bot => {
                model.leases.grant(position.lease()).is_some()
                    && !model.has_mode(position, Mode::Halted)
                    && !model.must_keep(order)
            }
            Canceler::Operator => true,
            Canceler::Cluster => model.is_in_mass_cancel(order) || model.is_abandoned(order),
        };

        let detail = || format!("the cancel of order o{label} is answered with {reasons:?}");

        // A rightful cancel of an open order must pass, and any other cancel of the cluster must be refused.
        if is_entitled && !order.is_closed() {
            self.tally.check(Kind::CancelRefused, reasons.is_empty(), detail);
        } else if by == Canceler::Cluster {
            self.tally.check(Kind::CanceledWithoutCause, !reasons.is_empty(), detail);
        }

        if reasons.is_empty() {
            self.model.cancel(label);
        }
    }

    /// Judges the answer to an order of a flatten, and has the model follow it.
    pub(in crate::futures) fn follow_close(
        &mut self,
        scope: Scope,
        request: Request,
        round: u32,
        reasons: &[Reason],
    ) {
        let detail = || format!("order o{} of the flatten is answered with {reasons:?}", request.label);
        // The model allows a retry, and does not demand it.
        let is_retry = reasons.is_empty() && self.model.may_retry(scope, &request);
        let is_due =
            (is_retry || self.model.may_close(scope, request.position, round)) && self.model.is_reconciled;
        // The order must pass only if it is due and reducing. `kind` is the violation if the answer is
        // another.
        let (kind, must_pass) = match is_due {
            false => (Kind::ClosedWithoutCause, false),
            true if !request.is_reducing() => (Kind::FlattenReversesPosition, false),
            true => (Kind::FlattenRefused, true),
        };
        self.tally.check(kind, reasons.is_empty() == must_pass, detail);
        if !reasons.is_empty() {
            return;
        }
        self.model.close(request, round);

        // Only the exchange knows the position when the order arrives, so the order itself must have the flag
        // or the closing side.
        let log = &self.cluster.log;
        let intent = log.order(request.label).and_then(|row| row.intent()).expect("it was authorised");
        let found = (intent.order_type, intent.side, intent.options.position_side, intent.reduce_only);
        let expected = (OrderType::Market, side(request.side), request.position.side, request.reduce_only);
        self.tally.check(Kind::FlattenReversesPosition, found == expected, || {
            format!("order o{} of the flatten is {found:?}, not {expected:?}", request.label)
        });

        let withheld = log.gate(request.label);
        self.tally.check(Kind::FlattenRefused, withheld.is_empty(), || {
            format!("the gate answers {withheld:?} for order o{} of the flatten", request.label)
        });
    }

    /// Lets the model give up the stops that the log now cancels, if a flatten had left their position open
    /// and trades have closed it since. The model allows that, and does not demand it.
    pub(in crate::futures) fn follow_closed_rests(&mut self) {
        let log = &self.cluster.log;
        let is_canceled = |request: &Request| {
            log.order(request.label).is_some_and(|row| log.state.desk().is_in_mass_cancel(row))
        };

        let stops = self.model.open_orders().map(|order| order.request).filter(|request| request.is_stop());
        for stop in Vec::from_iter(stops.filter(is_canceled)) {
            self.model.give_up_if_closed(stop);
        }
    }

    /// Asks for each open order whether the leader would cancel it now.
    pub(super) fn probe_cancels(&mut self) {
        let model = &self.model;
        let log = &self.cluster.log;

        for order in model.open_orders() {
            let request = &order.request;
            let row = log.order(request.label).expect("an open order is in memory");
            let is_canceled =
                log.state.desk().is_in_mass_cancel(row) || kill_switch::is_abandoned(log.state.desk(), row);
            let must_be_canceled = model.is_in_mass_cancel(order) || model.is_abandoned(order);

            let kind = match request.origin {
                _ if must_be_canceled => Kind::OrderEscapesCancel,
                Origin::Bot if request.is_stop() && request.is_reducing() => Kind::ReducingStopCanceled,
                Origin::Flatten => Kind::FlattenOrderCanceled,
                Origin::Bot | Origin::External => Kind::CanceledWithoutCause,
            };
            self.tally.check(kind, is_canceled == must_be_canceled, || {
                format!("the leader cancels order o{}: {is_canceled}", request.label)
            });
        }
    }
}
