//! The events of the futures user data stream, field by field as in Binance's own SDK.
//!
//! Formatting cannot fail. A rejected order has no event: only its answer reports it.

use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::super::extend;
use super::algo;
use super::wire::{average, margin_word, plain, present_type, word};
use crate::amount::{add, show, sub};
use crate::engine::{
    Balance, Cause, Engine, Event, Execution, ExpiryReason, Fill, Forced, MARGIN_ASSET, Order, OrderStatus,
    PositionSide, Positions, Report,
};

/// Formats an event; `None` if the stream does not report it.
pub(crate) fn event(event: &Event, now_ms: i64, engine: &Engine) -> Option<Value> {
    let (kind, at_ms, field, content) = match event {
        Event::Report(report) if report.execution != Execution::Rejected => {
            ("ORDER_TRADE_UPDATE", report.at_ms, "o", order_update(report))
        }
        Event::Algo(algo) => ("ALGO_UPDATE", algo.stop.updated_ms, "o", algo::update(algo)),
        Event::Account { account, at_ms, cause, balances, positions } => {
            ("ACCOUNT_UPDATE", *at_ms, "a", account_update(engine, account, *cause, balances, positions))
        }
        Event::Leverage { at_ms, symbol, leverage, .. } => {
            ("ACCOUNT_CONFIG_UPDATE", *at_ms, "ac", json!({"s": symbol, "l": leverage}))
        }
        // Binance has no event for a new position mode.
        Event::Modes { at_ms, before, modes, .. } if before.multi_assets != modes.multi_assets => {
            ("ACCOUNT_CONFIG_UPDATE", *at_ms, "ai", json!({"j": modes.multi_assets}))
        }
        _ => return None,
    };
    Some(json!({"e": kind, "E": now_ms, "T": at_ms, field: content}))
}

/// Formats `TRADE_LITE`, the short form of a fill; `None` for any other event.
pub(crate) fn trade_lite(event: &Event, now_ms: i64) -> Option<Value> {
    let Event::Report(report) = event else { return None };
    let (order, fill) = (&report.order, report.fill.as_ref()?);
    Some(json!({
        "e": "TRADE_LITE",
        "E": now_ms,
        "T": report.at_ms,
        "s": order.symbol,
        "q": plain(order.quantity),
        "p": plain(order.price),
        "m": fill.is_maker,
        "c": order.client_order_id,
        "S": order.side.as_str(),
        "L": plain(fill.price),
        "l": plain(fill.quantity),
        "t": fill.trade_id,
        "i": order.id,
    }))
}

/// Formats the field `a` of `ACCOUNT_UPDATE`: the reason `m`, the changed balances `B` and the changed
/// positions `P`.
fn account_update(
    engine: &Engine,
    account: &str,
    cause: Cause,
    balances: &[(String, Balance)],
    positions: &[(String, Positions)],
) -> Value {
    let (reason, change) = match cause {
        Cause::Order => ("ORDER", Decimal::ZERO),
        Cause::Transfer(change) if change.is_sign_negative() => ("WITHDRAW", change),
        Cause::Transfer(change) => ("DEPOSIT", change),
        Cause::Funding(change) => ("FUNDING_FEE", change),
        Cause::InsuranceClear(change) => ("INSURANCE_CLEAR", change),
        Cause::Adjustment(change) => ("ADJUSTMENT", change),
        Cause::MarginType => ("MARGIN_TYPE_CHANGE", Decimal::ZERO),
        Cause::MarginTransfer => ("MARGIN_TRANSFER", Decimal::ZERO),
    };

    // `wb` is the whole wallet, `cw` the part that is not set aside for isolated positions, and `bc` the
    // change apart from trading.
    let isolated = engine.positions(account).map(|(_, positions)| positions.net().isolated_wallet);
    let isolated = isolated.fold(Decimal::ZERO, add);
    let balance = |(asset, balance): &(String, Balance)| {
        let cross = if asset == MARGIN_ASSET { sub(balance.free, isolated) } else { balance.free };
        json!({"a": asset, "wb": show(balance.free), "cw": show(cross), "bc": show(change)})
    };

    let sides = engine.modes(account).sides();
    let positions = positions.iter().flat_map(|(symbol, positions)| {
        let mark = engine.mark_price(symbol).unwrap_or_default();
        sides.iter().map(move |side| position(symbol, positions, *side, mark))
    });
    json!({"m": reason, "B": balances.iter().map(balance).collect::<Value>(), "P": positions.collect::<Value>()})
}

