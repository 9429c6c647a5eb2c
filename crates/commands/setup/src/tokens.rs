//! The access tokens of a set-up folder: in its running cluster, and as hashes in the nodes' config files.
//!
//! The cluster stores only hashes and lists none, so a token is identified by logging in with it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use cli_common::audit::audit_reason;
use cli_common::failure::Failure;
use tenure_client::{Client, request_id};
use tokio::time::timeout;
use wire::reason::Reason;
use wire::v1;

use crate::folder::{ADMIN_TOKEN, Folder, OPERATOR};
use crate::{node_file, shell};

/// The first users of a set-up folder.
pub(crate) const ADMIN: &str = "admin";
pub(crate) const PULLER: &str = "backup";

/// The command by which root on a node gets a token without a login.
pub(crate) const ISSUE_AS_ROOT: &str = "tenure token issue admin --endpoints unix:/run/tenure/admin.sock";

/// Time for one node to answer before the next one is asked. It outlasts an election.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// The users and tokens of a cluster. Tests have a model of it.
pub(crate) trait Cluster {
    /// Returns a user as it was when the command began.
    fn user(&self, name: &str) -> Option<&v1::User>;

    async fn tokens(&self) -> Result<Vec<v1::AccessToken>>;

    /// Returns the id of a token, if it logs in as this user.
    async fn id_of(&self, user: &str, token: &str) -> Result<Option<u64>>;

    /// Returns the id of the new token.
    async fn issue(&self, user: &str, token: &str, expires_ms: Option<i64>) -> Result<u64>;

    async fn revoke(&self, id: u64) -> Result<()>;

    /// Returns the status of each node that answers.
    async fn statuses(&self) -> Result<Vec<v1::StatusResponse>>;
}

/// The running cluster of a folder, with the login of its admin.
pub(crate) struct Running<'a> {
    folder: &'a Folder,
    client: &'a Client,
    reason: v1::Reason,
    users: Vec<v1::User>,
    /// The address of a node that has applied every earlier change of users and tokens.
    current_node: RefCell<String>,
}

/// Returns a new token as its file has it.
pub(crate) fn new_token() -> String {
    access::token::text_of(rand::random()) + "\n"
}

/// Gives the nodes' config files the hash of a first user's current token. Empty nodes accept no other, and a
/// restore adds it to an older backup.
pub(crate) fn admit(folder: &Folder, user: &str, token: &str) -> Result<()> {
    let hash = access::token::hex_hash_of(token.trim());
    for node in folder.node_names() {
        let mut document = folder.node_file(&node)?;
        node_file::set_first_token(&mut document, user, &hash);
        folder.write_node_file(&node, &document)?;
    }
    Ok(())
}

/// Adds tokens to those that the nodes' config files keep out of a restore.
pub(crate) fn retire(folder: &Folder, labels: &[String]) -> Result<()> {
    for node in folder.node_names() {
        let mut revoked = folder.node_config(&node)?.access.revoked_tokens;
        let count = revoked.len();
        revoked.extend(labels.iter().cloned());
        if revoked.len() > count {
            let mut document = folder.node_file(&node)?;
            node_file::set(&mut document["access"], "revoked_tokens", toml_edit::Array::from_iter(revoked));
            folder.write_node_file(&node, &document)?;
        }
    }
    Ok(())
}

impl<'a> Running<'a> {
    /// Reads the users. `reason` is that of all changes, for the audit history.
    pub(crate) async fn connect(folder: &'a Folder, client: &'a Client, reason: String) -> Result<Self> {
        let explain = |failure: Failure| {
            if failure.reason != Reason::LoginRequired.name() {
                return failure;
            }
            let file = shell::path(&folder.path(OPERATOR).join(ADMIN_TOKEN));
            let next =
                format!("write a valid token into {file}; as root on a node, `{ISSUE_AS_ROOT}` prints one");
            Failure { next, ..failure }
        };
        let (current_node, users) = list_users(client).await.map_err(explain)?;
        Ok(Self {
            folder,
            client,
            reason: audit_reason(reason),
            users,
            current_node: RefCell::new(current_node),
        })
    }

    /// Logs in at the current node. One that lags could refuse a token that was just issued.
    async fn log_in(&self, client: &Client) -> Result<v1::WhoAmIResponse, tenure_client::Error> {
        let address = self.current_node.borrow().clone();
        let current = client.at(vec![address])?;
        current.call_any(async |node| Client::access(node).who_am_i(v1::WhoAmIRequest {}).await).await
    }

    pub(crate) async fn add_user(&self, user: v1::User) -> Result<()> {
        let request = v1::AddUserRequest {
            user: Some(user),
            reason: Some(self.reason.clone()),
            request_id: request_id(),
        };
        let added =
            self.client.call_repeatable(async |node| Client::access(node).add_user(request.clone()).await);
        Ok(added.await.map(drop).map_err(repeatable)?)
    }

