//! Additions to the test harness for many symbols: orders in any of them, blocks, and the requests that the
//! exchange has counted.
//!
//! A generated symbol opens at a price of 100.

use std::time::Duration;

use domain::desk::status::{self, GatewayAccount};
use domain::orders::command::OrderAction;
use domain::orders::order::TermAndTime;
use domain::orders::reason::Reason;
use domain::orders::{OrderId, PositionSide, Side, Status};
use domain::trading::{BlockCause, Owner, Total};
use domain::{Action, Answer};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::harness::{Harness, authorized_order, parse, refusal_reasons};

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
    /// Submits a limit order that would rest: a buy at 99 or a sale at 101. Returns the log's answer.
    pub(crate) async fn submit(&mut self, symbol: &str, side: Side, quantity: &str) -> Answer {
        let mut action = self.submission();
        let Action::Order(order) = &mut action else { panic!("it submits") };
        let OrderAction::Submit(submit) = &mut **order else { panic!("it submits") };
        let intent = &mut submit.intent;
        intent.symbol = parse(symbol);
        intent.side = side;
        intent.quantity = parse(quantity);
        intent.price = Some(parse(if side == Side::Buy { "99" } else { "101" }));
        self.propose(action).await
    }

    /// Places a buy of 1 in a symbol, and waits until it is open at the exchange.
    pub(crate) async fn place_resting_in(&mut self, symbol: &str) -> OrderId {
        let order = authorized_order(&self.submit(symbol, Side::Buy, "1").await);
        self.until_status(order, &[Status::Open]).await;
        order
    }

    /// Submits an order, and returns the cause of the block that refuses it. Panics at any other answer.
    pub(crate) async fn submit_blocked(&mut self, symbol: &str, side: Side, quantity: &str) -> BlockCause {
        match &refusal_reasons(&self.submit(symbol, side, quantity).await)[..] {
            [Reason::Closed(block)] => block.cause,
            reasons => panic!("{reasons:?}"),
        }
    }

    /// Has the exchange `/fill` or `/expire` an order.
    pub(crate) async fn end_at_exchange(&self, how: &str, symbol: &str, order: OrderId) {
        self.call_simulator(
            "POST",
            how,
            json!({"symbol": symbol, "client_order_id": self.client_order_id(order)}),
        )
        .await;
    }

    /// Buys 1 at the exchange, without the cluster.
    pub(crate) async fn buy_by_hand(&self, symbol: &str) {
        self.trade_by_hand(symbol, false).await;
    }

    /// Buys 1 at the exchange, without the cluster. With `is_routed` the exchange's smart order routing makes
    /// the fill.
    pub(crate) async fn trade_by_hand(&self, symbol: &str, is_routed: bool) {
        let order = json!({"symbol": symbol, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "1", "price": "98"});
        let placed = self.call_simulator("POST", "/orders", order).await;
        self.call_simulator(
            "POST",
            "/fill",
            json!({"symbol": symbol, "order_id": placed["orderId"], "sor": is_routed}),
        )
        .await;
    }

    /// Makes the exchange drop all events until the faults are deleted. The stream stays connected.
    pub(crate) async fn lose_events(&self) {
        self.call_simulator(
            "POST",
            "/faults",
            json!({"faults": [{"on": "event", "count": null, "do": "lose"}]}),
        )
        .await;
    }

    /// Returns the status of the first gateway account at the leader.
    pub(crate) async fn account(&self) -> GatewayAccount {
        let replica = self.leading().await;
        let term = replica.stamp().map_or(0, |stamp| stamp.term);
        let state = replica.local();
        status::gateway_accounts(state.desk(), TermAndTime { term, now: state.now() }).remove(0)
    }

    /// Returns the cause of a symbol's block; `None` if it has none.
    pub(crate) async fn symbol_block(&self, symbol: &str) -> Option<BlockCause> {
        self.account().await.blocks.symbols.get(&parse(symbol)).map(|block| block.cause)
    }

    /// Returns whether the account is reconciled in this term, and neither it nor any symbol is blocked.
    pub(crate) async fn is_all_open(&self) -> bool {
        let account = self.account().await;
        account.is_reconciled && account.blocks.is_empty()
    }

    /// Returns the account's position in a symbol according to the log, with the trades by hand.
    pub(crate) async fn position(&self, symbol: &str) -> Total {
        let state = self.leading().await.local();
        let trading = state.trading();
        trading.to_records().counters.position_of(
            &trading.configuration,
            &Owner::Account(parse("main")),
            (&parse(symbol), PositionSide::Both),
        )
    }

    /// Returns how many queries of this name the exchange has received.
    pub(crate) async fn queries(&self, name: &str) -> u64 {
        self.call_simulator("GET", "/usage", Value::Null).await["requests"][format!("GET /api/v3/{name}")]
            .as_u64()
            .unwrap_or(0)
    }
}
