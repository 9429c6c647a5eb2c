//! `tenure user`: shows and changes users and their permissions, and enforces them.
//!
//! A password is hashed here, so that it never leaves this process. `enforce` asks every member of the
//! cluster, and returns when all that can be reached have applied the change.

use std::collections::BTreeMap;
use std::io::{BufRead, IsTerminal};
use std::time::Duration;

use access::limits::PASSWORD_BYTES_MAX;
use anyhow::Result;
use clap::{Subcommand, ValueEnum};
use cli_common::audit::audit_reason;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{self, Format, Table};
use domain::Role;
use domain::access::DRILL_LEASE;
use futures_util::future::join_all;
use serde::Serialize;
use tenure_client::{Client, request_id};
use tenure_json::enforcement::WouldBeRefused;
use tenure_json::user::{Done, User};
use tokio::time::{Instant, sleep, timeout};
use wire::v1;

use super::{removal, token};
use crate::args::Why;
use crate::slips::unmatched;

/// Time in which all nodes apply a change. A node that takes longer is reported.
const APPLIED_WITHIN: Duration = Duration::from_secs(10);
const APPLIED_POLL: Duration = Duration::from_millis(50);

/// Timeout of a node for one question. One that does not answer by then counts as unreachable.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Subcommand, Debug)]
pub enum UserCommand {
    /// Add a user. Without a scope it has no lease and no account.
    Add {
        /// Name of the user: a person or a program.
        name: String,
        /// Role of the user. From viewer to admin, each includes the ones before it.
        #[arg(long, ignore_case = true)]
        role: UserRole,
        #[command(flatten)]
        scope: Scope,
        /// Reason for the change, kept in the audit history.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// List all users.
    List,
    /// Show one user.
    Show {
        /// Name of the user.
        name: String,
    },
    /// Give a user another role, or more leases and accounts.
    Grant {
        /// Name of the user.
        name: String,
        /// New role of the user.
        #[arg(long, ignore_case = true)]
        role: Option<UserRole>,
        #[command(flatten)]
        scope: Scope,
        /// Reason for the change, kept in the audit history.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Revoke a user's permissions for leases and accounts. To revoke a role, grant a lower one.
    Revoke {
        /// Name of the user.
        name: String,
        #[command(flatten)]
        scope: Scope,
        /// Reason for the change, kept in the audit history.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Remove a user and its access tokens. Its sessions are closed. Lists the tokens that it has issued for
    /// other users, which stay valid.
    Remove {
        /// Name of the user.
        name: String,
        #[command(flatten)]
        why: Why,
    },
    /// Set the password with which a user logs in to the Redis port. Reads it from the terminal or from
    /// standard input.
    Password {
        /// Name of the user.
        name: String,
        /// Remove the password instead.
        #[arg(long)]
        remove: bool,
        /// Reason for the change, kept in the audit history.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Refuse requests without the necessary permissions, or stop refusing them. Needs the access token of an
    /// admin in TENURE_TOKEN.
    Enforce {
        /// Whether permissions are enforced.
        #[arg(ignore_case = true, required_unless_present = "dry_run")]
        state: Option<OnOff>,
        /// Only list the requests that would have been refused since the start of each node.
        #[arg(long, conflicts_with = "state")]
        dry_run: bool,
        /// Reason for the change, kept in the audit history.
        #[arg(long, default_value = "")]
        reason: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum UserRole {
    /// Reads leases, keys, orders and the state of the cluster.
    Viewer,
    /// Also acquires leases, writes keys, and submits and cancels orders.
    Trader,
    /// Also stops and resumes trading, and drains nodes.
    Operator,
    /// Also changes the desk, the members, the users and the feature level. Has all leases and accounts.
    Admin,
    /// Only makes backups and restore drills. Needs no scope.
    Backup,
    /// Reads and writes all keys and leases but those of strategies. Needs no scope.
    Client,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OnOff {
    On,
    Off,
}

/// Leases and accounts.
#[derive(clap::Args, Debug, Clone)]
pub struct Scope {
    /// Prefix of the names of leases and Redis keys, such as desk/. Can be repeated.
    #[arg(long, value_name = "PREFIX")]
    lease_prefix: Vec<String>,
    /// All leases and keys.
    #[arg(long)]
    all_leases: bool,
    /// Name of an account. Can be repeated.
    #[arg(long, value_name = "ACCOUNT")]
    account: Vec<String>,
    /// All accounts.
    #[arg(long)]
    all_accounts: bool,
}

impl Scope {
    /// Returns a message for each lease prefix and each account that is not listed for the user.
    fn not_granted(&self, user: &User) -> impl Iterator<Item = String> {
        let each = |kind: &str, named: &[String], granted: &[String]| {
            let kind = format!("{kind} that was granted to {}", user.name);
            named.iter().filter_map(|name| unmatched(&kind, name, granted)).collect::<Vec<_>>()
        };
        let prefixes = each("lease prefix", &self.lease_prefix, &user.lease_prefixes);
        prefixes.into_iter().chain(each("account", &self.account, &user.accounts))
    }
}

impl From<Scope> for v1::AccessScope {
    fn from(scope: Scope) -> Self {
        let Scope { mut lease_prefix, all_leases, account, all_accounts } = scope;
        if lease_prefix.contains(&String::new()) {
            output::warn(
                "an empty --lease-prefix stands for all leases and keys; write --all-leases for that",
            );
        }

        // The API has no flag for all leases: the empty prefix matches every name.
        lease_prefix.extend(all_leases.then(String::new));
        Self { lease_prefixes: lease_prefix, accounts: account, all_accounts }
    }
}

impl UserRole {
    fn to_wire(self) -> v1::UserRole {
        match self {
            Self::Viewer => v1::UserRole::Viewer,
            Self::Trader => v1::UserRole::Trader,
            Self::Operator => v1::UserRole::Operator,
            Self::Admin => v1::UserRole::Admin,
            Self::Backup => v1::UserRole::Backup,
            Self::Client => v1::UserRole::Client,
        }
    }
}

fn cells(user: &User) -> [String; 6] {
    let list = |all: bool, names: &[String]| match (all, names) {
        (true, _) => "all".to_owned(),
        (false, []) => "none".to_owned(),
        (false, names) => names.join(" "),
    };

    // Three roles ignore the user's lists. An empty prefix matches every lease.
    let all_leases = user.lease_prefixes.iter().any(String::is_empty);
    let (leases, accounts) = match Role::from_name(&user.role) {
        Some(Role::Admin) => ("all".to_owned(), "all".to_owned()),
        Some(Role::Backup) => (DRILL_LEASE.to_owned(), "none".to_owned()),
        Some(Role::Client) => ("all but those of strategies".to_owned(), "none".to_owned()),
        _ => (list(all_leases, &user.lease_prefixes), list(user.all_accounts, &user.accounts)),
    };
    [
        user.name.clone(),
        user.role.clone(),
        leases,
        accounts,
        if user.has_password { "yes" } else { "no" }.into(),
        user.tokens.to_string(),
    ]
}

pub async fn run(client: &Client, command: UserCommand, format: Format) -> Result<()> {
    match command {
        UserCommand::Add { name, role, scope, reason } => {
            let role = role.to_wire().into();
            let scope = Some(scope.into());
            let user = Some(v1::User { name: name.clone(), role, scope, ..v1::User::default() });
            let reason = Some(audit_reason(reason));
            let request = v1::AddUserRequest { user, reason, request_id: request_id() };
            client.call_repeatable(async |c| Client::access(c).add_user(request.clone()).await).await?;
            show(client, &name, format).await
        }
        UserCommand::List => {
            let users = users(client).await?;
            Ok(format.many(&users, table)?)
        }
        UserCommand::Show { name } => show(client, &name, format).await,
        UserCommand::Grant { name, role, scope, reason } => {
            let role = role.map_or(v1::UserRole::Unspecified, UserRole::to_wire);
            let request = v1::ChangeRightsRequest {
                user: name.clone(),
                role: role.into(),
                granted: Some(scope.into()),
                reason: Some(audit_reason(reason)),
                request_id: request_id(),
                ..v1::ChangeRightsRequest::default()
            };
            client.call_repeatable(async |c| Client::access(c).change_rights(request.clone()).await).await?;
            show(client, &name, format).await
        }
        UserCommand::Revoke { name, scope, reason } => {
            // A mistyped name would revoke nothing. This only warns, so a failure to list users is ignored.
            if let Some(user) = users(client).await.unwrap_or_default().iter().find(|user| user.name == name)
            {
                scope.not_granted(user).for_each(output::warn);
            }
            let request = v1::ChangeRightsRequest {
                user: name.clone(),
                revoked: Some(scope.into()),
                reason: Some(audit_reason(reason)),
                request_id: request_id(),
                ..v1::ChangeRightsRequest::default()
            };
            client.call_repeatable(async |c| Client::access(c).change_rights(request.clone()).await).await?;
            show(client, &name, format).await
        }
        UserCommand::Remove { name, why } => {
            // Asked first, because a user who removes itself has no login afterwards.
            let doubt = doubt_of_issuers(client, &name).await;
            removal::run(client, name, why, format).await?;
            if let Some(doubt) = doubt {
                output::warn(doubt);
            }
            Ok(())
        }
        UserCommand::Password { name, remove, reason } => {
            let password_hash = if remove { String::new() } else { hash(&read_password(&name)?) };
            let user = name.clone();
            let reason = Some(audit_reason(reason));
            let request = v1::SetPasswordRequest { user, password_hash, reason, request_id: request_id() };
            client.call_repeatable(async |c| Client::access(c).set_password(request.clone()).await).await?;
            done(format, &name, if remove { "password removed" } else { "password set" })
        }
        UserCommand::Enforce { state, dry_run: _, reason } => match state {
            Some(state) => enforce(client, state == OnOff::On, reason, format).await,
            // The arguments allow a missing state only with --dry-run.
            None => dry_run(client, format).await,
        },
    }
}

/// Returns a warning if the user is an admin, and may have issued tokens that do not record their issuer.
async fn doubt_of_issuers(client: &Client, name: &str) -> Option<String> {
    let users = users(client).await.ok()?;
    let admin = users.iter().find(|user| user.name == name && user.role == Role::Admin.name())?;
    token::unknown_issuers(&admin.name, &token::all_tokens(client).await.ok()?, node::host::wall_ms())
}

fn done(format: Format, user: &str, done: &str) -> Result<()> {
    Ok(format.one(&Done { user, done }, |_| format!("{user}: {done}"))?)
}

async fn users(client: &Client) -> Result<Vec<User>, Failure> {
    let listed =
        client.call_any(async |c| Client::access(c).list_users(v1::ListUsersRequest {}).await).await?;
    Ok(listed.users.into_iter().map(User::from).collect())
}

async fn show(client: &Client, name: &str, format: Format) -> Result<()> {
    let found = users(client).await?.into_iter().find(|user| user.name == name);
    let none = || {
        Failure::new(
            Exit::NotFound,
            "UNKNOWN_USER",
            format!("there is no user {}", text::printable(name)),
            "tenure user list",
        )
    };
    Ok(format.one(&found.ok_or_else(none)?, |user| table(std::slice::from_ref(user)))?)
}

fn table(users: &[User]) -> Table {
    let mut table = Table::with_head(&["name", "role", "leases", "accounts", "password", "tokens"]);
    users.iter().for_each(|user| table.row(cells(user)));
    table
}

/// Reads a password without showing it, or the first line of standard input.
fn read_password(name: &str) -> Result<String, Failure> {
    let unreadable = |error: std::io::Error| Failure::usage(format!("the password cannot be read: {error}"));
    let password = if std::io::stdin().is_terminal() {
        rpassword::prompt_password(format!("Password of {name}: ")).map_err(unreadable)?
    } else {
        let mut line = String::new();
        std::io::stdin().lock().read_line(&mut line).map_err(unreadable)?;
        line.trim_start_matches(text::file::MARK).trim_end_matches(['\r', '\n']).to_owned()
    };

    match password.len() {
        0 => Err(Failure::usage("the password is empty".into())),
        1..=PASSWORD_BYTES_MAX => Ok(password),
        bytes => Err(Failure::usage(format!(
            "the password has {bytes} bytes, and a login takes at most {PASSWORD_BYTES_MAX}"
        ))),
    }
}

fn hash(password: &str) -> String {
    access::password::hash(password.as_bytes(), rand::random()).as_str().to_owned()
}

#[derive(Serialize)]
struct Enforced {
    enforced: bool,
    /// Whether the command changed anything.
    changed: bool,
    /// Nodes that have applied it.
    nodes: Vec<String>,
    /// Nodes that did not answer. They apply it before they serve clients again.
    unreachable: Vec<String>,
}

/// Turns the enforcement of permissions on or off, and reports which members have applied the change.
async fn enforce(client: &Client, enforced: bool, reason: String, format: Format) -> Result<()> {
    let reason = Some(audit_reason(reason));
    let request = v1::EnforceRequest { enforced, reason, request_id: request_id() };
    let changed =
        client.call_repeatable(async |c| Client::access(c).enforce(request.clone()).await).await?.changed;

    // The change is committed, but each node enforces by the state that it has applied. So poll them all.
    let members = members(client).await?;
    let deadline = Instant::now() + APPLIED_WITHIN;
    let wait = members.channels().map(async |(address, channel)| {
        loop {
            let asked = async { Client::access(channel.clone()).who_am_i(v1::WhoAmIRequest {}).await };
            match timeout(NODE_TIMEOUT, asked).await {
                Ok(Ok(answer)) if answer.get_ref().enforced == enforced => return Ok(address.clone()),
                Ok(Ok(_)) if Instant::now() < deadline => sleep(APPLIED_POLL).await,
                _ => return Err(address.clone()),
            }
        }
    });

    let mut nodes = Vec::new();
    let mut unreachable = Vec::new();
    for applied in join_all(wait).await {
        match applied {
            Ok(address) => nodes.push(address),
            Err(address) => unreachable.push(address),
        }
    }

    let enforced = Enforced { enforced, changed, nodes, unreachable };
    Ok(format.one(&enforced, |outcome| {
        let state = if outcome.enforced { "enforced" } else { "not enforced" };
        let mut text = format!("permissions are {state} on {}", outcome.nodes.join(", "));
        if !outcome.unreachable.is_empty() {
            text += &format!(
                "\nno answer from {}: it applies this before it serves clients",
                outcome.unreachable.join(", ")
            );
        }
        text
    })?)
}

/// Returns a client for all members, also those that are not among the endpoints.
pub async fn members(client: &Client) -> Result<Client, Failure> {
    let members = client.call_any(async |c| Client::cluster(c).members(v1::MembersRequest {}).await).await?;
    Ok(client.at(members.members.into_iter().map(|member| member.api).collect())?)
}

/// Lists the requests that enforcement would have refused. Each node counts its own, so all are asked.
async fn dry_run(client: &Client, format: Format) -> Result<()> {
    let members = members(client).await?;
    let ask = members.channels().map(async |(address, channel)| {
        let asked = async { Client::access(channel.clone()).dry_run(v1::DryRunRequest {}).await };
        (address, timeout(NODE_TIMEOUT, asked).await)
    });

    // Sum the counts of all nodes by user, client address and call.
    let mut rows: BTreeMap<(String, String, String), v1::WouldBeRefused> = BTreeMap::new();
    for (address, answer) in join_all(ask).await {
        let answer = match answer {
            Ok(Ok(answer)) => answer.into_inner(),
            // A status with a reason code is the node's refusal, and not a failure of the connection.
            Ok(Err(status)) if api::reason_of(&status).is_some() => {
                return Err(Failure::from_status(status).into());
            }
            Ok(Err(_)) | Err(_) => {
                output::warn(format_args!("no answer from {address}; its requests are missing"));
                continue;
            }
        };
        if answer.truncated {
            output::warn(format_args!("{address} has more kinds of requests than it lists"));
        }
        for row in answer.refusals {
            let key = (row.user.clone(), row.address.clone(), row.call.clone());
            let sum = rows.entry(key).or_insert_with(|| v1::WouldBeRefused { count: 0, ..row.clone() });
            sum.count += row.count;
            sum.last_ms = sum.last_ms.max(row.last_ms);
        }
    }

    let rows: Vec<WouldBeRefused> = rows.into_values().map(WouldBeRefused::from).collect();
    Ok(format.many(&rows, |rows| {
        let mut table = Table::with_head(&["user", "address", "request", "count", "last", "reason"]);
        for WouldBeRefused { user, address, request, reason, count, last_at } in rows {
            let user = user.as_deref().unwrap_or("(not logged in)");
            table.row([
                user,
                address,
                request,
                &count.to_string(),
                last_at.as_deref().unwrap_or_default(),
                reason,
            ]);
        }
        table
    })?)
}
