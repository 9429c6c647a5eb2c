//! Exchange and market: places, fills and cancels orders, and queues the reports about them.
//!
//! The exchange itself makes no mistakes. Its reports come late, twice and out of order, and bots garble
//! theirs.
//!
//! `Account::Main` is the gateway account, whose orders the leader sends after a last check, the *gate*. A
//! *conditional* replacement is placed only if the old order has no fills. A *list* is an OCO pair of a stop
//! and a target.

use std::collections::{BTreeMap, VecDeque};

use super::Actors;
use crate::cluster::Cluster;
use crate::step::{Event, Fact, FeeAsset, Pricing, Report, Request, Source, Trade};
use crate::terms::{Account, Amount, BALANCE_UNIT, LOT, Label, Place, Price, Side, Symbol};

/// Range of the prices. It keeps notionals near the limits, and all products within 64 bits.
const PRICE_MIN: Price = 20;
const PRICE_MAX: Price = 400;

pub(super) struct Exchange {
    prices: [Price; 3],
    /// Requests on their way to the exchange.
    requests: VecDeque<Message>,
    resting: BTreeMap<Label, Resting>,
    /// Reports on their way to the log.
    reports: VecDeque<Report>,
}

#[derive(Clone, Copy)]
enum Message {
    Order { request: Request, is_conditional: bool },
    Cancel(Label),
}

#[derive(Clone, Copy)]
struct Resting {
    request: Request,
    filled: Amount,
}

impl Exchange {
    pub(super) fn new() -> Self {
        Self {
            prices: [100; 3],
            requests: VecDeque::new(),
            resting: BTreeMap::new(),
            reports: VecDeque::new(),
        }
    }

    pub(super) fn price(&self, symbol: Symbol) -> Price {
        self.prices[symbol as usize]
    }

    pub(super) fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    pub(super) fn has_reports(&self) -> bool {
        !self.reports.is_empty()
    }

    /// Returns whether an order is still on its way to the exchange.
    pub(super) fn is_unsent(&self, label: Label) -> bool {
        self.requests.iter().any(|message| message.places(label))
    }

    /// Queues an authorised order on its way to the exchange.
    pub(super) fn expect(&mut self, request: Request, is_conditional: bool) {
        self.requests.push_back(Message::Order { request, is_conditional });
    }

    pub(super) fn expect_cancel(&mut self, label: Label) {
        self.requests.push_back(Message::Cancel(label));
    }
}

impl Message {
    fn places(&self, label: Label) -> bool {
        matches!(self, Self::Order { request, .. } if request.label == label)
    }
}

impl Actors {
    /// Sends the oldest request. The leader asks the gate first.
    pub(super) fn send_request(&mut self, cluster: &Cluster) {
        let (request, is_conditional) = match self.exchange.requests.pop_front() {
            Some(Message::Order { request, is_conditional }) => (request, is_conditional),
            Some(Message::Cancel(label)) => return self.cancel_at_exchange(label),
            None => return,
        };
        let Request { label, place, replaces, .. } = request;
        // An order without a strategy was placed by hand.
        let is_sent_by_cluster = place.account == Account::Main && place.strategy.is_some();

        // The leader withholds an order that the gate refuses, and a few others at random.
        let is_withheld = is_sent_by_cluster && (!cluster.gate(label).is_empty() || self.rng.percent(3));
        if is_withheld {
            // The cancel of an ordinary replacement holds even without the new order.
            if let Some(old) = replaces.filter(|_| !is_conditional) {
                self.cancel_at_exchange(old);
            }
            for leg in request.legs() {
                self.announce(leg.label, place, Fact::NotSent);
            }
            return;
        }

        // The exchange places a replacement only if it can cancel the old order.
        if let Some(old) = replaces {
            let can_cancel =
                self.exchange.resting.get(&old).is_some_and(|old| !is_conditional || old.filled == 0);
            if !can_cancel {
                return self.announce(label, place, Fact::Rejected);
            }
            self.cancel_at_exchange(old);
        }

        request.legs().for_each(|leg| self.accept(leg));
    }

