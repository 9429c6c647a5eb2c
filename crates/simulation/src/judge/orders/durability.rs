//! Checks that acknowledged data survives a power cut of all nodes: every order is listed with all its reports, and
//! every switch is as it was left.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{
    ActiveSwitches, CallOutcome, Order, OrderView, Record, ReportCall, ReportContent, Subject, Switch,
    SwitchKind,
};
use super::{DeskConfiguration, OrderRule, OrderViolation};

pub(super) fn examine(record: &Record, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let lost = |of: &str, detail: String| OrderViolation::new(OrderRule::Lost, of, detail);
    let mut wrong: Vec<OrderViolation> =
        record.configured_otherwise.iter().map(|found| lost("the configuration", found.clone())).collect();
    let by_client: BTreeMap<&str, &OrderView> =
        record.kept.values().map(|shown| (shown.client_order_id.as_str(), shown)).collect();
    let answers = record.asked.iter().filter_map(|asked| asked.got.answer());
    for Order { shown, .. } in answers {
        match by_client.get(shown.client_order_id.as_str()) {
            Some(kept) => {
                wrong.extend(less(shown, kept).map(|detail| lost(&shown.client_order_id, detail)));
            }
            None => {
                let detail =
                    format!("acknowledged as {} at serial {}, but not listed", shown.status, shown.serial);
                wrong.push(lost(&shown.client_order_id, detail));
            }
        }
    }
    wrong.extend(cancels(record, &by_client, desk));
    wrong.extend(reports(record, &by_client));
    if let Some(switched) = &record.switched {
        wrong.extend(switches(&record.switches, switched));
    }
    wrong
}

/// Returns what an order has lost since it was shown.
fn less(shown: &OrderView, kept: &OrderView) -> Option<String> {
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
    evidence(shown.filled, &shown.fills, kept)
}

fn evidence(filled: rust_decimal::Decimal, fills: &super::record::Fills, kept: &OrderView) -> Option<String> {
    if filled > kept.filled {
        return Some(format!("the filled quantity was {filled}, but it is listed as {}", kept.filled));
    }
    let lost = fills.keys().find(|fill| !kept.fills.contains_key(*fill))?;
    Some(format!("trade {} is not listed", lost.0))
}

/// Checks acknowledged cancels. A cancel is pending until a report gives its outcome. For the gateway account that
/// report comes from the exchange, so it is not checked here.
fn cancels(
    record: &Record,
    by_client: &BTreeMap<&str, &OrderView>,
    desk: &DeskConfiguration,
) -> Vec<OrderViolation> {
    let lost = record.cancels.iter().filter_map(|cancel| {
        let (name, serial) = (&cancel.client_order_id, cancel.got.answer()?);
        let kept = by_client.get(name.as_str()).filter(|kept| kept.account == desk.account)?;
        let is_refused = |told: &ReportCall| told.client_order_id == *name && told.said.cancel_refused;
        let is_kept =
            kept.status == "PENDING_CANCEL" || kept.has_ended() || record.told.iter().any(is_refused);
        let detail = format!("its cancel at serial {serial} was acknowledged, but it is {}", kept.status);
        (!is_kept).then(|| OrderViolation::new(OrderRule::Lost, name, detail))
    });
    lost.collect()
}

fn reports(record: &Record, by_client: &BTreeMap<&str, &OrderView>) -> Vec<OrderViolation> {
    let mut acknowledged: BTreeMap<&str, u64> = BTreeMap::new();
    for asked in &record.asked {
        if let CallOutcome::Answer { at_ns, value } = &asked.got {
            let at = acknowledged.entry(&value.shown.client_order_id).or_insert(*at_ns);
            *at = (*at).min(*at_ns);
        }
    }
    let mut wrong = Vec::new();
    for ReportCall { client_order_id, invoked_ns, got, said } in &record.told {
        let known = acknowledged.get(client_order_id.as_str());
        if matches!(got, CallOutcome::Refused { .. }) && known.is_some_and(|at_ns| at_ns < invoked_ns) {
            let at_ms = invoked_ns / 1_000_000;
            let detail = format!("acknowledged, but a report did not find it at {at_ms} ms");
            wrong.push(OrderViolation::new(OrderRule::Lost, client_order_id, detail));
        }
        let (Some(_), Some(kept)) = (got.answer(), by_client.get(client_order_id.as_str())) else { continue };
        if let Some(lost) = unsaid(said, kept) {
            let detail = format!("{lost}; {said:?} was acknowledged, but the order is {kept:?}");
            wrong.push(OrderViolation::new(OrderRule::Lost, client_order_id, detail));
        }
    }
    wrong
}

/// Returns the part of a report that the order does not show.
fn unsaid(said: &ReportContent, kept: &OrderView) -> Option<String> {
    let status = kept.status.as_str();
    if let Some(ended) = &said.ended
        && !(kept.has_ended() && (status == ended || status == "FILLED"))
    {
        return Some(format!("the final status {ended} is lost"));
    }
    if said.cancel_done && !kept.has_ended() {
        return Some("the cancel is lost".to_owned());
    }
    if said.alive && matches!(status, "INTENT" | "SUBMITTING" | "SUBMIT_UNKNOWN" | "DENIED" | "REJECTED") {
        return Some("the acknowledgement by the exchange is lost".to_owned());
    }
    // An operator can have resolved the order before the report came.
    let is_resolved_as_absent = status == "NEVER_PLACED" && kept.has("resolved");
    if said.not_sent && status != "DENIED" && !is_resolved_as_absent {
        return Some("the report that it was not sent is lost".to_owned());
    }
    if said.unknown && status == "SUBMITTING" {
        return Some("the report of an unknown outcome is lost".to_owned());
    }
    evidence(said.filled, &said.fills, kept)
}

/// Checks that each switch is as its last acknowledged change left it, unless a change with an unknown outcome may have
/// come between.
fn switches(all: &[Switch], found: &ActiveSwitches) -> Vec<OrderViolation> {
    let mut left: BTreeMap<(SwitchKind, &Subject), (Option<SwitchKind>, bool)> = BTreeMap::new();
    for Switch { what, subject, on, got, .. } in all {
        let (stands, is_certain) = left.entry((what.kind(), subject)).or_insert((None, true));
        match got {
            CallOutcome::Answer { .. } => *stands = on.then_some(*what),
            CallOutcome::Unknown => *is_certain = false,
            CallOutcome::Refused { .. } | CallOutcome::NotRun => {}
        }
    }
    let mut wrong = Vec::new();
    for ((kind, subject), (what, is_certain)) in left {
        let of_this = found.iter().filter(|(what, of)| of == subject && what.kind() == kind);
        let stands: BTreeSet<SwitchKind> = of_this.map(|(what, _)| *what).collect();
        if is_certain && stands != what.into_iter().collect() {
            let detail = format!("left as {what:?}, but found as {stands:?}");
            wrong.push(OrderViolation::new(OrderRule::Lost, format!("switch of {subject:?}"), detail));
        }
    }
    wrong
}
