//! `tenure venue check` and `tenure desk symbols`, at a running node and from its file.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::cli::{Cli, CommandResult};
use tests::desk::{Desk, Setup};
use tests::node::NodeFile;
use tests::suite;
use tests::trader::{RESTING, Trader};

/// Desk without symbols.
const DESK: &str = r#"
day_offset_minutes = 0
accounts.main = { venue = "sim", mode = "gateway" }
strategies.manual = { accounts = ["main"], lease = "manual" }
[venues.sim]
kind = "binance-spot"
"#;

/// Results of the checks of one account without a fault. `way` is the route to the exchange.
const ALL_WELL: &str = "way ok, clock ok, key ok, events ok, wallet ok";

/// Cluster of one node without a desk.
struct SingleNode {
    desk: Desk,
    trader: Trader,
}

#[test]
fn printed_symbols_make_a_desk() {
    suite::parallel(async {
        let single = SingleNode::start().await?;
        let trader = &single.trader;
        trader.control("/halt", &json!({"symbol": "ETHUSDT"})).await?;
        for source in ["".into(), format!("--config {}", single.file().path().display())] {
            let trading = trader.run(&format!("desk symbols sim {source}")).await?;
            ensure!(trading[0]["symbol"] == "BTCUSDT" && trading[0]["tick"] == "0.01", "{trading}");
            ensure!(trading[1].is_null(), "a halted symbol is listed: {trading}");
            let named = trader.attempt(&format!("desk symbols sim ETHUSDT {source}")).await?;
            ensure!(named.json()?[0]["trading"] == false && named.stderr.contains("ETHUSDT"), "{named:?}");
            for (names, unknown) in [("sim BTCUSDT BTCUSTD", "BTCUSTD"), ("other", "[venues.other]")] {
                let refused = trader
                    .attempt(&format!("desk symbols {names} {source}"))
                    .await?
                    .expect(3, "UNKNOWN_NAME")?;
                ensure!(refused.stdout.is_empty() && refused.stderr.contains(unknown), "{refused:?}");
            }
        }
        single.apply(DESK).await?;
        trader.place(RESTING, "OPEN").await.map(drop)
    });
}

/// ETHUSDT begins to trade between the two runs.
#[test]
fn quote_asset_brings_all_its_symbols() {
    suite::parallel(async {
        let single = SingleNode::start().await?;
        let trader = &single.trader;
        let (folder, key_file) = (single.desk.directory.join("setup"), single.desk.directory.join("key"));
        std::fs::write(&key_file, "mainHmacKey\nmainHmacSecret\n")?;
        let add = |quote: &str| {
            let (folder, key_file, exchange) =
                (folder.display(), key_file.display(), single.desk.exchange.address());
            format!(
                "setup account {folder} main --desk-only --url http://{exchange} --venue sim \
                 --key-file {key_file} --quote {quote}"
            )
        };

        let desk_file = folder.join("desk.toml");
        for (status, count) in [("HALT", 1), ("TRADING", 2), ("TRADING", 2)] {
            trader.control("/halt", &json!({"symbol": "ETHUSDT", "status": status})).await?;
            trader.run(&add("usdt")).await?;
            let text = std::fs::read_to_string(&desk_file)?;
            let counts =
                ["[venues.sim.symbols.", "[accounts.main.symbol_limits."].map(|it| text.matches(it).count());
            ensure!(counts == [count; 2], "{text}");
        }

        let refused = trader.attempt(&add("USTD")).await?.expect(2, "USAGE")?;
        ensure!(refused.stderr.contains("USTD"), "{refused:?}");
        trader.run(&format!("desk apply {} --reason test", desk_file.display())).await.map(drop)
    });
}

