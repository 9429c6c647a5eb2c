//! The life of an order, refusals and a lost quorum, as the log lines and the metrics of the nodes show them.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::{gateway, grpc, http, suite, wait};

use crate::parallel::security::access::{add_roles, enforce, json_as};
use crate::parallel::trading::gateway::{cancel, place};

const SHOWN_WITHIN: Duration = Duration::from_secs(30);

const TRACE: &str = "5c1e7d0a9b2f4e6c8d3a1b0f7e9c2d4a";

/// Orders, refusals and a kill switch must each leave exactly one log line in the whole cluster, although
/// every node applies them, and applies them again after a restart.
#[test]
fn each_change_has_one_line() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with_desk().await?;
        let token = gateway::acquire(&cluster).await?;
        gateway::wait_settled(&cluster).await?;
        let filled = r#"tenure_orders_total{account="main",status="filled"}"#;
        ensure!(total(&cluster, filled).await? == 0);

        let head =
            format!("Content-Type: application/json\r\ntraceparent: 00-{TRACE}-1f2e3d4c5b6a7988-00\r\n");
        let (port, order) =
            (cluster.http(cluster.followers().await?[0]), gateway::market_order("traced", token));
        http::send_as(port, "POST /api/v1/orders", &head, &order.to_string()).await?.response().await?;

        let resting = place(&cluster, token, 0, true).await?;
        wait_for_line(&cluster, &json!({"order": resting.to_string(), "status": "OPEN"})).await?;
        cancel(&cluster, token, resting).await;

        http::post(port, "/api/v1/orders", &gateway::market_order("stale", token + 1)).await?;
        let mut leases = grpc::leases(cluster.api(1))?;
        ensure!(leases.renew(grpc::renew("manual", "test", token + 1)).await.is_err());

        let engage = json!({"reason": "odd \"fills\""}).to_string();
        http::send_as(port, "POST /api/v1/kill-switches/all/engage", &head, &engage)
            .await?
            .response()
            .await?;

        let expected = [
            json!({"key": "traced", "status": "SUBMITTING", "trace_id": TRACE, "strategy": "manual", "lease": "manual", "token": token}),
            json!({"key": "traced", "status": "FILLED", "trace_id": TRACE, "filled": "0.001"}),
            json!({"message": "position changed", "trace_id": TRACE, "symbol": "BTCUSDT"}),
            json!({"order": resting.to_string(), "status": "CANCELED"}),
            json!({"message": "order refused", "key": "stale", "code": "FENCED", "level": "WARN"}),
            json!({"message": "lease request fenced", "lease": "manual", "current_token": token}),
            json!({"message": "audit", "trace_id": TRACE, "reason": "odd \"fills\""}),
        ];
        for fields in &expected {
            wait_for_line(&cluster, fields).await?;
        }

        for (series, count) in [
            (filled, 1),
            (r#"tenure_orders_total{account="main",status="canceled"}"#, 1),
            (r#"tenure_orders_denied_total{reason="FENCED"}"#, 1),
            ("tenure_fenced_requests_total", 2),
            (r#"tenure_order_duration_seconds_count{venue="sim"}"#, 2),
            (r#"tenure_requests_total{protocol="http",result="refused"}"#, 1),
            (r#"tenure_strategy_held{strategy="manual"}"#, 3),
            (r#"tenure_problems{code="kill_switch_engaged"}"#, 3),
        ] {
            let has_count = || async { Ok((total(&cluster, series).await? == count).then_some(())) };
            wait::until(SHOWN_WITHIN, series, has_count).await?;
        }

        // A restart applies the log again.
        cluster.stop().await?;
        cluster.start_again().await?;
        ensure!(total(&cluster, filled).await? == 0);
        let lines = lines(&cluster);
        for fields in &expected {
            ensure!(
                lines.iter().filter(|line| has_fields(line, fields)).count() == 1,
                "{fields} in {}",
                cluster.node_logs()
            );
        }

        // Every line names its node, and a field is a number either in all lines or in none.
        let mut is_number = BTreeMap::new();
        for line in &lines {
            ensure!(line["node"].is_u64(), "{line}");
            for (name, value) in line.as_object().context("a line is an object")? {
                ensure!(
                    *is_number.entry(name).or_insert(value.is_number()) == value.is_number(),
                    "{name} in {line}"
                );
            }
        }
        Ok(())
    });
}

#[test]
fn lost_quorum_is_an_error() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let (leader, followers, pids) =
            (cluster.leader().await?, cluster.followers().await?, cluster.pids().await?);
        // Refusals about many names must not use up the limits of other lines.
        let mut leases = grpc::leases(cluster.api(leader))?;
        for name in 0..400 {
            ensure!(leases.renew(grpc::renew(&format!("free-{name}"), "test", 1)).await.is_err());
        }

        for node in &followers {
            cluster.signal_pid(*node, pids[node], Signal::STOP)?;
        }
        let message = "no quorum: this node serves no leases and no orders; run tenure status";
        wait_for_line(&cluster, &json!({"node": leader, "level": "ERROR", "message": message})).await?;
        let metrics = http::get(cluster.http(leader), "/metrics").await?.body;
        ensure!(http::metric(&metrics, "tenure_quorum_lost_seconds_total")? > 0);

        followers.iter().try_for_each(|node| cluster.thaw(*node))?;
        wait_for_line(&cluster, &json!({"node": leader, "message": "this node has a quorum again"})).await
    });
}

