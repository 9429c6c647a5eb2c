//! Tests orders, amendments and replacements: each is sent at most once, and its outcome claims no more than
//! is certain.
//!
//! `fixture.account` is the adapter, and `fixture.inject_fault` makes the simulated exchange behind it
//! mishandle the next such request. `summary` gives each report as a word or two; "Done" is the success of a
//! cancel.

use std::collections::BTreeSet;

use domain::orders::PositionSide;
use domain::orders::amendment::Size;
use domain::orders::intent::{OrderType, Side};
use domain::{Serial, VenueOrderId};
use serde_json::{Value, json};
use tokio::time::Instant;
use venue::{AmendRequest, NotSentReason, Outcome, Placement, Resolution, Signal};

use super::fixture::{Fixture, HOUR_MS, ORDER, STOP, accepted, fills, summary};
use crate::fixture::{OPEN_GATE, WINDOW_MS, order_query, order_ref, parsed};

/// Returns the fault by which the exchange gives the error `signal`, after it has executed the request or
/// without that.
fn error_answer(signal: &str, executed: bool) -> Value {
    json!({"answer": {"signal": signal, "executed": executed}})
}

/// Returns each fault with whether it proves a refusal.
fn faults() -> Vec<(Value, bool)> {
    let mut faults = vec![
        (json!("drop_request"), false),
        (json!("drop_response"), false),
        (json!({"hang": {"ms": 12_000, "executed": true}}), false),
        (json!({"cut_body": {"after_bytes": 5}}), false),
        (json!({"delay": {"before_ms": 2_500}}), true),
    ];
    for signal in ["unknown_error", "internal_failure", "request_timeout", "bad_gateway"] {
        faults.extend([true, false].map(|executed| (error_answer(signal, executed), false)));
    }
    for signal in ["unavailable", "throttled", "outside_engine_window", "too_many_requests", "banned"] {
        faults.push((error_answer(signal, false), true));
    }
    faults
}

/// Returns an amendment of an order to this quantity and price, authorised now.
fn amendment(fixture: &Fixture, order: &Placement, quantity: &str, price: &str) -> AmendRequest {
    AmendRequest {
        order: order_ref(order),
        serial: Serial(9),
        side: order.intent.side,
        reduce_only: order.intent.reduce_only,
        size: Size { quantity: parsed(quantity), price: parsed(price) },
        timestamp_ms: fixture.now_ms(),
        window_ms: WINDOW_MS,
    }
}

