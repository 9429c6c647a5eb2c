//! Tests of the checkers of cancels, exits and evicted keys, on the smallest records that break their rules.

use rust_decimal::Decimal;
use simulation::judge::History;
use simulation::judge::orders::OrderRule::{
    CanceledWithoutReason, EntryPassed, ExitRefused, KeyForgotten, LeftOpen, ListSplit, NewKeyRefused,
    NotTheTruth, SwitchIgnored,
};
use simulation::judge::orders::record::{
    BookedBalance, CallOutcome, CancelCall, KeyProbe, MassCancel, Order, OrderRequest, OrderTerms, OrderView,
    Subject, Switch, SwitchKind, VenueOrder,
};
use simulation::judge::orders::{DeskConfiguration, ExitTrader, Gateway, OrderRule, Record, examine};

use crate::orders::{entered, refused, shown, wanted};

/// The records here are too small for the other rules.
const RULES: [OrderRule; 9] = [
    LeftOpen,
    CanceledWithoutReason,
    ExitRefused,
    EntryPassed,
    SwitchIgnored,
    KeyForgotten,
    NewKeyRefused,
    ListSplit,
    NotTheTruth,
];

fn gateway() -> Gateway {
    let exit_trader =
        ExitTrader { strategy: "s1".into(), daily_loss_max: Decimal::from(7), may_begin_day: false };
    Gateway { account: "sim".into(), exit_trader: Some(exit_trader), ..Gateway::default() }
}

fn guarded() -> Gateway {
    Gateway { guarded_strategy: Some("s1".into()), ..gateway() }
}

fn broken(record: &Record, gateway: Gateway) -> Vec<OrderRule> {
    let desk = DeskConfiguration {
        account: "own".into(),
        venue: "sim".into(),
        limits: None,
        gateway: Some(gateway),
    };
    let rules = examine(record, &History::default(), &desk).into_iter().map(|wrong| wrong.rule);
    rules.filter(|rule| RULES.contains(rule)).collect()
}

/// Returns a record of one order, authorised at serial 12 under the token of serial 10. The exchange has it
/// in `status`, last changed at `updated_ms`.
fn one_order(status: &str, updated_ms: i64) -> Record {
    let order = shown(12, "k1");
    let mut record = Record::default();
    record.ledger.orders.push(VenueOrder { status: status.into(), updated_ms, ..entered(&order) });
    record.kept.insert(order.id, order);
    record
}

/// Returns a mass cancel that is in force from serial 20 to 30, and was reported as finished at 2000 ms.
fn mass_cancel(strategy: &str) -> MassCancel {
    let subject = Subject::Strategy(strategy.into());
    MassCancel { subject, engaged: Some(20), released: Some(30), finished_ms: Some(2000) }
}

#[test]
fn finished_mass_cancel_leaves_no_order() {
    let after = |status, updated_ms, strategy| {
        let record = Record { mass_cancels: vec![mass_cancel(strategy)], ..one_order(status, updated_ms) };
        broken(&record, gateway())
    };
    assert_eq!(after("CANCELED", 2000, "s1"), []);
    assert_eq!(after("NEW", 1050, "s2"), []);
    assert_eq!(after("NEW", 1050, "s1"), [LeftOpen]);
    assert_eq!(after("FILLED", 2001, "s1"), [LeftOpen]);
}

#[test]
fn last_mass_cancel_leaves_no_order() {
    let record = Record { after_last_mass_cancel: vec![entered(&shown(12, "k1"))], ..Record::default() };
    assert_eq!(broken(&record, gateway()), [LeftOpen]);
    assert_eq!(broken(&record, Gateway { stuck_symbol: Some("BTCUSDT".into()), ..gateway() }), []);
}

#[test]
fn lost_lease_leaves_no_order() {
    assert_eq!(broken(&one_order("CANCELED", 2000), guarded()), []);
    assert_eq!(broken(&one_order("NEW", 1050), gateway()), []);
    assert_eq!(broken(&one_order("NEW", 1050), guarded()), [LeftOpen]);
}

#[test]
fn cancel_needs_a_reason() {
    let canceled = |serial| Record { first_cancels: [(12, serial)].into(), ..one_order("CANCELED", 2000) };
    assert_eq!(broken(&canceled(25), gateway()), [CanceledWithoutReason]);

    let in_mass = |serial| Record { mass_cancels: vec![mass_cancel("s1")], ..canceled(serial) };
    assert_eq!(broken(&in_mass(25), gateway()), []);
    assert_eq!(broken(&in_mass(31), gateway()), [CanceledWithoutReason]);

    let got = CallOutcome::Answer { at_ns: 1, value: 25 };
    let (client_order_id, lease) = ("q12".into(), "desk-1".into());
    let cancel = CancelCall { node: 1, invoked_ns: 0, client_order_id, lease, token: 10, got };
    assert_eq!(broken(&Record { cancels: vec![cancel], ..canceled(25) }, gateway()), []);

    let mut record = canceled(25);
    assert_eq!(broken(&record, guarded()), []);
    // The same token still trades after the cancel, so the lease was not lost.
    record.kept.insert(26, shown(26, "k2"));
    assert_eq!(broken(&record, guarded()), [CanceledWithoutReason]);
}

