//! `tenure lease`: the subcommands, their JSON and their exit codes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::cli::Cli;
use tests::cluster::Cluster;
use tests::{grpc, suite};
use wire::v1;

#[test]
fn lease_commands_return_documented_output() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();

        let free = cli.run_json(&["lease", "get", "desk"]).await?.expect(3, "EXPIRED")?;
        let nothing =
            json!({"name": "desk", "holder": null, "token": null, "ttl_ms": null, "remaining_ms": null});
        let mut shown = nothing.clone();
        shown["standbys"] = json!([]);
        ensure!(free.json()? == shown, "a free lease: {}", free.stdout);

        let (acquired, granted) = acquire(&cli, "alice").await?;
        ensure!(acquired && granted["holder"] == "alice" && granted["ttl_ms"] == 60_000, "{granted}");
        let token = granted["token"].as_u64().context("a token")?;
        let remaining = granted["remaining_ms"].as_u64().context("a remaining time")?;
        ensure!((1..=60_000).contains(&remaining), "{remaining} ms remain");

        // Another holder and the same one are refused, and the answer shows the present lease.
        for holder in ["bob", "alice"] {
            let (acquired, lease) = acquire(&cli, holder).await?;
            ensure!(!acquired && lease["holder"] == "alice" && lease["token"] == token, "{lease}");
        }

        // A take-over fences the previous token.
        let take = ["lease", "acquire", "desk", "--holder", "alice", "--ttl", "60s", "--take-over"];
        let taken = cli.json(&take).await?;
        let newer = taken["token"].as_u64().context("a token")?;
        ensure!(newer > token, "a take-over's token {newer} after {token}");
        let bob = ["lease", "acquire", "desk", "--holder", "bob", "--ttl", "60s", "--take-over"];
        cli.run_json(&bob).await?.expect(6, "HELD")?;

        let renew = |token: u64| {
            let cli = cli.clone();
            async move {
                let token = token.to_string();
                cli.run_json(&[
                    "lease", "renew", "desk", "--holder", "alice", "--token", &token, "--ttl", "30s",
                ])
                .await
            }
        };
        renew(token).await?.expect(6, "FENCED")?;
        let renewed = renew(newer).await?.expect(0, "")?.json()?;
        ensure!(renewed["token"] == newer && renewed["ttl_ms"] == 30_000, "{renewed}");
        let newer = newer.to_string();
        let other = ["lease", "renew", "desk", "--holder", "bob", "--token", &newer];
        cli.run_json(&other).await?.expect(6, "NOT_HOLDER")?;

        let list = cli.json(&["lease", "list"]).await?;
        ensure!(list.as_array().is_some_and(|all| all.len() == 1 && all[0]["name"] == "desk"), "{list}");
        let lines = cli.run(&["-o", "jsonl", "lease", "list"]).await?;
        ensure!(serde_json::from_str::<Value>(lines.stdout.trim())?["name"] == "desk", "{lines:?}");
        let table = cli.run(&["lease", "list"]).await?;
        ensure!(table.stdout.contains("alice") && !table.stdout.contains('\x1b'), "{table:?}");

        let token = token.to_string();
        let stale = ["lease", "release", "desk", "--holder", "alice", "--token", &token];
        cli.run_json(&stale).await?.expect(6, "FENCED")?;
        let release = ["lease", "release", "desk", "--holder", "alice", "--token", &newer];
        cli.run_json(&release).await?.expect(0, "")?;
        cli.run_json(&release).await?.expect(3, "EXPIRED")?;
        cli.run_json(&["lease", "get", "desk"]).await?.expect(3, "EXPIRED")?;
        Ok(())
    });
}

/// Tries to acquire the lease `desk`. Returns whether it was granted, and the lease as the command prints it.
async fn acquire(cli: &Cli, holder: &str) -> Result<(bool, Value)> {
    let ran = cli.run_json(&["lease", "acquire", "desk", "--holder", holder, "--ttl", "60s"]).await?;
    let lease = ran.json()?;
    let acquired = lease["acquired"].as_bool().context("the output has no `acquired`")?;
    ran.expect(if acquired { 0 } else { 6 }, "HELD")?;
    Ok((acquired, lease))
}

#[test]
fn lease_acquire_waits_for_release() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        let held = cli.json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "60s"]).await?;
        let token = held["token"].to_string();

        let wait = ["lease", "acquire", "desk", "--holder", "bob", "--ttl", "10s", "--wait", "200ms"];
        let refused = cli.run_json(&wait).await?.expect(6, "HELD")?;
        ensure!(refused.took >= Duration::from_millis(200), "waited {:?}", refused.took);

        let wait = ["lease", "acquire", "desk", "--holder", "bob", "--ttl", "10s", "--wait", "20s"];
        let release = ["lease", "release", "desk", "--holder", "alice", "--token", &token];
        let (won, released) = tokio::join!(cli.json(&wait), cli.json(&release));
        released?;
        ensure!(won?["holder"] == "bob", "the waiting client did not acquire the lease");
        Ok(())
    });
}

#[test]
fn lease_watch_reports_every_change() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let mut leases = grpc::leases(cluster.api(2))?;
        let mut changes =
            leases.watch(v1::WatchRequest { name: "desk".into(), ..Default::default() }).await?.into_inner();
        let mut next = async || -> Result<Option<String>> {
            let change = tokio::time::timeout(Duration::from_secs(10), changes.message()).await;
            let change = change.context("no change was reported")??.context("the stream ended")?;
            Ok(change.lease.context("a change has a lease")?.holder)
        };
        ensure!(next().await?.is_none(), "the lease must be free at first");
        let mut other = grpc::leases(cluster.api(3))?;
        let token = grpc::token(other.acquire(grpc::acquire("desk", "alice", 60_000)).await?.get_ref())?;
        ensure!(next().await?.as_deref() == Some("alice"), "the grant was not reported");
        // A watch can miss a short lease, so the TTL is shortened only now.
        other.renew(v1::RenewRequest { ttl_ms: Some(300), ..grpc::renew("desk", "alice", token) }).await?;
        ensure!(next().await?.is_none(), "the expiry was not reported");
        Ok(())
    });
}

/// The same request, with the same id, goes to two nodes. The second must get the outcome of the first.
#[test]
fn repeated_request_runs_once() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let request = grpc::acquire("desk", "alice", 60_000);
        let first = grpc::leases(cluster.api(1))?.acquire(request.clone()).await?.into_inner();
        let again = grpc::leases(cluster.api(2))?.acquire(request).await?.into_inner();
        ensure!(
            again.header.context("a header")?.repeated,
            "the second request was not recognized as a repetition"
        );
        ensure!(
            again.acquired && again.lease.map(|lease| lease.token) == first.lease.map(|lease| lease.token),
            "the repeated request got another grant"
        );
        Ok(())
    });
}
