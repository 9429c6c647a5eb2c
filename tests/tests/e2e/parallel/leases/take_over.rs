//! A bot with the Rust client gives way to its standby, which finds its state.

use std::future::pending;
use std::time::Duration;

use anyhow::ensure;
use tenure_client::{Client, ConnectOptions, LeaseOptions};
use tests::cluster::Cluster;
use tests::{suite, wait};
use tokio::time::{sleep, timeout};

const LEASE: &str = "grid";
const WATCHDOG: Duration = Duration::from_secs(1);
const TURN: Duration = Duration::from_millis(20);

/// No lease expires within a test.
const TTL: Duration = Duration::from_secs(600);
const WITHIN: Duration = Duration::from_secs(60);

/// The first bot stops giving signs of life. Its watchdog must hand the lease to the second long before the
/// TTL, and the state of the lease must stay.
#[test]
fn hung_bot_gives_way() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let client = Client::new(cluster.endpoints(), ConnectOptions::default())?;

        let first = client.acquire(&LeaseOptions::new(LEASE, "first", TTL).with_watchdog(WATCHDOG)).await?;
        first.waiting(client.set_state(&first, "level", Some("3".into()))).await?;

        // A bot that waits is not hung, even beyond the time of the watchdog.
        let long_wait = timeout(3 * WATCHDOG, pending::<()>());
        ensure!(first.waiting(long_wait).await.is_err() && first.alive().is_ok());

        let second = timeout(WITHIN, client.acquire(&LeaseOptions::new(LEASE, "second", TTL))).await??;
        ensure!(first.alive().is_err_and(|loss| loss.to_string().contains("no sign of life")));

        let late = client.set_state(&first, "level", Some("4".into())).await;
        ensure!(late.is_err_and(|error| error.is_lease_lost()));
        ensure!(client.state(LEASE, "level").await? == Some("3".into()));

        client.set_state(&second, "level", None).await?;
        ensure!(client.state(LEASE, "level").await?.is_none());
        Ok(())
    });
}

/// `lease hand-over` is refused while no standby waits. With one, the holder ends and the standby gets the
/// lease.
#[test]
fn hand_over_needs_a_standby() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let client = Client::new(cluster.endpoints(), ConnectOptions::default())?;
        let (cli, hand_over) = (cluster.cli(), ["lease", "hand-over", LEASE, "--reason", "a test", "--yes"]);

        let first = client.acquire(&LeaseOptions::new(LEASE, "first", TTL).with_watchdog(TTL)).await?;
        wait::until(WITHIN, "the refusal", || async {
            Ok(cli.run(&hand_over).await?.stderr.contains("no fit standby").then_some(()))
        })
        .await?;

        let bot = async {
            while first.alive().is_ok() {
                sleep(TURN).await;
            }
            drop(first);
            Ok(())
        };
        let wanted = LeaseOptions::new(LEASE, "second", TTL);
        let standby = async { Ok(client.acquire(&wanted).await?) };
        let operator =
            wait::until(WITHIN, "the hand-over", || async { cli.json(&hand_over).await.map(Some) });

        let ((), second, shown) = tokio::try_join!(bot, standby, operator)?;
        ensure!(shown["token"] == second.token(), "{shown}");
        Ok(())
    });
}
