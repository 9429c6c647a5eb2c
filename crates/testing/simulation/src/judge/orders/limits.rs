//! Checks that no order was authorised beyond the limits of its account: open orders and position.
//!
//! The record does not show exactly which orders the cluster counted at each authorisation. So the checker
//! computes a lower bound, and reports a violation only if even that exceeds the limit. An order that may
//! have been closed by then counts only with its final filled quantity.
//!
//! A serial is the sequence number of a command in the log.

use std::collections::BTreeSet;

use rust_decimal::Decimal;

use super::record::{CallOutcome, OrderView, Record, ReportContent};
use super::{DeskConfiguration, Limits, OrderRule, OrderViolation};

/// Returns a violation for each limit that the authorisation of an order has certainly exceeded.
pub(super) fn examine(record: &Record, desk: &DeskConfiguration, limits: Limits) -> Vec<OrderViolation> {
    // The cluster has checked each order against those that it had authorised before.
    let all_orders = record.orders();
    let mut orders: Vec<AuthorizedOrder<'_>> = all_orders
        .values()
        .filter(|view| view.account == desk.account)
        .filter_map(|view| AuthorizedOrder::new(record, view))
        .collect();
    orders.sort_by_key(|order| order.serial);

    let replacements = replacement_keys(record);
    let mut violations = Vec::new();
    for (index, order) in orders.iter().enumerate() {
        let earlier = &orders[..index];

        // An order and its replacement count as one, so a replacement may be one above the limit.
        let is_replacement = replacements.contains(&(order.view.strategy.as_str(), order.view.key.as_str()));
        let open_max = limits.open_orders + usize::from(is_replacement);
        let open = order.open_orders_min(earlier);
        if open > open_max {
            let detail = format!("as open order {open}, but the limit is {}", limits.open_orders);
            violations.push(order.violation(&detail));
        }

        let position = order.position_min(earlier);
        if position > limits.position {
            let detail =
                format!("to a position of at least {position}, but the limit is {}", limits.position);
            violations.push(order.violation(&detail));
        }
    }
    violations
}

/// Returns the strategy and the key of each order that was requested as the replacement of another.
fn replacement_keys(record: &Record) -> BTreeSet<(&str, &str)> {
    let requests = record.asked.iter().filter(|request| request.replaces.is_some());
    requests.map(|request| (request.wanted.strategy.as_str(), request.wanted.key.as_str())).collect()
}

/// Authorised order, and the serial from which it may no longer count as open.
struct AuthorizedOrder<'a> {
    view: &'a OrderView,
    /// Serial of the authorisation.
    serial: u64,
    /// Serial until which the order was certainly open: no earlier report may have closed it.
    open_until: u64,
    /// Final filled quantity, by the exchange's ledger.
    filled: Decimal,
}

impl<'a> AuthorizedOrder<'a> {
    /// Returns `None` if the order was never authorised.
    fn new(record: &Record, view: &'a OrderView) -> Option<Self> {
        let serial = view.authorized_serial?;
        let open_until = certainly_open_until(record, view);

        let fills = record.ledger.fills.get(&view.client_order_id).into_iter().flatten();
        let filled = fills.map(|(_, (quantity, _))| *quantity).sum();
        Some(Self { view, serial, open_until, filled })
    }

    /// Returns the least number of orders that were open once this one was authorised, itself included.
    fn open_orders_min(&self, earlier: &[Self]) -> usize {
        earlier.iter().filter(|other| other.is_open_at(self.serial)).count() + 1
    }

    /// Returns the least position that the account reaches in the symbol and the direction of this order, if
    /// it and all open orders on its side are filled.
    fn position_min(&self, earlier: &[Self]) -> Decimal {
        let same_symbol = earlier.iter().filter(|other| other.view.symbol == self.view.symbol);
        let earlier_position: Decimal = same_symbol.map(|other| other.contribution_min(self)).sum();
        earlier_position + self.view.quantity
    }

    fn is_open_at(&self, serial: u64) -> bool {
        serial < self.open_until
    }

    /// Returns the least that this order adds to the position in the direction of `later`, at the
    /// authorisation of `later`.
    fn contribution_min(&self, later: &Self) -> Decimal {
        // An order on the other side cannot have reduced the position by more than it has filled in the end.
        if self.view.is_buy != later.view.is_buy {
            return -self.filled;
        }
        if self.is_open_at(later.serial) { self.view.quantity } else { self.filled }
    }

    fn violation(&self, detail: &str) -> OrderViolation {
        let detail = format!("authorised at serial {} {detail}", self.serial);
        OrderViolation::new(OrderRule::LimitPassed, &self.view.client_order_id, detail)
    }
}

/// Returns the serial of the first report that may have closed the order; `u64::MAX` if there is none.
fn certainly_open_until(record: &Record, order: &OrderView) -> u64 {
    let mut open_until = u64::MAX;
    for report in &record.told {
        if report.client_order_id != order.client_order_id || !may_close_order(&report.said) {
            continue;
        }
        match report.got {
            CallOutcome::Answer { value: serial, .. } => open_until = open_until.min(serial),
            // A report without an answer may have been recorded at any time.
            CallOutcome::Unknown => open_until = 0,
            CallOutcome::Refused { .. } | CallOutcome::NotRun => {}
        }
    }
    open_until
}

/// Whether a report may close its order. Any fill counts, because it may be the one that completes the order.
fn may_close_order(report: &ReportContent) -> bool {
    let is_final = report.ended.is_some() || report.not_sent || report.cancel_done;
    let has_fills = !report.filled.is_zero() || !report.fills.is_empty();
    is_final || has_fills
}
