//! Tests of the checkers of a futures account, on the smallest records that break their rules.

use rust_decimal::Decimal;
use simulation::judge::futures::record::{
    Books, Comparison, Fills, Ledger, LoggedOrder, VenueOrder, VenueRequest, VenueTrade,
};
use simulation::judge::futures::{Record, examine};
use simulation::judge::orders::OrderRule;

/// Returns a correct record: a stop that has triggered, and has opened a long position of 2.
fn right() -> Record {
    let long = ("BTCUSDT".to_owned(), "LONG".to_owned());
    let fills = Fills::from([("7".to_owned(), [Decimal::TWO, Decimal::TEN, Decimal::ZERO])]);

    let logged = LoggedOrder {
        client_order_id: "q12".into(),
        is_authorized: true,
        has_triggered: true,
        status: "FILLED".into(),
        fills: fills.clone(),
        ..LoggedOrder::default()
    };
    let entered = VenueOrder {
        client_order_id: "q12".into(),
        venue_order_id: Some("5".into()),
        is_stop: true,
        status: "FILLED".into(),
        fills,
        ..VenueOrder::default()
    };

    let books =
        Books { orders: vec![logged], positions: [(long.clone(), Decimal::TWO)].into(), ..Books::default() };
    let ledger = Ledger {
        orders: vec![entered],
        trades: vec![VenueTrade { position: long, quantity: Decimal::TWO }],
        positions: books.positions.clone(),
        requests: vec![request(None), request(Some(Decimal::ONE))],
        ..Ledger::default()
    };
    Record {
        position_max: Some(Decimal::TWO),
        amendments: [("q12".to_owned(), Decimal::ONE)].into(),
        comparisons: vec![Comparison { books, ledger }],
        ..Record::default()
    }
}

fn request(amends_to: Option<Decimal>) -> VenueRequest {
    VenueRequest { client_order_id: "q12".into(), amends_to, ..VenueRequest::default() }
}

fn broken_rules(change: impl FnOnce(&mut Record)) -> Vec<OrderRule> {
    let mut record = right();
    change(&mut record);
    examine(&record).into_iter().map(|violation| violation.rule).collect()
}

#[test]
fn correct_futures_record_passes() {
    assert_eq!(broken_rules(|_| {}), []);
}

#[test]
fn each_difference_from_ledger_is_reported() {
    let changes: [fn(&mut Books); 7] = [
        |books| books.wallet += Decimal::new(1, 8),
        |books| books.positions = [(("BTCUSDT".into(), "SHORT".into()), Decimal::TWO)].into(),
        |books| books.orders.push(LoggedOrder { status: "FILLED".into(), ..LoggedOrder::default() }),
        |books| books.orders[0].status = "OPEN".into(),
        |books| books.orders[0].fills.clear(),
        |books| books.orders[0].flags.push("quarantined".into()),
        |books| books.findings.push("position".into()),
    ];
    for change in changes {
        assert_eq!(broken_rules(|record| change(&mut record.comparisons[0].books)), [OrderRule::NotTheTruth]);
    }
}

#[test]
fn repeated_or_unrequested_request_is_reported() {
    for (amends_to, rule) in [
        (None, OrderRule::SentTwice),
        (Some(Decimal::ONE), OrderRule::SentTwice),
        (Some(Decimal::TEN), OrderRule::Unauthorized),
    ] {
        assert_eq!(
            broken_rules(|record| record.comparisons[0].ledger.requests.push(request(amends_to))),
            [rule]
        );
    }
}

#[test]
fn side_beyond_limit_is_reported() {
    assert_eq!(broken_rules(|record| record.position_max = Some(Decimal::ONE)), [OrderRule::LimitPassed]);
}

#[test]
fn position_after_flatten_is_reported() {
    let flatten = |record: &mut Record| record.flattens.push(record.comparisons[0].ledger.clone());
    assert_eq!(broken_rules(flatten), [OrderRule::LeftOpen]);
}

#[test]
fn closing_order_must_be_reducing() {
    let close = |record: &mut Record| record.comparisons[0].books.orders[0].flags.push("closing".into());
    assert_eq!(broken_rules(close), [OrderRule::EntryPassed]);
}
