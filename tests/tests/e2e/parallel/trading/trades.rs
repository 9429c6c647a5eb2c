//! Tests the judge of bots' trades: it accepts a good run, and detects each single change that makes the run
//! wrong.

use serde_json::{Value, json};
use tests::exchange::ledger::Ledger;
use tests::trades::{Reigns, judge};
use wire::v1::{self, OrderStatus};

/// Tokens, which are the serials of grants. The lease was free again by serial 20, and the second grant is
/// still held.
const FIRST: u64 = 10;
const FREE: u64 = 20;
const SECOND: u64 = 30;

/// Returns the record of the lease: free, held under [`FIRST`], free again, and held under [`SECOND`].
fn reigns() -> Reigns {
    let mut reigns = Reigns::default();
    reigns.heard(None, 5, None);
    reigns.heard(None, 11, Some(FIRST));
    reigns.heard(Some(FIRST), FREE, None);
    reigns.heard(None, 32, Some(SECOND));
    reigns
}

/// Returns an order of the log that was authorised at `serial`. The exchange accepts it from 1000 to 3000 ms.
fn order(name: &str, token: u64, serial: u64, status: OrderStatus) -> v1::Order {
    v1::Order {
        client_order_id: name.into(),
        symbol: "BTCUSDT".into(),
        side: v1::Side::Buy.into(),
        quantity: "0.001".into(),
        status: status.into(),
        filled_quantity: if status == OrderStatus::Filled { "0.001" } else { "0" }.into(),
        token,
        authorized_serial: Some(serial),
        timestamp_ms: Some(1000),
        window_ms: Some(2000),
        ..v1::Order::default()
    }
}

/// Returns a new order as the exchange's ledger records it, with the HTTP status and the error code of its
/// answer.
fn request(name: &str, arrived_ms: i64, status: u16, code: Option<i64>) -> Value {
    json!({
        "arrived_ms": arrived_ms, "door": "POST /api/v3/order", "client_order_id": name, "symbol": "BTCUSDT",
        "side": "BUY", "quantity": "0.001", "timestamp": "1000", "receive_window": "2000", "fault": null,
        "executed_ms": arrived_ms, "status": status, "code": code,
    })
}

/// Returns a good run: one order is filled, one was refused as late, one was never sent, and the answer for
/// one was lost.
fn good_run() -> (Vec<v1::Order>, Value) {
    let orders = vec![
        order("a", FIRST, 12, OrderStatus::Filled),
        order("b", FIRST, 14, OrderStatus::Rejected),
        order("c", SECOND, 31, OrderStatus::SubmitUnknown),
        order("d", SECOND, 33, OrderStatus::SubmitUnknown),
    ];
    let placed = |id, name| {
        json!({
            "account": "sim", "symbol": "BTCUSDT", "orderId": id, "clientOrderId": name, "status": "FILLED",
            "executedQty": "0.00100000", "time": 0,
        })
    };
    let ledger = json!({
        "requests": [
            request("a", 1500, 200, None), request("b", 3001, 400, Some(-1021)), request("d", 3000, 200, None),
            {"arrived_ms": 9, "door": "DELETE /api/v3/order", "client_order_id": "a"},
        ],
        "requests_forgotten": 0,
        "orders": [placed(1, "a"), placed(2, "d")],
        "trades": [],
    });
    (orders, ledger)
}

/// Returns the judge's result for a good run after a change.
fn verdict_after(change: impl FnOnce(&mut Vec<v1::Order>, &mut Value)) -> String {
    let (mut orders, mut ledger) = good_run();
    change(&mut orders, &mut ledger);
    let ledger: Ledger = serde_json::from_value(ledger).expect("it is a ledger");
    match judge(&orders, &ledger, &reigns()) {
        Ok(verdict) => serde_json::to_string(&verdict).expect("it is JSON"),
        Err(why) => format!("{why:#}"),
    }
}

#[test]
fn judge_detects_wrong_trades() {
    assert_eq!(
        verdict_after(|_, _| {}),
        r#"{"authorized":4,"placed":2,"sent_late":1,"held_up":0,"unknown":2,"traders":2}"#
    );
    let cases: [(&str, String); 14] = [
        ("not 10", verdict_after(|orders, _| orders[0].authorized_serial = Some(31))),
        ("the lease was free", verdict_after(|orders, _| orders[0].authorized_serial = Some(FREE + 1))),
        ("had not been granted yet", verdict_after(|orders, _| orders[0].authorized_serial = Some(FIRST))),
        (
            "sent twice",
            verdict_after(|_, ledger| ledger["requests"][1] = request("a", 1600, 400, Some(-2010))),
        ),
        (
            "never authorised",
            verdict_after(|_, ledger| ledger["requests"][1]["client_order_id"] = json!("x")),
        ),
        ("but authorised", verdict_after(|_, ledger| ledger["requests"][0]["quantity"] = json!("0.002"))),
        ("but authorised", verdict_after(|_, ledger| ledger["requests"][0]["timestamp"] = json!("1001"))),
        (
            "was not rejected as late",
            verdict_after(|_, ledger| ledger["requests"][2]["arrived_ms"] = json!(3001)),
        ),
        (
            "it was executed after 3000",
            verdict_after(|_, ledger| ledger["requests"][2]["executed_ms"] = json!(3001)),
        ),
        ("was never sent", verdict_after(|_, ledger| ledger["orders"][0]["clientOrderId"] = json!("c"))),
        ("the statuses differ", verdict_after(|_, ledger| ledger["orders"][0]["status"] = json!("EXPIRED"))),
        (
            "filled quantities differ",
            verdict_after(|_, ledger| ledger["orders"][0]["executedQty"] = json!("0.00200000")),
        ),
        ("quarantined or overfilled", verdict_after(|orders, _| orders[2].flags.push("quarantined".into()))),
        (
            "does not have the order",
            verdict_after(|orders, _| orders[2] = order("c", SECOND, 31, OrderStatus::Filled)),
        ),
    ];
    for (expected_text, verdict) in cases {
        assert!(verdict.contains(expected_text), "{expected_text:?} is not found: {verdict}");
    }
}
