//! From `setup account` and `setup bot` to a filled order, with skipped, repeated and interrupted steps.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, ensure};
use serde_json::Value;
use tests::cli::Cli;
use tests::exchange::Exchange;
use tests::ports::Ports;
use tests::trader::MARKET;
use tests::{suite, wait};

use super::setup::{WITHIN, refuses, start, succeeds};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

#[test]
fn account_and_bot_lead_to_order() {
    suite::parallel(async {
        let (ports, exchange) = (Ports::claim()?, Exchange::start().await?);
        let directory = tempfile::tempdir()?;
        let (home, desk) = (directory.path().to_owned(), directory.path().join("desk"));
        suite::keep_on_failure(directory);
        let (folder, desk_file) = (desk.display(), desk.join("desk.toml"));

        let [api, peer, redis, sentinel, http] = [101, 102, 179, 169, 180].map(|offset| ports.base + offset);
        let plain = Cli::new(&[1, 2, 3].map(|last| format!("127.0.0.{last}:{api}")));
        let create = format!(
            "setup create {folder} --node a=127.0.0.1 --node b=127.0.0.2 --node c=127.0.0.3 --data data --profile robust \
             --port api={api},peer={peer},redis={redis},sentinel={sentinel},http={http}"
        );
        plain.json(&words(&create)).await?;

        let identity: Value = exchange.control().get("/identity").await?;
        let key_file = home.join("key");
        let save_key = |index: usize| {
            let account = &identity["accounts"][index];
            fs::write(&key_file, format!("KEY={}\nSECRET={}\n", account["api_key"], account["secret"]))
        };
        let account = format!(
            "setup account {folder} main --url http://{} --key-file {} --symbols",
            exchange.address(),
            key_file.display()
        );

        // A key that can withdraw is refused.
        let allow_withdrawals = async |is_allowed: bool| {
            let permission =
                serde_json::json!({"account": identity["accounts"][1]["account"], "withdrawals": is_allowed});
            exchange.control().post("/keys", &permission).await.map(drop)
        };
        save_key(1)?;
        allow_withdrawals(true).await?;
        refuses(&plain, &words(&format!("{account} BTCUSDT")), 6, "KEY_WITHDRAWS").await?;
        allow_withdrawals(false).await?;

        // A wrong symbol must leave no file. A repetition changes nothing, and the key of another account is
        // a conflict.
        refuses(&plain, &words(&format!("{account} NOSUCH")), 3, "UNKNOWN_NAME").await?;
        ensure!(!desk_file.exists() && !desk.join("a/keys").exists());
        let account = format!("{account} BTCUSDT");
        ensure!(succeeds(&plain, &words(&account)).await?["live"] == false);
        ensure!(plain.json(&words(&account)).await?["changed"] == false);
        save_key(0)?;
        refuses(&plain, &words(&account), 6, "CONFLICT").await?;

        let _nodes = [start(&desk, "a")?, start(&desk, "b")?, start(&desk, "c")?];
        let anonymous = plain.clone().with_authority(&desk.join("operator/authority.crt"));
        let login =
            |file: &str| anyhow::Ok(anonymous.clone().with_token(&fs::read_to_string(desk.join(file))?));
        let admin = login("operator/admin.token")?;
        wait::until(WITHIN, "init", || async {
            Ok(matches!(admin.run(&["init"]).await?.code, 0 | 6).then_some(()))
        })
        .await?;

        // `setup bot` needs the account in the cluster, so it is refused until the desk is applied.
        let bot = format!("setup bot {folder} grid --account main -- /bin/true");
        let apply = format!("desk apply {} --reason test", desk_file.display());
        let (bot, apply) = (words(&bot), words(&apply));
        refuses(&plain, &bot, 3, "UNKNOWN_NAME").await?;
        succeeds(&admin, &apply).await?;
        succeeds(&plain, &bot).await?;
        ensure!(succeeds(&plain, &bot).await?["changed"] == false);
        refuses(&plain, &words(&bot.join(" ").replace(" grid ", " grid- ")), 2, "USAGE").await?;
        succeeds(&plain, &words(&bot.join(" ").replace(" grid ", " grid2 "))).await?;

        // A service gets an election, and a user without an account.
        let service = format!("setup service {folder} cron -- /bin/true");
        refuses(&plain, &words(&service.replace(" cron ", " grid ")), 6, "CONFLICT").await?;
        succeeds(&plain, &words(&service)).await?;
        ensure!(succeeds(&plain, &words(&service)).await?["changed"] == false);
        ensure!(succeeds(&admin, &["election", "list"]).await?[0]["name"] == "cron");
        let cron = login("bots/cron/token")?;
        succeeds(&cron, &words("lease acquire cron --holder h --ttl 1h --take-over")).await?;
        refuses(&cron, &words("order list --account main"), 4, "ACCESS_DENIED").await?;

        // A run that is killed after the token was issued leaves it pending.
        fs::rename(desk.join("bots/grid/token"), desk.join("bots/grid/token.pending"))?;
        succeeds(&plain, &bot).await?;
        let tokens = succeeds(&admin, &["token", "list"]).await?;
        let tokens =
            Vec::from_iter(tokens.as_array().into_iter().flatten().filter(|token| token["user"] == "grid"));
        ensure!(tokens.len() == 1, "{tokens:?}");

        // A revoked token is replaced, and never issued again.
        let revoked = login("bots/grid/token")?;
        let revoke = format!("token revoke {}", tokens[0]["id"]);
        wait::until(WITHIN, "the revocation", || async {
            Ok(matches!(admin.run(&words(&revoke)).await?.code, 0 | 3).then_some(()))
        })
        .await?;
        succeeds(&plain, &bot).await?;
        refuses(&revoked, &["lease", "list"], 4, "LOGIN_REQUIRED").await?;

        let grid = login("bots/grid/token")?;
        for lease in ["manual", "grid2"] {
            refuses(&grid, &words(&format!("lease acquire {lease} --holder h --ttl 1s")), 4, "ACCESS_DENIED")
                .await?;
        }
        let acquire = words("lease acquire grid --holder h --ttl 1h --take-over");
        let token = succeeds(&grid, &acquire).await?["token"].as_u64().context("a grant has a token")?;
        let names = format!("--account main --strategy grid --trader ann --lease grid --token {token}");
        let attempts = AtomicU64::new(0);
        wait::until(WITHIN, "a filled order", || async {
            let key = attempts.fetch_add(1, Ordering::Relaxed);
            let order = grid
                .json(&words(&format!("order submit {names} --key k{key} {MARKET} --wait closed")))
                .await?;
            Ok((order["status"] == "FILLED").then_some(()))
        })
        .await?;

        let root = home.join("root");
        fs::create_dir(&root)?;
        plain.json(&words(&format!("setup install {folder}/bots/grid --root {}", root.display()))).await?;
        let unit = fs::read_to_string(root.join("etc/systemd/system/tenure-bot-grid.service"))?;
        ensure!(unit.contains("lease exec grid --ttl 10000ms -- /bin/true\n"), "{unit}");

        // The file has the bot, takes edits, and does not undo the change of another.
        ensure!(succeeds(&admin, &apply).await?["changes"][0].is_null());
        fs::write(&desk_file, fs::read_to_string(&desk_file)?.replace("\"100\"", "\"200\""))?;
        succeeds(&admin, &apply).await?;
        let other = home.join("other.toml");
        fs::write(&other, fs::read_to_string(&desk_file)?.replace("\"200\"", "\"50\""))?;
        succeeds(&admin, &["desk", "apply", &other.to_string_lossy(), "--reason", "test"]).await?;
        refuses(&admin, &apply, 6, "STALE_REVISION").await
    });
}
