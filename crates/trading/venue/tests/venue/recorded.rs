//! The adapters on answers that were recorded from Binance, as they are and with one field changed.
//! `tests/recorded/README.md` has their sources.

use std::collections::BTreeSet;
use std::sync::Arc;

use domain::orders::PositionSide;
use domain::orders::report::{Fact, VenueStatus};
use serde_json::{Value, json};
use venue::{Adapter, Exchange, Outcome, RowSubject, TradesFrom};

use crate::canned::{Canned, NOW_MS};
use crate::fixture::{OPEN_GATE, client_id, parsed, placement_at};

const SYMBOL: &str = "DOTUSDT";

fn recorded(name: &str) -> Value {
    let path = format!("{}/tests/recorded/{name}.json", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_slice(&std::fs::read(path).expect("it exists")).expect("it is JSON")
}

/// No recording has balances or positions, so these rows follow the documentation.
fn balance(asset: &str) -> Value {
    json!({"accountAlias": "SgsR", "asset": asset, "balance": "100.5", "availableBalance": "99", "updateTime": 7})
}

fn position(symbol: &str) -> Value {
    json!({"symbol": symbol, "positionSide": "BOTH", "positionAmt": "20000000", "entryPrice": "0.0002771",
        "markPrice": "0.0003", "unRealizedProfit": "458", "liquidationPrice": "0", "marginAsset": "USDT",
        "isolatedMargin": "0", "positionInitialMargin": "300", "maintMargin": "0.0006", "updateTime": 7})
}

/// Returns a futures account with these rows.
async fn futures_with(lists: &[(&str, Value)]) -> (Canned, Arc<dyn Exchange>) {
    let (exchange, account) = Canned::start_with(Adapter::BinanceUsdm, "http://primary").await;
    exchange.answer("/open", 200, &json!([]));
    exchange.answer("/balance", 200, &json!([balance("USDT")]));
    exchange.answer("/positionRisk", 200, &json!([]));
    lists.iter().for_each(|(path, rows)| exchange.answer(path, 200, rows));
    (exchange, account)
}

/// Returns the row once for each field and each way to damage it.
fn damaged(row: &Value) -> Vec<Value> {
    let mut rows = Vec::new();
    for name in row.as_object().expect("a row").keys() {
        for nonsense in [json!(null), json!(""), json!("NaN"), json!("1E999"), json!([7])] {
            let mut changed = row.clone();
            changed[name] = nonsense;
            rows.push(changed);
        }

        let mut without = row.clone();
        without.as_object_mut().expect("a row").remove(name);
        rows.push(without);
    }
    rows
}

/// Returns the row with all its decimal texts as Java prints them, and then without their quotes.
fn in_other_forms(row: &Value) -> [Value; 2] {
    let forms: [fn(f64) -> Value; 2] = [|number| json!(format!("{number:E}")), |number| json!(number)];
    forms.map(|form| {
        let mut changed = row.clone();
        for value in changed.as_object_mut().expect("a row").values_mut() {
            if let Some(number) = value.as_str().and_then(|text| text.parse().ok()) {
                *value = form(number);
            }
        }
        changed
    })
}

#[tokio::test(start_paused = true)]
async fn recorded_rules_are_read_whole() {
    for (adapter, name) in [(Adapter::BinanceSpot, "spot"), (Adapter::BinanceUsdm, "futures")] {
        let (exchange, account) = Canned::start_with(adapter, "http://primary").await;
        let info = recorded(&format!("gocryptotrader/{name}-exchange-info"));
        exchange.answer("/exchangeInfo", 200, &info);

        let rules = account.symbol_rules(&BTreeSet::new()).await.unwrap();
        assert_eq!(rules.len(), info["symbols"].as_array().unwrap().len(), "{name}");
        assert!(rules.values().all(|it| it.instrument.is_some() || it.unsupported.is_some()), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn recorded_trades_are_read_whole() {
    for (adapter, name) in [(Adapter::BinanceSpot, "spot"), (Adapter::BinanceUsdm, "futures")] {
        let (exchange, account) = Canned::start_with(adapter, "http://primary").await;
        let mut rows = recorded(&format!("annium/{name}-trades"));
        rows.as_array_mut().unwrap().iter_mut().for_each(|row| row["time"] = json!(NOW_MS - 20_000));
        exchange.answer("Trades", 200, &rows);

        let from = TradesFrom::Time(NOW_MS - 30_000);
        let page = account.trades(&parsed(SYMBOL), &from).await.unwrap().unwrap();
        assert_eq!((page.trades.len(), page.unreadable), (rows.as_array().unwrap().len(), 0), "{name}");

        for (trade, row) in page.trades.iter().zip(rows.as_array().unwrap()) {
            let fee = trade.fill.commission.as_ref().unwrap().amount;
            let written = ["qty", "price", "commission"].map(|field| parsed(row[field].as_str().unwrap()));
            assert_eq!([trade.fill.quantity, trade.fill.price, fee], written, "{row}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn recorded_answer_shows_order_as_filled() {
    for (adapter, name) in [(Adapter::BinanceSpot, "spot"), (Adapter::BinanceUsdm, "futures")] {
        let (exchange, account) = Canned::start_with(adapter, "http://primary").await;
        let mut answer = recorded(&format!("annium/{name}-order-placed"));
        answer["clientOrderId"] = json!(client_id(1).to_string());
        exchange.answer("POST", 200, &answer);

        let mut placement = placement_at(1, NOW_MS);
        placement.intent.symbol = parsed(SYMBOL);
        let Outcome::Accepted(reports) = account.place(&placement, OPEN_GATE).await.outcome else {
            panic!("{name}: the answer was not understood");
        };

        let cumulative = parsed(answer["executedQty"].as_str().unwrap());
        let filled = Fact::Status { status: VenueStatus::Filled, cumulative };
        assert!(reports.iter().any(|report| report.fact == filled), "{name}: {reports:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn numbers_are_read_in_every_form() {
    let (stop, order) =
        (&recorded("annium/futures-open-stops")[0], &recorded("annium/futures-order-queried"));
    let rows = [
        ("/openAlgoOrders", stop),
        ("/openOrders", order),
        ("/balance", &balance("USDT")),
        ("/positionRisk", &position(SYMBOL)),
    ];

    let (exchange, account) = futures_with(&rows.map(|(path, row)| (path, json!([row])))).await;
    let read = async || (account.open_orders().await.unwrap(), account.holdings().await.unwrap());
    let (open, holdings) = read().await;
    assert_eq!((open.reports.len(), holdings.positions.len()), (2, 1));

    for (path, row) in rows {
        for changed in in_other_forms(row) {
            exchange.answer(path, 200, &json!([changed]));
            assert_eq!(read().await, (open.clone(), holdings.clone()), "{changed}");
        }
    }
}

/// Each row is read or named, and the row beside it is read in any case.
#[tokio::test(start_paused = true)]
async fn damaged_order_is_never_dropped_in_silence() {
    let stop = recorded("annium/futures-open-stops")[0].take();
    let orders =
        ["futures-order-queried", "futures-triggered-order"].map(|name| recorded(&format!("annium/{name}")));
    let lists = [("/openAlgoOrders", stop)].into_iter().chain(orders.map(|order| ("/openOrders", order)));

    for (path, row) in lists {
        let (exchange, account) = futures_with(&[]).await;
        for changed in damaged(&row) {
            exchange.answer(path, 200, &json!([changed, row]));
            let open = account.open_orders().await.unwrap();
            assert_eq!(open.reports.len() + open.unreadable.len(), 2, "{changed}");

            let symbol = (changed["symbol"] == SYMBOL).then(|| parsed(SYMBOL));
            assert!(
                open.unreadable.iter().all(|it| it.subject == RowSubject::Order(symbol.clone())),
                "{changed}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_position_is_never_zero() {
    let (exchange, account) = futures_with(&[]).await;
    let name = |symbol: &str| (parsed(symbol), PositionSide::Both);

    for changed in damaged(&position(SYMBOL)) {
        exchange.answer("/positionRisk", 200, &json!([changed, position("BTCUSDT")]));
        let holdings = account.holdings().await.unwrap();
        assert!(holdings.positions.contains_key(&name("BTCUSDT")), "{changed}");

        // Another valid name is that of another symbol.
        let symbol = changed["symbol"].as_str().filter(|it| !it.is_empty());
        let own = name(symbol.unwrap_or(SYMBOL));
        assert!(holdings.positions.contains_key(&own) || holdings.is_unknown(&own), "{changed}");
        assert_eq!(holdings.is_unknown(&name("ETHUSDT")), symbol.is_none(), "{changed}");
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_balance_is_read_or_named() {
    let (exchange, account) = futures_with(&[]).await;
    for changed in damaged(&balance("BNB")) {
        exchange.answer("/balance", 200, &json!([changed, balance("USDT")]));
        let holdings = account.holdings().await.unwrap();
        assert_eq!(holdings.balances.len() + holdings.unreadable.len(), 2, "{changed}");
    }
}

#[tokio::test(start_paused = true)]
async fn long_unreadable_row_is_cut() {
    for (padding, is_whole) in [(0, true), (1, false)] {
        let name = "x".repeat(venue::limits::SHOWN_ROW_CHARS_MAX - r#"{"name":""}"#.len() + padding);
        let row = json!({"name": name});
        let (_, account) = futures_with(&[("/openOrders", json!([row]))]).await;

        let text = account.open_orders().await.unwrap().unreadable.remove(0).text;
        assert_eq!((text.len(), text.ends_with('}')), (venue::limits::SHOWN_ROW_CHARS_MAX, is_whole));
    }
}