/// For each fault the outcome is "refused" only if the fault proves that, and otherwise "unknown". A query
/// then finds the order exactly if the exchange has it.
#[tokio::test(start_paused = true)]
async fn orders_and_stops_are_sent_once() {
    for (path, list) in [(ORDER, "orders"), (STOP, "algo_orders")] {
        for (fault, is_refusal) in faults() {
            let fixture = Fixture::new().await;
            let order = if path == STOP { fixture.stop(1) } else { fixture.limit_buy(1) };
            fixture.inject_fault("POST", path, fault.clone()).await;

            let outcome = fixture.account.place(&order, OPEN_GATE).await.outcome;
            let placed = fixture.listed(list).await.len();
            assert!(fixture.requests("POST", path).await <= 1, "{path} {fault}");
            match outcome {
                Outcome::Refused(_) => assert!(is_refusal && placed == 0, "{path} {fault}"),
                Outcome::Unknown(_) => assert!(!is_refusal, "{path} {fault}"),
                other => panic!("{path} {fault}: {other:?}"),
            }

            if !is_refusal {
                let is_found = matches!(fixture.resolve(order_query(&order)).await, Resolution::Found(_));
                assert_eq!(is_found, placed == 1, "{path} {fault}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn amendment_is_sent_once() {
    for (fault, is_refusal) in faults() {
        let fixture = Fixture::new().await;
        let order = fixture.limit_buy(1);
        fixture.place(&order).await;
        fixture.inject_fault("PUT", ORDER, fault.clone()).await;

        let outcome =
            fixture.account.amend(&amendment(&fixture, &order, "0.02", "58000"), OPEN_GATE).await.outcome;
        assert!(fixture.requests("PUT", ORDER).await <= 1, "{fault}");
        assert_eq!(matches!(outcome, Outcome::Refused(_)), is_refusal, "{fault}: {outcome:?}");
        assert_eq!(matches!(outcome, Outcome::Unknown(_)), !is_refusal, "{fault}: {outcome:?}");
    }
}

/// The order that has the id already may be this very order, so the refusal proves nothing.
#[tokio::test(start_paused = true)]
async fn duplicate_client_id_is_unknown() {
    let fixture = Fixture::new().await;
    fixture.place(&fixture.limit_buy(1)).await;
    let answer = fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Unknown(_)) && answer.signal == Signal::Healthy, "{answer:?}");
}

/// An overloaded exchange refuses an order that adds to the position. It still takes one that reduces it, and
/// the cancel of that.
#[tokio::test(start_paused = true)]
async fn overload_spares_cancels_and_reducing_orders() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    fixture.set("throttled", true).await;

    let answer = fixture.account.place(&fixture.limit_buy(2), OPEN_GATE).await;
    assert!(
        matches!(answer.outcome, Outcome::Refused(_)) && answer.signal == Signal::Overloaded,
        "{answer:?}"
    );

    let exit = fixture.order(3, |intent| {
        intent.side = Side::Sell;
        intent.price = Some(parsed("61000"));
        intent.reduce_only = true;
    });
    fixture.place(&exit).await;
    assert_eq!(
        summary(&accepted(fixture.account.cancel(&order_ref(&exit), Serial(4), OPEN_GATE).await)),
        ["Canceled", "Done"]
    );
}

/// Neither the order nor the stop is ever sent. The proof waits for the window (2 s), the engine (10 s), the
/// lag of queries (10 s) and a second "not found" (2 s).
#[tokio::test(start_paused = true)]
async fn absence_is_proven_after_24_seconds() {
    let fixture = Fixture::new().await;
    for order in [Fixture::limit_buy, Fixture::stop] {
        let begun = Instant::now();
        let resolution = fixture.resolve(order_query(&order(&fixture, 1))).await;
        assert!(matches!(resolution, Resolution::Absent(_)), "{resolution:?}");
        assert_eq!(begun.elapsed().as_secs(), 24);
    }
    assert_eq!(fixture.requests("GET", "/fapi/v1/allOrders").await, 2, "a stop is searched among orders too");
    assert_eq!(fixture.requests("GET", "/fapi/v1/allAlgoOrders").await, 1);
}

/// Binance forgets an unfilled order after 72 hours. From 71 hours on, "not found" must no longer prove that
/// it was never placed.
#[tokio::test(start_paused = true)]
async fn absence_is_unprovable_after_71_hours() {
    let fixture = Fixture::new().await;
    let never_sent = fixture.limit_buy(1);
    let canceled = fixture.limit_buy(2);
    fixture.place(&canceled).await;
    fixture.account.cancel(&order_ref(&canceled), Serial(3), OPEN_GATE).await;

    fixture.jump_clocks(71 * HOUR_MS - 60_000).await;
    assert!(matches!(fixture.resolve(order_query(&never_sent)).await, Resolution::Absent(_)));
    fixture.jump_clocks(60_000).await;
    assert_eq!(fixture.resolve(order_query(&never_sent)).await, Resolution::BeyondMemory);

    // The adapter's memory ends before the exchange's. `false` asks for that of an order without fills.
    let memory_ms = fixture.account.order_memory(false).unwrap().as_millis() as i64;
    assert_eq!(
        (memory_ms, summary(&fixture.find(order_query(&canceled)).await)),
        (71 * HOUR_MS, vec!["Canceled".into()])
    );
    fixture.jump_clocks(2 * HOUR_MS).await;
    assert_eq!(fixture.resolve(order_query(&canceled)).await, Resolution::BeyondMemory);
}

/// Buys at 59,000, and sells 0.004 of it at 61,000, which realises a profit of 8.
#[tokio::test(start_paused = true)]
async fn resolved_order_has_its_fills() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    let exit = fixture.order(2, |intent| (intent.side, intent.price) = (Side::Sell, Some(parsed("61000"))));
    fixture.place(&exit).await;
    fixture.fill(&exit, "0.004").await;

    let reports = fixture.find(order_query(&exit)).await;
    assert_eq!(summary(&reports), ["Open", "Trades"]);
    assert_eq!(fills(&reports)[0].realized_profit, Some(parsed("8")));
}

