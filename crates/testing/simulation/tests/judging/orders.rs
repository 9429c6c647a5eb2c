//! Tests of the checkers of orders: one correct record, and for each rule the smallest change that breaks it.

use std::collections::BTreeSet;

use rust_decimal::Decimal;
use simulation::judge::orders::record::{
    CallOutcome, CancelCall, Listing, Order, OrderRequest, OrderTerms, OrderView, ReportCall, ReportContent,
    StateWrite, Subject, Switch, SwitchKind, VenueOrder,
};
use simulation::judge::orders::{DeskConfiguration, Limits, OrderRule, Record, examine};
use simulation::judge::{Call, History, Lease, Operation, Outcome, Reply};

/// Tokens: with epoch 0 they equal the serials of their grants.
const FIRST: u64 = 10;
const SECOND: u64 = 20;

fn desk() -> DeskConfiguration {
    let limits = Some(Limits { open_orders: 2, position: Decimal::from(5) });
    DeskConfiguration { account: "sim".into(), venue: "sim".into(), limits, gateway: None }
}

fn grant(token: u64) -> Operation {
    let lease = Lease { holder: "t".into(), token, ttl_ms: Some(1000), remaining_ms: Some(1000) };
    Operation {
        client: 1,
        node: 1,
        key: "desk-1".into(),
        call: Call::Acquire { holder: "t".into(), ttl_ms: 1000, take_over: false },
        invoked_ns: 0,
        outcome: Outcome::Returned {
            at_ns: 1,
            reply: Reply::Acquired(lease),
            serial: Some(token),
            index: None,
            repeated: false,
        },
    }
}

fn history() -> History {
    History { operations: vec![grant(FIRST), grant(SECOND)] }
}

pub(crate) fn wanted(key: &str) -> OrderTerms {
    OrderTerms {
        strategy: "s1".into(),
        key: key.into(),
        account: "sim".into(),
        trader: "t".into(),
        symbol: "BTCUSDT".into(),
        is_buy: true,
        order_type: "LIMIT".into(),
        time_in_force: "GTC".into(),
        quantity: Decimal::ONE,
        price: Some(Decimal::from(100)),
        reduce_only: false,
        lease: "desk-1".into(),
        token: FIRST,
    }
}

/// Returns an order whose id is the serial of its authorisation. It buys 1, and may reach the exchange until
/// 1100 ms.
pub(crate) fn shown(id: u64, key: &str) -> OrderView {
    let wanted = wanted(key);
    OrderView {
        id,
        client_order_id: format!("q{id}"),
        strategy: wanted.strategy,
        key: wanted.key,
        account: wanted.account,
        trader: wanted.trader,
        symbol: wanted.symbol,
        is_buy: wanted.is_buy,
        order_type: wanted.order_type,
        time_in_force: wanted.time_in_force,
        quantity: wanted.quantity,
        price: wanted.price,
        lease: wanted.lease,
        token: wanted.token,
        authorized_serial: Some(id),
        timestamp_ms: 1000,
        window_ms: 100,
        status: "SUBMITTING".into(),
        flags: Vec::new(),
        other_leg_id: None,
        filled: Decimal::ZERO,
        fills: Default::default(),
        serial: id,
    }
}

fn asked(shown: OrderView, existing: bool) -> OrderRequest {
    let wanted = OrderTerms { token: shown.token, ..wanted(&shown.key) };
    let got = CallOutcome::Answer { at_ns: 5, value: Order { shown, existing } };
    OrderRequest { node: 1, invoked_ns: 4, wanted, replaces: None, got }
}

pub(crate) fn refused(wanted: OrderTerms, reason: &str) -> OrderRequest {
    let got = CallOutcome::Refused { at_ns: 5, reasons: vec![reason.into()] };
    OrderRequest { node: 1, invoked_ns: 4, wanted, replaces: None, got }
}

