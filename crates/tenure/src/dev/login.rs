//! How `tenure dev` reaches its own nodes when the data of an earlier run enforces rights: through their sockets for root, which need
//! no login. Otherwise it uses the ports, because not every directory can have sockets.

use std::path::{Path, PathBuf};
use std::time::Duration;

use api::Reason;
use node::LOCAL_SOCKET;
use tenure_client::{Client, UNIX};
use tonic::Status;
use wire::v1;

use crate::failure::Failure;
use crate::output::say;

/// Limit of a quorum round.
const QUORUM_WAIT: Duration = Duration::from_millis(500);

/// Maximum length of the path of a Unix socket.
const SOCKET_PATH_MAX: usize = 107;

/// Returns the addresses of the nodes' sockets, or `None` if a path is too long. Then only the ports and `TENURE_TOKEN` are left.
pub fn sockets(nodes: u16, data: &Path) -> Option<Vec<String>> {
    let paths: Vec<PathBuf> =
        (1..=nodes).map(|id| data.join(format!("node{id}")).join(LOCAL_SOCKET)).collect();
    let fit = paths.iter().all(|path| path.as_os_str().len() <= SOCKET_PATH_MAX);
    fit.then(|| paths.iter().map(|path| format!("{UNIX}{}", path.display())).collect())
}

/// The address of each node, with its answer.
type Answers = Vec<(String, Result<v1::StatusResponse, Status>)>;

/// Asks the nodes for their status at their ports. If these require a login, asks through the sockets. Returns the client that the
/// nodes accept.
pub async fn ask<'a>(ports: &'a Client, sockets: Option<&'a Client>) -> (&'a Client, Answers) {
    let answers = ports.statuses(QUORUM_WAIT).await;
    if let Some(sockets) = sockets
        && is_required(&answers)
    {
        let admitted = sockets.statuses(QUORUM_WAIT).await;
        // Some file systems have no sockets.
        if admitted.iter().any(|(_, answer)| answer.is_ok()) {
            return (sockets, admitted);
        }
    }
    (ports, answers)
}

/// Whether a node requires a login.
pub fn is_required(answers: &Answers) -> bool {
    let is_refusal = |status: &Status| api::reason_of(status) == Some(Reason::LoginRequired);
    answers.iter().any(|(_, answer)| answer.as_ref().is_err_and(is_refusal))
}

/// Says how to log in if rights are enforced. Returns the client that may change the desk: the sockets if `TENURE_TOKEN` is that of a
/// user with too few rights.
pub async fn remind<'a>(mut client: &'a Client, sockets: Option<&'a Client>) -> &'a Client {
    let mut listed = list_users(client).await;
    if let (Err(failure), Some(sockets)) = (&listed, sockets)
        && failure.reason == Reason::AccessDenied.name()
    {
        client = sockets;
        listed = list_users(client).await;
    }
    if let Some((address, _)) = client.channels().next()
        && listed.is_ok_and(|listed| listed.enforced)
    {
        say(
            "rights are enforced: these commands need the access token of a user in TENURE_TOKEN. To issue one:",
        );
        say(&format!("  tenure token issue NAME --endpoints {address}"));
    }
    client
}

async fn list_users(client: &Client) -> Result<v1::ListUsersResponse, Failure> {
    client
        .call_any(async |c| Client::access(c).list_users(v1::ListUsersRequest {}).await)
        .await
        .map_err(Failure::from)
}
