//! Actors of a run: [`bots`], the [`operator`], the [`leader`] and the [`exchange`], with the market and the
//! clock.
//!
//! They make up the steps from a seed, and judge nothing. They may look at the model and at the state
//! machine, as people look at their screens.
//!
//! The `Profile` of a seed decides which of them take part. The ranges and percentages in this folder are
//! weights of random choices, and no rules of the product.

pub(crate) mod bots;
mod exchange;
mod leader;
mod operator;
mod profile;
pub(crate) mod rng;

use std::collections::VecDeque;

use domain::{FeatureLevel, level};
use exchange::Exchange;
use profile::Profile;
use rng::Rng;

use crate::cluster::Cluster;
use crate::model::Model;
use crate::step::{Event, Request, Step};
use crate::terms::{DAY_MS, Label, Lease, MINUTE_MS};

pub(crate) struct Actors {
    rng: Rng,
    profile: Profile,
    /// Whether a desk file can say `long_only = false`.
    has_opt_outs: bool,
    now_ms: i64,
    /// Last label that was given to an order.
    labels: Label,
    exchange: Exchange,
    /// Events that follow at once, such as the second command of a remedy.
    agenda: VecDeque<Event>,
}

impl Actors {
    pub(crate) fn new(seed: u64, level: FeatureLevel) -> Self {
        let mut rng = Rng(seed);
        let profile = Profile::new(&mut rng);
        let exchange = Exchange::new();
        let mut actors = Self {
            rng,
            profile,
            has_opt_outs: level >= level::SAFE_DEFAULTS,
            now_ms: 0,
            labels: 0,
            exchange,
            agenda: VecDeque::new(),
        };
        actors.open_desk();
        actors
    }

    /// Advances the time and lets actors act, until one of them has an event for the log.
    pub(crate) fn next_step(&mut self, model: &Model, cluster: &Cluster) -> Step {
        loop {
            // Every action has a time of its own, so that prices and trades have one order.
            self.now_ms += self.rng.between(1, 150);

            // The leader logs an entry when a lease expires.
            let grants = Lease::ALL.into_iter().filter_map(|lease| model.leases.grant(lease));
            let first_expiry_ms = grants.map(|grant| grant.until_ms).min();
            if let Some(at_ms) = first_expiry_ms.filter(|at_ms| *at_ms < self.now_ms) {
                return Step { at_ms, event: Event::Tick };
            }

            if let Some(event) = self.agenda.pop_front().or_else(|| self.act(model, cluster)) {
                return Step { at_ms: self.now_ms, event };
            }
        }
    }

    /// Passes the requests that the cluster has authorised on towards the exchange. The model must have
    /// followed the event.
    pub(crate) fn observe(&mut self, event: &Event, model: &Model) {
        match *event {
            Event::Submit(request) | Event::ByHand(request) => {
                // The model has no order that was refused.
                if let Some(order) = model.orders.get(request.label) {
                    // The cluster can have cut a sale.
                    let quantity = if order.is_by_amount { request.quantity } else { order.quantity };
                    self.exchange.expect(Request { quantity, ..request }, order.conditional_on.is_some());
                }
            }
            Event::Cancel(label, _) if model.orders.get(label).is_some_and(|order| order.has_firm_cancel) => {
                self.exchange.expect_cancel(label);
                if let Some(other_leg) = model.orders[label].other_leg {
                    self.exchange.expect_cancel(other_leg);
                }
            }
            _ => {}
        }
    }

    /// Lets one actor act. Returns `None` if nothing reaches the log by that.
    fn act(&mut self, model: &Model, cluster: &Cluster) -> Option<Event> {
        if self.profile.has_flood && self.rng.percent(45) {
            return self.flood(model);
        }

        // Reports and requests in flight mostly arrive before an actor does something new.
        if self.exchange.has_reports() && !self.rng.percent(self.profile.delays) {
            return self.deliver_report();
        }
        if self.exchange.has_requests() && self.rng.percent(60) {
            self.send_request(cluster);
            return None;
        }

        match self.rng.between(0, 99) {
            0..32 => self.trade(model),
            32..54 => self.match_order(),
            54..63 => self.move_market(),
            63..70 => self.lead(model, cluster),
            70..76 => self.acquire_or_release_lease(model),
            76..82 => self.remedy(model),
            82..85 => self.report_wrongly(model),
            85..88 if self.profile.has_trader => self.trade_by_hand(model),
            88..92 if self.profile.has_switches => self.switch(model),
            92..95 if self.profile.has_desk_changes => self.change_desk(model),
            95..98 => self.pass_time(),
            _ => None,
        }
    }

    /// Jumps ahead by seconds or minutes, and in a run with a calendar also by days. Returns the leader's
    /// next entry.
    fn pass_time(&mut self) -> Option<Event> {
        self.now_ms += self.rng.pick(&[1_000, 3_000, 6_000, 11 * MINUTE_MS]);
        if !self.profile.has_calendar {
            return Some(Event::Tick);
        }

        // Reports are late by minutes, not by days.
        if !self.exchange.has_reports() {
            self.now_ms += self.rng.maybe(40, &[DAY_MS / 4, DAY_MS / 2, DAY_MS, 200 * DAY_MS]).unwrap_or(0);
        }

        // Now and then the leader's clock is wrong, and begins a day too early.
        let clock_ahead_days = self.rng.maybe(6, &[1, 365]).unwrap_or(0);
        Some(if self.rng.percent(75) { Event::RollDay { clock_ahead_days } } else { Event::Tick })
    }

    fn new_label(&mut self) -> Label {
        self.labels += 1;
        self.labels
    }
}
