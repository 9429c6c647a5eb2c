//! The wallet's histories, newest first: deposits, withdrawals, dust, transfers, Convert and dividends.
//!
//! The fields are those of Binance's wallet documentation. A row is found by the time of its creation, also
//! if it has completed later. No request changes anything here.

use rust_decimal::Decimal;
use serde_json::{Value, json};

use crate::amount::{PLACES, div};
use crate::limits::{
    CONVERT_ROWS_DEFAULT, CONVERTS_LISTED_MS_MAX, DIVIDEND_ROWS_DEFAULT, DIVIDEND_ROWS_MAX,
    DIVIDENDS_LISTED_MS_MAX, DUST_ROWS_MAX, ROWS_MAX, TRANSFER_AGE_MS_MAX, TRANSFER_ROWS_DEFAULT,
    TRANSFER_ROWS_MAX, TRANSFERS_LISTED_MS_DEFAULT, WALLET_HISTORY_MS_MAX,
};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};
use crate::wallet::{Movement, MovementKind, MovementStatus, wallets_of};

/// The address of every deposit and withdrawal.
const ADDRESS: &str = "simulated";

/// Lists the account's deposits. Only a completed one has `completeTime`.
pub(crate) fn deposits(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let deposit = |movement: &Movement| {
        let is_completed = movement.status == MovementStatus::Completed;
        let mut row = json!({
            "id": movement.id.to_string(),
            "amount": plain(movement.amount),
            "coin": movement.asset,
            "network": movement.asset,
            "status": status_code(movement),
            "address": ADDRESS,
            "addressTag": "",
            "txId": transaction_id(movement),
            "insertTime": movement.created_ms,
            "transferType": 0,
            "confirmTimes": if is_completed { "1/1" } else { "0/1" },
            "unlockConfirm": 0,
            "walletType": 0,
        });
        if is_completed {
            row["completeTime"] = json!(movement.updated_ms);
        }
        row
    };
    Ok(page(venue, request, MovementKind::Deposit)?.into_iter().map(deposit).collect())
}

/// Lists the account's withdrawals. Only a completed one has `txId` and `completeTime`.
pub(crate) fn withdrawals(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let withdrawal = |movement: &Movement| {
        let mut row = json!({
            "id": format!("{:032x}", movement.id),
            "amount": plain(movement.amount),
            "transactionFee": plain(movement.fee),
            "coin": movement.asset,
            "status": status_code(movement),
            "address": ADDRESS,
            "applyTime": utc_text(movement.created_ms),
            "network": movement.asset,
            "transferType": 0,
            "info": "",
            "walletType": 0,
        });
        if movement.status == MovementStatus::Completed {
            row["txId"] = json!(transaction_id(movement));
            row["completeTime"] = json!(utc_text(movement.updated_ms));
        }
        row
    };
    Ok(page(venue, request, MovementKind::Withdrawal)?.into_iter().map(withdrawal).collect())
}

/// Lists the account's dust conversions: exchanges of a small balance for BNB.
pub(crate) fn dust_log(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let conversion = |movement: &Movement| {
        json!({
            "operateTime": movement.created_ms,
            "totalTransferedAmount": plain(movement.bnb),
            "totalServiceChargeAmount": plain(movement.fee),
            "transId": movement.id,
            "userAssetDribbletDetails": [{
                "transId": movement.id,
                "serviceChargeAmount": plain(movement.fee),
                "amount": plain(movement.amount),
                "operateTime": movement.created_ms,
                "transferedAmount": plain(movement.bnb),
                "fromAsset": movement.asset,
            }],
        })
    };

    let from_ms = request.params.time_ms("startTime")?.unwrap_or(0);
    let to_ms = request.params.time_ms("endTime")?.unwrap_or(i64::MAX);
    let in_range = newest_first(venue, request.account(), MovementKind::Dust)
        .filter(|movement| (from_ms..=to_ms).contains(&movement.created_ms));
    let rows: Vec<Value> = in_range.take(DUST_ROWS_MAX).map(conversion).collect();
    Ok(json!({"total": rows.len(), "userAssetDribblets": rows}))
}

