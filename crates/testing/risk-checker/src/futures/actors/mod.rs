//! Actors of a futures run: [`bots`], the [`operator`], the [`leader`] and the [`exchange`], with the market
//! and the clock.
//!
//! They make up the steps from a seed, and judge nothing. Each seed leaves some of their mistakes and
//! incidents out.

mod bots;
mod exchange;
mod leader;
mod operator;

use std::collections::VecDeque;

use domain::trading::futures::settings::PositionMode;
use exchange::{Exchange, Message};

use super::cluster::Cluster;
use super::model::Model;
use super::step::{Event, Position};
use crate::actors::rng::Rng;
use crate::step::Step;
use crate::terms::{Amount, LOT, Label, Lease, ONE, Symbol};

/// Mask that derives the random numbers of the futures desk from the seed.
const FUTURES_SEED: u64 = 0xf07_05ee_d000_0000;

pub(super) struct Actors {
    rng: Rng,
    profile: Profile,
    now_ms: i64,
    /// Last label that was given to an order, an amendment or a trade.
    labels: Label,
    /// Number of days that have begun since the first.
    days: i64,
    exchange: Exchange,
    /// Events that follow at once.
    agenda: VecDeque<Event>,
}

/// Choices that hold for a whole run: the position mode, and the mistakes and incidents that can happen.
struct Profile {
    mode: PositionMode,
    /// Symbol that most orders are about.
    favourite: Symbol,
    /// Probability in percent that the next report stays in its queue, or comes out of order.
    delays: i64,
    has_crashes: bool,
    has_switches: bool,
    /// Whether a trader and the exchange itself place orders.
    has_external_orders: bool,
    /// Whether trades get lost, and settings change at the exchange.
    has_differences: bool,
    /// Whether the strategies have `protect_positions`. The model knows only its effect on `position_max`, so
    /// such a run has neither switches nor cancels for a lost lease.
    protects_positions: bool,
}

impl Actors {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng(seed ^ FUTURES_SEED);
        let mut profile = Profile {
            mode: rng.pick(&[PositionMode::OneWay, PositionMode::Hedge]),
            favourite: rng.pick(&Symbol::TRADED),
            delays: rng.pick(&[0, 15, 50]),
            has_crashes: rng.percent(35),
            has_switches: rng.percent(60),
            has_external_orders: rng.percent(50),
            has_differences: rng.percent(35),
            protects_positions: false,
        };
        let can_protect = profile.mode == PositionMode::OneWay && !profile.has_switches;
        profile.protects_positions = can_protect && rng.percent(70);

        let mut actors = Self {
            rng,
            profile,
            now_ms: 0,
            labels: 0,
            days: 0,
            exchange: Exchange::default(),
            agenda: VecDeque::new(),
        };
        actors.open_desk();
        actors
    }

    /// Advances the time and lets actors act, until one of them has an event for the log.
    pub(super) fn next_step(&mut self, model: &Model, cluster: &Cluster) -> Step<Event> {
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

    /// Passes the requests that the cluster has authorised on towards the exchange.
    pub(super) fn observe(&mut self, event: &Event, model: &Model) {
        // The model has recorded a request only if it was authorised.
        let order = |label| model.orders.get(&label);
        let message = match *event {
            Event::Submit(request) | Event::Close { request, .. } => {
                order(request.label).map(|_| Message::Order(request))
            }
            Event::Amend(asked) => {
                let pending = order(asked.order).and_then(|order| order.amendment);
                pending.filter(|pending| pending.label == asked.label).map(Message::Amendment)
            }
            Event::Cancel(label, _) => {
                order(label).filter(|order| order.has_cancel).map(|_| Message::Cancel(label))
            }
            _ => None,
        };
        self.exchange.requests.extend(message);
    }

    /// Lets one actor act. Returns `None` if nothing reaches the log by that.
    fn act(&mut self, model: &Model, cluster: &Cluster) -> Option<Event> {
        // Work in progress mostly comes first: reports, requests, and a running mass cancel.
        if !self.exchange.outbox.is_empty() && !self.rng.percent(self.profile.delays) {
            return self.deliver_report();
        }
        if !self.exchange.requests.is_empty() && self.rng.percent(60) {
            self.send_request(model, cluster);
            return None;
        }
        if model.mass_cancel.is_some() && self.rng.percent(50) {
            return self.cancel_for_cluster(model).or_else(|| self.flatten(model));
        }

        // The ranges are weights in percent. An arm without `return` acts only at the exchange, whose reports
        // come later.
        match self.rng.between(0, 99) {
            0..34 => return self.trade(model),
            34..56 => self.match_order(),
            56..64 => return Some(self.move_market()),
            64..68 => self.pay_income(),
            68..72 => return self.cancel_for_cluster(model).or_else(|| self.flatten(model)),
            72..76 => return self.reconcile(model),
            76..81 => return self.acquire_or_release_lease(model),
            81..89 => return self.remedy(model),
            89..92 if self.profile.has_external_orders => self.place_external_order(),
            92..95 if self.profile.has_switches => return self.switch(model),
            95 if self.profile.has_differences => return self.cause_difference(),
            96 => return Some(self.new_limits()),
            97..99 => return Some(self.pass_time()),
            99 if self.profile.has_external_orders => return self.adopt(model),
            _ => {}
        }
        None
    }

    /// Jumps ahead by a few seconds. Half of the time the leader then begins the next trading day.
    fn pass_time(&mut self) -> Event {
        self.now_ms += self.rng.pick(&[1_000, 3_000, 6_000]);
        if self.rng.percent(50) {
            return Event::Tick;
        }

        self.days += 1;
        Event::RollDay(self.days)
    }

    /// Returns the position for the next action: mostly in the favourite symbol, so that the orders of a run
    /// affect each other.
    fn choose_position(&mut self) -> Position {
        let symbol =
            if self.rng.percent(85) { self.profile.favourite } else { self.profile.favourite.other() };
        let in_symbol = Position::all(self.profile.mode).filter(|position| position.symbol == symbol);
        self.rng.among(in_symbol).expect("each symbol has a position")
    }

    fn quantity(&mut self) -> Amount {
        self.rng.pick(&[ONE / 10, ONE / 2, ONE / 2, ONE, ONE, 2 * ONE, 777 * LOT])
    }

    fn new_label(&mut self) -> Label {
        self.labels += 1;
        self.labels
    }
}
