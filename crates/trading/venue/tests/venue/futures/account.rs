//! Tests holdings, settings, the countdown, rules, prices, the check of a key and relayed reads.
//!
//! `fixture.account` is the adapter, and `fixture.operate` calls the control API of the simulated exchange
//! behind it. [`Canned`] is an exchange that gives prepared answers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use domain::orders::PositionSide;
use domain::orders::intent::{OrderType, Side};
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use domain::trading::venue::Market;
use domain::{Asset, Symbol};
use serde_json::json;
use tokio::time::sleep;
use venue::{Adapter, ApiKey, Outcome, RawRead, ReadKind, Signal, UnlistedRead};

use super::fixture::{Fixture, accepted};
use crate::canned::Canned;
use crate::fixture::{OPEN_GATE, parsed};

/// Sells 0.01 BTC short at 61,000 from a wallet of 1,000,000 USDT. Then the mark price is 60,000.
#[tokio::test(start_paused = true)]
async fn holdings_have_positions_and_margins() {
    let fixture = Fixture::new().await;
    fixture.operate("/futures/account", json!({"hedge_mode": true, "margin_type": "ISOLATED"})).await;
    let short = fixture.order(1, |intent| {
        intent.side = Side::Sell;
        intent.price = Some(parsed("61000"));
        intent.options.position_side = PositionSide::Short;
    });
    fixture.place(&short).await;
    assert!(fixture.account.holdings().await.unwrap().positions.is_empty());
    fixture.fill(&short, "0.01").await;
    fixture.operate("/futures/mark", json!({"symbol": "BTCUSDT", "price": "60000"})).await;

    let holdings = fixture.account.holdings().await.unwrap();
    let usdt = parsed::<Asset>("USDT");
    let position = (parsed("BTCUSDT"), PositionSide::Short);
    let shown = &holdings.positions[&position];
    assert_eq!(
        (shown.quantity, shown.entry_price, shown.mark_price),
        (parsed("-0.01"), parsed("61000"), parsed("60000"))
    );

    // The wallet has paid a maker's fee of 0.122, which is 0.02 % of the notional of 610.
    assert_eq!(holdings.balances[&usdt], parsed("999999.878"));
    assert!(holdings.free[&usdt] < holdings.balances[&usdt]);

    // The margin balance also has the unrealised profit of 10. The maintenance margin is 0.4 % of the
    // position's value of 600.
    let margins = holdings.margins.unwrap();
    assert_eq!(
        (margins.assets[&usdt].margin_balance, margins.assets[&usdt].maintenance_margin),
        (parsed("1000009.878"), parsed("2.4"))
    );
    assert!(margins.positions[&position].liquidation_price > Some(parsed("61000")));
}

/// A symbol that is left out would show no difference from the desk file, so an unknown margin type must fail
/// the read.
#[tokio::test(start_paused = true)]
async fn unreadable_setting_is_never_equal() {
    let (exchange, account) = Canned::start_with(Adapter::BinanceUsdm, "http://primary").await;
    exchange.answer("/accountConfig", 200, &json!({"dualSidePosition": true, "multiAssetsMargin": false}));
    exchange.answer(
        "/symbolConfig",
        200,
        &json!([{"symbol": "BTCUSDT", "marginType": "SHARED", "leverage": 5}]),
    );
    assert_eq!(account.settings().await.unwrap_err().signal, Signal::None);
}

/// Reconciliation reads the open orders and the holdings. Their request weight is 90, of the 2,400 that a
/// minute allows.
#[tokio::test(start_paused = true)]
async fn orders_and_holdings_weigh_as_estimated() {
    let fixture = Fixture::new().await;
    let account = &fixture.account;
    let before = account.venue().weight_budget();
    account.open_orders().await.unwrap();
    account.holdings().await.unwrap();

    let estimate = account.cost(ReadKind::OpenOrders) + account.cost(ReadKind::Holdings);
    assert_eq!(
        (estimate, account.venue().weight_budget().used - before.used, before.weight_per_minute),
        (90, 90, 2_400)
    );
}

/// The account differs in position mode, margin mode, margin type and leverage. A symbol that the exchange
/// lacks has no difference.
#[tokio::test(start_paused = true)]
async fn changes_end_all_setting_differences() {
    let fixture = Fixture::new().await;
    fixture.operate("/futures/account", json!({"multi_assets": true})).await;
    let wanted = FuturesSettings {
        position_mode: PositionMode::Hedge,
        margin: MarginSettings { leverage: 5, margin_type: MarginType::Isolated },
        symbols: BTreeMap::new(),
        countdown_ms: None,
        liquidation_distance_min_bps: 500,
    };
    let symbols: [Symbol; 2] = [parsed("BTCUSDT"), parsed("NOSUCH")];
    let differences =
        async || fixture.account.settings().await.unwrap().unwrap().differences(&wanted, &symbols);

    let found = differences().await;
    assert_eq!(found.len(), 4, "{found:?}");
    assert_eq!(found[3].to_string(), "the leverage of BTCUSDT is 20 at the exchange, and 5 in the desk file");

    // Each change is sent twice: a setting that has its value already counts as accepted.
    for difference in found.iter().chain(&found) {
        accepted(fixture.account.change_setting(&difference.change(), OPEN_GATE).await);
    }
    assert_eq!(differences().await, []);
}

