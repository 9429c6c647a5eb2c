//! Relays signed reads and balance events to the exchange ports of bots, which have no API key.
//!
//! Only the leader relays, so that one rate limit covers all reads. A refused read was not sent.

use std::collections::BTreeSet;
use std::sync::Arc;

use domain::trading::account::AccountMode;
use domain::{AccountId, StrategyId, VenueId};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use venue::{BalanceEvent, Purpose, RawAnswer, RawRead, ReadError, UnlistedRead};

use crate::account::AccountHandle;
use crate::budget::{RelayedRead, Reservation};
use crate::controller::Controller;

/// The reason why a read has no answer, or why no margin can be added now.
#[derive(Debug)]
pub enum RelayError {
    /// This node does not lead, or has not reached the exchange since its election.
    NotLeader,
    /// The account is no gateway account in this node's config file.
    UnknownAccount,
    /// The read is not among those that may be relayed.
    Unlisted(UnlistedRead),
    /// The circuit breaker holds the read back, or the exchange is lost, for this reason.
    Paused(String),
    /// The rest of the rate limit is kept for the cluster, or for other strategies.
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
        let (term, handle) = self.relaying(account)?;
        let cost = handle.adapter.relay_cost(read).map_err(RelayError::Unlisted)?;
        let relayed = RelayedRead { cost: cost.into(), guards_position: handle.adapter.shows_holdings(read) };

        let _reservation = self.reserve_for_strategy(term, &handle, strategy, relayed)?;
        handle.adapter.relay(read).await.map_err(RelayError::Failed)
    }

    /// Returns the balance events of an account until this node no longer leads. The first one is a gap,
    /// which means that earlier events are missing.
    pub fn balance_events(
        &self,
        account: &AccountId,
    ) -> Result<BoxStream<'static, BalanceEvent>, RelayError> {
        let (term, handle) = self.relaying(account)?;
        let events = stream::unfold(handle.adapter.balance_events(), async |mut events| {
            // The sender lives as long as the controller, so an error means that the reader was too slow.
            Some((events.recv().await.unwrap_or(BalanceEvent::Gap), events))
        });

        let controller = self.clone();
        let deposed = async move { controller.wait_until_deposed(term).await };
        Ok(stream::iter([BalanceEvent::Gap]).chain(events).take_until(deposed).boxed())
    }

    /// Counts a request against the share of its strategy. Fails unless the exchange may be queried now.
    pub(crate) fn reserve_for_strategy<'a>(
        &self,
        term: u64,
        handle: &'a AccountHandle,
        strategy: &StrategyId,
        relayed: RelayedRead,
    ) -> Result<Reservation<'a>, RelayError> {
        let exchange = handle.exchange();
        exchange.admit(Purpose::Query).map_err(|reason| RelayError::Paused(reason.0))?;
        // A new leader sends no query before the exchange has answered its query for the time.
        if !exchange.is_clock_measured(term) {
            let lost = |cause| RelayError::Paused(format!("the leader cannot reach the exchange: {cause}"));
            return Err(exchange.reachability.fault().map_or(RelayError::NotLeader, lost));
        }

        let running = self.running_strategies(&exchange.venue);
        exchange.reserve_relayed(relayed, strategy, &running).ok_or(RelayError::Throttled)
    }

    /// Returns the term in which this node leads, and the account. Fails unless it leads, and has this
    /// gateway account.
    pub(crate) fn relaying(&self, account: &AccountId) -> Result<(u64, Arc<AccountHandle>), RelayError> {
        let term = self.leader_term().ok_or(RelayError::NotLeader)?;
        match self.account(account) {
            Some(handle) if self.sends_for(&handle) => Ok((term, handle)),
            _ => Err(RelayError::UnknownAccount),
        }
    }

    /// Returns the strategies on the gateway accounts of a venue whose leases are held. They share the rate
    /// limit of relayed reads.
    fn running_strategies(&self, venue: &VenueId) -> BTreeSet<StrategyId> {
        let state = self.0.replica.local();
        let desk = &state.trading().configuration;
        let is_relayed = |id| {
            desk.account(id)
                .is_some_and(|account| account.mode == AccountMode::Gateway && account.venue == *venue)
        };

        let mut running = BTreeSet::new();
        for strategy in desk.strategies() {
            if strategy.accounts.iter().any(is_relayed)
                && let Ok(Some(_)) = state.lease(&strategy.lease.key(), state.now())
            {
                running.insert(strategy.id.clone());
            }
        }
        running
    }
}
