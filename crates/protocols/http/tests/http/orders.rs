use domain::orders::Tag;
use domain::trading::command::TradingAction;
use domain::trading::{Draft, Subject};
use domain::{Action, Answer};
use serde_json::{Value, json};
use testing::desk::{audit, name};

use crate::client::EventStream;
use crate::nodes::{Node, single};

async fn trading(node: &Node, action: TradingAction) {
    let outcome = node.replica.propose(vec![Action::Trading(Box::new(action))]).await.pop().unwrap();
    assert!(matches!(outcome.unwrap().answer, Answer::Trading(_)));
}

/// Returns the desk without reconciliation, because there is no exchange.
fn unreconciled() -> Draft {
    let mut draft = testing::desk::draft("lead");
    draft.accounts.iter_mut().for_each(|account| account.reconciliation = false);
    draft
}

/// Starts a node with a desk. Returns it with the fencing token for trading.
async fn desk() -> (Node, u64) {
    let node = single().await;
    let draft = unreconciled();
    trading(&node, TradingAction::Configure { draft, expected: None, tag: Tag::of(1), audit: audit() }).await;
    let acquired = node.post("/api/v1/leases/lead/acquire", r#"{"holder": "bot", "ttl_ms": 600000}"#).await;
    let token = acquired.json()["token"].as_u64().unwrap();
    (node, token)
}

fn order(key: &str, account: &str, token: u64) -> Value {
    json!({
        "key": key, "account": account, "strategy": "mm", "algorithm": "maker", "trader": "ann",
        "symbol": "BTCUSDT", "side": "BUY", "type": "limit", "quantity": "1", "price": "100.50",
        "lease": "lead", "token": token,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn order_has_documented_json() {
    let (node, token) = desk().await;
    let answer = node.post("/api/v1/orders/authorize", &order("k1", "bots", token).to_string()).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let mut json = answer.json();
    let serial = answer.header("tenure-serial").unwrap().parse::<u64>().unwrap();

    // These two values are checked by their form, and leave null behind.
    let client = json["client_order_id"].take();
    assert!(client.as_str().unwrap().starts_with('q'));
    let at = json["updated_at"].take();
    assert!(at.as_str().is_some_and(|at| at.starts_with("2026-09-21T") && at.ends_with('Z')), "{at}");
    for unset in
        "trailing_delta_bps self_trade_prevention venue_strategy_id venue_strategy_type quote_quantity \
                  list_id list_name other_leg_id replaced_id working_type venue_stop_id forced owner amendment \
                  expires_at_ms external_client_order_id venue_list_id former_order_id"
            .split(' ')
    {
        assert_eq!(json.as_object_mut().unwrap().remove(unset), Some(json!(null)), "{unset}");
    }
    let expected = json!({
        "order_id": serial, "key": "k1", "client_order_id": null, "venue": "sim", "account": "bots",
        "strategy": "mm", "algorithm": "maker", "trader": "ann", "symbol": "BTCUSDT", "side": "BUY",
        "type": "LIMIT", "time_in_force": "GTC", "quantity": "1", "price": "100.50", "stop_price": null,
        "reduce_only": false, "status": "SUBMITTING", "flags": [], "reason": null, "filled_quantity": "0",
        "venue_order_id": null, "lease": "lead", "token": token, "authorized_serial": serial,
        "serial": serial, "updated_at": null, "submitted_at": "2026-09-21T14:13:20.000Z",
        "timestamp_ms": 1_790_000_000_000_u64, "window_ms": 2000,
        "average_price": null, "fees": {}, "fills": [], "existing": false, "waits_for": [],
        "position_side": "BOTH", "close_position": false, "triggered": false,
        "price_protect": false, "expires_with_position": false,
    });
    assert_eq!(json, expected);

    for path in [format!("/api/v1/orders/{serial}"), format!("/api/v1/orders/{}", client.as_str().unwrap())] {
        let shown = node.get(&path).await;
        assert_eq!((shown.status, &shown.json()["order_id"]), (200, &json!(serial)), "{path}");
    }
    node.get("/api/v1/orders/999999").await.assert_refused(404, "UNKNOWN_ORDER", "unknown order");
    node.get("/api/v1/orders/nonsense").await.assert_refused(400, "INVALID", "client_order_id");
}

#[tokio::test(flavor = "multi_thread")]
async fn oco_list_has_documented_json() {
    let (node, token) = desk().await;
    for (account, path) in [("desk", "/api/v1/orders/oco"), ("bots", "/api/v1/orders/oco/authorize")] {
        let mut stop = order(&format!("{account}-stop"), account, token);
        stop["type"] = json!("stop_loss_limit");
        stop["trailing_delta_bps"] = json!(50);
        stop["self_trade_prevention"] = json!("expire_maker");
        let target = json!({"key": format!("{account}-target"), "type": "limit_maker", "price": "90"});

        let answer = node.post(path, &json!({"stop": stop, "target": target}).to_string()).await;
        assert_eq!(answer.status, 200, "{answer:?}");

        let list = answer.json();
        assert_eq!((&list["existing"], &list["waits_for"]), (&json!(false), &json!([])));
        assert_eq!(list["stop"]["trailing_delta_bps"], 50);
        assert_eq!(list["stop"]["other_leg_id"], list["target"]["order_id"]);
        assert_eq!(list["target"]["list_id"], list["stop"]["order_id"]);
        assert_eq!(list["target"]["list_name"], list["stop"]["key"]);
        assert_eq!(list["target"]["self_trade_prevention"], "EXPIRE_MAKER");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn check_places_nothing() {
    let (node, token) = desk().await;
    let mut body = order("k1", "desk", token);
    let passed = node.post("/api/v1/orders/check", &body.to_string()).await;
    assert_eq!((passed.status, passed.json()), (200, json!({"passes": true})));

    body["price"] = json!("100.501");
    node.post("/api/v1/orders/check", &body.to_string()).await.assert_refused(400, "INVALID_ORDER", "price");
    assert_eq!(node.get("/api/v1/orders").await.json(), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_complete_their_lifecycle() {
    let (node, token) = desk().await;
    let mut body = order("k1", "desk", token);
    body["request_id"] = json!("01990000000070008000000000000001");
    let first = node.post("/api/v1/orders", &body.to_string()).await;
    let again = node.post("/api/v1/orders", &body.to_string()).await;
    assert_eq!((first.status, first.header("tenure-repeated")), (200, None), "{first:?}");
    assert_eq!((again.status, again.header("tenure-repeated")), (200, Some("true")));
    assert_eq!(first.json()["order_id"], again.json()["order_id"]);

    let orders = json!([order("k2", "desk", token), order("k3", "bots", token)]);
    let batch = node.post("/api/v1/orders/batch", &json!({ "orders": orders }).to_string()).await.json();
    assert_eq!((&batch[0]["order"]["status"], &batch[0]["denials"]), (&json!("SUBMITTING"), &json!([])));
    assert_eq!(
        (&batch[1]["order"], &batch[1]["denials"][0]["reason"]),
        (&Value::Null, &json!("ACCOUNT_MODE"))
    );

    let authorized = node.post("/api/v1/orders/authorize", &order("k4", "bots", token).to_string()).await;
    let client = authorized.json()["client_order_id"].clone();
    let fill = json!({"trade_id": "t1", "quantity": "0.25", "price": "100", "time_ms": 0});
    let report = json!({
        "client_order_id": client, "acknowledged": true, "venue_order_id": "v1", "fills": [fill],
    });
    let reported =
        node.post("/api/v1/orders/report", &json!({ "reports": [report] }).to_string()).await.json();
    let reported = &reported[0]["order"];
    assert_eq!(
        (&reported["status"], &reported["filled_quantity"]),
        (&json!("PARTIALLY_FILLED"), &json!("0.25"))
    );
    assert_eq!(reported["fills"][0]["at"], "1970-01-01T00:00:00.000Z");

    let path = format!("/api/v1/orders/{}", client.as_str().unwrap());
    let mut new = order("k5", "bots", token);
    new["quantity"] = json!("0.5");
    let replaced = node.post(&format!("{path}/replace"), &new.to_string()).await.json();
    assert_eq!(
        (&replaced["canceled"]["status"], &replaced["order"]["quantity"]),
        (&json!("PENDING_CANCEL"), &json!("0.5"))
    );
    let by = json!({"lease": "lead", "token": token}).to_string();
    let id = &replaced["order"]["order_id"];
    let canceled = node.post(&format!("/api/v1/orders/{id}/cancel"), &by).await.json();
    assert_eq!(
        (&canceled["order"]["status"], &canceled["window_ms"]),
        (&json!("PENDING_CANCEL"), &json!(2000))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn venue_ids_can_be_numbers() {
    let (node, token) = desk().await;
    let report = async |key: &str, mut report: Value| {
        let authorized = node.post("/api/v1/orders/authorize", &order(key, "bots", token).to_string()).await;
        report["order_id"] = authorized.json()["order_id"].clone();
        node.post("/api/v1/orders/report", &json!({ "reports": [report] }).to_string()).await
    };
    let fill = json!({"trade_id": 17, "quantity": "1", "price": "100"});
    let filled = report("k1", json!({"venue_order_id": 4711, "fills": [fill]})).await.json();
    let filled = &filled[0]["order"];
    assert_eq!((&filled["status"], &filled["venue_order_id"]), (&json!("FILLED"), &json!("4711")));
    assert_eq!(
        (&filled["fills"][0]["trade_id"], &filled["fills"][0]["venue_order_id"]),
        (&json!("17"), &json!("4711"))
    );
    let refused = json!({"ended": "REJECTED", "code": -1021, "reason": "too late"});
    let refused = report("k2", refused).await.json();
    assert_eq!(refused[0]["order"]["reason"], "-1021: too late");
    for wrong in [json!(1.5), json!(true), json!([1])] {
        let answer = report("k3", json!({"acknowledged": true, "venue_order_id": wrong})).await;
        answer.assert_refused(400, "INVALID", "a string or a whole number");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_order_names_its_faults() {
    let (node, token) = desk().await;
    let empty = node.post("/api/v1/orders", "{}").await;
    empty.assert_refused(400, "INVALID_ORDER", "quantity: missing");
    assert_eq!(empty.json()["reasons"].as_array().unwrap().len(), 11, "{empty:?}");
    let mut unknown = order("k1", "desk", token);
    unknown["side"] = json!("both");
    node.post("/api/v1/orders", &unknown.to_string()).await.assert_refused(
        400,
        "INVALID",
        "side: unknown value",
    );
    unknown["sides"] = json!("BUY");
    node.post("/api/v1/orders", &unknown.to_string()).await.assert_refused(400, "INVALID", "sides");
    let mut named = order("k1", "desk", token);
    named["request_id"] = json!("01990000000070008000000000000001");
    let batch = json!({ "orders": [named] }).to_string();
    node.post("/api/v1/orders/batch", &batch).await.assert_refused(
        400,
        "INVALID",
        "once for the whole batch",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_lists_all_reasons() {
    let (node, token) = desk().await;
    let subject = Subject::All;
    let venue = name("sim");
    trading(&node, TradingAction::SetKillSwitch { subject, engaged: true, audit: audit() }).await;
    trading(&node, TradingAction::SetBreaker { venue, forced_open: true, audit: audit() }).await;
    let refused = node.post("/api/v1/orders", &order("k1", "desk", token).to_string()).await;
    refused.assert_refused(409, "KILLED", "kill switch of all is engaged");
    let reasons: Vec<_> =
        refused.json()["reasons"].as_array().unwrap().iter().map(|reason| reason["reason"].clone()).collect();
    assert_eq!(reasons, ["KILLED", "BREAKER_OPEN"]);

    // A held order lists the same reasons.
    let mut held = order("k1", "desk", token);
    held["hold_ms"] = json!(60_000);
    let held = node.post("/api/v1/orders", &held.to_string()).await.json();
    assert_eq!(
        (&held["status"], &held["waits_for"][1]["reason"]),
        (&json!("INTENT"), &json!("BREAKER_OPEN"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_are_listed_in_pages() {
    let (node, token) = desk().await;
    for key in ["k1", "k2", "k3"] {
        let path = "/api/v1/orders/authorize";
        assert_eq!(node.post(path, &order(key, "bots", token).to_string()).await.status, 200, "{key}");
    }
    let keys = |json: Value| -> Vec<String> {
        json.as_array().unwrap().iter().map(|order| order["key"].as_str().unwrap().into()).collect()
    };
    let first = node.get("/api/v1/orders?account=bots&status=OPEN,submitting&limit=2").await;
    assert_eq!(keys(first.json()), ["k3", "k2"]);
    let link = first.header("link").unwrap();
    let next = link.strip_prefix('<').and_then(|link| link.split_once('>')).unwrap().0;
    assert!(next.starts_with("/api/v1/orders?account=bots&status=OPEN%2Csubmitting&before="), "{next}");
    let second = node.get(next).await;
    assert_eq!((keys(second.json()), second.header("link")), (vec!["k1".into()], None));
    node.get("/api/v1/orders?status=GONE").await.assert_refused(400, "INVALID", "status: unknown value");
    node.get("/api/v1/orders?acount=bots").await.assert_refused(400, "INVALID", "acount");
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_sent_as_events() {
    let (node, token) = desk().await;
    let path = "/api/v1/orders/authorize";
    let first = node.post(path, &order("k1", "bots", token).to_string()).await.json();

    // The stream starts just before the first order, so it has that past change and then the new one.
    let after = first["serial"].as_u64().unwrap() - 1;
    let mut events = EventStream::open(node.open(), &format!("/api/v1/orders/watch?after={after}")).await;
    events.read_until(&format!("id: {}\n", after + 1)).await;
    let second = node.post(path, &order("k2", "bots", token).to_string()).await.json();
    events.read_until(&format!("id: {}\n", second["serial"])).await;

    // A drain ends the stream with an error event.
    node.replica.drain().await;
    events.read_until("event: error").await;
    events.read_until("DRAINING").await;
    let received = events.text;
    assert!(received.contains("text/event-stream") && received.contains("\"key\":\"k2\""), "{received:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_last_event_id_is_refused() {
    let (node, _) = desk().await;
    let bad =
        "GET /api/v1/orders/watch HTTP/1.1\r\nhost: node\r\nconnection: close\r\nlast-event-id: x\r\n\r\n";
    node.send(bad).await.assert_refused(400, "INVALID", "last-event-id");
}

#[tokio::test(flavor = "multi_thread")]
async fn resolve_takes_either_id() {
    let (node, token) = desk().await;
    let placed = node.post("/api/v1/orders/authorize", &order("k1", "bots", token).to_string()).await.json();
    let about = format!("order {} is not unresolved", placed["order_id"]);
    for id in [placed["order_id"].to_string(), placed["client_order_id"].as_str().unwrap().to_owned()] {
        let path = format!("/api/v1/orders/{id}/resolve");
        node.post(&path, "{}").await.assert_refused(400, "INVALID", "reason: missing");
        node.post(&path, r#"{"reason": "checked"}"#).await.assert_refused(409, "ORDER_STATE", &about);
    }
}
