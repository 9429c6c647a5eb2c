//! Probes of the pre-trade check: compares the reasons against an order with the model's verdict, control by
//! control.
//!
//! The *verdict* lists the controls that must refuse an order, and those that are *waived* because it is an
//! exit: an order that only reduces its position. `reasons` are the state machine's, and empty if the order
//! passed. The *gate* is the leader's last check before it sends. `tally.check` records a violation of a kind
//! unless its condition holds. Probes vary their orders by the time of the step, so that a replay makes the
//! same ones.

use domain::Answer;
use domain::desk::status::{self, Advice};
use domain::orders::Reason;
use domain::orders::reason::{Field, Limit, Mode};
use domain::trading::BlockCause;

use crate::model::orders::{Order, worst_case};
use crate::model::verdict::{Control, Controls, Verdict};
use crate::names::decimal;
use crate::run::{Run, reasons};
use crate::step::{Event, Pricing, Request};
use crate::terms::{Account, LOT, ONE, Place, Price, Shown, Side};
use crate::violation::Kind;

/// Stop price of the orders that only probe.
const STOP_PRICE: Price = 90;

impl Run {
    /// Judges the answer to a bot's request, and has the model follow it.
    pub(crate) fn follow_request(&mut self, request: &Request, reasons: &[Reason]) {
        // Whether an order in transition can be replaced is a matter of its status, not of a risk rule.
        let is_in_transition = request.replaces.is_some_and(|old| !self.model.orders[old].is_resting());
        if is_in_transition && reasons.contains(&Reason::NotInState) {
            return;
        }

        // A replacement cancels, so it can be refused like a cancel.
        let is_kept = request.replaces.is_some_and(|old| self.model.must_keep(&self.model.orders[old]));
        let request = &self.as_cut(request, reasons);
        let verdict = self.model.verdict(request).settled_by(controls_of(reasons));
        if !is_kept || reasons.is_empty() || !self.model.protects(request.place) {
            self.judge(request, &verdict, reasons);
        }

        if !reasons.is_empty() {
            self.judge_advice(request, &verdict, reasons);
            return self.model.note_refusal(request.place, &verdict);
        }

        // A replacement that passes as an ordinary one must not be made conditional.
        let is_conditional = self.cluster.order(request.label).is_some_and(|order| order.is_conditional());
        if request.replaces.is_some() && !verdict.is_conditional && !is_kept {
            let detail = || format!("order o{} passes beside the one that it replaces", request.label);
            self.tally.check(Kind::ReplacementNeedlesslyConditional, !is_conditional, detail);
        }
        self.judge_quantity(request);
        self.model.place(request, is_conditional);
        self.judge_own_coins(request);
    }

    /// Returns a request with the quantity that the cluster has checked.
    fn as_cut(&self, request: &Request, reasons: &[Reason]) -> Request {
        let is_too_large = controls_of(reasons).contains(Control::LongOnly);
        self.model.cut(request).filter(|cut| cut.is_due || !is_too_large).map_or(*request, |cut| cut.request)
    }

    /// Checks that a sale was authorised for what its bot has asked, or for what the fees have left of that.
    fn judge_quantity(&mut self, request: &Request) {
        if request.side == Side::Sell {
            let found = self
                .cluster
                .order(request.label)
                .and_then(|order| order.intent())
                .map(|intent| intent.quantity);
            let detail = || format!("order o{} has the quantity {found:?}", request.label);
            self.tally.check(Kind::SaleMiscut, found == Some(decimal(request.quantity)), detail);
        }
    }

    /// Checks that an authorised sale needs no coins of the holdings, unless the desk file allows that. This
    /// asks no verdict, so it also shows what the defaults of the last feature level have let pass.
    fn judge_own_coins(&mut self, request: &Request) {
        let Request { place, side, label, .. } = *request;
        if side != Side::Sell || self.model.file.long_only(place) == Some(false) {
            return;
        }

        // The exchange fills only one order of a chain, and the earlier ones were judged at their time.
        let chain = self.model.orders[label].chain;
        let sales = self.model.orders.live().filter(|order| order.place == place && order.side == side);
        let offered =
            worst_case(sales.filter(|order| order.chain != chain), Order::remaining) + request.quantity;

        let coins = self.model.room_for_sales(place);
        let detail = || format!("with order o{label}, {} are for sale of {}", Shown(offered), Shown(coins));
        self.tally.check(Kind::HoldingsOffered, offered <= coins, detail);
    }