/// Binance has a post-only order as a limit order with a time in force of its own. The report must show it as
/// it was authorised.
#[tokio::test(start_paused = true)]
async fn terms_keep_post_only_and_side() {
    let fixture = Fixture::new().await;
    fixture.operate("/futures/account", json!({"hedge_mode": true})).await;
    let order = fixture.order(1, |intent| {
        intent.order_type = OrderType::LimitMaker;
        intent.time_in_force = None;
        intent.options.position_side = PositionSide::Long;
    });

    let terms = fixture.place(&order).await.remove(0).terms.unwrap();
    assert_eq!((terms.order_type, terms.time_in_force), (Some(OrderType::LimitMaker), None));
    assert_eq!(terms.position_side, PositionSide::Long);
}

#[tokio::test(start_paused = true)]
async fn unsupported_requests_are_never_sent() {
    let fixture = Fixture::new().await;
    let order = fixture.limit_buy(1);
    let trailing = fixture.order(2, |intent| intent.options.trailing_delta_bps = Some(100));
    let conditional = Placement { only_if_unfilled: true, ..fixture.limit_buy(3) };

    let account = &fixture.account;
    for (outcome, word) in [
        (account.place(&trailing, OPEN_GATE).await.outcome, "trailing"),
        (account.place_oco(&[order.clone(), fixture.stop(4)], OPEN_GATE).await.outcome, "OCO"),
        (
            account.replace(&order_ref(&order), Serial(3), &conditional, OPEN_GATE).await.cancel,
            "depends on fills",
        ),
        (
            account.amend(&amendment(&fixture, &fixture.stop(4), "1", "1"), OPEN_GATE).await.outcome,
            "amend a stop",
        ),
    ] {
        assert!(matches!(&outcome, Outcome::NotSent(why) if why.0.contains(word)), "{outcome:?}");
    }
    assert_eq!(fixture.ledger().await["requests"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn amendment_reports_outcome_and_terms() {
    let fixture = Fixture::new().await;
    let order = fixture.limit_buy(1);
    let placed = fixture.place(&order).await;

    let reports =
        accepted(fixture.account.amend(&amendment(&fixture, &order, "0.02", "58000"), OPEN_GATE).await);
    assert_eq!(summary(&reports), ["Applied", "Open"]);
    let terms = reports[0].terms.clone().unwrap();
    assert_eq!((terms.quantity, terms.price), (Some(parsed("0.02")), Some(parsed("58000"))));
    assert!(reports[0].venue_ms.is_some() && reports[0].venue_order_id == placed[0].venue_order_id);

    fixture.fill(&order, "0.015").await;
    let reports =
        accepted(fixture.account.amend(&amendment(&fixture, &order, "0.01", "58000"), OPEN_GATE).await);
    assert_eq!(summary(&reports), ["NotApplied", "Canceled"], "the new quantity is filled already");
}

/// The new order is sent only if the cancel is confirmed within the order's window of 2 s. Each fault hits
/// the cancel.
#[tokio::test(start_paused = true)]
async fn replacement_waits_for_confirmed_cancel() {
    for (fault, is_placed) in [
        (json!({"delay": {"after_ms": 500}}), true),
        (json!({"delay": {"after_ms": 2_500}}), false),
        (json!("drop_response"), false),
        (error_answer("unavailable", false), false),
    ] {
        let fixture = Fixture::new().await;
        let old = fixture.limit_buy(1);
        fixture.place(&old).await;
        fixture.inject_fault("DELETE", ORDER, fault.clone()).await;

        let replaced =
            fixture.account.replace(&order_ref(&old), Serial(2), &fixture.limit_buy(2), OPEN_GATE).await;
        assert_eq!(matches!(replaced.order, Outcome::NotSent(_)), !is_placed, "{fault}: {replaced:?}");
        assert_eq!(fixture.requests("POST", ORDER).await, 1 + u64::from(is_placed), "{fault}");
    }
}

/// The gate closes while the cancel is in flight, so the new order must not be sent.
#[tokio::test(start_paused = true)]
async fn gate_runs_again_after_the_cancel() {
    let fixture = Fixture::new().await;
    let old = fixture.limit_buy(1);
    fixture.place(&old).await;
    fixture.inject_fault("DELETE", ORDER, json!({"delay": {"after_ms": 500}})).await;

    let begun = Instant::now();
    let lost = NotSentReason("the lease is lost".into());
    let gate = || if begun.elapsed().as_millis() < 100 { Ok(()) } else { Err(lost.clone()) };
    let replaced = fixture.account.replace(&order_ref(&old), Serial(2), &fixture.limit_buy(2), &gate).await;
    assert!(matches!(replaced.cancel, Outcome::Accepted(_)), "{replaced:?}");
    assert_eq!(replaced.order, Outcome::NotSent(lost.clone()));
}

/// Looks up 8 real orders and 3 ids that the exchange lacks. One call need not answer for all, but two calls
/// must leave none.
#[tokio::test(start_paused = true)]
async fn lookup_answers_for_every_id() {
    let fixture = Fixture::new().await;
    let mut ids: BTreeSet<VenueOrderId> = [parsed("999999999"), parsed("stop:7"), parsed("x")].into();
    for serial in 1..=8 {
        ids.extend(fixture.place(&fixture.limit_buy(serial)).await.remove(0).venue_order_id);
    }

    let mut found = 0;
    for _ in 0..2 {
        let lookup = fixture.account.orders(&parsed("BTCUSDT"), &ids).await.unwrap();
        found += lookup.values().filter(|reports| !reports.is_empty()).count();
        ids.retain(|id| !lookup.contains_key(id));
    }
    assert_eq!((found, ids.len()), (8, 0));
}

/// The limit is 2 orders a minute, and a stop counts too. The second is accepted, and already demands the
/// pause.
#[tokio::test(start_paused = true)]
async fn account_pauses_at_its_order_limit() {
    let fixture = Fixture::new().await;
    fixture.operate("/settings", json!({"futures_orders_per_minute": 2})).await;
    fixture.account.learn_order_limits().await.unwrap();

    assert_eq!(fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await.signal, Signal::Healthy);
    let last = fixture.account.place(&fixture.stop(2), OPEN_GATE).await;
    assert!(
        matches!((&last.outcome, last.signal), (Outcome::Accepted(_), Signal::OrderCount(_))),
        "{last:?}"
    );
}

/// The open orders weigh more than the limit of 50. With or without `Retry-After`, the pause must last for
/// the rest of the minute.
#[tokio::test(start_paused = true)]
async fn rate_limit_pauses_without_retry_after() {
    for has_header in [true, false] {
        let fixture = Fixture::new().await;
        fixture.set("retry_after", has_header).await;
        fixture.operate("/settings", json!({"futures_weight_per_minute": 50})).await;

        // The fixture begins 40 s before the end of a minute.
        let Signal::Throttled(pause) = fixture.account.open_orders().await.unwrap_err().signal else {
            panic!("no pause")
        };
        assert!(pause.as_secs() >= 40, "{pause:?}");
    }
}

/// Queries show a new order only after 9 s. The early "not found" answers must not make it absent.
#[tokio::test(start_paused = true)]
async fn lagging_queries_prove_no_absence() {
    let fixture = Fixture::new().await;
    fixture.operate("/settings", json!({"memory_lag_ms": 9_000, "database_lag_ms": 9_000})).await;
    for order in [fixture.limit_buy(1), fixture.stop(2)] {
        fixture.place(&order).await;
    }
    for order in [fixture.limit_buy(1), fixture.stop(2)] {
        assert_eq!(fixture.find(order_query(&order)).await.len(), 1);
    }
}
