//! The part of [`Replica`] for the controller: authorised orders, and the term in which this node leads.
//!
//! The controller registers itself once, at the start of the node; a second registration panics. The
//! controller asks for the term before each request to an exchange, and gets none while this node does not
//! lead.

use std::collections::BTreeSet;
use std::time::Duration;

use domain::orders::OrderId;
use domain::{AccountId, Action, NodeId, Outcome, Stamp, VenueId};
use observe::Trace;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Replica;
use crate::ProposeError;
use crate::shared::{ExchangeAnswer, TradingCheck};
use crate::write::authorized::{Authorized, ExchangeTime};
use crate::write::request_id::Deduplication;

impl Replica {
    /// Registers the controller, which sends the orders that this node authorises as the leader. Returns the
    /// channel on which it receives them.
    pub fn act(&self, exchange_time: ExchangeTime) -> mpsc::Receiver<Authorized> {
        self.shared.as_leader.orders.register(exchange_time)
    }

    /// Proposes like [`Replica::propose`], but an [idempotent](domain::desk::books::is_idempotent) report
    /// gets no id. It can then run more than once, and at any later time. That suits a caller that repeats
    /// its reports until the log has them.
    pub async fn propose_reports(&self, actions: Vec<Action>) -> Vec<Result<Outcome, ProposeError>> {
        // A trace travels under the id of its command.
        let is_traced = Trace::current().is_some();
        let deduplication = if is_traced { Deduplication::Always } else { Deduplication::UnlessIdempotent };
        self.propose_with(actions, deduplication).await
    }

    /// Returns the term in which this node leads, and the log time. This is a belief without a quorum round.
    /// `None` while this node does not lead, or before its clock runs.
    pub fn stamp(&self) -> Option<Stamp> {
        self.shared.as_leader.clock.stamp()
    }

    /// Returns the trace of the last request about a recent order, if this node has proposed it.
    pub fn trace_of(&self, order: OrderId) -> Option<Trace> {
        self.shared.traces.of_order(order)
    }

    /// Returns this node's wall clock, in milliseconds since 1970.
    pub fn wall_ms(&self) -> i64 {
        self.shared.environment.clock.wall_ms()
    }

    /// Registers the controller's test of whether this node can trade.
    pub fn check_trading_with(&self, check: Box<dyn TradingCheck>) {
        assert!(self.shared.trading_check.set(check).is_ok(), "a replica has one controller");
    }

    /// Notes the round trip of an exchange's answer to this node, or that there was none.
    pub fn set_exchange_reached(&self, venue: &VenueId, round_trip: Option<Duration>) {
        let mut exchanges = self.shared.exchanges.lock();
        match round_trip {
            Some(round_trip) => {
                exchanges.insert(venue.clone(), ExchangeAnswer { at: Instant::now(), round_trip })
            }
            None => exchanges.remove(venue),
        };
    }

    /// Returns the gateway accounts that this node cannot trade, because of its route, its key or its kind of
    /// venue.
    pub fn untradable_accounts(&self) -> BTreeSet<AccountId> {
        self.admin.untradable(&self.admin.own_access())
    }

    /// Returns another voter that can trade all that this node can, and an account more, whose exchange has
    /// answered it after `since`.
    pub async fn voter_trading_more(&self, since: Instant) -> Option<NodeId> {
        self.admin.voter_trading_more(since).await
    }

    /// Returns another voter that can trade all that this node can, and that `venue` has answered after
    /// `since`, within `round_trip_max`.
    pub async fn voter_answered_faster(
        &self,
        venue: &VenueId,
        since: Instant,
        round_trip_max: Duration,
    ) -> Option<NodeId> {
        self.admin.voter_answered_faster(venue, since, round_trip_max).await
    }

    /// Returns whether this node leads, and was not handed leadership within the cooldown.
    pub fn may_resign(&self) -> bool {
        self.admin.may_resign()
    }

    /// Hands leadership to another voter, and logs the result. `reason` goes into the audit history.
    pub async fn resign(&self, successor: NodeId, reason: &str) {
        self.admin.resign(Some(successor), reason).await;
    }
}
