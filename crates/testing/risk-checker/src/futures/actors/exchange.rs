//! Futures exchange and its market: keeps the true positions, enforces that reducing orders reduce, triggers
//! stops, pays funding and liquidates.
//!
//! The exchange itself makes no mistakes. Its reports and its rows of income come late, twice and out of
//! order.
//!
//! To *announce* a fact is to queue its report for the log. A stop and the order that it triggers have
//! different ids at the exchange. An *external* order is one that the cluster has not sent. The percentages
//! are weights of random choices.

use std::collections::{BTreeMap, VecDeque};

use domain::orders::external::ForcedCause;
use domain::trading::futures::income::IncomeKind;

use super::Actors;
use crate::futures::cluster::Cluster;
use crate::futures::model::Model;
use crate::futures::step::{Amendment, Event, Extra, Fact, Income, Origin, Position, Report, Request, Trade};
use crate::terms::{Amount, LOT, Label, ONE, Price, Symbol};

/// Range of the prices. It keeps losses near the limits, and all products within 64 bits.
const PRICE_MIN: Price = 20;
const PRICE_MAX: Price = 400;
const FIRST_PRICE: Price = 100;

#[derive(Default)]
pub(super) struct Exchange {
    marks: BTreeMap<Symbol, Price>,
    /// Quantity of each position, and the price at which it was entered.
    pub(super) positions: BTreeMap<Position, (Amount, Price)>,
    resting: BTreeMap<Label, Resting>,
    /// Requests on their way to the exchange.
    pub(super) requests: VecDeque<Message>,
    /// Reports and rows of income on their way to the log.
    pub(super) outbox: VecDeque<Event>,
    pub(super) income: Vec<Income>,
}

#[derive(Clone, Copy)]
pub(super) enum Message {
    Order(Request),
    Amendment(Amendment),
    Cancel(Label),
}

#[derive(Clone, Copy)]
struct Resting {
    request: Request,
    filled: Amount,
    /// Whether it is a stop that has not triggered.
    awaits_trigger: bool,
}

impl Exchange {
    pub(super) fn mark(&self, symbol: Symbol) -> Price {
        self.marks.get(&symbol).copied().unwrap_or(FIRST_PRICE)
    }

    pub(super) fn quantity(&self, position: Position) -> Amount {
        self.positions.get(&position).map_or(0, |(quantity, _)| *quantity)
    }

    /// Returns the quantity that an order may fill if it must reduce its position.
    fn reducible(&self, request: &Request) -> Amount {
        (-request.side.sign() * self.quantity(request.position)).max(0)
    }

    /// Adds a signed quantity to a position. Returns the realised profit.
    pub(super) fn trade(&mut self, position: Position, bought: Amount, price: Price) -> Amount {
        let (held, entry_price) = self.positions.entry(position).or_insert((0, price));

        // A trade against the position first closes it, which realises the profit of that part.
        let is_against = *held * bought.signum() < 0;
        let closed = if is_against { bought.abs().min(held.abs()) } else { 0 };
        let realized = closed * held.signum() * (price - *entry_price);

        // The remainder opens or enlarges a position. Its entry price is the mean, weighted by quantity.
        let kept = held.abs() - closed;
        let opened = bought.abs() - closed;
        if opened > 0 {
            *entry_price = (kept * *entry_price + opened * price) / (kept + opened);
        }
        *held += bought;
        realized
    }
}

// Requests.
impl Actors {
    /// Sends the oldest request. The leader withholds an order that its last check, the gate, refuses, and a
    /// few others at random.
    pub(super) fn send_request(&mut self, model: &Model, cluster: &Cluster) {
        match self.exchange.requests.pop_front() {
            Some(Message::Order(request)) => {
                let is_withheld = !cluster.log.gate(request.label).is_empty() || self.rng.percent(3);
                if is_withheld { self.announce(&request, false, Fact::NotSent) } else { self.accept(request) }
            }
            Some(Message::Amendment(amendment)) => {
                self.amend(amendment, model.orders[&amendment.order].request)
            }
            Some(Message::Cancel(label)) => self.end(label, |filled| Fact::Canceled { filled }),
            None => {}
        }
    }

