//! Login at local nodes whose data enforces rights: through their sockets for root, which need no access
//! token. Otherwise the ports are used, because not every directory can have sockets.

use std::path::{Path, PathBuf};
use std::time::Duration;

use node::LOCAL_SOCKET;
use tenure_client::{Client, UNIX};
use tonic::Status;
use wire::{Reason, reason_of, v1};

/// Limit of a quorum round.
const QUORUM_WAIT: Duration = Duration::from_millis(500);

/// Maximum length of the path of a Unix socket.
const SOCKET_PATH_MAX: usize = 107;

/// Returns the addresses of the nodes' sockets, or `None` if a path is too long. Then only the ports and
/// `TENURE_TOKEN` are left.
pub fn sockets(nodes: u16, data: &Path) -> Option<Vec<String>> {
    let paths: Vec<PathBuf> =
        (1..=nodes).map(|id| data.join(format!("node{id}")).join(LOCAL_SOCKET)).collect();
    let fit = paths.iter().all(|path| path.as_os_str().len() <= SOCKET_PATH_MAX);
    fit.then(|| paths.iter().map(|path| format!("{UNIX}{}", path.display())).collect())
}

/// The address of each node, with its answer.
type Answers = Vec<(String, Result<v1::StatusResponse, Status>)>;

/// Asks the nodes for their status at their ports. If these require a login, asks through the sockets.
/// Returns the client that the nodes accept.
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
    let is_refusal = |status: &Status| reason_of(status) == Some(Reason::LoginRequired);
    answers.iter().any(|(_, answer)| answer.as_ref().is_err_and(is_refusal))
}