/// Lists one page of the account's transfers of one type. `current` counts the pages from 1.
pub(crate) fn transfers(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let of_type = params.need("type")?;
    wallets_of(of_type).ok_or_else(|| Refusal::invalid("type"))?;
    let to_ms = params.time_ms("endTime")?.unwrap_or(venue.now_ms());
    let from_ms = params.time_ms("startTime")?.unwrap_or(to_ms - TRANSFERS_LISTED_MS_DEFAULT);
    let times_ms = from_ms.max(venue.now_ms() - TRANSFER_AGE_MS_MAX)..=to_ms;

    let selected: Vec<&Movement> = newest_first(venue, request.account(), MovementKind::Transfer)
        .filter(|movement| movement.transfer_type == of_type && times_ms.contains(&movement.created_ms))
        .collect();
    let size = params.row_count("size", TRANSFER_ROWS_DEFAULT, TRANSFER_ROWS_MAX)?;
    let current = params.row_count("current", 1, usize::MAX)?;

    let transfer = |movement: &&Movement| {
        json!({
            "asset": movement.asset,
            "amount": plain(movement.amount),
            "type": movement.transfer_type,
            "status": "CONFIRMED",
            "tranId": movement.id,
            "timestamp": movement.created_ms,
        })
    };
    // An empty page has no field `rows`.
    let mut answer = json!({"total": selected.len()});
    if let Some(page) = selected.chunks(size).nth(current - 1) {
        answer["rows"] = page.iter().map(transfer).collect();
    }
    Ok(answer)
}

/// Lists the account's trades by Convert. Both ends of the time range are required.
pub(crate) fn converts(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let from_ms = params.time_ms("startTime")?.ok_or_else(|| Refusal::missing("startTime"))?;
    let to_ms = params.time_ms("endTime")?.ok_or_else(|| Refusal::missing("endTime"))?;
    check_range(from_ms, to_ms, CONVERTS_LISTED_MS_MAX)?;
    let limit = params.limit(CONVERT_ROWS_DEFAULT, ROWS_MAX)?;

    let convert = |movement: &Movement| {
        json!({
            "quoteId": format!("{:032x}", movement.id),
            "orderId": movement.id,
            "orderStatus": "SUCCESS",
            "fromAsset": movement.asset,
            "fromAmount": plain(movement.amount),
            "toAsset": movement.to_asset,
            "toAmount": plain(movement.to_amount),
            "ratio": plain(div(movement.to_amount, movement.amount).round_dp(PLACES)),
            "inverseRatio": plain(div(movement.amount, movement.to_amount).round_dp(PLACES)),
            "createTime": movement.created_ms,
        })
    };
    let mut selected = newest_first(venue, request.account(), MovementKind::Convert)
        .filter(|movement| (from_ms..=to_ms).contains(&movement.created_ms));
    let rows: Vec<Value> = selected.by_ref().take(limit).map(convert).collect();
    let has_more = selected.next().is_some();
    Ok(json!({"list": rows, "startTime": from_ms, "endTime": to_ms, "limit": limit, "moreData": has_more}))
}