    /// Puts an order into the book. Most market orders get their first fill at once.
    fn accept(&mut self, mut request: Request) {
        let Request { label, place, pricing, .. } = request;
        if let Pricing::Amount(amount) = pricing {
            request.quantity = (amount / self.exchange.price(place.symbol) / LOT * LOT).max(LOT);
        }

        self.exchange.resting.insert(label, Resting { request, filled: 0 });
        if matches!(pricing, Pricing::Market | Pricing::Amount(_)) && self.rng.percent(80) {
            self.fill(label);
        } else {
            self.announce(label, place, Fact::Acknowledged);
        }
    }

    /// Rejects an order that is on its way, unless it is a replacement or a list. The report is the next
    /// event of the run.
    pub(super) fn reject_unsent(&mut self, label: Label) {
        let is_plain = |message: &Message| match message {
            Message::Order { request, .. } => request.replaces.is_none() && request.target.is_none(),
            Message::Cancel(_) => false,
        };
        let Some(index) =
            self.exchange.requests.iter().position(|message| message.places(label) && is_plain(message))
        else {
            return;
        };
        self.exchange.requests.remove(index);

        // The runaway bot trades on the favourite account. On the trusted one only bots report.
        let source =
            if self.profile.favourite.account == Account::Trusted { Source::Bot } else { Source::Exchange };
        self.agenda.push_back(Event::Report(Report {
            order: label,
            source,
            fact: Fact::Rejected,
            has_wrong_symbol: false,
        }));
    }

    /// Fills a resting order. Stops are triggered less often than other orders are matched. Always returns
    /// `None`: the reports reach the log later.
    pub(super) fn match_order(&mut self) -> Option<Event> {
        let resting = self.rng.among(self.exchange.resting.values())?;
        if !resting.request.pricing.is_stop() || self.rng.percent(20) {
            self.fill(resting.request.label);
        }
        None
    }

    /// Moves one price by a few percent, or in a wild market by a jump. Returns the event if the leader logs
    /// the new price.
    pub(super) fn move_market(&mut self) -> Option<Event> {
        let symbol = self.rng.pick(&[
            self.profile.favourite.symbol,
            self.profile.favourite.symbol,
            Symbol::Btc,
            Symbol::Eth,
            Symbol::Bnb,
        ]);
        let jump_probability = if self.profile.has_wild_market { 15 } else { 0 };
        let jump = self.rng.maybe(jump_probability, &[40, 220]);
        let percent_of_old = jump.unwrap_or_else(|| self.rng.between(93, 108));

        let price = &mut self.exchange.prices[symbol as usize];
        *price = (*price * percent_of_old / 100).clamp(PRICE_MIN, PRICE_MAX);
        (self.profile.has_prices && self.rng.percent(80)).then_some(Event::Price(symbol, *price))
    }

    /// Takes the next report for the log, or a later one out of order. The queue must not be empty.
    pub(super) fn deliver_report(&mut self) -> Option<Event> {
        let reports = &mut self.exchange.reports;
        let index = if self.rng.percent(self.profile.delays) { self.rng.index(reports.len()) } else { 0 };
        let report = reports.remove(index)?;

        // Some reports arrive twice.
        if self.rng.percent(self.profile.delays / 4) {
            reports.push_back(report);
        }
        Some(Event::Report(report))
    }

    /// Cancels an order, and the other leg of its list.
    fn cancel_at_exchange(&mut self, label: Label) {
        if let Some(other_leg) = self.end(label).and_then(|request| request.other_leg()) {
            self.end(other_leg);
        }
    }

    /// Takes an order out of the book, and returns it if it was there.
    fn end(&mut self, label: Label) -> Option<Request> {
        let Resting { request, filled } = self.exchange.resting.remove(&label)?;
        self.announce(label, request.place, Fact::Canceled { filled });
        Some(request)
    }