pub(crate) fn entered(shown: &OrderView) -> VenueOrder {
    VenueOrder {
        account: shown.account.clone(),
        client_order_id: shown.client_order_id.clone(),
        venue_order_id: format!("v{}", shown.id),
        symbol: shown.symbol.clone(),
        is_buy: shown.is_buy,
        order_type: shown.order_type.clone(),
        quantity: shown.quantity,
        price: shown.price,
        executed: Decimal::ZERO,
        status: "NEW".into(),
        created_ms: 1050,
        updated_ms: 1050,
    }
}

fn told(client_order_id: &str, said: ReportContent) -> ReportCall {
    ReportCall {
        client_order_id: client_order_id.into(),
        invoked_ns: 6,
        got: CallOutcome::Answer { at_ns: 7, value: 30 },
        said,
    }
}

/// Returns a correct record: one order that was authorised, entered the exchange, was reported and is shown
/// by two nodes.
fn right() -> Record {
    let alive = OrderView { status: "OPEN".into(), serial: 30, ..shown(12, "k1") };
    let listing: Listing = [(12, alive)].into();
    let mut record = Record::default();
    record.asked.push(asked(shown(12, "k1"), false));
    record.asked.push(asked(shown(12, "k1"), true));
    record.told.push(told("q12", ReportContent { alive: true, ..ReportContent::default() }));
    record.ledger.orders.push(entered(&shown(12, "k1")));
    record.kept = listing.clone();
    record.ends = vec![(1, listing.clone()), (2, listing)];
    record.switched = Some(BTreeSet::new());
    record
}

fn kill(on: bool, serial: u64) -> Switch {
    let subject = Subject::Strategy("s1".into());
    Switch {
        what: SwitchKind::Kill,
        subject,
        on,
        invoked_ns: 1,
        got: CallOutcome::Answer { at_ns: 2, value: serial },
    }
}

fn broken(record: &Record) -> Vec<OrderRule> {
    examine(record, &history(), &desk()).iter().map(|wrong| wrong.rule).collect()
}

/// Returns the broken rules after a change to the correct record.
fn changed(change: impl FnOnce(&mut Record)) -> Vec<OrderRule> {
    let mut record = right();
    change(&mut record);
    broken(&record)
}

/// Adds an order that only the log has.
fn with(record: &mut Record, shown: OrderView) {
    let listings = record.ends.iter_mut().map(|(_, listing)| listing);
    for listing in listings.chain([&mut record.kept]) {
        listing.insert(shown.id, shown.clone());
    }
}

#[test]
fn correct_record_passes() {
    assert_eq!(changed(|_| {}), []);
    assert_eq!(changed(|record| record.asked.push(refused(wanted("k2"), "LIMIT"))), []);
    assert_eq!(changed(|record| record.switches = vec![kill(true, 13), kill(false, 40)]), []);
}

#[test]
fn key_stands_for_one_order() {
    let again = |id, key| changed(move |record| record.asked.push(asked(shown(id, key), true)));
    assert!(again(13, "k1").contains(&OrderRule::KeyTwice));
    assert!(again(12, "k2").contains(&OrderRule::KeyTwice));
    assert_eq!(
        changed(|record| record.asked.push(asked(shown(12, "k1"), false))),
        [OrderRule::AuthorizedTwice]
    );
    let other = |record: &mut Record| record.asked[1].wanted.quantity = Decimal::TWO;
    assert_eq!(changed(other), [OrderRule::OtherOrder]);
}

#[test]
fn new_token_makes_no_duplicate_key() {
    let again = refused(OrderTerms { token: SECOND, ..wanted("k1") }, "DUPLICATE_KEY");
    assert_eq!(changed(|record| record.asked.push(again)), [OrderRule::NotDuplicate]);
    let other = refused(OrderTerms { quantity: Decimal::TWO, ..wanted("k1") }, "DUPLICATE_KEY");
    assert_eq!(changed(|record| record.asked.push(other)), []);
}

