//! Tests the reads of the wallet: its histories, and hosts and keys that do not allow them.

use serde_json::json;
use venue::{RawRead, WalletHistory};

use crate::canned::{Canned, NOW_MS};

#[tokio::test(start_paused = true)]
async fn histories_become_signed_entries() {
    let (exchange, account) = Canned::start().await;
    let deposits = json!([
        {"coin": "BTC", "amount": "1", "status": 1, "insertTime": 10, "completeTime": 1_500},
        {"coin": "BTC", "amount": "2", "status": 0, "insertTime": 20},
        {"coin": null},
    ]);
    exchange.answer("deposit", 200, &deposits);
    let withdrawals = json!([
        {"coin": "ETH", "amount": "3", "transactionFee": "0.1", "status": 4, "applyTime": "1970-01-01 00:00:02"},
        {"coin": "ETH", "amount": "4", "transactionFee": "0.2", "status": 5, "applyTime": "1970-01-01 00:00:03"},
    ]);
    exchange.answer("withdraw", 200, &withdrawals);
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

#[tokio::test(start_paused = true)]
async fn only_passing_refusals_are_failures() {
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
        assert_eq!(account.endpoint().host, "primary", "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn test_network_gets_no_wallet_request() {
    let (exchange, account) = Canned::start_at("http://testnet.binance.vision").await;
    let read = RawRead { path: "/sapi/v1/account/status".into(), parameters: [].into() };
    assert_eq!(account.relay(&read).await.unwrap().status, 404);
    assert_eq!(account.wallet_history(NOW_MS).await, WalletHistory::default());
    assert_eq!(exchange.requests("/sapi").len(), 0);
}

#[tokio::test(start_paused = true)]
async fn table_chooses_the_method() {
    let (exchange, account) = Canned::start().await;
    account
        .relay(&RawRead { path: "/sapi/v3/asset/getUserAsset".into(), parameters: [].into() })
        .await
        .unwrap();
    assert_eq!(exchange.requests("POST /sapi/v3/asset/getUserAsset?").len(), 1);
}
