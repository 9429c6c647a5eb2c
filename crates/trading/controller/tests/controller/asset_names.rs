//! Tests of a desk whose assets, tick or step differ from the exchange's.
//!
//! A *note* is an observation of the leader for `tenure status`.

use std::time::Duration;

use controller::{Note, NoteKind};
use domain::orders::{Reason, Status};
use domain::trading::BlockCause;
use domain::trading::venue::Instrument;
use serde_json::json;
use tokio::time::sleep;

use crate::harness::{Harness, parse, refusal_reasons};
use crate::symbols::{symbol, within};

impl Harness {
    /// Applies the initial desk with a change to one symbol. Earlier changes are undone.
    async fn change_symbol(&self, symbol: &str, change: impl FnOnce(&mut Instrument)) {
        self.configure(|draft| change(draft.venues[0].symbols.get_mut(&parse(symbol)).expect("a symbol")))
            .await;
    }

    /// Returns the leader's note of this kind whose text contains `part`.
    async fn note(&self, kind: NoteKind, part: &str) -> Option<Note> {
        let notes = self.gateways[&self.cluster.leader().await].controller.notes();
        notes.into_iter().find(|note| note.kind == kind && note.what.contains(part))
    }
}

#[tokio::test(start_paused = true)]
async fn coarser_tick_and_step_are_noted() {
    let harness = Harness::open().await;
    harness
        .change_symbol("BTCUSDT", |rules| (rules.tick, rules.step) = (parse("0.010"), parse("0.00001")))
        .await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(harness.note(NoteKind::RulesDiffer, "tick").await, None, "trailing zeros are no difference");

    harness
        .change_symbol("BTCUSDT", |rules| {
            (rules.tick, rules.step, rules.quantity_min) = (parse("0.1"), parse("0.001"), parse("0.001"));
        })
        .await;
    let both = "tick is 0.1 and 0.01 there, step is 0.001 and 0.00001 there";
    assert!(harness.note(NoteKind::RulesDiffer, both).await.is_some());
}

/// The desk has the wrong base asset for BTCUSDT, and an order is filled. The balances then differ, but an
/// accepted finding would book the coins twice. So the leader must name the mistake in the desk instead.
#[tokio::test(start_paused = true)]
async fn misnamed_asset_is_problem_without_finding() {
    // The exchange has no XBT, but it has ETH.
    for wrong in ["XBT", "ETH"] {
        let mut harness = Harness::with_slow_heartbeat(json!({}), 1).await;
        let order = harness.place_resting().await;
        harness.change_symbol("BTCUSDT", |rules| rules.base = parse(wrong)).await;
        harness.fill(order).await;
        harness.until_status(order, &[Status::Filled]).await;
        harness.kill_leader().await;
        sleep(Duration::from_secs(90)).await;

        let difference = format!("base is {wrong} and BTC there");
        let problem = harness.note(NoteKind::AssetsDiffer, &difference).await.expect("a problem");
        assert!(problem.kind.is_warning() && problem.next.contains("tenure desk symbols sim BTCUSDT"));
        assert_eq!(harness.findings().await, [].into());

        let entry = harness.submission();
        let reasons = refusal_reasons(&harness.propose(entry).await);
        assert!(
            matches!(&reasons[..], [Reason::Closed(block)] if block.cause == BlockCause::Assets),
            "{reasons:?}"
        );

        harness.change_symbol("BTCUSDT", |_| ()).await;
        assert_eq!(harness.note(NoteKind::AssetsDiffer, "").await, None);
        within(1, "the gap ends", async || {
            harness.leading().await.local().trading().controls().gaps().is_empty()
        })
        .await;
        harness.place_resting().await;
    }
}

/// One symbol calls USDT "USD". It was never traded, so an unexplained withdrawal of USDT must still become a
/// finding.
#[tokio::test(start_paused = true)]
async fn untraded_misnamed_symbol_hides_no_finding() {
    let harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.change_symbol(&symbol(3), |rules| rules.quote = parse("USD")).await;
    harness.lose_events().await;
    harness.deposit("USDT", "-9").await;
    within(90, "a finding", async || harness.findings().await.contains_key(&parse("USDT"))).await;
}
