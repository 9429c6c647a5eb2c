//! One Spot run: applies each step to the state machine and to the model, and then probes the rules.
//!
//! The *model* is the checker's own bookkeeping, by the rules of `docs/desk.md`. It *follows* an event by
//! recording its effect. A *probe* compares the two sides, and notes a violation in the *tally*. The books
//! are *spoiled* once the figures of the two sides differ, which ends the run.

use std::collections::BTreeSet;

use domain::orders::command::OrderAnswer;
use domain::trading::SwitchResult;
use domain::trading::command::TradingAnswer;
use domain::{Answer, FeatureLevel};

use crate::actors::Actors;
use crate::cluster::Cluster;
use crate::model::Model;
use crate::model::problems::Problem;
use crate::model::reports::Booking;
use crate::script::script;
use crate::shrink::Replayable;
use crate::step::{Event, Step};
use crate::terms::{DAY_MS, Symbol};
use crate::violation::{Kind, Tally, Violation};

pub(crate) struct Run {
    pub(crate) cluster: Cluster,
    pub(crate) model: Model,
    pub(crate) tally: Tally,
    /// Steps that were applied.
    pub(crate) steps: Vec<Step>,
    /// Whether every probe runs after every step. A search takes the costly ones in turn.
    pub(crate) is_thorough: bool,
    /// Problems that the model had when they were last probed.
    pub(crate) problems: BTreeSet<Problem>,
}

impl Replayable for Run {
    type Event = Event;

    const MARKET: &str = "spot";

    fn from_seed(seed: u64, steps: usize, level: FeatureLevel) -> Self {
        let mut run = Self::new(level, false);
        let mut actors = Actors::new(seed, level);

        while run.steps.len() < steps && !run.tally.are_books_spoiled() {
            let step = actors.next_step(&run.model, &run.cluster);
            run.take(step);
            actors.observe(&step.event, &run.model);
        }
        run
    }

    fn replay(steps: &[Step], level: FeatureLevel, until: Kind) -> Self {
        let mut run = Self::new(level, true);
        for step in steps {
            run.take(*step);
            if run.tally.find(until).is_some() || run.tally.are_books_spoiled() {
                break;
            }
        }
        run
    }

    fn steps(&self) -> &[Step] {
        &self.steps
    }

    fn tally(&self) -> &Tally {
        &self.tally
    }

    fn script(&self, violation: &Violation, level: FeatureLevel) -> String {
        script(self, violation, level)
    }
}

impl Run {
    fn new(level: FeatureLevel, is_thorough: bool) -> Self {
        Self {
            cluster: Cluster::new(level),
            model: Model::new(level),
            tally: Tally::new(),
            steps: Vec::new(),
            is_thorough,
            problems: BTreeSet::new(),
        }
    }

    /// Applies a step to both sides and probes them. Skips a step that shrinking has made impossible.
    fn take(&mut self, step: Step) {
        if !self.is_possible(&step) {
            return;
        }
        self.tally.step = self.steps.len();
        self.steps.push(step);

        self.model.advance(step.at_ms);
        let answer = self.cluster.perform(&step.event, &self.model);
        let booking = self.follow(&step.event, &answer);
        self.model.judge_kept_stops();

        self.probe(&step.event, booking);
    }

    /// Returns whether a step can happen, which it cannot if a shrunk run lacks a step that it builds on.
    fn is_possible(&self, step: &Step) -> bool {
        // A settled order goes to the history after a day, and no source reports that late.
        let is_in_memory = |label| {
            let is_a_day_old = |settled_at: domain::LogTime| {
                let settled_ms = settled_at.as_ns().cast_signed() / 1_000_000;
                settled_ms + DAY_MS <= step.at_ms
            };
            self.cluster.order(label).is_some_and(|order| !order.settled_at.is_some_and(is_a_day_old))
        };

        match step.event {
            Event::Submit(request) => request.replaces.is_none_or(is_in_memory),
            Event::Cancel(order, _) => is_in_memory(order),
            Event::Report(report) => is_in_memory(report.order),
            Event::ByHand(request) => self.model.desk.describes(request.place),
            // The API takes a name that the desk lacks only for a position that is left under it.
            Event::Adjust { place, .. } => {
                self.model.desk.describes(place) || self.model.books.position(place) != 0
            }
            // The model keeps one mass cancel at a time.
            Event::MassCancel { scope, .. } => {
                self.model.switches.mass_cancel.as_ref().is_none_or(|running| running.scope == scope)
            }
            _ => true,
        }
    }

