//! A login reaches what it was given, and no more.

use anyhow::{Context, Result, ensure};
use tests::cluster::Cluster;
use tests::resp::Connection;
use tests::suite;

use super::access::{add_roles, enforce, json_as, run_as};

/// Adds a trader with one lease prefix, and returns its token.
async fn add_trader(cluster: &Cluster, admin: &str, name: &str, prefix: &str) -> Result<String> {
    json_as(cluster, admin, &["user", "add", name, "--role", "trader", "--lease-prefix", prefix]).await?;
    let issued = json_as(cluster, admin, &["token", "issue", name]).await?;
    Ok(issued["token"].as_str().context("the token")?.to_owned())
}

#[test]
fn part_of_a_name_covers_no_strategy() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let admin = add_roles(&cluster).await?.remove(3);
        let partial = add_trader(&cluster, &admin, "partial", "man").await?;
        let whole = add_trader(&cluster, &admin, "whole", "manual").await?;
        enforce(&cluster, &admin).await?;

        let acquire = |name| ["lease", "acquire", name, "--holder", "bot", "--ttl", "1m"];
        run_as(&cluster, &partial, "", &acquire("manual")).await?.expect(4, "ACCESS_DENIED")?;
        json_as(&cluster, &partial, &acquire("many")).await?;
        json_as(&cluster, &whole, &acquire("manual")).await?;

        let listed = json_as(&cluster, &partial, &["lease", "list"]).await?;
        ensure!(
            listed.as_array().is_some_and(|all| all.len() == 1) && listed[0]["name"] == "many",
            "{listed}"
        );
        Ok(())
    });
}

#[test]
fn release_by_a_person_is_audited() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let tokens = add_roles(&cluster).await?;
        let (trader, operator, admin) = (&tokens[1], &tokens[2], &tokens[3]);
        enforce(&cluster, admin).await?;

        for (name, releaser) in [("desk/own", trader), ("desk/broken", operator)] {
            let held =
                json_as(&cluster, trader, &["lease", "acquire", name, "--holder", "bot", "--ttl", "1m"])
                    .await?;
            let token = held["token"].to_string();
            json_as(&cluster, releaser, &["lease", "release", name, "--holder", "bot", "--token", &token])
                .await?;
        }

        let records =
            json_as(&cluster, admin, &["audit", "list", "--action", "lease release"]).await?.to_string();
        ensure!(records.contains("desk/broken of bot") && records.contains("operator"), "{records}");
        ensure!(!records.contains("desk/own"), "{records}");
        Ok(())
    });
}

#[test]
fn sentinel_takes_the_login_of_a_user() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let admin = add_roles(&cluster).await?.remove(3);
        let password = "a-long-password-of-the-trader";
        let set = run_as(&cluster, &admin, password, &["user", "password", "trader"]).await?;
        ensure!(set.code == 0, "{set:?}");
        enforce(&cluster, &admin).await?;

        let mut sentinel = Connection::open(cluster.sentinel(1)).await?;
        let wrong = sentinel.call(&["AUTH", "trader", "another"]).await?;
        ensure!(wrong.error().is_some_and(|error| error.starts_with("WRONGPASS")), "{wrong:?}");
        ensure!(sentinel.call(&["AUTH", "trader", password]).await?.is_ok());
        Ok(())
    });
}