    /// Puts an order into the book, and fills most market orders at once. A reducing order with nothing to
    /// reduce is rejected; a stop is checked only at its trigger.
    fn accept(&mut self, request: Request) {
        let awaits_trigger = request.is_stop();
        if !awaits_trigger && request.is_reducing() && self.exchange.reducible(&request) == 0 {
            // The log never hears of an external order that was rejected.
            if request.origin != Origin::External {
                self.announce(&request, false, Fact::Rejected);
            }
            return;
        }

        self.exchange.resting.insert(request.label, Resting { request, filled: 0, awaits_trigger });
        self.announce(&request, awaits_trigger, Fact::Acknowledged);
        if !awaits_trigger && request.price.is_none() && self.rng.percent(80) {
            self.fill(request.label);
        }
    }

    /// Amends an order, and reports the outcome. The request or its answer may get lost, and a query then
    /// finds the outcome. `known` is the order as the log has it: the report has its terms if nothing was
    /// amended.
    fn amend(&mut self, Amendment { label, order, quantity, price }: Amendment, known: Request) {
        let arrives = self.rng.percent(85);
        let resting = self.exchange.resting.get_mut(&order).filter(|_| arrives);

        // An amendment to no more than the filled quantity cancels the order.
        let is_filled = resting.as_ref().is_some_and(|resting| resting.filled >= quantity);

        let amended = resting.filter(|_| !is_filled).map(|resting| {
            resting.request = Request { quantity, price: Some(price), ..resting.request };
            resting.request
        });
        if is_filled {
            self.end(order, |filled| Fact::Canceled { filled });
        }

        // A lost request or answer is first reported as unknown. The true outcome always follows.
        let outcome = |is_applied| Fact::Amended { amendment: label, is_applied };
        if !arrives || self.rng.percent(30) {
            self.announce(&known, false, outcome(None));
        }
        self.announce(&amended.unwrap_or(known), false, outcome(Some(amended.is_some())));
    }

    /// Takes an order out of the book, if it is there. `fact` makes its last report from the filled quantity.
    fn end(&mut self, label: Label, fact: fn(Amount) -> Fact) {
        if let Some(Resting { request, filled, awaits_trigger }) = self.exchange.resting.remove(&label) {
            self.announce(&request, awaits_trigger, fact(filled));
        }
    }
}

// The market.
impl Actors {
    /// Moves one mark price by a few percent, and returns the event that logs it.
    pub(super) fn move_market(&mut self) -> Event {
        let symbol = self.choose_position().symbol;
        let percent_of_old = self.rng.between(93, 108);
        let mark = (self.exchange.mark(symbol) * percent_of_old / 100).clamp(PRICE_MIN, PRICE_MAX);
        self.exchange.marks.insert(symbol, mark);
        Event::Mark(symbol, mark)
    }

    /// Fills or expires a resting order, triggers a stop, or forgets an order that was canceled by hand long
    /// after its creation.
    pub(super) fn match_order(&mut self) {
        let Some(&resting) = self.rng.among(self.exchange.resting.values()) else { return };
        let label = resting.request.label;

        // The date of an order comes at random.
        let has_expired = match resting.request.extra {
            Some(Extra::ExpiresWithPosition) => self.exchange.reducible(&resting.request) == 0,
            Some(Extra::ExpiresAtDate) => self.rng.percent(20),
            _ => false,
        };
        if has_expired {
            return self.end(label, |filled| Fact::Expired { filled });
        }

        // The leader gives an order up only after it has read all reports about it.
        if resting.filled == 0 && self.exchange.outbox.is_empty() && self.rng.percent(2) {
            self.end(label, |_| Fact::Ended);
        } else if !resting.awaits_trigger {
            self.fill(label);
        } else if self.rng.percent(40) {
            self.trigger(resting.request);
        }
    }

    /// Turns a stop into an ordinary order. That fails at random, as for lack of margin, and if a reducing
    /// stop has nothing to reduce.
    fn trigger(&mut self, stop: Request) {
        self.exchange.resting.remove(&stop.label);
        let reducible = self.exchange.reducible(&stop);
        if self.rng.percent(12) || stop.is_reducing() && reducible == 0 {
            return self.announce(&stop, true, Fact::TriggerFailed);
        }
        self.announce(&stop, true, Fact::Triggered);

        // The triggered order has the client order id of its stop, which links them only if it is ours.
        let mut request =
            Request { quantity: if stop.close_position { reducible } else { stop.quantity }, ..stop };
        if stop.origin == Origin::External {
            request = Request { label: self.new_label(), stop_price: None, ..request };
        }
        self.exchange.resting.insert(request.label, Resting { request, filled: 0, awaits_trigger: false });
        self.announce(&request, false, Fact::Acknowledged);
        if request.price.is_none() {
            self.fill(request.label);
        }
    }

