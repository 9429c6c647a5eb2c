//! Tests the assets in which futures book their results: fees in BNB, and Credits Trading Mode.
//!
//! A trade of 1 BTC at 60,000 has a commission of 12 USDT.

use serde_json::json;
use venue_sim::Venue;

use super::trader::Trader;

const BALANCE: &str = "/fapi/v3/balance";
const INCOME: &str = "/fapi/v1/income";

/// 12 USDT less 10 % are 0.0216 BNB at 500. The wallet has enough BNB for one such fee, which it pays only
/// once `feeBurn` is on.
#[test]
fn fee_burns_bnb_while_it_lasts() {
    let mut trader = Trader::new();
    trader.control(Venue::deposit, json!({"product": "futures", "asset": "BNB", "amount": "0.03"}));
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.ok("POST", "/fapi/v1/feeBurn", "feeBurn=true");
    assert_eq!(trader.ok("GET", "/fapi/v1/feeBurn", ""), json!({"feeBurn": true}));
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.trade_at_60000("side=BUY&quantity=1");

    let assets = json!(["USDT", "BNB", "USDT"]);
    assert_eq!(trader.column("/fapi/v1/userTrades", "symbol=BTCUSDT", "commissionAsset"), assets);
    assert_eq!(trader.column(INCOME, "incomeType=COMMISSION", "asset"), assets);
    assert_eq!(trader.column(BALANCE, "", "balance"), json!(["999976.00000000", "0.00840000"]));
}

#[test]
fn futures_bnb_cannot_be_overdrawn() {
    let withdrawal = r#"{"product": "futures", "asset": "BNB", "amount": "-1"}"#;
    assert!(Trader::new().venue.deposit(withdrawal).is_err());
}

#[test]
fn credits_mode_keeps_multi_assets_on() {
    let mut trader = Trader::new();
    trader.control(Venue::change_futures_account, json!({"credits_mode": true}));
    assert_eq!(trader.error_code("POST", "/fapi/v1/multiAssetsMargin", "multiAssetsMargin=false"), -1020);
    assert_eq!(trader.ok("GET", "/fapi/v1/accountConfig", "")["multiAssetsMargin"], true);
}

/// The commission is 12, and the funding 6.
#[test]
fn credits_mode_books_results_in_bnfcr() {
    let mut trader = Trader::new();
    trader.control(Venue::change_futures_account, json!({"credits_mode": true}));
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.control(Venue::pay_funding, json!({"symbol": "BTCUSDT", "rate": "0.0001"}));

    assert_eq!(trader.column(INCOME, "", "asset"), json!(["BNFCR", "BNFCR"]));
    assert_eq!(trader.column(BALANCE, "", "balance"), json!(["1000000.00000000", "-18.00000000"]));
    assert_eq!(trader.ok("GET", "/fapi/v3/account", "")["totalWalletBalance"], "999982.00000000");
}
