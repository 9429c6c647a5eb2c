//! `tenure run`: its choices for Freqtrade and for an unknown program, and its refusal of a bot that has not
//! moved in. A shell script stands for Freqtrade.

use std::os::unix::fs::PermissionsExt;

use anyhow::ensure;
use tests::desk::{Desk, Setup};
use tests::suite;
use tokio::process::Command;

const EXECUTE_SQL: &str = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])";
const OPEN_TRADE: &str = "create table orders (ft_trade_id, ft_is_open, ft_order_side, ft_amount);
    create table trades (id, pair, amount, is_short, is_open, open_rate, stop_loss, liquidation_price);
    insert into trades values (1, 'BTC/USDT', 0.5, 0, 1, 60000, 54000, null)";

#[test]
#[ignore = "needs Python clients"]
fn freqtrade_starts_after_moving_in() {
    let Some(python) = suite::tool("TENURE_PYTHON") else { return };
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        trader.run(&format!("lease release manual --holder manual --token {}", desk.token)).await?;

        let directory = tempfile::tempdir()?;
        let [program, file, database] = ["freqtrade", "config.json", "live.sqlite"]
            .map(|name| directory.path().join(name).display().to_string());

        std::fs::write(&program, "#!/bin/sh\necho \"$TENURE_LEASE $FREQTRADE__INTERNALS__SD_NOTIFY\"\n")?;
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755))?;
        std::fs::write(&file, format!(r#"{{"db_url": "sqlite:///{database}", /* live */ }}"#))?;
        ensure!(
            Command::new(&python).args(["-c", EXECUTE_SQL, &database, OPEN_TRADE]).status().await?.success()
        );

        let run = ["run", "manual", "--", &program, "trade", "-c", &file];
        let refused = trader.cli.run(&run).await?;
        ensure!(refused.code == 6, "{refused:?}");
        for expected in [
            &format!("'--watchdog=2m 5s' --state-file={database} --"),
            r#""initial_state": "running""#,
            "position adjust --account main --strategy manual --symbol BTCUSDT --by 0.5 --price 60000",
        ] {
            ensure!(
                refused.stderr.contains(expected) && refused.stdout.is_empty(),
                "{expected}: {refused:?}"
            );
        }

        let adjust = "position adjust --account main --strategy manual --symbol BTCUSDT --reason test --yes";
        trader.run(&format!("{adjust} --by 0.5")).await?;
        ensure!(trader.cli.run(&run).await?.expect(0, "")?.stdout == "manual true\n");

        // The bot has run under the lease, and must run to learn that its position is gone.
        trader.run(&format!("{adjust} --by=-0.5")).await?;
        trader.cli.run(&run).await?.expect(0, "")?;

        let wrapped = trader.cli.run(&["run", "manual", "--", "nice", &program, "trade"]).await?;
        ensure!(wrapped.code == 2 && wrapped.stderr.contains("--preset freqtrade"), "{wrapped:?}");

        let unknown = trader.run("run manual --dry-run -- /bin/true").await?;
        let arguments = unknown["arguments"].to_string();
        ensure!(!arguments.contains("--watchdog") && !arguments.contains("--state-file"), "{unknown}");
        Ok(())
    });
}
