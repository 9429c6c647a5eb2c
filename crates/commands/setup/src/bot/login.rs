//! A bot's user and its access token.
//!
//! The cluster must never have a token that the folder lacks. So a new token is stored as pending, then
//! issued, and only then gets its final name. A token under that name is never issued again: if the cluster
//! refuses it, an operator has revoked it.

use std::path::Path;

use anyhow::Result;
use tenure_client::Client;
use wire::v1;

use super::{Bot, TOKEN, conflict};
use crate::folder::Folder;
use crate::tokens::{Cluster, Running, new_token};

const PENDING_TOKEN: &str = "token.pending";

pub(super) struct Login<'a> {
    folder: &'a Folder,
    cluster: Running<'a>,
    bot: &'a Bot,
}

impl<'a> Login<'a> {
    /// Refuses a user of this name who is not this bot.
    pub(super) async fn check(folder: &'a Folder, client: &'a Client, bot: &'a Bot) -> Result<Self> {
        let cluster = Running::connect(folder, client, bot.reason()).await?;

        let is_this_bot = |user: &v1::User| {
            let scope = user.scope.clone().unwrap_or_default();
            user.role() == v1::UserRole::Trader
                && scope.lease_prefixes.contains(&bot.name)
                && bot.account.as_ref().is_none_or(|account| scope.accounts.contains(account))
        };
        if cluster.user(&bot.name).is_some_and(|user| !is_this_bot(user)) {
            let message =
                format!("the user {} exists, and is no trader with this lease and account", bot.name);
            return Err(conflict(
                message,
                "give the bot another name, or change the user with `tenure user grant`",
            ));
        }
        Ok(Self { folder, cluster, bot })
    }

    /// Adds what is missing of user and token, and returns the descriptions of these changes.
    pub(super) async fn create(self, directory: &Path) -> Result<Vec<String>> {
        let name = &self.bot.name;
        let mut changes = Vec::new();
        if self.cluster.user(name).is_none() {
            self.cluster.add_user(self.new_user()).await?;
            changes.push(match &self.bot.account {
                Some(account) => {
                    format!("the new user {name} may trade with the lease {name} on the account {account}")
                }
                None => format!("the new user {name} may hold the lease {name}"),
            });
        }

        let file = directory.join(TOKEN);
        let pending_file = directory.join(PENDING_TOKEN);
        if let Some(token) = self.folder.read(&file)?
            && self.cluster.id_of(name, &token).await?.is_some()
        {
            self.folder.remove(&pending_file)?;
            return Ok(changes);
        }

        // An interrupted run may have issued the pending token already, so it is reused, and issued only if
        // the cluster does not accept it.
        let token = self.folder.read(&pending_file)?.unwrap_or_else(new_token);
        self.folder.write(&pending_file, &token)?;
        if self.cluster.id_of(name, &token).await?.is_none() {
            let id = self.cluster.issue(name, &token, None).await?;
            changes.push(format!("token {id} was issued for {name}"));
            if self.cluster.user(name).is_some_and(|user| user.tokens > 0) {
                changes
                    .push(format!("{name} has older tokens that this folder lacks: see `tenure token list`"));
            }
        }
        self.folder.write(&file, &token)?;
        self.folder.remove(&pending_file)?;
        Ok(changes)
    }

    fn new_user(&self) -> v1::User {
        let Bot { name, account, .. } = self.bot;
        let scope = v1::AccessScope {
            lease_prefixes: vec![name.clone()],
            accounts: Vec::from_iter(account.clone()),
            all_accounts: false,
        };
        let role = v1::UserRole::Trader.into();
        v1::User { name: name.clone(), role, scope: Some(scope), ..Default::default() }
    }
}