#[test]
fn check_names_faults_of_exchange() {
    suite::parallel(async {
        let single = SingleNode::start().await?;
        let key = |permission| ("/keys", json!({"account": "main", "permission": permission}));
        let block = |what| ("/firewall", json!({ "block": what }));
        let skew = |ms| ("/settings", json!({ "clock_skew_ms": ms }));
        let no_wallet = |is_on| ("/settings", json!({ "test_network": is_on }));
        let steps = [
            (key("read_only"), "way ok, clock ok, key critical", "can read, but not trade"),
            (key("revoked"), "way ok, clock ok, key critical", "is refused"),
            (key("trade"), ALL_WELL, "may trade"),
            (skew(60_000), "way ok, clock warning, key ok, events ok, wallet ok", "NTP"),
            (skew(0), ALL_WELL, "only an order can prove"),
            (no_wallet(true), "way ok, clock ok, key ok, events ok, wallet warning", "tradeFlow"),
            (no_wallet(false), ALL_WELL, "histories can be read"),
            (block("websockets"), "way ok, clock ok, key ok, events warning, wallet ok", "403"),
            (block("location"), "way critical", "451"),
        ];

        // Each step changes the exchange. The check must find the same through the node and from its config
        // file.
        for ((path, body), expected, cause) in steps {
            single.trader.control(path, &body).await?;
            ensure_findings(&single.trader.attempt("venue check").await?, expected, cause)?;
            ensure_findings(&single.check_file(str::to_owned).await?, expected, cause)?;
        }
        ensure!(single.ledger().await?["orders"] == json!([]), "a check placed an order");
        Ok(())
    });
}

#[test]
fn check_names_credits_trading_mode() {
    suite::parallel(async {
        let desk = Desk::start(Setup {
            desk_file: None,
            lease: "unused",
            node_count: 1,
            ..Setup::futures_example()
        })
        .await?;
        let cli = desk.cli();
        let check = async || cli.run_json(&["venue", "check"]).await;
        let refused = "way ok, clock ok, key ok, events ok, settings critical";
        ensure_findings(&check().await?, &refused.replace("critical", "ok"), "may trade")?;

        // Without credits the mode looks like any other with multi-asset margin.
        desk.control("/futures/account", json!({"account": "hedge", "credits_mode": true})).await?;
        ensure_findings(&check().await?, refused, "multi-asset mode is on")?;

        // The exchange books a profit in credits.
        let profit = json!({"account": "hedge", "type": "REALIZED_PNL", "amount": "10"});
        desk.control("/futures/income", profit).await?;
        ensure_findings(&check().await?, refused, "it is in Credits Trading Mode")
    });
}

#[test]
fn check_names_faults_of_file() {
    suite::parallel(async {
        let single = SingleNode::start().await?;
        let (exchange, closed) =
            (single.desk.exchange.address(), format!("127.0.0.1:{}", single.desk.ports.base + 900));
        ensure_findings(
            &single.check_file(|file| file.replace(&exchange, &closed)).await?,
            "way critical",
            &closed,
        )?;

        let routes = format!("{closed}\"\nfallback_urls = [\"http://{exchange}\"]");
        let checked = single.check_file(|file| file.replace(&format!("{exchange}\""), &routes)).await?;
        ensure_findings(&checked, &format!("way warning, {ALL_WELL}"), &closed)?;

        let checked = single.check_file(|file| file.replace("/secret", "/lost")).await?;
        ensure_findings(&checked, "way ok, clock ok, key critical", "/lost")?;

        let (_, key) =
            single.file().settings.split_once("[accounts.main]").context("the file has the account")?;
        let checked = single.check_file(|file| format!("{file}[accounts.twin]{key}")).await?;
        ensure_findings(&checked, &format!("{ALL_WELL}, key critical"), "as does that of main")?;

        let one_down = Cli::new(&[single.file().api(), closed.clone()]).run_json(&["venue", "check"]).await?;
        ensure_findings(&one_down, &format!("{ALL_WELL}, node critical"), &closed)?;
        Cli::new(&[closed]).run_json(&["venue", "check"]).await?.expect(5, "UNREACHABLE")?;

        single.apply(&format!("accounts.new = {{ venue = \"sim\", mode = \"gateway\" }}{DESK}")).await?;
        ensure_findings(
            &single.trader.attempt("venue check sim").await?,
            &format!("{ALL_WELL}, key critical"),
            "[accounts.new]",
        )
    });
}

