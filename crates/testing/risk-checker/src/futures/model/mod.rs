//! Model of a futures account: its books as `docs/futures.md` defines them, and the answers that follow from
//! them.
//!
//! It must never ask `domain` for a figure or a class. From the state machine it learns only whether a
//! command was carried out.
//!
//! * Records: [`orders`], [`books`] (positions, wallet and the day).
//! * Conclusions: [`verdict`] (controls against an order), [`stopping`] (cancels and flatten).
//!
//! A *finding* is a difference from the exchange, a liquidation or auto-deleveraging, or a loss of trades. It
//! limits its symbol to reducing orders until an operator accepts it.

mod books;
pub(super) mod orders;
mod stopping;
pub(super) mod verdict;

use std::collections::{BTreeMap, BTreeSet};

use books::Books;
use domain::orders::external::ForcedCause;
use domain::orders::reason::Mode;
use domain::trading::futures::settings::PositionMode;
use domain::{FeatureLevel, level};
use orders::Order;
use stopping::MassCancel;

use super::step::{Amendment, Fact, Finding, Origin, Position, Report, Request};
use crate::desk_file::{DeskFile, Edit, StrategySettings};
use crate::model::leases::Leases;
use crate::terms::{Account, Amount, Label, START_MS, Scope, Side, Strategy, Symbol};

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) now_ms: i64,
    /// `None` before the first desk file.
    pub(super) mode: Option<PositionMode>,
    pub(super) desk: DeskFile,
    /// Whether both strategies have `protect_positions`.
    pub(super) protects_positions: bool,
    pub(super) leases: Leases,
    pub(super) is_reconciled: bool,
    pub(super) books: Books,
    pub(super) orders: BTreeMap<Label, Order>,
    /// Orders that are open, or whose fills are not all known.
    live: BTreeSet<Label>,
    /// Quantity that entries have filled since a side of a position was last without a reducing order, by
    /// the sign of that side.
    entered_beside_exits: BTreeMap<(Position, i64), Amount>,

    pub(super) kills: BTreeSet<Scope>,
    pub(super) modes: BTreeMap<Scope, Mode>,
    /// A run has one at a time.
    pub(super) mass_cancel: Option<MassCancel>,

    /// Open findings, each with its symbol and the quantity that its acceptance adds to the position.
    pub(super) findings: BTreeMap<Finding, (Symbol, Amount)>,
    /// Symbols whose settings differ from the desk file; `None` is the account.
    pub(super) setting_differences: BTreeSet<Option<Symbol>>,
    /// Whether `position_max` counts a reversal in full only while a stop is open.
    reverses_without_stop: bool,
}

impl Model {
    pub(super) fn new(level: FeatureLevel) -> Self {
        Self { reverses_without_stop: level >= level::SAFE_DEFAULTS, ..Self::default() }
    }

    pub(super) fn advance(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
        self.leases.expire(&self.desk, now_ms);
    }

    pub(super) fn wall_ms(&self) -> i64 {
        START_MS + self.now_ms
    }

    /// Returns every position that the account's mode allows, also the empty ones; none before the first desk
    /// file.
    pub(super) fn positions(&self) -> impl Iterator<Item = Position> + use<> {
        self.mode.into_iter().flat_map(Position::all)
    }

    pub(super) fn configure(
        &mut self,
        mode: PositionMode,
        cancel_after_ms: Option<i64>,
        protects_positions: bool,
    ) {
        self.mode = Some(mode);
        self.protects_positions = protects_positions;
        self.desk = first_desk_file(cancel_after_ms);
        self.leases.follow(&self.desk, self.now_ms);
    }

    /// Returns the orders that still count for a limit, the oldest first.
    pub(super) fn live_orders(&self) -> impl Iterator<Item = &Order> {
        self.live.iter().map(|label| &self.orders[label])
    }

    pub(super) fn open_orders(&self) -> impl Iterator<Item = &Order> {
        self.live_orders().filter(|order| !order.is_closed())
    }

    /// Returns a label that no order has.
    pub(super) fn free_label(&self) -> Label {
        self.orders.last_key_value().map_or(1, |(label, _)| label + 1)
    }

    pub(super) fn place(&mut self, request: Request) {
        self.orders.insert(request.label, Order::new(request));
        self.live.insert(request.label);
    }

    pub(super) fn amend(&mut self, amendment: Amendment) {
        self.change(amendment.order, |order| order.amendment = Some(amendment));
    }