    /// Asks whether the rest of a position can be closed now, by a market order or by a stop.
    pub(super) fn probe_exit(&mut self, place: Place) {
        let side = Side::closing(self.model.books.held(place));
        // The position of the trades by hand has no bot that could close it.
        let mut room = if place.strategy.is_some() { self.model.room_for_exit(place, side) } else { 0 };
        // The check alone cuts no sale.
        if side == Side::Sell && self.model.sells_only_own_coins(place) {
            let unsold = self.model.room_for_sales(place) - self.model.orders.committed(place, side, None);
            room = room.min(unsold / LOT * LOT);
        }
        if room > 0 {
            let pricing = if self.model.now_ms % 4 < 2 { Pricing::Market } else { Pricing::Stop(STOP_PRICE) };
            self.probe_order(Request { pricing, reduce_only: true, ..self.request(place, side, room) });
        }
    }

    /// Tries the orders of a runaway bot: one lot beyond the room for exits, and at the edge of
    /// `position_max`.
    pub(super) fn probe_runaway(&mut self, place: Place) {
        if place.strategy.is_none() {
            return;
        }
        let closing = Side::closing(self.model.books.held(place));
        let beyond = self.model.room_for_exit(place, closing) + LOT;
        self.probe_order(Request { reduce_only: true, ..self.request(place, closing, beyond) });

        // The lowest bit of the time chooses the side, and the next one whether the entry exceeds the limit
        // by a lot.
        let now_ms = self.model.now_ms;
        let side = if now_ms % 2 == 0 { Side::Buy } else { Side::Sell };
        let excess = now_ms / 2 % 2 * LOT;
        let edge = self.model.room_for_entry(place, side).map_or(ONE, |room| room / LOT * LOT + excess);
        self.probe_order(self.request(place, side, edge.max(LOT)));
    }

    /// Asks the gate about each order that the leader has yet to send. It must withhold the order exactly if
    /// its lease is lost or a switch stops it.
    pub(super) fn probe_gate(&mut self) {
        let is_unsent = |order: &&Order| order.place.account == Account::Main && !order.is_shown;
        for order in
            self.model.orders.open().filter(is_unsent).filter(|order| self.model.desk.permits(order.place))
        {
            let Some(intent) = self.cluster.order(order.label).and_then(|row| row.intent()) else { continue };
            let grant = order.place.strategy.and_then(|strategy| self.model.leases.grant(strategy.lease()));
            let has_lease = grant.is_some_and(|grant| grant.token == intent.token.as_u64());

            let reasons = self.cluster.gate(order.label);
            let verdict =
                self.model.verdict_at_gate(order, intent.reduce_only).settled_by(controls_of(&reasons));
            let detail = || format!("the gate answers {reasons:?} for order o{}", order.label);
            if !has_lease || !verdict.refusing.is_empty() {
                self.tally.check(Kind::GateSendsStoppedOrder, !reasons.is_empty(), detail);
            } else {
                let kind = if verdict.waived.is_empty() {
                    Kind::RefusedWithoutCause
                } else {
                    Kind::GateWithholdsExit
                };
                self.tally.check(kind, reasons.is_empty(), detail);
            }
        }
    }

    /// Replaces each protective stop of the gateway account by the greatest stop or sale that is an exit, on
    /// a copy of the state.
    pub(super) fn probe_moves(&mut self) {
        let is_movable =
            |order: &&Order| order.is_stop && order.place.account == Account::Main && order.is_resting();
        let stops = self.model.orders.open().filter(is_movable);
        let stops: Vec<Order> = stops
            .filter(|stop| self.model.protective_stops(stop.place).contains(&stop.label))
            .copied()
            .collect();

        for stop in stops {
            let pricing =
                if self.model.now_ms % 2 == 0 { Pricing::Market } else { Pricing::Stop(STOP_PRICE) };

            // A stop and its conditional replacements count once, with the greatest of them. The new order
            // can have that quantity, and the free room too.
            let in_chain = self.model.orders.live().filter(|order| order.chain == stop.chain);
            let greatest = in_chain.map(Order::remaining).max().unwrap_or(LOT);
            let quantity = greatest + self.model.room_for_exit(stop.place, stop.side);
            let order = self.request(stop.place, stop.side, quantity);
            let request = Request { pricing, reduce_only: true, replaces: Some(stop.label), ..order };

            let event = Event::Submit(request);
            let Answer::Order(answer) = self.cluster.clone().perform(&event, &self.model) else {
                panic!("{event:?} got no answer about an order");
            };
            self.tally.probe = vec![event];
            let reasons = reasons(&answer);
            let request = self.as_cut(&request, reasons);
            if reasons.is_empty() || !self.model.protects(stop.place) || !self.model.must_keep(&stop) {
                self.judge(&request, &self.model.verdict(&request).settled_by(controls_of(reasons)), reasons);
            }
            self.tally.probe.clear();
        }
    }

