//! Additions to the test harness for many symbols: orders in any of them, blocks, and the requests that the exchange has counted.

use std::time::Duration;

use domain::orders::command::OrderAction;
use domain::orders::order::TermAndTime;
use domain::orders::reason::Reason;
use domain::orders::{OrderId, PositionSide, Side, Status};
use domain::state::GatewayAccount;
use domain::trading::{BlockCause, Owner, Total};
use domain::{Action, Answer};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::harness::{Harness, authorized, name, refused};

/// Returns the name of a generated symbol of the exchange. The first has the number 3.
pub(crate) fn symbol(number: usize) -> String {
    format!("A{number:04}USDT")
}

/// Waits until a condition holds, and fails after `seconds`.
pub(crate) async fn within(seconds: u64, what: &str, holds: impl AsyncFn() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < Duration::from_secs(seconds), "not within {seconds} s: {what}");
        sleep(Duration::from_millis(20)).await;
    }
}

impl Harness {
    /// Submits a limit order that rests.
    pub(crate) async fn submit(&mut self, symbol: &str, side: Side, quantity: &str) -> Answer {
        let mut action = self.submission();
        let Action::Order(order) = &mut action else { panic!("it submits") };
        let OrderAction::Submit(submit) = &mut **order else { panic!("it submits") };
        let intent = &mut submit.intent;
        (intent.symbol, intent.side, intent.quantity) = (name(symbol), side, name(quantity));
        intent.price = Some(name(if side == Side::Buy { "99" } else { "101" }));
        self.propose(action).await
    }

    pub(crate) async fn rest_in(&mut self, symbol: &str) -> OrderId {
        let order = authorized(&self.submit(symbol, Side::Buy, "1").await);
        self.until(order, &[Status::Open]).await;
        order
    }

    /// Returns the cause for which an order is refused.
    pub(crate) async fn refusal(&mut self, symbol: &str, side: Side, quantity: &str) -> BlockCause {
        match &refused(&self.submit(symbol, side, quantity).await)[..] {
            [Reason::Closed(block)] => block.cause,
            reasons => panic!("{reasons:?}"),
        }
    }

    /// Has the exchange `/fill` or `/expire` an order.
    pub(crate) async fn end(&self, how: &str, symbol: &str, order: OrderId) {
        self.operate("POST", how, json!({"symbol": symbol, "client_order_id": self.client_order_id(order)}))
            .await;
    }

    /// Buys 1 by hand.
    pub(crate) async fn trade_by_hand(&self, symbol: &str, is_routed: bool) {
        let order = json!({"symbol": symbol, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "1", "price": "98"});
        let placed = self.operate("POST", "/orders", order).await;
        self.operate(
            "POST",
            "/fill",
            json!({"symbol": symbol, "order_id": placed["orderId"], "sor": is_routed}),
        )
        .await;
    }

    pub(crate) async fn lose_events(&self) {
        self.operate("POST", "/faults", json!({"faults": [{"on": "event", "count": null, "do": "lose"}]}))
            .await;
    }

    pub(crate) async fn account(&self) -> GatewayAccount {
        let replica = self.leading().await;
        let term = replica.stamp().map_or(0, |stamp| stamp.term);
        let state = replica.local();
        state.gateway_accounts(TermAndTime { term, now: state.now() }).remove(0)
    }

    pub(crate) async fn closed(&self, symbol: &str) -> Option<BlockCause> {
        self.account().await.blocks.symbols.get(&name(symbol)).map(|block| block.cause)
    }

    pub(crate) async fn is_all_open(&self) -> bool {
        let account = self.account().await;
        account.is_reconciled && account.blocks.is_empty()
    }

    pub(crate) async fn position(&self, symbol: &str) -> Total {
        let state = self.leading().await.local();
        let trading = state.trading();
        trading.counters.position_of(
            &trading.configuration,
            &Owner::Account(name("main")),
            (&name(symbol), PositionSide::Both),
        )
    }

    /// Returns how many queries of this name the exchange has received.
    pub(crate) async fn queries(&self, name: &str) -> u64 {
        self.operate("GET", "/usage", Value::Null).await["requests"][format!("GET /api/v3/{name}")]
            .as_u64()
            .unwrap_or(0)
    }
}