/// Once logins are enforced, the metrics show position, profit and use of limits only to a user who has the
/// account. Any caller sees whether it is reconciled.
#[test]
fn positions_need_login_for_their_account() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        place(&cluster, gateway::acquire(&cluster).await?, 0, false).await?;
        wait_for_line(&cluster, &json!({"message": "position changed"})).await?;
        let port = cluster.http(cluster.leader().await?);

        let shown = async |token: &str| {
            let login = format!("authorization: Bearer {token}\r\n");
            let text = http::send_as(port, "GET /metrics", &login, "").await?.response().await?.body;
            let names = ["position_quantity", "account_profit", "limit_use_ratio", "account_reconciled"];
            anyhow::Ok(names.map(|name| text.contains(&format!("tenure_{name}{{account=\"main\""))))
        };
        ensure!(shown("").await? == [true; 4]);

        let tokens = add_roles(&cluster).await?;
        json_as(&cluster, "", &["user", "add", "other", "--role", "viewer", "--account", "sim"]).await?;
        let other = json_as(&cluster, "", &["token", "issue", "other"]).await?;
        enforce(&cluster, &tokens[3]).await?;
        ensure!(shown(&tokens[0]).await? == [true; 4]);
        for token in ["", other["token"].as_str().context("a token")?] {
            ensure!(shown(token).await? == [false, false, false, true]);
        }
        Ok(())
    });
}

/// Returns the sum of a series over all nodes. Each must have it.
async fn total(cluster: &Cluster, series: &str) -> Result<u64> {
    let mut total = 0;
    for node in 1..=3 {
        total += http::metric(&http::get(cluster.http(node), "/metrics").await?.body, series)?;
    }
    Ok(total)
}

/// Waits for a log line with these fields.
async fn wait_for_line(cluster: &Cluster, fields: &Value) -> Result<()> {
    let is_logged = || async { Ok(lines(cluster).iter().any(|line| has_fields(line, fields)).then_some(())) };
    wait::until(SHOWN_WITHIN, &format!("a line with {fields}"), is_logged).await
}

/// Returns the JSON lines in the logs of all nodes.
fn lines(cluster: &Cluster) -> Vec<Value> {
    cluster.node_logs().lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

fn has_fields(line: &Value, fields: &Value) -> bool {
    fields.as_object().into_iter().flatten().all(|(name, value)| line[name] == *value)
}
