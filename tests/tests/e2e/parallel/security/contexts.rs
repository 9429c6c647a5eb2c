//! Contexts with the real program. `cli-common` has the table of their precedence.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::{suite, wait};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::first_admins::{FIRST, with_first_admin};

const SERVES_WITHIN: Duration = Duration::from_secs(40);

/// A user's shell without any setting of the developer.
struct Shell<'a> {
    home: &'a Path,
}

impl Shell<'_> {
    /// Returns a shell for a command line, in which `tenure` is the program under test.
    fn command(&self, line: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(line.replace("tenure ", "\"$PROGRAM\" ")).current_dir(self.home);
        shell.env_clear().env("HOME", self.home).env("PROGRAM", suite::binary());
        shell.stdin(Stdio::null()).kill_on_drop(true);
        shell
    }

    /// Returns all that a line prints. Fails unless it has this exit code, and prints these texts and no
    /// token.
    async fn expect(&self, line: &str, code: i32, texts: &[&str]) -> Result<String> {
        let output = timeout(SERVES_WITHIN, self.command(line).output()).await??;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        let is_right = texts.iter().all(|text| printed.contains(text)) && !printed.contains(FIRST[0]);
        ensure!(output.status.code() == Some(code) && is_right, "{line}: {}: {printed}", output.status);
        Ok(printed)
    }
}

#[test]
fn context_applies_only_where_it_is_named() {
    suite::parallel(async {
        let home = tempfile::tempdir()?;
        let shell = Shell { home: home.path() };
        let ports = Ports::claim()?;
        let node = with_first_admin(NodeFile::numbered(1, home.path(), ports.base), FIRST).start().await?;
        let api = node.file.api();
        std::fs::write(home.path().join("token"), format!("{}\n", FIRST[0]))?;

        let add = format!("tenure context add desk --endpoints {api}");
        shell.expect(&format!("{add} --token-file missing"), 2, &["missing cannot be read"]).await?;
        shell.expect("tenure context add desk --endpoints node1", 2, &["neither HOST:PORT"]).await?;
        shell.expect(&format!("{add} --token-file token && {add} --token-file token"), 0, &[]).await?;
        shell.expect(&add, 6, &["--replace"]).await?;
        shell.expect("tenure context show", 3, &["no context applies"]).await?;
        shell.expect("tenure context list -o json", 0, &["\"selected\":false", "/token\""]).await?;

        shell.command("cd /; tenure --context desk init").output().await?;

        // A context that is named on the command line overrules the environment.
        let stale = "TENURE_TOKEN=stale TENURE_ENDPOINTS=unix:stale tenure --context desk user list";
        wait::until(SERVES_WITHIN, "the users", async || {
            shell.expect(stale, 0, &["overrules"]).await.map(Some)
        })
        .await?;
        shell.expect("tenure --context desk init", 6, &["next: tenure --context desk status"]).await?;

        shell.expect("tenure context use desk && tenure context show", 0, &[&api]).await?;
        shell.expect(&format!("tenure status --endpoints {api}"), 4, &["needs a login"]).await?;
        shell.expect("tenure drain 1", 2, &[&format!("Cluster: context desk, {api}")]).await?;

        // The child reaches the cluster of its lease, but without the login of the context.
        shell.expect("tenure lease exec a --ttl 60s -- tenure lease list", 4, &["needs a login"]).await?;
        ensure_dev_warns(&shell).await?;

        // A damaged file of contexts stops only the commands that need a cluster.
        let file = ".config/tenure/contexts.toml";
        shell.expect(&format!("cp {file} whole; echo damage >> {file}; tenure status"), 2, &[file]).await?;
        shell.expect("tenure role list && tenure node check node1.toml --file-only", 0, &[]).await?;
        let offline = shell.command("tenure backup list missing").output().await?;
        ensure!(!String::from_utf8(offline.stderr)?.contains(file));

        shell
            .expect(&format!("cp whole {file}; tenure context remove desk"), 0, &["no context is selected"])
            .await?;
        shell.expect("tenure --context desk status", 2, &["there is no context"]).await.map(drop)
    });
}

/// Fails unless `tenure dev` warns of the selected context, and prints commands that do not use it.
async fn ensure_dev_warns(shell: &Shell<'_>) -> Result<()> {
    let ports = Ports::claim()?;
    let line = format!("exec tenure dev --nodes 1 --no-desk --data dev --base-port {} 2>&1", ports.base);
    let mut dev = shell.command(&line).stdout(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(dev.stdout.take().context("standard output is not piped")?).lines();

    let mut has_warned = false;
    loop {
        let line = timeout(SERVES_WITHIN, lines.next_line()).await??.context("`tenure dev` has ended")?;
        has_warned |= line.contains("context desk is selected");
        if line.ends_with(" status") {
            ensure!(has_warned && line.contains("TENURE_CONTEXT=none"), "{line}");
            return Ok(dev.kill().await?);
        }
    }
}
