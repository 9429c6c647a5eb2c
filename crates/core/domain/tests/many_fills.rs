//! Tests of an order at the limit of its fills, and of the position that its fills and its booking add up to.

use std::ops::Range;

use domain::desk::books;
use domain::limits::{FILLS_PER_ORDER_MAX, FILLS_PER_ORDER_MAX_BEFORE, TRADES_PER_REPORT_MAX};
use domain::orders::PositionSide;
use domain::orders::command::OrderAction;
use domain::orders::report::{OrderName, ReportSource, Terms, VenueStatus};
use domain::orders::{Contradiction, Fact, Fill, FillKey, Order, Report, Side};
use domain::trading::total::Total;
use domain::{Action, Audit, Command, Decimal, FeatureLevel, Position, State, level};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::desk::name;

const MAX: u64 = FILLS_PER_ORDER_MAX as u64;
const MAX_BEFORE: u64 = FILLS_PER_ORDER_MAX_BEFORE as u64;

/// State with one external order to buy. Each of its fills has the quantity 1.
struct Log(State);

impl Log {
    /// Returns a state at a feature level, in which the venue has shown the order.
    fn at(level: FeatureLevel) -> Self {
        let mut log = Self(State::default());
        log.apply(Action::RaiseLevel { level, audit: audit() });
        log.report(report(Fact::Acknowledged));
        log
    }

    fn apply(&mut self, action: Action) {
        self.0.apply(Position { index: 1, offset: 0, term: 1, stamp: None }, Command::harmless(action));
    }

    fn report(&mut self, report: Report) {
        self.apply(Action::Order(Box::new(OrderAction::Report(report))));
    }

    /// Reports the trades with these ids, in as few reports as possible.
    fn fill(&mut self, by: ReportSource, numbers: Range<u64>) {
        for trades in numbers.map(trade).collect::<Vec<_>>().chunks(TRADES_PER_REPORT_MAX) {
            self.report(Report { by, ..report(Fact::Trades(trades.to_vec())) });
        }
    }

    /// Reports that the venue has canceled the order after this quantity was filled.
    fn cancel_at(&mut self, executed: u64) {
        self.report(report(Fact::Status { status: VenueStatus::Canceled, cumulative: executed.into() }));
    }

    /// Resolves the order as an operator, which books the quantity of its missing fills.
    fn resolve(&mut self) {
        self.apply(Action::Order(Box::new(OrderAction::Resolve { order: self.order().id, audit: audit() })));
    }

    fn order(&self) -> &Order {
        self.0.orders().iter().next().expect("it was reported")
    }

    /// Asserts that the order's filled quantity and the position both have this size.
    #[track_caller]
    fn assert_bought(&self, quantity: u64) {
        let position =
            self.0.trading().figures().positions().values().copied().fold(Total::ZERO, Total::plus);
        assert_eq!([self.order().filled_quantity(), position.decimal()], [Decimal::from(quantity); 2]);
    }
}

fn audit() -> Box<Audit> {
    let text = String::new;
    Box::new(Audit { wall_ms: 0, actor: text(), action: text(), subject: text(), reason: text() })
}

fn report(fact: Fact) -> Report {
    let terms = Terms {
        side: Side::Buy,
        order_type: None,
        time_in_force: None,
        quantity: None,
        price: None,
        position_side: PositionSide::Both,
        conditions: Default::default(),
    };
    Report {
        account: name("main"),
        symbol: name("BTCUSDT"),
        order: OrderName::Venue(name("v1")),
        by: ReportSource::Venue,
        venue_ms: None,
        venue_order_id: None,
        client_id: None,
        created_ms: None,
        terms: Some(terms),
        fact,
    }
}

fn trade(number: u64) -> (FillKey, Fill) {
    let key = FillKey { trade: name(&number.to_string()), venue_order_id: name("v1") };
    let (quantity, price) = (Decimal::ONE, Decimal::ONE);
    (
        key,
        Fill {
            quantity,
            price,
            quote_quantity: None,
            is_bust: false,
            commission: None,
            maker: None,
            venue_ms: None,
            realized_profit: None,
        },
    )
}

