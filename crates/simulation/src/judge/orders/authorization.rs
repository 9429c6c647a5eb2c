//! Checks authorisation: orders, cancels and writes of state are authorised under the token that the lease has at their serial, and
//! never while a switch forbids them. Refusals as fenced or switched off must have a cause.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{
    CallOutcome, CancelCall, OrderRequest, OrderTerms, OrderView, Record, StateWrite, Subject, Switch,
    SwitchKind,
};
use super::{DeskConfiguration, OrderRule, OrderViolation};
use crate::judge::history::{Call, History, Outcome, Reply, serial_of_token};

pub(super) fn examine(record: &Record, history: &History, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let tenures = Tenures::of(history);
    let spans = spans(&record.switches);
    let mut wrong = Vec::new();
    for shown in record.orders().values() {
        let Some(serial) = shown.authorized_serial else { continue };
        let act = Act { what: &shown.client_order_id, lease: &shown.lease, token: shown.token, serial };
        wrong.extend(tenures.judge(&act));
        wrong.extend(switched(shown, serial, &spans, desk, |what| what != SwitchKind::ReduceOnly));
    }
    for CancelCall { client_order_id, lease, token, got, .. } in &record.cancels {
        let Some(serial) = got.answer() else { continue };
        wrong.extend(tenures.judge(&Act { what: client_order_id, lease, token: *token, serial: *serial }));
        let order = record.kept.values().find(|shown| shown.client_order_id == *client_order_id);
        wrong.extend(
            order.and_then(|shown| switched(shown, *serial, &spans, desk, |what| what == SwitchKind::Halted)),
        );
    }
    for StateWrite { lease, token, serial } in &record.state_writes {
        wrong.extend(tenures.judge(&Act { what: "a write of state", lease, token: *token, serial: *serial }));
    }
    wrong.extend(without_reason(record, &tenures, desk));
    wrong
}

/// Returns a violation if an order that reduces no position was authorised in the mode reduce-only.
pub(super) fn entry_in_reduce_only(
    record: &Record,
    entry: &OrderView,
    desk: &DeskConfiguration,
) -> Option<OrderViolation> {
    let spans = spans(&record.switches);
    switched(entry, entry.authorized_serial?, &spans, desk, |what| what == SwitchKind::ReduceOnly)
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
struct Tenures<'a> {
    granted: BTreeMap<&'a str, BTreeSet<u64>>,
    /// Serial at which each token was released.
    released: BTreeMap<u64, u64>,
    /// Leases that may have had a grant that no client saw.
    unseen: BTreeSet<&'a str>,
}

impl<'a> Tenures<'a> {
    fn of(history: &'a History) -> Self {
        let mut tenures = Self::default();
        for operation in &history.operations {
            let key = operation.key.as_str();
            if let Some((token, _)) = operation.token_shown() {
                tenures.granted.entry(key).or_default().insert(token);
            }
            match (&operation.call, &operation.outcome) {
                (
                    Call::Release { token, .. },
                    Outcome::Returned { reply: Reply::Released, serial: Some(serial), .. },
                ) => {
                    tenures.released.insert(*token, *serial);
                }
                (Call::Acquire { .. }, Outcome::Unknown | Outcome::Returned { repeated: true, .. }) => {
                    tenures.unseen.insert(key);
                }
                _ => {}
            }
        }
        tenures
    }

