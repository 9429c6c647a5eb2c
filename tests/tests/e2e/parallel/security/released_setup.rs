//! The present build works with the set-up folder of each release, and restores the backup of its cluster.
//!
//! `cargo xtask fixture N` writes both to `tests/fixtures/setups/N`. Their keys and tokens are valid nowhere
//! else. Every process runs with the wall clock set back to that day, so the certificates never expire.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use tests::setup_folder::{EXCHANGE, LISTENERS, SetupFolder};
use tests::trader::MARKET;
use tests::{suite, wait};

use super::setup::WITHIN;

/// Archive with the directories `desk` and `backups`.
pub(crate) const ARCHIVE: &str = "folder.tar.zst";

pub(crate) const ORIGIN: &str = "origin.json";

/// The time and the ports with which a folder was written.
#[derive(Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) wall_s: u64,
    pub(crate) base_port: u16,
}

#[test]
#[ignore = "needs faketime"]
fn folders_of_releases_still_work() {
    let Some(faketime) = suite::tool("TENURE_FAKETIME") else { return };
    suite::parallel(async move {
        for fixture in fs::read_dir(directory())? {
            let fixture = fixture?.path();
            check_folder(unpack(&fixture, &faketime)?)
                .await
                .with_context(|| fixture.display().to_string())?;
        }
        Ok(())
    });
}

/// Returns the directory of all fixtures.
pub(crate) fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/setups")
}

/// Uses a released folder as an operator would: installs it, restores its backup, trades, adds a bot and a
/// symbol, renews the certificates, and rotates the tokens.
async fn check_folder(mut folder: SetupFolder) -> Result<()> {
    install(&folder).await?;

    folder.start_exchange()?;
    folder.start_nodes()?;
    folder.as_admin("backup restore HOME/backups --reason test --yes").await?;
    folder.as_admin("kill-switch release --reason test").await?;
    folder.run(&folder.login("backup/backup.token")?, "backup run HOME/backups").await?;

    // The file still tracks the cluster's revision, and means the same desk.
    let applied = folder.apply().await?;
    ensure!(applied["changes"][0].is_null(), "{applied}");
    buy_as(&folder, "grid").await?;

    folder.setup("bot HOME/desk trend --account main -- /bin/true").await?;
    buy_as(&folder, "trend").await?;
    let desk = folder.as_admin("desk show").await?;
    ensure!(desk["configuration"]["strategies"]["trend"]["lease"] == "trend", "{desk}");
    ensure!(desk["configuration"]["accounts"]["main"]["limits"]["long_only"] == true, "{desk}");

    folder.setup("account HOME/desk main --symbols ETHUSDT").await?;
    folder.apply().await?;
    ensure!(folder.setup("renew HOME/desk").await?["changed"] == true, "no certificate was renewed");

    folder.setup("rotate HOME/desk").await?;
    install(&folder).await?;

    // No timer and no bot runs here.
    folder.setup("rotate HOME/desk --finish --idle 0s --yes").await?;
    folder.run(&folder.login("bots/grid/token")?, "lease get grid").await.map(drop)
}

/// Installs one sub-folder of each kind.
async fn install(folder: &SetupFolder) -> Result<()> {
    for (machine, part) in ["a", "operator", "backup", "bots/grid"].into_iter().enumerate() {
        fs::create_dir_all(folder.home.join(format!("machine{machine}")))?;
        folder.setup(&format!("install HOME/desk/{part} --root HOME/machine{machine}")).await?;
    }
    Ok(())
}

/// Buys with the token of a bot. A refused order keeps its key, so each attempt has a new one.
async fn buy_as(folder: &SetupFolder, bot: &str) -> Result<()> {
    let cli = folder.login(&format!("bots/{bot}/token"))?;
    let grant = folder.run(&cli, &format!("lease acquire {bot} --holder test --ttl 1h --take-over")).await?;
    let names =
        format!("--account main --strategy {bot} --trader ann --lease {bot} --token {}", grant["token"]);

    let attempts = AtomicU64::new(0);
    wait::until(WITHIN, "a filled order", || async {
        let key = attempts.fetch_add(1, Ordering::Relaxed);
        let submit = format!("order submit {names} --key k{key} {MARKET} --wait closed");
        let order = cli.json(&Vec::from_iter(submit.split(' '))).await?;
        Ok((order["status"] == "FILLED").then_some(()))
    })
    .await
}

/// Unpacks a fixture onto free ports. Its programs run with the wall clock of the day on which it was
/// written.
fn unpack(fixture: &Path, faketime: &OsStr) -> Result<SetupFolder> {
    let origin: Origin = serde_json::from_slice(&fs::read(fixture.join(ORIGIN))?)?;
    let mut folder = SetupFolder::new(&suite::binary())?;
    tar::Archive::new(zstd::Decoder::new(File::open(fixture.join(ARCHIVE))?)?).unpack(&folder.home)?;
    move_ports(&folder.home.join("desk"), origin.base_port, folder.ports.base)?;

    let now_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let clock = format!(
        "export LD_PRELOAD='{}' FAKETIME={:+}s FAKETIME_DONT_FAKE_MONOTONIC=1; exec",
        faketime.display(),
        origin.wall_s.cast_signed() - now_s.cast_signed()
    );
    folder.program = suite::wrapped_binary(&folder.home, &clock)?;
    Ok(folder)
}

/// Replaces the ports in all files below a directory, because another test may have the original ones.
fn move_ports(directory: &Path, from: u16, to: u16) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            move_ports(&path, from, to)?;
            continue;
        }

        let mut text = fs::read_to_string(&path)?;
        for offset in LISTENERS.map(|(_, offset)| offset).into_iter().chain([EXCHANGE]) {
            text = text.replace(&format!(":{}", from + offset), &format!(":{}", to + offset));
        }
        fs::write(path, text)?;
    }
    Ok(())
}