/// Lists the rewards that Binance has distributed to the account. `total` counts only the returned rows.
pub(crate) fn dividends(venue: &Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let to_ms = params.time_ms("endTime")?.unwrap_or(venue.now_ms());
    let from_ms = params.time_ms("startTime")?.unwrap_or(to_ms - DIVIDENDS_LISTED_MS_MAX);
    check_range(from_ms, to_ms, DIVIDENDS_LISTED_MS_MAX)?;
    let asset = params.text("asset")?;
    let limit = params.limit(DIVIDEND_ROWS_DEFAULT, DIVIDEND_ROWS_MAX)?;

    let dividend = |movement: &Movement| {
        json!({
            "id": movement.id,
            "amount": plain(movement.amount),
            "asset": movement.asset,
            "divTime": movement.created_ms,
            "enInfo": format!("{} distribution", movement.asset),
            "tranId": movement.id,
            // A credit.
            "direction": 1,
        })
    };
    let selected = newest_first(venue, request.account(), MovementKind::Dividend).filter(|movement| {
        (from_ms..=to_ms).contains(&movement.created_ms) && asset.is_none_or(|asset| asset == movement.asset)
    });
    let rows: Vec<Value> = selected.take(limit).map(dividend).collect();
    Ok(json!({"total": rows.len(), "rows": rows}))
}

/// Refuses a time range that is longer than `range_ms_max`.
fn check_range(from_ms: i64, to_ms: i64, range_ms_max: i64) -> Result<(), Refusal> {
    if to_ms - from_ms > range_ms_max {
        let hours = range_ms_max / 3_600_000;
        return Err(Refusal::new(
            400,
            -1127,
            format!("More than {hours} hours between startTime and endTime."),
        ));
    }
    Ok(())
}

/// Returns the deposits or withdrawals that a request selects, newest first. The time range is at most 90
/// days, by default the last 90.
fn page<'a>(
    venue: &'a Venue,
    request: &RequestContext<'_>,
    kind: MovementKind,
) -> Result<Vec<&'a Movement>, Refusal> {
    let params = request.params;
    let to_ms = params.time_ms("endTime")?.unwrap_or(venue.now_ms());
    let from_ms = params.time_ms("startTime")?.unwrap_or(to_ms - WALLET_HISTORY_MS_MAX);
    if !(0..=WALLET_HISTORY_MS_MAX).contains(&to_ms.saturating_sub(from_ms)) {
        return Err(Refusal::new(400, -4047, "Time interval must be within 0-90 days"));
    }

    let (coin, status) = (params.text("coin")?, params.number("status")?);
    let selected = newest_first(venue, request.account(), kind).filter(|movement| {
        (from_ms..=to_ms).contains(&movement.created_ms)
            && coin.is_none_or(|coin| coin == movement.asset)
            && status.is_none_or(|status| status == status_code(movement))
    });
    let offset = usize::try_from(params.id("offset")?.unwrap_or(0)).unwrap_or(usize::MAX);
    Ok(selected.skip(offset).take(params.limit(ROWS_MAX, ROWS_MAX)?).collect())
}

/// Returns an account's movements of one kind, newest first.
fn newest_first<'a>(
    venue: &'a Venue,
    account: &'static str,
    kind: MovementKind,
) -> impl Iterator<Item = &'a Movement> {
    let movements = venue.wallet().movements().rev();
    movements.filter(move |movement| movement.account == account && movement.kind == kind)
}

/// Returns Binance's number for the status. Deposits and withdrawals have different ones.
fn status_code(movement: &Movement) -> i64 {
    match (movement.kind, movement.status) {
        (MovementKind::Withdrawal, MovementStatus::Pending) => 4,
        (MovementKind::Withdrawal, MovementStatus::Failed) => 5,
        (MovementKind::Withdrawal, MovementStatus::Completed) => 6,
        (_, MovementStatus::Pending) => 0,
        (_, MovementStatus::Completed) => 1,
        (_, MovementStatus::Failed) => 7,
    }
}

fn transaction_id(movement: &Movement) -> String {
    format!("{:064x}", movement.id)
}

/// Formats an amount without trailing zeros, as the wallet does.
pub(super) fn plain(amount: Decimal) -> String {
    amount.normalize().to_string()
}

/// Formats a time since 1970 such as `2023-11-14 22:13:20`.
fn utc_text(at_ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(at_ms).unwrap_or(jiff::Timestamp::MAX);
    time.strftime("%F %T").to_string()
}
