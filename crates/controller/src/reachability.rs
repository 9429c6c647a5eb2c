//! This node's way to an exchange. Every node probes its own with the query for the exchange's time, which also measures
//! the clock.
//!
//! ```text
//! works ──3 probes in a row fail, or one gets 403──▶ lost ──a probe is answered──▶ works
//! ```
//!
//! `tenure status` names a node whose way is lost. A leader also opens the circuit breaker, and hands leadership to a node
//! that the exchange has answered since. A leader whose way is slow hands over to a much faster node, or is named.
//! `controller.rs` starts one task for each exchange with the node.

use std::sync::Arc;
use std::time::Duration;

use consensus::limits::{HAND_OVER_COOLDOWN, SLOW_FACTOR, SLOW_INTERVAL};
use domain::trading::breaker::venue_failures::VenueFailures;
use domain::{NodeId, VenueId};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use venue::{Endpoint, ReadError, Signal, WeightBudget};

use crate::breaker::Purpose;
use crate::controller::Controller;
use crate::limits::{
    HAND_OVER_DELAY, PROBE_FAILURES_MAX, PROBE_INTERVAL, PROBE_INTERVAL_BLOCKED, PROBE_INTERVAL_LOST,
    ROUND_PAUSE, ROUND_TRIP_MAX, SLOW_ROUND_TRIP, STANDBY_ACCOUNTS_MAX,
};
use crate::shared_exchange::SharedExchange;

/// A way of this node, for `tenure status` and the metrics.
#[derive(Clone, Debug)]
pub struct ReachabilityStatus {
    pub venue: VenueId,
    pub endpoint: Endpoint,
    /// The cause, if the way is lost.
    pub fault: Option<String>,
    pub weight: WeightBudget,
    /// The round trip, if this node leads although its way is slow.
    pub slow_round_trip: Option<Duration>,
}

#[derive(Default)]
pub(crate) struct Reachability(Mutex<ReachabilityState>);

#[derive(Default)]
struct ReachabilityState {
    /// The end of the last probe, and the term if this node led then.
    probed: Option<(Instant, Option<u64>)>,
    /// Whether another request has failed since.
    is_doubted: bool,
    outage: Option<Outage>,
    slowness: Option<Slowness>,
}

/// Consecutive probes of a leader that took at least [`SLOW_ROUND_TRIP`].
#[derive(Clone, Copy)]
struct Slowness {
    since: Instant,
    /// That of the last one.
    round_trip: Duration,
    /// Whether another node was much faster when they were last compared.
    has_rival: bool,
}

/// Consecutive probes that failed.
#[derive(Clone)]
struct Outage {
    since: Instant,
    probes: u32,
    /// The term, if this node led at the last of them.
    term: Option<u64>,
    error: ReadError,
}

impl Controller {
    /// Returns the ways that this node has probed, to the exchanges that the desk trades at.
    pub fn ways(&self) -> Vec<ReachabilityStatus> {
        let status = |site: &Arc<SharedExchange>| ReachabilityStatus {
            venue: site.venue.clone(),
            endpoint: site.exchange.endpoint(),
            fault: site.way.loss().map(|outage| outage.error.message),
            weight: site.exchange.allowance(),
            slow_round_trip: site
                .way
                .lasting_slowness()
                .filter(|it| it.is_problem() && self.needs_way(site))
                .map(|it| it.round_trip),
        };
        let is_known =
            |site: &&Arc<SharedExchange>| self.trades_at(&site.venue) && site.way.0.lock().probed.is_some();
        self.0.sites.iter().filter(is_known).map(status).collect()
    }

    /// Probes the way to an exchange, for the life of the node.
    pub(crate) async fn watch_way(self, site: Arc<SharedExchange>) {
        tokio::join!(self.keep_probing(&site), self.keep_open_while_lost(&site));
    }

    /// Keeps the event connections of a take-over open while this node does not lead. It follows the probes, and so obeys the
    /// same pauses, but never delays one.
    pub(crate) async fn stand_by(self, site: Arc<SharedExchange>) {
        loop {
            site.standby_probed.notified().await;
            let accounts = site.accounts.iter().filter(|id| self.sends_for(id, &site.venue));
            let exchanges = accounts.map(|id| &self.0.accounts[id].exchange).filter(|it| it.has_key());
            join_all(Vec::from_iter(exchanges.take(STANDBY_ACCOUNTS_MAX).map(|it| it.stand_by()))).await;
        }
    }

