//! One futures run: applies each step to the state machine and to the model, and then probes the rules.
//!
//! The *model* is the checker's own bookkeeping, by the rules of `docs/futures.md`. It *follows* an event by
//! recording its effect. A *probe* compares the two sides, and notes a violation in the *tally*. The books
//! are *spoiled* once the figures of the two sides differ, which ends the run.

use domain::trading::SwitchResult;
use domain::trading::command::TradingAnswer;
use domain::{Answer, FeatureLevel};

use super::actors::Actors;
use super::cluster::Cluster;
use super::model::Model;
use super::script::script;
use super::step::{Event, Fact, Finding, Origin, Report};
use crate::desk_file::Edit;
use crate::run::reasons;
use crate::shrink::Replayable;
use crate::step::Step;
use crate::terms::Symbol;
use crate::violation::{Kind, Tally, Violation};

pub(crate) struct Run {
    pub(super) cluster: Cluster,
    pub(super) model: Model,
    pub(super) tally: Tally<Event>,
    /// Steps that were applied.
    steps: Vec<Step<Event>>,
    /// Whether every probe runs after every step. A search takes the costly ones in turn.
    pub(super) is_thorough: bool,
}

impl Replayable for Run {
    type Event = Event;

    const MARKET: &str = "futures";

    fn from_seed(seed: u64, steps: usize, level: FeatureLevel) -> Self {
        let mut run = Self::new(level, false);
        let mut actors = Actors::new(seed);

        while run.steps.len() < steps && !run.tally.are_books_spoiled() {
            let step = actors.next_step(&run.model, &run.cluster);
            run.take(step);
            actors.observe(&step.event, &run.model);
        }
        run
    }

    fn replay(steps: &[Step<Event>], level: FeatureLevel, until: Kind) -> Self {
        let mut run = Self::new(level, true);
        for step in steps {
            run.take(*step);
            if run.tally.find(until).is_some() || run.tally.are_books_spoiled() {
                break;
            }
        }
        run
    }

    fn steps(&self) -> &[Step<Event>] {
        &self.steps
    }

    fn tally(&self) -> &Tally<Event> {
        &self.tally
    }

    fn script(&self, violation: &Violation<Event>, level: FeatureLevel) -> String {
        script(&self.steps, violation, level)
    }
}

impl Run {
    pub(super) fn new(level: FeatureLevel, is_thorough: bool) -> Self {
        Self {
            cluster: Cluster::new(level),
            model: Model::new(level),
            tally: Tally::new(),
            steps: Vec::new(),
            is_thorough,
        }
    }

    /// Applies a step to both sides and probes them. Skips a step that shrinking has made impossible.
    pub(super) fn take(&mut self, step: Step<Event>) {
        if !self.is_possible(&step.event) {
            return;
        }
        self.tally.step = self.steps.len();
        self.steps.push(step);

        self.model.advance(step.at_ms);
        // The name depends on what the model had booked before the event.
        let kind = self.kind_if_books_differ(&step.event);
        let answer = self.cluster.perform(&step.event, &self.model);
        self.follow(&step.event, &answer);
        self.follow_closed_rests();

        self.probe(&step.event, kind);
    }

    /// Returns whether a step can happen, which it cannot if a shrunk run lacks a step that it builds on.
    fn is_possible(&self, event: &Event) -> bool {
        let model = &self.model;
        let has_marks = Symbol::TRADED.into_iter().all(|symbol| model.books.mark(symbol).is_some());

        match *event {
            Event::Configure { .. } => model.mode.is_none(),
            _ if model.mode.is_none() => false,
            Event::Tick | Event::Mark(..) | Event::SetLimits(..) => true,

            // The leader reads the prices and the wallet before the account trades.
            Event::OpenPosition { .. } | Event::OpenWallet(_) => has_marks && model.books.wallet.is_none(),
            _ if model.books.wallet.is_none() => false,

            Event::Amend(amendment) => model.orders.contains_key(&amendment.order),
            Event::Cancel(order, _) => model.orders.contains_key(&order),
            Event::Adopt(order) => model.orders.get(&order).is_some_and(|order| order.is_adoptable()),
            Event::Report(report) => self.can_report(&report),
            Event::Difference(position, actual) => actual != Some(model.books.quantity(position)),
            Event::Accept(finding) => model.findings.contains_key(&finding),
            Event::MassCancel { scope, .. } => {
                model.mass_cancel.as_ref().is_none_or(|running| running.scope == scope)
            }
            Event::Drain(scope) => model.mass_cancel.as_ref().is_some_and(|running| running.scope == scope),
            Event::EndFlatten { scope, .. } => model
                .mass_cancel
                .as_ref()
                .is_some_and(|running| running.scope == scope && running.is_flattening),
            _ => true,
        }
    }

