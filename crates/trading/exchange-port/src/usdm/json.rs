//! Orders, stops, trades and events in the JSON of Binance USD-M. `orderId`, `algoId` and `actualOrderId` are
//! all the one id that the bot knows, and the client ids are the bot's own.

use rust_decimal::Decimal;
use serde_json::{Value, json};
use tenure_client::v1::{ForcedCause, OrderType, PositionSide, Side, WorkingType};

use super::terms::{ALGO_TYPE, TRAILING_TYPE, type_word};
use crate::json::{merged, present};
use crate::now_ms;
use crate::order::{Executed, Fill, Order, Stage};
use crate::params::PLACES;
use crate::terms::Terms;

/// A change of an order, for the user data stream.
pub(super) enum Execution<'a> {
    New,
    /// A new size, and the order's status with it.
    Amendment(&'static str),
    /// A fill, and the order's status after it.
    Trade(&'a Fill, &'static str),
    /// The order is canceled or has expired.
    End,
}

/// Returns an ordinary order, or the order that a stop has placed, as all answers show it.
pub(super) fn order(order: &Order) -> Value {
    let terms = &order.terms;
    let words = Words::of_order(order);
    let executed = order.executed();
    let trailing = Trailing::of_terms(terms);
    let lifetime = Lifetime::of_order(terms);

    present(json!({
        "orderId": order.known_id,
        "clientOrderId": order.client_id(),
        "symbol": terms.symbol,
        "status": order.status(),
        "side": words.side,
        "positionSide": words.position_side,
        "type": words.placed_type,
        "origType": words.original_type,
        "timeInForce": lifetime.time_in_force,
        "origQty": quantity(order),
        "price": amount(terms.price.unwrap_or_default()),
        "stopPrice": trigger_price(terms),
        "activatePrice": trailing.activation_price,
        "priceRate": trailing.callback_rate,
        "executedQty": amount(executed.quantity),
        "cumQty": amount(executed.quantity),
        "cumQuote": amount(executed.quote),
        "avgPrice": average_price(executed),
        "reduceOnly": is_reducing(terms),
        "closePosition": terms.close_position,
        "workingType": words.working_type,
        "priceProtect": terms.price_protect,
        "priceMatch": "NONE",
        "selfTradePreventionMode": terms.self_trade_word(),
        "goodTillDate": lifetime.good_till_ms,
        "time": order.created_ms,
        "updateTime": order.changed_ms(),
    }))
}

/// Returns a stop as the routes of algo orders show it.
pub(super) fn stop(order: &Order) -> Value {
    let terms = &order.terms;
    let words = Words::of_order(order);
    let executed = order.executed();
    let trailing = Trailing::of_terms(terms);
    let lifetime = Lifetime::of_request(terms);

    let stop = present(json!({
        "algoId": order.known_id,
        "clientAlgoId": order.client_id(),
        "algoType": ALGO_TYPE,
        "symbol": terms.symbol,
        "algoStatus": stop_status(order),
        "side": words.side,
        "positionSide": words.position_side,
        "orderType": words.original_type,
        "timeInForce": lifetime.time_in_force,
        "quantity": quantity(order),
        "price": amount(terms.price.unwrap_or_default()),
        "triggerPrice": trigger_price(terms),
        "activatePrice": trailing.activation_price,
        "callbackRate": trailing.callback_rate,
        "actualOrderId": if order.has_triggered { order.known_id.to_string() } else { String::new() },
        "actualPrice": average_price(executed),
        "reduceOnly": is_reducing(terms),
        "closePosition": terms.close_position,
        "workingType": words.working_type,
        "priceProtect": terms.price_protect,
        "priceMatch": "NONE",
        "selfTradePreventionMode": terms.self_trade_word(),
        "goodTillDate": lifetime.good_till_ms,
        "createTime": order.created_ms,
        "updateTime": order.changed_ms(),
        "triggerTime": trigger_ms(order).unwrap_or_default(),
    }));

    let placed = json!({"actualType": words.placed_type, "actualQty": amount(executed.quantity)});
    if order.has_triggered { merged(stop, placed) } else { stop }
}

/// Returns Binance's word for the status of a stop. `FINISHED` means that its order has closed, filled or
/// not.
pub(super) fn stop_status(order: &Order) -> &'static str {
    match (order.has_triggered, order.stage.is_closed()) {
        (true, true) => "FINISHED",
        (true, false) => "TRIGGERED",
        (false, _) => order.status(),
    }
}

