//! Tests of a desk whose assets, tick or step differ from the exchange's.

use std::time::Duration;

use controller::{Note, NoteKind};
use domain::orders::Status;
use domain::trading::venue::Instrument;
use serde_json::json;
use tokio::time::sleep;

use crate::harness::{Harness, name};
use crate::symbols::{symbol, within};

impl Harness {
    async fn change_symbol(&self, symbol: &str, change: impl FnOnce(&mut Instrument)) {
        self.configure(|draft| change(draft.venues[0].symbols.get_mut(&name(symbol)).expect("a symbol")))
            .await;
    }

    async fn note(&self, kind: NoteKind, part: &str) -> Option<Note> {
        let notes = self.gateways[&self.cluster.leader().await].controller.notes();
        notes.into_iter().find(|note| note.kind == kind && note.what.contains(part))
    }
}

#[tokio::test(start_paused = true)]
async fn coarser_tick_and_step_are_noted() {
    let harness = Harness::open().await;
    harness.change_symbol("BTCUSDT", |it| (it.tick, it.step) = (name("0.010"), name("0.00001"))).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(harness.note(NoteKind::RulesDiffer, "tick").await, None, "trailing zeros are no difference");

    harness
        .change_symbol("BTCUSDT", |it| {
            (it.tick, it.step, it.quantity_min) = (name("0.1"), name("0.001"), name("0.001"));
        })
        .await;
    let both = "tick is 0.1 and 0.01 there, step is 0.001 and 0.00001 there";
    assert!(harness.note(NoteKind::RulesDiffer, both).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn misnamed_asset_is_problem_without_finding() {
    // The exchange has no XBT, but it has ETH.
    for wrong in ["XBT", "ETH"] {
        let mut harness = Harness::with_slow_heartbeat(json!({}), 1).await;
        harness.change_symbol("BTCUSDT", |it| it.base = name(wrong)).await;
        let order = harness.rest().await;
        harness.fill(order).await;
        harness.until(order, &[Status::Filled]).await;
        harness.kill_leader().await;
        sleep(Duration::from_secs(90)).await;

        let difference = format!("base is {wrong} and BTC there");
        let problem = harness.note(NoteKind::AssetsDiffer, &difference).await.expect("a problem");
        assert!(problem.kind.is_warning() && problem.next.contains("tenure desk symbols sim BTCUSDT"));
        assert_eq!(harness.findings().await, [].into());

        harness.change_symbol("BTCUSDT", |_| ()).await;
        assert_eq!(harness.note(NoteKind::AssetsDiffer, "").await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn untraded_misnamed_symbol_hides_no_finding() {
    let harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.change_symbol(&symbol(3), |it| it.quote = name("USD")).await;
    harness.lose_events().await;
    harness.deposit("USDT", "-9").await;
    within(90, "a finding", async || harness.findings().await.contains_key(&name("USDT"))).await;
}
