use wire::v1;

use crate::fixture::Fixture;

fn report_on(order: &v1::Order) -> v1::OrderReport {
    let which = Some(v1::order_report::Which::ClientOrderId(order.client_order_id.clone()));
    v1::OrderReport { which, ..Default::default() }
}

fn fill(trade: &str, quantity: &str) -> v1::Fill {
    v1::Fill {
        trade_id: trade.into(),
        quantity: quantity.into(),
        price: "100".into(),
        commission: Some("0.1".into()),
        commission_asset: Some("USDT".into()),
        maker: Some(true),
        time_ms: Some(7),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bot_report_is_shown_as_unconfirmed() {
    let fixture = Fixture::new().await;
    let order = fixture.authorized("k1").await;
    let report = v1::OrderReport {
        acknowledged: true,
        venue_order_id: Some("v1".into()),
        cumulative_quantity: Some("0.4".into()),
        fills: vec![fill("t1", "0.4")],
        time_ms: 7,
        ..report_on(&order)
    };
    let reply = fixture.report(vec![report]).await.unwrap();
    assert!(reply.header.unwrap().serial > order.serial);
    let order = reply.results[0].order.clone().unwrap();
    assert_eq!(order.status(), v1::OrderStatus::PartiallyFilled);
    assert_eq!((order.filled_quantity.as_str(), order.venue_order_id.as_deref()), ("0.4", Some("v1")));
    assert_eq!(order.flags, ["unconfirmed"]);
    let expected = v1::Fill { venue_order_id: "v1".into(), ..fill("t1", "0.4") };
    assert_eq!(order.fills, [expected]);

    let ended = v1::OrderReport {
        ended: v1::OrderStatus::Filled.into(),
        cumulative_quantity: Some("1".into()),
        ..report_on(&order)
    };
    let order = fixture.report(vec![ended]).await.unwrap().results[0].order.clone().unwrap();
    assert_eq!((order.status(), order.filled_quantity.as_str()), (v1::OrderStatus::Filled, "1"));
    // The fills add up to only 0.4 of the reported quantity of 1.
    assert_eq!(order.flags, ["fills_pending", "unconfirmed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn reported_facts_set_order_status() {
    let fixture = Fixture::new().await;
    type Change = fn(&mut v1::OrderReport);
    let cases: [(Change, v1::OrderStatus, Option<&str>); 5] = [
        (
            |report| report.not_sent = true,
            v1::OrderStatus::Denied,
            Some("not sent: its sender withheld it, and recorded no cause"),
        ),
        (
            |report| report.unknown = v1::UnknownCause::Timeout.into(),
            v1::OrderStatus::SubmitUnknown,
            Some("timeout"),
        ),
        (
            |report| {
                report.ended = v1::OrderStatus::Rejected.into();
                (report.code, report.reason) = ("-2010".into(), "no money".into());
            },
            v1::OrderStatus::Rejected,
            Some("-2010: no money"),
        ),
        (
            |report| {
                report.ended = v1::OrderStatus::Expired.into();
                (report.cumulative_quantity, report.reason) = (Some("0".into()), "ioc".into());
            },
            v1::OrderStatus::Expired,
            Some("ioc"),
        ),
        (|report| report.acknowledged = true, v1::OrderStatus::Open, None),
    ];
    for (number, (change, status, reason)) in cases.into_iter().enumerate() {
        let order = fixture.authorized(&format!("k{number}")).await;
        let mut report = report_on(&order);
        change(&mut report);
        let order = fixture.report(vec![report]).await.unwrap().results[0].order.clone().unwrap();
        assert_eq!((order.status(), order.reason.as_deref()), (status, reason));
    }
    // Only the order with the timeout has an unknown state.
    let unresolved = v1::ListOrdersRequest { unresolved: true, ..Default::default() };
    assert_eq!(fixture.list(unresolved).await.orders.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_outcome_applies_to_last_cancel() {
    let fixture = Fixture::new().await;
    let order = fixture.authorized("k1").await;
    let open = v1::OrderReport { acknowledged: true, ..report_on(&order) };
    fixture.report(vec![open]).await.unwrap();
    for (outcome, status) in [
        (v1::CancelOutcome::Unknown, v1::OrderStatus::PendingCancel),
        (v1::CancelOutcome::Refused, v1::OrderStatus::Open),
        (v1::CancelOutcome::Done, v1::OrderStatus::Canceled),
    ] {
        fixture.cancel(order.order_id).await.unwrap();
        let report = v1::OrderReport { cancel: outcome.into(), ..report_on(&order) };
        let order = fixture.report(vec![report]).await.unwrap().results[0].order.clone().unwrap();
        assert_eq!(order.status(), status, "{outcome:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_order_does_not_block_reports() {
    let fixture = Fixture::new().await;
    let order = fixture.authorized("k1").await;
    let unknown = v1::OrderReport {
        which: Some(v1::order_report::Which::OrderId(1_000_000)),
        acknowledged: true,
        ..Default::default()
    };
    let known = v1::OrderReport { acknowledged: true, ..report_on(&order) };
    let reply = fixture.report(vec![unknown.clone(), known]).await.unwrap();
    assert_eq!(
        (reply.results[0].order.is_none(), &*reply.results[0].denials[0].reason),
        (true, "UNKNOWN_ORDER")
    );
    assert_eq!(reply.results[1].order.as_ref().unwrap().status(), v1::OrderStatus::Open);
    let refused = fixture.report(vec![unknown]).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::UnknownOrder));
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_reports_list_all_errors() {
    let fixture = Fixture::new().await;
    let order = fixture.authorized("k1").await;
    let silent = report_on(&order);
    let unsure = v1::OrderReport { ended: v1::OrderStatus::Canceled.into(), ..report_on(&order) };
    let open =
        v1::OrderReport { ended: v1::OrderStatus::Open.into(), acknowledged: true, ..report_on(&order) };
    let nameless = v1::OrderReport { acknowledged: true, ..Default::default() };
    let newer = v1::OrderReport { unknown: 77, acknowledged: true, ..report_on(&order) };
    let half = v1::Fill { commission_asset: None, ..fill("t1", "-1") };
    let half = v1::OrderReport { fills: vec![half], ..report_on(&order) };
    let refused = fixture.report(vec![silent, unsure, open, nameless, newer, half]).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::Invalid));
    for about in [
        "reports[0].acknowledged: missing",
        "reports[1].cumulative_quantity: missing",
        "reports[2].ended: must be",
        "reports[3].order_id: missing",
        "reports[4].unknown: unknown value 77",
        "reports[5].fills.venue_order_id: missing",
        "reports[5].fills.commission: must be set",
    ] {
        assert!(refused.message().contains(about), "{about:?} is not in {:?}", refused.message());
    }

    // These errors show only after the form of all reports has passed.
    let negative = v1::OrderReport {
        fills: vec![fill("t1", "-1")],
        cumulative_quantity: Some("-1".into()),
        venue_order_id: Some("v".into()),
        ..report_on(&order)
    };
    let refused = fixture.report(vec![negative]).await.unwrap_err();
    let expected =
        "reports[0].quantity must be above zero; reports[0].filled_quantity must not be below zero";
    assert_eq!(refused.message(), expected);

    // 17 reports of two facts each exceed the limit of 32 facts.
    let many = vec![v1::OrderReport { acknowledged: true, not_sent: true, ..report_on(&order) }; 17];
    assert!(fixture.report(many).await.unwrap_err().message().contains("34 facts"));
    assert_eq!(fixture.get(order.order_id).await.unwrap().serial, order.serial, "nothing was said of it");
}