    /// Returns whether the log has the order or the amendment that a report is about. An external order needs
    /// none: its first report creates it.
    fn can_report(&self, report: &Report) -> bool {
        match report.fact {
            Fact::Amended { amendment, .. } => self.cluster.amendments.contains_key(&amendment),
            _ => {
                report.order.origin == Origin::External || self.model.orders.contains_key(&report.order.label)
            }
        }
    }

    /// Judges the answer to an event, and has the model follow it.
    fn follow(&mut self, event: &Event, answer: &Answer) {
        let model = &mut self.model;

        match (*event, answer) {
            (Event::Tick, _) => {}
            (Event::Acquire { lease, ttl_ms }, Answer::Lease { granted, lease: held }) => {
                if let Some(held) = held.as_ref().filter(|_| *granted) {
                    model.leases.acquire(lease, held.token.as_u64(), ttl_ms, model.now_ms);
                }
            }
            (Event::Release(lease), Answer::Lease { .. }) => {
                // `false`: the release is no failure. Bots of this desk fail only by expiry.
                model.leases.end(&model.desk, lease, false, model.now_ms);
            }
            (Event::Submit(request), Answer::Order(answer)) => self.follow_request(request, reasons(answer)),
            (Event::Amend(amendment), Answer::Order(answer)) => {
                self.follow_amendment(amendment, reasons(answer))
            }
            (Event::Cancel(order, by), Answer::Order(answer)) => {
                self.follow_cancel(order, by, reasons(answer))
            }
            (Event::Close { scope, request, round }, Answer::Order(answer)) => {
                self.follow_close(scope, request, round, reasons(answer));
            }
            (Event::Report(report), Answer::Order(answer)) => self.follow_report(&report, reasons(answer)),
            (Event::Adopt(order), Answer::Changed(true)) => model.adopt(order),
            (_, Answer::Trading(answer)) => self.follow_trading_action(event, answer),
            _ => panic!("{event:?} was answered with {answer:?}"),
        }
    }

    /// Follows a command on the trading records. The probes show whether the state machine has followed it
    /// too.
    fn follow_trading_action(&mut self, event: &Event, answer: &TradingAnswer) {
        assert!(
            !matches!(answer, TradingAnswer::Misconfigured { .. }),
            "{event:?} was answered with {answer:?}"
        );
        let model = &mut self.model;

        match *event {
            Event::Configure { mode, cancel_after_ms, protects_positions } => {
                model.configure(mode, cancel_after_ms, protects_positions)
            }
            Event::SetLimits(table, limits) => model.desk = model.desk.edited(Edit::SetLimits(table, limits)),
            Event::Reconcile => model.is_reconciled = true,

            // The Spot desk checks when a day must begin, so this model takes the state machine's answer.
            Event::RollDay(_) if *answer == TradingAnswer::Switched(SwitchResult::Changed) => {
                model.books.begin_day()
            }
            Event::RollDay(_) => {}

            Event::Mark(symbol, mark) => model.books.record_mark(symbol, mark),
            Event::OpenPosition { position, quantity, .. } => model.books.adjust(position, quantity),
            Event::OpenWallet(amount) => model.books.wallet = Some(amount),
            Event::Income(income) => model.books.record_income(&income),
            Event::IncomeReadTo(at_ms) => model.books.income_read_to_ms = at_ms,

            Event::Difference(position, actual) => model.record_difference(position, actual),
            Event::TradesLost(symbol) => _ = model.findings.insert(Finding::TradesLost(symbol), (symbol, 0)),
            Event::SettingDiffers(symbol, true) => _ = model.setting_differences.insert(symbol),
            Event::SettingDiffers(symbol, false) => _ = model.setting_differences.remove(&symbol),
            Event::Accept(finding) => model.accept(finding),

            Event::Kill(scope) => _ = model.kills.insert(scope),
            Event::MassCancel { scope, flatten } => model.begin_mass_cancel(scope, flatten),
            Event::Drain(_) => model.mass_cancel.iter_mut().for_each(|running| running.is_drained = true),
            Event::EndFlatten { residual, .. } => model.end_flatten(residual),
            Event::Unkill(scope) => model.release(scope),
            Event::Mode(scope, mode) => _ = model.modes.insert(scope, mode),
            _ => unreachable!("{event:?} is no command on the trading records"),
        }
    }
}
