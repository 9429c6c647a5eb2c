//! Compares futures with the SDK: each REST answer, stream message and account event that has an example.

use serde_json::Value;
use venue_sim::Quoting;
use venue_sim::engine::Product;

use super::Examples;
use crate::client::{Client, without_market_maker};

/// Fields of trailing stops, which exist only as algo orders.
const NO_SUCH_ORDERS: [&str; 2] = ["activatePrice", "priceRate"];

fn examples() -> Examples {
    Examples::read(include_str!("futures.json"))
}

/// Returns a client at an exchange whose market maker has quoted and traded.
fn client_with_quotes() -> Client {
    let mut options = without_market_maker();
    options.quoting = Some(Quoting::default());
    let mut client = Client::new(options);
    client.wait(1000);
    client
}

/// Sends a signed request that must succeed, and returns the answer.
fn signed(client: &mut Client, method: &str, path: &str, query: &str) -> Value {
    let (status, answer) = client.signed(method, path, query);
    assert_eq!(status, 200, "{method} {path} {query}: {answer}");
    answer
}

const RESTS: &str = "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.1&price=58000";
const SELLS: &str = "symbol=BTCUSDT&side=SELL&type=MARKET&quantity=0.1&newOrderRespType=RESULT";

#[test]
fn public_answers_match_sdk() {
    let examples = examples();
    let mut client = client_with_quotes();
    client.wait(1000);
    for (name, path) in [
        ("check_server_time", "/fapi/v1/time"),
        ("order_book", "/fapi/v1/depth?symbol=BTCUSDT"),
        ("recent_trades_list", "/fapi/v1/trades?symbol=BTCUSDT"),
        ("old_trades_lookup", "/fapi/v1/historicalTrades?symbol=BTCUSDT"),
        ("compressed_aggregate_trades_list", "/fapi/v1/aggTrades?symbol=BTCUSDT"),
        ("symbol_price_ticker", "/fapi/v1/ticker/price?symbol=BTCUSDT"),
        ("symbol_order_book_ticker", "/fapi/v1/ticker/bookTicker?symbol=BTCUSDT"),
        ("ticker24hr_price_change_statistics", "/fapi/v1/ticker/24hr?symbol=BTCUSDT"),
        ("mark_price", "/fapi/v1/premiumIndex?symbol=BTCUSDT"),
    ] {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let (_, answer) = client.unsigned("GET", path, query);
        examples.compare(name, &[&answer], &[]);
    }
}

/// The example has the fields of all filters in one object, and fewer fields of a contract than the exchange
/// returns.
#[test]
fn exchange_info_matches_sdk() {
    let (_, mut info) = client_with_quotes().unsigned("GET", "/fapi/v1/exchangeInfo", "");
    info.as_object_mut().map(|info| info.remove("futuresType"));
    examples().compare("exchange_information", &[&info], &["exchange_information.exchangeFilters"]);
}

#[test]
fn order_answers_match_sdk() {
    let examples = examples();
    let mut client = client_with_quotes();
    let placed = signed(&mut client, "POST", "/fapi/v1/order", &format!("{RESTS}&newClientOrderId=mine"));
    examples.compare("new_order", &[&placed], &[]);
    let tested = signed(&mut client, "POST", "/fapi/v1/order/test", RESTS);
    examples.compare("test_order", &[&tested], &NO_SUCH_ORDERS);

    let which = "symbol=BTCUSDT&origClientOrderId=mine";
    for (name, path) in
        [("query_order", "/fapi/v1/order"), ("query_current_open_order", "/fapi/v1/openOrder")]
    {
        examples.compare(name, &[&signed(&mut client, "GET", path, which)], &NO_SUCH_ORDERS);
    }
    let open = signed(&mut client, "GET", "/fapi/v1/openOrders", "symbol=BTCUSDT");
    examples.compare("current_all_open_orders", &[&open], &NO_SUCH_ORDERS);
    let all = signed(&mut client, "GET", "/fapi/v1/allOrders", "symbol=BTCUSDT");
    examples.compare("all_orders", &[&all], &NO_SUCH_ORDERS);

    let canceled = signed(&mut client, "DELETE", "/fapi/v1/order", which);
    examples.compare("cancel_order", &[&canceled], &NO_SUCH_ORDERS);
    let armed =
        signed(&mut client, "POST", "/fapi/v1/countdownCancelAll", "symbol=BTCUSDT&countdownTime=1000");
    examples.compare("auto_cancel_all_open_orders", &[&armed], &[]);
    let done = signed(&mut client, "DELETE", "/fapi/v1/allOpenOrders", "symbol=BTCUSDT");
    examples.compare("cancel_all_open_orders", &[&done], &[]);
}

