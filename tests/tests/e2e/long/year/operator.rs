//! An operator who knows nothing but the texts of the program. It runs the first command that a `next` names,
//! and then the commands that this one prints. It must never read the status.

use std::fs;

use anyhow::{Context, Result, bail, ensure};
use tests::cli::{Cli, CommandResult};
use tests::desk::TIMEOUT;
use tests::setup_folder::NODES;
use tests::wait;

use super::bots;
use super::machines::{CLUSTER, Machines, OPERATOR};

/// An error with this command in its `next` leads to the manual's section on a lost folder.
const REBUILD: &str = "tenure setup rebuild";

/// Acts on the `next` of a notification.
pub(super) async fn follow(machines: &mut Machines, next: &str) -> Result<()> {
    let starts = ["tenure ", "systemctl "].into_iter().filter_map(|program| next.find(program));
    let start = starts.min().with_context(|| format!("{next:?} names no command"))?;
    let command = next[start..].split([',', ';']).next().unwrap_or_default();
    run(machines, command).await.with_context(|| format!("following {next:?}"))
}

/// Runs a command with the placeholders DIR and WHY, and all that it leads to.
pub(super) async fn run(machines: &mut Machines, command: &str) -> Result<()> {
    // The last one is the next to run.
    let mut commands = vec![command.replace("WHY", "test").replace("DIR", &machines.path(CLUSTER))];
    while let Some(command) = commands.pop() {
        println!("$ {command}");
        let further = run_one(machines, &command).await.with_context(|| format!("`{command}`"))?;
        commands.extend(further.into_iter().rev());
    }
    Ok(())
}

/// Does on the test's machines what a command does on real ones. Returns the commands that it leads to.
async fn run_one(machines: &mut Machines, command: &str) -> Result<Vec<String>> {
    let words = Vec::from_iter(command.split_whitespace().take_while(|word| *word != "#"));
    match words.as_slice() {
        // The machines read the set-up folder in place.
        ["scp", ..] => {}
        ["ssh", _, "tenure", "setup", "install", sub_folder] => machines.install(sub_folder).await?,
        ["tenure", "setup", "install", path] if path.ends_with(OPERATOR) => {
            machines.install(OPERATOR).await?
        }
        ["ssh", _, "systemctl", "restart", unit] if *unit == bots::UNIT => machines.restart_bots().await?,
        ["systemctl", "start" | "restart", units @ ..] => {
            for unit in units {
                machines.start_unit(unit).await?;
            }
        }

        // The end of the day makes this check, and knows which problems come from the moved clock.
        ["tenure", "--context", _, "check", "health"] => {}
        ["tenure", "--context", _, arguments @ .., ">", file] => {
            let result = machines.context()?.run(arguments).await?;
            ensure!(result.code == 0, "{result:?}");
            fs::write(file, result.stdout)?;
        }

        ["tenure", "setup", ..] => {
            let result = repeat(&machines.folder.cli(), &words[1..]).await?;
            if result.code != 0 {
                return rebuild_folder(machines).await;
            }
            return Ok(serde_json::from_value(result.json()?["next"].take())?);
        }
        ["tenure", arguments @ ..] => {
            repeat(&machines.context()?, arguments).await?;
        }
        _ => bail!("the operator does not know this command"),
    }
    Ok(Vec::new())
}

/// Repeats a command until it succeeds, or finds the folder lost. Some ask for that, such as the end of a
/// rotation right after the restart of a bot.
async fn repeat(cli: &Cli, arguments: &[&str]) -> Result<CommandResult> {
    wait::until(TIMEOUT, "its success", || async {
        let mut arguments = arguments.to_vec();
        let mut result = cli.run_json(&arguments).await?;

        // The only machine that pulls backups has its new folder.
        for flag in ["--idle 10s", "--yes"] {
            if advises(&result, flag) {
                arguments.extend(flag.split(' '));
                result = cli.run_json(&arguments).await?;
            }
        }
        ensure!(result.code == 0 || advises(&result, REBUILD), "{result:?}");
        Ok(Some(result))
    })
    .await
}

fn advises(result: &CommandResult, words: &str) -> bool {
    result.error().is_ok_and(|error| error["next"].as_str().is_some_and(|next| next.contains(words)))
}

/// Follows "The folder is lost" in docs/security.md: gets a token as root on a node, and returns the
/// commands that are left.
async fn rebuild_folder(machines: &Machines) -> Result<Vec<String>> {
    let socket = Cli::new(&[machines.folder.admin_socket(NODES[0])]).with_binary(&machines.folder.program);
    let issued = repeat(&socket, &["token", "issue", "admin"]).await?.json()?;
    let token_file = machines.path("admin.token");
    fs::write(&token_file, issued["token"].as_str().context("no token was issued")?)?;

    let folder = machines.path(CLUSTER);
    let copies = Vec::from_iter(NODES.into_iter().chain([OPERATOR]).map(|name| machines.path(name)));
    Ok(vec![
        format!("{REBUILD} {folder} {} --admin-token {token_file}", copies.join(" ")),
        format!("tenure setup rotate {folder} --finish --others"),
    ])
}