#[test]
fn list_has_both_legs_or_neither() {
    let mut record = Record { lists: vec![["k1".into(), "k2".into()]], ..one_order("NEW", 1050) };
    assert_eq!(broken(&record, gateway()), [ListSplit], "one leg is recorded");

    record.kept.insert(13, shown(13, "k2"));
    assert_eq!(broken(&record, gateway()), [ListSplit], "one leg is placed");

    record.ledger.orders.push(entered(&shown(13, "k2")));
    assert_eq!(broken(&record, gateway()), []);
}

#[test]
fn rounding_explains_one_unit_a_fill() {
    let differing = |fills_without_amount| {
        // The log expects two units of the last place, and the exchange has none.
        let rounded_balance = Some(BookedBalance { expected: Decimal::new(2, 8), fills_without_amount });
        broken(&Record { rounded_balance, ..Record::default() }, gateway())
    };
    assert_eq!(differing(2), []);
    assert_eq!(differing(1), [NotTheTruth]);
}

fn terms(is_buy: bool, quantity: i64, reduce_only: bool) -> OrderTerms {
    OrderTerms { is_buy, quantity: quantity.into(), reduce_only, ..wanted("k") }
}

/// Adds an order that was authorised and filled at `price`.
fn fill(record: &mut Record, wanted: OrderTerms, price: i64) {
    let shown = OrderView { is_buy: wanted.is_buy, ..shown(20 + record.asked.len() as u64, "k") };
    let fills = [(("t".into(), "v".into()), (wanted.quantity, price.into()))];
    record.ledger.fills.insert(shown.client_order_id.clone(), fills.into());

    let got = CallOutcome::Answer { at_ns: 5, value: Order { shown, existing: false } };
    record.asked.push(OrderRequest { node: 1, invoked_ns: 4, wanted, replaces: None, got });
}

/// Returns a record of a purchase of 10 at 100, and a sale of 8 at `price`. About 2 are left. With a sale at
/// 90 the loss exceeds the daily limit of 7; at 100 it does not.
fn round_trip(price: i64) -> Record {
    let mut record = Record::default();
    fill(&mut record, terms(true, 10, false), 100);
    fill(&mut record, terms(false, 8, true), price);
    record
}

fn mode(what: SwitchKind) -> Switch {
    let got = CallOutcome::Answer { at_ns: 2, value: 21 };
    Switch { what, subject: Subject::All, on: true, invoked_ns: 1, got }
}

#[test]
fn exit_must_not_be_refused() {
    // About 2 are left of the position, so a sale of 1 is an exit, and one of 3 is not.
    let refusal = |quantity, reason, what| {
        let mut record = Record { switches: vec![mode(what)], ..round_trip(90) };
        record.asked.push(refused(terms(false, quantity, true), reason));
        broken(&record, gateway())
    };
    assert_eq!(refusal(1, "LIMIT", SwitchKind::ReduceOnly), [ExitRefused]);
    assert_eq!(refusal(1, "INVALID_ORDER", SwitchKind::ReduceOnly), [ExitRefused]);
    assert_eq!(refusal(1, "MODE", SwitchKind::ReduceOnly), [ExitRefused]);
    assert_eq!(refusal(1, "MODE", SwitchKind::CancelOnly), []);
    assert_eq!(refusal(3, "LIMIT", SwitchKind::ReduceOnly), []);
}

#[test]
fn entry_must_not_pass_as_exit() {
    let after = |mut record: Record, wanted| {
        fill(&mut record, wanted, 100);
        broken(&record, gateway())
    };
    assert_eq!(after(round_trip(100), terms(true, 1, false)), []);
    assert_eq!(after(round_trip(90), terms(false, 1, false)), []);
    assert_eq!(after(round_trip(90), terms(true, 1, false)), [EntryPassed]);
    assert_eq!(after(round_trip(100), terms(true, 1, true)), [EntryPassed]);
    assert_eq!(after(round_trip(100), terms(false, 3, true)), [EntryPassed]);

    let in_mode = Record { switches: vec![mode(SwitchKind::ReduceOnly)], ..round_trip(100) };
    assert_eq!(after(in_mode, terms(true, 1, false)), [SwitchIgnored]);
}

#[test]
fn evicted_key_must_not_be_new() {
    let probe = |used_by, got| {
        let key_probes = vec![KeyProbe { key: "k1".into(), used_by, got }];
        broken(&Record { key_probes, ..Record::default() }, gateway())
    };
    let order = |value| CallOutcome::Answer { at_ns: 1, value };
    let refusal = |reason: &str| CallOutcome::Refused { at_ns: 1, reasons: vec![reason.into()] };
    assert_eq!(probe(Some(12), order(12)), []);
    assert_eq!(probe(Some(12), refusal("KEY_TOO_OLD")), []);
    assert_eq!(probe(Some(12), order(13)), [KeyForgotten]);
    assert_eq!(probe(Some(12), refusal("EXPIRED")), [KeyForgotten]);
    assert_eq!(probe(None, refusal("EXPIRED")), []);
    assert_eq!(probe(None, refusal("KEY_TOO_OLD")), [NewKeyRefused]);
}
