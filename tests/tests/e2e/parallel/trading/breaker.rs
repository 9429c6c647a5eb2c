//! Circuit breaker of an exchange, as an operator and a bot see it: it opens by itself, survives a failover,
//! and closes again. The tests of `controller` wait out its pauses, and the proof that a failed order was
//! never placed, under paused time.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::desk::{Desk, Setup};
use tests::gateway::ACCOUNT;
use tests::trader::{RESTING, Trader};
use tests::{suite, wait};

/// The breaker opens after five failures in a row.
const FAILURES: usize = 5;

/// Time for the effect of an answer of the exchange.
const SOON: Duration = Duration::from_secs(15);

async fn breaker(trader: &Trader) -> Result<Value> {
    let breakers = trader.cli.json(&["breaker", "list"]).await?;
    breakers.get(0).cloned().context("the venue has a breaker")
}

async fn until_breaker(trader: &Trader, state: &str) -> Result<Value> {
    wait::until(SOON, state, || async {
        let breaker = breaker(trader).await?;
        Ok((breaker["state"] == state).then_some(breaker))
    })
    .await
}

/// Fails unless the open breaker refuses an order, and names the time until a retry.
async fn ensure_order_refused(trader: &Trader) -> Result<()> {
    let error = trader.submit(RESTING).await?.expect(8, "BREAKER_OPEN")?.error()?;
    let pause_ms = error["retry_after_ms"].as_u64().context("the error has no retry_after_ms")?;
    ensure!((1..=33_000).contains(&pause_ms), "{error}");
    ensure!(error["message"].as_str().is_some_and(|text| text.contains("retry in")), "{error}");
    Ok(())
}

#[test]
fn breaker_opens_and_closes_by_itself() {
    suite::parallel(async {
        let mut desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        let resting = trader.submit_accepted(RESTING).await?;
        // The order must reach the exchange before the fault is set.
        trader.wait_status_soon(resting, "OPEN").await?;
        trader.fail_orders(json!({"answer": {"status": 503, "executed": true}})).await?;
        // Test orders fail too, so that no early trial begins.
        let test_orders = json!({"method": "POST", "path": "/api/v3/order/test"});
        let failure = json!({"answer": {"status": 503, "executed": false}});
        trader
            .exchange
            .arm(&[json!({"on": "request", "match": test_orders, "count": null, "do": failure})])
            .await?;
        for _ in 0..FAILURES {
            trader.submit(RESTING).await?;
        }
        let open = until_breaker(&trader, "open").await?;
        ensure!(open["retry_after_ms"].is_u64() && open["reason"].is_string(), "{open}");
        ensure_order_refused(&trader).await?;

        // A cancel passes an open breaker.
        trader.cancel(resting).await?.expect(0, "")?.json()?;
        trader.wait_status_soon(resting, "CANCELED").await?;

        let (file, _) = desk.kill_leader().await?;
        desk.start_again(vec![file]).await?;
        ensure!(breaker(&trader).await?["state"] == "open", "the breaker did not stay open after a failover");
        let is_settled = |account: &Value| account["reconciled"] == true && account["unresolved"] == 0;
        trader.wait_for("status", |status| is_settled(&status["accounts"][0])).await?;
        let history = trader.cli.json(&["history"]).await?;
        let last = history.as_array().and_then(|changes| changes.last()).context("a change")?;
        ensure!(last["accounts"][0]["account"] == ACCOUNT && last["accounts"][0]["at"].is_string(), "{last}");

        // The pause after failures takes 30 s. That of a ban is as short as the exchange says.
        trader.exchange.disarm().await?;
        trader.run("breaker reset sim --reason over").await?;
        trader
            .fail_next_order(json!({"answer": {"signal": "banned", "retry_after_s": 1, "executed": false}}))
            .await?;
        trader.place(RESTING, "REJECTED").await?;
        until_breaker(&trader, "half_open").await?;
        for _ in 0..3 {
            trader.submit(RESTING).await?.json()?;
        }
        until_breaker(&trader, "closed").await?;

        // The history has the newest change first.
        let turns = trader.cli.json(&["breaker", "history", "sim"]).await?;
        let mut turns = turns.as_array().context("a list")?.clone();

        // A follower's probe can meet the ban too, and lengthen it. No node may record it twice.
        let is_ban = |turn: &&Value| turn["action"] == "breaker banned";
        let reporters = Vec::from_iter(turns.iter().filter(is_ban).map(|turn| turn["actor"].as_str()));
        let distinct = BTreeSet::from_iter(reporters.iter().flatten());
        ensure!(distinct.len() == reporters.len(), "{reporters:?}");
        turns.dedup_by(|turn, before| is_ban(&&*turn) && is_ban(&&*before));

        let turns = Vec::from_iter(turns.iter().filter_map(|turn| turn["action"].as_str()));
        let expected =
            ["closed", "half_open", "banned", "reset", "open"].map(|turn| format!("breaker {turn}"));
        ensure!(turns == expected, "{turns:?}");
        Ok(())
    });
}
