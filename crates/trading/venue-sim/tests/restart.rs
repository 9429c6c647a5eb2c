//! Tests the journal: after a restart everything that a client has seen is still there, and no id is used
//! again.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use proptest::prelude::*;
use serde_json::{Value, json};
use venue_sim::identity::{ACCOUNTS, Identity};
use venue_sim::{FuturesAccount, Journal, JournalError, Options, Quoting, Storage, Venue};

use crate::client::{Client, START_MS, without_market_maker};
use crate::lists::{OCO, SELL};
use crate::serving::run_venue;
use crate::spot_rules::TRAILING_SELL;
use crate::wild::{ENDPOINTS, query};

const ORDER: &str = "/api/v3/order";
const SIM: Identity = ACCOUNTS[0];
const MAIN: Identity = ACCOUNTS[1];

/// A storage that survives the exchange and fails once it is full.
#[derive(Clone, Default)]
struct Memory {
    bytes: Arc<Mutex<Vec<u8>>>,
    is_full: Arc<Mutex<bool>>,
}

impl Storage for Memory {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        Ok(self.bytes.lock().clone())
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if *self.is_full.lock() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.bytes.lock().extend(bytes);
        Ok(())
    }

    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        *self.bytes.lock() = bytes.to_vec();
        Ok(())
    }
}

/// An exchange with a journal. Like the server, it writes each change before the caller continues.
struct Journaled {
    client: Client,
    journal: Journal,
    memory: Memory,
}

impl Journaled {
    /// Starts an exchange from the journal in `memory`; a new one if that is empty.
    fn open(memory: &Memory, options: Options, now_ms: i64) -> Journaled {
        let opened = Journal::open(Box::new(memory.clone()), options, now_ms);
        let (journal, venue) = opened.expect("the journal is whole");
        Journaled { client: Client::from_venue(venue, now_ms), journal, memory: memory.clone() }
    }

    /// Restarts the exchange as after `kill -9`: without a last message or write. The restart takes one
    /// second.
    fn restart(self, options: Options) -> Journaled {
        Journaled::open(&self.memory, options, self.client.now_ms + 1000)
    }

    /// Runs `act` on the client, then appends the changes to the journal.
    fn act<T>(&mut self, act: impl FnOnce(&mut Client) -> T) -> T {
        let result = act(&mut self.client);
        self.journal.append_changes(&mut self.client.venue).expect("the memory takes everything");
        result
    }

    /// Places a spot order that must be accepted, journals it, and returns the answer.
    fn order(&mut self, identity: &Identity, order: &str) -> Value {
        let (status, placed) = self.act(|client| client.signed_by(identity, "POST", ORDER, order));
        assert_eq!(status, 200, "{order}: {placed}");
        placed
    }
}

/// Returns the part of the ledger that the journal stores.
fn journaled_state(client: &Client) -> Value {
    let ledger = client.venue.ledger();
    let of =
        |part: &Value| json!([part["orders"], part["trades"], part["accounts"], part["orders_forgotten"]]);
    json!([of(&ledger), of(&ledger["futures"]), ledger["lists"], ledger["wallet"]])
}

/// Returns the query of a limit order for 0.01 BTC.
fn limit(side: &str, price: &str, client_order_id: &str) -> String {
    format!(
        "symbol=BTCUSDT&side={side}&type=LIMIT&timeInForce=GTC&quantity=0.01&price={price}&newClientOrderId={client_order_id}"
    )
}

