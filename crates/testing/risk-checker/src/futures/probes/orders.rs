//! Probes of the pre-trade check on futures: compares the reasons against an order with the model's verdict,
//! control by control.
//!
//! The *verdict* lists the controls that must refuse an order, and those that are *waived* because it can
//! only reduce its position. `reasons` are the state machine's, and empty if the order passed. The *gate* is
//! the leader's last check before it sends. `tally.check` records a violation of a kind unless its condition
//! holds. Probes vary their orders by the time of the step, so that a replay makes the same ones.

use domain::orders::Reason;

use crate::futures::run::Run;
use crate::futures::step::{Amendment, Event, Origin, Position, Request};
use crate::model::verdict::{Control, Controls, Verdict};
use crate::probes::control_of;
use crate::terms::{LOT, ONE, Price, Side};
use crate::violation::Kind;

/// Price and stop price of the orders that only probe.
const PROBE_PRICE: Price = 90;

impl Run {
    /// Judges the answer to a bot's request, and has the model follow it. The cluster may have added
    /// `reduce_only`, so the request is judged as it is sent.
    pub(in crate::futures) fn follow_request(&mut self, request: Request, reasons: &[Reason]) {
        let request = self.model.as_sent(request);
        self.judge(&request, &self.model.verdict(&request), reasons);
        if reasons.is_empty() {
            self.model.place(request);
        }
    }

    /// Judges the answer to an amendment, and records it in the model if it passed.
    pub(in crate::futures) fn follow_amendment(&mut self, amendment: Amendment, reasons: &[Reason]) {
        let order = &self.model.orders[&amendment.order];
        let request = order.request;
        let detail = || format!("the amendment of order o{} is answered with {reasons:?}", request.label);

        // Only an open limit order can be amended, and once at a time. For an order in transition, such as
        // one that is being canceled, the answer is a matter of its status and is not judged.
        let is_limit_order = !request.is_stop() && request.price.is_some();
        if order.amendment.is_some() || order.is_closed() || !is_limit_order {
            self.tally.check(Kind::WrongOrderAmended, !reasons.is_empty(), detail);
        } else if order.is_resting() && amendment.quantity > order.booked {
            let verdict = self.model.verdict_on_amendment(&amendment);
            let must_pass = verdict.refusing.is_empty();
            let kind = if must_pass { Kind::AmendmentRefused } else { Kind::AmendmentExceedsLimit };
            self.tally.check(kind, reasons.is_empty() == must_pass, || {
                format!("{}; it must be refused by {:?}", detail(), verdict.refusing.list())
            });
        }

        if reasons.is_empty() {
            self.model.amend(amendment);
        }
    }

    /// Asks whether a reducing order passes, whatever the log's position and the other orders are: a market
    /// order for more than the position, a limit order below the minimum notional, or a stop that closes the
    /// position.
    pub(super) fn probe_exit(&mut self, position: Position) {
        let held = self.model.books.quantity(position);
        let whole = Request::reducing(self.model.free_label(), position, held, held.abs() + 10 * ONE);

        self.probe_order(match self.model.now_ms % 3 {
            0 => whole,
            1 => Request { quantity: LOT, price: Some(PROBE_PRICE), ..whole },
            _ => Request {
                quantity: 0,
                stop_price: Some(PROBE_PRICE),
                reduce_only: false,
                close_position: true,
                ..whole
            },
        });
    }

    /// Tries an entry at the edge of `position_max`, or one lot beyond it.
    pub(super) fn probe_runaway(&mut self, position: Position) {
        // The lowest bit of the time chooses the side in one-way mode, and the next one whether the entry
        // exceeds the limit.
        let now_ms = self.model.now_ms;
        let any_side = if now_ms % 2 == 0 { Side::Buy } else { Side::Sell };
        let side = position.closing_side().map_or(any_side, Side::opposite);

        let excess = now_ms / 2 % 2 * LOT;
        let edge = self.model.room_for_entry(position, side).map_or(ONE, |room| room + excess);
        self.probe_order(Request::market(self.model.free_label(), position, side, edge.max(LOT)));
    }