#[test]
fn fenced_token_authorises_nothing() {
    let late = |token, id| changed(move |record| with(record, OrderView { token, ..shown(id, "k2") }));
    assert_eq!(late(FIRST, 19), []);
    assert_eq!(late(FIRST, 21), [OrderRule::FencedServed]);
    assert_eq!(late(SECOND, 21), []);
    assert_eq!(late(SECOND, 19), [OrderRule::FencedServed], "before it was granted");
    assert_eq!(late(15, 21), [OrderRule::FencedServed], "never granted");
    let cancel = CancelCall {
        node: 1,
        invoked_ns: 1,
        client_order_id: "q12".into(),
        lease: "desk-1".into(),
        token: FIRST,
        got: CallOutcome::Answer { at_ns: 2, value: 22 },
    };
    assert_eq!(
        changed(|record| {
            record.cancels.push(cancel);
            record.told[0].said.cancel_refused = true;
        }),
        [OrderRule::FencedServed]
    );
    let fenced = |token| refused(OrderTerms { token, ..wanted("k2") }, "FENCED");
    assert_eq!(changed(|record| record.asked.push(fenced(FIRST))), []);
    assert_eq!(changed(|record| record.asked.push(fenced(SECOND))), [OrderRule::FencedWithoutReason]);
}

#[test]
fn switch_blocks_authorisation() {
    // The order was authorised at serial 12.
    let around =
        |from, until| changed(move |record| record.switches = vec![kill(true, from), kill(false, until)]);
    assert_eq!(around(11, 13), [OrderRule::SwitchIgnored]);
    assert_eq!(around(8, 11), []);
    let another = Subject::Strategy("s2".into());
    let of_another = changed(|record| {
        record.switches = vec![kill(true, 11), kill(false, 13)];
        record.switches.iter_mut().for_each(|switch| switch.subject = another.clone());
    });
    assert_eq!(of_another, []);
    let unknown = changed(|record| {
        record.switches = vec![kill(true, 11), kill(false, 13)];
        record.switches[1].got = CallOutcome::Unknown;
    });
    assert_eq!(unknown, [], "it may have been taken back at once");
    let killed = refused(wanted("k2"), "KILLED");
    assert_eq!(changed(|record| record.asked.push(killed)), [OrderRule::SwitchedWithoutReason]);
}

#[test]
fn halted_order_must_not_be_replaced() {
    let replacing = |what| {
        changed(move |record| {
            let switch = |switch| Switch { what, subject: Subject::Trader("t".into()), ..switch };
            record.switches = vec![switch(kill(true, 13)), switch(kill(false, 14))];
            let of_another = OrderTerms { trader: "u".into(), ..wanted("k2") };
            record.asked.push(OrderRequest { replaces: Some("q12".into()), ..refused(of_another, "MODE") });
        })
    };
    assert_eq!(replacing(SwitchKind::Halted), []);
    assert_eq!(replacing(SwitchKind::CancelOnly), [OrderRule::SwitchedWithoutReason]);
}

#[test]
fn limits_are_never_exceeded() {
    // The record has one open purchase of 1. The limits are two open orders and a position of 5.
    let more = |count: u64, quantity: i64| {
        changed(move |record| {
            for at in 0..count {
                let quantity = Decimal::from(quantity);
                let key = format!("k{}", at + 2);
                with(record, OrderView { quantity, ..shown(13 + at, &key) });
            }
        })
    };
    assert_eq!(more(1, 4), []);
    assert_eq!(more(2, 1), [OrderRule::LimitPassed], "three are open");
    assert_eq!(more(1, 5), [OrderRule::LimitPassed], "a position of six");
    let ended = changed(|record| {
        for id in [13, 40] {
            with(record, shown(id, &format!("k{id}")));
        }
        record.kept.get_mut(&40).unwrap().token = SECOND;
        for at in 0..2 {
            record.ends[at].1.get_mut(&40).unwrap().token = SECOND;
        }
        let canceled = ReportContent { cancel_done: true, ..ReportContent::default() };
        record.told.push(ReportCall { got: CallOutcome::Unknown, ..told("q13", canceled) });
    });
    assert_eq!(ended, [], "one of the three may have ended");
}

