//! Causes the entries of the risk controls. Each case ends alike whichever build leads. The caller then
//! compares the digests.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::trader::RESTING;

use super::changes::Round;

impl Round<'_> {
    pub(super) async fn controls(&self) -> Result<()> {
        self.report_on_gateway_account().await.context("a bot's report on a gateway account")?;
        self.exit_beyond_limit().await.context("an exit beyond a limit")?;
        self.untrusted_report().await.context("a report that is not trusted")?;
        self.moved_day().await.context("another start of the day")?;
        self.mass_cancel().await.context("a mass cancel")
    }

    async fn report_on_gateway_account(&self) -> Result<()> {
        let trader = &self.accounts.trader;
        let order = trader.place(RESTING, "OPEN").await?;
        let reported = trader.attempt(&format!("order report {order} --acknowledged")).await?;
        ensure!(reported.stderr.contains("ACCOUNT_MODE"), "{reported:?}");

        trader.cancel(order).await?;
        trader.wait_status(order, "CANCELED").await.map(drop)
    }

    /// The limit is lowered below the position, and a part of the position is sold. The fee is in a third
    /// asset.
    async fn exit_beyond_limit(&self) -> Result<()> {
        let account = self.add_account("limited", true).await?;
        let entry = self.accounts.authorize(&account, &format!("{account}-entry")).await?;
        self.report_filled(entry, "100").await?;
        let limits = json!({"position_max": "1", "daily_loss_max": "1"});
        self.accounts.change(|desk| desk["accounts"][&account]["limits"] = limits).await?;

        let exit = format!(
            "order authorize --account {account} --strategy grid --trader ann --symbol BTCUSDT --side sell --type limit \
             --quantity 2 --price 100 --lease desk --token {} --key {account}-exit",
            self.accounts.token
        );
        let exit = self.accounts.trader.run(&exit).await?;
        self.accounts.trader.run(&format!("order report {} --not-sent", exit["order_id"])).await?;

        // A limit that stays exceeded could be a problem in the last status.
        self.accounts.change(|desk| desk["accounts"][&account]["limits"] = json!({})).await
    }

    async fn untrusted_report(&self) -> Result<()> {
        let account = self.add_account("untrusted", false).await?;
        let order = self.accounts.authorize(&account, &format!("{account}-entry")).await?;
        self.report_filled(order, "101").await
    }

    async fn moved_day(&self) -> Result<()> {
        for minutes in [1, 0] {
            self.accounts.change(|desk| desk["day_offset_minutes"] = minutes.into()).await?;
        }
        Ok(())
    }

    async fn mass_cancel(&self) -> Result<()> {
        let trader = &self.accounts.trader;
        let order = trader.place(RESTING, "OPEN").await?;
        let scope = format!("--scope account:{}", trader.account);
        trader.run(&format!("kill-switch engage {scope} --cancel --reason test --yes")).await?;
        trader.wait_status(order, "CANCELED").await?;
        trader.run(&format!("kill-switch release {scope} --reason test")).await.map(drop)
    }

    /// Adds a direct account for this round, and returns its name.
    async fn add_account(&self, name: &str, trusts_bots: bool) -> Result<String> {
        let account = format!("{name}-{}", self.number);
        let add = |desk: &mut Value| {
            desk["accounts"][&account] =
                json!({"venue": "sim", "mode": "direct", "trust_bot_reports": trusts_bots});
            desk["strategies"]["grid"]["accounts"].as_array_mut().expect("it is a list").push(json!(account));
        };
        self.accounts.change(add).await?;
        Ok(account)
    }

    async fn report_filled(&self, order: u64, price: &str) -> Result<()> {
        let fill = format!("--fill t{order},10,{price},0.01,BNB");
        let report =
            format!("order report {order} --ended filled --venue-order-id v{order} --filled 10 {fill}");
        self.accounts.trader.run(&report).await.map(drop)
    }
}
