//! Users of a fixture, with their rights, passwords and access tokens.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::cli::Cli;
use tests::http;

use super::fixture_desk::run;
use crate::parallel::interfaces::formats::{Login, Secret};

const PASSWORD: &str = "password of the fixture";
pub(crate) const PASSWORD_HASH: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$IZin1SaIF+NORrrklzKXsQ$Lw8+4AApZXUcdjVxZPAV0EDZYTbFQbS4J/uO5Kqm2Do";

/// Changes the users of one life of the node in every way. Returns their logins, also those that are no
/// longer valid.
pub(crate) async fn add(cli: &Cli, http_port: u16, life: &str) -> Result<Vec<Login>> {
    let [admin, bot, gone] = ["admin", "bot", "gone"].map(|name| format!("{name}-{life}"));
    run(cli, &format!("user add {admin} --role admin")).await?;
    run(cli, &format!("user add {gone} --role operator --all-accounts --all-leases")).await?;
    run(cli, &format!("user add {bot} --role viewer --account sim --lease-prefix desk/")).await?;
    run(cli, &format!("user grant {bot} --role trader --account main")).await?;
    run(cli, &format!("user revoke {bot} --account sim")).await?;
    let path = format!("/api/v1/users/{bot}/password");
    let set = http::post(http_port, &path, &json!({ "password_hash": PASSWORD_HASH })).await?;
    ensure!(set.code == 200, "{}", set.body);

    let (_, valid) = issue(cli, &admin).await?;
    let (id, revoked) = issue(cli, &bot).await?;
    let (_, orphaned) = issue(cli, &gone).await?;
    let as_admin = cli.clone().with_token(&valid);
    run(&as_admin, "user enforce on --reason drill").await?;
    run(&as_admin, &format!("token revoke {id}")).await?;
    run(&as_admin, &format!("user remove {gone} --yes --reason left")).await?;
    run(&as_admin, "user enforce off --reason over").await?;
    Ok(vec![
        Login { user: admin, secret: Secret::Token(valid), is_valid: true },
        Login { user: bot.clone(), secret: Secret::Password(PASSWORD.into()), is_valid: true },
        Login { user: bot, secret: Secret::Token(revoked), is_valid: false },
        Login { user: gone, secret: Secret::Token(orphaned), is_valid: false },
    ])
}

/// Issues an access token, and returns its id and its secret.
async fn issue(cli: &Cli, user: &str) -> Result<(u64, String)> {
    let issued = run(cli, &format!("token issue {user}")).await?;
    issued["id"].as_u64().zip(issued["token"].as_str().map(str::to_owned)).context("a token")
}
