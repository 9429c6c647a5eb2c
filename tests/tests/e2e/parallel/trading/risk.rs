//! The risk rules as an operator meets them: warnings, refusals, problems, and the commands that end them.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::cli::CommandResult;
use tests::desk::{Desk, Setup};
use tests::suite;
use tests::trader::Trader;

const STOP: &str = "--symbol BTCUSDT --side sell --type stop_loss_limit --quantity 0.01 --stop-price 50000 --price 49900 --tif gtc";
const BID: &str = "--symbol BTCUSDT --side buy --type limit --quantity 0.001 --price 56000 --tif gtc";

/// Returns a desk whose strategy `manual` is long 0.01 BTC.
async fn open() -> Result<(Desk, Trader)> {
    let desk = Desk::start(Setup::example()).await?;
    let trader = desk.trader();
    trader.run("position adjust --account main --strategy manual --symbol BTCUSDT --by 0.01 --reason stock --yes").await?;
    Ok((desk, trader))
}

/// Applies the present desk file with a change.
async fn change_desk(trader: &Trader, change: impl FnOnce(&mut toml::Table)) -> Result<CommandResult> {
    let mut desk: toml::Table = trader.cli.run(&["desk", "show"]).await?.stdout.parse()?;
    change(&mut desk);

    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, desk.to_string())?;
    trader.attempt(&format!("desk apply {} --reason test --yes", file.path().display())).await?.expect(0, "")
}

async fn limit_strategy(trader: &Trader, limits: toml::Table) -> Result<CommandResult> {
    change_desk(trader, |desk| set_for_strategy(desk, "limits", limits.into())).await
}

fn set_for_strategy(desk: &mut toml::Table, key: &str, value: toml::Value) {
    desk["strategies"]["manual"].as_table_mut().expect("a strategy is a table").insert(key.into(), value);
}

/// Returns the problem with this code in a status.
fn problem<'a>(status: &'a Value, code: &str) -> Option<&'a Value> {
    status["problems"].as_array()?.iter().find(|problem| problem["code"] == code)
}

/// A limit refuses the stop of a position. The refusal and the problem must lead to `limit_exits`, without
/// which it passes.
#[test]
fn refused_exit_names_its_way_out() {
    suite::parallel(async {
        let (_desk, trader) = open().await?;
        limit_strategy(&trader, toml::toml! { notional_max = "100" limit_exits = true }).await?;

        let refused = trader.submit(STOP).await?.expect(8, "LIMIT")?;
        ensure!(refused.stderr.contains("without limit_exits = true"), "{refused:?}");
        trader.wait_for("status", |status| problem(status, "exit_refused").is_some()).await?;

        limit_strategy(&trader, toml::toml! { notional_max = "100" }).await?;
        trader.wait_for("status", |status| problem(status, "exit_refused").is_none()).await?;
        trader.place(STOP, "OPEN").await.map(drop)
    });
}

#[test]
fn kill_switch_counts_and_keeps_stops() {
    suite::parallel(async {
        let (_desk, trader) = open().await?;
        let (stop, bid) = (trader.place(STOP, "OPEN").await?, trader.place(BID, "OPEN").await?);
        let asked = trader.attempt("kill-switch engage --cancel --all-stops").await?.expect(2, "USAGE")?;
        ensure!(asked.stderr.contains("cancels 1 protective stops"), "{asked:?}");

        let kept = trader.run("kill-switch engage --cancel --yes").await?;
        ensure!(kept["stops_kept"] == 1 && kept["canceled"] == 1, "{kept}");
        ensure!(
            trader.get(stop).await?["status"] == "OPEN" && trader.get(bid).await?["status"] == "CANCELED"
        );

        let canceled = trader.run("kill-switch engage --cancel --all-stops --yes").await?;
        ensure!(canceled["stops_canceled"] == 1 && canceled["stops_kept"] == 0, "{canceled}");
        trader.wait_status(stop, "CANCELED").await.map(drop)
    });
}

#[test]
fn cancel_all_keeps_the_stop() {
    suite::parallel(async {
        let (_desk, trader) = open().await?;
        let (bid, stop) = (trader.place(BID, "OPEN").await?, trader.place(STOP, "OPEN").await?);

        trader.attempt(&format!("order cancel --all --strategy manual {}", trader.lease())).await?;
        trader.wait_status(bid, "CANCELED").await?;
        let kept = trader.get(stop).await?;
        ensure!(kept["status"] == "OPEN", "{kept}");

        trader
            .attempt(&format!("order cancel --all --all-stops --strategy manual {}", trader.lease()))
            .await?;
        trader.wait_status(stop, "CANCELED").await.map(drop)
    });
}

