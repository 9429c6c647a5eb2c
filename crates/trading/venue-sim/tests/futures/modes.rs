//! Tests hedge mode, isolated margin and the changes of an account's settings.
//!
//! In each test the wallet starts with 1,000,000 USDT, and the default leverage is 20. Positions open at
//! 60,000, for a commission of 12 per BTC.

use serde_json::json;
use venue_sim::engine::MarginType;
use venue_sim::identity::HEDGE;
use venue_sim::{FuturesAccount, Venue};

use super::RESTS;
use super::trader::{ORDER, Trader};
use crate::client::{Client, without_market_maker};

const DUAL: &str = "/fapi/v1/positionSide/dual";
const MARGIN_TYPE: &str = "/fapi/v1/marginType";
const RISK: &str = "/fapi/v3/positionRisk";

/// Returns a client in hedge mode, which has a long and a short position in each contract.
fn hedged() -> Trader {
    Trader::with(FuturesAccount { hedge_mode: true, ..FuturesAccount::default() })
}

/// The sides do not offset each other in the margin: 4.5 BTC at 60,000 need 13,500. The ledger also shows the
/// net position.
#[test]
fn hedge_mode_keeps_both_sides_apart() {
    let mut trader = hedged();
    trader.trade_at_60000("side=BUY&positionSide=LONG&quantity=2");
    trader.trade_at_60000("side=SELL&positionSide=SHORT&quantity=3");
    trader.trade_at_60000("side=SELL&positionSide=LONG&quantity=0.5");
    assert_eq!(trader.column(RISK, "", "positionSide"), json!(["LONG", "SHORT"]));
    assert_eq!(trader.column(RISK, "", "positionAmt"), json!(["1.5", "-3"]));
    assert_eq!(trader.ok("GET", "/fapi/v3/account", "")["totalInitialMargin"], "13500.00000000");
    assert_eq!(trader.account()["positions"]["BTCUSDT"]["quantity"], "-1.50000000");
}

/// A sell on the long side is refused without a position (-2022), and cut to the position otherwise.
#[test]
fn hedged_position_never_reverses() {
    let mut trader = hedged();
    let close = "symbol=BTCUSDT&side=SELL&positionSide=LONG&type=MARKET&quantity=5";
    assert_eq!(trader.error_code("POST", ORDER, close), -2022);
    trader.trade_at_60000("side=BUY&positionSide=LONG&quantity=2");
    assert_eq!(trader.ok("POST", ORDER, close)["origQty"], "2");
    assert_eq!(trader.ok("GET", RISK, ""), json!([]));
}

#[test]
fn hedge_mode_requires_position_side() {
    let mut trader = hedged();
    assert_eq!(trader.error_code("POST", ORDER, RESTS), -4061);
    assert_eq!(
        trader.error_code("POST", ORDER, &format!("{RESTS}&positionSide=SHORT&reduceOnly=true")),
        -1106
    );
}

