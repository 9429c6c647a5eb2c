//! Reports about orders by hand that come after these orders have been archived: no fill counts twice, and a
//! new one is booked.
//!
//! Every order buys one coin in one trade. Its number is its id at the venue, and the hour of that trade.

use domain::limits::{ARCHIVED_EXTERNAL_MAX, SETTLED_MS, TRADE_TIME_SKEW_MS_MAX};
use domain::orders::command::OrderAction;
use domain::orders::report::{OrderName, VenueStatus};
use domain::orders::{Fact, Report, Tag};
use domain::trading::Total;
use domain::trading::command::TradingAction;
use domain::{Action, Command, Decimal, FeatureLevel, Position, Stamp, State, level};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::archived_orders::filled_purchase;
use crate::desk::{name, standard_draft};
use crate::desk_properties::{audit, order, trading};

const HOUR_MS: i64 = 60 * 60 * 1000;

#[test]
fn late_events_change_nothing() {
    // With the greater count, order 1 is evicted.
    for count in [1, ARCHIVED_EXTERNAL_MAX + 1] {
        let mut desk = Desk::with_archived(1..=count);
        desk.report(opened(1));
        desk.report(trade(1));

        assert!(desk.state.orders().is_empty());
        assert_eq!(desk.position(), coins(count));
    }
}

#[test]
fn id_is_used_again_after_reset() {
    let mut desk = Desk::with_archived(1..=1);
    let later = |by_ms| Report { venue_ms: Some(HOUR_MS + by_ms), ..trade(1) };

    desk.report(later(TRADE_TIME_SKEW_MS_MAX));
    assert_eq!(desk.position(), coins(1));

    desk.report(later(TRADE_TIME_SKEW_MS_MAX + 1));
    assert_eq!(desk.position(), coins(2));
}

/// The log has missed order 0, which is older than all others.
#[test]
fn missed_fill_is_booked_at_limit() {
    let mut desk = Desk::with_archived(1..=ARCHIVED_EXTERNAL_MAX);
    for number in 0..=ARCHIVED_EXTERNAL_MAX {
        desk.report(trade(number));
    }
    assert_eq!(desk.position(), coins(ARCHIVED_EXTERNAL_MAX + 1));
}

/// Order 1 is evicted. The log has missed order 2.
#[test]
fn evicted_fill_counts_once() {
    let last = ARCHIVED_EXTERNAL_MAX + 2;
    let mut desk = Desk::with_archived((1..=last).filter(|number| *number != 2));
    assert_eq!(desk.state.trading().to_records().archived.external.closed_ms.len(), ARCHIVED_EXTERNAL_MAX);

    for number in 1..=last {
        desk.report(trade(number));
    }
    assert_eq!(desk.position(), coins(last));
}

#[test]
fn watermark_spares_other_symbols() {
    let mut desk = Desk::with_archived(1..=ARCHIVED_EXTERNAL_MAX + 1);
    desk.report(Report { symbol: name("ETHUSDT"), ..trade(1) });

    assert_eq!(desk.state.orders().len(), 1);
}

#[test]
fn level_6_records_no_external_order() {
    let mut desk = Desk::new(level::RISK_RULES);
    desk.report(trade(1));
    desk.archive();
    assert_eq!(desk.state.trading().to_records().archived, Default::default());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Reports come in any order, and again. `None` archives all orders.
    #[test]
    fn every_trade_counts_once(steps in vec(proptest::option::weighted(0.8, 0_usize..8), 1..40)) {
        let mut desk = Desk::new(FeatureLevel::NEWEST);
        for step in &steps {
            match step {
                Some(number) => desk.report(trade(*number)),
                None => desk.archive(),
            }
        }

        let traded = (0..8).filter(|number| steps.contains(&Some(*number)));
        prop_assert_eq!(desk.position(), coins(traded.count()));
    }
}

struct Desk {
    state: State,
}

impl Desk {
    fn new(level: FeatureLevel) -> Self {
        let mut desk = Self { state: State::default() };
        let configure = TradingAction::Configure {
            draft: standard_draft(),
            expected: None,
            tag: Tag::of(0),
            audit: audit(),
        };
        desk.apply(0, Action::RaiseLevel { level, audit: audit() });
        desk.apply(0, trading(configure));
        desk
    }

    fn with_archived(numbers: impl Iterator<Item = usize>) -> Self {
        let mut desk = Self::new(FeatureLevel::NEWEST);
        for number in numbers {
            desk.report(trade(number));
        }
        desk.archive();
        desk
    }

    /// Lets a day pass, and moves all orders to the history.
    fn archive(&mut self) {
        for _ in 0..self.state.orders().len() {
            self.apply(SETTLED_MS, Action::Tick);
        }
        assert!(self.state.orders().is_empty());
    }

    fn report(&mut self, report: Report) {
        self.apply(0, order(OrderAction::Report(report)));
    }

    fn position(&self) -> Total {
        self.state.trading().figures().positions().values().copied().sum()
    }

    fn apply(&mut self, after_ms: u64, action: Action) {
        let stamp = Some(Stamp { term: 1, time: self.state.now().plus_ms(after_ms) });
        self.state.apply(Position { index: 1, offset: 0, term: 1, stamp }, Command::harmless(action));
    }
}

fn coins(count: usize) -> Total {
    Decimal::from(count as u64).into()
}

fn opened(number: usize) -> Report {
    Report { fact: Fact::Status { status: VenueStatus::Open, cumulative: Decimal::ZERO }, ..trade(number) }
}

fn trade(number: usize) -> Report {
    let id = number.to_string();
    filled_purchase(OrderName::Venue(name(&id)), &id, Some(number as i64 * HOUR_MS))
}
