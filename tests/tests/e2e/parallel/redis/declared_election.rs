//! A Redis election on a cluster from `tenure setup`: its password, its declaration, and its history.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::desk::TIMEOUT;
use tests::resp::Connection;
use tests::setup_folder::{NODES, SetupFolder};
use tests::{suite, wait};

const REDIS_PORT_OFFSET: u16 = 179;

/// Returns a connection to the first node, or `None` if that refuses the password.
async fn log_in(folder: &SetupFolder, password: &str) -> Result<Option<Connection>> {
    let tls = tls::Client::load(&folder.home.join("desk/operator/authority.crt"), None)?;
    let mut client = Connection::open_secured(folder.ports.base + REDIS_PORT_OFFSET, &tls).await?;
    Ok(client.call(&["AUTH", password]).await?.is_ok().then_some(client))
}

fn password(folder: &SetupFolder) -> Result<String> {
    Ok(fs::read_to_string(folder.home.join("desk/operator/redis.password"))?.trim().to_owned())
}

/// Repeats a command until its reply contains a text, because a leader can change at any moment.
async fn replies(folder: &SetupFolder, command: &str, expected: &str) -> Result<()> {
    wait::until(TIMEOUT, &format!("{expected} for {command}"), || async {
        let Some(mut client) = log_in(folder, &password(folder)?).await? else { return Ok(None) };
        let reply = client.call_raw(&Vec::from_iter(command.split(' '))).await?;
        Ok(String::from_utf8_lossy(&reply).contains(expected).then_some(()))
    })
    .await
}

async fn has_problem(folder: &SetupFolder, code: &str, is_expected: bool) -> Result<()> {
    wait::until(TIMEOUT, code, || async {
        let status = folder.as_admin("status").await?;
        let mut problems = status["problems"].as_array().into_iter().flatten();
        Ok((problems.any(|problem| problem["code"] == code) == is_expected).then_some(()))
    })
    .await
}

async fn install(folder: &SetupFolder, nodes: &[&str]) -> Result<()> {
    for node in nodes {
        folder.install(node, node).await?;
        folder.reload_installed_node(node)?;
    }
    Ok(())
}

#[test]
fn set_up_password_elects_and_rotates() {
    suite::parallel(async {
        let mut folder = SetupFolder::new(&suite::binary())?;
        folder.create_installed().await?;
        folder.as_admin("election add leader --counter fence --reason test").await?;

        // The password has the keys, and nothing of the desk.
        folder.as_admin("lease acquire grid --holder bot --ttl 1h --take-over").await?;
        replies(&folder, "GET grid", "-NOPERM").await?;
        replies(&folder, "GET tenure:mode:main", "-NOPERM").await?;
        for holder in 1..=6 {
            replies(&folder, &format!("SET leader bot-{holder} PX 600000"), "+OK").await?;
        }
        replies(&folder, "KEYS *", "*1\r\n$6\r\nleader").await?;

        let history = folder.as_admin("lease history leader").await?;
        let ends = Vec::from_iter(history.as_array().into_iter().flatten().map(|grant| &grant["end"]));
        ensure!(ends[..5] == [&json!("replaced"); 5] && ends[5..] == [&Value::Null], "{history}");
        ensure!(folder.as_admin("election list").await?[0]["holder"] == "bot-6");
        has_problem(&folder, "election_flapping", true).await?;

        // Both passwords work from the first step of a rotation to the second.
        let old = password(&folder)?;
        folder.setup("password HOME/desk").await?;
        let mut early = log_in(&folder, &password(&folder)?).await?.context("a login before any install")?;
        install(&folder, &NODES[..1]).await?;
        has_problem(&folder, "passwords_differ", true).await?;
        install(&folder, &NODES[1..]).await?;
        has_problem(&folder, "passwords_differ", false).await?;
        replies(&folder, "GET leader", "bot-6").await?;
        ensure!(password(&folder)? != old && log_in(&folder, &old).await?.is_some());

        folder.setup("password HOME/desk --finish").await?;
        install(&folder, &NODES).await?;
        wait::until(TIMEOUT, "the end of the old password", || async {
            Ok(log_in(&folder, &old).await?.is_none().then_some(()))
        })
        .await?;
        early.ask(&["ECHO", "still logged in"]).await?;
        let users = folder.as_admin("user list").await?;
        ensure!(users.as_array().into_iter().flatten().all(|user| user["has_password"] == false), "{users}");

        // An older cluster has no such user, and its refusal names the cure.
        let cure = "user add default --role client";
        folder.as_admin("user remove default --yes").await?;
        replies(&folder, "GET leader", cure).await?;
        folder.as_admin(cure).await?;
        replies(&folder, "GET leader", "bot-6").await?;

        let replaced = folder.as_admin("user add default --role trader --all-leases").await;
        ensure!(replaced.is_err_and(|error| format!("{error:#}").contains("of this name already")));
        replies(&folder, "GET leader", "bot-6").await
    });
}
