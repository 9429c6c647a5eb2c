//! Adds a bot's strategy to the desk file and to the cluster's desk.
//!
//! It applies that strategy alone. Other edits of the file stay unapplied, and other changes of the cluster's
//! desk stay in force.

use anyhow::Result;
use cli_common::audit::audit_reason;
use cli_common::failure::{Exit, Failure};
use cli_common::requests::{explain_skipped_init, show_desk};
use tenure_client::{Client, request_id};
use wire::v1;

use super::{Bot, conflict};
use crate::desk_file::{self, DeskFile};
use crate::folder::Folder;
use crate::{shell, tokens};

pub(super) struct Strategy<'a> {
    folder: &'a Folder,
    client: &'a Client,
    /// The extended file and the change of the desk; `None` if the cluster has the strategy as it should be.
    change: Option<(DeskFile, v1::ApplyRequest)>,
    /// The notes for the operator, once the change is made.
    notes: Vec<String>,
}

impl<'a> Strategy<'a> {
    /// Finds the change, and lets the cluster check it.
    pub(super) async fn check(
        folder: &'a Folder,
        client: &'a Client,
        bot: &Bot,
        account: &str,
    ) -> Result<Self> {
        let path = folder.path(desk_file::NAME);
        let mut file = DeskFile::open(path.display().to_string(), folder.read(desk_file::NAME)?)?;
        if file.account(account).is_none() {
            let next = format!("tenure setup account {} {} …", shell::path(folder.directory()), account);
            return Err(not_found(format!("{} has no account {}", path.display(), account), &next));
        }

        let context = format!("tenure --context {}", folder.cluster());
        let shown = match show_desk(client).await {
            Ok(shown) => shown,
            Err(failure) => {
                let failure = Failure { next: format!("{context} status   # the nodes must run"), ..failure };
                return Err(explain_skipped_init(client, failure, &format!("{context} init")).await.into());
            }
        };
        let mut desk = shown.configuration.unwrap_or_default();
        if !desk.accounts.iter().any(|known| known.id == account) {
            let next = format!("{context} desk apply {} --reason WHY", shell::path(&path));
            return Err(not_found(format!("the cluster's desk has no account {} yet", account), &next));
        }

        for strategy in desk.strategies.iter().chain(file.strategies()) {
            check_compatible(strategy, bot, account)?;
        }

        // A strategy that the cluster has can lack only its standby. A new one is added to the file, unless
        // the file has it already.
        let mut notes = vec![format!("the desk has the new strategy {}", bot.name)];
        let has_new_standby = file.add_bot_settings(&bot.name, account)?;
        if let Some(strategy) = desk.strategies.iter_mut().find(|strategy| strategy.id == bot.name) {
            // The cluster follows only a `standbys_min` that this run has added to the file, and only from 0.
            if !has_new_standby || strategy.standbys_min > 0 {
                return Ok(Self { folder, client, change: None, notes: Vec::new() });
            }
            strategy.standbys_min = 1;
            notes = vec![format!("the strategy {} now has standbys_min = 1", bot.name)];

            let in_file = file.strategy(&bot.name).and_then(|it| it.cancel_after_lease_loss_ms);
            if let Some(delay_ms) = in_file.filter(|_| strategy.cancel_after_lease_loss_ms.is_none()) {
                strategy.cancel_after_lease_loss_ms = Some(delay_ms);
                notes.push(format!("it also has cancel_after_lease_loss_ms = {delay_ms}"));
            }
        } else if file.strategy(&bot.name).is_none() {
            file.add_bot(&bot.name, account)?;
        }

        // Only this strategy is copied from the file, so its other edits stay unapplied.
        if !desk.strategies.iter().any(|strategy| strategy.id == bot.name) {
            check_owner(&desk, &file, bot, account)?;
            desk.strategies.extend(file.strategy(&bot.name).cloned());
        }

        let request = v1::ApplyRequest {
            configuration: Some(desk),
            dry_run: true,
            reason: Some(audit_reason(bot.reason())),
            request_id: request_id(),
            expected: Some(shown.revision),
        };
        let tried = client.call_any(async |node| Client::config(node).apply(request.clone()).await).await;
        tried.map_err(Failure::from)?;
        Ok(Self { folder, client, change: Some((file, request)), notes })
    }

    /// Makes the change, and returns the notes about it.
    pub(super) async fn apply(self) -> Result<Vec<String>> {
        let Some((mut file, request)) = self.change else { return Ok(Vec::new()) };

        // The file comes first: without the strategy, applying it would remove the bot.
        self.folder.write(desk_file::NAME, file.text())?;

        let request = v1::ApplyRequest { dry_run: false, request_id: request_id(), ..request };
        let applied = self.client.call(async |node| Client::config(node).apply(request.clone()).await).await;
        let revision = applied.map_err(tokens::repeatable)?.revision;

        // The file notes the new revision, or `desk apply` would take this change for one made elsewhere.
        file.follow(request.expected(), &revision);
        self.folder.write(desk_file::NAME, file.text())?;

        Ok(self.notes)
    }
}

/// Refuses a bot that does not fit a strategy of its name, or that has the lease of another one.
fn check_compatible(strategy: &v1::Strategy, bot: &Bot, account: &str) -> Result<()> {
    let v1::Strategy { id, lease, accounts, .. } = strategy;
    if *id == bot.name {
        if *lease == bot.name && accounts.iter().any(|id| id == account) {
            return Ok(());
        }
        let message = format!(
            "the strategy {id} exists, with the lease {lease} and the accounts {}",
            accounts.join(", ")
        );
        return Err(conflict(message, "give the bot another name, or change that strategy in the desk file"));
    }

    if *lease == bot.name {
        return Err(conflict(
            format!("the strategy {id} has the lease {lease}"),
            "give the bot another name",
        ));
    }
    Ok(())
}

/// Refuses a bot for all symbols of a futures account, if some of them have an owner.
fn check_owner(desk: &v1::Configuration, file: &DeskFile, bot: &Bot, account: &str) -> Result<()> {
    let is_futures = desk.accounts.iter().any(|known| known.id == account && known.futures.is_some());
    // A strategy without a list of symbols trades all of them.
    let wants_all = file.strategy(&bot.name).is_some_and(|strategy| strategy.symbols.is_empty());
    let owner = desk.strategies.iter().find(|strategy| strategy.accounts.iter().any(|id| id == account));
    let Some(v1::Strategy { id, .. }) = owner.filter(|_| is_futures && wants_all) else { return Ok(()) };

    let message =
        format!("each symbol of the futures account {} belongs to one strategy, and {id} has some", account);
    let next =
        format!("name the bot {id}, or give each strategy its own `symbols` in the desk file, and apply it");
    Err(conflict(message, &next))
}

fn not_found(message: String, next: &str) -> anyhow::Error {
    Failure::new(Exit::NotFound, "UNKNOWN_NAME", format!("{message}; nothing was changed"), next).into()
}
