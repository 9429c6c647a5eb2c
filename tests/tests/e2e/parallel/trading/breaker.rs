//! Circuit breaker of an exchange, as an operator and a bot see it: it opens by itself, survives a failover, and closes
//! again.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::gateway::{ACCOUNT, wait_settled};
use tests::operator::Desk;
use tests::{suite, wait};

/// The breaker opens after five failures in a row.
const FAILURES: usize = 5;

/// Time for the effect of an answer of the exchange.
const SOON: Duration = Duration::from_secs(15);

/// The first pause takes up to 33 s, and the venue is probed after it.
const PAUSE: Duration = Duration::from_secs(60);

async fn breaker(desk: &Desk) -> Result<Value> {
    let breakers = desk.cli.json(&["breaker", "list"]).await?;
    breakers.get(0).cloned().context("the venue has a breaker")
}

async fn until_breaker(desk: &Desk, limit: Duration, state: &str) -> Result<Value> {
    wait::until(limit, state, || async {
        let breaker = breaker(desk).await?;
        Ok((breaker["state"] == state).then_some(breaker))
    })
    .await
}

async fn refused(desk: &mut Desk) -> Result<()> {
    let error = desk.submit().await?.expect(8, "BREAKER_OPEN")?.error()?;
    let pause_ms = error["retry_after_ms"].as_u64().context("the error has no retry_after_ms")?;
    ensure!((1..=33_000).contains(&pause_ms), "{error}");
    ensure!(error["message"].as_str().is_some_and(|text| text.contains("retry in")), "{error}");
    Ok(())
}

#[test]
fn breaker_opens_and_closes_by_itself() {
    suite::parallel("breaker", async {
        let mut desk = Desk::open().await?;
        let resting = desk.submit().await?.json()?["order_id"].to_string();
        // The order must reach the exchange before the fault is set.
        desk.wait_status(&resting, "OPEN").await?;
        desk.fail_orders(json!({"answer": {"status": 503, "executed": false}})).await?;
        for _ in 0..FAILURES {
            desk.submit().await?;
        }
        let open = until_breaker(&desk, SOON, "open").await?;
        ensure!(open["retry_after_ms"].is_u64() && open["reason"].is_string(), "{open}");
        refused(&mut desk).await?;

        desk.cli.json(&["order", "cancel", &resting, "--lease", "manual", "--token", &desk.token]).await?;
        desk.wait_status(&resting, "CANCELED").await?;

        let leader = desk.cluster.leader().await?;
        desk.cluster.signal(leader, Signal::KILL).await?;
        desk.cluster.wait_ready().await?;
        ensure!(breaker(&desk).await?["state"] == "open", "the breaker did not stay open after a failover");
        wait_settled(&desk.cluster).await?;
        let history = desk.cli.json(&["history"]).await?;
        let last = history.as_array().and_then(|changes| changes.last()).context("a change")?;
        ensure!(last["accounts"][0]["account"] == ACCOUNT && last["accounts"][0]["at"].is_string(), "{last}");

        desk.end_faults().await?;
        until_breaker(&desk, PAUSE, "half_open").await?;
        for _ in 0..3 {
            desk.submit().await?.json()?;
        }
        until_breaker(&desk, SOON, "closed").await?;
        let turns = desk.cli.json(&["breaker", "history", "sim"]).await?;
        let turns: Vec<&str> =
            turns.as_array().context("a list")?.iter().filter_map(|it| it["action"].as_str()).collect();
        ensure!(turns == ["breaker closed", "breaker half_open", "breaker open"], "{turns:?}");
        Ok(())
    });
}
