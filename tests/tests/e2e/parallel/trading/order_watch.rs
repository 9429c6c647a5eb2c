//! `tenure order tail`, and submissions that wait for the outcome at the venue, also while the node that
//! answers is killed.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::desk::{Desk, Setup};
use tests::order_entry::OrderEntry;
use tests::suite;
use tests::trader::{MARKET, RESTING};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// Time for an election, and for finding a node that lives.
const REPORTED_WITHIN: Duration = Duration::from_secs(30);

/// A running `tenure order tail`.
struct Tail {
    _child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Tail {
    /// Starts after a serial, so that the time of the start does not matter.
    fn start(entry: &OrderEntry, after: u64) -> Result<Self> {
        let mut command = Command::new(suite::binary());
        command.args(["-o", "jsonl", "order", "tail", "--strategy", "mm", "--after", &after.to_string()]);
        let endpoints = Vec::from_iter(entry.desk.nodes.iter().map(|node| node.file.api()));
        command.env("TENURE_ENDPOINTS", endpoints.join(","));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
        let mut child = command.spawn().context("`tenure order tail` cannot be started")?;
        let stdout = child.stdout.take().context("standard output is not piped")?;
        Ok(Self { _child: child, lines: BufReader::new(stdout).lines() })
    }

    /// Returns the key, status and serial of the next change.
    async fn next(&mut self) -> Result<(String, String, u64)> {
        let line =
            timeout(REPORTED_WITHIN, self.lines.next_line()).await.context("no change was reported")??;
        let order: Value = serde_json::from_str(&line.context("`tenure order tail` ended")?)?;
        let text = |name: &str| order[name].as_str().unwrap_or_default().to_owned();
        // An order without a report is shown as SUBMIT_UNKNOWN after its window of 2 s.
        let status = text("status").replace("SUBMIT_UNKNOWN", "SUBMITTING");
        Ok((text("key"), status, order["serial"].as_u64().context("a serial")?))
    }
}

/// The node at which the command watches is killed before the second of three rounds. Each order must still
/// be shown once, and in order.
#[test]
fn order_tail_survives_node_kill() {
    suite::parallel(async {
        let mut entry = OrderEntry::open().await?;
        let first = entry.authorized("k0").await?["serial"].as_u64().context("a serial")?;
        let mut tail = Tail::start(&entry, first - 1)?;
        ensure!(tail.next().await? == ("k0".into(), "SUBMITTING".into(), first), "the first change is wrong");
        // The command watches at the first endpoint, which is node 1.
        let mut serials = vec![first];
        for round in 0..3 {
            let keys = [0, 1, 2].map(|at| format!("r{round}-{at}"));
            if round == 1 {
                entry.desk.nodes.remove(0).kill().await?;
            }
            for key in &keys {
                entry.authorized(key).await?;
            }
            for key in &keys {
                let (shown_key, status, serial) = tail.next().await?;
                ensure!(shown_key == *key && status == "SUBMITTING", "{shown_key} {status} instead of {key}");
                serials.push(serial);
            }
        }
        ensure!(serials.is_sorted_by(|a, b| a < b), "{serials:?}");
        Ok(())
    });
}

#[test]
fn submit_waits_for_venue_outcome() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        // Once one order is open, the account takes orders.
        trader.place(RESTING, "OPEN").await?;

        let waiting = format!("{RESTING} --wait acknowledged --wait-timeout 30s");
        let open = trader.submit(&waiting).await?.expect(0, "")?.json()?;
        ensure!(open["status"] == "OPEN", "{open}");

        // Only the exchange may report on an order of a gateway account.
        let report = format!("order report {} --ended canceled --filled 0", open["order_id"]);
        trader.attempt(&report).await?.expect(2, "ACCOUNT_MODE")?;

        let filled = trader
            .submit(&format!("{MARKET} --wait closed --wait-timeout 30s"))
            .await?
            .expect(0, "")?
            .json()?;
        ensure!(filled["status"] == "FILLED" && filled["fills"][0].is_object(), "{filled}");
        trader
            .submit(&format!("{RESTING} --wait closed --wait-timeout 1s"))
            .await?
            .expect(7, "OUTCOME_UNKNOWN")?;

        let ban = json!({"answer": {"signal": "banned", "retry_after_s": 1, "executed": false}});
        trader.fail_next_order(ban).await?;
        let rejected = trader.submit(&waiting).await?.expect(1, "REJECTED")?.json()?;
        ensure!(rejected["status"] == "REJECTED", "{rejected}");
        Ok(())
    });
}
