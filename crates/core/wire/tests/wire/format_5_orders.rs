//! Golden tests of the orders in format version 5: resolutions, causes, summed fills, and names beyond ASCII.
//!
//! The examples are encoded, and compared with a text file that has one line for each. It is the format on
//! disks, and must never change.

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

use crate::desk::{self, audit, name, number};
use crate::format::{batch, entry_line, state_lines};

fn report(fact: Fact) -> Report {
    Report::of(&desk::order(), ReportSource::Venue, fact)
}

/// Returns an order in which every field of format 5 is set.
fn resolved_order() -> Order {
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
    let mut encoded = String::new();
    for (kind, action) in [
        ("withheld", OrderAction::Report(report(Fact::Withheld(Text::new("w"))))),
        ("forgotten", OrderAction::Report(report(Fact::Forgotten))),
        ("resolve", OrderAction::Resolve { order: desk::order().id, audit: audit() }),
    ] {
        let action = Action::Order(Box::new(action));
        encoded.push_str(&entry_line(kind, action));
    }

    let image =
        Image { level: FeatureLevel(5), orders: vec![Arc::new(resolved_order())], ..Image::default() };
    encoded.push_str(&state_lines(&image, resolved_order().digest()));
    crate::format::assert_golden(&encoded, include_str!("format_5_orders.txt"));
}

/// Returns an order command for each place that has a symbol or an asset, with the name `text` in that place.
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

/// Returns a trading command for each place that has a symbol or an asset, with the name `text` in that
/// place.
fn trading_naming(text: &str) -> [TradingAction; 10] {
    let configure = |change: &dyn Fn(&mut Draft)| {
        let mut draft = desk::draft();
        change(&mut draft);
        TradingAction::Configure { draft, expected: None, tag: desk::tag(), audit: audit() }
    };
    let (_, instrument) = desk::draft().venues[0].symbols.pop_first().expect("it has a symbol");
    let subject = Subject::Symbol(name(text));
    let price = MarketPrice { price: number("1"), venue_ms: 0 };
    let entry = LedgerEntry::ReadTo { symbol: name(text), cursor: name("1") };
    [
        configure(&|draft| _ = draft.venues[0].symbols.insert(name(text), instrument.clone())),
        configure(&|draft| {
            draft.venues[0].symbols.values_mut().for_each(|instrument| instrument.base = name(text))
        }),
        configure(&|draft| {
            draft.venues[0].symbols.values_mut().for_each(|instrument| instrument.quote = name(text))
        }),
        configure(&|draft| _ = draft.accounts[0].symbol_limits.insert(name(text), desk::limits())),
        configure(&|draft| _ = draft.strategies[0].symbol_limits.insert(name(text), desk::limits())),
        configure(&|draft| _ = draft.strategies[0].symbols.insert(name(text))),
        TradingAction::SetKillSwitch { subject: subject.clone(), engaged: true, audit: audit() },
        TradingAction::SetMode { subject, mode: Mode::Halted, audit: audit() },
        TradingAction::RecordLedger { account: name("main"), entry },
        TradingAction::RecordPrice { venue: name("sim"), symbol: name(text), price },
    ]
}

#[test]
fn names_beyond_ascii_survive_round_trip() {
    for text in ["COIN", "币安"] {
        let orders = orders_naming(text).map(|action| Action::Order(Box::new(action)));
        let transaction = Action::Transaction { guards: vec![], actions: orders.to_vec() };
        let trading = trading_naming(text).map(|action| Action::Trading(Box::new(action)));
        for action in orders.into_iter().chain(trading).chain([transaction]) {
            let payload = batch(vec![Command::harmless(action)]);
            assert_eq!(wire::decode_payload(&wire::encode_payload(&payload)).unwrap(), payload);
        }
    }
}