#[test]
fn interventions_survive_a_kill() {
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    exchange.order(&SIM, &limit("BUY", "59000", "wiped"));
    exchange.act(|client| client.venue.wipe("")).unwrap();
    exchange.order(&SIM, &limit("BUY", "59000", "changed"));
    exchange
        .act(|client| client.venue.amend(r#"{"symbol": "BTCUSDT", "order_id": 2, "quantity": "0.005"}"#))
        .unwrap();
    exchange.act(|client| client.venue.fill(r#"{"symbol": "BTCUSDT", "order_id": 2, "sor": true}"#)).unwrap();
    let before = journaled_state(&exchange.client);
    assert_eq!(journaled_state(&exchange.restart(without_market_maker()).client), before);
}

/// Before the kill there are a partly filled order, a trade, a pending stop and a futures position.
/// Afterwards the ledger and the queries must show the same, and the open orders must still fill and cancel.
#[test]
fn acknowledged_orders_survive_a_kill() {
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    exchange.order(&SIM, &limit("BUY", "59000", "resting"));
    exchange.order(&SIM, &limit("SELL", "60000", "traded"));
    exchange.order(&MAIN, &limit("BUY", "60000", "taker"));
    let stop = "symbol=BTCUSDT&side=SELL&type=STOP_LOSS&quantity=0.01&stopPrice=58000&newClientOrderId=stop";
    exchange.order(&SIM, stop);
    exchange
        .act(|client| {
            client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "resting", "quantity": "0.004"}"#)
        })
        .unwrap();
    exchange.act(|client| client.signed("POST", "/fapi/v1/leverage", "symbol=BTCUSDT&leverage=7"));
    let futures =
        "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.1&price=59000&newClientOrderId=f";
    exchange.act(|client| client.signed("POST", "/fapi/v1/order", futures));
    exchange
        .act(|client| {
            client.venue.fill(r#"{"product": "futures", "symbol": "BTCUSDT", "client_order_id": "f"}"#)
        })
        .unwrap();
    let before = journaled_state(&exchange.client);

    // The first start reads the appended lines, the second the rewritten journal.
    let mut exchange = exchange.restart(without_market_maker()).restart(without_market_maker());
    assert_eq!(journaled_state(&exchange.client), before);
    let (_, account) = exchange.client.signed("GET", "/api/v3/account", "");
    let usdt = json!({"asset": "USDT", "free": "10000009.40000000", "locked": "354.00000000"});
    assert!(account["balances"].as_array().unwrap().contains(&usdt), "{account}");
    let (_, risks) = exchange.client.signed("GET", "/fapi/v2/positionRisk", "symbol=BTCUSDT");
    assert_eq!((&risks[0]["positionAmt"], &risks[0]["leverage"]), (&json!("0.1"), &json!("7")));

    let resting = r#"{"symbol": "BTCUSDT", "client_order_id": "resting"}"#;
    assert_eq!(exchange.client.venue.fill(resting).unwrap()["status"], "FILLED");
    let canceled = exchange.client.signed("DELETE", ORDER, "symbol=BTCUSDT&origClientOrderId=stop");
    assert_eq!(canceled.1["status"], "CANCELED");
}

/// An isolated short position in hedge mode has a triggered stop that is half filled, a pending stop, funding
/// and a pinned mark price. After two restarts the ledger must be the same, and both stops must continue.
#[test]
fn futures_state_survives_a_kill() {
    let options = || without_market_maker().with_hedge_account();
    let mut exchange = Journaled::open(&Memory::default(), options(), START_MS);
    let order = json!({"product": "futures", "account": "hedge", "symbol": "BTCUSDT", "side": "SELL", "positionSide": "SHORT"});
    let with = |fields: Value| {
        let mut order = order.clone();
        order.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        order
    };
    let stop = |id: &str, trigger: &str| {
        with(
            json!({"algoType": "CONDITIONAL", "type": "STOP", "clientAlgoId": id, "triggerPrice": trigger, "price": "59000", "quantity": "2", "workingType": "MARK_PRICE"}),
        )
    };
    let fill = json!({"product": "futures", "account": "hedge", "symbol": "BTCUSDT", "client_order_id": "triggered", "quantity": "1"});

    type Act = fn(&mut Venue, &str) -> Result<Value, String>;
    let steps: [(Act, Value); 8] = [
        (
            Venue::change_futures_account,
            json!({"account": "hedge", "margin_type": "ISOLATED", "multi_assets": true}),
        ),
        (Venue::place_manual_order, stop("triggered", "59500")),
        (Venue::place_manual_order, stop("pending", "58000")),
        (Venue::set_mark_price, json!({"symbol": "BTCUSDT", "price": "59500"})),
        (Venue::fill, fill.clone()),
        (Venue::age_records, json!({"ms": 5000})),
        (Venue::pay_funding, json!({"symbol": "BTCUSDT", "rate": "0.001"})),
        (Venue::set_mark_price, json!({"symbol": "BTCUSDT", "price": "59400"})),
    ];
    for (act, body) in steps {
        exchange.act(|client| act(&mut client.venue, &body.to_string())).unwrap();
    }
    let before = exchange.client.venue.ledger()["futures"].clone();

    let mut venue = exchange.restart(options()).restart(options()).client.venue;
    assert_eq!(venue.ledger()["futures"], before);

    venue.fill(&fill.to_string()).unwrap();
    venue.set_mark_price(r#"{"symbol": "BTCUSDT", "price": "58000"}"#).unwrap();
    let stops = &venue.ledger()["futures"]["algo_orders"];
    assert_eq!([&stops[0]["algoStatus"], &stops[1]["algoStatus"]], ["FINISHED", "TRIGGERED"]);
    let next = venue.place_manual_order(&stop("next", "57000").to_string()).unwrap();
    assert!(next["algoId"].as_u64() > stops[1]["algoId"].as_u64());
}

/// The trailing stop has followed the price to 62,000, so it must trigger 1 % above that after the restart.
/// The order must still expire at its date.
#[test]
fn trail_date_and_margin_survive_a_kill() {
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    let price = |price: &str| json!({"product": "futures", "symbol": "BTCUSDT", "price": price});
    let order = json!({
        "product": "futures", "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "quantity": "2",
        "price": "60000", "timeInForce": "GTD", "goodTillDate": START_MS + 700_000,
    });
    let stop = json!({
        "product": "futures", "symbol": "BTCUSDT", "side": "BUY", "algoType": "CONDITIONAL", "quantity": "1",
        "type": "TRAILING_STOP_MARKET", "callbackRate": "1",
    });

    type Act = fn(&mut Venue, &str) -> Result<Value, String>;
    let steps: [(Act, Value); 8] = [
        (Venue::change_futures_account, json!({"margin_type": "ISOLATED", "fee_burn": true})),
        (Venue::place_manual_order, order),
        (Venue::fill, json!({"product": "futures", "symbol": "BTCUSDT", "order_id": 1, "quantity": "1"})),
        (Venue::change_isolated_margin, json!({"symbol": "BTCUSDT", "amount": "5"})),
        (
            Venue::change_wallet,
            json!({"kind": "transfer", "type": "FUNDING_UMFUTURE", "asset": "BNB", "amount": "1"}),
        ),
        (Venue::move_price, price("64000")),
        (Venue::place_manual_order, stop),
        (Venue::move_price, price("62000")),
    ];
    for (act, body) in steps {
        exchange.act(|client| act(&mut client.venue, &body.to_string())).unwrap();
    }
    let before = exchange.client.venue.ledger();

    let mut client = exchange.restart(without_market_maker()).restart(without_market_maker()).client;
    let after = client.venue.ledger();
    assert_eq!([&after["futures"], &after["wallet"]], [&before["futures"], &before["wallet"]]);
    client.venue.move_price(&price("62620").to_string()).unwrap();
    client.wait(700_000);
    let futures = &client.venue.ledger()["futures"];
    assert_eq!(
        [&futures["algo_orders"][0]["algoStatus"], &futures["orders"][0]["status"]],
        ["FINISHED", "EXPIRED"]
    );
}

/// The restart sets a leverage for `sim` and adds the account `hedge`. The journal already has `sim`, which
/// keeps the default of 20.
#[test]
fn settings_of_options_apply_only_to_new_accounts() {
    let mut options = without_market_maker().with_hedge_account();
    options
        .futures_accounts
        .insert("sim".into(), FuturesAccount { leverage: 5, ..FuturesAccount::default() });
    let exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS).restart(options);
    let accounts = &exchange.client.venue.ledger()["futures"]["accounts"];
    assert_eq!(accounts["sim"]["positions"]["BTCUSDT"]["leverage"], 20);
    assert_eq!(accounts["hedge"]["hedge_mode"], true);
}

/// Reads a file written by the first build with journals. The file must never be regenerated.
#[test]
fn first_version_journal_is_readable() {
    let bytes = include_bytes!("journals/version_1").to_vec();
    let memory = Memory { bytes: Arc::new(Mutex::new(bytes)), ..Memory::default() };
    let mut exchange = Journaled::open(&memory, without_market_maker(), START_MS);
    let ledger = exchange.client.venue.ledger();
    let orders = ledger["orders"].as_array().unwrap().iter();
    let orders: Vec<String> = orders
        .map(|order| format!("{} {} {}", order["account"], order["orderId"], order["status"]))
        .collect();
    let expected = [
        r#""sim" 1 "PARTIALLY_FILLED""#,
        r#""sim" 2 "FILLED""#,
        r#""main" 3 "FILLED""#,
        r#""sim" 4 "NEW""#,
        r#""sim" 1 "EXPIRED""#,
    ];
    assert_eq!(orders, expected);
    assert_eq!(ledger["trades"].as_array().map(Vec::len), Some(3));
    assert_eq!(ledger["accounts"]["sim"]["balances"]["USDT"]["locked"], "354.00000000");
    let position = &ledger["futures"]["accounts"]["sim"]["positions"]["BTCUSDT"];
    assert_eq!((&position["quantity"], &position["leverage"]), (&json!("0.10000000"), &json!(7)));

    // New ids follow those that the journal had reserved.
    assert_eq!(exchange.order(&SIM, &limit("BUY", "59000", "next"))["orderId"], 100_002);
}

/// Order ids and trade ids must increase across three runs. That includes the ids of the market maker's
/// trades, which the journal does not record.
#[test]
fn ids_are_never_reused() {
    let with_market_maker = || Options { quoting: Some(Quoting::default()), ..Options::default() };
    let buy = "symbol=BTCUSDT&side=BUY&type=MARKET&quantity=0.01";
    let mut exchange = Journaled::open(&Memory::default(), with_market_maker(), START_MS);
    let mut last_order_id = 0;
    let mut last_trade_id = 0;
    let mut names = Vec::new();
    for _ in 0..3 {
        for _ in 0..5 {
            let placed = exchange.order(&SIM, buy);
            let trade_id = placed["fills"][0]["tradeId"].as_u64().unwrap();
            let order_id = placed["orderId"].as_u64().unwrap();
            let ids = (order_id, trade_id);
            let last = (last_order_id, last_trade_id);
            assert!(order_id > last_order_id && trade_id > last_trade_id, "{ids:?} after {last:?}");
            last_order_id = order_id;
            last_trade_id = trade_id;
            names.push(placed["clientOrderId"].as_str().unwrap().to_owned());
            exchange.act(|client| client.wait(1000));
        }
        // The market maker continues by itself, and its trades are public.
        for _ in 0..5 {
            exchange.act(|client| client.wait(1000));
        }
        let (_, trades) = exchange.client.unsigned("GET", "/api/v3/trades", "symbol=BTCUSDT&limit=1");
        last_trade_id = trades[0]["id"].as_u64().unwrap();
        exchange = exchange.restart(with_market_maker());
    }

    let drawn = names.len();
    names.sort();
    names.dedup();
    assert_eq!(names.len(), drawn, "generated client order ids are unique across restarts");
}

#[test]
fn market_maker_resumes_at_last_price() {
    let with_market_maker =
        || Options { quoting: Some(Quoting { step: 50, ..Quoting::default() }), ..Options::default() };
    let price = |client: &mut Client| {
        let (_, ticker) = client.unsigned("GET", "/api/v3/ticker/price", "symbol=BTCUSDT");
        ticker["price"].as_str().unwrap().parse::<f64>().unwrap()
    };
    let mut exchange = Journaled::open(&Memory::default(), with_market_maker(), START_MS);
    for _ in 0..200 {
        exchange.act(|client| client.wait(1000));
    }

    // A change of the last price alone is not journaled, so an order causes a line.
    exchange.order(&SIM, "symbol=BTCUSDT&side=BUY&type=MARKET&quantity=0.01");
    let before = price(&mut exchange.client);
    assert!((before - 60_000.0).abs() > 600.0, "the price has moved away from its start: {before}");
    let after = price(&mut exchange.restart(with_market_maker()).client);
    assert!((after / before - 1.0).abs() < 0.01, "{after} after {before}");
}

/// Two buys rest at one price. After the restart a sell must fill the older one.
#[test]
fn book_priority_survives_restart() {
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    for (identity, id) in [(&SIM, "first"), (&MAIN, "second")] {
        exchange.order(identity, &limit("BUY", "59000", id));
        exchange.client.wait(1);
    }
    let mut exchange = exchange.restart(without_market_maker());
    exchange.act(|client| client.venue.change_settings(r#"{"allow_self_trades": true}"#)).unwrap();
    exchange.order(&MAIN, &limit("SELL", "59000", "taker"));
    let (_, open) = exchange.client.signed_by(&MAIN, "GET", "/api/v3/openOrders", "");
    assert_eq!(open[0]["clientOrderId"], "second");
}

#[test]
fn countdown_survives_restart() {
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    let order = "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.1&price=59000";
    exchange.act(|client| client.signed("POST", "/fapi/v1/order", order));
    exchange.act(|client| {
        client.signed("POST", "/fapi/v1/countdownCancelAll", "symbol=BTCUSDT&countdownTime=5000")
    });
    let mut exchange = exchange.restart(without_market_maker());

    // The restart has taken one of the five seconds.
    exchange.client.wait(3_999);
    assert_eq!(exchange.client.signed("GET", "/fapi/v1/openOrders", "").1.as_array().map(Vec::len), Some(1));
    exchange.client.wait(1);
    assert_eq!(exchange.client.signed("GET", "/fapi/v1/openOrders", "").1, json!([]));
}

/// The line of the second order loses its line feed, as if the write had been cut off. Only the first order
/// must be restored.
#[test]
fn incomplete_last_line_is_skipped() {
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    exchange.order(&SIM, &limit("BUY", "59000", "a"));
    let before = journaled_state(&exchange.client);
    exchange.order(&SIM, &limit("BUY", "59000", "b"));
    let bytes = exchange.memory.bytes.clone();
    let length = bytes.lock().len();
    bytes.lock().truncate(length - 1);
    assert_eq!(journaled_state(&exchange.restart(without_market_maker()).client), before);
}

#[test]
fn damaged_or_foreign_journal_is_refused() {
    let open = |bytes: &[u8]| {
        let memory = Memory { bytes: Arc::new(Mutex::new(bytes.to_vec())), ..Memory::default() };
        let opened = Journal::open(Box::new(memory.clone()), without_market_maker(), START_MS);
        assert_eq!(*memory.bytes.lock(), bytes, "the file is unchanged");
        opened.err().expect("the journal is refused")
    };
    assert!(matches!(open(b"[node]\nid = 1\n"), JournalError::Foreign));
    assert!(matches!(open(b"no end"), JournalError::Foreign));
    let header = br#"{"format": "tenure venue-sim journal", "version": 2}"#;
    assert!(matches!(open(&[header, &b"\n"[..]].concat()), JournalError::Version(2)));
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    exchange.order(&SIM, &limit("BUY", "59000", "a"));

    let text = String::from_utf8(exchange.memory.bytes.lock().clone()).unwrap();
    let damaged = text.replace("\"BUY\"", "\"BYU\"");
    let error = open(damaged.as_bytes()).to_string();
    let last = text.lines().count();
    assert!(error.contains(&format!("line {last} of the journal is damaged")), "{error}");
    assert!(open(text.replace("BTCUSDT", "BTCEUR").as_bytes()).to_string().contains("BTCEUR"));
}

/// The storage fills up after the order `a`. The order `b` must get no answer, the exchange must stop, and a
/// restart must have only `a`.
#[tokio::test(start_paused = true)]
async fn failed_journal_prevents_acknowledgement() {
    let memory = Memory::default();
    let (journal, venue) = Journal::open(Box::new(memory.clone()), without_market_maker(), START_MS).unwrap();
    let (running, ended) = run_venue(venue, Some(journal));
    let (answer, _) = running.request(running.order("a")).await;
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");

    *memory.is_full.lock() = true;
    assert_eq!(running.request(running.order("b")).await.0, "");
    let error = ended.await.unwrap().unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);

    let (_, venue) = Journal::open(Box::new(memory), without_market_maker(), START_MS).unwrap();
    let ledger = venue.ledger();
    let ids: Vec<&Value> =
        ledger["orders"].as_array().unwrap().iter().map(|order| &order["clientOrderId"]).collect();
    assert_eq!(ids, ["a"]);
}

#[test]
fn lists_trails_and_histories_survive_restart() {
    let mut exchange = Journaled::open(&Memory::default(), without_market_maker(), START_MS);
    exchange.act(|client| client.ok("POST", OCO, SELL));
    exchange.order(&SIM, TRAILING_SELL);
    exchange.act(|client| client.move_price("60900"));
    let deposit = r#"{"kind": "deposit", "asset": "BTC", "amount": "1", "pending": true}"#;
    exchange.act(|client| client.venue.change_wallet(deposit)).unwrap();
    let before = journaled_state(&exchange.client);

    // The first start reads the appended lines, the second the rewritten journal.
    let mut client = exchange.restart(without_market_maker()).restart(without_market_maker()).client;
    assert_eq!(journaled_state(&client), before);

    // The stop has kept its highest price. It triggers, and expires in the empty book.
    client.move_price("60291");
    assert_eq!(client.ok("GET", ORDER, "symbol=BTCUSDT&orderId=3")["status"], "EXPIRED");
    client.ok("DELETE", ORDER, "symbol=BTCUSDT&origClientOrderId=stop");
    assert_eq!(client.balance("BTC"), ["100.00000000", "0.00000000"]);
    assert!(client.ok("POST", OCO, SELL)["orderListId"].as_u64() > Some(1));
    client.venue.change_wallet(r#"{"kind": "settle", "id": 1}"#).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

    #[test]
    fn random_history_survives_restart(
        calls in prop::collection::vec(
            (0..ENDPOINTS.len(), prop::collection::vec((0..100_usize, 0..100_usize, 0..100_usize), 0..4), 0..400_i64),
            1..60,
        ),
        restart_after in 0..60_usize,
    ) {
        let with_market_maker = || Options { quoting: Some(Quoting::default()), ..Options::default() };
        let mut exchange = Journaled::open(&Memory::default(), with_market_maker(), START_MS);
        for (place, (endpoint, draws, pause_ms)) in calls.into_iter().enumerate() {
            let (method, path) = ENDPOINTS[endpoint];
            exchange.act(|client| client.signed(method, path, &query(method, path, &draws)));
            exchange.act(|client| client.wait(pause_ms));
            if place == restart_after {
                exchange = exchange.restart(with_market_maker());
            }
        }
        let before = journaled_state(&exchange.client);
        prop_assert_eq!(journaled_state(&exchange.restart(without_market_maker()).client), before);
    }
}