    async fn keep_probing(&self, site: &SharedExchange) {
        let mut next_search = Instant::now();
        let mut next_hand_over = Instant::now();
        loop {
            if self.is_probe_due(site) && self.knows_breaker(site).await {
                self.probe(site).await;
            }

            if Instant::now() >= next_search && site.way.is_bad() && self.needs_way(site) {
                next_search = Instant::now() + HAND_OVER_DELAY;
                if let Some((successor, reason)) = self.find_successor(site).await
                    && Instant::now() >= next_hand_over
                    && self.0.replica.may_resign()
                {
                    self.0.replica.resign(successor, &reason).await;
                    next_hand_over = Instant::now() + HAND_OVER_COOLDOWN;
                }
            }
            let _ = timeout(ROUND_PAUSE, site.woken()).await;
        }
    }

    fn is_probe_due(&self, site: &SharedExchange) -> bool {
        if !self.trades_at(&site.venue) {
            self.0.replica.set_exchange_reached(&site.venue, None);
            return false;
        }
        if self.admit(site, Purpose::Probe).is_err() {
            // After the pause one request goes first, as after an election.
            site.set_timed(None);
            return false;
        }
        let term = self.0.replica.stamp().map(|stamp| stamp.term);
        // This age also counts while the machine is suspended.
        let is_stale = site.exchange.clock_age().is_none_or(|age| age >= PROBE_INTERVAL);
        let is_awaited = term.is_some_and(|term| !site.is_timed(term) || site.breaker.awaits_probe());
        site.way.is_due(term, is_stale || is_awaited)
    }

    /// Returns whether this node has every logged pause. A follower that has just started or is cut off may lack one.
    async fn knows_breaker(&self, site: &SharedExchange) -> bool {
        let replica = &self.0.replica;
        replica.stamp().is_some()
            || tokio::select! {
                biased;
                () = site.woken() => replica.stamp().is_some(),
                read = replica.read() => read.is_ok(),
            }
    }

    async fn probe(&self, site: &SharedExchange) {
        let term = self.0.replica.stamp().map(|stamp| stamp.term);
        let began = Instant::now();
        let answer = site.exchange.measure_clock().await.map(|()| began.elapsed());
        let (round_trip, is_answered) = (answer.as_ref().ok().copied(), answer.is_ok());
        site.way.record(&site.venue, term, answer);
        let has_key = site.accounts.iter().any(|id| self.0.accounts[id].exchange.has_key());
        self.0.replica.set_exchange_reached(&site.venue, round_trip.filter(|_| has_key));
        if is_answered && term.is_some_and(|term| self.leads_in(term)) {
            let is_awaited = term.is_some_and(|term| !site.is_timed(term));
            site.set_timed(term);
            if is_awaited {
                site.accounts.iter().for_each(|id| self.0.accounts[id].wake());
            }
            site.breaker.decide("the exchange answers again", VenueFailures::answered);
        } else if is_answered && self.0.replica.stamp().is_none() {
            site.standby_probed.notify_one();
        } else if site.way.loss().is_some() {
            site.set_timed(None);
        }
    }

