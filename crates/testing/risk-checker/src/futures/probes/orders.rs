//! Probes of the pre-trade check on futures: compares the reasons against an order with the model's verdict, control by control.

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
    /// Judges the answer to a bot's request, and has the model follow it.
    pub(in crate::futures) fn follow_request(&mut self, request: Request, reasons: &[Reason]) {
        let request = self.model.as_sent(request);
        self.judge(&request, &self.model.verdict(&request), reasons);
        if reasons.is_empty() {
            self.model.place(request);
        }
    }

    pub(in crate::futures) fn follow_amendment(&mut self, amendment: Amendment, reasons: &[Reason]) {
        let order = &self.model.orders[&amendment.order];
        let request = order.request;
        let detail = || format!("the amendment of order o{} is answered with {reasons:?}", request.label);

        // Whether any other order in transition can be amended is a matter of its status, not of a risk rule.
        if order.amendment.is_some() || order.is_closed() || request.is_stop() || request.price.is_none() {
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

    /// Asks whether a reducing order passes, whatever the log's position and the other orders are: a market order for more than
    /// the position, a limit order below the minimum notional, or a stop that closes the position.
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
        let turn = self.model.now_ms;
        let any_side = if turn % 2 == 0 { Side::Buy } else { Side::Sell };
        let side = position.closing_side().map_or(any_side, Side::opposite);

        let edge = self.model.room_for_entry(position, side).map_or(ONE, |room| room + turn / 2 % 2 * LOT);
        self.probe_order(Request::market(self.model.free_label(), position, side, edge.max(LOT)));
    }

    /// Asks the gate about each order of a bot that the leader has yet to send.
    pub(super) fn probe_gate(&mut self) {
        let (model, log) = (&self.model, &self.cluster.log);

        for order in
            model.open_orders().filter(|order| order.is_unsent() && order.request.origin == Origin::Bot)
        {
            let label = order.request.label;
            let token = log.order(label).and_then(|row| row.intent()).map(|intent| intent.token.as_u64());
            let has_lease =
                model.leases.grant(order.request.position.lease()).map(|grant| grant.token) == token;

            let verdict = model.verdict_at_gate(&order.request);
            let must_pass = has_lease && verdict.refusing.is_empty();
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

    fn probe_order(&mut self, request: Request) {
        let reasons = self.cluster.check(&request, &self.model);
        self.tally.probe = vec![Event::Submit(request)];
        let request = self.model.as_sent(request);
        self.judge(&request, &self.model.verdict(&request), &reasons);
        self.tally.probe.clear();
    }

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
