//! [`Visit`]: the connections of one inspection to one exchange. They send nothing during a ban or a rate
//! limit.

use std::sync::{Arc, OnceLock};

use api::Reason;
use consensus::Replica;
use domain::trading::Phase;
use domain::{AccountId, VenueId};
use tonic::Status;
use venue::{Breaker, Endpoints, Exchange, NotSentReason, Purpose, Signal, Venue};

use super::Inspector;
use crate::config::exchange;
use crate::exchanges;

/// The adapter of a venue, and that of one of its accounts.
type VenueAndAccount = (Arc<dyn Venue>, Arc<dyn Exchange>);

pub(super) struct Visit {
    pub venue: VenueId,
    pub endpoints: Endpoints,
    pub settings: exchange::Venue,
    pauses: Arc<dyn Breaker>,
}

/// Obeys the pauses that the exchange demands, and shares them with the node. Other failures stay with the
/// inspection: a wrong fallback URL must not stop trading.
struct Pauses {
    venue: VenueId,
    replica: Option<Replica>,
    /// The node has a breaker only for a venue with accounts in its file.
    of_node: Option<Arc<dyn Breaker>>,
    /// Cause of a pause that this inspection has met. It holds to the end of the inspection.
    met: OnceLock<String>,
}

impl Visit {
    /// Prepares the inspection of a venue; it sends nothing yet. Fails if the config file lacks the venue.
    pub(super) fn begin(inspector: &Inspector, venue: VenueId) -> Result<Self, Status> {
        let Inspector { node, exchanges, replica, .. } = inspector;
        let settings = exchanges.venue_settings(&venue).ok_or_else(|| {
            Reason::UnknownName.status(format!("the config file of {node} has no table [venues.{venue}]"))
        })?;
        let endpoints = settings.endpoints().map_err(Status::internal)?;
        let of_node = exchanges.breaker(&venue);
        let pauses = Pauses { venue: venue.clone(), replica: replica.clone(), of_node, met: OnceLock::new() };
        Ok(Self { venue, endpoints, settings, pauses: Arc::new(pauses) })
    }

    /// Returns the exchange at these of its addresses.
    pub(super) fn transport(&self, endpoints: Endpoints) -> Result<Arc<dyn Venue>, Status> {
        let transport = exchanges::transport(&self.settings, endpoints)
            .map_err(|error| Status::internal(error.to_string()))?;
        transport.set_breaker(Arc::downgrade(&self.pauses));
        Ok(transport)
    }

    /// Returns an account with the key that this node has in use. Its requests go to the venue that the
    /// node's file names for it, whatever the desk or the caller says.
    pub(super) fn account(&self, inspector: &Inspector, id: &AccountId) -> Result<VenueAndAccount, Status> {
        let node = &inspector.node;
        let venue = &self.venue;
        let key = inspector.exchanges.key_in_use(venue, id).ok_or_else(|| {
            Reason::UnknownName.status(format!("the config file of {node} has no account {id} at {venue}"))
        })?;
        let transport = self.transport(self.endpoints.clone())?;
        Ok((transport.clone(), transport.account(id.clone(), key)))
    }

    /// Returns the refusal for a read that has failed. During a pause, the pause is its cause.
    pub(super) fn refusal(&self, message: String) -> Status {
        match self.pause() {
            Some(pause) => Reason::BreakerOpen.status(pause),
            None => Reason::Refused.status(message),
        }
    }

    /// Returns why no request may be sent now.
    pub(super) fn pause(&self) -> Option<String> {
        self.pauses.admit(Purpose::Query).err().map(|NotSentReason(cause)| cause)
    }
}

impl Breaker for Pauses {
    /// Refuses a request while the node's breaker refuses queries, or during a pause that this inspection has
    /// met or that the log has.
    fn admit(&self, _: Purpose) -> Result<(), NotSentReason> {
        if let Some(breaker) = &self.of_node {
            breaker.admit(Purpose::Query)?;
        }
        match self.met.get().cloned().or_else(|| self.logged()) {
            Some(cause) => Err(NotSentReason(cause)),
            None => Ok(()),
        }
    }

    fn observe(&self, purpose: Purpose, signal: Signal, cause: &str) {
        let (Signal::Throttled(pause) | Signal::Banned(pause)) = signal else { return };

        // The wallet has a rate limit of its own, which stops no other check.
        if purpose != Purpose::Wallet || matches!(signal, Signal::Banned(_)) {
            self.met
                .get_or_init(|| format!("{} demands a pause of {} s: {cause}", self.venue, pause.as_secs()));
        }
        if let Some(breaker) = &self.of_node {
            breaker.observe(purpose, signal, cause);
        }
    }
}

impl Pauses {
    /// Returns the cause of a rate limit or a ban that the log has for this venue, while it lasts.
    fn logged(&self) -> Option<String> {
        let state = self.replica.as_ref()?.local();
        let breaker = state.trading().controls().breaker(&self.venue)?;
        let holds = matches!(breaker.phase, Phase::Throttled | Phase::Banned) && state.now() < breaker.until;
        holds.then(|| format!("the circuit breaker of {} is {}", self.venue, breaker.phase.as_str()))
    }
}
