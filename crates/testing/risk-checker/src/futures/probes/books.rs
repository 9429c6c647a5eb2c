//! Probes of the futures books: orders, positions, the wallet, the day's loss and the findings must equal the
//! model's.
//!
//! A difference is named after the event that caused it.
//!
//! Each `compare_` function reads figures from the state machine (`found`) and from the model (`expected`),
//! and records a violation of the given `kind` if they differ.

use domain::desk::protection::LostStop;
use domain::desk::status::{self, RiskProblem};
use domain::orders::Reason;
use domain::trading::Total;

use crate::futures::cluster::position_key;
use crate::futures::model::orders::Order;
use crate::futures::run::Run;
use crate::futures::step::{Event, Fact, Origin, Report, place_of};
use crate::names::{NAMES, money, total};
use crate::terms::{Account, Label, Money, Shown, Symbol};
use crate::violation::Kind;

impl Run {
    /// Judges the answer to a report, and has the model follow it.
    pub(in crate::futures) fn follow_report(&mut self, report: &Report, reasons: &[Reason]) {
        let label = report.order.label;
        self.tally.check(Kind::ReportRefused, reasons.is_empty(), || {
            format!("the report on order o{label} is answered with {reasons:?}")
        });

        let was_open = self.model.orders.get(&label).is_some_and(|order| !order.is_closed());
        self.model.report(report);
        if matches!(report.fact, Fact::TriggerFailed) && was_open {
            self.probe_failed_stop(report);
        }
    }

    /// Returns the name of the violation if the books differ after an event. The model must not have followed
    /// the event yet.
    pub(in crate::futures) fn kind_if_books_differ(&self, event: &Event) -> Kind {
        match *event {
            Event::Report(Report { order, fact, .. }) => match fact {
                _ if order.origin == Origin::External => Kind::ExternalOrderMisbooked,
                _ if order.is_stop() => Kind::StopMisbooked,
                Fact::Amended { .. } => Kind::AmendmentMisbooked,
                _ => Kind::FuturesBooksDiffer,
            },
            Event::Amend(_) => Kind::AmendmentMisbooked,
            Event::Income(income) if self.model.books.has_booked(&income) => Kind::RepeatedIncomeCounts,
            Event::Income(_) => Kind::IncomeMisbooked,
            Event::OpenPosition { .. } | Event::Difference(..) | Event::Accept(_) => Kind::FindingMisbooked,
            _ => Kind::FuturesBooksDiffer,
        }
    }

    /// Compares the figures that an event can change.
    pub(super) fn probe_books(&mut self, event: &Event, kind: Kind) {
        match *event {
            Event::Report(report) => self.compare_order(kind, report.order.label),
            Event::Amend(amendment) => self.compare_order(kind, amendment.order),
            Event::Submit(_) | Event::Cancel(..) | Event::Tick => return,
            _ => {}
        }

        self.compare_positions(kind);
        self.compare_wallet(kind);
        self.compare_losses(kind);
        self.compare_findings(kind);
    }

    /// Checks that `status` shows a stop that has failed at its trigger, unless it had nothing to protect or
    /// its position has another stop.
    fn probe_failed_stop(&mut self, report: &Report) {
        let position = report.order.position;
        let is_other_stop = |order: &Order| order.request.position == position && order.request.is_stop();

        // A reducing stop without a position had nothing to protect. The model has it as it was sent, perhaps
        // made reducing.
        let is_reducing = self.model.orders[&report.order.label].request.is_reducing();
        let was_needless = is_reducing && self.model.books.quantity(position) == 0;
        if was_needless || self.model.open_orders().any(is_other_stop) {
            return;
        }

        let problems = status::risk_problems(self.cluster.log.state.desk(), self.model.wall_ms());
        let key = position_key(position);
        let is_shown = problems.iter().any(|problem| match problem {
            RiskProblem::StopLost { position, cause: LostStop::Failed(_) }
            | RiskProblem::EntryStopFailed { position, .. } => *position == key,
            _ => false,
        });
        self.tally.check(Kind::StopFailedMissing, is_shown, || {
            format!("status lacks the failed stop of {position}")
        });
    }

    /// Compares the number of orders, and for one order whether it is open and whether an amendment is
    /// pending.
    fn compare_order(&mut self, kind: Kind, label: Label) {
        let model = &self.model;
        let log = &self.cluster.log;

        // The model has no denied orders.
        let placed = log.state.orders().iter().filter(|row| row.authorization.is_some() || row.is_external());
        let found = placed.count();
        let expected = model.orders.len();
        self.tally.check(kind, found == expected, || format!("the log has {found} orders, not {expected}"));

        let (Some(row), Some(order)) = (log.order(label), model.orders.get(&label)) else { return };
        let found = (row.is_open(), row.pending_amendment().is_some() && row.is_open());
        let expected = (!order.is_closed(), order.amendment.is_some() && !order.is_closed());
        self.tally.check(kind, found == expected, || {
            format!("order o{label} is open and being amended: {found:?}, not {expected:?}")
        });

        // The exchange of a run makes no mistakes.
        let contradictions = row.contradictions();
        self.tally.check(kind, contradictions.is_empty(), || {
            format!("order o{label} has the contradictions {contradictions:?}")
        });
    }

    /// Compares each position twice: as its strategy's and as the account's. One strategy owns the symbol, so
    /// both are equal.
    fn compare_positions(&mut self, kind: Kind) {
        let trading = self.cluster.log.state.trading();

        for position in self.model.positions() {
            let key = position_key(position);
            let found =
                [trading.quantity(&key), trading.account_position(&key.account, &key.symbol, position.side)];
            let expected = self.model.books.quantity(position);
            self.tally.check(kind, found == [total(expected); 2], || {
                format!("the owner and the account have {found:?} of {position}, not {}", Shown(expected))
            });
        }
    }

    /// Compares the wallet. No fill changes the balance of another asset.
    fn compare_wallet(&mut self, kind: Kind) {
        let Some(expected) = self.model.books.wallet else { return };
        let balances = &self.cluster.log.state.trading().books().balances()[&NAMES.account(Account::Main)];

        let found = balances.of(&NAMES.quote).expected();
        self.tally.check(kind, found == Total::from(money(expected)) && balances.assets.len() == 1, || {
            format!(
                "the wallet is {found} beside {} other assets, not {}",
                balances.assets.len() - 1,
                Money(expected)
            )
        });
    }

    fn compare_losses(&mut self, kind: Kind) {
        let trading = self.cluster.log.state.trading();

        for table in Symbol::TRADED.into_iter().flat_map(|symbol| place_of(symbol).tables()) {
            let found = trading.day_loss(&NAMES.table(table), &NAMES.quote);
            let expected = self.model.books.loss(table);
            self.tally.check(kind, found == Total::from(money(expected)), || {
                format!("the loss of the day of {table} is {found}, not {}", Money(expected))
            });
        }
    }

    fn compare_findings(&mut self, kind: Kind) {
        let mut found: Vec<_> = self.cluster.findings().map(|(_, finding)| finding).collect();
        found.sort();

        let expected: Vec<_> = self.model.findings.keys().copied().collect();
        self.tally.check(kind, found == expected, || format!("the findings are {found:?}, not {expected:?}"));
    }
}