    fn judge(&self, act: &Act<'_>) -> Option<OrderViolation> {
        let Act { what, lease, token, serial } = act;
        let wrong = |detail: String| Some(OrderViolation::new(OrderRule::FencedServed, *what, detail));
        let tokens = self.granted.get(lease);
        if tokens.is_none_or(|tokens| !tokens.contains(token)) {
            return wrong(format!("authorised under token {token} of {lease}, which was never granted"));
        }
        let granted = serial_of_token(*token);
        if granted >= *serial {
            return wrong(format!(
                "authorised at serial {serial}, before its token was granted at {granted}"
            ));
        }
        if let Some(released) = self.released.get(token).filter(|released| *released < serial) {
            return wrong(format!(
                "authorised at serial {serial}, after its token was released at {released}"
            ));
        }
        let newer = tokens.into_iter().flatten().map(|token| serial_of_token(*token));
        let newer = newer.filter(|other| *other > granted && *other < *serial).min()?;
        wrong(format!(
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
    for (at, Switch { what, subject, on, got, .. }) in switches.iter().enumerate() {
        let (true, Some(from)) = (*on, got.answer()) else { continue };
        // A mode replaces another.
        let is_same = |other: &&Switch| other.subject == *subject && other.what.kind() == what.kind();
        let until = match switches[at + 1..].iter().find(is_same) {
            None => u64::MAX,
            // It is unknown whether and when this command ran.
            Some(next) => next.got.answer().copied().unwrap_or(*from),
        };
        spans.push(Span { what: *what, subject, from: *from, until });
    }
    spans
}

fn switched(
    shown: &OrderView,
    serial: u64,
    spans: &[Span<'_>],
    desk: &DeskConfiguration,
    forbids: impl Fn(SwitchKind) -> bool,
) -> Option<OrderViolation> {
    let covers = |span: &&Span<'_>| forbids(span.what) && covers(span.subject, &of_shown(shown), desk);
    let span = spans.iter().filter(covers).find(|span| span.from < serial && serial < span.until)?;
    let Span { what, subject, from, until } = span;
    let until = if *until == u64::MAX { "the end".to_owned() } else { until.to_string() };
    let detail =
        format!("authorised at serial {serial}, while {what:?} of {subject:?} was on from {from} to {until}");
    Some(OrderViolation::new(OrderRule::SwitchIgnored, &shown.client_order_id, detail))
}

/// Names by which a switch can cover an order.
pub(super) struct Names<'a> {
    account: &'a str,
    strategy: &'a str,
    trader: &'a str,
    symbol: &'a str,
}

pub(super) fn of_shown(shown: &OrderView) -> Names<'_> {
    let OrderView { account, strategy, trader, symbol, .. } = shown;
    Names { account, strategy, trader, symbol }
}

pub(super) fn of_wanted(wanted: &OrderTerms) -> Names<'_> {
    let OrderTerms { account, strategy, trader, symbol, .. } = wanted;
    Names { account, strategy, trader, symbol }
}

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

/// Returns a violation for each refusal without a possible cause.
fn without_reason(record: &Record, tenures: &Tenures<'_>, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let mut wrong = Vec::new();
    let orders = record.orders();
    for OrderRequest { wanted, got, node, replaces, .. } in &record.asked {
        let CallOutcome::Refused { at_ns, .. } = got else { continue };
        let of = format!("key {} {}", wanted.strategy, wanted.key);
        let OrderTerms { lease, token, .. } = wanted;
        if got.is_refused_for("FENCED") && !tenures.may_be_fenced(lease, *token) {
            let detail = format!("node {node} fenced token {token} of {lease}, but no newer one was granted");
            wrong.push(OrderViolation::new(OrderRule::FencedWithoutReason, &of, detail));
        }
        // Where an order must not be canceled, it must not be replaced either.
        let replaced = replaces
            .as_ref()
            .and_then(|replaced| orders.values().find(|shown| shown.client_order_id == *replaced));
        for reason in ["KILLED", "MODE", "BREAKER_OPEN"] {
            let may_stand = |switch: &Switch| {
                switch.on
                    && switch.invoked_ns < *at_ns
                    && explains(switch.what, reason)
                    && (covers(&switch.subject, &of_wanted(wanted), desk)
                        || switch.what == SwitchKind::Halted
                            && replaced.is_some_and(|shown| covers(&switch.subject, &of_shown(shown), desk)))
            };
            let has_turned = reason == "BREAKER_OPEN" && record.breaker_turned;
            if got.is_refused_for(reason) && !has_turned && !record.switches.iter().any(may_stand) {
                let detail = format!("node {node} refused it as {reason}, but no such switch was ever on");
                wrong.push(OrderViolation::new(OrderRule::SwitchedWithoutReason, &of, detail));
            }
        }
    }
    wrong
}

fn explains(what: SwitchKind, reason: &str) -> bool {
    match reason {
        "KILLED" => what == SwitchKind::Kill,
        "BREAKER_OPEN" => what == SwitchKind::Breaker,
        _ => what.is_mode(),
    }
}