    /// Fills as much of a resting order as it allows, or a third of that, near the mark price. A reducing
    /// order expires once its position is gone.
    fn fill(&mut self, label: Label) {
        let Resting { request, filled, .. } = self.exchange.resting[&label];
        let remaining = request.quantity - filled;
        let fillable =
            if request.is_reducing() { remaining.min(self.exchange.reducible(&request)) } else { remaining };
        if fillable == 0 {
            return self.end(label, |filled| Fact::Expired { filled });
        }

        let quantity = if self.rng.percent(70) { fillable } else { (fillable / 3 / LOT * LOT).max(LOT) };
        let price = self.exchange.mark(request.position.symbol) + self.rng.between(-2, 2);
        let realized = self.exchange.trade(request.position, request.side.sign() * quantity, price);
        let fee_bps = self.rng.pick(&[50, 20, 0, -5]);
        let fee = quantity * price * fee_bps / 10_000;
        let trade = Trade { id: self.new_label(), quantity, price, fee, realized };
        self.announce(&request, false, Fact::Trade(trade));

        self.exchange
            .resting
            .insert(label, Resting { request, filled: filled + quantity, awaits_trigger: false });
        if quantity == remaining {
            self.end(label, |filled| Fact::Filled { filled });
        }
    }

    /// Places an order by hand, or closes a position by force.
    pub(super) fn place_external_order(&mut self) {
        let position = self.choose_position();
        let held = self.exchange.quantity(position);
        if held == 0 || self.rng.percent(60) {
            let mut request = Request { origin: Origin::External, ..self.entry(position) };
            request.side = if self.rng.percent(30) { request.side.opposite() } else { request.side };
            return self.accept(request);
        }

        let cause = self.rng.pick(&[ForcedCause::Liquidation, ForcedCause::Adl, ForcedCause::Settlement]);
        let request = Request {
            origin: Origin::External,
            ..Request::reducing(self.new_label(), position, held, held.abs())
        };
        self.accept(request);
        self.announce(&request, false, Fact::Forced(cause));
        if cause == ForcedCause::Liquidation {
            // 1.25 % of the notional.
            let fee = held.abs() * self.exchange.mark(position.symbol) / 80;
            self.book_income(IncomeKind::LiquidationFee, position.symbol, -fee);
        }
    }

    /// Pays or charges funding on a position. Without a position, and now and then with one, it books a
    /// transfer instead.
    pub(super) fn pay_income(&mut self) {
        let position = self.choose_position();
        let funding = -self.exchange.quantity(position) * self.exchange.mark(position.symbol) / 100;

        if funding == 0 || self.rng.percent(15) {
            let transfer = self.rng.pick(&[-30, 50]) * ONE;
            self.book_income(IncomeKind::Other, position.symbol, transfer);
        } else {
            let rate = self.rng.pick(&[-1, 1, 3]);
            self.book_income(IncomeKind::Funding, position.symbol, rate * funding);
        }
    }

    /// Records a row of income, and queues it for the log. Each kind has its own series of ids, so ids repeat
    /// between kinds.
    fn book_income(&mut self, kind: IncomeKind, symbol: Symbol, amount: Amount) {
        let id = self.exchange.income.iter().filter(|income| income.kind == kind).count();
        let income = Income { kind, id, at_ms: self.now_ms, symbol, amount };
        self.exchange.income.push(income);
        self.exchange.outbox.push_back(Event::Income(income));
    }
}

// Reports.
impl Actors {
    /// Takes the next report or row of income for the log, or a later one out of order. The queue must not be
    /// empty.
    pub(super) fn deliver_report(&mut self) -> Option<Event> {
        let outbox = &mut self.exchange.outbox;
        let index = if self.rng.percent(self.profile.delays) { self.rng.index(outbox.len()) } else { 0 };
        let event = outbox.remove(index)?;

        // Some arrive twice.
        if self.rng.percent(self.profile.delays / 4) {
            outbox.push_back(event);
        }
        Some(event)
    }

    /// Queues a report. `has_stop_id`: it carries the id of the stop, and not that of an ordinary or
    /// triggered order.
    fn announce(&mut self, order: &Request, has_stop_id: bool, fact: Fact) {
        let report = Report { order: *order, has_stop_id, at_ms: self.now_ms, fact };
        self.exchange.outbox.push_back(Event::Report(report));
    }
}