/// The example of a batch has the fields of an answer and of a refusal in one object.
#[test]
fn batch_answers_match_sdk() {
    let examples = examples();
    let mut client = client_with_quotes();
    let orders = r#"[{"symbol":"BTCUSDT","side":"BUY","type":"LIMIT","timeInForce":"GTC","quantity":"0.1","price":"58000","newClientOrderId":"a"},{"symbol":"BTCUSDT","side":"SELL","type":"MARKET","quantity":"0.1","reduceOnly":"true"}]"#;
    let encoded: String = orders.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let placed = signed(&mut client, "POST", "/fapi/v1/batchOrders", &format!("batchOrders={encoded}"));
    assert_eq!(placed[1]["code"], -2022);
    examples.compare("place_multiple_orders", &[&placed], &NO_SUCH_ORDERS);

    // The list is `["a","nobody"]`, so one cancel succeeds and one is refused.
    let ids = "symbol=BTCUSDT&origClientOrderIdList=%5B%22a%22%2C%22nobody%22%5D";
    let canceled = signed(&mut client, "DELETE", "/fapi/v1/batchOrders", ids);
    assert_eq!(canceled[1]["code"], -2011);
    examples.compare("cancel_multiple_orders", &[&canceled], &NO_SUCH_ORDERS);
}

#[test]
fn account_answers_match_sdk() {
    let examples = examples();
    let mut client = client_with_quotes();
    signed(&mut client, "POST", "/fapi/v1/order", SELLS);
    signed(&mut client, "POST", "/fapi/v1/order", RESTS);
    for (name, path) in [
        ("account_trade_list", "/fapi/v1/userTrades?symbol=BTCUSDT"),
        ("account_information_v2", "/fapi/v2/account"),
        ("account_information_v3", "/fapi/v3/account"),
        ("futures_account_balance_v2", "/fapi/v2/balance"),
        ("futures_account_balance_v3", "/fapi/v3/balance"),
        ("position_information_v2", "/fapi/v2/positionRisk"),
        ("position_information_v3", "/fapi/v3/positionRisk"),
        ("futures_account_configuration", "/fapi/v1/accountConfig"),
        ("get_current_multi_assets_mode", "/fapi/v1/multiAssetsMargin"),
        ("get_current_position_mode", "/fapi/v1/positionSide/dual"),
        ("symbol_configuration", "/fapi/v1/symbolConfig"),
        ("user_commission_rate", "/fapi/v1/commissionRate?symbol=BTCUSDT"),
    ] {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        examples.compare(name, &[&signed(&mut client, "GET", path, query)], &[]);
    }
    let set = signed(&mut client, "POST", "/fapi/v1/leverage", "symbol=BTCUSDT&leverage=10");
    examples.compare("change_initial_leverage", &[&set], &[]);
}

#[test]
fn streams_and_events_match_sdk() {
    let examples = examples();
    let mut client = client_with_quotes();
    let (_, started) = client.unsigned("POST", "/fapi/v1/listenKey", "");
    examples.compare("start_user_data_stream", &[&started], &[]);
    examples.compare(
        "keepalive_user_data_stream",
        &[&client.unsigned("PUT", "/fapi/v1/listenKey", "").1],
        &[],
    );

    // Causes each kind of event: a fill, a change of leverage, and after an hour the expiry of the listen
    // key.
    let key = started["listenKey"].as_str().expect("a key").to_owned();
    let streams = ["btcusdt@aggTrade", "btcusdt@bookTicker", "btcusdt@depth", key.as_str()];
    client.venue.listen(client.now_ms, Product::Futures, true, &streams);
    client.wait(2000);
    signed(&mut client, "POST", "/fapi/v1/order", SELLS);
    signed(&mut client, "POST", "/fapi/v1/leverage", "symbol=BTCUSDT&leverage=10");
    client.wait(61 * 60 * 1000);

    let messages: Vec<Value> = std::iter::from_fn(|| client.next_message()).collect();
    let messages_of = |stream: &str| -> Vec<&Value> {
        messages
            .iter()
            .filter(|message| message["stream"] == stream)
            .map(|message| &message["data"])
            .collect()
    };
    for (stream, name) in streams.iter().zip(["stream_aggregate", "stream_quotes", "stream_depth"]) {
        examples.compare(name, &messages_of(stream), &[]);
    }

    let account_events = messages_of(&key);
    let kind =
        |kind: &str| account_events.iter().copied().filter(|event| event["e"] == kind).collect::<Vec<_>>();
    let orders = kind("ORDER_TRADE_UPDATE");
    examples.compare_event("ORDER_TRADE_UPDATE", &orders, &[]);
    let of_orders: Vec<&Value> = orders.iter().map(|event| &event["o"]).collect();
    // Fields of trailing stops, and the label of an amendment, which this test does not send.
    examples.compare_event("ORDER_TRADE_UPDATE.o", &of_orders, &["AP", "cr", "M"]);
    let accounts = kind("ACCOUNT_UPDATE");
    examples.compare_event("ACCOUNT_UPDATE", &accounts, &[]);
    // Fields of isolated margin.
    examples.compare_event("ACCOUNT_UPDATE.a", &[&accounts[0]["a"]], &["S"]);
    examples.compare_event("ACCOUNT_UPDATE.a.B", &[&accounts[0]["a"]["B"][0]], &[]);
    examples.compare_event("ACCOUNT_UPDATE.a.P", &[&accounts[0]["a"]["P"][0]], &[]);
    let configs = kind("ACCOUNT_CONFIG_UPDATE");
    examples.compare_event("ACCOUNT_CONFIG_UPDATE", &configs, &[]);
    examples.compare_event("ACCOUNT_CONFIG_UPDATE.ac", &[&configs[0]["ac"]], &[]);
    examples.compare_event("listenKeyExpired", &kind("listenKeyExpired"), &[]);
}
