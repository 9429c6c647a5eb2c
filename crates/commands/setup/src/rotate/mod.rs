//! `tenure setup rotate`: replaces the access tokens of a set-up folder, in two steps.
//!
//! The first step issues new tokens and writes them, while the old ones stay valid. Once the machines have
//! the new ones, `--finish` revokes the old ones. Both steps can be repeated, also after an interruption, and
//! a repetition issues no further token. [`state`] is the file between them, [`life`] decides when a new
//! token expires, and [`in_use`] whether an old one can go.

mod in_use;
mod life;
pub(crate) mod state;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use cli_common::confirmation;
use node::host::wall_ms;
use text::rfc3339_clamped;
use wire::v1;

use self::in_use::IDLE_DEFAULT;
use self::life::{Life, Lives};
use self::state::{Replaced, State};
use crate::folder::{ADMIN_TOKEN, BACKUP_TOKEN, BOTS, Folder};
use crate::report::Report;
use crate::tokens::{self, ADMIN, Cluster, PULLER, Running};
use crate::{block_on, bot, complete, refusal, rollout, shell};

#[derive(clap::Args, Debug)]
pub struct Rotate {
    /// The set-up folder. Its cluster must run.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Time until the new tokens expire, such as 90d, or never. Default: each lives as long as the one
    /// that it replaces.
    #[arg(long, value_name = "DURATION", value_parser = Life::parse, conflicts_with = "finish")]
    expires: Option<Life>,
    /// Revoke the old tokens, after all machines have the new ones.
    #[arg(long)]
    finish: bool,
    /// Also revoke the tokens of these users that the folder never had, such as those of a lost folder.
    #[arg(long, requires = "finish")]
    others: bool,
    /// Time for which no client may have used an old token. The default outlasts the hour between two
    /// backups; 0s revokes without a check.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    #[arg(default_value = IDLE_DEFAULT, requires = "finish")]
    idle: Duration,
    /// Reason for the change, kept in the audit history.
    #[arg(long, default_value = "setup rotate")]
    reason: String,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

/// A user whose token the folder has.
struct Login {
    user: String,
    is_bot: bool,
    /// The files with the token. Machines get the first one.
    copies: Vec<PathBuf>,
}

pub(crate) fn run(rotate: &Rotate) -> Result<Report> {
    let folder = Folder::open(&rotate.directory)?;
    folder.check_node_files()?;
    block_on(async {
        let client = folder.client()?;
        let cluster = Running::connect(&folder, &client, rotate.reason.clone()).await?;
        rotate.on(&folder, &cluster).await
    })
}

impl Rotate {
    pub(crate) async fn on(&self, folder: &Folder, cluster: &impl Cluster) -> Result<Report> {
        if self.finish {
            self.revoke_old(folder, cluster).await
        } else {
            self.issue_new(folder, cluster).await
        }
    }

    async fn issue_new(&self, folder: &Folder, cluster: &impl Cluster) -> Result<Report> {
        let mut state = State::read(folder)?;
        let listed = cluster.tokens().await?;
        let logins = logins(folder)?;
        let lives = Lives::read(folder, cluster, &listed, &logins).await?;

        let mut notes = Vec::new();
        for login in logins {
            let user = &login.user;
            if cluster.user(user).is_none() {
                notes.push(format!("{user} was left out: the cluster has no such user"));
                continue;
            }

            // A rotation that was not finished continues with its token, if that is still fit.
            let earlier = match state.new.get(user) {
                Some(token) => find(cluster, &listed, user, token).await?,
                None => None,
            };
            match earlier.filter(|earlier| self.is_fit(earlier)) {
                Some(earlier) => {
                    notes.push(format!("{user} keeps token {} of the unfinished rotation", earlier.id))
                }
                None => {
                    let life = self.expires.unwrap_or_else(|| lives.next_of(&login));
                    let expires_ms = life.end_ms(wall_ms());
                    let id = issue(folder, cluster, &login, expires_ms, &mut state).await?;

                    let end = expires_ms.map(|end| format!(", and expires at {}", rfc3339_clamped(end)));
                    notes.push(format!("token {id} was issued for {user}{}", end.unwrap_or_default()));
                }
            }
            write_copies(folder, cluster, &listed, &login, &mut state).await?;
        }

        if cluster.user(PULLER).is_some_and(|user| user.role() == v1::UserRole::Admin) {
            notes.push(format!(
                "the user {PULLER} is an admin, and needs less: docs/security.md#users-and-roles"
            ));
        }
        notes.push(format!(
            "the old tokens stay valid until the last command below, which needs them unused for {IDLE_DEFAULT}"
        ));

        // The admin's token of a lost folder is valid too, and the rebuilt folder never had it.
        let flags = if state.has_new_authority { "--finish --others" } else { "--finish" };
        let mut next = rollout::everywhere(folder)?;
        next.push(format!("tenure setup rotate {} {flags}", shell::path(folder.directory())));
        Ok(folder.report(notes, next))
    }

    /// Returns whether a token expires as the flags ask, and has most of its life ahead.
    fn is_fit(&self, token: &v1::AccessToken) -> bool {
        match (token.expires_ms, self.expires) {
            (None, Some(Life::Millis(_))) | (Some(_), Some(Life::Unlimited)) => false,
            (None, _) => true,
            (Some(expires_ms), _) => wall_ms() < token.issued_ms.midpoint(expires_ms),
        }
    }