/// A kill switch would keep the bot from placing a new stop, so the cancel of the old one is refused.
/// `--force` cancels it, and leaves a problem until an operator acknowledges that.
#[test]
fn only_force_cancels_a_needed_stop() {
    suite::parallel(async {
        let (_desk, trader) = open().await?;
        let (bid, stop) = (trader.place(BID, "OPEN").await?, trader.place(STOP, "OPEN").await?);
        trader.run("kill-switch engage --yes").await?;

        // The stop is the newer order, so its refusal comes first.
        let cancel_all = format!("order cancel --all --all-stops --strategy manual {}", trader.lease());
        let refused = trader.attempt(&cancel_all).await?;
        ensure!(refused.stderr.contains(&format!("order cancel {stop} --force")), "{refused:?}");
        trader.wait_status(bid, "CANCELED").await?;

        let positions = trader.run("position list --strategy manual").await?;
        ensure!(
            positions[0]["covered_quantity"] == "0.01" && positions[0]["stop_price"] == "50000",
            "{positions}"
        );

        trader.attempt(&format!("order cancel {stop} --force")).await?.expect(2, "USAGE")?;
        trader.run(&format!("order cancel {stop} --force --reason test")).await?;
        trader.wait_status(stop, "CANCELED").await?;
        trader.wait_for("status", |status| problem(status, "stop_lost").is_some()).await?;

        let acknowledge =
            "position acknowledge --account main --strategy manual --symbol BTCUSDT --reason test";
        trader.run(acknowledge).await?;
        trader.wait_for("status", |status| problem(status, "stop_lost").is_none()).await?;
        trader.attempt(acknowledge).await?.expect(3, "NOT_FOUND").map(drop)
    });
}

/// A strategy with a position and an open order is removed from the desk. The commands that the problem
/// suggests must end it.
#[test]
fn stranded_position_ends_by_named_commands() {
    suite::parallel(async {
        let (_desk, trader) = open().await?;
        let bid = trader.place(BID, "OPEN").await?;
        let applied = change_desk(&trader, |desk| {
            let strategies = desk["strategies"].as_table_mut().expect("a table");
            let strategy = strategies.remove("manual").expect("the desk has it");
            strategies.insert("renamed".into(), strategy);
        })
        .await?;
        ensure!(applied.stderr.contains("a position of 0.01 and 1 open orders"), "{applied:?}");

        for step in ["kill-switch engage", "position adjust"] {
            let names_step = |status: &Value| {
                problem(status, "position_stranded")
                    .is_some_and(|problem| problem["next"].to_string().contains(step))
            };
            let status = trader.wait_for("status", names_step).await?;
            let next = problem(&status, "position_stranded")
                .and_then(|problem| problem["next"].as_str())
                .context("a next step")?;
            trader.run(&format!("{} --yes", next.trim_start_matches("tenure "))).await?;
        }

        trader.wait_status(bid, "CANCELED").await?;
        trader.wait_for("status", |status| problem(status, "position_stranded").is_none()).await.map(drop)
    });
}

#[test]
fn crashes_under_exec_lose_the_orders() {
    suite::parallel(async {
        let (_desk, trader) = open().await?;
        let cancel_after = |desk: &mut _| set_for_strategy(desk, "cancel_after_lease_loss_ms", 5_000.into());
        change_desk(&trader, cancel_after).await?;

        let (bid, stop) = (trader.place(BID, "OPEN").await?, trader.place(STOP, "OPEN").await?);
        let token = trader.run("lease get manual").await?["token"].clone();
        trader.run(&format!("lease release manual --holder manual --token {token}")).await?;

        // The lease is never free for as long as the delay, so only the mark of a failure can end the order.
        tests::wait::until(std::time::Duration::from_secs(60), "the cancel of the bid", || async {
            trader.cli.run(&["lease", "exec", "manual", "--", "false"]).await?;
            Ok((trader.get(bid).await?["status"] == "CANCELED").then_some(()))
        })
        .await?;

        let stop = trader.get(stop).await?;
        ensure!(stop["status"] == "OPEN", "{stop}");
        Ok(())
    });
}

#[test]
fn set_day_cannot_reset_a_right_day() {
    suite::parallel(async {
        let (_desk, trader) = open().await?;
        let set = trader.run("desk set-day --reason test").await?;
        ensure!(
            set["changed"] == false && set["day"].as_str().is_some_and(|day| day.starts_with("20")),
            "{set}"
        );
        Ok(())
    });
}
