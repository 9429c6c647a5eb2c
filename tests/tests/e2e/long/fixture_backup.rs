//! Writes the backup of a trading desk with a journal, which later builds must restore:
//! `cargo xtask fixture N`.

use std::fs::{self, File};

use anyhow::{Result, ensure};
use serde_json::json;
use tests::desk::{Desk, Setup, TIMEOUT};
use tests::gateway::ACCOUNT;
use tests::trader::{RESTING, Trader};
use tests::{suite, wait};

use super::fixture::COMPRESSION;
use super::{fixture_desk, fixture_futures, fixture_gateway};
use crate::parallel::interfaces::formats::EXPECTED;
use crate::parallel::interfaces::released_backup::{ARCHIVE, Books, directory};

#[test]
#[ignore = "heavy; see `cargo xtask --help`"]
fn backup_of_trading_desk_is_written() {
    suite::long("TENURE_FIXTURE", |number| async move {
        let place = directory().join(number);
        ensure!(!place.exists(), "{} exists: the backup of a release must not change", place.display());

        let exchange_flags = fixture_futures::exchange_flags();
        let setup = Setup { desk_file: None, exchange_flags, node_count: 1, ..Setup::example() };
        let mut desk = Desk::start(setup).await?;
        let desk_file = fixture_desk::desk_file().await?;
        let [hedge, one_way, _] = fixture_futures::open(&mut desk, &desk_file).await?;
        let trader = desk.trader();
        let backup = desk.directory.join("backup");
        let back_up = format!("backup run {}", backup.display());

        // The first run copies a snapshot, and the last one the log since then. Each has a part of the books.
        fixture_gateway::trade_lists(&trader).await?;
        fixture_futures::trade(&hedge, &one_way).await?;
        trader.run(&back_up).await?;
        keep_books(&trader).await?;

        // The leader goes on verifying the journal, so the books must be the same before and after the run.
        let accounts = [ACCOUNT, hedge.account, one_way.account];
        let books = wait::until(TIMEOUT, "books that stand still", || async {
            let before = Books::read(&trader.cli, &accounts).await?;
            trader.run(&back_up).await?;
            Ok((before == Books::read(&trader.cli, &accounts).await?).then_some(before))
        })
        .await?;

        fs::create_dir_all(&place)?;
        let mut archive =
            tar::Builder::new(zstd::Encoder::new(File::create(place.join(ARCHIVE))?, COMPRESSION)?);
        archive.mode(tar::HeaderMode::Deterministic);
        archive.append_dir_all(".", backup)?;
        archive.into_inner()?.finish()?;

        fs::write(place.join(EXPECTED), serde_json::to_string_pretty(&books)? + "\n")?;
        desk.discard().await
    });
}

/// Adds a partly filled order, a deposit, an adjustment, an assigned and an unassigned trade by hand to the
/// Spot account, and has its journal verified.
async fn keep_books(trader: &Trader) -> Result<()> {
    let resting = trader.place(RESTING, "OPEN").await?;
    trader.fill(resting, 2, "0.0002").await?;
    trader.wait_status(resting, "PARTIALLY_FILLED").await?;

    trader.control("/deposit", &json!({"account": ACCOUNT, "asset": "USDT", "amount": "7"})).await?;
    let names = format!("--account {ACCOUNT} --strategy manual");
    trader
        .run(&format!("position adjust {names} --symbol BTCUSDT --by 0.5 --key stock --reason stock --yes"))
        .await?;

    for (symbol, side, quantity) in [("ETHUSDT", "BUY", "0.1"), ("BTCUSDT", "SELL", "0.002")] {
        let order = json!({"account": ACCOUNT, "symbol": symbol, "side": side, "type": "MARKET", "quantity": quantity});
        trader.control("/orders", &order).await?;
    }

    // The verification books both trades. It fails, because they keep the account from agreeing.
    trader.attempt(&format!("reconcile run --account {ACCOUNT}")).await?;
    trader
        .run(&format!("journal assign {names} --symbol ETHUSDT --from by-hand --reason mine --yes"))
        .await
        .map(drop)
}