/// An order keeps no fills beyond its limit, but their quantity must count, and only once however often they
/// are reported.
#[test]
fn fills_beyond_limit_count_once() {
    let mut log = Log::at(level::MANY_FILLS);
    log.fill(ReportSource::Venue, 0..MAX);
    assert_eq!(log.order().contradictions(), []);
    log.fill(ReportSource::Venue, MAX..MAX + 1);
    assert_eq!(log.order().contradictions(), [Contradiction::TooManyFills]);
    log.assert_bought(MAX + 1);

    // The trade ids get one more digit, and a bot reports them, too.
    for by in [ReportSource::Venue, ReportSource::Venue, ReportSource::Bot] {
        log.fill(by, 99_995..100_005);
        log.assert_bought(MAX + 11);
    }
    assert_eq!(log.order().venue.fills.len(), FILLS_PER_ORDER_MAX);
    let is_news = |number| books::is_news(log.0.desk(), &report(Fact::Trades(vec![trade(number)])));
    assert_eq!([0, 100_004, 100_005].map(is_news), [false, false, true]);

    // The cumulative quantity covers a fill that comes out of sequence.
    log.fill(ReportSource::Venue, MAX + 1..MAX + 2);
    log.cancel_at(MAX + 12);
    log.assert_bought(MAX + 12);
    log.resolve();
    assert!(log.order().settled_at.is_some());
    log.assert_bought(MAX + 12);
}

/// At level 4 a fill beyond the old limit is lost. After the raise a known fill leaves the digest as it is,
/// and further ones count.
#[test]
fn old_limit_holds_until_level_rises() {
    let mut log = Log::at(FeatureLevel(4));
    log.fill(ReportSource::Venue, 0..MAX_BEFORE);
    assert_eq!(log.order().contradictions(), []);
    log.fill(ReportSource::Venue, MAX_BEFORE..MAX_BEFORE + 1);
    assert_eq!(log.order().contradictions(), [Contradiction::FillsDiffer]);
    log.assert_bought(MAX_BEFORE);

    let digest = log.order().digest();
    log.apply(Action::RaiseLevel { level: level::MANY_FILLS, audit: audit() });
    log.fill(ReportSource::Venue, 0..1);
    assert_eq!(log.order().digest(), digest);
    log.fill(ReportSource::Venue, 0..MAX_BEFORE + 5);
    log.assert_bought(MAX_BEFORE + 5);
}

/// The fills are shared between the versions of an order: after a new one, all earlier ones still have their
/// addresses.
#[test]
fn new_fill_copies_no_other_fill() {
    let mut log = Log::at(level::MANY_FILLS);
    log.fill(ReportSource::Venue, 0..100);
    log.fill(ReportSource::Bot, 50..150);
    let before = log.order().evidence().into_owned();
    log.fill(ReportSource::Venue, 150..151);
    let after = log.order().evidence();
    assert!(
        before
            .fills
            .iter()
            .all(|(key, fill)| after.fills.get(key).is_some_and(|shared| std::ptr::eq(shared, fill)))
    );
}

/// Each pair says whether "forgotten" and "acknowledged" would be news. Only the one that contradicts the
/// last report is, also after a resolution.
#[test]
fn forgotten_order_shown_again_is_news() {
    let mut log = Log::at(level::MANY_FILLS);
    let news = |log: &Log| {
        [Fact::Forgotten, Fact::Acknowledged].map(|fact| books::is_news(log.0.desk(), &report(fact)))
    };
    assert_eq!(news(&log), [true, false]);
    log.report(report(Fact::Forgotten));
    assert_eq!(news(&log), [false, true]);
    log.resolve();
    assert_eq!(news(&log), [false, true]);
}

proptest! {
    /// The order is canceled with 8 filled, and its fills arrive in any order. From the operator's resolution
    /// on, the position must stay 8: a late fill replaces its part of the booking.
    #[test]
    fn found_fills_replace_their_booking(fills in vec((0..8_u64, any::<bool>()), 7..20), resolved_at in 0..7_usize) {
        let mut log = Log::at(level::MANY_FILLS);
        log.cancel_at(8);
        for (step, (number, is_hint)) in fills.into_iter().enumerate() {
            if step == resolved_at {
                log.resolve();
            }
            log.fill(if is_hint { ReportSource::Bot } else { ReportSource::Venue }, number..number + 1);
            if step >= resolved_at {
                log.assert_bought(8);
                prop_assert!(log.order().settled_at.is_some() && log.order().exposure().is_none());
            }
        }
    }
}
