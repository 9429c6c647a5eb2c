//! The faults of a run. Those of the exchange last until a step ends them all.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Day;
use crate::judge::AGREES_WITHIN;
use crate::plan::{Fault, Market};

/// Delay of late events and rows: well beyond the read lag of 10 s.
const LATE_MS: u64 = 25_000;

/// Number of trades that the survivor of a recovery has missed.
const MISSED_TRADES: usize = 4;

impl Day {
    pub(super) async fn begin_fault(&mut self) {
        let fault = *self.plan.faults.choose(&mut self.random).expect("every plan has a fault");
        self.count(&format!("{fault:?}"));

        match fault {
            Fault::LostEvents => self.spoil_events("1", json!("lose")).await,
            Fault::LateEvents => self.spoil_events("0.5", json!({"delay": {"ms": LATE_MS}})).await,
            Fault::DoubledEvents => self.spoil_events("0.5", json!("duplicate")).await,
            // `L` is the price of a fill.
            Fault::MalformedEvents => self.spoil_events("0.5", json!({"rewrite": {"set": {"L": ""}}})).await,
            Fault::MalformedAnswer => {
                let answers = self.random.random_range(1..=2);
                self.spoil_trades(Some(answers)).await;
            }
            Fault::MalformedRows => self.spoil_trades(None).await,
            Fault::LateRows => _ = self.exchange.post("/settings", json!({"database_lag_ms": LATE_MS})).await,
            Fault::Outage => self.cut_off_exchange().await,
            Fault::Failover => self.cluster.fail_over(&self.exchange).await,
            Fault::Restore => self.cluster.restore(&self.backup, &self.exchange).await,
            Fault::Recovery => self.lose_two_nodes().await,
            Fault::Reset => {
                self.judge.note_reset(&self.exchange).await;
                self.exchange.post("/wipe", json!({"restart_ids": true})).await;
            }
        }

        // A second of these would only make the run longer.
        if matches!(fault, Fault::Outage | Fault::Reset) {
            self.plan.faults.retain(|other| *other != fault);
        }
    }

    async fn spoil_events(&self, chance: &str, act: Value) {
        self.exchange.add_fault(json!({"on": "event", "count": null, "chance": chance, "do": act})).await;
    }

    /// Makes the prices unreadable in this many lists of trades; without a count, in all.
    async fn spoil_trades(&self, count: Option<u32>) {
        let path = if self.plan.market == Market::Spot { "/api/v3/myTrades" } else { "/fapi/v1/userTrades" };
        let act = json!({"rewrite": {"set": {"price": ""}}});
        self.exchange
            .add_fault(json!({"on": "request", "match": {"path": path}, "count": count, "do": act}))
            .await;
    }

    async fn cut_off_exchange(&mut self) {
        self.exchange.post("/firewall", json!({"block": "connections"})).await;
        sleep(Duration::from_secs(1)).await;
        self.transfer().await;

        sleep(AGREES_WITHIN + Duration::from_secs(1)).await;
        self.judge.look(&self.exchange, &self.cluster).await;
        self.exchange.post("/firewall", json!({"block": "nothing"})).await;
    }

    async fn lose_two_nodes(&mut self) {
        let Some(survivor) = self.cluster.kill_follower().await else { return };
        for _ in 0..MISSED_TRADES {
            self.trade().await;
            sleep(Duration::from_millis(500)).await;
        }
        self.cluster.recover(survivor, &self.exchange).await;
    }
}
