//! Tests the wallet: balance changes that are not trades, their histories, the permissions of a key, and the
//! test network.

use serde_json::{Value, json};
use venue_sim::identity::ACCOUNTS;
use venue_sim::limits::{
    CONVERT_ROWS_DEFAULT, CONVERTS_LISTED_MS_MAX, DIVIDEND_ROWS_DEFAULT, DIVIDEND_ROWS_MAX,
    DIVIDENDS_LISTED_MS_MAX, DUST_ROWS_MAX, TRANSFER_AGE_MS_MAX, TRANSFER_ROWS_DEFAULT, TRANSFER_ROWS_MAX,
    TRANSFERS_LISTED_MS_DEFAULT, WALLET_HISTORY_MS_MAX,
};
use venue_sim::{Body, Options};

use crate::client::{Client, START_MS, signed_call, without_market_maker};

const DEPOSITS: &str = "/sapi/v1/capital/deposit/hisrec";
const WITHDRAWALS: &str = "/sapi/v1/capital/withdraw/history";
const DUST: &str = "/sapi/v1/asset/dribblet";
const TRANSFERS: &str = "/sapi/v1/asset/transfer";
const CONVERTS: &str = "/sapi/v1/convert/tradeFlow";
const DIVIDENDS: &str = "/sapi/v1/asset/assetDividend";

/// Sends a `POST /wallet` of the control API that must succeed.
fn change(client: &mut Client, body: &Value) -> Value {
    client.venue.change_wallet(&body.to_string()).unwrap_or_else(|error| panic!("{body}: {error}"))
}

