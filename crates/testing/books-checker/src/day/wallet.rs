//! The changes of the wallet that are no trades.

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::json;

use super::Day;
use crate::desk::{HOLDINGS_SYMBOL, OWN_SYMBOL, QUOTE, SHARED_SYMBOL, base_of};
use crate::exchange::Exchange;
use crate::plan::Market;

const FEE_ASSET: &str = "BNB";

/// Gives the account its long-term coins, and the asset for its fees.
pub(super) async fn fund(exchange: &Exchange) {
    for asset in [base_of(SHARED_SYMBOL), base_of(HOLDINGS_SYMBOL), FEE_ASSET] {
        exchange.post("/wallet", json!({"kind": "deposit", "asset": asset, "amount": "1000"})).await;
    }

    let transfer = json!({"kind": "transfer", "type": "MAIN_UMFUTURE", "asset": FEE_ASSET, "amount": "10"});
    exchange.post("/wallet", transfer).await;
}

impl Day {
    pub(super) async fn change_wallet(&mut self) {
        match (self.plan.market, self.random.random_range(0..6)) {
            (_, 0) => self.switch_fee_asset().await,
            (_, 1) => self.transfer().await,
            (Market::Spot, 2) => self.pass_money_through().await,
            (Market::Spot, _) => self.change_spot_wallet().await,
            (Market::OneWay | Market::Hedge, _) => self.pay_funding().await,
        }
    }

    /// Moves money between the Spot wallet and that of futures.
    pub(super) async fn transfer(&mut self) {
        let direction = if self.random.random() { "MAIN_UMFUTURE" } else { "UMFUTURE_MAIN" };
        let transfer =
            json!({"kind": "transfer", "type": direction, "asset": QUOTE, "amount": self.amount()});
        self.exchange.post("/wallet", transfer).await;
        self.count("transfers");
    }

    async fn switch_fee_asset(&mut self) {
        let pays_in_third_asset: bool = self.random.random();
        if self.plan.market == Market::Spot {
            let asset = if pays_in_third_asset { FEE_ASSET } else { "" };
            self.exchange.post("/settings", json!({"fee_asset": asset})).await;
        } else {
            self.exchange.post("/futures/account", json!({"fee_burn": pays_in_third_asset})).await;
        }
    }

    /// Deposits an amount and withdraws it again, without an event. No balance shows that.
    async fn pass_money_through(&mut self) {
        let amount = self.amount();
        for kind in ["deposit", "withdrawal"] {
            let change = json!({"kind": kind, "asset": QUOTE, "amount": amount, "events": false});
            self.exchange.post("/wallet", change).await;
        }
        self.count("transfers that cancel each other");
    }

    async fn change_spot_wallet(&mut self) {
        let amount = self.amount();
        let changes = [
            json!({"kind": "deposit", "asset": QUOTE, "amount": amount}),
            json!({"kind": "deposit", "asset": FEE_ASSET, "amount": "5"}),
            json!({"kind": "withdrawal", "asset": QUOTE, "amount": amount, "fee": "1.5"}),
            json!({"kind": "dividend", "asset": FEE_ASSET, "amount": amount}),
            json!({"kind": "convert", "asset": QUOTE, "amount": amount, "to_asset": "ETH", "to_amount": "0.1"}),
        ];
        let change = changes.choose(&mut self.random).expect("it is not empty");
        self.exchange.post("/wallet", change.clone()).await;
        self.count("transfers");
    }

    async fn pay_funding(&mut self) {
        let symbol = if self.random.random() { OWN_SYMBOL } else { SHARED_SYMBOL };
        let rate = format!("0.000{}", self.random.random_range(100..999));
        self.exchange.post("/futures/funding", json!({"symbol": symbol, "rate": rate})).await;
        self.count("fundings");
    }

    fn amount(&mut self) -> String {
        self.random.random_range(10..1_000).to_string()
    }
}
