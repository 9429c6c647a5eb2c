//! `tenure token`: issues, lists and revokes access tokens, with which programs log in.
//!
//! The secret is made here, printed once, and sent to the cluster only as a hash.

use std::time::Duration;

use anyhow::Result;
use clap::Subcommand;
use cli_common::audit::audit_reason;
use cli_common::output::{Format, Table, or_dash, rfc3339};
use node::host::wall_ms;
use serde::Serialize;
use tenure_client::{Client, request_id};
use tenure_json::token::Token;
use wire::v1;

use crate::cluster::lease::millis;

#[derive(Subcommand, Debug)]
pub enum TokenCommand {
    /// Issue an access token for a user, and print it. It is never shown again.
    Issue {
        /// Name of the user.
        name: String,
        /// Time until the token expires, such as 90d. Default: it does not expire.
        #[arg(long, value_parser = humantime::parse_duration)]
        expires: Option<Duration>,
        /// Reason for the token, kept in the audit history.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// List all access tokens with the users who issued them, without their secrets.
    List,
    /// Revoke an access token. Sessions that use it are closed.
    Revoke {
        /// Id of the token.
        id: u64,
        /// Reason for the change, kept in the audit history.
        #[arg(long, default_value = "")]
        reason: String,
    },
}

#[derive(Serialize)]
struct Issued {
    id: u64,
    user: String,
    token: String,
    expires_at: Option<String>,
}

#[derive(Serialize)]
struct TokenView {
    #[serde(flatten)]
    token: Token,
    is_expired: bool,
}

#[derive(Serialize)]
struct Revoked {
    id: u64,
    revoked: bool,
}

pub async fn run(client: &Client, command: TokenCommand, format: Format) -> Result<()> {
    match command {
        TokenCommand::Issue { name, expires, reason } => issue(client, name, expires, reason, format).await,
        TokenCommand::List => list(client, format).await,
        TokenCommand::Revoke { id, reason } => {
            let reason = Some(audit_reason(reason));
            let request = v1::RevokeTokenRequest { id, reason, request_id: request_id() };
            client.call_repeatable(async |c| Client::access(c).revoke_token(request.clone()).await).await?;
            Ok(format.one(&Revoked { id, revoked: true }, |_| format!("token {id} is revoked"))?)
        }
    }
}

async fn issue(
    client: &Client,
    user: String,
    expires: Option<Duration>,
    reason: String,
    format: Format,
) -> Result<()> {
    let token = access::token::text_of(rand::random());
    let expires_ms = expires.map(|expires| wall_ms().saturating_add_unsigned(millis(expires)));
    let request = v1::IssueTokenRequest {
        user: user.clone(),
        hash: access::token::hash_of(&token).0.to_vec().into(),
        expires_ms,
        reason: Some(audit_reason(reason)),
        request_id: request_id(),
    };
    let id = client.call_repeatable(async |c| Client::access(c).issue_token(request.clone()).await).await?.id;

    let issued = Issued { id, user, token, expires_at: expires_ms.map(rfc3339) };

    // The hint goes to standard error, so that a script can capture the token alone.
    if !format.is_json() {
        eprintln!("token {id} of {}; store it now, it is not shown again", issued.user);
    }
    Ok(format.one(&issued, |issued| issued.token.clone())?)
}

async fn list(client: &Client, format: Format) -> Result<()> {
    let now_ms = wall_ms();
    let view =
        |token: v1::AccessToken| TokenView { is_expired: is_expired(&token, now_ms), token: token.into() };
    let tokens: Vec<TokenView> = all_tokens(client).await?.into_iter().map(view).collect();

    Ok(format.many(&tokens, |tokens| {
        let mut table = Table::with_head(&["id", "user", "issued", "expires", "state", "issuer"]);
        for TokenView { token, is_expired } in tokens {
            let state = if *is_expired { "expired" } else { "valid" };
            let removed = if token.issuer_removed { " (removed)" } else { "" };
            table.row([
                token.id.to_string(),
                token.user.clone(),
                or_dash(token.issued_at.as_ref()),
                or_dash(token.expires_at.as_ref()),
                state.to_owned(),
                or_dash(token.issued_by.as_ref()) + removed,
            ]);
        }
        table
    })?)
}

pub(super) async fn all_tokens(client: &Client) -> Result<Vec<v1::AccessToken>> {
    let listed =
        client.call_any(async |c| Client::access(c).list_tokens(v1::ListTokensRequest {}).await).await?;
    Ok(listed.tokens)
}

pub(super) fn is_expired(token: &v1::AccessToken, now_ms: i64) -> bool {
    token.expires_ms.is_some_and(|end| end <= now_ms)
}

/// Returns a warning that lists the valid tokens of others than `admin` whose issuer is unknown, if there are
/// any.
pub(super) fn unknown_issuers(admin: &str, tokens: &[v1::AccessToken], now_ms: i64) -> Option<String> {
    let mut doubtful = Vec::new();
    for token in tokens {
        if token.issued_by.is_empty() && token.user != admin && !is_expired(token, now_ms) {
            doubtful.push(format!("{} of {}", token.id, token.user));
        }
    }
    if doubtful.is_empty() {
        return None;
    }

    Some(format!(
        "these tokens record no issuer, so {admin} may know them: {}. To see who issued them: \
         tenure audit list --action \"token issue\"",
        doubtful.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_lists_tokens_without_issuer() {
        let token = |id| v1::AccessToken { id, user: "bot".into(), ..Default::default() };
        let tokens = [
            token(1),
            v1::AccessToken { expires_ms: Some(100), ..token(2) },
            v1::AccessToken { user: "ann".into(), ..token(3) },
            v1::AccessToken { issued_by: "bob".into(), ..token(4) },
        ];

        let warning = unknown_issuers("ann", &tokens, 100).unwrap();
        assert!(warning.contains("may know them: 1 of bot. "), "{warning}");
        assert_eq!(unknown_issuers("ann", &tokens[1..], 100), None);
    }
}
