//! Positions and income, in answers and in events. A bot sees only those of its strategy's symbols, because
//! it would take any other position for its own. The wallet is shared by all strategies of the account.

use serde_json::{Value, json};

use crate::desk::Desk;
use crate::json::parsed;
use crate::refusal::Refusal;
use crate::routes::{Reply, Request, relayed};
use crate::{Port, now_ms};

/// Relays a read, and removes the rows of other strategies' symbols from its answer.
pub(super) async fn relay_own_part(port: &Port, request: &Request<'_>) -> Result<Reply, Refusal> {
    let relay = port.relay(request.path, relayed(request.params), request.deadline);
    let (answer, desk) = tokio::join!(relay, port.current_desk());
    let answer = answer?;
    let Some(mut content) = parsed(&answer) else { return Ok(Reply::Raw(answer)) };

    // The answer is a list of rows, or an account with a list of positions. The empty JSON pointer means the
    // whole answer.
    keep_own_rows(&mut content, "", "symbol", &desk);
    keep_own_rows(&mut content, "/positions", "symbol", &desk);
    Ok(content.into())
}

/// Returns an event of the account without the positions of other strategies. `None` if it concerns only
/// those.
pub(super) fn own_part_of_event(event: String, desk: &Desk) -> Option<String> {
    let mut event: Value = serde_json::from_str(&event).ok()?;

    // An `ACCOUNT_UPDATE` has its positions in `a.P`, and a `MARGIN_CALL` in `p`.
    keep_own_rows(&mut event, "/a/P", "s", desk);
    keep_own_rows(&mut event, "/p", "s", desk);

    let is_own = match event["e"].as_str()? {
        "MARGIN_CALL" => event["p"] != json!([]),
        "ACCOUNT_CONFIG_UPDATE" => is_own_row(&event["ac"], "s", desk),
        _ => true,
    };
    is_own.then(|| event.to_string())
}

/// Returns an `ACCOUNT_UPDATE` with all balances and positions in an answer to `GET /fapi/v2/account`. It
/// does not know what has changed, so the change of each balance and the sum of each position's realised
/// profit are zero.
pub(super) fn event(account: &Value) -> Option<Value> {
    let balance = |asset: &Value| json!({"a": asset["asset"], "wb": asset["walletBalance"], "cw": asset["crossWalletBalance"], "bc": "0"});
    let position = |position: &Value| {
        json!({
            "s": position["symbol"], "ps": position["positionSide"], "pa": position["positionAmt"],
            "ep": position["entryPrice"], "bep": position.get("breakEvenPrice").unwrap_or(&position["entryPrice"]),
            "up": position["unrealizedProfit"], "cr": "0",
            "mt": if position["isolated"] == true { "isolated" } else { "cross" },
            "iw": position["isolatedWallet"].as_str().unwrap_or("0"),
        })
    };

    let balances: Value = account["assets"].as_array()?.iter().map(balance).collect();
    let positions: Value = account["positions"].as_array()?.iter().map(position).collect();
    let now_ms = now_ms();
    Some(
        json!({"e": "ACCOUNT_UPDATE", "E": now_ms, "T": now_ms, "a": {"m": "ORDER", "B": balances, "P": positions}}),
    )
}

/// Removes the rows of other strategies from the list at a JSON pointer, if there is one.
fn keep_own_rows(content: &mut Value, pointer: &str, symbol_field: &str, desk: &Desk) {
    if let Some(Value::Array(rows)) = content.pointer_mut(pointer) {
        rows.retain(|row| is_own_row(row, symbol_field, desk));
    }
}

/// Whether a row is one of the strategy's symbols, or concerns the whole account, as a transfer does.
fn is_own_row(row: &Value, symbol_field: &str, desk: &Desk) -> bool {
    match row[symbol_field].as_str() {
        None | Some("") => true,
        Some(symbol) => desk.symbols.contains(symbol),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the part of an event that a strategy sees which trades only BTCUSDT.
    fn own_part(event: &Value) -> Option<Value> {
        let desk = Desk { symbols: ["BTCUSDT".to_owned()].into(), ..Desk::default() };
        own_part_of_event(event.to_string(), &desk).map(|event| serde_json::from_str(&event).unwrap())
    }

    #[test]
    fn events_lack_positions_of_others() {
        let update = |positions| json!({"e": "ACCOUNT_UPDATE", "a": {"B": [{"a": "USDT"}], "P": positions}});
        let both = json!([{"s": "ETHUSDT"}, {"s": "BTCUSDT"}]);
        assert_eq!(own_part(&update(both)), Some(update(json!([{"s": "BTCUSDT"}]))));

        for (symbol, is_shown) in [("BTCUSDT", true), ("ETHUSDT", false)] {
            assert_eq!(own_part(&json!({"e": "MARGIN_CALL", "p": [{"s": symbol}]})).is_some(), is_shown);
            assert_eq!(
                own_part(&json!({"e": "ACCOUNT_CONFIG_UPDATE", "ac": {"s": symbol}})).is_some(),
                is_shown
            );
        }
    }
}
