//! Checks authorisation: orders, cancels and writes of state are authorised under the token that the lease
//! has at their serial, and never while a switch forbids them. Refusals as fenced or switched off must have a
//! cause.
//!
//! A *serial* is the sequence number of a command in the log. A fencing token contains the serial of its
//! grant.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{
    CallOutcome, CancelCall, OrderRequest, OrderTerms, OrderView, Record, StateWrite, Subject, Switch,
    SwitchKind,
};
use super::{DeskConfiguration, OrderRule, OrderViolation};
use crate::judge::history::{Call, History, Outcome, Reply, serial_of_token};

/// Returns the authorisations that a token or a switch forbade, and the refusals that have no cause.
pub(super) fn examine(record: &Record, history: &History, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let grants = Grants::from_history(history);
    let spans = spans(&record.switches);
    let mut violations = Vec::new();

    // The mode reduce-only lets exits pass. It is left to the checker `exits`, which knows the position.
    for order in record.orders().values().filter(|order| !order.is_of_cluster()) {
        let Some(serial) = order.authorized_serial else { continue };
        let act = Act { what: &order.client_order_id, lease: &order.lease, token: order.token, serial };
        violations.extend(grants.check_token(&act));
        violations.extend(ignored_switch(order, serial, &spans, desk, |kind| kind != SwitchKind::ReduceOnly));
    }

    // Of all switches, only the mode halted forbids a cancel.
    for CancelCall { client_order_id, lease, token, got, .. } in &record.cancels {
        let Some(&serial) = got.answer() else { continue };
        violations.extend(grants.check_token(&Act { what: client_order_id, lease, token: *token, serial }));

        if let Some(order) = record.kept.values().find(|order| order.client_order_id == *client_order_id) {
            violations.extend(ignored_switch(order, serial, &spans, desk, |kind| kind == SwitchKind::Halted));
        }
    }

    for StateWrite { lease, token, serial } in &record.state_writes {
        let act = Act { what: "a write of state", lease, token: *token, serial: *serial };
        violations.extend(grants.check_token(&act));
    }

    violations.extend(refusals_without_cause(record, &grants, desk));
    violations
}

/// Returns a violation if an order that reduces no position was authorised in the mode reduce-only.
pub(super) fn entry_in_reduce_only(
    record: &Record,
    entry: &OrderView,
    desk: &DeskConfiguration,
) -> Option<OrderViolation> {
    let spans = spans(&record.switches);
    ignored_switch(entry, entry.authorized_serial?, &spans, desk, |kind| kind == SwitchKind::ReduceOnly)
}

/// Authorised order, cancel or write of state.
struct Act<'a> {
    what: &'a str,
    lease: &'a str,
    token: u64,
    serial: u64,
}

/// Tokens of each lease, as far as any client was shown them.
#[derive(Default)]
struct Grants<'a> {
    granted: BTreeMap<&'a str, BTreeSet<u64>>,
    /// Serial at which each token was released.
    released: BTreeMap<u64, u64>,
    /// Leases that may have had a grant that no client saw.
    unseen: BTreeSet<&'a str>,
}

impl<'a> Grants<'a> {
    /// Collects the grants and releases from the clients' calls of the lease service.
    fn from_history(history: &'a History) -> Self {
        let mut grants = Self::default();
        for operation in &history.operations {
            let key = operation.key.as_str();
            if let Some((token, _)) = operation.token_shown() {
                grants.granted.entry(key).or_default().insert(token);
            }

            match (&operation.call, &operation.outcome) {
                (
                    Call::Release { token, .. },
                    Outcome::Returned { reply: Reply::Released, serial: Some(serial), .. },
                ) => {
                    grants.released.insert(*token, *serial);
                }
                // The answer to a repeated call shows the lease as it is now, not the grant that it made.
                (Call::Acquire { .. }, Outcome::Unknown | Outcome::Returned { repeated: true, .. }) => {
                    grants.unseen.insert(key);
                }
                _ => {}
            }
        }
        grants
    }

    /// Returns a violation if the token of `act` was not the current one of its lease at the serial of `act`.
    fn check_token(&self, act: &Act<'_>) -> Option<OrderViolation> {
        let Act { what, lease, token, serial } = act;
        let violation = |detail: String| Some(OrderViolation::new(OrderRule::FencedServed, *what, detail));

        let Some(tokens) = self.granted.get(lease).filter(|tokens| tokens.contains(token)) else {
            return violation(format!("authorised under token {token} of {lease}, which was never granted"));
        };

        // A token is valid from its grant, whose serial it contains, until its release.
        let granted = serial_of_token(*token);
        if granted >= *serial {
            return violation(format!(
                "authorised at serial {serial}, before its token was granted at {granted}"
            ));
        }
        if let Some(released) = self.released.get(token).filter(|released| *released < serial) {
            return violation(format!(
                "authorised at serial {serial}, after its token was released at {released}"
            ));
        }

        // Any later grant of the lease fences it too.
        let grant_serials = tokens.iter().map(|other| serial_of_token(*other));
        let newer = grant_serials.filter(|other| *other > granted && *other < *serial).min()?;
        violation(format!(
            "authorised at serial {serial} under token serial {granted}, but {newer} had been granted"
        ))
    }

    /// Whether a newer token of the lease may have been granted.
    fn may_be_fenced(&self, lease: &str, token: u64) -> bool {
        let newer = |tokens: &BTreeSet<u64>| tokens.last().is_some_and(|last| *last > token);
        self.unseen.contains(lease) || self.granted.get(lease).is_some_and(newer)
    }
}

/// Range of serials in which a switch was certainly active.
struct Span<'a> {
    what: SwitchKind,
    subject: &'a Subject,
    from: u64,
    /// First serial at which the switch may be off again; `u64::MAX` if it stayed active.
    until: u64,
}

