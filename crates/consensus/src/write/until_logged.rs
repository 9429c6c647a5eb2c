//! Proposes an act that has taken effect at this node already, however long there is no quorum.

use domain::Command;
use tokio::time::sleep;

use crate::limits::RETRY_PAUSE;
use crate::write::router::Router;

/// Proposes a command until the log has it. `name` returns it with a fresh time limit.
pub(crate) async fn propose_until_logged(router: &Router, name: impl Fn() -> Command) {
    loop {
        match router.send(vec![name()]).await.pop() {
            Some(Ok(outcome)) => {
                return tracing::info!(
                    serial = outcome.made.serial.0,
                    "the log has an act that took effect at this node before"
                );
            }
            Some(Err(error)) => tracing::debug!(%error, "an act is not in the log yet"),
            None => {}
        }
        sleep(RETRY_PAUSE).await;
    }
}
