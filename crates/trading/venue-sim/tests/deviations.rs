//! Tests the ways in which the exchange differs from Binance on request: planted deviations, and rewritten
//! answers.

use serde_json::{Value, json};

use crate::client::{Client, START_MS, signed_call, without_market_maker};
use crate::lists::{OCO, SELL};

const ORDER: &str = "/api/v3/order";
const BUY: &str = "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.00123&price=59000.01";

/// Returns what `observe` finds on a sound exchange, and on one with the deviation.
fn without_and_with(deviation: &str, observe: impl Fn(&mut Client) -> Value) -> [Value; 2] {
    [json!([]), json!([deviation])].map(|deviations| {
        let mut client = Client::new(without_market_maker());
        client.set(&json!({"deviations": deviations}));
        observe(&mut client)
    })
}

/// Returns the number of open orders.
fn open_orders(client: &mut Client) -> Value {
    json!(client.ok("GET", "/api/v3/openOrders", "").as_array().map(Vec::len))
}

/// Each scenario ends with no open order on a sound exchange, and with one under its deviation.
#[test]
fn order_deviations_leave_an_order_open() {
    let late = without_and_with("ignore_recv_window", |client| {
        // The default receive window is 5,000 ms.
        client.send(&signed_call("POST", ORDER, BUY, START_MS - 6000));
        open_orders(client)
    });
    let replaced = without_and_with("replace_despite_failed_cancel", |client| {
        // No order has the id 7, so the cancel fails.
        let replacement = format!("{BUY}&cancelReplaceMode=STOP_ON_FAILURE&cancelOrderId=7");
        client.signed("POST", "/api/v3/order/cancelReplace", &replacement);
        open_orders(client)
    });
    let leg = without_and_with("oco_cancel_leaves_leg", |client| {
        client.ok("POST", OCO, SELL);
        client.ok("DELETE", "/api/v3/orderList", "symbol=BTCUSDT&orderListId=1");
        open_orders(client)
    });
    let canceled = without_and_with("cancel_leaves_order", |client| {
        // The deviation applies only once, so the second cancel works.
        for id in [1, 2] {
            client.ok("POST", ORDER, BUY);
            assert_eq!(
                client.ok("DELETE", ORDER, &format!("symbol=BTCUSDT&orderId={id}"))["status"],
                "CANCELED"
            );
        }
        open_orders(client)
    });
    assert_eq!([late, replaced, leg, canceled], [[0, 1]; 4].map(|counts| counts.map(Value::from)));
}

#[test]
fn fill_deviations_change_balances() {
    // Fills an order, and returns the trade's quote amount, its reported commission, and the free BTC.
    let filled = |client: &mut Client| {
        client.ok("POST", ORDER, BUY);
        client.venue.fill(r#"{"symbol": "BTCUSDT", "order_id": 1}"#).unwrap();
        let trade = &client.venue.ledger()["trades"][0];
        json!([trade["quoteQty"], trade["commission"], client.balance("BTC")[0]])
    };
    let [sound, hidden] = without_and_with("hidden_fee", filled);
    assert_eq!(sound, json!(["72.57001230", "0.00000123", "100.00122877"]));
    assert_eq!(hidden, json!(["72.57001230", "0.00000123", "100.00122754"]));
    assert_eq!(without_and_with("coarse_quote_amount", filled)[1][0], "72.57000000");
}

/// One fault rewrites the next event, and one the order 2 in the next GET with a `symbol`. The listing
/// without a symbol shows the true rows. A rewrite adds no field, so `new` must not appear.
#[test]
fn rewrite_changes_only_matching_rows() {
    let mut client = Client::subscribed(without_market_maker());
    let rewrite = json!({"where": {"orderId": 2}, "set": {"status": 17, "new": 1}, "remove": ["origQty"]});
    client.arm(&json!({"on": "request", "match": {"method": "GET", "parameter": "symbol"}, "do": {"rewrite": rewrite}}));
    client.arm(&json!({"on": "event", "do": {"rewrite": {"set": {"T": null}}}}));

    client.venue.deposit(r#"{"asset": "BTC", "amount": "1"}"#).unwrap();
    assert_eq!(client.next_message().unwrap()["event"].get("T"), Some(&Value::Null));

    client.ok("POST", ORDER, BUY);
    client.ok("POST", ORDER, BUY);
    let mut expected = client.ok("GET", "/api/v3/openOrders", "");
    expected[1]["status"] = json!(17);
    expected[1].as_object_mut().unwrap().remove("origQty").unwrap();
    assert_eq!(client.ok("GET", "/api/v3/openOrders", "symbol=BTCUSDT"), expected);
}