/// Returns a fill as a row of `userTrades`.
pub(super) fn trade(order: &Order, fill: &Fill) -> Value {
    let words = Words::of_order(order);
    json!({
        "symbol": order.terms.symbol,
        "id": fill.trade_id,
        "orderId": order.known_id,
        "side": words.side,
        "positionSide": words.position_side,
        "price": amount(fill.price),
        "qty": amount(fill.quantity),
        "quoteQty": amount(fill.quote()),
        "realizedPnl": amount(fill.realized_profit),
        "commission": amount(fill.commission),
        "commissionAsset": fill.commission_asset.as_deref().unwrap_or_default(),
        "time": fill.time_ms,
        "buyer": order.terms.side == Side::Buy,
        "maker": fill.is_maker,
    })
}

/// Returns an `ORDER_TRADE_UPDATE`, the event of a change of an order. `executed` includes the fill of this
/// execution.
pub(super) fn order_update(order: &Order, execution: &Execution<'_>, executed: Executed) -> Value {
    let trade = if order.forced == ForcedCause::Liquidation { "CALCULATED" } else { "TRADE" };
    let (kind, status, time_ms, fill) = match *execution {
        Execution::New => ("NEW", "NEW", trigger_ms(order).unwrap_or(order.created_ms), None),
        Execution::Amendment(status) => ("AMENDMENT", status, order.updated_ms, None),
        Execution::Trade(fill, status) => (trade, status, fill.time_ms, Some(fill)),
        Execution::End => (order.status(), order.status(), order.updated_ms, None),
    };
    let terms = &order.terms;
    let words = Words::of_order(order);
    let trailing = Trailing::of_terms(terms);
    let lifetime = Lifetime::of_order(terms);

    let described = present(json!({
        "s": terms.symbol, "i": order.known_id, "c": order.client_id(), "S": words.side, "ps": words.position_side,
        "o": words.placed_type, "ot": words.original_type, "f": lifetime.time_in_force, "q": quantity(order),
        "p": amount(terms.price.unwrap_or_default()), "sp": trigger_price(terms), "AP": trailing.activation_price, "cr": trailing.callback_rate,
        "R": is_reducing(terms), "cp": terms.close_position, "wt": words.working_type, "V": terms.self_trade_word(),
        "pP": terms.price_protect, "gtd": lifetime.good_till_ms,
        // Options that the port does not take, and the notionals of the account's bids and asks, which the
        // log does not have.
        "pm": "NONE", "si": 0, "ss": 0, "b": "0", "a": "0",
    }));

    let of_fill = |field: fn(&Fill) -> Decimal| amount(fill.map(field).unwrap_or_default());
    let changed = present(json!({
        // The kind of the change, and the status and sums after it.
        "x": kind, "X": status, "T": time_ms, "z": amount(executed.quantity), "ap": average_price(executed),
        // The fill, if there is one: its amounts, its commission, its trade id, and whether the order was the
        // maker.
        "l": of_fill(|fill| fill.quantity), "L": of_fill(|fill| fill.price), "rp": of_fill(|fill| fill.realized_profit),
        "n": of_fill(|fill| fill.commission), "N": fill.and_then(|fill| fill.commission_asset.as_ref()),
        "t": fill.map_or(0, |fill| fill.trade_id), "m": fill.is_some_and(|fill| fill.is_maker),
    }));
    json!({"e": "ORDER_TRADE_UPDATE", "E": now_ms(), "T": time_ms, "o": merged(described, changed)})
}

/// Returns an `ALGO_UPDATE`, the event of a stop's change to this status. As at Binance, it has neither the
/// rate nor the activation price of a trailing stop.
pub(super) fn stop_update(order: &Order, status: &str) -> Value {
    let terms = &order.terms;
    let words = Words::of_order(order);
    let lifetime = Lifetime::of_request(terms);
    let time_ms = match status {
        "NEW" => order.created_ms,
        "TRIGGERING" | "TRIGGERED" => trigger_ms(order).unwrap_or(order.updated_ms),
        _ => order.updated_ms,
    };

    let described = json!({
        "s": terms.symbol, "aid": order.known_id, "caid": order.client_id(), "at": ALGO_TYPE, "X": status,
        "S": words.side, "ps": words.position_side, "o": words.original_type, "f": lifetime.time_in_force, "q": quantity(order),
        "p": amount(terms.price.unwrap_or_default()), "tp": trigger_price(terms),
        "R": is_reducing(terms), "cp": terms.close_position, "wt": words.working_type, "V": terms.self_trade_word(),
        "pP": terms.price_protect, "pm": "NONE", "gtd": lifetime.good_till_ms, "ai": "", "tt": 0,
    });

    // The bot NautilusTrader makes up a fill from this price if it has not processed the real one yet. It
    // notices the duplicate only on a full order, so any other shows the price 0.
    let executed = if status == "FINISHED" { order.executed() } else { Executed::default() };
    let price = average_price(if order.stage == Stage::Filled { executed } else { Executed::default() });

    // The order that the stop has placed, or the reason why it has placed none.
    let result = match status {
        "TRIGGERED" | "FINISHED" => json!({
            "ai": order.known_id.to_string(), "act": words.placed_type, "tt": trigger_ms(order),
            "aq": amount(executed.quantity), "ap": price,
        }),
        "EXPIRED" if order.stage == Stage::Expired => json!({"rm": order.reason}),
        _ => Value::Null,
    };
    json!({"e": "ALGO_UPDATE", "E": now_ms(), "T": time_ms, "o": merged(described, result)})
}