    async fn revoke_old(&self, folder: &Folder, cluster: &impl Cluster) -> Result<Report> {
        let mut state = State::read(folder)?;

        // An expired token logs in no more, but counts towards the cluster's limit.
        let is_due = |token: &v1::AccessToken| {
            self.others || is_expired(token) || state.replaced.contains(&Replaced::of(token))
        };

        let current = current_ids(folder, cluster, &state).await?;
        let mut listed = cluster.tokens().await?;
        listed.retain(|token| current.get(&token.user).is_some_and(|id| *id != token.id));
        let (due, others): (Vec<_>, Vec<_>) = listed.into_iter().partition(is_due);
        in_use::refuse(cluster, &due, self.idle).await?;

        if !due.is_empty() && !self.yes {
            let question =
                "Revoke the old tokens? A machine that has not installed its folder again loses its login.";
            confirmation::ask(&folder.description()?, question)?;
        }

        state.replaced.extend(due.iter().map(Replaced::of));
        state.write(folder)?;
        tokens::retire(folder, &Vec::from_iter(state.replaced.iter().map(Replaced::label)))?;

        let mut notes = Vec::new();
        for v1::AccessToken { id, user, .. } in &due {
            cluster.revoke(*id).await?;
            notes.push(format!("token {id} of {user} is revoked"));
        }
        for v1::AccessToken { id, user, .. } in &others {
            notes.push(format!(
                "token {id} of {user} stays valid: this folder never had it; --others revokes it"
            ));
        }

        let mut next = Vec::new();
        if !state.new.is_empty() {
            if state.has_new_authority {
                next.push(format!("tenure setup renew {} --new-keys", shell::path(folder.directory())));
            }
            state = State { replaced: state.replaced, ..State::default() };
            state.write(folder)?;
        }

        let mut report = folder.report(notes, next);
        report.changed |= !due.is_empty();
        Ok(report)
    }
}

fn is_expired(token: &v1::AccessToken) -> bool {
    token.expires_ms.is_some_and(|expires_ms| expires_ms <= wall_ms())
}

fn logins(folder: &Folder) -> Result<Vec<Login>> {
    let mut logins = Vec::new();
    for (user, file) in [(ADMIN, ADMIN_TOKEN), (PULLER, BACKUP_TOKEN)] {
        logins.push(Login { user: user.to_owned(), is_bot: false, copies: complete::token_copies(file) });
    }
    for user in complete::bots(folder)? {
        let copies = vec![Path::new(BOTS).join(&user).join(bot::TOKEN)];
        logins.push(Login { user, is_bot: true, copies });
    }
    Ok(logins)
}

/// Returns the entry of `listed` for a token, if it logs in as this user.
async fn find<'a>(
    cluster: &impl Cluster,
    listed: &'a [v1::AccessToken],
    user: &str,
    token: &str,
) -> Result<Option<&'a v1::AccessToken>> {
    let id = cluster.id_of(user, token).await?;
    Ok(listed.iter().find(|token| Some(token.id) == id))
}

/// Reads a token of the folder. The operator can have pasted it, with invisible characters.
fn read_token(folder: &Folder, file: &Path) -> Result<Option<String>> {
    Ok(folder.read(file)?.map(|token| text::characters::plain(&token)))
}

/// Issues a new token, and returns its id. The folder has it before the cluster does.
async fn issue(
    folder: &Folder,
    cluster: &impl Cluster,
    login: &Login,
    expires_ms: Option<i64>,
    state: &mut State,
) -> Result<u64> {
    let token = tokens::new_token();
    state.new.insert(login.user.clone(), token.clone());
    state.write(folder)?;

    cluster.issue(&login.user, &token, expires_ms).await
}

/// Writes a login's new token to its files. Each valid token that it displaces is noted first.
async fn write_copies(
    folder: &Folder,
    cluster: &impl Cluster,
    listed: &[v1::AccessToken],
    login: &Login,
    state: &mut State,
) -> Result<()> {
    let token = state.new[&login.user].clone();
    if !login.is_bot {
        tokens::admit(folder, &login.user, &token)?;
    }

    for copy in &login.copies {
        if let Some(old) = read_token(folder, copy)?.filter(|old| old.trim() != token.trim())
            && let Some(old) = find(cluster, listed, &login.user, &old).await?
        {
            state.replaced.insert(Replaced::of(old));
            state.write(folder)?;
        }
        folder.write(copy, &token)?;
    }
    Ok(())
}

/// Returns the id of each user's token in the folder. Fails unless the cluster accepts all of them, and the
/// first step is complete: otherwise the old tokens can be the only ones that work.
async fn current_ids(
    folder: &Folder,
    cluster: &impl Cluster,
    state: &State,
) -> Result<BTreeMap<String, u64>> {
    let mut ids = BTreeMap::new();
    for Login { user, copies, .. } in logins(folder)? {
        if cluster.user(&user).is_none() {
            continue;
        }

        let mut is_written = true;
        for copy in &copies {
            is_written &= folder.read(copy)?.as_ref() == state.new.get(&user);
        }
        let id = cluster.id_of(&user, &folder.require(&copies[0])?).await?;
        let Some(id) = id.filter(|_| is_written || state.new.is_empty()) else {
            let message = format!("the folder has no new, valid token of {user}; nothing was changed");
            let next = format!("tenure setup rotate {}", shell::path(folder.directory()));
            return Err(refusal("INCOMPLETE", message, &next));
        };
        ids.insert(user, id);
    }
    Ok(ids)
}
