//! Relays signed reads and balance events to the exchange ports of bots, which have no API key. `node` calls it for `VenueService`.
//!
//! Only the leader relays, so that one rate limit covers all reads. A refused read was not sent.

use domain::trading::account::AccountMode;
use domain::{AccountId, StrategyId, VenueId};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use venue::{BalanceEvent, Purpose, RawAnswer, RawRead, ReadError, UnlistedRead};

use crate::account::AccountHandle;
use crate::controller::Controller;

/// The reason why a read has no answer.
#[derive(Debug)]
pub enum RelayError {
    /// This node does not lead, or has not reached the exchange since its election.
    NotLeader,
    /// The account is no gateway account in this node's file.
    UnknownAccount,
    Unlisted(UnlistedRead),
    /// The circuit breaker holds the read back, for this reason.
    Paused(String),
    /// The strategy has used its share of the rate limit.
    Throttled,
    Failed(ReadError),
}

impl Controller {
    /// Sends a read of a strategy to the exchange of its account.
    pub async fn relay(
        &self,
        account: &AccountId,
        strategy: &StrategyId,
        read: &RawRead,
    ) -> Result<RawAnswer, RelayError> {
        let (term, AccountHandle { site, exchange, .. }) = self.relaying(account)?;
        let cost = exchange.relay_cost(read).map_err(RelayError::Unlisted)?;
        self.admit(site, Purpose::Question).map_err(|why| RelayError::Paused(why.0))?;
        if !site.is_timed(term) {
            return Err(RelayError::NotLeader);
        }
        let reserved = site.reserve_relayed(cost, strategy, self.running_strategies(&site.venue));
        let _reservation = reserved.ok_or(RelayError::Throttled)?;
        exchange.relay(read).await.map_err(RelayError::Failed)
    }

    /// Returns the balance events of an account until this node no longer leads. The first one is a gap.
    pub fn balance_events(
        &self,
        account: &AccountId,
    ) -> Result<BoxStream<'static, BalanceEvent>, RelayError> {
        let (term, handle) = self.relaying(account)?;
        let events = stream::unfold(handle.exchange.balance_events(), async |mut events| {
            // The sender lives as long as the controller, so an error means that the reader was too slow.
            Some((events.recv().await.unwrap_or(BalanceEvent::Gap), events))
        });
        let controller = self.clone();
        let deposed = async move { controller.wait_until_deposed(term).await };
        Ok(stream::iter([BalanceEvent::Gap]).chain(events).take_until(deposed).boxed())
    }

    /// Returns the term in which this node leads, and the account.
    fn relaying(&self, account: &AccountId) -> Result<(u64, &AccountHandle), RelayError> {
        let term = self.0.replica.stamp().ok_or(RelayError::NotLeader)?.term;
        let handle = self.0.accounts.get(account).filter(|it| self.sends_for(account, &it.site.venue));
        Ok((term, handle.ok_or(RelayError::UnknownAccount)?))
    }

    /// Counts the strategies on the gateway accounts of a venue whose leases are held.
    fn running_strategies(&self, venue: &VenueId) -> u64 {
        let state = self.0.replica.local();
        let desk = &state.trading().configuration;
        let is_relayed =
            |id| desk.account(id).is_some_and(|it| it.mode == AccountMode::Gateway && it.venue == *venue);
        let at_venue = desk.strategies().filter(|it| it.accounts.iter().any(is_relayed));
        at_venue.filter(|it| matches!(state.lease(&it.lease.key(), state.now()), Ok(Some(_)))).count() as u64
    }
}
