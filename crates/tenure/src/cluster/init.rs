//! `tenure init`: creates the cluster. It changes nothing unless every endpoint answers.

use anyhow::Result;
use cli_common::output::Format;
use cli_common::requests::create_cluster;
use serde::Serialize;
use tenure_client::Client;
use wire::v1;

use super::founders::{founder_statuses, wait_until_joined};

#[derive(Serialize)]
struct Founded {
    done: &'static str,
    /// The number of nodes, and not an id.
    node: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    admin_token: Option<String>,
}

/// Creates the cluster from all nodes at the endpoints.
pub async fn run(client: &Client, tokens_above: Option<u64>, format: Format) -> Result<()> {
    let found = founder_statuses(client, "start all nodes, then run tenure init again").await?;
    let statuses: Vec<&v1::StatusResponse> = found.iter().map(|(_, status)| status).collect();

    let request = v1::InitRequest { tokens_above, ..Default::default() };
    let admin_token = create_cluster(client, &statuses, request).await?;
    match &admin_token {
        Some(token) => wait_until_joined(&client.with_token(token)?).await,
        None => wait_until_joined(client).await,
    }

    Ok(format.one(&Founded { done: "founded, nodes", node: found.len(), admin_token }, describe)?)
}

fn describe(founded: &Founded) -> String {
    let done = format!("cluster initialised with {} nodes\n", founded.node);
    let Some(token) = &founded.admin_token else { return done };
    format!(
        "{done}Every client needs a login. This is the access token of the user admin, which is shown only now:\n\
         \n    {token}\n\n\
         Save it in a file that only you can read, and set TENURE_TOKEN_FILE to that file.\n"
    )
}