/// Starts a countdown of 60 s twice. A span of 0 ends the first, so the order stays. The second runs out, and
/// cancels it.
#[tokio::test(start_paused = true)]
async fn countdown_cancels_unless_ended() {
    let fixture = Fixture::new().await;
    let symbol = parsed("BTCUSDT");
    fixture.place(&fixture.limit_buy(1)).await;

    for (last_span_s, open_orders) in [(0, 1), (60, 0)] {
        for span_s in [60, last_span_s] {
            accepted(fixture.account.set_countdown(&symbol, Duration::from_secs(span_s), OPEN_GATE).await);
        }
        sleep(Duration::from_secs(61)).await;
        assert_eq!(fixture.account.open_orders().await.unwrap().reports.len(), open_orders);
    }
}

#[tokio::test(start_paused = true)]
async fn rules_refuse_a_dated_contract() {
    let fixture = Fixture::new().await;
    let rules = fixture.venue.symbol_rules(&BTreeSet::new()).await.unwrap();

    let perpetual = &rules[&parsed::<Symbol>("BTCUSDT")];
    let instrument = perpetual.instrument.as_ref().unwrap();
    assert_eq!((instrument.market, instrument.notional_min), (Market::Linear, parsed("5")));
    assert_eq!(
        (instrument.order_types.len(), perpetual.market_quantity_max),
        (OrderType::ALL.len(), Some(parsed("125")))
    );

    let dated = &rules[&parsed::<Symbol>("BTCUSDT_991225")];
    assert!(
        dated.instrument.is_none() && dated.unsupported.as_ref().unwrap().contains("CURRENT_QUARTER"),
        "{dated:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn prices_are_mark_prices() {
    let fixture = Fixture::new().await;
    fixture.operate("/futures/mark", json!({"symbol": "BTCUSDT", "price": "60500"})).await;

    // Up to the limit each symbol has a query of its own, and beyond it one query reads all. NOSUCH has no
    // price in either.
    let names = ["BTCUSDT", "NOSUCH", "ETHUSDT", "A0003USDT", "A0004USDT"];
    for count in [venue::limits::MARK_PRICE_QUERIES_MAX, names.len()] {
        let prices =
            fixture.account.prices(&names[..count].iter().map(|text| parsed(text)).collect()).await.unwrap();
        assert_eq!(
            (prices.by_symbol.len(), prices.by_symbol[&parsed::<Symbol>("BTCUSDT")]),
            (count - 1, parsed("60500"))
        );
    }

    let quotes = fixture.venue.quotes(&parsed("BTCUSDT")).await.unwrap();
    assert!(
        quotes.last.is_some() && quotes.buy_price_max > Some(parsed("60500")) && !quotes.has_oco,
        "{quotes:?}"
    );
    assert_eq!(fixture.venue.is_simulator().await, Ok(true));
}

#[tokio::test(start_paused = true)]
async fn key_check_places_nothing() {
    let fixture = Fixture::new().await;
    assert_eq!(fixture.account.check_key(&parsed("BTCUSDT")).await, Ok(()));
    assert_eq!(fixture.listed("orders").await.len(), 0);

    let stranger = fixture.venue.account(parsed("sim"), ApiKey::new("unknown", "secret").unwrap().into());
    assert_eq!(stranger.check_key(&parsed("BTCUSDT")).await.unwrap_err().signal, Signal::Unauthorized);
    assert_eq!(stranger.events().await.err().unwrap().signal, Signal::Unauthorized);
}

/// The leader signs reads for bots only from a table, which has no trades, no changes of settings, no listen
/// key and no path of Spot.
#[tokio::test(start_paused = true)]
async fn only_listed_reads_are_relayed() {
    let fixture = Fixture::new().await;
    let read = |path: &str| RawRead { path: path.into(), parameters: BTreeMap::new() };
    assert_eq!(fixture.account.relay(&read("/fapi/v2/account")).await.unwrap().status, 200);

    for path in ["/fapi/v1/userTrades", "/fapi/v1/leverage", "/fapi/v1/listenKey", "/api/v3/account"] {
        assert_eq!(fixture.account.relay_cost(&read(path)), Err(UnlistedRead::Path(path.into())));
        assert!(fixture.account.relay(&read(path)).await.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn relayed_income_loses_its_page() {
    let (exchange, account) = Canned::start_with(Adapter::BinanceUsdm, "http://primary").await;
    let parameters = [("page".into(), "1".into()), ("limit".into(), "7".into())].into();
    let read = RawRead { path: "/fapi/v1/income".into(), parameters };
    assert_eq!(account.relay_cost(&read), Ok(30));

    account.relay(&read).await.unwrap();
    assert_eq!((exchange.requests("limit=7").len(), exchange.requests("page").len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn spot_refuses_calls_of_futures() {
    let spot = crate::fixture::Fixture::new().await.account;
    let outcome = spot.set_countdown(&parsed("BTCUSDT"), Duration::from_secs(60), OPEN_GATE).await.outcome;
    assert!(matches!(outcome, Outcome::NotSent(_)), "{outcome:?}");
    assert_eq!(
        (spot.market(), spot.settings().await, spot.order_memory(false)),
        (Market::Spot, Ok(None), None)
    );
}
