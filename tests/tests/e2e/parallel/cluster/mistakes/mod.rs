//! Operators' mistakes on a running cluster, drawn from a seed. After each, either a command refuses it or a
//! check is not green, or the cluster survives the restart of every node, and the last backup restores. Once
//! it is undone, all checks are green again.
//!
//! `cargo xtask mistakes` sets `TENURE_MISTAKES` to their number, and can set `TENURE_MISTAKES_SEED`.

mod catalogue;
mod cluster;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use tests::node::NodeFile;
use tests::rng::Rng;
use tests::{figures, process, suite, wait};

use self::catalogue::Kind;
use self::cluster::{SecuredCluster, WITHIN, files_in};

#[test]
fn green_checks_mean_survival() {
    suite::parallel(async {
        let number = |variable, default| std::env::var(variable).map_or(Ok(default), |text| text.parse());
        let count = number("TENURE_MISTAKES", Kind::ALL.len() as u64)?;
        let seed = number("TENURE_MISTAKES_SEED", 1)?;

        let directory = tempfile::tempdir()?;
        let mut cluster = SecuredCluster::init(directory.path()).await?;
        let mut rng = Rng::new(seed);
        suite::keep_on_failure(directory);

        // Checks that are never green would notice every mistake, so a round without one must pass them.
        let control = try_mistake(&mut cluster, Kind::None, &mut rng).await?;
        ensure!(control == "survived", "{control} fails without a mistake");

        let mut outcomes = BTreeMap::<&str, u64>::new();
        for (round, kind) in (1..=count).zip(Kind::ALL.into_iter().cycle()) {
            let outcome = try_mistake(&mut cluster, kind, &mut rng).await;
            *outcomes
                .entry(outcome.with_context(|| format!("seed {seed}, mistake {round}"))?)
                .or_default() += 1;
        }
        println!("seed {seed}: {outcomes:?}");
        figures::record("mistakes", &json!({"seed": seed, "outcomes": outcomes}))
    });
}

/// Makes a mistake and undoes it. Returns the command that has noticed it, or `survived`.
async fn try_mistake(cluster: &mut SecuredCluster, kind: Kind, rng: &mut Rng) -> Result<&'static str> {
    let node = cluster.nodes[rng.below(3) as usize].file.clone();
    let backups = cluster.backups().display().to_string();

    let back_up = async |cluster: &SecuredCluster| {
        let written = cluster.write(&node).await?;
        let backed_up = cluster.cli.json(&["backup", "run", &backups]).await?;
        ensure!(backed_up["serial"].as_u64() >= Some(written), "{backed_up} lacks serial {written}");
        Ok(written)
    };
    back_up(cluster).await?;
    let mut written = back_up(cluster).await?;

    // The original files undo the mistake at the end.
    let saved = files_in(&cluster.secrets(node.id))?.into_iter().chain([node.path()]);
    let saved = saved.map(|file| Ok((fs::read(&file)?, file))).collect::<Result<Vec<_>>>()?;

    let identity = identity_of(&node);
    let mistake = kind.make(cluster, &node, rng)?;
    let judged = async {
        // A new run of the backup must repair a damaged one. Without such a run, verification must find the
        // damage.
        let is_repaired = kind == Kind::Backup && rng.one_in(2);
        if is_repaired {
            written = back_up(cluster).await?;
        }
        let noticed = noticed_by(cluster, &node, identity != identity_of(&node), !is_repaired).await?;
        ensure!(!is_repaired || noticed.is_none(), "{noticed:?} fails after a run");

        // All checks are green, so the cluster must survive what they promise.
        if noticed.is_none() {
            cluster.restart_each().await?;
            let restored = cluster.restore().await?;
            ensure!(restored >= written, "serial {restored} was restored, and {written} backed up");
        }
        Ok(noticed.unwrap_or("survived"))
    };
    let outcome = judged.await.with_context(|| mistake.clone())?;
    println!("{outcome}: node {}: {mistake}", node.id);

    // Each file is replaced by a new one, which also undoes a change of its permissions.
    for (bytes, file) in saved {
        let new = file.with_extension("new");
        fs::write(&new, bytes)?;
        fs::set_permissions(&new, fs::Permissions::from_mode(0o600))?;
        fs::rename(new, file)?;
    }
    fs::remove_dir_all(cluster.backups())?;
    let is_green = || async {
        cluster.cli.json(&["cert", "reload"]).await?;

        // The test's own kills of the nodes are a crash loop, and that warning stays.
        let status = cluster.cli.status().await?;
        ensure!(status.present_problems().is_empty(), "the status has {:?}", status.problems);
        Ok(Some(()))
    };
    wait::until(WITHIN, "green checks", is_green)
        .await
        .with_context(|| format!("after undoing {mistake}"))?;
    Ok(outcome)
}

/// Returns the sections of a node's file on which other nodes and clients depend.
fn identity_of(node: &NodeFile) -> [Option<toml::Value>; 4] {
    let text = fs::read_to_string(node.path()).unwrap_or_default();
    let mut file: toml::Table = text.trim_start_matches('\u{feff}').parse().unwrap_or_default();
    ["node", "listen", "advertise", "tls"].map(|section| file.remove(section))
}

/// Returns the first command that notices a mistake, or `None` if all checks are green. If the node's files
/// are wrong or its identity `is_edited`, the running node must report that in the status. `verifies` adds
/// `backup verify` to the checks.
async fn noticed_by(
    cluster: &SecuredCluster,
    node: &NodeFile,
    is_edited: bool,
    verifies: bool,
) -> Result<Option<&'static str>> {
    let (file, backups) = (node.path().display().to_string(), cluster.backups().display().to_string());
    let fails = async |command: &[&str]| anyhow::Ok(cluster.cli.run(command).await?.code != 0);

    let running = cluster.nodes.iter().find(|running| running.file.id == node.id).context("the node runs")?;
    process::signal(running.pid()?, Signal::HUP)?;
    let refused = if fails(&["cert", "reload"]).await? {
        Some("cert reload")
    } else if fails(&["node", "check", &file]).await? {
        Some("node check")
    } else {
        is_edited.then_some("check health")
    };

    if refused.is_some() {
        let codes = ["certificate_unusable", "peer_connection_failed", "restart_unsafe", "secret_readable"];
        return wait::until(WITHIN, "a problem in the status", || async {
            let problems = cluster.cli.status().await?.problems;
            Ok(problems
                .iter()
                .any(|problem| codes.iter().any(|code| problem["code"] == *code))
                .then_some(refused))
        })
        .await;
    }

    if fails(&["check", "backup", &backups]).await? {
        return Ok(Some("check backup"));
    }
    Ok((verifies && fails(&["backup", "verify", &backups]).await?).then_some("backup verify"))
}