    /// Keeps the breaker open while this node leads without a way, also after a reset. Never waits for a probe.
    async fn keep_open_while_lost(&self, site: &SharedExchange) {
        loop {
            if let Some(outage) = site.way.loss()
                && self.0.replica.stamp().is_some_and(|stamp| outage.term == Some(stamp.term))
                && self.needs_way(site)
            {
                site.breaker.decide(&outage.error.message, VenueFailures::unreachable);
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Returns whether the cluster sends orders to this exchange. Bots of direct accounts have ways of their own.
    fn needs_way(&self, site: &SharedExchange) -> bool {
        site.accounts.iter().any(|account| self.sends_for(account, &site.venue))
    }

    /// Returns a node with a better way than this leader's, and the reason for the audit history.
    async fn find_successor(&self, site: &SharedExchange) -> Option<(NodeId, String)> {
        let (replica, venue) = (&self.0.replica, &site.venue);
        replica.stamp()?;

        if let Some(outage) = site.way.loss() {
            let successor = replica.voter_reaching(venue, outage.since, None).await?;
            // The exchange may be back for all nodes, and the other one only saw it first.
            self.probe(site).await;
            return site.way.loss().map(|_| (successor, format!("the leader has no way to {venue}")));
        }

        let Slowness { since, round_trip, .. } = site.way.lasting_slowness()?;
        let successor = replica.voter_reaching(venue, since, Some(round_trip / SLOW_FACTOR)).await;
        site.way.0.lock().slowness.as_mut()?.has_rival = successor.is_some();

        let successor = successor?;
        self.probe(site).await;
        let round_trip_ms = site.way.lasting_slowness()?.round_trip.as_millis();
        Some((successor, format!("a round trip from the leader to {venue} takes {round_trip_ms} ms")))
    }
}

impl Reachability {
    /// Makes a probe due, because another request has failed or is slow. Returns whether the way was in doubt already.
    pub(crate) fn doubt(&self) -> bool {
        let mut state = self.0.lock();
        std::mem::replace(&mut state.is_doubted, true) || state.outage.is_some()
    }

    fn loss(&self) -> Option<Outage> {
        self.0.lock().outage.clone().filter(Outage::is_loss)
    }

    fn lasting_slowness(&self) -> Option<Slowness> {
        self.0.lock().slowness.filter(|it| it.since.elapsed() >= HAND_OVER_DELAY)
    }

    /// Returns whether the way has been lost or slow for so long that a leader should look for a successor.
    fn is_bad(&self) -> bool {
        self.loss().is_some_and(|it| it.since.elapsed() >= HAND_OVER_DELAY)
            || self.lasting_slowness().is_some()
    }

    /// Returns whether a probe is due. `term` is the one in which this node leads.
    fn is_due(&self, term: Option<u64>, is_wanted: bool) -> bool {
        let state = self.0.lock();
        let Some((probed, _)) = state.probed.filter(|(_, led)| *led == term) else { return true };
        let interval = match &state.outage {
            None if is_wanted || state.is_doubted => return true,
            None if state.slowness.is_some_and(Slowness::is_watched) => SLOW_INTERVAL,
            None => return false,
            Some(outage) if !outage.is_loss() => return true,
            Some(outage) if outage.is_blocked() => PROBE_INTERVAL_BLOCKED,
            Some(_) if term.is_some() => PROBE_INTERVAL_LOST,
            Some(_) => PROBE_INTERVAL,
        };
        probed.elapsed() >= interval
    }

    /// Records the result of a probe. Only the loss of the way and its return are logged.
    fn record(&self, venue: &VenueId, term: Option<u64>, answer: Result<Duration, ReadError>) {
        let mut state = self.0.lock();
        let slow_round_trip = answer.as_ref().ok().filter(|it| term.is_some() && **it >= SLOW_ROUND_TRIP);
        let slowness = slow_round_trip.map(|&round_trip| {
            let first = Slowness { since: Instant::now(), round_trip, has_rival: false };
            Slowness { round_trip, ..state.slowness.unwrap_or(first) }
        });

        let before = state.outage.take();
        let was_lost = before.as_ref().is_some_and(Outage::is_loss);
        let outage = match answer {
            Ok(_) | Err(ReadError { signal: Signal::Throttled(_) | Signal::Banned(_), .. }) => None,
            Err(ReadError { signal: Signal::None, .. }) => before,
            Err(error) => {
                let (since, probes) = before.map_or((Instant::now(), 0), |it| (it.since, it.probes));
                Some(Outage { since, probes: probes.saturating_add(1), term, error })
            }
        };
        match &outage {
            Some(it) if it.is_loss() && !was_lost => {
                tracing::error!(%venue, error = %it.error, "this node has no way to the exchange")
            }
            None if was_lost => tracing::info!(%venue, "this node reaches the exchange again"),
            _ => {}
        }
        *state =
            ReachabilityState { probed: Some((Instant::now(), term)), is_doubted: false, outage, slowness };
    }
}

impl Slowness {
    fn is_problem(&self) -> bool {
        self.has_rival || self.round_trip >= ROUND_TRIP_MAX
    }

    /// Returns whether its end must be noticed soon. A desk that is far from its exchange is probed no more often than others.
    fn is_watched(self) -> bool {
        self.since.elapsed() < HAND_OVER_DELAY || self.is_problem()
    }
}

impl Outage {
    fn is_loss(&self) -> bool {
        self.probes >= PROBE_FAILURES_MAX || self.is_blocked()
    }

    fn is_blocked(&self) -> bool {
        matches!(self.error.signal, Signal::Blocked(_))
    }
}
