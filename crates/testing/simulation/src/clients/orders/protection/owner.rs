//! The account's owner, who sells on the exchange's website while the bots run, and assigns that sale later
//! or never.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::StdRng;
use rust_decimal::Decimal;
use serde_json::json;
use tokio::time::sleep;
use wire::v1;
use wire::v1::account_service_client::AccountServiceClient;

use super::endpoints::Endpoints;
use super::{DUST, ProtectionLoad, now_ms, pause, reads};
use crate::clients::orders::desk::commands::reason;
use crate::clients::orders::exchange::control;
use crate::gateway::IDENTITY;
use crate::judge::protection::record::{Answer, Assignment, NEVER, SaleByHand};
use crate::plan::protection::{self, Disturbance};

/// Client order id of the sale.
pub(super) const ORDER_ID: &str = "owner-sale";

/// Pause between two reads of the positions, and between two attempts of the assignment.
const POLL_PAUSE_MS: Range<u64> = 100..400;

pub(super) async fn work(load: &ProtectionLoad, random: StdRng) {
    let Some(plan) = load.plan.sale_by_hand else { return };
    let mut owner = Owner { load, plan, nodes: Endpoints::new(load, random) };

    sleep(Duration::from_millis(plan.from_ms.saturating_sub(now_ms()))).await;
    let quantity = owner.sell().await;
    owner.await_booking().await;

    if let Some(delay_ms) = plan.assigned_after_ms {
        sleep(Duration::from_millis(delay_ms)).await;
        owner.assign(quantity).await;
    }
}

struct Owner<'a> {
    load: &'a ProtectionLoad,
    plan: protection::SaleByHand,
    nodes: Endpoints<'a>,
}

impl Owner<'_> {
    /// Sells a part of the first bot's position, or more. Returns the quantity.
    async fn sell(&mut self) -> Decimal {
        let bot = self.load.plan.bots[0];
        loop {
            let position = self.position(Some(bot.strategy)).await;
            let quantity = (position * Decimal::new(self.plan.percent, 2)).trunc_with_scale(3);
            if position <= DUST || quantity <= DUST || self.load.has(Disturbance::SymbolHalted, now_ms()) {
                continue;
            }

            // The ledger gives the exact time at the end of the run, and shows whether the sale took place.
            let sale = SaleByHand {
                symbol: bot.symbol.into(),
                quantity,
                sold_ms: NEVER,
                seen_ms: NEVER,
                assignment: None,
            };
            self.load.record.lock().sale_by_hand = Some(sale);

            let order = json!({"account": IDENTITY.account, "symbol": bot.symbol, "side": "SELL", "type": "MARKET",
                               "quantity": quantity.to_string(), "newClientOrderId": ORDER_ID});
            if control("POST", "/orders", &order.to_string()).await.is_some() {
                tracing::info!("{} sold {quantity} by hand", now_ms());
                return quantity;
            }
        }
    }

    /// Waits until the cluster shows the sale.
    async fn await_booking(&mut self) {
        while self.position(None).await >= Decimal::ZERO {}
        self.amend(|sale| sale.seen_ms = now_ms());
    }

    /// Gives the sale to the first bot or to the holdings, and repeats that until it is confirmed.
    async fn assign(&mut self, quantity: Decimal) {
        let bot = self.load.plan.bots[0];
        let is_of_bot = self.plan.closes_position && self.position(Some(bot.strategy)).await >= quantity;
        let strategy = if is_of_bot { bot.strategy } else { "" };

        let mut request = v1::AdjustPositionRequest {
            account: IDENTITY.account.into(),
            strategy: strategy.into(),
            symbol: bot.symbol.into(),
            by: (-quantity).to_string(),
            from: v1::PositionSource::ByHand.into(),
            key: Some(ORDER_ID.into()),
            reason: reason(),
            ..Default::default()
        };
        let assignment = Assignment { strategy: strategy.into(), sent_ms: now_ms(), confirmed_ms: NEVER };
        self.amend(|sale| sale.assignment = Some(assignment));

        loop {
            request.request_id = self.nodes.request_id().into();
            let ask = async |node| AccountServiceClient::new(node).adjust_position(request.clone()).await;
            let answer: Result<(), Answer> = self.nodes.probed(ask).await.map(drop);
            tracing::info!("{} assigned the sale to {strategy:?}: {answer:?}", now_ms());
            if answer.is_ok() {
                break;
            }
            pause(&mut self.nodes.random, POLL_PAUSE_MS).await;
        }
        self.amend(|sale| sale.assignment.as_mut().expect("it was sent").confirmed_ms = now_ms());
    }

    /// Pauses, and returns a position in the first bot's symbol. That of the trades by hand has no strategy.
    async fn position(&mut self, strategy: Option<&str>) -> Decimal {
        loop {
            pause(&mut self.nodes.random, POLL_PAUSE_MS).await;
            if let Some(position) =
                reads::position(&mut self.nodes, strategy, self.load.plan.bots[0].symbol).await
            {
                return position;
            }
        }
    }

    fn amend(&self, amend: impl FnOnce(&mut SaleByHand)) {
        amend(self.load.record.lock().sale_by_hand.as_mut().expect("the owner has sold"));
    }
}
