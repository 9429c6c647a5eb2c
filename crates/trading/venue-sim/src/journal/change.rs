//! The changes of one market in a line of the journal, and the recorder that collects them.
//!
//! The recorder gets each event, and the journal takes the collected changes after each request. The market
//! maker's orders are not recorded.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::engine::{
    AlgoOrder, Engine, EngineMarks, Event, Execution, Fill, Holdings, Income, MarginChange, Order, OrderList,
};
use crate::limits::{IDS_RESERVED, JOURNAL_ROWS_PER_LINE};
use crate::view::{DroppedRows, View};

/// Orders, trades and accounts after a change. Everything that is missing here stays the same.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Change {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) marks: Option<EngineMarks>,
    /// Changed orders; closed ones in the order in which they closed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) orders: Vec<Order>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) trades: Vec<Fill>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) lists: Vec<OrderList>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) algo_orders: Vec<AlgoOrder>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) income: Vec<Income>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) margin_changes: Vec<MarginChange>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) accounts: BTreeMap<String, Holdings>,
    /// The number of orders and trades that were already dropped when the journal was rewritten.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) forgotten: Option<DroppedRows>,
}

/// Collects the changes of a market until they are written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recorder {
    orders: Vec<Order>,
    trades: Vec<Fill>,
    lists: Vec<OrderList>,
    algo_orders: Vec<AlgoOrder>,
    income: Vec<Income>,
    margin_changes: Vec<MarginChange>,
    accounts: BTreeSet<String>,
    /// The last written marks. `ids` is ahead of the engine: the market maker's orders are not written, and
    /// without the reserve each of their ids would need a line.
    written: EngineMarks,
}

impl Recorder {
    /// Records an event of an account. The caller leaves out the market maker.
    pub(crate) fn record(&mut self, event: &Event) {
        match event {
            Event::Report(report) if report.execution != Execution::Rejected => {
                self.record_order(&report.order);
                self.trades.extend(report.fill.clone());
            }
            Event::Trailed(order) => self.record_order(order),
            // A report of a leg comes with each event of a list.
            Event::List(list) => self.lists.push(OrderList::clone(list)),
            Event::Algo(algo) | Event::AlgoTrailed(algo) => self.algo_orders.push(AlgoOrder::clone(algo)),
            // An account event follows each row.
            Event::Income(income) => self.income.push(Income::clone(income)),
            Event::Margin(change) => self.margin_changes.push(MarginChange::clone(change)),
            Event::Account { account, .. }
            | Event::Leverage { account, .. }
            | Event::Modes { account, .. } => {
                self.accounts.insert(account.clone());
            }
            // An account event follows each transfer.
            Event::Report(_) | Event::Transfer { .. } | Event::Trade(_) => {}
        }
    }

    /// Records the new state of an order. It replaces an earlier state that is not written yet.
    fn record_order(&mut self, order: &Order) {
        self.orders.retain(|known| known.id != order.id || known.symbol != order.symbol);
        self.orders.push(order.clone());
    }

    /// Returns the changes since the last call; `None` if there are none. `truth` is the view without a lag,
    /// which supplies the balances and positions of the changed accounts.
    pub(crate) fn take(&mut self, engine: &Engine, truth: &View) -> Option<Change> {
        let marks = engine.marks();
        // Lists, income and margin changes need no check: they never change without an order or an account.
        let is_idle = self.orders.is_empty()
            && self.trades.is_empty()
            && self.algo_orders.is_empty()
            && self.accounts.is_empty();

        // A new last price alone is not worth a line: the market maker changes it all the time.
        if is_idle && marks.ids <= self.written.ids && marks.has_same_settings(&self.written) {
            return None;
        }

        let accounts = std::mem::take(&mut self.accounts);
        Some(Change {
            marks: Some(self.reserve(marks)),
            orders: std::mem::take(&mut self.orders),
            trades: std::mem::take(&mut self.trades),
            lists: std::mem::take(&mut self.lists),
            algo_orders: std::mem::take(&mut self.algo_orders),
            income: std::mem::take(&mut self.income),
            margin_changes: std::mem::take(&mut self.margin_changes),
            accounts: truth.all_holdings().filter(|(name, _)| accounts.contains(name)).collect(),
            forgotten: None,
        })
    }

    /// Writes the complete state, in changes with a limited number of rows.
    pub(crate) fn write_everything(&mut self, engine: &Engine, truth: &View, write: &mut dyn FnMut(Change)) {
        // The complete state contains the collected changes, so they are dropped.
        *self = Recorder { written: std::mem::take(&mut self.written), ..Recorder::default() };
        write(Change {
            marks: Some(self.reserve(engine.marks())),
            accounts: truth.all_holdings().collect(),
            forgotten: Some(truth.forgotten()),
            ..Change::default()
        });
        in_lines(truth.orders_as_closed(), |orders| write(Change { orders, ..Change::default() }));
        in_lines(truth.lists(), |lists| write(Change { lists, ..Change::default() }));
        in_lines(truth.algo_orders(), |algo_orders| write(Change { algo_orders, ..Change::default() }));
        in_lines(truth.fills_as_filled(), |trades| write(Change { trades, ..Change::default() }));
        in_lines(truth.income(), |income| write(Change { income, ..Change::default() }));
        in_lines(truth.margin_changes(), |margin_changes| {
            write(Change { margin_changes, ..Change::default() })
        });
    }

    /// Returns the marks to write, and stores them as written. Their `ids` is the end of the reserved ids,
    /// which moves only when the engine has passed it.
    fn reserve(&mut self, marks: EngineMarks) -> EngineMarks {
        let is_used_up = marks.ids > self.written.ids;
        let ids = if is_used_up { marks.ids + IDS_RESERVED } else { self.written.ids };
        self.written = EngineMarks { ids, ..marks };
        self.written.clone()
    }
}

/// Passes the rows to `write`, at most [`JOURNAL_ROWS_PER_LINE`] at a time.
fn in_lines<'a, T: Clone + 'a>(rows: impl Iterator<Item = &'a T>, mut write: impl FnMut(Vec<T>)) {
    let mut rows = rows.cloned().peekable();
    while rows.peek().is_some() {
        write(rows.by_ref().take(JOURNAL_ROWS_PER_LINE).collect());
    }
}
