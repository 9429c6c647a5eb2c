//! Tests of the checkers of a futures account, on the smallest records that break their rules.

use rust_decimal::Decimal;
use simulation::judge::futures::record::{
    Books, Comparison, Fills, Ledger, LoggedOrder, VenueOrder, VenueRequest, VenueTrade,
};
use simulation::judge::futures::{Record, differences, examine};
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
        trades: vec![VenueTrade {
            position: long,
            quantity: Decimal::TWO,
            venue_order_id: "5".into(),
            at_ms: 0,
        }],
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

/// Adds an open stop to both sides, with this status in the log. It is against the position if it `protects`.
fn add_stop(comparison: &mut Comparison, id: u64, status: &str, protects: bool) {
    let client_order_id = format!("stop{id}");
    let position = comparison.ledger.positions.keys().next().filter(|_| protects).cloned();

    comparison.ledger.orders.push(VenueOrder {
        client_order_id: client_order_id.clone(),
        is_stop: true,
        protects: position,
        status: "NEW".into(),
        ..VenueOrder::default()
    });
    comparison.books.orders.push(LoggedOrder {
        id,
        client_order_id,
        is_authorized: true,
        status: status.into(),
        ..LoggedOrder::default()
    });
}

#[test]
fn only_last_stop_may_wait_for_its_bot() {
    let hanging_cancels = |protects, has_successor| {
        let mut comparison = right().comparisons.remove(0);
        add_stop(&mut comparison, 20, "PENDING_CANCEL", protects);
        if has_successor {
            add_stop(&mut comparison, 21, "OPEN", true);
        }
        differences(&comparison).len()
    };

    assert_eq!(hanging_cancels(true, false), 0);
    assert_eq!(hanging_cancels(false, false), 1);
    assert_eq!(hanging_cancels(true, true), 1);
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

/// Returns a record in one-way mode with a limit of 1: a purchase of 1, the sale that closes it, and two
/// entries that sell 1 each. The orders have the ids 10 to 40, and are requested and filled at as many
/// milliseconds.
fn reversed_twice() -> Record {
    let mut comparison = Comparison::default();
    for (id, quantity, is_reducing) in [(10_u8, 1, false), (20, -1, true), (30, -1, false), (40, -1, false)] {
        let name = id.to_string();
        comparison.books.orders.push(LoggedOrder {
            id: id.into(),
            client_order_id: name.clone(),
            venue_order_id: Some(name.clone()),
            is_authorized: true,
            ..LoggedOrder::default()
        });

        let ledger = &mut comparison.ledger;
        ledger.orders.push(VenueOrder {
            client_order_id: name.clone(),
            venue_order_id: Some(name.clone()),
            is_reducing,
            ..VenueOrder::default()
        });
        ledger.requests.push(VenueRequest {
            client_order_id: name.clone(),
            arrived_ms: id.into(),
            ..VenueRequest::default()
        });
        ledger.trades.push(VenueTrade {
            position: (String::new(), "BOTH".into()),
            quantity: Decimal::new(quantity, 0),
            venue_order_id: name,
            at_ms: id.into(),
        });
    }
    Record { position_max: Some(Decimal::ONE), comparisons: vec![comparison], ..Record::default() }
}

#[test]
fn only_unseen_liquidation_excuses_excess() {
    let is_reported = |is_forced: bool, logged_id: u64, change: fn(&mut Ledger)| {
        let mut record = reversed_twice();
        let Comparison { books, ledger } = &mut record.comparisons[0];
        books.orders[1].id = logged_id;
        books.orders[1].is_forced = is_forced;
        ledger.orders[1].is_forced = is_forced;
        change(ledger);
        examine(&record).iter().any(|violation| violation.rule == OrderRule::LimitPassed)
    };

    assert!(!is_reported(true, 41, |_| {}));
    assert!(is_reported(true, 39, |_| {}), "the log knew of it before the last entry");
    assert!(is_reported(false, 41, |_| {}), "a reducing order has closed the position");
    assert!(is_reported(true, 41, |ledger| ledger.trades[1].at_ms = 41), "both entries were resting by then");
    assert!(
        is_reported(true, 41, |ledger| ledger.trades[3].quantity = Decimal::new(-11, 1)),
        "it explains only 1"
    );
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
