//! Connects the relay of `VenueService` to the controller: converts its requests, answers and refusals.
//!
//! Through the relay a bot reads from the exchange, and adds margin, with the leader's API key.

use api::Reason;
use api::venue::{BalanceEvents, LeaderRelay, MarginOutcome, MarginSender};
use controller::RelayError;
use domain::orders::report::{Text, UnknownCause};
use domain::trading::MarginAddition;
use domain::{AccountId, StrategyId};
use futures_util::StreamExt;
use tonic::Status;
use venue::{BalanceEvent, NotSentReason, Outcome, RawAnswer, RawRead};
use wire::v1;

use crate::this_node::ThisNode;

#[tonic::async_trait]
impl LeaderRelay for ThisNode {
    async fn read(
        &self,
        account: &AccountId,
        strategy: &StrategyId,
        request: v1::RelayRequest,
    ) -> Result<v1::RelayResponse, Status> {
        let read = RawRead { path: request.path, parameters: request.parameters.into_iter().collect() };
        let relayed = self.controller.relay(account, strategy, &read).await;
        let RawAnswer { status, body, retry_after, .. } = relayed.map_err(|error| refusal(account, error))?;
        let retry_after_ms = retry_after.map(|pause| u64::try_from(pause.as_millis()).unwrap_or(u64::MAX));
        Ok(v1::RelayResponse { header: None, status: status.into(), body, retry_after_ms })
    }

    fn balance_events(&self, account: &AccountId) -> Result<BalanceEvents, Status> {
        let events = self.controller.balance_events(account).map_err(|error| refusal(account, error))?;
        let json = |event| match event {
            BalanceEvent::Json(json) => Some(json),
            // The item `None` marks a gap: events were missed.
            BalanceEvent::Gap => None,
        };
        Ok(events.map(json).boxed())
    }
}

#[tonic::async_trait]
impl MarginSender for ThisNode {
    fn admit(&self, addition: &MarginAddition) -> Result<(), Status> {
        self.controller.admit_margin(addition).map_err(|error| refusal(&addition.account, error))
    }

    async fn send(&self, addition: &MarginAddition, term: u64) -> MarginOutcome {
        match self.controller.add_margin(addition, term).await {
            Outcome::Accepted(_) => MarginOutcome::Added,
            Outcome::Refused(rejection) => MarginOutcome::Refused(rejection),
            Outcome::NotSent(NotSentReason(cause)) => MarginOutcome::NotSent(Text::new(&cause)),
            Outcome::Unknown(cause) => MarginOutcome::Unknown(Text::new(match cause {
                UnknownCause::Timeout => "the exchange did not answer in time",
                UnknownCause::Reset | UnknownCause::SenderLost => "the connection was lost before the answer",
                UnknownCause::ServerError => "the exchange has failed",
                UnknownCause::NotUnderstood => "the exchange's answer cannot be read",
            })),
        }
    }
}

fn refusal(account: &AccountId, error: RelayError) -> Status {
    match error {
        RelayError::NotLeader => Reason::NotLeader.status(
            "this node does not lead, or has not reached the exchange yet; the endpoints must name all nodes",
        ),
        RelayError::UnknownAccount => Reason::UnknownName.status(format!(
            "{account} must be a gateway account of the desk, with a key in the leader's config file"
        )),
        RelayError::Unlisted(read) => Reason::Invalid.status(read.to_string()),
        RelayError::Paused(why) => Reason::BreakerOpen.status(why),
        RelayError::Throttled => Reason::Limit.status(
            "rate limit: the rest of the leader's request weight in this minute is kept for orders and other strategies; read less often",
        ),
        RelayError::Failed(error) => Reason::Refused.status(error.message),
    }
}