    /// Asks the gate about each order of a bot that the leader has yet to send. It must withhold the order
    /// exactly if its lease is lost or a switch stops it.
    pub(super) fn probe_gate(&mut self) {
        let model = &self.model;
        let log = &self.cluster.log;

        for order in
            model.open_orders().filter(|order| order.is_unsent() && order.request.origin == Origin::Bot)
        {
            let label = order.request.label;
            let token = log.order(label).and_then(|row| row.intent()).map(|intent| intent.token.as_u64());
            let has_lease =
                model.leases.grant(order.request.position.lease()).map(|grant| grant.token) == token;

            let verdict = model.verdict_at_gate(&order.request);
            let must_pass = has_lease && verdict.refusing.is_empty();
            // Names the violation in case the gate disagrees. Only a reducing order has waived controls.
            let kind = match (must_pass, verdict.waived.is_empty()) {
                (false, _) => Kind::GateSendsStoppedOrder,
                (true, true) => Kind::RefusedWithoutCause,
                (true, false) => Kind::GateWithholdsExit,
            };
            let reasons = log.gate(label);
            self.tally.check(kind, reasons.is_empty() == must_pass, || {
                format!("the gate answers {reasons:?} for order o{label}")
            });
        }
    }

    /// Asks the pre-trade check about an order without placing it, and judges the answer.
    fn probe_order(&mut self, request: Request) {
        let reasons = self.cluster.check(&request, &self.model);
        self.tally.probe = vec![Event::Submit(request)];
        let request = self.model.as_sent(request);
        self.judge(&request, &self.model.verdict(&request), &reasons);
        self.tally.probe.clear();
    }

    /// Compares the state machine's reasons against an order with the model's verdict, and records each
    /// difference.
    fn judge(&mut self, request: &Request, verdict: &Verdict, reasons: &[Reason]) {
        let detail = || {
            let class = if request.is_reducing() { "reducing" } else { "an entry" };
            let given: Vec<String> = reasons.iter().map(ToString::to_string).collect();
            let expected = verdict.refusing.list();
            format!(
                "order o{} is {class}; it must be refused by {expected:?}, and is by {given:?}",
                request.label
            )
        };

        // Limits mean nothing for a position that the account cannot have.
        if verdict.refusing.contains(Control::Names) {
            return self.tally.check(Kind::PositionModeIgnored, !reasons.is_empty(), detail);
        }

        // Each control that must refuse has to be among the reasons, and no waived one. A reason that is left
        // over has no cause.
        let mut given = Controls::default();
        reasons.iter().for_each(|reason| given.insert(control_of(reason)));
        for control in Control::ALL {
            let must_refuse = verdict.refusing.contains(control);
            let kind = match control {
                _ if must_refuse => self.kind_if_ignored(control, request),
                _ if verdict.waived.contains(control) => Kind::ReducingOrderTrapped,
                _ => continue,
            };
            self.tally.check(kind, given.contains(control) == must_refuse, detail);
            given.remove(control);
        }
        self.tally.check(Kind::RefusedWithoutCause, given.is_empty(), detail);
    }

    /// Returns the name of the violation if a control that must refuse the request does not.
    fn kind_if_ignored(&self, control: Control, request: &Request) -> Kind {
        let position = request.position;
        let is_other_side = |other: Position| other.symbol == position.symbol && other != position;
        let is_hedged = || {
            self.model.positions().any(|other| is_other_side(other) && self.model.books.quantity(other) != 0)
        };

        match control {
            Control::Lease => Kind::LeaseIgnored,
            Control::Size => Kind::SizeLimitExceeded,
            Control::NotionalMin => Kind::MinimumNotionalIgnored,
            Control::Position if is_hedged() => Kind::HedgeSidesNetted,
            Control::Position => Kind::PositionLimitExceeded,
            Control::DailyLoss => Kind::LossLimitIgnored,
            Control::ReduceOnly => Kind::RestrictionIgnored,
            _ => Kind::SwitchIgnored,
        }
    }
}
