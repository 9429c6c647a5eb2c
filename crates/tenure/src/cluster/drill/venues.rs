//! `venue check` at every voter, before a drill moves leadership. It places no order.

use std::collections::BTreeMap;
use std::time::Duration;

use api::Reason;
use cli_common::failure::{Exit, Failure};
use futures_util::future::join_all;
use tenure_client::Client;
use tenure_json::diagnosis::{Diagnosis, Node};
use tonic::Status;
use wire::v1;

use super::health::{Effect, effect};
use super::steps::Steps;
use crate::command::check_result::{CheckResult, Level};
use crate::trading::venue::ask_node;

type Answer = Result<v1::CheckVenueResponse, Status>;

/// Returns the answer of each node. Refuses the drill if there are gateway accounts and this client cannot
/// ask a node: that is no fault of the node.
pub async fn ask(client: &Client, cluster: &Diagnosis, nodes: &[&Node]) -> Result<Vec<Answer>, Failure> {
    let voters = connect(client, nodes).await?;
    // `None` checks all venues of the node.
    let answers = join_all(voters.channels().map(|(_, channel)| ask_node(channel, None))).await;

    for (node, answer) in nodes.iter().zip(&answers) {
        if let Err(status) = answer
            && !is_about_node(status)
            && !cluster.accounts.is_empty()
        {
            let Node { name, api, .. } = node;
            let message = format!(
                "{name} at {api} cannot be asked for its venue check: {}; nothing was changed",
                status.message()
            );
            let next = "name all voters in --endpoints, with TLS and a login if they need them";
            return Err(Failure::new(Exit::NoQuorum, "UNREACHABLE", message, next));
        }
    }
    Ok(answers)
}

/// Returns a client with one channel to each of these nodes, in their order.
pub async fn connect(client: &Client, nodes: &[&Node]) -> Result<Client, Failure> {
    // An endpoint is known to work from here. The address of a member may not: behind a tunnel, or beside the
    // admin socket.
    let statuses = client.statuses(Duration::ZERO).await.into_iter();
    let endpoints: BTreeMap<u64, String> =
        statuses.filter_map(|(address, status)| Some((status.ok()?.header?.node, address))).collect();
    let addresses = nodes.iter().map(|node| endpoints.get(&node.id).unwrap_or(&node.api).clone());
    Ok(client.at(addresses.collect())?.with_keepalive())
}

/// Adds a step for each fault of a node, or one passed step for a node without faults.
pub fn judge(steps: &mut Steps, cluster: &Diagnosis, nodes: &[&Node], answers: Vec<Answer>) {
    for (node, answer) in nodes.iter().zip(answers) {
        let name = format!("venues {}", node.name);
        match answer {
            Ok(answer) => {
                let count = answer.findings.len();
                let results = answer.findings.into_iter().map(CheckResult::from);
                let faults = Vec::from_iter(results.filter(|result| result.status != Level::Ok));
                if faults.is_empty() {
                    steps.judge(&name, Ok(format!("{count} checks passed")));
                }
                for CheckResult { check, subject, status, message, next, node: _ } in faults {
                    steps.add(
                        &name,
                        status,
                        format!("{check} {}: {message}", subject.unwrap_or_default()),
                        next,
                    );
                }
            }
            // With gateway accounts, a node must be able to trade before it takes over.
            Err(status) if !cluster.accounts.is_empty() => {
                steps.add(&name, Level::Critical, status.message(), "tenure venue check");
            }
            Err(status) if api::reason_of(&status) == Some(Reason::UnknownName) => {
                steps.judge(
                    &name,
                    Ok("its config file has no venue, and the desk has no gateway account".into()),
                );
            }
            Err(status) => {
                steps.add(
                    &name,
                    Level::Warning,
                    format!("not checked: {}", status.message()),
                    "tenure venue check",
                );
            }
        }
    }

    // A node can know of a fault that the check has missed, such as an intermittent route to the exchange.
    if steps.first_failed().is_none() {
        for problem in cluster.problems.iter().filter(|problem| effect(cluster, problem) == Effect::UnfitNode)
        {
            steps.add("status", Level::Critical, &problem.what, &problem.next);
        }
    }
}

/// Whether the node has begun the check, so that the error is about its file or its exchange.
fn is_about_node(status: &Status) -> bool {
    matches!(api::reason_of(status), Some(Reason::UnknownName | Reason::Refused | Reason::BreakerOpen))
}