/// Position mode and margin type cannot change with a pending stop, nor with a position. Once both are gone
/// they can, and a repeated change is refused as needless. Each case has its own pair of codes.
#[test]
fn settings_change_only_without_exposure() {
    let mut trader = Trader::new();
    let codes = |trader: &mut Trader| {
        [
            trader.error_code("POST", DUAL, "dualSidePosition=true"),
            trader.error_code("POST", MARGIN_TYPE, "symbol=BTCUSDT&marginType=ISOLATED"),
        ]
    };
    trader.place_stop("side=SELL&type=STOP_MARKET&triggerPrice=59000&quantity=1");
    assert_eq!(codes(&mut trader), [-4067, -4047]);
    trader.ok("DELETE", "/fapi/v1/algoOrder", "clientAlgoId=stop");
    trader.trade_at_60000("side=BUY&quantity=1");
    assert_eq!(codes(&mut trader), [-4068, -4048]);
    assert!(
        trader.venue.change_futures_account(r#"{"hedge_mode": true}"#).unwrap_err().contains("open position")
    );

    trader.trade_at_60000("side=SELL&quantity=1");
    trader.ok("POST", DUAL, "dualSidePosition=true");
    trader.ok("POST", MARGIN_TYPE, "symbol=BTCUSDT&marginType=ISOLATED");
    assert_eq!(codes(&mut trader), [-4059, -4046]);
}

#[test]
fn control_api_changes_settings_with_events() {
    let mut trader = Trader::new();
    let change = json!({"multi_assets": true, "symbol": "BTCUSDT", "leverage": 3, "margin_type": "ISOLATED"});
    trader.control(Venue::change_futures_account, change);
    assert_eq!(trader.events(), ["ACCOUNT_CONFIG_UPDATE", "MARGIN_TYPE_CHANGE", "ACCOUNT_CONFIG_UPDATE"]);
    assert_eq!(trader.column("/fapi/v1/symbolConfig", "", "leverage"), json!([3, 20]));
    assert_eq!(trader.column("/fapi/v1/symbolConfig", "", "marginType"), json!(["ISOLATED", "CROSSED"]));
    assert_eq!(trader.ok("GET", "/fapi/v1/accountConfig", "")["multiAssetsMargin"], true);
    trader.ok("POST", "/fapi/v1/multiAssetsMargin", "multiAssetsMargin=false");
    assert_eq!(trader.error_code("POST", "/fapi/v1/multiAssetsMargin", "multiAssetsMargin=false"), -4171);
}

/// At a leverage of 10, the 1 BTC that is left has 6,000 set aside. The loss of 1,000 counts against that
/// part, and not against the available balance.
#[test]
fn isolated_position_sets_margin_aside() {
    let mut trader =
        Trader::with(FuturesAccount { leverage: 10, margin_type: MarginType::Isolated, hedge_mode: false });
    trader.trade_at_60000("side=BUY&quantity=2");
    trader.trade_at_60000("side=SELL&quantity=1");
    trader.pin_mark_price("59000");
    let risk = &trader.ok("GET", RISK, "")[0];
    assert_eq!((&risk["isolatedWallet"], &risk["isolatedMargin"]), (&json!("6000"), &json!("5000.00000000")));
    assert_eq!(risk["liquidationPrice"], "54216.86746988", "(60,000 - 6,000) / 0.996");
    let balance = &trader.ok("GET", "/fapi/v3/balance", "")[0];
    assert_eq!(
        (&balance["balance"], &balance["availableBalance"]),
        (&json!("999964.00000000"), &json!("993964.00000000"))
    );
    assert_eq!(trader.error_code("POST", "/fapi/v1/leverage", "symbol=BTCUSDT&leverage=5"), -4161);
}

#[test]
fn hedge_account_has_own_mode_and_alias() {
    let mut client = Client::new(without_market_maker().with_hedge_account());
    assert_eq!(client.signed_by(&HEDGE, "GET", DUAL, "").1["dualSidePosition"], true);
    assert_eq!(client.ok("GET", DUAL, "")["dualSidePosition"], false);
    let (_, balances) = client.signed_by(&HEDGE, "GET", "/fapi/v3/balance", "");
    assert_ne!(balances[0]["accountAlias"], client.ok("GET", "/fapi/v3/balance", "")[0]["accountAlias"]);
}

#[test]
fn shared_alias_affects_only_v3() {
    let mut client = Client::new(without_market_maker().with_hedge_account());
    client.set(&json!({"futures": {"shared_v3_alias": true}}));
    for (path, is_shared) in [("/fapi/v2/balance", false), ("/fapi/v3/balance", true)] {
        let (_, other) = client.signed_by(&HEDGE, "GET", path, "");
        assert_eq!(other[0]["accountAlias"] == client.ok("GET", path, "")[0]["accountAlias"], is_shared);
    }
}