/// Binance's words for the terms of an order.
struct Words {
    side: &'static str,
    position_side: &'static str,
    /// The type in the request.
    original_type: &'static str,
    /// The type in the book, which for a stop is that of the order that it places.
    placed_type: &'static str,
    working_type: &'static str,
}

/// The time in force as Binance shows it, and the time of expiry, which is 0 without `GTD`.
struct Lifetime {
    time_in_force: &'static str,
    good_till_ms: i64,
}

/// The fields that only a trailing stop has. The log lacks the activation price of one that trails at once.
struct Trailing {
    /// The trailing delta in percent.
    callback_rate: Option<String>,
    activation_price: Option<String>,
}

impl Words {
    fn of_order(order: &Order) -> Self {
        let terms = &order.terms;
        let (side, ..) = terms.words();

        // An unspecified working type becomes Binance's default: only `Unspecified` sorts before that.
        let working_type = terms.working_type.max(WorkingType::ContractPrice);
        Self {
            side,
            position_side: terms.position_side.as_str_name().trim_start_matches("POSITION_SIDE_"),
            original_type: if terms.trailing_delta_bps.is_some() {
                TRAILING_TYPE
            } else {
                type_word(terms.kind)
            },
            placed_type: if terms.price.is_some() { "LIMIT" } else { "MARKET" },
            working_type: working_type.as_str_name().trim_start_matches("WORKING_TYPE_"),
        }
    }
}

impl Lifetime {
    /// Returns the lifetime of an order or a stop as it was requested. Binance gives `GTE_GTC` to every stop
    /// that closes the position.
    fn of_request(terms: &Terms) -> Self {
        let (.., plain) = terms.words();
        let time_in_force = match terms.expires_at_ms {
            Some(_) => "GTD",
            None if terms.expires_with_position || terms.close_position => "GTE_GTC",
            None if terms.kind == OrderType::LimitMaker => "GTX",
            None => plain,
        };
        Self { time_in_force, good_till_ms: terms.expires_at_ms.unwrap_or_default() }
    }

    /// Returns the lifetime of the order in the book. The market order of a stop has no expiry.
    fn of_order(terms: &Terms) -> Self {
        if terms.has_trigger() && terms.price.is_none() {
            Self { time_in_force: "GTC", good_till_ms: 0 }
        } else {
            Self::of_request(terms)
        }
    }
}

impl Trailing {
    fn of_terms(terms: &Terms) -> Self {
        let delta_bps = terms.trailing_delta_bps;
        Self {
            callback_rate: delta_bps.map(|bps| amount(Decimal::from(bps) / Decimal::ONE_HUNDRED)),
            activation_price: delta_bps.and(terms.stop_price).map(amount),
        }
    }
}

/// Returns the trigger price of a stop; 0 for an ordinary order, and for a trailing stop.
fn trigger_price(terms: &Terms) -> String {
    amount(terms.stop_price.filter(|_| terms.trailing_delta_bps.is_none()).unwrap_or_default())
}

/// Returns the quantity of an order. The exchange cuts a reducing order to the position, and a stop that
/// closes the position has no quantity until it has traded.
fn quantity(order: &Order) -> String {
    let shows_executed = order.stage == Stage::Filled || order.terms.close_position;
    amount(if shows_executed { order.executed().quantity } else { order.terms.quantity })
}

/// Whether Binance shows an order as `reduceOnly`. In hedge mode it does so for each one that closes its
/// side.
pub(super) fn is_reducing(terms: &Terms) -> bool {
    let closes_side = matches!(
        (terms.position_side, terms.side),
        (PositionSide::Long, Side::Sell) | (PositionSide::Short, Side::Buy)
    );
    terms.reduce_only || closes_side
}

/// Returns the average price of some fills; 0 without any.
fn average_price(executed: Executed) -> String {
    amount(executed.quote.checked_div(executed.quantity).unwrap_or_default())
}

/// Returns the time of a stop's trigger. The log does not keep it, so the first fill or the last change takes
/// its place.
fn trigger_ms(order: &Order) -> Option<i64> {
    order.has_triggered.then(|| order.fills.first().map_or(order.updated_ms, |fill| fill.time_ms))
}

/// Formats an amount with at most [`PLACES`] decimal places.
fn amount(amount: Decimal) -> String {
    amount.round_dp(PLACES).normalize().to_string()
}
