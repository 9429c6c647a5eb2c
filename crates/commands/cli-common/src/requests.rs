//! Requests to the cluster that several commands send.

use std::time::Duration;

use tenure_client::Client;
use wire::v1;

use crate::failure::{Exit, Failure};

/// Initialises a cluster whose voters are the nodes of these statuses. The request goes to the one with the
/// lowest id, and has the other fields of `request`. Returns the token of the admin that the node has
/// created, if any.
pub async fn create_cluster(
    client: &Client,
    statuses: &[&v1::StatusResponse],
    request: v1::InitRequest,
) -> Result<Option<String>, Failure> {
    let mut members: Vec<v1::Member> = statuses
        .iter()
        .filter_map(|status| status.node.as_ref()?.member.clone())
        .map(|member| v1::Member { voter: true, ..member })
        .collect();
    members.sort_by_key(|member| member.id);

    let Some(first) = members.first() else { return Err(Failure::usage("no node answers".into())) };
    let request = v1::InitRequest { members: members.clone(), ..request };
    let node = client.at(vec![first.api.clone()])?;
    let created = node.call(async |channel| Client::cluster(channel).init(request.clone()).await).await;
    created.map(|created| created.admin_token).map_err(Failure::from_status_of)
}

/// Returns the configuration of the desk with its revision, from any node that answers.
pub async fn show_desk(client: &Client) -> Result<v1::ShowResponse, Failure> {
    Ok(client.call_any(|channel| async { Client::config(channel).show(v1::ShowRequest {}).await }).await?)
}

/// Rewords a failure for lack of a quorum if the cluster was never initialised, and names the command `init`
/// as the next step. Returns any other failure unchanged.
pub async fn explain_skipped_init(client: &Client, failure: Failure, init: &str) -> Failure {
    if failure.exit != Exit::NoQuorum {
        return failure;
    }

    // That is certain only if every node answers, and none knows any members.
    // The argument is the wait for a quorum, which such a cluster cannot have.
    let mut answers = client.statuses(Duration::ZERO).await.into_iter();
    if !answers.all(|(_, answer)| answer.is_ok_and(|status| status.members.is_empty())) {
        return failure;
    }
    let message = "the cluster is not initialized; nothing was changed".to_owned();
    Failure { message, next: init.to_owned(), ..failure }
}
