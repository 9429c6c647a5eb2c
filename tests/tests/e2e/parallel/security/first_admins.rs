//! Nodes with `access.first_admins`, from their start to a restore on the nodes of another set-up.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::cli::{Cli, CommandResult};
use tests::node::{self, Node, NodeFile};
use tests::ports::Ports;
use tests::{http, resp, suite, wait};

const SERVES_WITHIN: Duration = Duration::from_secs(30);

/// Access tokens, each with its SHA-256.
pub(super) const FIRST: [&str; 2] =
    ["tenure_first", "82efefa1850d55f464825cf34f8564bdd5723b79dcd5afcf489c77b31118a449"];
const OTHER: [&str; 2] = ["tenure_other", "e1fd7db854344bf478dc4c83defabd1a4b9f832d0c2db889cd8d75a68fc91dc7"];

/// The nodes must refuse anonymous callers before `init`, after it, and after a restore. The restore keeps
/// the old admin token, and adds that of the new nodes.
#[test]
fn first_admins_close_every_edge() {
    suite::parallel(async {
        let directory = tempfile::tempdir()?;
        let ports = Ports::claim()?;
        let nodes = start(&directory.path().join("old"), &ports, FIRST).await?;
        let anonymous = Cli::of_nodes(&nodes);
        let [admin, stranger] = [FIRST, OTHER].map(|[token, _]| anonymous.clone().with_token(token));

        ensure_closed(&nodes).await?;
        for cli in [&anonymous, &stranger] {
            cli.run_json(&["init"]).await?.expect(4, "LOGIN_REQUIRED")?;
        }
        // A bot must try the next node, and not give up: this one may replace a lost member.
        stranger.run_json(&["lease", "list"]).await?.expect(5, "NO_QUORUM")?;
        admin.run_json(&["status"]).await?.expect(5, "NO_QUORUM")?;

        // The node would keep this stop for the cluster that it joins, where the token may be revoked.
        admin
            .run_json(&["kill-switch", "engage", "--reason", "early", "--yes"])
            .await?
            .expect(5, "NO_QUORUM")?;

        create(&admin, &["init"], "the cluster exists").await?;
        let users =
            wait::until(SERVES_WITHIN, "the users", async || admin.json(&["user", "list"]).await.map(Some))
                .await?;
        ensure!(users[0]["name"] == "admin", "{users}");
        let again = admin.run_json(&["init"]).await?.expect(6, "REFUSED")?;
        ensure!(again.stderr.contains("the cluster exists"), "{again:?}");
        ensure_closed(&nodes).await?;

        let backups = directory.path().join("backups");
        let backups = backups.to_str().context("a path in UTF-8")?;
        wait::until(SERVES_WITHIN, "a backup", async || {
            admin.json(&["backup", "run", backups]).await.map(Some)
        })
        .await?;
        for node in nodes {
            node.kill().await?;
        }

        let nodes = start(&directory.path().join("new"), &ports, OTHER).await?;
        let restore = ["backup", "restore", backups, "--reason", "lost", "--yes"];
        let restored = create(&stranger, &restore, "NODE_HAS_DATA").await?;
        ensure!(
            restored.code != 0 || restored.json()?["first_admins_added"] == json!(["admin"]),
            "{restored:?}"
        );
        for cli in [&admin, &stranger] {
            wait::until(SERVES_WITHIN, "a login", async || cli.json(&["user", "list"]).await.map(Some))
                .await?;
        }
        ensure_closed(&nodes).await
    });
}

/// Repeats a command that creates the cluster until it succeeds, or fails with the text `exists`. A stall can
/// refuse it, or hide its outcome.
async fn create(cli: &Cli, command: &[&str], exists: &str) -> Result<CommandResult> {
    wait::until(SERVES_WITHIN, "the new cluster", || async {
        let ran = cli.run_json(command).await?;
        ensure!(ran.code == 0 || ran.stderr.contains(exists), "{ran:?}");
        Ok(Some(ran))
    })
    .await
}

/// Adds the user `admin` with the hash of this token to a config file.
pub(super) fn with_first_admin(mut file: NodeFile, [_, hash]: [&str; 2]) -> NodeFile {
    file.settings += &format!("[access.first_admins]\nadmin = {hash:?}\n");
    file
}

async fn start(directory: &Path, ports: &Ports, token: [&str; 2]) -> Result<Vec<Node>> {
    std::fs::create_dir(directory)?;
    node::start_all(NodeFile::three(directory, ports.base).map(|file| with_first_admin(file, token))).await
}

/// Fails unless every node refuses an anonymous caller at gRPC, HTTP and Redis.
async fn ensure_closed(nodes: &[Node]) -> Result<()> {
    for Node { file, .. } in nodes {
        Cli::of_files([file]).run_json(&["lease", "list"]).await?.expect(4, "LOGIN_REQUIRED")?;
        ensure!(http::code(file.http_port(), "/api/v1/cluster").await? == 401);

        let reply = resp::Connection::open(file.redis_port()).await?.call(&["SET", "a", "1"]).await?;
        ensure!(reply.error().is_some_and(|error| error.starts_with("NOAUTH")), "{reply:?}");
    }
    Ok(())
}
