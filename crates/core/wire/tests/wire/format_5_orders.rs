//! Golden tests of the orders in format version 5: resolutions, causes, summed fills, and names beyond ASCII.

use std::sync::Arc;

use domain::orders::command::{OrderAction, Replace, Submit};
use domain::orders::fill::Commission;
use domain::orders::fills::{Fills, KeptFill, Layout, Overflow};
use domain::orders::order::Sender;
use domain::orders::reason::Mode;
use domain::orders::report::{ReportSource, Text};
use domain::orders::resolution::{Presence, Resolution};
use domain::orders::{Contradiction, Evidence, Fact, Fill, Intent, Order, Report};
use domain::trading::command::TradingAction;
use domain::trading::{Draft, LedgerEntry, MarketPrice, Subject};
use domain::{Action, Command, FeatureLevel, Image};
use wire::required_level;

use crate::desk::{self, audit, name, number};
use crate::format::{batch, hex};

fn report(fact: Fact) -> Report {
    Report::of(&desk::order(), ReportSource::Venue, fact)
}

/// Returns an order in which every field of format 5 is set.
fn resolved() -> Order {
    let (key, fill) = desk::trade();
    let mut fills = Fills::from_iter([(key, KeptFill { fill, is_disputed: true })]);
    fills.layout = Layout::Summed;
    fills.overflow = Some(Box::new(Overflow { last: name("9"), traded: number("2"), busted: number("1") }));
    let venue = Evidence { fills, withheld: Some(Text::new("w")), ..Evidence::default() };
    let accepted = Contradiction::ALL.into_iter().zip(1..).collect();
    let resolution = Resolution { reason: Text::new("r"), missing: number("3"), is_closed: true, accepted };
    Order { venue, presence: Presence::Gone, resolution: Some(Box::new(resolution)), ..desk::order() }
}

#[test]
fn encoding_and_digest_are_unchanged() {
    let mut now = String::new();
    for (kind, action) in [
        ("withheld", OrderAction::Report(report(Fact::Withheld(Text::new("w"))))),
        ("forgotten", OrderAction::Report(report(Fact::Forgotten))),
        ("resolve", OrderAction::Resolve { order: desk::order().id, audit: audit() }),
    ] {
        let action = Action::Order(Box::new(action));
        assert_eq!(required_level(&action), FeatureLevel(5));
        let entry = wire::encode_payload(&batch(vec![Command::harmless(action)]));
        now.push_str(&format!("{kind} {}\n", hex(&entry)));
    }
    let image = Image { level: FeatureLevel(5), orders: vec![Arc::new(resolved())], ..Image::default() };
    for block in wire::encode_state(&image, resolved().digest()) {
        now.push_str(&format!("state {}\n", hex(&block)));
    }
    assert_eq!(now, include_str!("format_5_orders.txt"), "the encoding has changed:\n{now}");
}

/// Returns an order command for each place that has a symbol or an asset.
fn orders_naming(text: &str) -> [OrderAction; 4] {
    let intent = Intent { symbol: name(text), ..desk::intent() };
    let submit = Submit { intent, sender: Sender::Bot, hold_ms: 0, wall_ms: None, state: Default::default() };
    let (key, fill) = desk::trade();
    let commission = Some(Commission { amount: number("1"), asset: name(text) });
    [
        OrderAction::Submit(submit.clone()),
        OrderAction::Replace(Replace { cancel: desk::order().id, submit }),
        OrderAction::Report(Report { symbol: name(text), ..report(Fact::Absent) }),
        OrderAction::Report(report(Fact::Trades(vec![(key, Fill { commission, ..fill })]))),
    ]
}

/// Returns a trading command for each place that has a symbol or an asset.
fn trading_naming(text: &str) -> [TradingAction; 10] {
    let configure = |change: &dyn Fn(&mut Draft)| {
        let mut draft = desk::draft();
        change(&mut draft);
        TradingAction::Configure { draft, expected: None, tag: desk::tag(), audit: audit() }
    };
    let (_, instrument) = desk::draft().venues[0].symbols.pop_first().expect("it has a symbol");
    let (subject, price) = (Subject::Symbol(name(text)), MarketPrice { price: number("1"), venue_ms: 0 });
    let entry = LedgerEntry::ReadTo { symbol: name(text), cursor: name("1") };
    [
        configure(&|it| _ = it.venues[0].symbols.insert(name(text), instrument.clone())),
        configure(&|it| it.venues[0].symbols.values_mut().for_each(|it| it.base = name(text))),
        configure(&|it| it.venues[0].symbols.values_mut().for_each(|it| it.quote = name(text))),
        configure(&|it| _ = it.accounts[0].symbol_limits.insert(name(text), desk::limits())),
        configure(&|it| _ = it.strategies[0].symbol_limits.insert(name(text), desk::limits())),
        configure(&|it| _ = it.strategies[0].symbols.insert(name(text))),
        TradingAction::SetKillSwitch { subject: subject.clone(), engaged: true, audit: audit() },
        TradingAction::SetMode { subject, mode: Mode::Halted, audit: audit() },
        TradingAction::RecordLedger { account: name("main"), entry },
        TradingAction::RecordPrice { venue: name("sim"), symbol: name(text), price },
    ]
}

#[test]
fn names_beyond_ascii_need_level_5() {
    for text in ["COIN", "币安"] {
        let orders = orders_naming(text).map(|it| Action::Order(Box::new(it)));
        let transaction = Action::Transaction { guards: vec![], actions: orders.to_vec() };
        let trading = trading_naming(text).map(|it| Action::Trading(Box::new(it)));
        for action in orders.into_iter().chain(trading).chain([transaction]) {
            assert_eq!(required_level(&action) < FeatureLevel(5), text.is_ascii(), "{action:?}");
            let payload = batch(vec![Command::harmless(action)]);
            assert_eq!(wire::decode_payload(&wire::encode_payload(&payload)).unwrap(), payload);
        }
    }
}
