//! Tests changes of isolated margin, and their history.

use serde_json::json;
use venue_sim::engine::MarginType;
use venue_sim::limits::MARGIN_HISTORY_MS_MAX;
use venue_sim::{FuturesAccount, Venue};

use super::trader::Trader;

const MARGIN: &str = "/fapi/v1/positionMargin";
const HISTORY: &str = "/fapi/v1/positionMargin/history";

/// Returns a client with an isolated position of 1 BTC, which has a margin of 3,000.
fn with_position() -> Trader {
    let mut trader =
        Trader::with(FuturesAccount { margin_type: MarginType::Isolated, ..FuturesAccount::default() });
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.events();
    trader
}

/// Without the added 1,000 the position would be liquidated at 57,000.
#[test]
fn added_margin_delays_the_liquidation() {
    let mut trader = with_position();
    assert_eq!(trader.ok("POST", MARGIN, "symbol=BTCUSDT&type=1&amount=1000")["amount"], 1000.0);
    let update = trader.next_message().unwrap()["a"].take();
    let shown = json!([update["m"], update["B"][0]["wb"], update["B"][0]["cw"], update["P"][0]["iw"]]);
    assert_eq!(shown, json!(["MARGIN_TRANSFER", "999988.00000000", "995988.00000000", "4000"]));

    trader.pin_mark_price("57000");
    assert_eq!(trader.position("BOTH")["quantity"], "1.00000000");
}

#[test]
fn invalid_margin_change_gets_its_code() {
    let mut trader = with_position();
    for (query, code) in [
        ("symbol=BTCUSDT&type=1&amount=996988.01", -4050),
        ("symbol=BTCUSDT&type=2&amount=0.01", -4051),
        ("symbol=ETHUSDT&type=1&amount=1", -4054),
        ("symbol=BTCUSDT&type=1&amount=0", -4055),
        ("symbol=BTCUSDT&type=1&amount=1&positionSide=LONG", -4061),
        ("symbol=BTCUSDT&type=3&amount=1", -1130),
    ] {
        assert_eq!(trader.error_code("POST", MARGIN, query), code, "{query}");
    }
    assert_eq!(trader.venue.ledger()["futures"]["margin_changes"], json!([]));
    assert_eq!(Trader::new().error_code("POST", MARGIN, "symbol=BTCUSDT&type=1&amount=1"), -4049);
}

#[test]
fn margin_history_covers_thirty_days() {
    let mut trader = with_position();
    trader.control(Venue::change_isolated_margin, json!({"symbol": "BTCUSDT", "amount": "5"}));
    trader.ok("POST", MARGIN, "symbol=BTCUSDT&type=2&amount=5");
    assert_eq!(trader.column(HISTORY, "symbol=BTCUSDT&type=2", "amount"), json!(["5.00000000"]));
    assert_eq!(trader.error_code("GET", HISTORY, "symbol=BTCUSDT&startTime=0"), -4165);

    for (ms, types) in [(MARGIN_HISTORY_MS_MAX, json!([1, 2])), (1, json!([]))] {
        trader.control(Venue::age_records, json!({"ms": ms}));
        assert_eq!(trader.column(HISTORY, "symbol=BTCUSDT", "type"), types);
    }
}
