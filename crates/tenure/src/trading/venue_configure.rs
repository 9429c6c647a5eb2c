//! `tenure venue configure`: sets position mode, margin types and leverages of a futures account at the
//! exchange to the desk's.
//!
//! It changes only the differences that it has shown. A node sends the changes, because the API key stays
//! there.

use anyhow::Result;
use api::venue::{SETTING_CHANGES_MAX, describe_difference};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash, say};
use domain::{AccountId, VenueId};
use node::inspector::CHECK_TIMEOUT;
use serde::Serialize;
use tenure_client::{CALL_TIMEOUT, Channel, Client, is_unreachable};
use tokio::time::timeout;
use tonic::Status;
use wire::v1::{self, SettingResult};

use super::venue::with_remedy;
use crate::args::Why;
use crate::command::confirmed;

#[derive(clap::Args, Debug)]
pub struct Configure {
    /// Name of the venue.
    venue: VenueId,
    /// A futures account of the venue.
    #[arg(long)]
    account: AccountId,
    /// Only show the differences.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    why: Why,
}

#[derive(Serialize)]
struct Row {
    setting: String,
    symbol: Option<String>,
    /// The value before the change.
    exchange: String,
    desk: String,
    result: &'static str,
    message: String,
    next: String,
}

pub(super) async fn run(client: &Client, command: Configure, format: Format) -> Result<()> {
    let Configure { venue, account, dry_run, why } = command;
    let request = v1::ConfigureVenueRequest {
        venue: venue.to_string(),
        account: account.to_string(),
        ..Default::default()
    };
    // A request without confirmed differences only compares.
    let (node, found) = compare(client, &request).await?;

    if found.is_empty() && !format.is_json() {
        say(&format!("account {account} has the settings of the desk; nothing to change"));
        return Ok(());
    }
    if found.is_empty() || dry_run {
        return Ok(format.many(&Vec::from_iter(found.into_iter().map(Row::from)), table)?);
    }

    let differences = Vec::from_iter(found.into_iter().filter_map(|change| change.difference));
    let listed =
        String::from_iter(differences.iter().map(|shown| format!("\n  {}", describe_difference(shown))));
    let question = format!("At {venue}, for account {account}:{listed}\nSet the values of the desk?");
    let reason = Some(confirmed(client, why, &question).await?);

    // The results of earlier calls are printed also if a later one fails.
    let mut changes = Vec::new();
    let mut failure = None;
    for part in differences.chunks(SETTING_CHANGES_MAX) {
        let request =
            v1::ConfigureVenueRequest { confirmed: part.into(), reason: reason.clone(), ..request.clone() };
        match call(&node, request).await {
            // Only the results for this part are kept, so that no setting is listed twice.
            Ok(answered) => changes.extend(answered.into_iter().filter(|change| is_about(change, part))),
            Err(status) => {
                failure = Some(refusal(status));
                break;
            }
        }
    }

    let verdict = match failure {
        Some(failure) => Err(failure),
        None => verdict(&changes),
    };
    format.many(&Vec::from_iter(changes.into_iter().map(Row::from)), table)?;
    Ok(verdict?)
}

/// Returns the first node that can be reached, with the differences that it finds.
async fn compare(
    client: &Client,
    request: &v1::ConfigureVenueRequest,
) -> Result<(Channel, Vec<v1::SettingChange>), Failure> {
    let mut unreachable = None;
    for (address, node) in client.with_keepalive().channels() {
        match call(node, request.clone()).await {
            Ok(found) => return Ok((node.clone(), found)),
            Err(status) if is_unreachable(&status) => {
                unreachable = Some(Failure::unreachable(address, &status))
            }
            Err(status) => return Err(refusal(status)),
        }
    }
    Err(unreachable.expect("a client has an endpoint"))
}

async fn call(node: &Channel, request: v1::ConfigureVenueRequest) -> Result<Vec<v1::SettingChange>, Status> {
    // The node visits the exchange twice: before its audit record, and after it.
    let mut venues = Client::venues(node.clone());
    let answer = timeout(2 * CHECK_TIMEOUT + CALL_TIMEOUT, venues.configure(request)).await;
    let answer = answer.map_err(|_| Status::deadline_exceeded("timeout: no answer"))??;
    Ok(answer.into_inner().changes)
}

/// Returns whether a change concerns one of these settings, whatever its values are by now.
fn is_about(change: &v1::SettingChange, settings: &[v1::SettingDifference]) -> bool {
    let Some(found) = &change.difference else { return false };
    settings.iter().any(|shown| shown.setting == found.setting && shown.symbol == found.symbol)
}

fn refusal(status: Status) -> Failure {
    with_remedy(Failure::from_status(status))
}

/// Fails with the first setting that may still differ.
fn verdict(changes: &[v1::SettingChange]) -> Result<(), Failure> {
    let Some(failed) = changes.iter().find(|change| change.result() != SettingResult::Changed) else {
        return Ok(());
    };
    let what = failed.difference.as_ref().map(describe_difference).unwrap_or_default();
    let v1::SettingChange { message, next, .. } = failed;
    Err(match failed.result() {
        SettingResult::Refused => Failure::new(Exit::Conflict, "REFUSED", format!("{what}: {message}"), next),
        SettingResult::Differs => {
            let message = format!("{what}, which is not what was confirmed; it was left as it is");
            Failure::new(Exit::Conflict, "CONFLICT", message, "run this again")
        }
        _ => {
            Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", format!("{what}, or was changed: {message}"), next)
        }
    })
}

fn table(rows: &[Row]) -> Table {
    let mut table = Table::with_head(&["setting", "symbol", "exchange", "desk", "result"]);
    for Row { setting, symbol, exchange, desk, result, message, next: _ } in rows {
        let result = if message.is_empty() { (*result).to_owned() } else { format!("{result}: {message}") };
        table.row([setting.clone(), or_dash(symbol.as_ref()), exchange.clone(), desk.clone(), result]);
    }
    table
}

impl From<v1::SettingChange> for Row {
    fn from(change: v1::SettingChange) -> Self {
        let result = match change.result() {
            SettingResult::Differs => "differs",
            SettingResult::Changed => "changed",
            SettingResult::Refused => "refused",
            SettingResult::Unknown | SettingResult::Unspecified => "unknown",
        };
        let v1::SettingChange { difference, message, next, result: _ } = change;
        let v1::SettingDifference { setting, symbol, exchange_value, desk_value } =
            difference.unwrap_or_default();
        Self { setting, symbol, exchange: exchange_value, desk: desk_value, result, message, next }
    }
}