    /// Fills the remainder of a resting order, or a third of it, near the market price, and queues the
    /// reports.
    fn fill(&mut self, label: Label) {
        let Resting { request, filled } = self.exchange.resting[&label];
        let remaining = request.quantity - filled;
        let quantity = if self.rng.percent(70) { remaining } else { (remaining / 3 / LOT * LOT).max(LOT) };
        let price = self.exchange.price(request.place.symbol) + self.rng.between(-1, 1);

        // An exchange takes a fee in the base asset only from a purchase.
        let fee_asset = match self.rng.pick(&self.profile.fee_assets) {
            FeeAsset::Base if request.side == Side::Sell => FeeAsset::Quote,
            asset => asset,
        };
        let fee_in_coins = quantity * self.profile.fee_bps / 10_000;
        let fee = if fee_asset == FeeAsset::Quote { fee_in_coins * price } else { fee_in_coins };
        self.announce_trade(
            &request,
            Trade { at_ms: self.now_ms, quantity, price, amount: None, fee, fee_asset },
        );

        // The first fill of one leg ends the other leg of an OCO list.
        if let Some(other_leg) = request.other_leg() {
            self.end(other_leg);
        }

        if quantity < remaining {
            self.exchange.resting.insert(label, Resting { request, filled: filled + quantity });
        } else {
            self.exchange.resting.remove(&label);

            // The fills alone show that an order is complete, unless it is by amount and so has no fixed
            // quantity.
            if matches!(request.pricing, Pricing::Amount(_)) || self.rng.percent(30) {
                self.announce(label, request.place, Fact::Filled { filled: request.quantity });
            }
        }
    }

    /// Queues the reports of a trade. The exchange's event has the rounded amount, and its answer to the
    /// order does not. The log gets one of the two, or both.
    fn announce_trade(&mut self, request: &Request, trade: Trade) {
        // Buyers pay the fraction, and sellers lose it.
        let fraction = if request.side == Side::Buy { BALANCE_UNIT - 1 } else { 0 };
        let amount = (trade.quantity * trade.price + fraction) / BALANCE_UNIT * BALANCE_UNIT;
        let with_amount = Fact::Trade(Trade { amount: Some(amount), ..trade });

        if self.rng.percent(50) {
            return self.announce(request.label, request.place, with_amount);
        }

        self.announce(request.label, request.place, Fact::Trade(trade));
        if request.place.account != Account::Trusted && self.rng.percent(60) {
            let report = Report {
                order: request.label,
                source: Source::Exchange,
                fact: with_amount,
                has_wrong_symbol: false,
            };
            self.exchange.reports.push_back(report);
        }
    }

    /// Queues the reports of a fact, from each source that follows the account.
    fn announce(&mut self, order: Label, place: Place, fact: Fact) {
        // The gateway account has only the exchange's reports, the trusted one only its bots', and the
        // untrusted one has both.
        let is_reported_by_bot = match place.account {
            Account::Main => false,
            Account::Trusted => true,
            Account::Untrusted => matches!(fact, Fact::Trade(_)) || self.rng.percent(30),
        };
        if is_reported_by_bot {
            let fact = self.garbled(fact);
            self.exchange.reports.push_back(Report {
                order,
                source: Source::Bot,
                fact,
                has_wrong_symbol: false,
            });
        }
        if place.account != Account::Trusted {
            self.exchange.reports.push_back(Report {
                order,
                source: Source::Exchange,
                fact,
                has_wrong_symbol: false,
            });
        }
    }

    /// Returns a fact as a bot reports it: without an amount, perhaps with a wrong price, or with its fee in
    /// the wrong asset.
    fn garbled(&mut self, fact: Fact) -> Fact {
        let Fact::Trade(mut trade) = fact else { return fact };
        trade.amount = None;

        if self.rng.percent(self.profile.wrong_reports) {
            match self.rng.between(0, 3) {
                0 => trade.fee_asset = FeeAsset::Base,
                _ => trade.price = trade.price * self.rng.pick(&[10, 80, 130, 1_000]) / 100,
            }
        }
        Fact::Trade(trade)
    }
}