    /// Sets or removes a user's password. Returns when the nodes that answer have applied that.
    pub(crate) async fn set_password(&self, user: &str, password: Option<&str>) -> Result<()> {
        let hash = password.map(|password| access::password::hash(password.as_bytes(), rand::random()));
        let request = v1::SetPasswordRequest {
            user: user.to_owned(),
            password_hash: hash.map(|hash| hash.as_str().to_owned()).unwrap_or_default(),
            reason: Some(self.reason.clone()),
            request_id: request_id(),
        };
        let set = self
            .client
            .call_repeatable(async |node| Client::access(node).set_password(request.clone()).await);
        set.await.map_err(repeatable)?;

        // A node answers a read only after it has applied every earlier write.
        for (address, _) in self.client.channels() {
            let _ = list_users(&self.client.at(vec![address.clone()])?).await;
        }
        Ok(())
    }
}

impl Cluster for Running<'_> {
    fn user(&self, name: &str) -> Option<&v1::User> {
        self.users.iter().find(|user| user.name == name)
    }

    async fn tokens(&self) -> Result<Vec<v1::AccessToken>> {
        let listed = self
            .client
            .call_any(async |node| Client::access(node).list_tokens(v1::ListTokensRequest {}).await);
        Ok(listed.await.map_err(repeatable)?.tokens)
    }

    async fn id_of(&self, user: &str, token: &str) -> Result<Option<u64>> {
        let client = self.folder.client_with(token)?;
        let mut asked = self.log_in(&client).await;

        // The current node has failed, and another one takes its place.
        if asked.as_ref().is_err_and(|error| !error.is_permanent()) {
            let (address, _) = list_users(self.client).await?;
            self.current_node.replace(address);
            asked = self.log_in(&client).await;
        }

        let answer = match asked {
            Ok(answer) => answer,
            Err(error) if error.reason() == Some(Reason::LoginRequired) => return Ok(None),
            Err(error) => return Err(repeatable(error).into()),
        };
        if answer.user.is_none_or(|found| found.name != user) {
            return Ok(None);
        }

        let id = answer.proof.strip_prefix("token ").and_then(|id| id.parse::<u64>().ok());
        id.map(Some).with_context(|| format!("{user} is logged in by {:?}, not by a token", answer.proof))
    }

    async fn issue(&self, user: &str, token: &str, expires_ms: Option<i64>) -> Result<u64> {
        let request = v1::IssueTokenRequest {
            user: user.to_owned(),
            hash: access::token::hash_of(token.trim()).0.to_vec().into(),
            expires_ms,
            reason: Some(self.reason.clone()),
            request_id: request_id(),
        };
        let issued =
            self.client.call_repeatable(async |node| Client::access(node).issue_token(request.clone()).await);
        match issued.await {
            Ok(issued) => Ok(issued.id),
            Err(error) if error.reason() == Some(Reason::Full) => {
                let next =
                    "revoke the tokens in `tenure token list` that nothing uses, and repeat this command";
                Err(Failure { next: next.into(), ..error.into() }.into())
            }
            Err(error) => Err(repeatable(error).into()),
        }
    }

    async fn revoke(&self, id: u64) -> Result<()> {
        let request =
            v1::RevokeTokenRequest { id, reason: Some(self.reason.clone()), request_id: request_id() };
        let revoked = self
            .client
            .call_repeatable(async |node| Client::access(node).revoke_token(request.clone()).await);
        Ok(revoked.await.map(drop).map_err(repeatable)?)
    }

    async fn statuses(&self) -> Result<Vec<v1::StatusResponse>> {
        let mut statuses = answered_statuses(self.client).await;

        // The folder lacks the address of a member that was added by hand.
        let members = statuses.iter().flat_map(|status| &status.members);
        let mut unasked = BTreeSet::from_iter(members.map(|member| member.api.clone()));
        for (address, _) in self.client.channels() {
            unasked.remove(address);
        }
        if !unasked.is_empty() {
            let others = self.client.at(Vec::from_iter(unasked))?;
            statuses.extend(answered_statuses(&others).await);
        }
        Ok(statuses)
    }
}

async fn answered_statuses(client: &Client) -> Vec<v1::StatusResponse> {
    let answers = client.statuses(Duration::ZERO).await;
    answers.into_iter().filter_map(|(_, answer)| answer.ok()).collect()
}

/// Returns the users, and the address of the node that has made this linearizable read. A login is checked
/// without one.
async fn list_users(client: &Client) -> Result<(String, Vec<v1::User>), Failure> {
    let mut failures = Vec::new();
    for (address, _) in client.channels() {
        let node = client.at(vec![address.clone()])?;
        let listed =
            node.call_any(async |node| Client::access(node).list_users(v1::ListUsersRequest {}).await);
        match timeout(NODE_TIMEOUT, listed).await {
            Ok(Ok(listed)) => return Ok((address.clone(), listed.users)),
            Ok(Err(error)) => failures.push(Failure::from(error)),
            Err(_) => failures.push(Failure::deadline()),
        }
    }
    Err(Failure::of_all_nodes(failures))
}

/// Returns the error of a change, which may or may not have happened.
pub(crate) fn repeatable(error: tenure_client::Error) -> Failure {
    Failure { next: "repeat this command: it completes what is missing".into(), ..error.into() }
}
