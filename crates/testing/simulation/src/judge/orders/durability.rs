//! Checks that acknowledged data survives a power cut of all nodes: every order is listed with all its
//! reports, and every switch is as it was left.
//!
//! `record.kept` has the orders that were listed after the power cut. `record.asked` has the requests for
//! orders, and `record.told` the reports, each with its outcome in `got`.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{
    ActiveSwitches, CallOutcome, Order, OrderView, Record, ReportCall, ReportContent, Subject, Switch,
    SwitchKind,
};
use super::{DeskConfiguration, OrderRule, OrderViolation};

/// Returns the acknowledged data that the cluster no longer shows after the power cut.
pub(super) fn examine(record: &Record, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    for difference in &record.configured_otherwise {
        violations.push(OrderViolation::new(OrderRule::Lost, "the configuration", difference.clone()));
    }

    let kept_orders: BTreeMap<&str, &OrderView> =
        record.kept.values().map(|order| (order.client_order_id.as_str(), order)).collect();
    violations.extend(lost_orders(record, &kept_orders));
    violations.extend(lost_cancels(record, &kept_orders, desk));
    violations.extend(lost_reports(record, &kept_orders));

    if let Some(active) = &record.switched {
        violations.extend(lost_switches(&record.switches, active));
    }
    violations
}

/// Checks that each order in an answer is still listed, with everything that the answer showed.
fn lost_orders(record: &Record, kept_orders: &BTreeMap<&str, &OrderView>) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    for Order { shown, .. } in record.asked.iter().filter_map(|request| request.got.answer()) {
        let loss = match kept_orders.get(shown.client_order_id.as_str()) {
            Some(kept) => lost_since_shown(shown, kept),
            None => {
                Some(format!("acknowledged as {} at serial {}, but not listed", shown.status, shown.serial))
            }
        };
        if let Some(detail) = loss {
            violations.push(OrderViolation::new(OrderRule::Lost, &shown.client_order_id, detail));
        }
    }
    violations
}

/// Returns what an order has lost since it was shown.
fn lost_since_shown(shown: &OrderView, kept: &OrderView) -> Option<String> {
    if shown.authorized_serial.is_some() && shown.authorized_serial != kept.authorized_serial {
        let (then, now) = (shown.authorized_serial, kept.authorized_serial);
        return Some(format!("authorised at serial {then:?}, but listed with {now:?}"));
    }

    if shown.serial > kept.serial {
        return Some(format!("shown as of serial {}, but listed as of {}", shown.serial, kept.serial));
    }

    let signed = (shown.timestamp_ms, shown.window_ms);
    if shown.authorized_serial.is_some() && signed != (kept.timestamp_ms, kept.window_ms) {
        return Some("the timestamp or window to sign has changed".to_owned());
    }

    lost_fills(shown.filled, &shown.fills, kept)
}

/// Returns the filled quantity or the first trade that was acknowledged, but that `kept` does not show.
fn lost_fills(
    filled: rust_decimal::Decimal,
    fills: &super::record::Fills,
    kept: &OrderView,
) -> Option<String> {
    if filled > kept.filled {
        return Some(format!("the filled quantity was {filled}, but it is listed as {}", kept.filled));
    }
    let lost = fills.keys().find(|fill| !kept.fills.contains_key(*fill))?;
    Some(format!("trade {} is not listed", lost.0))
}

/// Checks acknowledged cancels. A cancel is pending until a report gives its outcome. For the gateway account
/// that report comes from the exchange, so it is not checked here.
fn lost_cancels(
    record: &Record,
    kept_orders: &BTreeMap<&str, &OrderView>,
    desk: &DeskConfiguration,
) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    for cancel in &record.cancels {
        let name = &cancel.client_order_id;
        let Some(serial) = cancel.got.answer() else { continue };
        let Some(kept) = kept_orders.get(name.as_str()).filter(|kept| kept.account == desk.account) else {
            continue;
        };

        // If the exchange has refused the cancel, the order is rightly open again.
        let reports_refusal =
            |report: &ReportCall| report.client_order_id == *name && report.said.cancel_refused;
        let is_kept =
            kept.status == "PENDING_CANCEL" || kept.has_ended() || record.told.iter().any(reports_refusal);
        if !is_kept {
            let detail = format!("its cancel at serial {serial} was acknowledged, but it is {}", kept.status);
            violations.push(OrderViolation::new(OrderRule::Lost, name, detail));
        }
    }
    violations
}

