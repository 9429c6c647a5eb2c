//! The desk of a run: one gateway account without limits, and two strategies.

use venue_sim::engine::Symbol;
use wire::v1;

use crate::plan::Market;

pub(crate) const VENUE: &str = "sim";
pub(crate) const ACCOUNT: &str = venue_sim::identity::ACCOUNT;
pub(crate) const LEASE: &str = "desk";
pub(crate) const QUOTE: &str = "USDT";

pub(crate) const TREND: &str = "trend";
pub(crate) const GRID: &str = "grid";

/// Only [`TREND`] may trade this symbol, and the account has no other coins of it.
pub(crate) const OWN_SYMBOL: &str = "A0003USDT";

/// On Spot both strategies may trade this symbol, and the account has long-term coins of it. On futures it
/// belongs to [`GRID`].
pub(crate) const SHARED_SYMBOL: &str = "A0004USDT";

/// On Spot a person sells long-term coins in this symbol.
pub(crate) const HOLDINGS_SYMBOL: &str = "A0005USDT";

/// The first trading day. Its offset lets it end 160 s after the run begins.
pub(crate) const FIRST_DAY: &str = "2023-11-14";
const DAY_OFFSET_MINUTES: i32 = 104;

/// Returns this many symbols whose price opens at 100.
pub(crate) fn symbols(market: Market, count: usize) -> Vec<Symbol> {
    let many = if market == Market::Spot { Symbol::many } else { Symbol::many_futures };
    // The numbered symbols follow BTCUSDT and ETHUSDT.
    many(2 + count).split_off(2)
}

pub(crate) fn base_of(symbol: &str) -> &str {
    symbol.strip_suffix(QUOTE).expect("the desk has one quote asset")
}

pub(crate) fn configuration(market: Market, symbols: &[Symbol]) -> v1::Configuration {
    let is_spot = market == Market::Spot;
    let venue = v1::Venue {
        exchange: String::new(),
        id: VENUE.into(),
        kind: if is_spot { "binance-spot" } else { "binance-usdm" }.into(),
        symbols: symbols.iter().map(instrument).collect(),
    };

    let mode = if market == Market::Hedge { v1::PositionMode::Hedge } else { v1::PositionMode::OneWay };
    let futures = v1::FuturesSettings {
        position_mode: mode.into(),
        leverage: Some(20),
        margin_type: v1::MarginType::Cross.into(),
        ..Default::default()
    };
    let account = v1::Account {
        id: ACCOUNT.into(),
        venue: VENUE.into(),
        mode: v1::AccountMode::Gateway.into(),
        window_ms: Some(2_000),
        futures: (!is_spot).then_some(futures),
        // The bots sell at random, also coins that another has bought.
        limits: is_spot.then(|| v1::Limits { long_only: Some(false), ..Default::default() }),
        ..Default::default()
    };

    // A strategy without symbols may trade all.
    let trend_symbols: &[&str] = if is_spot { &[] } else { &[OWN_SYMBOL] };
    v1::Configuration {
        venues: vec![venue],
        accounts: vec![account],
        strategies: vec![strategy(TREND, trend_symbols), strategy(GRID, &[SHARED_SYMBOL])],
        day_offset_minutes: DAY_OFFSET_MINUTES,
    }
}

fn instrument(symbol: &Symbol) -> v1::Instrument {
    v1::Instrument {
        symbol: symbol.name.clone(),
        base: symbol.base.clone(),
        quote: symbol.quote.clone(),
        tick: symbol.price.step.to_string(),
        step: symbol.lot.step.to_string(),
        quantity_min: symbol.lot.min.to_string(),
        quantity_max: "100".into(),
        notional_min: symbol.notional_min.to_string(),
        order_types: vec![v1::OrderType::Limit.into()],
        ..Default::default()
    }
}

fn strategy(id: &str, symbols: &[&str]) -> v1::Strategy {
    v1::Strategy {
        id: id.into(),
        accounts: vec![ACCOUNT.into()],
        lease: LEASE.into(),
        symbols: symbols.iter().map(ToString::to_string).collect(),
        ..Default::default()
    }
}
