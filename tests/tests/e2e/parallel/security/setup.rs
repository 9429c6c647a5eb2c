//! The folders of `tenure setup create`, with their nodes running in place: closed from the start, backed up,
//! and repaired. Also the loss of a folder whose nodes are installed.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;
use tests::cli::Cli;
use tests::ports::Ports;
use tests::setup_folder::{NODES, SetupFolder};
use tests::{node, suite, wait};
use tokio::process::{Child, Command};

pub(super) const WITHIN: Duration = Duration::from_secs(60);

/// Starts a node in its folder, with a log that fits a small disk.
pub(super) fn start(desk: &Path, name: &str) -> Result<Child> {
    let file = desk.join(name).join("node.toml");
    let text = fs::read_to_string(&file)?;
    if !text.contains(node::LOG) {
        fs::write(&file, text + node::LOG)?;
    }

    let log = File::create(desk.with_file_name(format!("{name}.log")))?;
    let mut command = Command::new(suite::binary());
    command.arg("node").arg("--config").arg(file).args(["--end-with", &std::process::id().to_string()]);
    Ok(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true).spawn()?)
}

/// Repeats a command until it succeeds, because a leader can change at any moment.
pub(super) async fn succeeds(cli: &Cli, arguments: &[&str]) -> Result<Value> {
    wait::until(WITHIN, &arguments.join(" "), || async { cli.json(arguments).await.map(Some) }).await
}

/// Repeats a command until it fails with this exit code and reason.
pub(super) async fn refuses(cli: &Cli, arguments: &[&str], code: i32, reason: &str) -> Result<()> {
    wait::until(WITHIN, reason, || async {
        cli.run_json(arguments).await?.expect(code, reason).map(|_| Some(()))
    })
    .await
}

#[test]
fn created_cluster_is_closed_and_repairable() {
    suite::parallel(async {
        let ports = Ports::claim()?;
        let home = tempfile::tempdir()?;
        let desk = home.path().join("desk");
        let backups: PathBuf = home.path().join("backups");
        suite::keep_on_failure(home);
        let (folder, backups) = (&*desk.to_string_lossy(), &*backups.to_string_lossy());

        let [api, peer, redis, sentinel, http] = [101, 102, 179, 169, 180].map(|offset| ports.base + offset);
        let listeners = format!("api={api},peer={peer},redis={redis},sentinel={sentinel},http={http}");
        let endpoints = [1, 2, 3].map(|last| format!("127.0.0.{last}:{api}"));
        let plain = Cli::new(&endpoints);
        let hosts = ["--node", "a=127.0.0.1", "--node", "b=127.0.0.2", "--node", "c=127.0.0.3"];
        let create =
            ["setup", "create", folder, "--port", &listeners, "--data", "data", "--profile", "robust"];
        plain.json(&[&create[..], &hosts].concat()).await?;
        let mut nodes = [start(&desk, "a")?, start(&desk, "b")?, start(&desk, "c")?];

        let anonymous = plain.clone().with_authority(&desk.join("backup/authority.crt"));
        let login =
            |file: &str| anyhow::Ok(anonymous.clone().with_token(&fs::read_to_string(desk.join(file))?));
        let (admin, puller) = (login("operator/admin.token")?, login("backup/backup.token")?);
        refuses(&anonymous, &["init"], 4, "LOGIN_REQUIRED").await?;

        // The first backup waits for `init`. An `init` with an unknown outcome may have succeeded.
        let backup = ["backup", "run", backups, "--wait-for-init"];
        let init = wait::until(WITHIN, "init", || async {
            let ran = admin.run(&["init"]).await?;
            Ok((ran.code == 0 || ran.stderr.contains("exists")).then_some(()))
        });
        tokio::try_join!(succeeds(&puller, &backup), init)?;
        succeeds(&plain, &["backup", "verify", backups]).await?;
        refuses(&puller, &["token", "issue", "admin"], 4, "ACCESS_DENIED").await?;
        refuses(&anonymous, &["lease", "acquire", "x", "--holder", "h", "--ttl", "1s"], 4, "LOGIN_REQUIRED")
            .await?;

        // Without `--yes` a node that stalls is not removed either.
        let replace = ["setup", "replace", folder, "--node", "c=127.0.0.4", "--yes"];
        refuses(&plain, &replace[..5], 6, "NODE_ALIVE").await?;
        nodes[2].kill().await?;
        fs::remove_dir_all(desk.join("c/data"))?;
        let replaced = succeeds(&plain, &replace).await?;
        ensure!(succeeds(&plain, &replace).await?["changed"] == false);

        // The last command that `setup replace` suggests promotes the new member, and ends with its id.
        nodes[2] = start(&desk, "c")?;
        let promote = replaced["next"].as_array().and_then(|next| next.last()?.as_str()).unwrap_or_default();
        let id = promote.rsplit(' ').next().unwrap_or_default();
        succeeds(&admin, &["member", "promote", id]).await?;
        let members = succeeds(&admin, &["member", "list"]).await?;
        ensure!(members[2]["api"] == format!("127.0.0.4:{api}") && members[3].is_null(), "{members}");
        Ok(())
    });
}

