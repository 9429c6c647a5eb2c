//! The present build restores the backup of each release's trading desk, and finds the desk, its orders,
//! positions and journal whole.
//!
//! `cargo xtask fixture N` writes the backup to `tests/fixtures/desks/N`, beside the books that the running
//! cluster showed at that time (`long/fixture_backup.rs`).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tests::cli::Cli;
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::suite;

use super::formats::{self, EXPECTED, Printed};

/// Archive of the backup directory.
pub(crate) const ARCHIVE: &str = "backup.tar.zst";

/// A desk with its orders, positions and journal, as an operator's commands show them.
#[derive(PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Books {
    desk: Value,
    orders: Value,
    positions: Value,
    /// The rows of each account. Empty before the format that has a journal.
    journals: BTreeMap<String, Value>,
}

impl Books {
    pub(crate) async fn read(cli: &Cli, accounts: &[&str]) -> Result<Self> {
        let ask = async |line: &str| Printed::run(cli, line.split(' ').map(str::to_owned).collect()).await;
        let desk = ask("desk show").await?.json["configuration"].take();
        ensure!(desk.is_object(), "the cluster has no desk");

        let orders = ask("order list --limit 1000").await?.json;
        let positions = ask("position list").await?.without_use_of_limits().json;

        let mut journals = BTreeMap::new();
        for account in accounts {
            let export = cli.run(&["journal", "export", "--account", account, "--format", "jsonl"]).await?;
            let lines = export.expect(0, "")?.stdout;
            let rows = lines.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
            ensure!(!rows.is_empty(), "the account {account} has no journal");
            journals.insert((*account).to_owned(), rows.into());
        }
        Ok(Self { desk, orders, positions, journals })
    }

    /// Fails unless a cluster shows all of this.
    async fn check(&self, cli: &Cli) -> Result<()> {
        let accounts = Vec::from_iter(self.journals.keys().map(String::as_str));
        let found = Self::read(cli, &accounts).await?;

        match formats::first_missing(&serde_json::to_value(found)?, &serde_json::to_value(self)?) {
            Some(difference) => bail!("{difference}"),
            None => Ok(()),
        }
    }
}

#[test]
fn released_desks_are_restored_whole() {
    suite::parallel(async {
        let mut restored = 0;
        for fixture in fs::read_dir(directory())? {
            let fixture = fixture?.path();
            check_restore(&fixture).await.with_context(|| fixture.display().to_string())?;
            restored += 1;
        }
        ensure!(restored > 0, "no fixtures in {}", directory().display());
        Ok(())
    });
}

/// No digest guards the log between the last restore point and such a time.
#[test]
fn released_desks_are_restored_between_two_points() {
    suite::parallel(async {
        for fixture in fs::read_dir(directory())? {
            let fixture = fixture?.path();
            check_earlier_restore(&fixture).await.with_context(|| fixture.display().to_string())?;
        }
        Ok(())
    });
}

/// Returns the directory of all fixtures.
pub(crate) fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/desks")
}

/// Restores a fixture on an empty node, and checks its books at once and after a kill. The node has no
/// exchange, so all that it shows comes from the backup.
async fn check_restore(fixture: &Path) -> Result<()> {
    let mut expected: Books = serde_json::from_slice(&fs::read(fixture.join(EXPECTED))?)?;
    formats::forget_retired_keys(&mut expected.desk);

    let parent = tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?;
    let backup = unpack(fixture, parent.path())?;

    let ports = Ports::claim()?;
    let node = NodeFile::new(1, parent.path().join("node1"), ports.base + 101).start().await?;
    let cli = Cli::of_files([&node.file]);

    cli.json(&["backup", "verify", &backup]).await?;
    cli.json(&["backup", "restore", &backup, "--reason", "test", "--yes"]).await?;
    formats::active(&cli).await?;
    expected.check(&cli).await?;

    let node = node.kill().await?.start().await?;
    formats::active(&cli).await?;
    expected.check(&cli).await.context("after a restart")?;

    drop(node);
    suite::keep_on_failure(parent);
    Ok(())
}

/// Restores a fixture to a second before its last order or booking, which follows a pause. It must have
/// exactly the orders and the rows of that time.
async fn check_earlier_restore(fixture: &Path) -> Result<()> {
    let Books { orders, journals, .. } = serde_json::from_slice(&fs::read(fixture.join(EXPECTED))?)?;
    let rows_of = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let time_of = |row: &Value| {
        let time = row["booked_at"].as_str().or(row["submitted_at"].as_str())?;
        humantime::parse_rfc3339(time).ok()
    };
    let last = journals.values().chain([&orders]).flat_map(rows_of).filter_map(|row| time_of(&row)).max();
    let target = last.context("no row has a time")? - Duration::from_secs(1);

    let parent = tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?;
    let backup = unpack(fixture, parent.path())?;
    let ports = Ports::claim()?;
    let node = NodeFile::new(1, parent.path().join("node1"), ports.base + 101).start().await?;
    let cli = Cli::of_files([&node.file]);

    let time = humantime::format_rfc3339_millis(target).to_string();
    cli.json(&["backup", "restore", &backup, "--to-time", &time, "--reason", "test", "--yes"]).await?;
    formats::active(&cli).await?;

    let found = Books::read(&cli, &Vec::from_iter(journals.keys().map(String::as_str))).await?;
    let ids = |orders: Vec<Value>| Vec::from_iter(orders.iter().map(|order| order["order_id"].clone()));
    let mut earlier = rows_of(&orders);
    earlier.retain(|order| time_of(order) <= Some(target));
    let (found_ids, earlier_ids) = (ids(rows_of(&found.orders)), ids(earlier));
    ensure!(found_ids == earlier_ids, "the orders are {found_ids:?}, not {earlier_ids:?}");

    for (account, journal) in &journals {
        let mut expected = rows_of(journal);
        expected.retain(|row| time_of(row) <= Some(target));
        let rows = rows_of(&found.journals[account]);

        ensure!(rows.len() == expected.len(), "{account} has {} rows, not {}", rows.len(), expected.len());
        if let Some(difference) = formats::first_missing(&rows.into(), &expected.into()) {
            bail!("{account}: {difference}");
        }
    }

    drop(node);
    suite::keep_on_failure(parent);
    Ok(())
}

/// Unpacks the backup of a fixture below `parent`, and returns its directory.
fn unpack(fixture: &Path, parent: &Path) -> Result<String> {
    let backup = parent.join("backup");
    tar::Archive::new(zstd::Decoder::new(File::open(fixture.join(ARCHIVE))?)?).unpack(&backup)?;
    Ok(backup.to_string_lossy().into_owned())
}