/// Returns the ranges of all switches. One operator set them, one after the other.
fn spans(switches: &[Switch]) -> Vec<Span<'_>> {
    let mut spans: Vec<Span<'_>> = Vec::new();
    for (index, Switch { what, subject, on, got, .. }) in switches.iter().enumerate() {
        // Only an acknowledged command proves that a switch was on.
        let (true, Some(from)) = (*on, got.answer()) else { continue };

        // The next command on the same switch ends the range. All modes count as one switch.
        let is_same_switch = |other: &&Switch| other.subject == *subject && other.what.kind() == what.kind();
        let until = match switches[index + 1..].iter().find(is_same_switch) {
            None => u64::MAX,
            // Without an answer it is unknown whether and when that command ran, so the range is empty.
            Some(next) => next.got.answer().copied().unwrap_or(*from),
        };
        spans.push(Span { what: *what, subject, from: *from, until });
    }
    spans
}

/// Returns a violation if a switch that covers `order` was on at `serial`. `forbids` selects the kinds of
/// switches that forbid the authorised request.
fn ignored_switch(
    order: &OrderView,
    serial: u64,
    spans: &[Span<'_>],
    desk: &DeskConfiguration,
    forbids: impl Fn(SwitchKind) -> bool,
) -> Option<OrderViolation> {
    let applies = |span: &&Span<'_>| forbids(span.what) && covers(span.subject, &order_names(order), desk);
    let span = spans.iter().filter(applies).find(|span| span.from < serial && serial < span.until)?;

    let Span { what, subject, from, until } = span;
    let until = if *until == u64::MAX { "the end".to_owned() } else { until.to_string() };
    let detail =
        format!("authorised at serial {serial}, while {what:?} of {subject:?} was on from {from} to {until}");
    Some(OrderViolation::new(OrderRule::SwitchIgnored, &order.client_order_id, detail))
}

/// Names by which a switch can cover an order.
pub(super) struct Names<'a> {
    account: &'a str,
    strategy: &'a str,
    trader: &'a str,
    symbol: &'a str,
}

pub(super) fn order_names(shown: &OrderView) -> Names<'_> {
    let OrderView { account, strategy, trader, symbol, .. } = shown;
    Names { account, strategy, trader, symbol }
}

pub(super) fn request_names(wanted: &OrderTerms) -> Names<'_> {
    let OrderTerms { account, strategy, trader, symbol, .. } = wanted;
    Names { account, strategy, trader, symbol }
}

/// Whether a switch on `subject` applies to an order with these names.
pub(super) fn covers(subject: &Subject, names: &Names<'_>, desk: &DeskConfiguration) -> bool {
    match subject {
        Subject::All => true,
        // All accounts are at one venue.
        Subject::Venue(venue) => *venue == desk.venue,
        Subject::Account(account) => account == names.account,
        Subject::Strategy(strategy) => strategy == names.strategy,
        Subject::Trader(trader) => trader == names.trader,
        Subject::Symbol(symbol) => symbol == names.symbol,
    }
}

/// Returns a violation for each order that was refused as fenced, or because of a switch, although nothing in
/// the record can have caused that.
fn refusals_without_cause(
    record: &Record,
    grants: &Grants<'_>,
    desk: &DeskConfiguration,
) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    let orders = record.orders();
    for OrderRequest { wanted, got, node, replaces, .. } in &record.asked {
        let CallOutcome::Refused { at_ns: refused_ns, .. } = got else { continue };
        let label = format!("key {} {}", wanted.strategy, wanted.key);

        let OrderTerms { lease, token, .. } = wanted;
        if got.is_refused_for("FENCED") && !grants.may_be_fenced(lease, *token) {
            let detail = format!("node {node} fenced token {token} of {lease}, but no newer one was granted");
            violations.push(OrderViolation::new(OrderRule::FencedWithoutReason, &label, detail));
        }

        let replaced =
            replaces.as_ref().and_then(|name| orders.values().find(|order| order.client_order_id == *name));
        for reason in ["KILLED", "MODE", "BREAKER_OPEN"] {
            // Any switch that was requested before the refusal counts, even if it was released since.
            let may_be_cause = |switch: &Switch| {
                switch.on
                    && switch.invoked_ns < *refused_ns
                    && explains(switch.what, reason)
                    && applies_to_request(switch, wanted, replaced, desk)
            };
            // The elected node also opens breakers by itself, and those are not among the switches.
            let opened_by_node = reason == "BREAKER_OPEN" && record.breaker_turned;
            if got.is_refused_for(reason) && !opened_by_node && !record.switches.iter().any(may_be_cause) {
                let detail = format!("node {node} refused it as {reason}, but no such switch was ever on");
                violations.push(OrderViolation::new(OrderRule::SwitchedWithoutReason, &label, detail));
            }
        }
    }
    violations
}

/// Whether a switch covers the requested order, or forbids the cancel of the order that it would replace.
fn applies_to_request(
    switch: &Switch,
    wanted: &OrderTerms,
    replaced: Option<&OrderView>,
    desk: &DeskConfiguration,
) -> bool {
    if covers(&switch.subject, &request_names(wanted), desk) {
        return true;
    }

    // Where an order must not be canceled, it must not be replaced either.
    switch.what == SwitchKind::Halted
        && replaced.is_some_and(|order| covers(&switch.subject, &order_names(order), desk))
}

/// Whether a switch of this kind refuses orders with this reason code.
fn explains(what: SwitchKind, reason: &str) -> bool {
    match reason {
        "KILLED" => what == SwitchKind::Kill,
        "BREAKER_OPEN" => what == SwitchKind::Breaker,
        _ => what.is_mode(),
    }
}
