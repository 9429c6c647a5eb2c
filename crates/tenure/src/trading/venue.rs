//! `tenure venue check`: lets each node at the endpoints try its exchanges, or tries them from a node's
//! config file. It places no order.
//!
//! A critical result ends the command with exit code 1.

use std::path::PathBuf;

use anyhow::Result;
use api::venue::LocalVenues;
use clap::Subcommand;
use cli_common::failure::Failure;
use cli_common::hint::for_target;
use cli_common::output::Format;
use domain::VenueId;
use futures_util::future::join_all;
use node::inspector::{CHECK_TIMEOUT, Inspector};
use tenure_client::{CALL_TIMEOUT, Channel, Client, is_unreachable};
use tokio::time::timeout;
use tonic::{Response, Status};
use wire::v1;
use wire::v1::venue_service_client::VenueServiceClient;

use super::break_glass::cancel::{self, CancelAll};
use super::break_glass::show::{self, Show};
use super::venue_configure::{self, Configure};
use crate::command::check_result::{self, CheckResult, Level};

#[derive(Subcommand, Debug)]
pub enum VenueCommand {
    /// Make each node at the endpoints test its routes to the exchanges, their clocks, its API keys, the
    /// event streams and the settings of futures accounts. Places no order. Exit code 1 if a node could not
    /// trade.
    Check {
        /// Name of the venue. Default: all in the node's config file.
        venue: Option<VenueId>,
        /// Check from this machine with a node's config file, without a cluster.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Set position mode, margin types and leverages of a futures account at the exchange to those of the
    /// desk.
    Configure(Configure),
    /// Cancel the cluster's orders at the exchanges with one node's config file, when the cluster is
    /// unavailable. Orders that were placed by hand stay.
    CancelAll(CancelAll),
    /// List balances, futures positions and open orders at the exchanges with one node's config file, when
    /// the cluster is unavailable. Exit code 1 if a list could not be read.
    Show(Show),
}

pub async fn run(client: &Client, command: VenueCommand, format: Format) -> Result<()> {
    let (venue, config) = match command {
        VenueCommand::Check { venue, config } => (venue, config),
        VenueCommand::Configure(command) => return venue_configure::run(client, command, format).await,
        VenueCommand::CancelAll(command) => return cancel::run(command, format).await,
        VenueCommand::Show(command) => return show::run(command, format).await,
    };
    let results = match config {
        Some(file) => {
            // The filter selects the accounts to check: here all in the file.
            let checked = Inspector::of_file(&file)?.check(venue, Box::new(|_| true)).await;
            checked.map_err(failure)?.into_iter().map(CheckResult::from).collect()
        }
        None => ask_nodes(client, venue).await?,
    };
    check_result::report(&results, format)
}

/// Returns the results of all nodes, and a critical one for each node that made no check. Fails if none made
/// one.
async fn ask_nodes(client: &Client, venue: Option<VenueId>) -> Result<Vec<CheckResult>, Failure> {
    let ask = async |(_, channel): &(String, Channel)| ask_node(channel, venue.as_ref()).await;
    let answers = join_all(client.with_keepalive().channels().map(ask)).await;

    let none_checked = answers.iter().all(Result::is_err);
    let mut results = Vec::new();
    let mut failures = Vec::new();
    for ((address, _), answer) in client.channels().zip(answers) {
        match answer {
            Ok(answer) => results.extend(answer.findings.into_iter().map(CheckResult::from)),
            Err(status) if none_checked && is_unreachable(&status) => {
                failures.push(Failure::unreachable(address, &status));
            }
            Err(status) if none_checked => failures.push(failure(status)),
            Err(status) => {
                let Failure { message, next, .. } = failure(status);
                results.push(CheckResult::new(address, "node", Level::Critical, message, next));
            }
        }
    }
    if none_checked { Err(Failure::of_all_nodes(failures)) } else { Ok(results) }
}

/// Lets one node check a venue, or all of its venues.
pub async fn ask_node(channel: &Channel, venue: Option<&VenueId>) -> Result<v1::CheckVenueResponse, Status> {
    let mut node = VenueServiceClient::new(channel.clone());
    let request = v1::CheckVenueRequest { venue: venue.map(ToString::to_string) };
    let answer = timeout(CHECK_TIMEOUT + CALL_TIMEOUT, node.check(request)).await;
    answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("timeout: no answer"))).map(Response::into_inner)
}

fn failure(status: Status) -> Failure {
    with_remedy(Failure::from_status(status))
}

/// Corrects the remedy for a refusal of `VenueService`, whose names come from a node's config file and not
/// from the desk.
pub fn with_remedy(failure: Failure) -> Failure {
    match failure.reason.as_str() {
        "UNKNOWN_NAME" => Failure { next: "correct the name, or the node's config file".into(), ..failure },
        "REFUSED" => Failure { next: "tenure venue check".into(), ..failure },
        _ => failure,
    }
}

impl From<v1::VenueFinding> for CheckResult {
    fn from(result: v1::VenueFinding) -> Self {
        let status = match result.level() {
            v1::FindingLevel::Ok => Level::Ok,
            v1::FindingLevel::Warning => Level::Warning,
            v1::FindingLevel::Critical | v1::FindingLevel::Unspecified => Level::Critical,
        };
        let v1::VenueFinding { node, check, subject, message, next, level: _ } = result;
        Self { node, check, subject: Some(subject), status, message, next: for_target(&next) }
    }
}
