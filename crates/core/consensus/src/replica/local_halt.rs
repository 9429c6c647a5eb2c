//! Commands that halt trading while there is no quorum: this node obeys them at once, and they enter the log
//! when a majority answers again.
//!
//! Kill switches and drains are such commands. A node that restarts before they are logged forgets them, and
//! the answer to the operator warns of that.

use domain::{Action, Answer, Refusal};
use observe::Trace;
use tokio::sync::oneshot;

use super::Replica;
use crate::write::local_halt::LocalHalt;
use crate::write::request_id::ClientRequest;
use crate::write::until_logged::propose_until_logged;

impl Replica {
    /// Returns a request under a new id, for a command whose client gave none.
    pub fn own_request(&self) -> ClientRequest {
        self.naming.request(&self.shared)
    }

    /// Halts all trading at this node until the caller drops the returned halt.
    pub fn halt_trading(&self) -> LocalHalt {
        LocalHalt::new(self.shared.clone())
    }

    /// Waits for an operator's command that restricts trading. If the log does not take it soon, all trading
    /// at this node halts until the caller drops the returned halt.
    pub async fn halt_trading_unless_done<T>(&self, act: impl Future<Output = T>) -> (T, Option<LocalHalt>) {
        LocalHalt::unless_done(&self.shared, act).await
    }

    /// Whether an operator has halted trading at this node alone, because the log could not take the
    /// command.
    pub fn is_trading_halted(&self) -> bool {
        self.shared.local_halts.is_any()
    }

    /// Proposes an action until the log has it, however long there is no quorum. Trading stays halted here
    /// until then. Under the client's id the action does not run again if the client has repeated it at
    /// another node.
    pub fn log_later(&self, request: Option<ClientRequest>, action: Action, halt: LocalHalt) {
        let shared = self.shared.clone();
        let router = self.router.clone();
        let naming = self.naming.clone();
        self.shared.environment.task("log later", async move {
            // All attempts have one id, because one whose answer was lost may have run.
            let own_request = naming.request(&shared);
            let own_command = || own_request.name(&shared, action.clone());
            let command = || match request {
                Some(request) => request.name(&shared, action.clone()),
                None => own_command(),
            };
            let outcome = propose_until_logged(&router, command).await;

            // The client's id belongs to another request. The client was promised that the log will get this
            // action and can no longer learn of the conflict, so the action goes under this node's own id.
            if outcome.answer == Answer::Refused(Refusal::ReusedId) {
                propose_until_logged(&router, own_command).await;
            }
            drop(halt);
        });
    }

    /// Finishes a piece of work even if its caller goes away, as a client that gives up waiting does. Returns
    /// `None` only when the process ends.
    pub async fn finish<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, result) = oneshot::channel();
        let work = Trace::scope(Trace::current(), work);
        self.shared.environment.task("finish", async move { drop(sender.send(work.await)) });
        result.await.ok()
    }
}
