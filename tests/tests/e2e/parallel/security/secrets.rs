//! Secrets of users and accounts: they appear in no log, metric, core file, snapshot, backup or process
//! argument.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::cluster::{Cluster, Options};
use tests::resp::Connection;
use tests::{http, suite, wait};

use super::access::{add_roles_with, enforce, json_as, run_as};

const PASSWORD: &str = "planted-7Qx2mVt9LcR4";

/// Value of an ordinary key. Whatever is searched for secrets must have it, or the search would prove
/// nothing.
const KNOWN: &str = "known-3Hn8sWd5JzK1";

/// Ending of the files with decompressed snapshots.
const UNPACKED: &str = "unpacked";

/// First bytes of a compressed part of a file.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Uses every secret with logging at the level `trace`, takes snapshots and a backup, and then searches all
/// replies and files for the secrets.
#[test]
fn secrets_are_written_nowhere() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with(Options {
            with_desk: true,
            tls: true,
            set: vec![
                "raft.snapshot_entries = 100",
                "log.segment = \"4MiB\"",
                "tls.redis = \"optional\"",
                "tls.http = \"optional\"",
            ],
            environment: vec![("TENURE_LOG".into(), "trace,openraft=off".into())],
            ..Options::default()
        })
        .await?;

        let tokens = add_roles_with(&cluster, &["--all-leases", "--all-accounts"]).await?;
        let admin = &tokens[3];
        ensure!(run_as(&cluster, admin, PASSWORD, &["user", "password", "admin"]).await?.code == 0);
        let pids = cluster.pids().await?;
        enforce(&cluster, admin).await?;
        let mut shown = use_everywhere(&cluster, admin).await?;

        let backups = cluster.data().join("backups");
        let directory = backups.to_str().context("a path in UTF-8")?;
        json_as(&cluster, admin, &["backup", "run", directory]).await?;

        for (node, pid) in pids {
            let limits = fs::read_to_string(format!("/proc/{pid}/limits"))?;
            let core = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap_or("");
            let limit = core.split_whitespace().next();
            ensure!(matches!(limit, Some("0" | "1")), "node {node} would write a core file: {limit:?}");
            shown += &fs::read_to_string(format!("/proc/{pid}/cmdline"))?;
        }
        shown += &fs::read_to_string(format!("/proc/{}/cmdline", cluster.dev_pid()?))?;
        cluster.stop().await?;
        unpack_snapshots(cluster.data())?;

        let secrets = secrets(&cluster, &tokens)?;
        for secret in &secrets {
            ensure!(!shown.contains(secret), "an answer or a process argument has {secret}");
            let found = files_with(secret, cluster.data())?;
            ensure!(found.is_empty(), "{secret} is in {found}");
        }

        // The same search must find an ordinary value in the log, the backup and a snapshot.
        let found = files_with(KNOWN, cluster.data())?;
        for part in ["/wal/", "backups/", UNPACKED] {
            ensure!(found.contains(part), "the search misses {part}: {found}");
        }
        Ok(())
    });
}

/// Logs in at every port, rightly and wrongly, and returns what the nodes show afterwards.
async fn use_everywhere(cluster: &Cluster, admin: &str) -> Result<String> {
    let mut shown = String::new();
    for node in 1..=3 {
        let mut client = Connection::open(cluster.redis(node)).await?;
        for wrong in [&["AUTH", PASSWORD][..], &["AUTH", "nobody", PASSWORD], &["AUTH", "admin", admin]] {
            ensure!(client.call(wrong).await?.error().is_some(), "{wrong:?} was accepted");
        }
        ensure!(client.call(&["HELLO", "2", "AUTH", "admin", PASSWORD]).await?.error().is_none(), "a login");
        for question in [&["CLIENT", "LIST"][..], &["INFO"], &["CONFIG", "GET", "*"], &["ACL", "WHOAMI"]] {
            shown += &format!("{:?}", client.call(question).await?);
        }
        // Enough entries for a snapshot.
        for _ in 0..100 {
            ensure!(client.call(&["SET", "planted", KNOWN]).await?.is_ok(), "an admin may write");
        }

        let port = cluster.http(node);
        for token in [admin, PASSWORD] {
            let head = format!("Authorization: Bearer {token}\r\n");
            let answer = http::send_as(port, "GET /api/v1/status", &head, "").await?.response().await?;
            shown += &answer.body;
        }
        shown += &http::get(port, "/metrics").await?.body;
    }
    for question in [&["user", "list"][..], &["token", "list"], &["audit", "list"], &["status"]] {
        shown += &json_as(cluster, admin, question).await?.to_string();
    }

    wait::until(Duration::from_secs(30), "a snapshot with the key", || async {
        unpack_snapshots(cluster.data())?;
        Ok(files_with(KNOWN, cluster.data())?.contains(UNPACKED).then_some(()))
    })
    .await?;
    Ok(shown)
}

/// Returns the secrets of the users, the gateway account and the nodes.
fn secrets(cluster: &Cluster, tokens: &[String]) -> Result<Vec<String>> {
    let mut secrets = vec![PASSWORD.to_owned()];
    secrets.extend_from_slice(tokens);
    for file in ["exchange.key", "exchange.secret"] {
        let secret = fs::read_to_string(cluster.data().join(file))?;
        // Libraries trace bytes in hexadecimal.
        secrets.extend([secret.bytes().map(|byte| format!("{byte:02x}")).collect(), secret]);
    }
    for node in 1..=3 {
        let key = fs::read_to_string(cluster.authority().join(format!("node{node}/node.key")))?;
        secrets.push(key.lines().nth(1).context("a key in PEM")?.to_owned());
    }
    Ok(secrets)
}

/// Returns the names of all files that contain a text, except those that exist to hold a secret and those of
/// the simulated exchange.
fn files_with(text: &str, directory: &Path) -> Result<String> {
    let mut grep = Command::new("grep");
    grep.args(["--recursive", "--text", "--fixed-strings", "--files-with-matches", "--exclude=exchange.*"]);
    grep.args(["--exclude-dir=exchange", "--exclude-dir=authority", "--regexp", text]).arg(directory);
    let output = grep.output()?;
    ensure!(output.status.code().is_some_and(|code| code < 2), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Writes the decompressed parts of each snapshot to a file beside it.
fn unpack_snapshots(directory: &Path) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            unpack_snapshots(&path)?;
        } else if path.extension().is_some_and(|ending| ending == "snap") {
            // A newer snapshot can replace it meanwhile.
            let Ok(packed) = fs::read(&path) else { continue };
            let starts =
                packed.windows(ZSTD_MAGIC.len()).enumerate().filter(|(_, bytes)| *bytes == ZSTD_MAGIC);
            let mut unpacked = Vec::new();
            for (at, _) in starts {
                let mut part = zstd::stream::read::Decoder::with_buffer(&packed[at..])?.single_frame();
                // The same four bytes can stand in other data.
                let _ = std::io::copy(&mut part, &mut unpacked);
            }
            fs::write(path.with_extension(UNPACKED), unpacked)?;
        }
    }
    Ok(())
}