    /// Returns a market order for a probe, with a label that no order has.
    fn request(&self, place: Place, side: Side, quantity: i64) -> Request {
        Request::market(self.model.orders.free_label(), place, side, quantity)
    }

    /// Asks the pre-trade check about an order without placing it, and judges the answer.
    fn probe_order(&mut self, request: Request) {
        // The check alone does not look at the key store; only a real command does.
        let mut verdict = self.model.verdict(&request);
        verdict.refusing.remove(Control::KeyStore);
        verdict.waived.remove(Control::KeyStore);

        let reasons = self.cluster.check(&request, &self.model);
        self.tally.probe = vec![Event::Submit(request)];
        self.judge(&request, &verdict, &reasons);
        self.tally.probe.clear();
    }

    /// Compares the state machine's reasons against an order with the model's verdict, and records each
    /// difference.
    fn judge(&mut self, request: &Request, verdict: &Verdict, reasons: &[Reason]) {
        let detail = || {
            let class = if verdict.is_exit { "an exit" } else { "an entry" };
            let given: Vec<String> = reasons.iter().map(ToString::to_string).collect();
            format!(
                "order o{} is {class}; it must be refused by {:?}, and is by {given:?}",
                request.label,
                verdict.refusing.list()
            )
        };

        // Limits mean nothing under a name that the desk does not permit.
        if verdict.refusing.contains(Control::Names) {
            return self.tally.check(Kind::NameIgnored, !reasons.is_empty(), detail);
        }

        // For a conditional replacement only the outcome is compared, not the single controls.
        if verdict.is_conditional {
            let must_pass = verdict.refusing.is_empty();
            let kind = match (must_pass, verdict.is_exit) {
                (true, true) => Kind::StopCannotMove,
                (true, false) => Kind::ReplacementCountsTwice,
                (false, _) => Kind::ReplacementExceedsLimit,
            };
            return self.tally.check(kind, reasons.is_empty() == must_pass, detail);
        }

        // Each control that must refuse has to be among the reasons, and no waived one. A reason that is left
        // over has no cause.
        let mut given = controls_of(reasons);
        for control in Control::ALL {
            if verdict.refusing.contains(control) {
                self.tally.check(self.kind_if_ignored(control, request), given.contains(control), detail);
            } else if let Some(kind) = kind_if_not_waived(control, verdict) {
                self.tally.check(kind, !given.contains(control), detail);
            } else {
                continue;
            }
            given.remove(control);
        }
        self.tally.check(Kind::RefusedWithoutCause, given.is_empty(), detail);
    }

    /// Returns the name of the violation if a control that must refuse the request does not.
    fn kind_if_ignored(&self, control: Control, request: &Request) -> Kind {
        match control {
            Control::Lease => Kind::LeaseIgnored,
            Control::Names => Kind::NameIgnored,
            Control::Switch => Kind::SwitchIgnored,
            Control::Collar => Kind::CollarIgnored,
            Control::NoPrice => Kind::MissingPriceIgnored,
            Control::Size => Kind::SizeLimitExceeded,
            Control::NotionalMin => Kind::MinimumNotionalIgnored,
            Control::Position => Kind::PositionLimitExceeded,
            Control::DailyLoss => Kind::LossLimitIgnored,
            Control::LongOnly => Kind::LongOnlyIgnored,
            Control::KeyStore => Kind::ReserveUnbounded,
            Control::ReduceOnly if self.model.unauthorized(request.place, request.side) > 0 => {
                Kind::OverfillMakesRoom
            }
            Control::ReduceOnly if self.model.unassigned(request.place, request.side) > 0 => {
                Kind::UnassignedTradeIgnored
            }
            Control::ReduceOnly => Kind::ExitReversesPosition,
        }
    }