    /// Judges the answer to an event, and has the model follow it. Returns how a reported trade was booked.
    fn follow(&mut self, event: &Event, answer: &Answer) -> Option<Booking> {
        match (*event, answer) {
            (Event::Tick, _) => {}
            (Event::LimitKeys(room), _) => self.model.key_room = Some(room),
            (Event::Acquire { lease, ttl_ms }, Answer::Lease { granted, lease: held }) => {
                if let Some(held) = held.as_ref().filter(|_| *granted) {
                    self.model.leases.acquire(lease, held.token.as_u64(), ttl_ms, self.model.now_ms);
                }
            }
            (Event::Release { lease, is_failure }, Answer::Lease { .. }) => {
                self.model.leases.end(&self.model.desk, lease, is_failure, self.model.now_ms);
            }
            (Event::Submit(request), Answer::Order(answer)) => self.follow_request(&request, reasons(answer)),
            (Event::Cancel(order, by), Answer::Order(answer)) => {
                self.follow_cancel(order, by, reasons(answer))
            }
            // `false`: it is no conditional replacement.
            (Event::ByHand(request), Answer::Order(_)) => self.model.place(&request, false),
            (Event::Report(report), Answer::Order(answer)) => {
                return self.follow_report(&report, reasons(answer));
            }
            (_, Answer::Trading(answer)) => self.follow_trading_action(event, answer),
            _ => panic!("{event:?} was answered with {answer:?}"),
        }
        None
    }

    /// Judges the answer to a command of the operator or the leader, and records its effect in the model.
    fn follow_trading_action(&mut self, event: &Event, answer: &TradingAnswer) {
        self.judge_trading_action(event, answer);
        let model = &mut self.model;

        match *event {
            Event::Edit(edit) => {
                assert!(
                    matches!(answer, TradingAnswer::Configured { .. }),
                    "{edit:?} was answered with {answer:?}"
                );
                model.edit(edit);
            }
            Event::Price(symbol, price) => model.record_price(symbol, price),
            Event::RollDay { clock_ahead_days } => {
                let is_over = model.roll_day(model.wall_ms() + clock_ahead_days * DAY_MS);
                let has_rolled = *answer == TradingAnswer::Switched(SwitchResult::Changed);
                let kind = if is_over { Kind::DayStartSkipped } else { Kind::DayResetEarly };
                self.tally.check(kind, has_rolled == is_over, || {
                    format!("the day is over: {is_over}; a new one began: {has_rolled}")
                });
            }

            // The model follows the remaining commands only if the state machine has accepted them.
            _ if !matches!(answer, TradingAnswer::Switched(_)) => {}
            Event::SetDay => model.set_day(),
            Event::Reconcile => model.switches.is_reconciled = true,
            Event::TradingBlock(symbol, Some(cause)) => _ = model.switches.blocks.insert(symbol, cause),
            Event::TradingBlock(symbol, None) => _ = model.switches.blocks.remove(&symbol),
            Event::Opening(coins) => {
                model.books.balances =
                    Some(Symbol::ALL.map(|symbol| if symbol == Symbol::Btc { coins } else { 0 }));
            }
            Event::Transfer(symbol, coins) => {
                if let Some(balances) = &mut model.books.balances {
                    balances[symbol as usize] += coins;
                }
            }
            Event::Kill(scope) => _ = model.switches.kills.insert(scope),
            Event::MassCancel { scope, keep_stops } => self.follow_mass_cancel(scope, keep_stops),
            Event::Unkill(scope) => model.switches.release(scope),
            Event::Mode(scope, mode) => _ = model.switches.modes.insert(scope, mode),
            Event::Breaker { is_open } => model.switches.is_breaker_open = is_open,
            Event::Adjust { place, quantity, is_from_hand } => model.adjust(place, quantity, is_from_hand),
            _ => unreachable!("{event:?} is no command on the trading records"),
        }
    }
}

/// Returns the reasons of a refusal; none if the command was carried out.
pub(crate) fn reasons(answer: &OrderAnswer) -> &[domain::orders::Reason] {
    match answer {
        OrderAnswer::Denied { reasons, .. } | OrderAnswer::Refused { reasons } => reasons,
        _ => &[],
    }
}
