//! Tests an exchange with many symbols and accounts.

use serde_json::json;
use venue_sim::Options;
use venue_sim::engine::Symbol;
use venue_sim::identity::accounts;
use venue_sim::limits::{ACCOUNTS_MAX, REQUOTED_SYMBOLS_MAX};

use crate::client::{Client, without_market_maker};

/// The largest exchange has 256 accounts. The last one is unknown to a default exchange (-2015), and here
/// trades the 2,048th symbol and one with a Chinese name.
#[test]
fn last_account_trades_any_symbol() {
    let all = accounts(ACCOUNTS_MAX + 1);
    let last = all[ACCOUNTS_MAX - 1];
    assert_eq!((all.len(), last.account), (ACCOUNTS_MAX, "account256"));
    assert_eq!(
        Client::new(without_market_maker()).signed_by(&last, "GET", "/api/v3/account", "").1["code"],
        -2015
    );

    let mut options = Options { accounts: all, ..without_market_maker() };
    options.spot.symbols = [Symbol::many(2048), vec![Symbol::of_asset("币")]].concat();
    let mut client = Client::new(options);
    for (symbol, encoded) in [("A2048USDT", "A2048USDT"), ("币USDT", "%E5%B8%81USDT")] {
        let order = format!("symbol={encoded}&side=BUY&type=LIMIT_MAKER&quantity=1&price=99");
        assert_eq!(client.signed_by(&last, "POST", "/api/v3/order", &order).1["symbol"], symbol);
        client
            .venue
            .fill(&json!({"account": last.account, "symbol": symbol, "order_id": 1}).to_string())
            .unwrap();
    }

    // The 2,049 base assets and USDT are listed. The account holds its three initial assets and the two that
    // it has bought.
    for (query, assets) in [("", 2050), ("omitZeroBalances=true", 5)] {
        let (_, account) = client.signed_by(&last, "GET", "/api/v3/account", query);
        assert_eq!(account["balances"].as_array().unwrap().len(), assets);
    }
    let requests = json!({"GET /api/v3/account": 2, "POST /api/v3/order": 2});
    assert_eq!(client.venue.usage(), json!({"weight": 40, "futures_weight": 0, "requests": requests}));
}

/// There are twice as many symbols as one interval requotes. All have quotes at the start; half of the books
/// change in the first second, and the rest in the next.
#[test]
fn market_maker_quotes_symbols_in_turn() {
    let symbols = Symbol::many(2 * REQUOTED_SYMBOLS_MAX);
    let mut options = Options::default();
    options.spot.symbols = symbols.clone();
    let mut client = Client::new(options);
    let books = |client: &mut Client| -> Vec<_> {
        let book =
            |symbol: &Symbol| client.unsigned("GET", "/api/v3/depth", &format!("symbol={}", symbol.name)).1;
        symbols.iter().map(book).collect()
    };
    let first = books(&mut client);
    assert!(first.iter().all(|book| book["bids"][0].is_array()));
    for seconds in 1..=2 {
        client.wait(1000);
        let moved = books(&mut client).iter().zip(&first).filter(|(now, first)| now != first).count();
        assert_eq!(moved, seconds * REQUOTED_SYMBOLS_MAX);
    }
}