/// Checks that each report found its order, and that the order still shows each acknowledged report.
fn lost_reports(record: &Record, kept_orders: &BTreeMap<&str, &OrderView>) -> Vec<OrderViolation> {
    let acknowledged_ns = first_acknowledgements(record);
    let mut violations = Vec::new();
    for ReportCall { client_order_id, invoked_ns, got, said } in &record.told {
        // A report must not be refused once its order has been acknowledged.
        let was_acknowledged =
            acknowledged_ns.get(client_order_id.as_str()).is_some_and(|at_ns| at_ns < invoked_ns);
        if matches!(got, CallOutcome::Refused { .. }) && was_acknowledged {
            let at_ms = invoked_ns / 1_000_000;
            let detail = format!("acknowledged, but a report did not find it at {at_ms} ms");
            violations.push(OrderViolation::new(OrderRule::Lost, client_order_id, detail));
        }

        if got.answer().is_some()
            && let Some(kept) = kept_orders.get(client_order_id.as_str())
            && let Some(lost) = lost_from_report(said, kept)
        {
            let detail = format!("{lost}; {said:?} was acknowledged, but the order is {kept:?}");
            violations.push(OrderViolation::new(OrderRule::Lost, client_order_id, detail));
        }
    }
    violations
}

/// Returns the time of the first answer that showed each order, by client order id.
fn first_acknowledgements(record: &Record) -> BTreeMap<&str, u64> {
    let mut acknowledged_ns: BTreeMap<&str, u64> = BTreeMap::new();
    for request in &record.asked {
        if let CallOutcome::Answer { at_ns, value } = &request.got {
            let first_ns = acknowledged_ns.entry(&value.shown.client_order_id).or_insert(*at_ns);
            *first_ns = (*first_ns).min(*at_ns);
        }
    }
    acknowledged_ns
}

/// Returns the part of a report that the order does not show.
fn lost_from_report(report: &ReportContent, kept: &OrderView) -> Option<String> {
    let status = kept.status.as_str();

    // Reports of what the exchange did. Fills from other reports can turn any final status into FILLED.
    if let Some(ended) = &report.ended
        && !(kept.has_ended() && (status == ended || status == "FILLED"))
    {
        return Some(format!("the final status {ended} is lost"));
    }
    if report.cancel_done && !kept.has_ended() {
        return Some("the cancel is lost".to_owned());
    }
    if report.alive && matches!(status, "INTENT" | "SUBMITTING" | "SUBMIT_UNKNOWN" | "DENIED" | "REJECTED") {
        return Some("the acknowledgement by the exchange is lost".to_owned());
    }

    // Reports of the sender. An operator can have resolved the order before the report came.
    let is_resolved_as_absent = status == "NEVER_PLACED" && kept.has("resolved");
    if report.not_sent && status != "DENIED" && !is_resolved_as_absent {
        return Some("the report that it was not sent is lost".to_owned());
    }
    if report.unknown && status == "SUBMITTING" {
        return Some("the report of an unknown outcome is lost".to_owned());
    }

    lost_fills(report.filled, &report.fills, kept)
}

/// Checks that each switch is as its last acknowledged change left it, unless a change with an unknown
/// outcome may have come between.
fn lost_switches(changes: &[Switch], active: &ActiveSwitches) -> Vec<OrderViolation> {
    // For each switch: its last acknowledged setting (`None` is off), and whether every outcome is known.
    let mut expected: BTreeMap<(SwitchKind, &Subject), (Option<SwitchKind>, bool)> = BTreeMap::new();
    for Switch { what, subject, on, got, .. } in changes {
        let (setting, is_certain) = expected.entry((what.kind(), subject)).or_insert((None, true));
        match got {
            CallOutcome::Answer { .. } => *setting = on.then_some(*what),
            CallOutcome::Unknown => *is_certain = false,
            CallOutcome::Refused { .. } | CallOutcome::NotRun => {}
        }
    }

    let mut violations = Vec::new();
    for ((kind, subject), (what, is_certain)) in expected {
        // A set, so that two modes that are active at once are a violation too.
        let stands: BTreeSet<SwitchKind> = active
            .iter()
            .filter(|(setting, scope)| scope == subject && setting.kind() == kind)
            .map(|(setting, _)| *setting)
            .collect();
        if is_certain && stands != what.into_iter().collect() {
            let detail = format!("left as {what:?}, but found as {stands:?}");
            violations.push(OrderViolation::new(OrderRule::Lost, format!("switch of {subject:?}"), detail));
        }
    }
    violations
}
