//! `tenure stop` and `tenure resume`, as an operator uses them.

use anyhow::ensure;
use serde_json::json;
use tests::desk::{Desk, Setup};
use tests::suite;

const BUY: &str = "--symbol BTCUSDT --side buy --type market --quantity 0.01";
const BID: &str = "--symbol BTCUSDT --side buy --type limit --quantity 0.001 --price 56000 --tif gtc";
const OFFER: &str = "--symbol BTCUSDT --side sell --type limit --quantity 0.004 --price 64000 --tif gtc";
const STOP: &str = "--symbol BTCUSDT --side sell --type stop_loss --quantity 0.005 --stop-price 55000";

#[test]
fn each_severity_leaves_less() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        trader.place(BUY, "FILLED").await?;
        let (bid, stop) = (trader.place(BID, "OPEN").await?, trader.place(STOP, "OPEN").await?);

        // The entry is closed when the command ends, and exits still pass.
        let stopped = trader.run("stop --yes").await?;
        ensure!(stopped["entries"] == json!({"open": 0, "not_canceled": 0}), "{stopped}");
        ensure!(trader.get(bid).await?["status"] == "CANCELED");
        trader.submit(BID).await?.expect(8, "MODE")?;
        let offer = trader.place(OFFER, "OPEN").await?;
        ensure!(trader.run("stop --yes").await?["changed"] == false);
        ensure!(trader.get(offer).await?["status"] == "OPEN");

        let frozen = trader.run("stop --freeze --yes").await?;
        ensure!(frozen["canceled"] == 1 && frozen["stops_kept"] == 1, "{frozen}");
        ensure!(trader.get(stop).await?["status"] == "OPEN");

        // `run` fails unless the exit code is 0, although a fee has left dust.
        trader.run("resume --reason test").await?;
        trader.place(&BUY.replace("0.01", "0.00123"), "FILLED").await?;
        let flat = trader.run("stop --flatten --yes").await?;
        ensure!(flat["flatten"]["rests"][0]["cause_code"] == "dust", "{flat}");

        // A control of another operator stays, and is listed with its command.
        trader.run("mode set cancel-only --scope account:main --yes").await?;
        let left = &trader.run("resume --reason test").await?["left"];
        ensure!(left.as_array().is_some_and(|left| left.len() == 1), "{left}");
        ensure!(left[0]["next"] == "tenure mode set normal --scope account:main --reason WHY", "{left}");

        trader.run("mode set normal --scope account:main --reason test").await?;
        trader.place(BID, "OPEN").await.map(drop)
    });
}
