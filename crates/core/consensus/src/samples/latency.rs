//! Order latency: the log time from the authorisation of an order to the entry with its first answer, or with
//! its timeout.
//!
//! Both times are the leader's, so every node measures the same. Log time stands still between two leaders,
//! so an order that is answered in a later term is not counted. Neither is one that was never sent.

use std::collections::{BTreeMap, BTreeSet};

use domain::orders::OrderId;
use domain::orders::evidence::Evidence;
use domain::{AccountId, Serial, State};
use wire::peer;

use crate::limits::TIMED_ORDERS_MAX;

/// Buckets for each doubling of the time. The middle of a bucket is then within 5 % of its ends.
const BUCKETS_PER_DOUBLING: f64 = 8.0;

/// A histogram: the number of orders in each bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Latencies(BTreeMap<u32, u64>);

/// Follows the orders of applied entries. The state has only the time of an order's last change, so it cannot
/// be asked later.
#[derive(Default)]
pub(crate) struct OrderTimer {
    unanswered: BTreeSet<OrderId>,
    answered: BTreeMap<AccountId, Latencies>,
}

impl OrderTimer {
    /// Starts or stops the timer of each order that an entry of `term` has changed. `before` is the state's
    /// serial (its sequence number) before that entry.
    pub(crate) fn observe(&mut self, state: &State, before: Serial, term: u64) {
        for order in state.orders().changed_after(before) {
            let Some(authorization) = order.authorization else { continue };
            let is_newly_authorized = authorization.serial > before;
            if is_newly_authorized {
                self.start(order.id);
                continue;
            }

            // Both sources of reports count: the venue or a trusted bot (`venue`), and any other bot
            // (`hints`). An order *is alive* if the venue has had it, and *absent* if it provably never has.
            // An unknown outcome, such as a timeout, counts as an answer.
            let is_reported = |fact: fn(&Evidence) -> bool| fact(&order.venue) || fact(&order.hints);
            let is_answered = is_reported(|evidence| {
                evidence.is_alive() || evidence.is_rejected() || !evidence.unknown.is_empty()
            });
            if !is_answered && !is_reported(|evidence| evidence.not_sent || evidence.absent) {
                continue;
            }

            // An order that never reached the exchange only loses its timer. Log times of two terms give no
            // real latency.
            let was_timed = self.unanswered.remove(&order.id);
            if was_timed && is_answered && authorization.term == term {
                let elapsed_ns = state.now().as_ns().saturating_sub(authorization.at.as_ns());
                self.answered.entry(order.account().clone()).or_default().record(elapsed_ns);
            }
        }
    }

    /// Begins to time an order. The oldest one makes room: a bot may never report it.
    fn start(&mut self, order: OrderId) {
        self.unanswered.insert(order);
        if self.unanswered.len() > TIMED_ORDERS_MAX {
            self.unanswered.pop_first();
        }
    }

    pub(super) fn take(&mut self) -> BTreeMap<AccountId, Latencies> {
        std::mem::take(&mut self.answered)
    }
}

impl Latencies {
    fn record(&mut self, elapsed_ns: u64) {
        // The buckets are logarithmic, and bucket 0 has everything up to a microsecond.
        let micros = (elapsed_ns as f64 / 1e3).max(1.0);
        let index = (micros.log2() * BUCKETS_PER_DOUBLING).round() as u32;
        *self.0.entry(index).or_default() += 1;
    }

    pub fn add(&mut self, buckets: &[peer::LatencyBucket]) {
        for bucket in buckets {
            *self.0.entry(bucket.index).or_default() += bucket.orders;
        }
    }

    pub fn orders(&self) -> u64 {
        self.0.values().sum()
    }

    /// Returns the least time within which this percentage of the orders was answered; `None` without orders.
    pub fn percentile_ms(&self, percent: u64) -> Option<f64> {
        let rank = (self.orders() * percent).div_ceil(100);

        let mut counted = 0;
        for (index, orders) in &self.0 {
            counted += orders;
            if counted >= rank {
                let micros = (f64::from(*index) / BUCKETS_PER_DOUBLING).exp2();
                return Some(micros.round() / 1e3);
            }
        }
        None
    }

    pub fn to_wire(&self) -> Vec<peer::LatencyBucket> {
        self.0.iter().map(|(index, orders)| peer::LatencyBucket { index: *index, orders: *orders }).collect()
    }
}

/// Adds the latencies of an earlier sample of the same step to those of each account.
pub(super) fn add_earlier(sample: &mut peer::Sample, earlier: &peer::Sample) {
    let by_account: BTreeMap<_, _> =
        earlier.accounts.iter().map(|account| (&account.account, &account.latencies)).collect();

    for account in &mut sample.accounts {
        let Some(earlier) = by_account.get(&account.account) else { continue };
        let mut sum = Latencies::default();
        sum.add(earlier);
        sum.add(&account.latencies);
        account.latencies = sum.to_wire();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_within_five_percent() {
        let mut latencies = Latencies::default();
        assert_eq!(latencies.percentile_ms(50), None);

        for ms in 1..=100_u64 {
            latencies.record(ms.pow(2) * 1_000_000);
        }
        for percent in 1..=100_u64 {
            let share = latencies.percentile_ms(percent).unwrap() / percent.pow(2) as f64;
            assert!((0.95..1.05).contains(&share), "percentile {percent}: {share}");
        }
    }

    #[test]
    fn oldest_unanswered_order_makes_room() {
        let mut timer = OrderTimer::default();
        let id = |number: usize| OrderId(Serial(number as u64));
        (0..TIMED_ORDERS_MAX).for_each(|number| timer.start(id(number)));
        assert_eq!(timer.unanswered.first(), Some(&id(0)));

        timer.start(id(TIMED_ORDERS_MAX));
        assert_eq!((timer.unanswered.first(), timer.unanswered.len()), (Some(&id(1)), TIMED_ORDERS_MAX));
    }
}