/// Formats one position of `ACCOUNT_UPDATE`.
fn position(symbol: &str, positions: &Positions, side: PositionSide, mark: Decimal) -> Value {
    let position = positions.of(side);
    json!({
        "s": symbol,
        "pa": plain(position.quantity),
        "ep": plain(position.entry_price()),
        // Break-even price, before commissions.
        "bep": plain(position.entry_price()),
        "cr": show(position.realized),
        "up": show(position.unrealized(mark)),
        "mt": margin_word(positions),
        "iw": plain(position.isolated_wallet),
        "ps": side.as_str(),
    })
}

/// Formats the field `o` of `ORDER_TRADE_UPDATE`. The fields of the last fill are zero in a report without
/// one.
fn order_update(report: &Report) -> Value {
    let order = &report.order;
    let fill = report.fill.as_ref();
    let last = |amount: fn(&Fill) -> Decimal| plain(fill.map(amount).unwrap_or_default());
    let execution = match report.execution {
        Execution::TradePrevention => Execution::Expired.as_str(),
        Execution::Trade if order.forced == Some(Forced::Liquidation) => "CALCULATED",
        execution => execution.as_str(),
    };
    let mut value = json!({
        "s": order.symbol,
        "c": order.client_order_id,
        "S": order.side.as_str(),
        "o": present_type(order),
        "f": order.time_in_force.as_str(),
        "q": plain(order.quantity),
        "p": plain(order.price),
        "ap": average(order),
        "sp": plain(order.stop_price),
        "x": execution,
        "X": order.status.as_str(),
        "i": order.id,
        "l": last(|fill| fill.quantity),
        "z": plain(order.executed),
        "L": last(|fill| fill.price),
        "T": report.at_ms,
        "t": fill.map_or(0, |fill| fill.trade_id),
        // Notional of the open orders on each side, which is not reported here.
        "b": "0",
        "a": "0",
        "m": fill.is_some_and(|fill| fill.is_maker),
        "R": order.terms.reduce_only,
        "wt": order.terms.working_type.as_str(),
        "ot": word(order.order_type),
        "ps": order.terms.position_side.as_str(),
        "cp": order.terms.close_position,
        "rp": show(fill.map(|fill| fill.realized).unwrap_or_default()),
        "pP": order.terms.price_protect,
        "si": 0,
        "ss": 0,
        "V": order.self_trade_prevention.as_str(),
        "pm": "NONE",
        "gtd": order.terms.good_till_ms.unwrap_or(0),
        "er": expiry(order),
    });
    if let Some(fill) = fill {
        extend(&mut value, json!({"N": fill.commission_asset, "n": show(fill.commission)}));
    }
    if let Some(id) = report.modify_id {
        value["M"] = json!(id.to_string());
    }
    value
}

/// Returns Binance's code for the reason why an order expired; "0" for none.
fn expiry(order: &Order) -> &'static str {
    match (order.status, order.expiry_reason) {
        (OrderStatus::ExpiredInMatch, _) => "1",
        (_, Some(ExpiryReason::UnfilledIoc | ExpiryReason::UnfilledFok)) => "2",
        (_, Some(ExpiryReason::NothingToReduce)) => "4",
        (_, Some(ExpiryReason::Liquidation)) => "5",
        (_, Some(ExpiryReason::InsufficientLiquidity)) => "9",
        _ => "0",
    }
}
