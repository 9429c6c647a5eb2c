//! Tests the reads of the wallet: its histories, and hosts and keys that do not allow them.
//!
//! [`Canned`] is an exchange that gives prepared answers to the Spot adapter, and records its requests.

use serde_json::json;
use venue::{RawRead, WalletHistory};

use crate::canned::{Canned, NOW_MS};

/// Each expected line has the time, the asset, the amount and the fee of one entry. An amount that leaves the
/// account is negative.
#[tokio::test(start_paused = true)]
async fn histories_become_signed_entries() {
    let (exchange, account) = Canned::start().await;

    // Only the first deposit is credited (status 1). The second is pending, and the third cannot be parsed.
    let deposits = json!([
        {"coin": "BTC", "amount": "1", "status": 1, "insertTime": 10, "completeTime": 1_500},
        {"coin": "BTC", "amount": "2", "status": 0, "insertTime": 20},
        {"coin": null},
    ]);
    exchange.answer("deposit", 200, &deposits);

    // The second withdrawal has failed (status 5), so it is refunded.
    let withdrawals = json!([
        {"coin": "ETH", "amount": "3", "transactionFee": "0.1", "status": 4, "applyTime": "1970-01-01 00:00:02"},
        {"coin": "ETH", "amount": "4", "transactionFee": "0.2", "status": 5, "applyTime": "1970-01-01 00:00:03"},
    ]);
    exchange.answer("withdraw", 200, &withdrawals);

    // A balance of XRP that is too small to trade is converted to BNB.
    let parts = json!([{"fromAsset": "XRP", "amount": "0.5", "operateTime": "4000"}]);
    let conversion = json!({"totalTransferedAmount": "0.07", "totalServiceChargeAmount": "0.01", "userAssetDribbletDetails": parts});
    exchange.answer("dribblet", 200, &json!({"userAssetDribblets": [conversion]}));

    let history = account.wallet_history(0).await;
    let entries = history.entries.iter().map(|entry| {
        format!(
            "{} {} {} {}",
            entry.transfer.venue_ms, entry.transfer.asset, entry.transfer.amount, entry.fee
        )
    });
    assert_eq!(
        Vec::from_iter(entries),
        [
            "1500 BTC 1 0",
            "2000 ETH -3 0.1",
            "3000 ETH -4 0.2",
            "3000 ETH 4 -0.2",
            "4000 XRP -0.5 0",
            "4000 BNB 0.07 0.01"
        ]
    );
    assert_eq!(history.failure, None);
}

/// The second row of the transfers and of Convert has not succeeded. The host lacks all other histories.
#[tokio::test(start_paused = true)]
async fn only_completed_movements_become_entries() {
    let (exchange, account) = Canned::start().await;
    let row = |direction: &str, status: &str, time: i64| json!({"asset": "USDT", "amount": "5", "type": direction, "status": status, "timestamp": time});
    let sent = [row("MAIN_UMFUTURE", "CONFIRMED", 1), row("MAIN_UMFUTURE", "FAILED", 2)];
    exchange.answer("type=MAIN_UMFUTURE", 200, &json!({"rows": sent}));
    exchange.answer("type=MARGIN_MAIN&", 200, &json!({"rows": [row("MARGIN_MAIN", "CONFIRMED", 3)]}));
    exchange.answer("type=FUNDING_MAIN", 200, &json!({"total": 0}));

    let trade = |status: &str| json!({"orderStatus": status, "fromAsset": "USDT", "fromAmount": "20", "toAsset": "BNB", "toAmount": "0.06", "createTime": 4});
    exchange.answer("tradeFlow", 200, &json!({"list": [trade("SUCCESS"), trade("FAIL")]}));
    exchange.answer(
        "assetDividend",
        200,
        &json!({"rows": [{"asset": "BTC", "amount": "0.1", "divTime": 5}]}),
    );

    let history = account.wallet_history(0).await;
    let entries =
        history.entries.iter().map(|entry| format!("{} {}", entry.transfer.amount, entry.transfer.asset));
    assert_eq!(Vec::from_iter(entries), ["-5 USDT", "5 USDT", "-20 USDT", "0.06 BNB", "0.1 BTC"]);
    assert_eq!(history.failure, None);
}

#[tokio::test(start_paused = true)]
async fn direction_makes_a_reward_a_debit() {
    let (exchange, account) = Canned::start().await;
    let row =
        |amount, direction| json!({"asset": "BTC", "amount": amount, "divTime": 5, "direction": direction});
    exchange.answer("assetDividend", 200, &json!({"rows": [row("1", -1), row("-2", -1), row("3", 1)]}));

    let history = account.wallet_history(0).await;
    let amounts = history.entries.iter().map(|entry| entry.transfer.amount.to_string());
    assert_eq!(Vec::from_iter(amounts), ["-1", "-2", "3"]);
}

/// A history that the host or the key does not allow counts as empty. No refusal of the wallet makes trading
/// change its host.
#[tokio::test(start_paused = true)]
async fn only_temporary_refusals_are_failures() {
    let (exchange, account) = Canned::start().await;
    for (status, code, is_failure) in [
        (404, 0, false),
        (403, 0, false),
        (401, -2015, false),
        (400, -1002, false),
        (429, -1003, true),
        (503, 0, true),
    ] {
        exchange.answer("/sapi", status, &json!({"code": code}));
        assert_eq!(account.wallet_history(NOW_MS).await.failure.is_some(), is_failure, "{status}");
        assert_eq!(account.venue().endpoint().host, "primary", "{status}");
    }
}

/// The adapter knows by the name of the host that it has no wallet.
#[tokio::test(start_paused = true)]
async fn test_network_gets_no_wallet_request() {
    let (exchange, account) = Canned::start_at("http://testnet.binance.vision").await;
    let read = RawRead { path: "/sapi/v1/account/status".into(), parameters: [].into() };
    assert_eq!(account.relay(&read).await.unwrap().status, 404);
    assert_eq!(account.wallet_history(NOW_MS).await, WalletHistory::default());
    assert_eq!(exchange.requests("/sapi").len(), 0);
}

/// Binance serves this read only by POST, and the adapter's table of relayed reads has it so.
#[tokio::test(start_paused = true)]
async fn relayed_read_uses_listed_method() {
    let (exchange, account) = Canned::start().await;
    account
        .relay(&RawRead { path: "/sapi/v3/asset/getUserAsset".into(), parameters: [].into() })
        .await
        .unwrap();
    assert_eq!(exchange.requests("POST /sapi/v3/asset/getUserAsset?").len(), 1);
}
