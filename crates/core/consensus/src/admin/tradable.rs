//! The one test of whether a node can trade, by which every hand-over chooses a successor that no operator
//! has named.
//!
//! An account is *tradable* at a node if that reaches the account's exchange, has a key that works, and has
//! the kind of venue that the desk names. Only gateway accounts count.

use std::collections::BTreeSet;
use std::time::Duration;

use domain::trading::account::AccountMode;
use domain::{AccountId, NodeId, VenueId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;
use wire::peer;

use super::Admin;
use super::readiness::{ExchangeAccess, Readiness};
use crate::shared::ExchangeAnswer;

impl ExchangeAccess {
    fn answer_of(&self, venue: &VenueId) -> Option<&peer::ReachedExchange> {
        self.exchanges.iter().find(|answer| answer.venue == venue.as_str())
    }

    /// Returns whether the exchange has answered that node after `since`. It compares ages, so the clocks of
    /// the two nodes need not agree.
    fn has_answer_since(&self, venue: &VenueId, since: Instant) -> bool {
        self.answer_of(venue).is_some_and(|answer| Duration::from_millis(answer.age_ms) < since.elapsed())
    }

    fn can_trade(&self, account: &AccountId, venue: &VenueId) -> bool {
        self.answer_of(venue).is_some() && self.can_use(account)
    }

    fn can_use(&self, account: &AccountId) -> bool {
        !self.unusable_accounts.iter().any(|unusable| unusable == account.as_str())
    }
}

impl Admin {
    /// Returns this node's answer to whether it can trade.
    pub(crate) fn own_access(&self) -> ExchangeAccess {
        // Until the controller has registered its check, no account is usable.
        let accounts = self.gateway_accounts().into_iter().map(|(account, _)| account);
        let check = self.shared.trading_check.get();
        let unusable = accounts.filter(|account| !check.is_some_and(|check| check.can_use(account)));
        let unusable_accounts = unusable.map(|account| account.to_string()).collect();

        let reached = |(venue, answer): (&VenueId, &ExchangeAnswer)| peer::ReachedExchange {
            venue: venue.to_string(),
            age_ms: answer.at.elapsed().as_millis() as u64,
            round_trip_ms: Some(answer.round_trip.as_millis() as u64),
        };
        ExchangeAccess {
            exchanges: self.shared.exchanges.lock().iter().map(reached).collect(),
            unusable_accounts,
        }
    }

    /// Returns the accounts that are not tradable at the node with this answer.
    pub(crate) fn untradable(&self, access: &ExchangeAccess) -> BTreeSet<AccountId> {
        let accounts = self.gateway_accounts().into_iter();
        accounts
            .filter(|(account, venue)| !access.can_trade(account, venue))
            .map(|(account, _)| account)
            .collect()
    }

    /// Returns whether a member would lead, and could trade every account that this node can.
    pub(super) fn can_replace(&self, member: &Readiness) -> bool {
        member.would_lead() && self.untradable(&member.access).is_subset(&self.untradable(&self.own_access()))
    }

    /// Returns a voter that can replace this leader, and can also trade an account that this node cannot. The
    /// exchange must have answered that voter after `since`.
    pub(crate) async fn voter_trading_more(&self, since: Instant) -> Option<NodeId> {
        let own = self.own_access();
        let untradable_here = self.untradable(&own);
        let mut possible_gains = self.gateway_accounts();
        possible_gains.retain(|(account, _)| untradable_here.contains(account));

        // An older answer proves nothing: the exchange may have failed for all nodes, and this one has
        // noticed first.
        self.find_replacement(&untradable_here, |Readiness { access, .. }| {
            possible_gains.iter().any(|(account, venue)| {
                access.can_trade(account, venue) && access.has_answer_since(venue, since)
            })
        })
        .await
    }

    /// Returns a voter that can replace this leader, and that `venue` has answered after `since`, within
    /// `round_trip_max`.
    pub(crate) async fn voter_answered_faster(
        &self,
        venue: &VenueId,
        since: Instant,
        round_trip_max: Duration,
    ) -> Option<NodeId> {
        // The empty set: no voter has to try its keys first.
        self.find_replacement(&BTreeSet::new(), |Readiness { access, .. }| {
            let round_trip = access.answer_of(venue).and_then(|answer| answer.round_trip_ms);
            let is_fast = round_trip.is_some_and(|ms| Duration::from_millis(ms) <= round_trip_max);
            is_fast && access.has_answer_since(venue, since)
        })
        .await
    }

    /// Returns the first voter to answer that can replace this leader, and for which `is_better` holds. Each
    /// voter first tries its routes and keys of the accounts `to_verify`.
    pub(crate) async fn find_replacement(
        &self,
        to_verify: &BTreeSet<AccountId>,
        is_better: impl Fn(&Readiness) -> bool,
    ) -> Option<NodeId> {
        let others =
            self.members().into_iter().filter(|member| member.voter && member.id != self.shared.node);
        let mut answers = FuturesUnordered::from_iter(
            others.map(async |member| (member.id, self.ask_after_verifying(&member, to_verify).await)),
        );

        while let Some((voter, answer)) = answers.next().await {
            if answer.is_some_and(|answer| self.can_replace(&answer) && is_better(&answer)) {
                return Some(voter);
            }
        }
        None
    }

    fn gateway_accounts(&self) -> Vec<(AccountId, VenueId)> {
        let state = self.shared.state.read();
        let accounts =
            state.trading().configuration.accounts().filter(|account| account.mode == AccountMode::Gateway);
        accounts.map(|account| (account.id.clone(), account.venue.clone())).collect()
    }
}
