//! `tenure desk …`: shows and changes the desk's configuration, which is replicated.
//!
//! `apply` begins with a dry run. If the file has errors, or the revision has changed since, the command
//! fails and nothing is applied.

use std::path::PathBuf;

use anyhow::Result;
use api::Reason;
use clap::{Args, Subcommand};
use cli_common::audit::audit_reason;
use cli_common::failure::Failure;
use cli_common::output::{self, Format, Table};
use cli_common::requests::show_desk;
use local_cluster::{EXAMPLE, example};
use serde::Serialize;
use setup::desk_file::TRACKS;
use tenure_client::{Client, request_id};
use tenure_json::config::{Applied, Shown};
use tenure_json::desk::Desk;
use tenure_json::switch::TradingDay;
use tonic::Response;
use wire::v1;

use super::desk_file::{self, DeskFile};
use super::desk_symbols::{self, Symbols};
use crate::args::Why;
use crate::command::confirmed;

#[derive(Subcommand, Debug)]
pub enum DeskCommand {
    /// Set the whole desk from a file: venues, accounts, strategies and limits. Removes everything that is
    /// not in the file.
    Apply(Apply),
    /// Show the desk in the format that `apply` reads.
    Show,
    /// Print an annotated example with every key. It works with `tenure dev`.
    Schema,
    /// Print the trading rules that an exchange publishes for its symbols, as tables for the desk file.
    Symbols(Symbols),
    /// Set the trading day back to today, after the clocks of the nodes were ahead. The counters of the day
    /// stay.
    SetDay {
        /// Reason for the change, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
}

#[derive(Args, Debug)]
pub struct Apply {
    /// TOML file in the format of `tenure desk schema`, or `-` for standard input.
    file: PathBuf,
    /// Show what would change, without applying it.
    #[arg(long)]
    dry_run: bool,
    /// Apply only if this is still the current revision, as `desk show` prints it. Default: the revision that
    /// `desk show` wrote into the file, or that a file of `tenure setup` tracks; without one, the revision at
    /// the start of the command.
    #[arg(long, value_name = "REVISION")]
    expected: Option<String>,
    /// Reason for the change, kept in the audit history.
    #[arg(long, required_unless_present = "dry_run", default_value_if("dry_run", "true", ""))]
    reason: Option<String>,
    /// Do not ask for confirmation before something is removed.
    #[arg(long)]
    yes: bool,
}

/// The body of an HTTP request that sets the desk.
#[derive(Serialize)]
struct Example {
    configuration: Desk,
}

pub async fn run(client: &Client, command: DeskCommand, format: Format) -> Result<()> {
    match command {
        DeskCommand::Apply(arguments) => apply(client, arguments, format).await,
        DeskCommand::Show => show(client, format).await,
        DeskCommand::Symbols(arguments) => desk_symbols::run(client, arguments, format).await,
        DeskCommand::SetDay { reason } => set_day(client, reason, format).await,
        DeskCommand::Schema => unreachable!("it asks no node"),
    }
}

/// Prints an annotated example rather than a JSON schema, because the next step is to copy and change it.
/// With JSON output it is the same desk.
pub fn schema(format: Format) -> Result<()> {
    Ok(format.one(&Example { configuration: example() }, |_| EXAMPLE)?)
}

async fn show(client: &Client, format: Format) -> Result<()> {
    Ok(format.one(&Shown::from(show_desk(client).await?), desk_file::render)?)
}

async fn set_day(client: &Client, reason: String, format: Format) -> Result<()> {
    let request = v1::SetDayRequest { reason: Some(audit_reason(reason)), request_id: request_id() };
    let v1::SetDayResponse { header: _, day, changed } =
        client.call(|c| async { Client::config(c).set_day(request.clone()).await }).await?;

    let state = if changed { "was set back to" } else { "is not ahead, and stays" };
    Ok(format.one(&TradingDay { day, changed }, |set| format!("the trading day {state} {}", set.day))?)
}

/// Applies a file to the desk. A dry run comes first, to show the changes and ask about removals. The change
/// itself is applied only if the revision is still the one that the dry run compared with.
async fn apply(client: &Client, arguments: Apply, format: Format) -> Result<()> {
    let Apply { file: path, dry_run, expected, reason, yes } = arguments;
    let file = DeskFile::read(&path)?;

    // The revision that the desk must still have: that of --expected, else of the file, else the current one.
    let is_revision_given = expected.is_some();
    let file_revision = file.revision().filter(|_| expected.is_none());
    let expected = match expected.or_else(|| file_revision.map(|(revision, _)| revision.to_string())) {
        Some(expected) => expected,
        None => show_desk(client).await?.revision,
    };
    let mut request = v1::ApplyRequest {
        configuration: Some(file.desk.clone().into()),
        dry_run: true,
        reason: None,
        request_id: request_id(),
        expected: Some(expected),
    };

    client.check_version().await?;

    // If the stale revision came from the file, the error names its line.
    let outdated = |failure: Failure| match file_revision {
        Some((_, line)) if failure.reason == Reason::StaleRevision.name() => file.outdated(line),
        _ => failure,
    };
    let tried = send(client, &file, &request).await.map_err(outdated)?;

    // A file of `tenure setup` tracks the revision that it was last applied as, and must not undo later
    // changes. --expected overrides that, and the example desk is not worth keeping.
    if !is_revision_given
        && let Some(conflict) = file.untracked_changes(request.expected(), &tried.changes)
        && !is_example(client, request.expected.clone()).await
    {
        return Err(conflict.into());
    }

    for warning in file.desk.retired_keys().iter().chain(&tried.warnings) {
        output::warn(file.located(warning));
    }
    if dry_run {
        return print(format, &Applied::new(tried, true));
    }

    // A change is a line of a diff, in which `- ` marks a removal.
    let mut removals: Vec<&str> =
        tried.changes.iter().map(String::as_str).filter(|change| change.starts_with("- ")).collect();
    // The example needs no confirmation: nobody wrote it, and `tenure desk schema` prints it again.
    if !removals.is_empty() && is_example(client, request.expected.clone()).await {
        removals.clear();
    }
    let why = Why { reason: reason.unwrap_or_default(), yes };
    request.reason = Some(if removals.is_empty() {
        crate::command::reason(why)
    } else {
        let question = format!("{}\nThese entries are not in the file. Remove them?", removals.join("\n"));
        confirmed(client, why, &question).await?
    });
    request.dry_run = false;
    let response = send(client, &file, &request).await.map_err(outdated)?;

    // The desk is applied, so a file that cannot take the new revision is only a warning.
    if let Err(error) = file.track(&path, &response.revision) {
        let path = path.display();
        let revision = &response.revision;
        output::warn(format_args!(
            "{path} cannot be updated ({error}); write {revision} into its line \"{TRACKS}…\""
        ));
    }
    print(format, &Applied::new(response, false))
}

/// Whether the desk with this revision is the example. Only a node knows the defaults that the example leaves
/// out.
async fn is_example(client: &Client, revision: Option<String>) -> bool {
    let request =
        v1::ApplyRequest { configuration: Some(example().into()), dry_run: true, ..Default::default() };
    // A revision follows from the content, and a dry run returns the one that the desk would get.
    let tried = client.call_any(|c| async { Client::config(c).apply(request.clone()).await }).await;
    tried.is_ok_and(|tried| Some(tried.revision) == revision)
}

/// Sends the request, and reports errors in the desk with their lines in the file.
async fn send(
    client: &Client,
    file: &DeskFile,
    request: &v1::ApplyRequest,
) -> Result<v1::ApplyResponse, Failure> {
    let call = async |channel| {
        match Client::config(channel).apply(request.clone()).await {
            // An invalid desk passes through the client as an answer, so that its status is kept whole.
            Err(status) if api::reason_of(&status) == Some(Reason::Invalid) => Ok(Response::new(Err(status))),
            answered => answered.map(|response| response.map(Ok)),
        }
    };

    // A dry run changes nothing, so it can be repeated at any node.
    let answered = if request.dry_run { client.call_any(call).await? } else { client.call(call).await? };
    answered.map_err(|status| {
        let all: Vec<String> = api::all_reasons(&status).into_iter().map(|(_, message)| message).collect();
        if all.is_empty() { Failure::from_status(status) } else { file.wrong(&all) }
    })
}

fn print(format: Format, applied: &Applied) -> Result<()> {
    Ok(format.one(applied, |applied| {
        let mut table = Table::default();
        for line in &applied.changes {
            table.row([line.clone()]);
        }
        match (applied.repeated, applied.changes.is_empty()) {
            (true, _) => table.row(["already applied by an earlier request"]),
            (false, true) => table.row(["no changes"]),
            (false, false) if applied.dry_run => table.row(["dry run: nothing was applied"]),
            (false, false) => table.row([format!("applied; revision {}", applied.revision)]),
        }
        table
    })?)
}