    pub(super) fn cancel(&mut self, label: Label) {
        self.change(label, |order| order.has_cancel = true);
    }

    pub(super) fn adopt(&mut self, label: Label) {
        self.change(label, |order| order.is_adopted = true);
    }

    /// Follows a report. The first one about an external order creates it.
    pub(super) fn report(&mut self, report: &Report) {
        let Request { label, position, side, .. } = report.order;
        if !self.orders.contains_key(&label) {
            // The reported terms do not show `reduce_only`, so the log cannot know that an external order has
            // it.
            self.place(Request { reduce_only: false, origin: Origin::External, ..report.order });
        }

        self.note_late_entry(report);

        // A report can arrive twice, so only a new trade is booked, and only a new liquidation or
        // auto-deleveraging opens a finding.
        let order = &self.orders[&label];
        match report.fact {
            Fact::Trade(trade) if !order.trades.contains(&trade.id) => {
                self.books.book(position, side, &trade)
            }
            Fact::Forced(ForcedCause::Liquidation | ForcedCause::Adl) if !order.is_forced => {
                self.findings.insert(Finding::Forced(position.symbol), (position.symbol, 0));
            }
            _ => {}
        }
        self.change(label, |order| order.learn(report));
    }

    /// Opens or updates the finding that the exchange shows `actual` for a position; with `None` it closes
    /// it.
    pub(super) fn record_difference(&mut self, position: Position, actual: Option<Amount>) {
        let finding = Finding::Difference(position);
        match actual {
            Some(actual) => {
                self.findings.insert(finding, (position.symbol, actual - self.books.quantity(position)));
            }
            None => _ = self.findings.remove(&finding),
        }
    }

    /// Closes a finding. The acceptance of a difference also corrects the position by it.
    pub(super) fn accept(&mut self, finding: Finding) {
        let Some((_, correction)) = self.findings.remove(&finding) else { return };
        if let Finding::Difference(position) = finding {
            self.books.adjust(position, correction);
        }
    }

    /// Returns whether a finding or a setting limits a symbol to reducing orders.
    pub(super) fn is_restricted(&self, symbol: Symbol) -> bool {
        self.findings.values().any(|(found_in, _)| *found_in == symbol)
            || self.setting_differences.contains(&None)
            || self.setting_differences.contains(&Some(symbol))
    }

    pub(super) fn has_mode(&self, position: Position, wanted: Mode) -> bool {
        self.modes.iter().any(|(scope, mode)| *mode == wanted && scope.covers(position.place()))
    }

    /// Changes an order, and decides anew whether it counts for limits.
    fn change(&mut self, label: Label, change: impl FnOnce(&mut Order)) {
        let order = self.orders.get_mut(&label).expect("steps about unknown orders are skipped");
        let filled_before = order.filled();
        change(order);
        let request = order.request;
        let filled = order.filled() - filled_before;

        if order.is_closed() && order.remaining() == 0 {
            self.live.remove(&label);
        } else {
            self.live.insert(label);
        }

        let side = (request.position, request.side.sign());
        if self.reducing_quantity(request.position, request.side) == 0 {
            self.entered_beside_exits.remove(&side);
        } else if !request.is_reducing() {
            *self.entered_beside_exits.entry(side).or_default() += filled;
        }
    }

    /// Returns the quantity that the reducing orders on a side of a position can still close.
    fn reducing_quantity(&self, position: Position, side: Side) -> Amount {
        let mut quantity: Amount = 0;
        for order in self.live_orders() {
            let request = &order.request;
            if request.position == position && request.side == side && request.is_reducing() {
                let closes_all = request.close_position && !order.is_closed();
                quantity = quantity.saturating_add(if closes_all { Amount::MAX } else { order.remaining() });
            }
        }
        quantity
    }
}

/// Returns the desk file without limits.
pub(super) fn first_desk_file(cancel_after_ms: Option<i64>) -> DeskFile {
    // The strategies trade only on the first account, `Account::Main`.
    let settings = StrategySettings { accounts: [true, false, false], cancel_after_ms, keep_stops: false };
    let edits = [
        Edit::AddSymbol(Symbol::Btc),
        Edit::AddSymbol(Symbol::Eth),
        Edit::AddAccount(Account::Main),
        Edit::SetStrategy(Strategy::Trend, settings),
        Edit::SetStrategy(Strategy::Maker, settings),
    ];
    edits.into_iter().fold(DeskFile::default(), |file, edit| file.edited(edit))
}