#[test]
fn check_logs_and_obeys_ban() {
    suite::parallel(async {
        let single = SingleNode::start().await?;
        let trader = &single.trader;
        single.apply(DESK).await?;
        trader.place(RESTING, "OPEN").await?;
        let ban = json!({"answer": {"signal": "banned", "executed": false}});
        let fault = json!({"on": "request", "match": {"path": "/api/v3/order/test"}, "do": ban});
        trader.control("/faults", &json!({ "faults": [fault] })).await?;
        trader.attempt("venue check").await?.expect(1, "CHECK_FAILED")?;
        trader.wait_for("breaker list", |breakers| breakers[0]["state"] == "banned").await?;

        let sent_before = single.ledger().await?["requests_while_banned"].clone();
        ensure_findings(&trader.attempt("venue check").await?, "way critical", "banned")?;
        trader.attempt("desk symbols sim").await?.expect(8, "BREAKER_OPEN")?;
        ensure!(
            single.ledger().await?["requests_while_banned"] == sent_before,
            "a request was sent during the ban"
        );
        Ok(())
    });
}

#[test]
fn check_leaves_out_foreign_accounts() {
    suite::parallel(async {
        let single = SingleNode::start().await?;
        let log_in = async |role: &str| {
            single.trader.run(&format!("user add {role} --role {role}")).await?;
            let issued = single.trader.run(&format!("token issue {role}")).await?;
            anyhow::Ok(single.trader.cli.clone().with_token(issued["token"].as_str().context("a token")?))
        };
        let (admin, operator) = (log_in("admin").await?, log_in("operator").await?);
        admin.json(&["user", "enforce", "on", "--reason", "test"]).await?;
        single.trader.attempt("venue check").await?.expect(4, "LOGIN_REQUIRED")?;
        ensure_findings(&admin.run_json(&["venue", "check"]).await?, ALL_WELL, "main")?;
        ensure_findings(&operator.run_json(&["venue", "check"]).await?, "way ok, clock ok", "sim")
    });
}

impl SingleNode {
    async fn start() -> Result<Self> {
        let desk = Desk::start(Setup { desk_file: None, node_count: 1, ..Setup::example() }).await?;
        Ok(Self { trader: desk.trader(), desk })
    }

    fn file(&self) -> &NodeFile {
        &self.desk.nodes[0].file
    }

    /// Applies a desk with the symbols that the exchange publishes.
    async fn apply(&self, desk: &str) -> Result<()> {
        let symbols = self.trader.cli.run(&["desk", "symbols", "sim"]).await?.expect(0, "")?.stdout;
        let file = self.file().data.with_file_name("desk.toml");
        std::fs::write(&file, format!("{desk}{symbols}"))?;
        self.trader.run(&format!("desk apply {} --reason test", file.display())).await.map(drop)
    }

    /// Checks a changed copy of the node's file.
    async fn check_file(&self, change: impl FnOnce(&str) -> String) -> Result<CommandResult> {
        let copy = self.file().data.with_file_name("copy.toml");
        std::fs::write(&copy, change(&std::fs::read_to_string(self.file().path())?))?;
        self.trader.attempt(&format!("venue check --config {}", copy.display())).await
    }

    async fn ledger(&self) -> Result<Value> {
        self.trader.exchange.get("/ledger").await
    }
}

/// Fails unless the checks have these results and the exit code that follows, each fault has a remedy, and
/// the cause is named.
fn ensure_findings(checked: &CommandResult, expected: &str, cause: &str) -> Result<()> {
    let findings: Vec<Value> = serde_json::from_value(checked.json()?)?;
    let results: Vec<_> =
        findings.iter().map(|result| format!("{} {}", result["check"], result["status"])).collect();
    ensure!(results.join(", ").replace('"', "") == expected, "not {expected}: {checked:?}");
    ensure!(checked.code == i32::from(expected.contains("critical")), "{checked:?}");
    ensure!(
        findings.iter().all(|result| (result["status"] == "ok") == (result["next"] == "")),
        "{checked:?}"
    );
    ensure!(checked.stdout.contains(cause), "{cause} is not named: {checked:?}");
    Ok(())
}
