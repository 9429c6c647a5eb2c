//! Refuses Freqtrade's stop for a position that was closed without it: by a flatten, a liquidation, or a
//! trade by hand.
//!
//! Binance accepts a reducing stop without a position. Freqtrade looks for the order that has closed a trade
//! only while that has no stop. So it would keep the trade forever, and trail a stop that can close the next
//! position.

use serde_json::Value;
use tenure_client::{Client, v1};

use crate::cluster::Deadline;
use crate::json::parsed;
use crate::limits::POSITION_WAIT;
use crate::order::decimal;
use crate::refusal::Refusal;
use crate::terms::Terms;
use crate::{Port, Preset};

const POSITIONS: &str = "/fapi/v2/positionRisk";

/// Binance's code for a reducing order without a position.
const NOTHING_TO_REDUCE: i64 = -2022;

/// Refuses Freqtrade's stop if its position is gone. Other bots may place a stop before their entry has
/// filled.
pub(super) async fn check_stop(port: &Port, terms: &Terms) -> Result<(), Refusal> {
    if port.settings.preset != Some(Preset::Freqtrade) || !terms.has_trigger() || !terms.reduce_only {
        return Ok(());
    }

    // Either source can lag behind the other, and a wrong refusal makes the bot sell. So both must agree, and
    // in time.
    let deadline = Deadline::at_most(POSITION_WAIT);
    let symbol = &terms.symbol;
    if is_flat_in_log(port, symbol, deadline).await && is_flat_at_exchange(port, symbol, deadline).await {
        let message = format!("ReduceOnly Order is rejected: the account has no position in {symbol}.");
        return Err(Refusal::new(NOTHING_TO_REDUCE, message));
    }
    Ok(())
}

/// Returns whether the log has no position of the account in the symbol. False if the cluster does not answer
/// in time.
async fn is_flat_in_log(port: &Port, symbol: &str, Deadline { retry_deadline, limit }: Deadline) -> bool {
    let request = &v1::PositionsRequest {
        account: port.settings.account.clone(),
        symbol: symbol.to_owned(),
        ..Default::default()
    };
    let read = |node| async move { Client::accounts(node).positions(request.clone()).await };

    let Ok(response) = port.client.call_until(retry_deadline, limit, read).await else { return false };
    response.positions.iter().all(|position| decimal(&position.quantity).is_zero())
}

/// Returns whether the exchange has no position of the account in the symbol. False without a readable answer
/// in time.
async fn is_flat_at_exchange(port: &Port, symbol: &str, deadline: Deadline) -> bool {
    let answer = port.relay(POSITIONS, [("symbol".to_owned(), symbol.to_owned())].into(), deadline).await;
    let Some(Value::Array(rows)) = answer.ok().as_ref().and_then(parsed) else { return false };
    rows.iter().all(|row| row["positionAmt"].as_str().is_some_and(|amount| decimal(amount).is_zero()))
}
