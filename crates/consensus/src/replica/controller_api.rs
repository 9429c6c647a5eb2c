//! The part of [`Replica`] for the controller: authorised orders, and the term in which this node leads.
//!
//! The controller registers itself once, at the start of the node; a second registration panics. The controller asks for the term
//! before each request to an exchange, and gets none while this node does not lead.

use std::time::Duration;

use domain::orders::OrderId;
use domain::{NodeId, Stamp, VenueId};
use observe::Trace;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Replica;
use crate::shared::ExchangeAnswer;
use crate::write::authorized::{Authorized, ExchangeTime};

impl Replica {
    /// Registers the controller, which sends the orders that this node authorises as the leader. Returns the channel on
    /// which it receives them.
    pub fn act(&self, exchange_time: ExchangeTime) -> mpsc::Receiver<Authorized> {
        self.shared.as_leader.orders.register(exchange_time)
    }

    /// Returns the term in which this node leads, and the log time. This is a belief without a quorum round. `None`
    /// while this node does not lead, or before its clock runs.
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

    /// Notes the round trip of an exchange's answer to this node, or that there was none, for [`Self::voter_reaching`] at the leader.
    pub fn set_exchange_reached(&self, venue: &VenueId, round_trip: Option<Duration>) {
        let mut exchanges = self.shared.exchanges.lock();
        match round_trip {
            Some(round_trip) => {
                exchanges.insert(venue.clone(), ExchangeAnswer { at: Instant::now(), round_trip })
            }
            None => exchanges.remove(venue),
        };
    }

    /// Returns another voter that would lead, that `venue` has answered after `since` and within `round_trip_max`, and that also
    /// reaches every exchange that this node reaches.
    pub async fn voter_reaching(
        &self,
        venue: &VenueId,
        since: Instant,
        round_trip_max: Option<Duration>,
    ) -> Option<NodeId> {
        self.admin.voter_reaching(venue, since, round_trip_max).await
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
