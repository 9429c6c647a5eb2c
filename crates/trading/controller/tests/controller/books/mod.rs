//! The journal and its verification, held to the ledger of the simulated exchange.
//!
//! `judge` compares the two, and `verification` and `transfers` have one test for each rule. Random days with
//! faults are the job of the crate `books-checker`.

mod judge;
mod transfers;
mod verification;

use std::time::Duration;

use consensus::archive::JournalExtent;
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::journal::{Books, JournalAction, List, Movement, Trade, Verified};
use domain::trading::{Market, SwitchResult};
use domain::{Action, Answer, Serial};
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::harness::{Harness, parse};
use crate::symbols::within;

/// A symbol that both markets have, at a price of about 100.
const SYMBOL: &str = "A0003USDT";

impl Harness {
    async fn journal_books(&self) -> Books {
        self.leading().await.local().trading().books().journals()[&parse("main")].clone()
    }

    async fn movements(&self) -> Vec<Movement> {
        let replica = self.leading().await;
        let extent = JournalExtent::of(&replica.local());
        let entries = replica.archive().entries(&extent, &parse("main"), i64::MIN..i64::MAX, |_| true).await;
        entries.expect("the history is complete").into_iter().map(|(_, entry)| entry.movement).collect()
    }

    async fn journaled_trades(&self) -> Vec<Trade> {
        let trade_of =
            |movement| if let Movement::Trade(booked) = movement { Some(booked.trade) } else { None };
        self.movements().await.into_iter().filter_map(trade_of).collect()
    }

    async fn command_journal(&self, action: JournalAction) -> TradingAnswer {
        let action = TradingAction::Journal { account: parse("main"), action };
        let Answer::Trading(answer) = self.propose(Action::Trading(Box::new(action))).await else {
            panic!("refused")
        };
        *answer
    }

    /// Does what `tenure reconcile run` does: has everything verified, and waits until no balance is pending.
    async fn run_verification(&self) {
        self.command_journal(JournalAction::Run { from_ms: None, audit: Box::new(audit()) }).await;
        let is_settled = |books: Books| {
            let is_compared = books
                .compared
                .is_some_and(|it| it.pending_assets.is_empty() && it.pending_symbols.is_empty());
            books.run.is_none() && is_compared
        };
        within(5, "the run begins", async || self.journal_books().await.run.is_some()).await;
        within(300, "the run ends", async || is_settled(self.journal_books().await)).await;
    }

    /// Books entries that nothing at the exchange justifies, as a fault of the fast path would.
    async fn misbook(&self, trades: Vec<Trade>) {
        let read_at = self.leading().await.local().serial();
        let answer = self.command_journal(corrections(trades, read_at, i64::MIN)).await;
        assert_eq!(answer, TradingAnswer::Switched(SwitchResult::Changed));
    }

    async fn market(&self) -> Market {
        self.leading().await.local().trading().configuration.market_of(&parse("main"))
    }

    /// Calls the simulator about the market of this desk.
    async fn in_market(&self, path: &str, mut body: Value) -> Value {
        if self.market().await == Market::Linear {
            body["product"] = json!("futures");
        }
        self.call_simulator("POST", path, body).await
    }

    /// Trades at the exchange without the cluster.
    async fn fill_by_hand(&self, side: &str, quantity: &str) {
        let order_id = self.place_by_hand(side, quantity).await;
        self.in_market("/fill", json!({"symbol": SYMBOL, "order_id": order_id})).await;
    }

    /// Places a resting order without the cluster, and returns its id at the exchange.
    async fn place_by_hand(&self, side: &str, quantity: &str) -> Value {
        let price = if side == "BUY" { "98" } else { "102" };
        let order = json!({"symbol": SYMBOL, "side": side, "type": "LIMIT", "timeInForce": "GTC", "quantity": quantity, "price": price});
        self.in_market("/orders", order).await["orderId"].take()
    }

    /// Makes the price of a row unreadable in this many of the next lists of trades; without a count, in all.
    async fn damage_lists_of_trades(&self, count: Option<u32>) {
        let path =
            if self.market().await == Market::Linear { "/fapi/v1/userTrades" } else { "/api/v3/myTrades" };
        let fault = json!({"on": "request", "match": {"path": path}, "count": count, "do": {"rewrite": {"set": {"price": ""}}}});
        self.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    }

    /// Has the history sealed, and restarts all nodes without its files.
    async fn lose_history(&mut self) {
        while self.leading().await.local().history().sealed_count() == 0 {
            let day = self.leading().await.local().trading().figures().day();
            let tick = TradingAction::SetDay { day, audit: Box::new(audit()) };
            self.leading().await.propose(vec![Action::Trading(Box::new(tick)); 512]).await;
        }
        sleep(Duration::from_secs(60)).await;

        for node in 1..=3 {
            self.cluster.stop(node).await;
            let disk = self.cluster.disks[&node].mount();
            for file in disk.list("history").expect("the disk works") {
                disk.remove(&format!("history/{file}")).expect("the disk works");
            }
        }
        for node in 1..=3 {
            self.restart(node).await;
        }
        self.until_reconciled().await;
    }

    async fn clear_faults(&self) {
        self.call_simulator("DELETE", "/faults", Value::Null).await;
    }
}

/// Returns the command that books corrections, which were computed from the entries before `to_ms`.
fn corrections(trades: Vec<Trade>, read_at: Serial, to_ms: i64) -> JournalAction {
    let list = List::Trades(parse(SYMBOL));
    let verified = Verified {
        list,
        from_ms: i64::MIN,
        to_ms,
        read_at,
        trades,
        payments: Vec::new(),
        event_only: [].into(),
        doubt: None,
        run: None,
    };
    JournalAction::Verified(Box::new(verified))
}
