//! Tests of the checker of the elected node's requests, on the smallest records that break its rules.

use rust_decimal::Decimal;
use simulation::judge::History;
use simulation::judge::orders::record::{Listing, Opening, OrderView, VenueOrder, VenueRequest, VenueTrade};
use simulation::judge::orders::{DeskConfiguration, Gateway, OrderRule, Record, examine};

const TERM: u64 = 3;

fn desk(may_arrive_late: bool) -> DeskConfiguration {
    let gateway = Some(Gateway { account: "main".into(), may_arrive_late, ..Gateway::default() });
    DeskConfiguration { account: "sim".into(), venue: "sim".into(), limits: None, gateway }
}

/// Returns an order without a granted lease: only the rules of sending matter here.
fn shown(status: &str) -> OrderView {
    OrderView {
        id: 12,
        client_order_id: "q12".into(),
        strategy: "s1".into(),
        key: "k1".into(),
        account: "main".into(),
        trader: "t".into(),
        symbol: "BTCUSDT".into(),
        is_buy: true,
        order_type: "LIMIT".into(),
        time_in_force: "GTC".into(),
        quantity: Decimal::ONE,
        price: Some(Decimal::from(100)),
        lease: "desk-1".into(),
        token: 10,
        authorized_serial: Some(12),
        timestamp_ms: 1000,
        window_ms: 100,
        status: status.into(),
        flags: Vec::new(),
        other_leg_id: None,
        filled: Decimal::ZERO,
        fills: Default::default(),
        serial: 30,
    }
}

fn arrived() -> VenueRequest {
    VenueRequest {
        address: "node1".into(),
        account: "main".into(),
        client_order_id: "q12".into(),
        arrived_ms: 1050,
        timestamp_ms: 1000,
        window_ms: 100,
    }
}

/// Returns a correct record: an open order that node 1 sent once.
fn right() -> Record {
    let listing: Listing = [(12, shown("OPEN"))].into();
    let mut record = Record { kept: listing.clone(), ends: vec![(1, listing)], ..Record::default() };
    record.ledger.arrived.push(arrived());
    record.ledger.orders.push(VenueOrder {
        account: "main".into(),
        client_order_id: "q12".into(),
        venue_order_id: "v12".into(),
        symbol: "BTCUSDT".into(),
        is_buy: true,
        order_type: "LIMIT".into(),
        quantity: Decimal::ONE,
        price: Some(Decimal::from(100)),
        executed: Decimal::ZERO,
        status: "NEW".into(),
        created_ms: 1050,
        updated_ms: 1050,
    });
    record.terms = [(12, TERM)].into();
    record.leaders = [(TERM, "node1".to_owned())].into();
    record
}

/// Returns the broken rules after a change to the correct record. No lease was granted here, so the rule
/// about tokens is left out.
fn broken(desk: &DeskConfiguration, change: impl FnOnce(&mut Record)) -> Vec<OrderRule> {
    let mut record = right();
    change(&mut record);
    let rules = examine(&record, &History::default(), desk).into_iter().map(|wrong| wrong.rule);
    rules.filter(|rule| *rule != OrderRule::FencedServed).collect()
}

#[test]
fn order_sent_once_passes() {
    assert_eq!(broken(&desk(false), |_| {}), []);
}

#[test]
fn second_request_is_reported() {
    assert_eq!(broken(&desk(false), |record| record.ledger.arrived.push(arrived())), [OrderRule::SentTwice]);
}

#[test]
fn request_must_be_as_authorised() {
    let other = |change: fn(&mut VenueRequest)| {
        broken(&desk(false), |record| record.ledger.arrived.iter_mut().for_each(change))
    };
    assert_eq!(other(|it| it.timestamp_ms += 1), [OrderRule::SentOtherwise]);
    assert_eq!(other(|it| it.window_ms += 1), [OrderRule::SentOtherwise]);
    assert_eq!(other(|it| it.address = "node2".into()), [OrderRule::SentByAnother]);
    assert_eq!(other(|it| it.client_order_id = "q13".into()), [OrderRule::Unauthorized]);
}

#[test]
fn late_request_is_reported_unless_delayed() {
    let late = |record: &mut Record| record.ledger.arrived[0].arrived_ms = 1101;
    assert_eq!(broken(&desk(false), late), [OrderRule::SentLate]);
    assert_eq!(broken(&desk(true), late), []);
}

#[test]
fn unknown_outcome_must_not_last() {
    let at_the_end = |status: &'static str| {
        broken(&desk(false), move |record| {
            record.ledger.orders.clear();
            record.ends[0].1.insert(12, shown(status));
        })
    };
    assert_eq!(at_the_end("SUBMITTING"), [OrderRule::Unresolved]);
    assert_eq!(at_the_end("SUBMIT_UNKNOWN"), [OrderRule::Unresolved]);
    assert_eq!(at_the_end("NEVER_PLACED"), []);
    assert_eq!(at_the_end("OPEN"), [OrderRule::NotTheTruth]);
}

#[test]
fn live_order_must_not_show_closed() {
    let ended = |record: &mut Record| _ = record.ends[0].1.insert(12, shown("NEVER_PLACED"));
    assert_eq!(broken(&desk(false), ended), [OrderRule::NotTheTruth]);
}

#[test]
fn symbol_must_not_open_unseen() {
    let opened = |logged, at_ms| {
        broken(&desk(false), |record| {
            record.ledger.trades.push(VenueTrade {
                client_order_id: "q12".into(),
                quantity: Decimal::ONE,
                at_ms,
            });
            let traded = [(12, logged)].into();
            record.openings.push(Opening {
                term: TERM + 1,
                symbol: "BTCUSDT".into(),
                before_term_ms: 2000,
                traded,
            });
        })
    };
    assert_eq!(opened(Some(Decimal::ONE), 1999), []);
    assert_eq!(opened(Some(Decimal::ZERO), 2000), []);
    assert_eq!(opened(Some(Decimal::ZERO), 1999), [OrderRule::OpenedEarly]);
    assert_eq!(opened(None, 2000), [OrderRule::OpenedEarly]);
}
