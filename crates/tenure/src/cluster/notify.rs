//! `tenure notify`, and its subcommand `test`, which lets every node send a test message to each of its
//! receivers. The test needs no quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table};
use futures_util::future::join_all;
use tenure_client::Client;
use tenure_json::notification::NotificationTest;
use tokio::time::timeout;
use tonic::Status;
use wire::reason::reason_of;
use wire::v1;

use super::silence::{self, SetSilence};

/// Timeout of one node's tests: three requests to PagerDuty and a pause, of 10 s each, after a diagnosis.
const TEST_TIMEOUT: Duration = Duration::from_secs(45);

/// Extends the timeout of a node's status, so that a busy node does not count as down. Without a quorum each
/// node takes this long.
const STATUS_WAIT: Duration = Duration::from_secs(2);

#[derive(Subcommand, Debug)]
pub enum NotifyCommand {
    /// Send a test message from every node to every receiver, and show each result.
    Test {
        /// Test only the receiver with this name.
        #[arg(long, value_name = "NAME")]
        receiver: Option<String>,
    },
    /// Send no notifications about a code or a node for some time. The status still shows its problems.
    Silence(SetSilence),
    /// List the silences.
    Silences,
}

/// A node that should send.
struct Sender {
    name: String,
    /// The address at which it has answered, or the reason why it has not.
    address: Result<String, Failure>,
}

pub async fn run(client: &Client, command: NotifyCommand, format: Format) -> Result<()> {
    match command {
        NotifyCommand::Test { receiver } => test(client, receiver, format).await,
        NotifyCommand::Silence(arguments) => silence::set(client, arguments, format).await,
        NotifyCommand::Silences => silence::list(client, format).await,
    }
}

async fn test(client: &Client, receiver: Option<String>, format: Format) -> Result<()> {
    let request = v1::TestNotificationsRequest { receiver: receiver.clone().unwrap_or_default() };

    let senders = senders(client).await;
    let answers = join_all(senders.iter().map(|sender| test_at(client, sender, request.clone()))).await;
    // Without any answer no receiver is known, so there is no table to print.
    if answers.iter().all(Result::is_err) {
        return Err(Failure::of_all_nodes(answers.into_iter().filter_map(Result::err)).into());
    }

    let tests = rows(senders.iter().map(|sender| sender.name.as_str()).zip(answers).collect());
    if tests.is_empty() {
        let message = match receiver {
            Some(name) => format!("no node that answers has a receiver {name}"),
            None => "no node that answers has a receiver of notifications".into(),
        };
        let next = "tenure setup notify DIR KIND=FILE, or add [notify.NAME] to each config file; see docs/monitoring.md#get-notified";
        return Err(Failure::new(Exit::Error, "NO_RECEIVER", message, next).into());
    }

    format.many(&tests, table)?;
    let failed = tests.iter().filter(|test| !test.delivered).count();
    if failed > 0 {
        let message = format!("{failed} of {} test messages were not delivered", tests.len());
        let next = "correct the cause on that node, then: systemctl reload tenure";
        return Err(Failure::new(Exit::Error, "NOT_DELIVERED", message, next).into());
    }
    Ok(())
}

/// Returns the nodes at the endpoints, and the other members that they name. Before `init` there are no
/// members.
async fn senders(client: &Client) -> Vec<Sender> {
    let mut senders = BTreeMap::new();
    let mut members = Vec::new();
    let mut silent = Vec::new();
    for (address, status) in client.statuses(STATUS_WAIT).await {
        match status {
            Ok(status) => {
                let me = status.node.and_then(|node| node.member).unwrap_or_default();
                senders.insert(me.id, Sender { name: me.name, address: Ok(address) });
                members.extend(status.members);
            }
            Err(status) => silent.push(Sender { address: Err(failure(&address, status)), name: address }),
        }
    }
    if members.is_empty() {
        return senders.into_values().chain(silent).collect();
    }

    // A member that was a silent endpoint keeps that failure. The remaining ones are tried at their address.
    for v1::Member { id, name, api, .. } in members {
        let failure =
            silent.iter().find(|endpoint| endpoint.name == api).map(|endpoint| endpoint.address.clone());
        senders.entry(id).or_insert(Sender { name, address: failure.unwrap_or(Ok(api)) });
    }
    senders.into_values().collect()
}

async fn test_at(
    client: &Client,
    sender: &Sender,
    request: v1::TestNotificationsRequest,
) -> Result<Vec<v1::NotificationTest>, Failure> {
    let address = sender.address.clone()?;
    let client = client.at(vec![address.clone()]).map_err(Failure::from_status_of)?;
    let (_, channel) = client.channels().next().expect("it has one endpoint");

    let answer = timeout(TEST_TIMEOUT, Client::cluster(channel.clone()).test_notifications(request)).await;
    match answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("timeout: no answer"))) {
        Ok(answer) => Ok(answer.into_inner().tests),
        Err(status) => Err(failure(&address, status)),
    }
}

/// Returns a node's refusal as it is, and any other error as the silence of that one node.
fn failure(address: &str, status: Status) -> Failure {
    if reason_of(&status).is_some() {
        return Failure::from_status(status);
    }
    let message = format!("{address} does not answer: {}", status.message());
    Failure { message, ..Failure::unreachable(address, &status) }
}

/// Returns a row for each node and each receiver that any node has. A node that lacks one could not send the
/// alarm if it were the last.
fn rows(answers: Vec<(&str, Result<Vec<v1::NotificationTest>, Failure>)>) -> Vec<NotificationTest> {
    let tests = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()).flatten();
    let receivers = BTreeSet::from_iter(tests.map(|test| (&test.receiver, &test.kind)));

    let mut rows = Vec::new();
    for (node, answer) in &answers {
        for &(receiver, kind) in &receivers {
            let error = match answer {
                Ok(tests) => match tests.iter().find(|test| (&test.receiver, &test.kind) == (receiver, kind))
                {
                    Some(test) => test.error.clone(),
                    None => Some("its config file has no such receiver".into()),
                },
                Err(failure) => Some(failure.message.clone()),
            };
            let row = v1::NotificationTest {
                node: node.to_string(),
                receiver: receiver.clone(),
                kind: kind.clone(),
                error,
            };
            rows.push(row.into());
        }
    }
    rows
}

fn table(tests: &[NotificationTest]) -> Table {
    let mut table = Table::with_head(&["node", "receiver", "kind", "result"]);
    for NotificationTest { node, receiver, kind, error, .. } in tests {
        table.row([node, receiver, kind, error.as_deref().unwrap_or("delivered")]);
    }
    table
}
