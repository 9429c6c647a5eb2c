//! Checks the controls that let only exits pass: `reduce_only`, the mode reduce-only and `daily_loss_max`.
//!
//! It follows the strategy of [`ExitTrader`], whose earlier orders are closed at each request. Its position
//! and its profit are computed from the exchange's ledger. An order that is neither certainly an exit nor
//! certainly an entry is not judged.

use rust_decimal::Decimal;

use super::authorization::{covers, entry_in_reduce_only, request_names};
use super::record::{CallOutcome, OrderRequest, OrderTerms, OrderView, Record, Switch, SwitchKind};
use super::{DeskConfiguration, ExitTrader, OrderRule, OrderViolation};

/// Fee of the exchange: 0.1 %, in the asset that a trade receives.
pub const FEE_RATE: Decimal = Decimal::from_parts(1, 0, 0, false, 3);

/// Factor by which the market price may exceed the highest price of the strategy's trades: 1.02. A run moves
/// it by about 0.3 %.
const PRICE_MARGIN: Decimal = Decimal::from_parts(102, 0, 0, false, 2);

/// Factor by which an exit may exceed the position, for fees: 1.1.
const EXIT_MARGIN: Decimal = Decimal::from_parts(11, 0, 0, false, 1);

/// Sums over the trades of the strategy, after fees.
#[derive(Default)]
struct Books {
    position: Decimal,
    cash: Decimal,
    price_max: Decimal,
}

/// Returns the exits that a control refused, and the entries that it let pass.
pub(super) fn examine(record: &Record, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let Some(trader) = desk.gateway.as_ref().and_then(|gateway| gateway.exit_trader.as_ref()) else {
        return Vec::new();
    };

    // Each request is judged by the books before it; then its own fills are added.
    let mut books = Books::default();
    let mut violations = Vec::new();
    for request in record.asked.iter().filter(|request| request.wanted.strategy == trader.strategy) {
        if books.is_exit(&request.wanted) {
            violations.extend(refused_exit(record, request, &books, desk));
        }

        let Some(order) = request.got.answer().map(|order| &order.shown) else { continue };
        if books.is_entry(&request.wanted) {
            violations.extend(passed_entry(&request.wanted, order, &books, trader));
            violations.extend(entry_in_reduce_only(record, order, desk));
        }

        let fills = record.ledger.fills.get(&order.client_order_id).into_iter().flatten();
        for (_, (quantity, price)) in fills {
            books.add(order.is_buy, *quantity, *price);
        }
    }
    violations
}

/// Returns a violation if an exit was refused by a limit, as invalid, or by a mode that must let it pass.
fn refused_exit(
    record: &Record,
    request: &OrderRequest,
    books: &Books,
    desk: &DeskConfiguration,
) -> Option<OrderViolation> {
    let CallOutcome::Refused { at_ns, reasons } = &request.got else { return None };
    let reason = reasons.iter().find(|reason| match reason.as_str() {
        "LIMIT" | "INVALID_ORDER" => true,
        "MODE" => !may_forbid_exits(&record.switches, request, *at_ns, desk),
        _ => false,
    })?;

    let OrderTerms { strategy, key, quantity, .. } = &request.wanted;
    let detail = format!("a sale of {quantity} of a position of {} was refused as {reason}", books.position);
    Some(OrderViolation::new(OrderRule::ExitRefused, format!("key {strategy} {key}"), detail))
}

/// Whether a mode that forbids exits may have been set between a request and its refusal.
fn may_forbid_exits(
    switches: &[Switch],
    request: &OrderRequest,
    refused_ns: u64,
    desk: &DeskConfiguration,
) -> bool {
    switches.iter().enumerate().any(|(index, switch)| {
        let forbids_exits = switch.on
            && matches!(switch.what, SwitchKind::CancelOnly | SwitchKind::Halted)
            && covers(&switch.subject, &request_names(&request.wanted), desk);

        let replaces_before_request = |later: &Switch| {
            later.subject == switch.subject
                && later.what.is_mode()
                && matches!(later.got, CallOutcome::Answer { at_ns, .. } if at_ns < request.invoked_ns)
        };
        // A command without an answer may have run after its reversal.
        let was_replaced =
            switch.got.answer().is_some() && switches[index + 1..].iter().any(replaces_before_request);

        forbids_exits && switch.invoked_ns < refused_ns && !was_replaced
    })
}

/// Returns a violation if an entry was authorised as `reduce_only`, or beyond the daily loss limit.
fn passed_entry(
    wanted: &OrderTerms,
    order: &OrderView,
    books: &Books,
    trader: &ExitTrader,
) -> Option<OrderViolation> {
    let serial = order.authorized_serial?;
    let loss = books.loss_min();
    let limit = trader.daily_loss_max;

    // A new trading day resets the loss, so the limit is judged only in runs that stay within one day.
    let control = if wanted.reduce_only {
        format!("as reduce-only, with a position of {}", books.position)
    } else if loss > limit && !trader.may_begin_day {
        format!("after a loss of at least {loss}, but the limit is {limit}")
    } else {
        return None;
    };

    let detail = format!("authorised at serial {serial} {control}");
    Some(OrderViolation::new(OrderRule::EntryPassed, &order.client_order_id, detail))
}

// The position is never short, because the trader never sells more than it has.
impl Books {
    /// Whether the order certainly reduces the position.
    fn is_exit(&self, wanted: &OrderTerms) -> bool {
        !wanted.is_buy && wanted.quantity < self.position
    }

    /// Whether the order certainly enlarges or reverses the position.
    fn is_entry(&self, wanted: &OrderTerms) -> bool {
        wanted.is_buy || wanted.quantity > self.position * EXIT_MARGIN
    }

    /// Returns the least loss that the log can show, whichever market price it has. That is the loss with the
    /// position valued at the highest possible price.
    fn loss_min(&self) -> Decimal {
        -(self.cash + self.position * self.price_max * PRICE_MARGIN)
    }

    /// Books a trade. The fee is taken from the asset that it receives.
    fn add(&mut self, is_buy: bool, quantity: Decimal, price: Decimal) {
        let received = quantity * (Decimal::ONE - FEE_RATE);
        if is_buy {
            self.position += received;
            self.cash -= quantity * price;
        } else {
            self.position -= quantity;
            self.cash += received * price;
        }
        self.price_max = self.price_max.max(price);
    }
}