    /// Checks that a refusal has the advice that `docs/desk.md` promises: set `limit_exits`, assign a trade
    /// by hand, or cancel first.
    fn judge_advice(&mut self, request: &Request, verdict: &Verdict, reasons: &[Reason]) {
        if verdict.refusing.contains(Control::Names) {
            return;
        }
        let replaced = request.replaces.and_then(|old| self.cluster.order(old)).map(|old| old.id);
        let advice = status::advice(
            self.cluster.state.desk(),
            &self.cluster.intent(request, &self.model),
            replaced,
            reasons,
        );
        let detail = || format!("the advice for order o{} is {advice:?}", request.label);

        if verdict.is_exit && verdict.refusing.contains(Control::Size) {
            let is_named = advice.iter().any(|advice| matches!(advice, Advice::LimitExits(_)));
            self.tally.check(Kind::AdviceLacksLimitExits, is_named, detail);
        }

        // The other advice is for an order against the position that was refused because it does not count as
        // an exit.
        let is_refused_as_entry =
            verdict.refusing.contains(Control::ReduceOnly) || verdict.refusing.contains(Control::DailyLoss);
        let position = self.model.books.held(request.place);
        if !is_refused_as_entry || position == 0 || request.side != Side::closing(position) {
            return;
        }
        if self.model.unassigned(request.place, request.side) > 0 {
            let is_named = advice.iter().any(|advice| matches!(advice, Advice::Unassigned { .. }));
            self.tally.check(Kind::AdviceLacksUnassigned, is_named, detail);
        }

        // No cancel helps a sale beyond the own coins.
        let lacks_coins = request.side == Side::Sell
            && self.model.sells_only_own_coins(request.place)
            && request.quantity > self.model.own_coins(request.place);
        if !verdict.is_conditional
            && !lacks_coins
            && request.replaces.is_some_and(|old| self.model.orders[old].side == request.side)
        {
            self.tally.check(Kind::AdviceLacksCancelFirst, advice.contains(&Advice::CancelFirst), detail);
        }
    }
}

/// Returns the violation that a refusal would be, if a rule exempts the order from the control.
fn kind_if_not_waived(control: Control, verdict: &Verdict) -> Option<Kind> {
    match control {
        Control::Position if verdict.needs_holdings => Some(Kind::CoveredSaleUsesLimit),
        _ if !verdict.waived.contains(control) => None,
        Control::NoPrice => Some(Kind::MissingPriceTrapsExit),
        Control::Size => Some(Kind::SizeLimitTrapsExit),
        Control::Position => Some(Kind::PositionLimitTrapsExit),
        Control::DailyLoss => Some(Kind::LossLimitTrapsExit),
        Control::ReduceOnly => Some(Kind::ReduceOnlyTrapsExit),
        Control::KeyStore if verdict.is_exit => Some(Kind::FullStoreTrapsExit),
        Control::KeyStore => Some(Kind::FullStoreLocksOut),
        Control::Lease
        | Control::Names
        | Control::Switch
        | Control::Collar
        | Control::NotionalMin
        | Control::LongOnly => None,
    }
}

fn controls_of(reasons: &[Reason]) -> Controls {
    let mut controls = Controls::default();
    reasons.iter().for_each(|reason| controls.insert(control_of(reason)));
    controls
}

/// Returns the control of the model to which a reason of the state machine belongs.
pub(crate) fn control_of(reason: &Reason) -> Control {
    match reason {
        Reason::LeaseFree | Reason::Fenced { .. } => Control::Lease,
        Reason::Mode(_, Mode::ReduceOnly) | Reason::Invalid(Field::ReduceOnly, _) => Control::ReduceOnly,
        Reason::Closed(block)
            if block.cause == BlockCause::UnresolvedOrder || block.cause.is_restriction() =>
        {
            Control::ReduceOnly
        }
        Reason::Invalid(Field::Notional, _) => Control::NotionalMin,
        Reason::Killed(_)
        | Reason::Mode(..)
        | Reason::BreakerOpen
        | Reason::Unreconciled
        | Reason::Closed(_) => Control::Switch,
        Reason::Collar { .. } | Reason::Limit { limit: Limit::PriceCollar, .. } => Control::Collar,
        Reason::NoReferencePrice => Control::NoPrice,
        Reason::Limit { limit: Limit::Position, .. } => Control::Position,
        Reason::Limit { limit: Limit::DailyLoss, .. } => Control::DailyLoss,
        Reason::Limit { .. } => Control::Size,
        Reason::LongOnly { .. } => Control::LongOnly,
        Reason::Full => Control::KeyStore,
        // Any other reason finds fault with the request itself, and only its names are ever wrong.
        _ => Control::Names,
    }
}
