//! Sends the margin that a bot adds to its isolated position.
//!
//! The request has no id at the exchange, and no state in the log. So it must never be repeated, and an
//! unknown outcome stays unknown: the bot reads its position.

use domain::orders::report::UnknownCause;
use domain::trading::MarginAddition;
use tokio::time::timeout;
use venue::{NotSentReason, Outcome};

use crate::budget::RelayedRead;
use crate::controller::Controller;
use crate::limits::{MARGIN_TIMEOUT, WEIGHT_OF_MARGIN};
use crate::relay::RelayError;

impl Controller {
    /// Fails unless this node leads and could send the request now. Counts it against the share of its
    /// strategy.
    pub fn admit_margin(&self, addition: &MarginAddition) -> Result<(), RelayError> {
        let (term, handle) = self.relaying(&addition.account)?;
        let request = RelayedRead { cost: WEIGHT_OF_MARGIN, guards_position: true };
        self.reserve_for_strategy(term, &handle, &addition.strategy, request)?;
        Ok(())
    }

    /// Sends the request at most once, and only while this node leads in `term`.
    pub async fn add_margin(&self, addition: &MarginAddition, term: u64) -> Outcome {
        let account = &addition.account;
        let window_ms =
            self.0.replica.local().trading().configuration.account(account).map(|account| account.window_ms);
        let Some((handle, window_ms)) = self.account(account).zip(window_ms) else {
            return Outcome::NotSent(NotSentReason(format!("the leader no longer has account {account}")));
        };

        let gate = || self.check_before_adding_margin(term, addition, &handle);
        let answer = timeout(MARGIN_TIMEOUT, handle.adapter.add_margin(addition, window_ms, &gate)).await;
        answer.map_or(Outcome::Unknown(UnknownCause::Timeout), |answer| answer.outcome)
    }
}