#[test]
fn acknowledged_data_is_never_lost() {
    let gone = changed(|record| {
        record.kept.clear();
        record.ledger.orders.clear();
        record.ends.clear();
    });
    // Two answers showed the order.
    assert_eq!(gone, [OrderRule::Lost, OrderRule::Lost]);
    let said = |said: ReportContent| changed(move |record| record.told.push(told("q12", said)));
    assert_eq!(
        said(ReportContent { ended: Some("CANCELED".into()), ..ReportContent::default() }),
        [OrderRule::Lost]
    );
    assert_eq!(said(ReportContent { filled: Decimal::ONE, ..ReportContent::default() }), [OrderRule::Lost]);
    let fills = [(("1".to_owned(), "v12".to_owned()), (Decimal::ONE, Decimal::ONE))].into();
    assert_eq!(said(ReportContent { fills, ..ReportContent::default() }), [OrderRule::Lost]);
    let older = changed(|record| record.kept.get_mut(&12).unwrap().serial = 11);
    assert_eq!(older, [OrderRule::Lost, OrderRule::Lost]);
    assert_eq!(changed(|record| record.switches = vec![kill(true, 40)]), [OrderRule::Lost]);
    assert_eq!(changed(|record| record.configured_otherwise.push("it".into())), [OrderRule::Lost]);
    let unknown = changed(|record| {
        let got = CallOutcome::Refused { at_ns: 8, reasons: Vec::new() };
        record.told.push(ReportCall { got, ..told("q12", ReportContent::default()) });
    });
    assert_eq!(unknown, [OrderRule::Lost], "an order that a report did not find");
}

#[test]
fn unauthorised_order_at_exchange_is_reported() {
    assert_eq!(changed(|record| record.ledger.orders[0].created_ms = 1101), [OrderRule::Unauthorized]);
    assert_eq!(changed(|record| record.ledger.orders[0].price = None), [OrderRule::Unauthorized]);
    let foreign = entered(&shown(99, "k9"));
    assert_eq!(changed(|record| record.ledger.orders.push(foreign)), [OrderRule::Unauthorized]);
}

#[test]
fn nodes_show_orders_as_exchange_does() {
    // One violation for each of the two nodes.
    let both = [OrderRule::NotTheTruth, OrderRule::NotTheTruth];
    assert_eq!(changed(|record| record.ledger.orders[0].executed = Decimal::ONE), both);
    assert_eq!(changed(|record| record.ledger.orders[0].status = "CANCELED".into()), both);
    let fills = [(("1".to_owned(), "v12".to_owned()), (Decimal::ONE, Decimal::ONE))].into();
    assert_eq!(changed(|record| drop(record.ledger.fills.insert("q12".into(), fills))), both);
    let never_there = OrderView { status: "OPEN".into(), ..shown(13, "k2") };
    assert_eq!(changed(|record| with(record, never_there)), both);
    let apart = changed(|record| record.ends[0].1.get_mut(&12).unwrap().serial = 31);
    assert_eq!(apart, [OrderRule::NodesDiffer]);
}

#[test]
fn order_and_state_go_together() {
    let with_keys = |record: &mut Record, keys: &[&str]| {
        record.state = Some([("desk-1".into(), keys.iter().map(ToString::to_string).collect())].into());
    };
    assert_eq!(changed(|record| with_keys(record, &["k1"])), []);
    assert_eq!(changed(|record| with_keys(record, &[])), [OrderRule::StateApart]);

    let of_denied_order = changed(|record| {
        with(record, OrderView { authorized_serial: None, status: "DENIED".into(), ..shown(13, "k2") });
        with_keys(record, &["k1", "k2"]);
    });
    assert_eq!(of_denied_order, [OrderRule::StateApart]);
}

#[test]
fn fenced_write_of_state_is_reported() {
    let write_at = |serial| {
        changed(|record| {
            record.state_writes.push(StateWrite { lease: "desk-1".into(), token: FIRST, serial })
        })
    };
    assert_eq!([write_at(SECOND - 1), write_at(SECOND + 1)], [vec![], vec![OrderRule::FencedServed]]);
}