/// The status of a deposit is 0 while it is pending, and 1 once it is credited. It cannot be settled twice.
#[test]
fn pending_deposit_is_credited_when_settled() {
    let mut client = Client::subscribed(without_market_maker());
    change(&mut client, &json!({"kind": "deposit", "asset": "BTC", "amount": "2", "pending": true}));
    assert_eq!(client.ok("GET", DEPOSITS, "")[0]["status"], 0);
    assert_eq!(client.balance("BTC")[0], "100.00000000");

    client.wait(5000);
    change(&mut client, &json!({"kind": "settle", "id": 1}));
    assert_eq!(client.unread_events(), ["balanceUpdate", "outboundAccountPosition"]);
    assert_eq!(client.balance("BTC")[0], "102.00000000");
    let row = &client.ok("GET", DEPOSITS, "coin=BTC&status=1")[0];
    let shown = json!([row["amount"], row["insertTime"], row["completeTime"]]);
    assert_eq!(shown, json!(["2", START_MS, START_MS + 5000]));
    assert!(client.venue.change_wallet(r#"{"kind": "settle", "id": 1}"#).is_err());
}

/// A withdrawal debits amount and fee at once. Its status is 4 while it is pending, and 5 once it has failed.
#[test]
fn failed_withdrawal_is_refunded_with_fee() {
    let mut client = Client::subscribed(without_market_maker());
    let withdrawal = json!({
        "kind": "withdrawal", "asset": "BTC", "amount": "1", "fee": "0.5", "pending": true, "events": false,
    });
    change(&mut client, &withdrawal);
    assert_eq!(client.next_message(), None);
    assert_eq!(client.balance("BTC")[0], "98.50000000");
    let row = &client.ok("GET", WITHDRAWALS, "")[0];
    let shown = json!([row["amount"], row["transactionFee"], row["status"], row["applyTime"]]);
    assert_eq!(shown, json!(["1", "0.5", 4, "2023-11-14 22:13:20"]));

    change(&mut client, &json!({"kind": "settle", "id": 1, "failed": true}));
    assert_eq!(client.balance("BTC")[0], "100.00000000");
    assert_eq!(client.ok("GET", WITHDRAWALS, "")[0]["status"], 5);
}

#[test]
fn earn_and_dust_send_no_event() {
    let mut client = Client::subscribed(without_market_maker());
    change(&mut client, &json!({"kind": "earn", "asset": "USDT", "amount": "100"}));
    change(&mut client, &json!({"kind": "dust", "asset": "ETH", "amount": "0.001", "bnb": "0.005"}));
    assert_eq!(client.next_message(), None);

    let assets = client.ok("POST", "/sapi/v3/asset/getUserAsset", "");
    let free: Value =
        assets.as_array().unwrap().iter().map(|row| json!([row["asset"], row["free"]])).collect();
    let expected =
        json!([["BNB", "0.005"], ["BTC", "100"], ["ETH", "999.999"], ["LDUSDT", "100"], ["USDT", "9999900"]]);
    assert_eq!(free, expected);
    let detail = &client.ok("GET", DUST, "")["userAssetDribblets"][0]["userAssetDribbletDetails"][0];
    assert_eq!(
        json!([detail["fromAsset"], detail["amount"], detail["transferedAmount"]]),
        json!(["ETH", "0.001", "0.005"])
    );
}

#[test]
fn refused_change_leaves_no_trace() {
    let mut client = Client::new(without_market_maker());
    let before = client.venue.ledger();
    for body in [
        json!({"kind": "dust", "asset": "ETH", "amount": "1001", "bnb": "1"}),
        json!({"kind": "earn", "asset": "USDT", "amount": "-1"}),
        json!({"kind": "deposit", "asset": "BTC", "amount": "-1"}),
        json!({"kind": "reward", "asset": "BTC", "amount": "1", "fee": "1"}),
        json!({"kind": "transfer", "type": "UMFUTURE_MAIN", "asset": "USDT", "amount": "1000001"}),
        json!({"kind": "transfer", "type": "MAIN_UMFUTURE", "asset": "BTC", "amount": "1"}),
        json!({"kind": "transfer", "type": "MAIN_MAIN", "asset": "USDT", "amount": "1"}),
        json!({"kind": "convert", "asset": "BTC", "amount": "101", "to_asset": "ETH", "to_amount": "1"}),
        json!({"kind": "convert", "asset": "BTC", "amount": "1", "to_asset": "ETH", "to_amount": "0"}),
    ] {
        assert!(client.venue.change_wallet(&body.to_string()).is_err(), "{body}");
    }
    assert_eq!(client.venue.ledger(), before);
}

#[test]
fn histories_are_paged_newest_first() {
    let mut client = Client::new(without_market_maker());
    for amount in ["1", "2", "3"] {
        change(&mut client, &json!({"kind": "deposit", "asset": "BTC", "amount": amount}));
        client.wait(1000);
    }

    // This change is in no history.
    client.venue.deposit(r#"{"asset": "BTC", "amount": "4"}"#).unwrap();

    let mut amounts = |query: &str| -> Value {
        client
            .ok("GET", DEPOSITS, query)
            .as_array()
            .unwrap()
            .iter()
            .map(|row| row["amount"].clone())
            .collect()
    };
    assert_eq!(amounts(""), json!(["3", "2", "1"]));
    assert_eq!(amounts("offset=1&limit=1"), json!(["2"]));
    assert_eq!(amounts(&format!("startTime={}", START_MS + 1000)), json!(["3", "2"]));

    let span = |ms: i64| format!("startTime={}&endTime={START_MS}", START_MS - ms);
    assert_eq!(amounts(&span(WALLET_HISTORY_MS_MAX)), json!(["1"]));
    assert_eq!(client.signed("GET", DEPOSITS, &span(WALLET_HISTORY_MS_MAX + 1)).1["code"], -4047);
    assert_eq!(client.signed_by(&ACCOUNTS[1], "GET", DEPOSITS, "").1, json!([]));
}

#[test]
fn dust_log_is_limited() {
    let mut client = Client::new(without_market_maker());
    for _ in 0..=DUST_ROWS_MAX {
        change(&mut client, &json!({"kind": "dust", "asset": "ETH", "amount": "0.001", "bnb": "0.005"}));
    }
    assert_eq!(client.ok("GET", DUST, "")["total"], DUST_ROWS_MAX);
}

fn transfer(of_type: &str) -> Value {
    json!({"kind": "transfer", "type": of_type, "asset": "USDT", "amount": "100"})
}

fn convert() -> Value {
    json!({"kind": "convert", "asset": "USDT", "amount": "300", "to_asset": "ETH", "to_amount": "0.1"})
}

fn dividend() -> Value {
    json!({"kind": "dividend", "asset": "ETH", "amount": "0.5"})
}

#[test]
fn transfer_moves_both_wallets() {
    let mut client = Client::subscribed(without_market_maker());
    change(&mut client, &transfer("MAIN_UMFUTURE"));
    assert_eq!(client.unread_events(), ["balanceUpdate", "outboundAccountPosition"]);
    assert_eq!(client.balance("USDT")[0], "9999900.00000000");
    let income = &client.ok("GET", "/fapi/v1/income", "")[0];
    assert_eq!(json!([income["incomeType"], income["income"]]), json!(["TRANSFER", "100.00000000"]));

    let row = json!({
        "asset": "USDT", "amount": "100", "type": "MAIN_UMFUTURE", "status": "CONFIRMED", "tranId": 1,
        "timestamp": START_MS,
    });
    assert_eq!(client.ok("GET", TRANSFERS, "type=MAIN_UMFUTURE"), json!({"total": 1, "rows": [row]}));
    assert_eq!(client.ok("GET", TRANSFERS, "type=UMFUTURE_MAIN"), json!({"total": 0}));
    assert_eq!(client.signed("GET", TRANSFERS, "type=MAIN_NOWHERE").1["code"], -1130);
}

#[test]
fn transfers_are_listed_for_six_months() {
    let mut client = Client::new(without_market_maker());
    change(&mut client, &transfer("PORTFOLIO_MARGIN_MAIN"));
    for (age_ms, start, total) in [
        (TRANSFERS_LISTED_MS_DEFAULT, "", 1),
        (TRANSFERS_LISTED_MS_DEFAULT + 1, "", 0),
        (TRANSFER_AGE_MS_MAX, "&startTime=0", 1),
        (TRANSFER_AGE_MS_MAX + 1, "&startTime=0", 0),
    ] {
        client.now_ms = START_MS + age_ms;
        assert_eq!(
            client.ok("GET", TRANSFERS, &format!("type=PORTFOLIO_MARGIN_MAIN{start}"))["total"],
            total
        );
    }
}

#[test]
fn convert_is_listed_within_thirty_days() {
    let mut client = Client::subscribed(without_market_maker());
    change(&mut client, &convert());
    assert_eq!(client.unread_events(), ["balanceUpdate", "outboundAccountPosition"].repeat(2));
    assert_eq!(client.balance("ETH")[0], "1000.10000000");

    let span = |ms: i64| format!("startTime={}&endTime={START_MS}", START_MS - ms);
    let row = &client.ok("GET", CONVERTS, &span(CONVERTS_LISTED_MS_MAX))["list"][0];
    let shown = json!([row["fromAmount"], row["toAsset"], row["toAmount"], row["inverseRatio"]]);
    assert_eq!(shown, json!(["300", "ETH", "0.1", "3000"]));
    assert_eq!(client.signed("GET", CONVERTS, &span(CONVERTS_LISTED_MS_MAX + 1)).1["code"], -1127);
    assert_eq!(client.signed("GET", CONVERTS, "").1["code"], -1102);
}

#[test]
fn dividend_is_listed_unlike_plain_reward() {
    let mut client = Client::subscribed(without_market_maker());
    change(&mut client, &dividend());
    change(&mut client, &json!({"kind": "reward", "asset": "ETH", "amount": "1"}));
    assert_eq!(client.unread_events(), ["balanceUpdate", "outboundAccountPosition"]);

    let since = |ms: i64| format!("asset=ETH&startTime={}", START_MS - ms);
    let listed = client.ok("GET", DIVIDENDS, &since(DIVIDENDS_LISTED_MS_MAX));
    assert_eq!(json!([listed["total"], listed["rows"][0]["amount"]]), json!([1, "0.5"]));
    assert_eq!(client.signed("GET", DIVIDENDS, &since(DIVIDENDS_LISTED_MS_MAX + 1)).1["code"], -1127);
}

#[test]
fn pages_of_histories_are_limited() {
    let mut client = Client::new(without_market_maker());
    let kinds = [
        (transfer("MAIN_FUNDING"), TRANSFER_ROWS_MAX),
        (convert(), CONVERT_ROWS_DEFAULT),
        (dividend(), DIVIDEND_ROWS_MAX),
    ];
    for (body, rows) in kinds {
        for _ in 0..=rows {
            change(&mut client, &body);
        }
    }

    let now = format!("startTime={START_MS}&endTime={START_MS}");
    assert_eq!(client.ok("GET", CONVERTS, &now)["moreData"], true);
    for (path, query, field, rows) in [
        (TRANSFERS, "type=MAIN_FUNDING", "rows", TRANSFER_ROWS_DEFAULT),
        (TRANSFERS, "type=MAIN_FUNDING&size=1000", "rows", TRANSFER_ROWS_MAX),
        (TRANSFERS, "type=MAIN_FUNDING&size=100&current=2", "rows", 1),
        (CONVERTS, now.as_str(), "list", CONVERT_ROWS_DEFAULT),
        (DIVIDENDS, "", "rows", DIVIDEND_ROWS_DEFAULT),
        (DIVIDENDS, "limit=1000", "rows", DIVIDEND_ROWS_MAX),
    ] {
        assert_eq!(
            client.ok("GET", path, query)[field].as_array().map(Vec::len),
            Some(rows),
            "{path}?{query}"
        );
    }
}

#[test]
fn key_shows_and_obeys_its_permissions() {
    let mut client = Client::new(without_market_maker());
    // Returns whether the key may trade, and whether it may withdraw.
    let permissions = |client: &mut Client| {
        let answer = client.ok("GET", "/sapi/v1/account/apiRestrictions", "");
        json!([answer["enableSpotAndMarginTrading"], answer["enableWithdrawals"]])
    };
    assert_eq!(permissions(&mut client), json!([true, false]));

    client.venue.change_keys(r#"{"permission": "read_only", "wallet": false, "withdrawals": true}"#).unwrap();
    assert_eq!(permissions(&mut client), json!([false, true]));
    for path in [DEPOSITS, WITHDRAWALS, DUST, TRANSFERS, CONVERTS, DIVIDENDS] {
        assert_eq!(client.signed("GET", path, "").1["code"], -2015, "{path}");
    }
    assert_eq!(client.ok("GET", "/sapi/v1/account/status", ""), json!({"data": "Normal"}));
}

#[test]
fn delistings_are_grouped_by_time() {
    let mut client = Client::new(without_market_maker());
    client.set(&json!({"delist_schedule": {"BTCUSDT": 7, "ETHUSDT": 7}}));
    let schedule = json!([{"delistTime": 7, "symbols": ["BTCUSDT", "ETHUSDT"]}]);
    assert_eq!(client.unsigned("GET", "/sapi/v1/spot/delist-schedule", ""), (200, schedule));
}

#[test]
fn test_network_serves_only_api() {
    let mut client = Client::new(Options { test_network: true, ..without_market_maker() });
    for path in [DEPOSITS, "/sapi/v1/capital/config/getall", "/fapi/v1/exchangeInfo"] {
        let reply = client.reply(&signed_call("GET", path, "", START_MS));
        assert!(reply.status == 404 && matches!(reply.body, Body::Html(_)), "{reply:?}");
    }
    assert_eq!(client.unsigned("GET", "/api/v3/simulator", ""), (200, json!({"simulator": true})));

    client.set(&json!({"test_network": false}));
    client.ok("GET", DEPOSITS, "");
}