#[test]
fn restore_leaves_out_tokens_revoked_after_the_backup() {
    suite::parallel(async {
        let mut folder = SetupFolder::new(&suite::binary())?;
        folder.create().await?;
        let old =
            ["operator/admin.token", "backup/backup.token", "bots/grid/token"].map(|it| folder.login(it));
        folder.setup("rotate HOME/desk").await?;
        folder.as_admin("backup run HOME/backups").await?;
        folder.setup("rotate HOME/desk --finish --idle 0s --yes").await?;

        for name in NODES {
            folder.kill_node(name).await?;
            fs::remove_dir_all(folder.home.join(format!("data-{name}")))?;
        }
        folder.start_nodes()?;
        folder.as_admin("backup restore HOME/backups --reason test --yes").await?;

        succeeds(&folder.login("bots/grid/token")?, &["lease", "list"]).await?;
        for revoked in old {
            refuses(&revoked?, &["status"], 4, "LOGIN_REQUIRED").await?;
        }
        Ok(())
    });
}

/// Follows docs/security.md, with nodes that are installed below other root directories.
#[test]
fn lost_folder_is_rebuilt() {
    suite::parallel(async {
        let mut folder = SetupFolder::new(&suite::binary())?;
        folder.create_installed().await?;
        let grid = folder.login("bots/grid/token")?;
        let admin = folder.login("operator/admin.token")?;
        succeeds(&grid, &["lease", "acquire", "grid", "--holder", "old", "--ttl", "1h", "--take-over"])
            .await?;
        folder.setup("install HOME/desk/bots/grid --root HOME/a").await?;

        // The clients of this test keep reading the lost folder's CA.
        fs::copy(folder.home.join("desk/operator/authority.crt"), folder.home.join("old.crt"))?;
        let [grid, admin] = [grid, admin].map(|cli| cli.with_authority(&folder.home.join("old.crt")));
        fs::remove_dir_all(folder.home.join("desk"))?;

        let socket =
            Cli::new(&[format!("unix:{}", folder.home.join("a/var/lib/tenure/admin.sock").display())]);
        let issued = succeeds(&socket, &["token", "issue", "admin"]).await?;
        fs::write(folder.home.join("token"), issued["token"].as_str().unwrap_or_default())?;
        folder.setup("rebuild HOME/desk HOME/a HOME/b HOME/c --admin-token HOME/token").await?;

        // The cluster knows a node of which there is no copy.
        folder.setup("rebuild HOME/other HOME/a HOME/b --admin-token HOME/token").await?;
        ensure!(fs::read_to_string(folder.home.join("other/c/node.toml"))?.contains("id = 3"));

        let install_nodes = async || {
            for name in NODES {
                folder.setup(&format!("install HOME/desk/{name} --root HOME/{name}")).await?;
            }
            folder.as_admin("cert reload").await
        };
        folder.setup("rotate HOME/desk").await?;
        install_nodes().await?;
        folder.setup("install HOME/desk/bots/grid --root HOME/a").await?;

        // The old token works until the bot has been restarted.
        let desk = folder.home.join("desk").display().to_string();
        let plain = Cli::new(&[]);
        refuses(&plain, &["setup", "rotate", &desk, "--finish", "--yes"], 6, "OLD_TOKEN_IN_USE").await?;
        let lease = succeeds(&grid, &["lease", "get", "grid"]).await?;
        folder.run(&grid, &format!("lease release grid --holder old --token {}", lease["token"])).await?;

        // Now it runs without its lease, so only the uses of its token show it.
        succeeds(&grid, &["lease", "list"]).await?;
        let finish = ["setup", "rotate", desk.as_str(), "--finish", "--yes"];
        refuses(&plain, &finish, 6, "OLD_TOKEN_IN_USE").await?;

        // The command is repeated until the old tokens have been idle for so long.
        folder.setup("rotate HOME/desk --finish --others --idle 1s --yes").await?;
        for revoked in [&grid, &admin] {
            refuses(revoked, &["lease", "list"], 4, "LOGIN_REQUIRED").await?;
        }

        refuses(&plain, &["setup", "renew", &desk, "--drop-old-ca"], 6, "OLD_AUTHORITY_IN_USE").await?;
        folder.setup("renew HOME/desk --new-keys").await?;
        install_nodes().await?;
        folder.setup("renew HOME/desk --drop-old-ca").await?;
        install_nodes().await?;

        let restarted = folder.login("bots/grid/token")?;
        folder.run(&restarted, "lease acquire grid --holder new --ttl 1h --take-over").await?;
        folder.run(&folder.login("backup/backup.token")?, "backup run HOME/backups").await?;

        folder.kill_node("c").await?;
        let refused = plain.run_json(&["setup", "renew", &desk, "--drop-old-ca"]).await?;
        ensure!(refused.error()?["next"].to_string().contains("start or replace that node"), "{refused:?}");
        Ok(())
    });
}
