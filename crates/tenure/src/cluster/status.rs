//! `tenure status`: the state of the cluster and its problems, each with the next command. `check`,
//! `leader show` and `reconcile` read it here, too. Works while one node answers. Without an answer or a
//! quorum the exit code is 5.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::hint::for_target;
use cli_common::output::{Format, Table, or_dash};
use diagnosis::Survey;
use diagnosis::limits::QUORUM_WAIT;
use node::host;
use tenure_client::Client;
use tenure_json::diagnosis::{Diagnosis, Problem};
use wire::v1;

/// Timeout of the quorum round at members that are no endpoints. They are asked after the endpoints, within
/// the same two seconds.
const SECOND_QUORUM_WAIT: Duration = Duration::from_millis(200);

pub async fn run(client: &Client, format: Format) -> Result<()> {
    let cluster = diagnose(client).await?;
    format.one(&cluster, table)?;

    if !cluster.quorum {
        let (message, next) = if cluster.problems.iter().any(|problem| problem.code == "not_initialized") {
            (
                "no quorum: the cluster is not initialized",
                "tenure init; or, to replace a lost cluster, tenure backup restore DIR",
            )
        } else {
            (
                "no quorum: no majority of the nodes answers, so nothing can be committed",
                "start the nodes that are down",
            )
        };
        return Err(Failure::new(Exit::NoQuorum, "NO_QUORUM", message, next).into());
    }
    Ok(())
}

/// Asks every endpoint for its status, then every other member that the answers name. It prefers that to
/// `Diagnose`: an operator can reach nodes that do not reach each other.
pub async fn diagnose(client: &Client) -> Result<Diagnosis> {
    let mut survey = Survey::default();
    let mut failures = Vec::new();
    for (address, status) in client.statuses(QUORUM_WAIT).await {
        match status {
            Ok(status) => survey.answers.push(status),
            Err(status) => failures.push(Failure::unreachable(&address, &status)),
        }
    }
    if survey.answers.is_empty() {
        return Err(Failure::of_all_nodes(failures).into());
    }

    // A silent endpoint is not asked a second time as a member: that would double the wait.
    let is_endpoint = |api: &String| client.channels().any(|(address, _)| address == api);
    let others: Vec<String> = survey
        .silent_members()
        .map(|member| member.api.clone())
        .filter(|address| !is_endpoint(address))
        .collect();
    if !others.is_empty() {
        let others = client.at(others)?.statuses(SECOND_QUORUM_WAIT).await;
        survey.answers.extend(others.into_iter().filter_map(|(_, status)| status.ok()));
    }

    // The admin socket needs neither TLS nor a login, but the other members may. So the local node asks them.
    if survey.silent_members().next().is_some()
        && client.channels().all(|(address, _)| address.starts_with("unix:"))
        && let Ok(answer) =
            client.call(async |node| Client::cluster(node).diagnose(v1::DiagnoseRequest {}).await).await
    {
        return Ok(answer.diagnosis.unwrap_or_default().into());
    }
    Ok(diagnosis::diagnose(survey, host::wall_ms()).into())
}

fn table(cluster: &Diagnosis) -> String {
    let mut table = Table::default();
    let name = |id: Option<u64>| {
        let node = cluster.nodes.iter().find(|node| Some(node.id) == id);
        node.map_or("none", |node| &node.name).to_owned()
    };
    table.row([
        format!("cluster {}", or_dash(cluster.cluster_id.clone())),
        format!("term {}", cluster.term),
        format!("leader {}", name(cluster.leader)),
        format!("active {}", name(cluster.active)),
        format!("failure tolerance {}", cluster.failure_tolerance),
    ]);
    let mut text = table.to_string();

    let mut nodes = Table::with_head(&["id", "name", "role", "applied", "lag", "api", "redis", "http"]);
    for node in &cluster.nodes {
        nodes.row([
            node.id.to_string(),
            node.name.clone(),
            node.role.as_deref().unwrap_or("(no answer)").into(),
            or_dash(node.applied),
            or_dash(node.lag),
            node.api.clone(),
            node.redis.clone(),
            node.http.clone(),
        ]);
    }
    text += &format!("\n{nodes}\n");

    if cluster.problems.is_empty() {
        text += "no problems\n";
    } else {
        let mut problems = Table::with_head(&["severity", "code", "problem", "next"]);

        // Only causes get a row. Their consequences are named in it.
        for problem in cluster.problems.iter().filter(|problem| problem.caused_by.is_none()) {
            let what = problem.what.clone() + &consequences(cluster, problem);
            problems.row([problem.severity.clone(), problem.code.clone(), what, for_target(&problem.next)]);
        }
        text += &problems.to_string();
    }

    for verdict in cluster.verdicts.iter().filter(|verdict| verdict.state == "stopped") {
        let why = verdict.obstacles.first().map_or("", |obstacle| &obstacle.what);
        text += &format!("stopped: account {}: {}\n", verdict.account, text::printable(why));
    }
    for note in &cluster.notes {
        text += &format!("note: {}; see `{}`\n", text::printable(&note.what), for_target(&note.next));
    }
    if !cluster.problems.is_empty() {
        text += "\n`tenure explain CODE` prints the runbook of a problem.\n";
    }
    text
}

/// Returns the codes of the problems that follow from one, as an addition to its text. Only the JSON lists
/// these problems.
fn consequences(cluster: &Diagnosis, cause: &Problem) -> String {
    let following = cluster.problems.iter().filter(|problem| problem.caused_by.as_ref() == Some(&cause.code));
    let codes = Vec::from_iter(BTreeSet::from_iter(following.map(|problem| problem.code.as_str())));
    if codes.is_empty() { String::new() } else { format!(" (also reported: {})", codes.join(", ")) }
}
