//! `tenure bench orders`: its report, and the data that it leaves.

use anyhow::{Result, ensure};
use tests::cluster::Cluster;
use tests::order_entry::OrderEntry;
use tests::{grpc, suite};
use wire::v1;

#[test]
fn bench_leaves_nothing_open() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        let bench = ["bench", "orders", "--duration", "1s", "--clients", "2", "--rate", "100"];

        let mut orders = 0;
        for _ in 0..2 {
            let report = cli.json(&bench).await?;
            orders += report["operations"].as_u64().unwrap_or_default();
            for part in [&report, &report["leases"]] {
                ensure!(part["operations"].as_u64() > Some(0) && part["errors"] == 0, "{report}");
                ensure!(part["latency_us"]["p50"].as_u64() > Some(0), "{report}");
            }
            ensure!(report["ratio_p50"].as_f64() > Some(0.0), "{report}");
        }

        let list = cli.json(&["order", "list", "--limit", "50"]).await?;
        let all = list.as_array().map(Vec::as_slice).unwrap_or_default();
        ensure!(all.len() as u64 >= orders.min(50), "{orders} orders were placed: {list}");
        ensure!(all.len() <= 50 && all.iter().all(|order| order["status"] == "DENIED"), "{list}");

        let open = ["order", "list", "--status", "submitting,submit_unknown,open,pending_cancel"];
        ensure!(cli.json(&open).await?.as_array().is_some_and(Vec::is_empty), "the bench left open orders");
        ensure!(
            cli.json(&["order", "unresolved"]).await?.as_array().is_some_and(Vec::is_empty),
            "the bench left unresolved orders"
        );
        cli.run_json(&["lease", "get", "bench-orders"]).await?.expect(3, "EXPIRED")?;
        Ok(())
    });
}

#[test]
fn bench_does_not_change_existing_desk() {
    suite::parallel(async {
        let entry = OrderEntry::open().await?;
        let show = async || -> Result<_> {
            let shown = grpc::config(entry.desk.api_ports()[0])?.show(v1::ShowRequest {}).await?;
            Ok(shown.into_inner().configuration)
        };
        let before = show().await?;
        let cli = entry.cli();
        cli.run_json(&["bench", "orders", "--duration", "1s"]).await?.expect(2, "USAGE")?;
        let bench_on = |account: &'static str| {
            let terms = ["--strategy", "mm", "--symbol", "BTCUSDT", "--quantity", "1", "--price", "100"];
            [&["bench", "orders", "--duration", "1s", "--account", account], &terms[..]].concat()
        };
        // An order that is authorised there could not be taken back.
        cli.run_json(&bench_on("main")).await?.expect(2, "ACCOUNT_MODE")?;
        cli.run_json(&bench_on("none")).await?.expect(3, "UNKNOWN_NAME")?;
        ensure!(show().await? == before, "the configuration was changed");
        ensure!(
            cli.json(&["order", "list"]).await?.as_array().is_some_and(Vec::is_empty),
            "orders were left"
        );
        Ok(())
    });
}
