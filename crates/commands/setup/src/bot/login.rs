//! A bot's user and its access token.
//!
//! The cluster must never have a token that the folder lacks. So a new token is stored as pending, then
//! issued, and only then gets its final name. A token under that name is never issued again: if the cluster
//! refuses it, an operator has revoked it.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use cli_common::failure::Failure;
use tenure_client::{Client, request_id};
use tokio::time::timeout;
use wire::reason::Reason;
use wire::v1;

use super::{Bot, TOKEN, conflict};
use crate::folder::Folder;

const PENDING_TOKEN: &str = "token.pending";

/// Time for one node to answer before the next one is asked. It outlasts an election.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Login<'a> {
    folder: &'a Folder,
    client: &'a Client,
    bot: &'a Bot,
    /// The bot's user, if the cluster has it.
    user: Option<v1::User>,
    /// The address of a node that has applied every earlier change of users and tokens.
    current_node: String,
}

impl<'a> Login<'a> {
    /// Refuses a user of this name who is not this bot.
    pub(super) async fn check(folder: &'a Folder, client: &'a Client, bot: &'a Bot) -> Result<Self> {
        let (current_node, users) = list_users(client).await?;
        let user = users.into_iter().find(|user| user.name == bot.name);

        let is_this_bot = |user: &v1::User| {
            let scope = user.scope.clone().unwrap_or_default();
            user.role() == v1::UserRole::Trader
                && scope.lease_prefixes.contains(&bot.name)
                && scope.accounts.contains(&bot.account)
        };
        if user.as_ref().is_some_and(|user| !is_this_bot(user)) {
            let message =
                format!("the user {} exists, and is no trader with this lease and account", bot.name);
            return Err(conflict(
                message,
                "give the bot another name, or change the user with `tenure user grant`",
            ));
        }
        Ok(Self { folder, client, bot, user, current_node })
    }

    /// Adds what is missing of user and token, and returns the descriptions of these changes.
    pub(super) async fn create(self, directory: &Path) -> Result<Vec<String>> {
        let name = &self.bot.name;
        let account = &self.bot.account;
        let mut changes = Vec::new();
        if self.user.is_none() {
            self.add_user().await?;
            changes.push(format!(
                "the new user {name} may trade with the lease {name} on the account {account}"
            ));
        }

        let file = directory.join(TOKEN);
        let pending_file = directory.join(PENDING_TOKEN);
        if let Some(token) = self.folder.read(&file)?
            && self.is_accepted(&token).await?
        {
            self.folder.remove(&pending_file)?;
            return Ok(changes);
        }

        // An interrupted run may have issued the pending token already, so it is reused, and issued only if
        // the cluster does not accept it.
        let pending = self.folder.read(&pending_file)?;
        let token = pending.unwrap_or_else(|| access::token::text_of(rand::random()) + "\n");
        self.folder.write(&pending_file, &token)?;
        if !self.is_accepted(&token).await? {
            changes.push(format!("token {} was issued for {name}", self.issue(&token).await?));
            if self.user.is_some_and(|user| user.tokens > 0) {
                changes
                    .push(format!("{name} has older tokens that this folder lacks: see `tenure token list`"));
            }
        }
        self.folder.write(&file, &token)?;
        self.folder.remove(&pending_file)?;
        Ok(changes)
    }

    async fn add_user(&self) -> Result<()> {
        let Bot { name, account, .. } = self.bot;
        let scope = v1::AccessScope {
            lease_prefixes: vec![name.clone()],
            accounts: vec![account.clone()],
            all_accounts: false,
        };
        let role = v1::UserRole::Trader.into();
        let user = v1::User { name: name.clone(), role, scope: Some(scope), ..Default::default() };

        let request =
            v1::AddUserRequest { user: Some(user), reason: self.bot.reason(), request_id: request_id() };
        let added =
            self.client.call_repeatable(async |node| Client::access(node).add_user(request.clone()).await);
        Ok(added.await.map(drop).map_err(repeatable)?)
    }

    /// Returns the id of the token.
    async fn issue(&self, token: &str) -> Result<u64> {
        let request = v1::IssueTokenRequest {
            user: self.bot.name.clone(),
            hash: access::token::hash_of(token.trim()).0.to_vec().into(),
            expires_ms: None,
            reason: self.bot.reason(),
            request_id: request_id(),
        };
        let issued =
            self.client.call_repeatable(async |node| Client::access(node).issue_token(request.clone()).await);
        Ok(issued.await.map_err(repeatable)?.id)
    }

    /// Returns whether a token logs in as the bot.
    async fn is_accepted(&self, token: &str) -> Result<bool> {
        if self.user.as_ref().is_none_or(|user| user.tokens == 0) {
            return Ok(false);
        }

        // A node that lags could refuse a token that was just issued.
        let client = self.folder.client_with(token)?.at(vec![self.current_node.clone()])?;
        match client.call_any(async |node| Client::access(node).who_am_i(v1::WhoAmIRequest {}).await).await {
            Ok(answer) => Ok(answer.user.is_some_and(|user| user.name == self.bot.name)),
            Err(error) if error.reason() == Some(Reason::LoginRequired) => Ok(false),
            Err(error) => Err(repeatable(error).into()),
        }
    }
}

/// Returns the users, and the address of the node that has made this linearizable read. A login is checked
/// without one.
async fn list_users(client: &Client) -> Result<(String, Vec<v1::User>), Failure> {
    let mut failure = Failure::deadline();
    for (address, _) in client.channels() {
        let node = client.at(vec![address.clone()])?;
        let listed =
            node.call_any(async |node| Client::access(node).list_users(v1::ListUsersRequest {}).await);
        match timeout(NODE_TIMEOUT, listed).await {
            Ok(Ok(listed)) => return Ok((address.clone(), listed.users)),
            Ok(Err(error)) => failure = error.into(),
            Err(_) => {}
        }
    }
    Err(failure)
}

/// Returns the error of a change, which may or may not have happened.
pub(super) fn repeatable(error: tenure_client::Error) -> Failure {
    Failure { next: "repeat this command: it completes what is missing".into(), ..error.into() }
}
