//! Proposes an act until the log has it, however long there is no quorum.
//!
//! An act, such as a kill switch, has taken effect at this node already, so it must never be given up: the
//! other nodes learn of it only through the log.

use domain::{Command, Outcome};
use tokio::time::sleep;

use crate::limits::RETRY_PAUSE;
use crate::write::router::Router;

/// Proposes a command until the log has it. A command expires, so `fresh_command` creates a new one
/// for each attempt.
pub(crate) async fn propose_until_logged(router: &Router, fresh_command: impl Fn() -> Command) -> Outcome {
    loop {
        match router.send(vec![fresh_command()]).await.pop() {
            Some(Ok(outcome)) => {
                tracing::info!(
                    serial = outcome.made.serial.0,
                    "the log has an act that took effect at this node before"
                );
                return outcome;
            }
            Some(Err(error)) => tracing::debug!(%error, "an act is not in the log yet"),
            None => {}
        }
        sleep(RETRY_PAUSE).await;
    }
}
