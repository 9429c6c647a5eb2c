//! Causes many kinds of entries, so that both builds must apply them alike. The caller then compares the
//! digests.
//!
//! The cases of this file end alike at both levels, whichever build leads. `protection.rs` has those that the
//! newest level changes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::gateway::ACCOUNT;
use tests::trader::MARKET;
use tests::wait;

use super::accounts::{GatewayAccounts, STUCK, VENUE, WINDOW_MS, symbol};

/// Number of fills that an order has before the first round adds some.
const FILLS_BEFORE: usize = 1_024;

/// Number of fills in one report.
const FILLS_AT_ONCE: usize = 8;

/// Time from the end of a fault to the next filled order.
const RESUMED_WITHIN: Duration = Duration::from_secs(90);

/// One pass through all cases.
pub(super) struct Round<'a> {
    pub(super) accounts: &'a GatewayAccounts,
    /// Counts from 1.
    pub(super) number: usize,
}

impl Round<'_> {
    pub(super) async fn run(&self) -> Result<()> {
        self.resume().await?;
        if self.number == 1 {
            self.forgotten_order().await.context("a forgotten order")?;
        }
        self.resolutions().await.context("resolutions")?;
        self.cancel_beyond_rate().await.context("a cancel at a used-up message rate")?;
        self.unicode_symbol().await.context("a symbol beyond ASCII")?;
        self.order_not_sent().await.context("an order that is not sent")?;
        self.halted_symbol().await.context("a halted symbol")?;
        self.account_faults().await.context("faults of an account")?;
        self.futures_kind().await.context("a venue whose kind names futures")?;
        self.exchange_faults().await.context("faults of the exchange")?;
        self.positions().await.context("positions")?;
        self.many_fills().await.context("many fills")?;
        self.controls().await.context("risk controls")
    }

    /// The order closes its symbol until an operator resolves it.
    async fn forgotten_order(&self) -> Result<()> {
        let GatewayAccounts { trader, forgotten, .. } = self.accounts;
        trader.wait_for(&format!("order get {forgotten}"), |order| has_flag(order, "forgotten")).await?;
        self.wait_account(STUCK, |account| {
            account["reconciled"] == true && account["closed_symbols"][0]["symbol"] == "ETHUSDT"
        })
        .await?;
        trader.run(&resolve(*forgotten)).await?;
        self.wait_account(STUCK, |account| account["closed_symbols"] == json!([])).await
    }

    /// An operator resolves an order with an unknown outcome, and one whose reports contradict each other.
    async fn resolutions(&self) -> Result<()> {
        let trader = &self.accounts.trader;
        let unknown = self.accounts.authorize("east", &format!("unknown-{}", self.number)).await?;
        trader.run(&format!("order report {unknown} --unknown timeout")).await?;
        trader.wait_for(&resolve(unknown), |order| order["status"] == "NEVER_PLACED").await?;

        let quarantined = self.accounts.authorize("east", &format!("quarantined-{}", self.number)).await?;
        for report in ["--ended canceled --filled 0", "--ended rejected --code -1"] {
            trader.run(&format!("order report {quarantined} {report}")).await?;
        }
        let resolved = trader.attempt(&resolve(quarantined)).await?;
        let order = trader.get(quarantined).await?;
        ensure!(!has_flag(&order, "quarantined"), "{order} after {resolved:?}");
        Ok(())
    }

    /// Two orders use up the message rate of an account. A cancel must still pass.
    async fn cancel_beyond_rate(&self) -> Result<()> {
        let account = format!("rated-{}", self.number);
        let add_account = |desk: &mut Value| {
            let limits = json!({"message_rate": {"count": 2, "per_ms": 3_600_000}});
            desk["accounts"][&account] = json!({"venue": "sim", "mode": "direct", "limits": limits});
            desk["strategies"]["grid"]["accounts"].as_array_mut().expect("it is a list").push(json!(account));
        };
        self.accounts.change(add_account).await?;
        self.accounts.authorize(&account, &format!("{account}-first")).await?;
        let order = self.accounts.authorize(&account, &format!("{account}-second")).await?;
        let cancel = format!("order cancel {order} --lease desk --token {}", self.accounts.token);
        self.accounts.trader.run(&cancel).await.map(drop)
    }

    async fn unicode_symbol(&self) -> Result<()> {
        self.accounts.change(|desk| desk["venues"]["sim"]["symbols"]["币USDT"] = symbol("币")).await
    }

    /// The window of the order passes while it is committed.
    async fn order_not_sent(&self) -> Result<()> {
        let set_window =
            |ms: u64| self.accounts.change(move |desk| desk["accounts"][ACCOUNT]["window_ms"] = ms.into());
        set_window(1).await?;
        let order =
            wait::until(RESUMED_WITHIN, "an order that is too late", || self.order_with("DENIED")).await?;
        ensure!(order["reason"].to_string().contains("window"), "{order}");
        set_window(WINDOW_MS).await?;
        self.resume().await
    }

    /// The symbol is also added and removed, which concerns its cursor of trades.
    async fn halted_symbol(&self) -> Result<()> {
        let (trader, name) = (&self.accounts.trader, format!("A{:04}USDT", 2 + self.number));
        let terms = format!("--symbol {name} --side buy --type market --quantity 0.1");
        let rules = symbol(name.trim_end_matches("USDT"));
        self.accounts.change(|desk| desk["venues"][VENUE]["symbols"][&name] = rules).await?;
        trader.place(&terms, "FILLED").await?;
        trader.control("/halt", &json!({ "symbol": name })).await?;
        trader.submit(&format!("{terms} --wait acknowledged")).await?;
        self.wait_account(ACCOUNT, |account| account["closed_symbols"][0]["symbol"] == name).await?;
        self.resume().await?;
        let remove = |desk: &mut Value| {
            desk["venues"][VENUE]["symbols"].as_object_mut().expect("it is a table").remove(&name);
        };
        self.accounts.change(remove).await
    }

    /// The exchange's limit of orders, and then a key that may not trade, each close the account.
    async fn account_faults(&self) -> Result<()> {
        let trader = &self.accounts.trader;
        let closes_account = async || {
            trader.place(MARKET, "REJECTED").await?;
            self.wait_account(ACCOUNT, |account| account["reconciled"] == false).await
        };
        trader.fail_next_order(refusal("too_many_orders")).await?;
        closes_account().await?;
        self.resume().await?;

        let permit =
            async |what| trader.control("/keys", &json!({"account": ACCOUNT, "permission": what})).await;
        permit("read_only").await?;
        closes_account().await?;
        permit("trade").await?;
        self.resume().await
    }

    /// The venue is renamed to a kind of futures. The present build refuses that. After the release has
    /// stored it, the Spot account must take no orders.
    async fn futures_kind(&self) -> Result<()> {
        let set_kind = |kind: &'static str| {
            self.accounts.change(move |desk| desk["venues"][VENUE]["kind"] = kind.into())
        };
        if let Err(error) = set_kind("binance-futures").await {
            ensure!(error.to_string().contains("binance-futures is unknown"), error);
            return Ok(());
        }

        let submitted = self.accounts.trader.submit(MARKET).await?;
        let is_refused = submitted.stderr.contains("UNRECONCILED") && submitted.stderr.contains("futures");
        ensure!(is_refused, "{submitted:?}");
        set_kind("binance-spot").await?;
        self.resume().await
    }

    /// The exchange throttles, bans, and then refuses connections. Each changes the state of the breaker.
    async fn exchange_faults(&self) -> Result<()> {
        let trader = &self.accounts.trader;
        let wait_turn = async |phase: &str| {
            let is_latest = |turns: &Value| turns[0]["action"] == format!("breaker {phase}");
            trader.wait_for(&format!("breaker history {VENUE}"), is_latest).await
        };
        for (signal, phase) in [("too_many_requests", "throttled"), ("banned", "half_open")] {
            trader.fail_next_order(refusal(signal)).await?;
            trader.submit(MARKET).await?;
            wait_turn(phase).await?;
            self.resume().await?;
        }
        trader.control("/firewall", &json!({"block": "connections"})).await?;
        wait_turn("open").await?;
        trader.submit(&format!("{MARKET} --wait acknowledged")).await?;
        trader.control("/firewall", &json!({"block": "nothing"})).await?;
        self.resume().await
    }

    /// Every round has paid fees. A sale by hand, a transfer and a fill without a time follow.
    async fn positions(&self) -> Result<()> {
        let trader = &self.accounts.trader;
        let by_hand = json!({"account": STUCK, "symbol": "BTCUSDT", "side": "SELL", "type": "MARKET", "quantity": "0.001"});
        trader.control("/orders", &by_hand).await?;
        trader.control("/deposit", &json!({"account": ACCOUNT, "asset": "USDT", "amount": "1"})).await?;
        let order = self.accounts.authorize("east", &format!("undated-{}", self.number)).await?;
        let fills = json!([{"trade_id": format!("u{}", self.number), "quantity": "10", "price": "100"}]);
        let report =
            json!({"order_id": order, "venue_order_id": format!("u{}", self.number), "fills": fills});
        self.accounts.post("orders/report", &json!({ "reports": [report] })).await?;
        let has_fees =
            |positions: &Value| positions[0]["fees"]["BTC"].is_string() && positions[0]["profit"].is_string();
        trader.wait_for(&format!("position list --account {ACCOUNT} --symbol BTCUSDT"), has_fees).await?;
        trader
            .wait_for(&format!("balance list --account {ACCOUNT}"), |balances| balances[0].is_object())
            .await?;
        Ok(())
    }

    /// All rounds add to one order, so each build meets fills that the other has kept.
    async fn many_fills(&self) -> Result<()> {
        let order = self.accounts.authorize("east", "many-fills").await?;
        let kept = async || {
            anyhow::Ok(self.accounts.trader.get(order).await?["fills"].as_array().map_or(0, Vec::len))
        };
        let reported = FILLS_BEFORE + self.number * FILLS_AT_ONCE;
        let fill = |trade| json!({"trade_id": format!("{trade:05}"), "quantity": "0.001", "price": "100"});
        let fills: Vec<Value> = (kept().await?..reported).map(fill).collect();
        for fills in fills.chunks(FILLS_AT_ONCE) {
            let report = json!({"order_id": order, "venue_order_id": "many", "fills": fills});
            self.accounts.post("orders/report", &json!({ "reports": [report] })).await?;
        }
        let kept = kept().await?;
        ensure!(kept == reported, "{kept} fills instead of {reported}");
        Ok(())
    }

    /// Resets the breaker until an order is filled.
    async fn resume(&self) -> Result<()> {
        let filled = wait::until(RESUMED_WITHIN, "a filled order", || async {
            self.accounts.trader.run(&format!("breaker reset {VENUE} --reason test")).await?;
            self.order_with("FILLED").await
        });
        filled.await.map(drop)
    }

    /// Submits an order, and fails unless it gets this status.
    async fn order_with(&self, status: &str) -> Result<Option<Value>> {
        let order = self.accounts.trader.submit(&format!("{MARKET} --wait acknowledged")).await?.json()?;
        ensure!(order["status"] == status, "{order}");
        Ok(Some(order))
    }

    /// Waits until the row of this account in `reconcile status` meets the condition.
    async fn wait_account(&self, name: &str, condition: impl Fn(&Value) -> bool) -> Result<()> {
        let is_met = |accounts: &Value| {
            accounts
                .as_array()
                .into_iter()
                .flatten()
                .any(|account| account["account"] == name && condition(account))
        };
        self.accounts.trader.wait_for("reconcile status", is_met).await.map(drop)
    }
}

/// Returns the fault by which the exchange refuses a request and demands a pause.
fn refusal(signal: &str) -> Value {
    json!({"answer": {"signal": signal, "retry_after_s": 5, "executed": false}})
}

fn resolve(order: u64) -> String {
    format!("reconcile resolve {order} --reason checked --yes")
}

fn has_flag(order: &Value, flag: &str) -> bool {
    order["flags"].as_array().is_some_and(|flags| flags.contains(&flag.into()))
}
