//! The explanation of an order's status, for people. The API shows it as `reason`, and so do log lines. Nothing can fail here.

use crate::orders::evidence::Evidence;
use crate::orders::order::{Denial, Order};
use crate::orders::reason::Reason;
use crate::orders::report::{Rejection, Text};
use crate::orders::status::{self, Flags};

/// Returns why the order was denied, refused or closed, why it is unresolved, or why an operator resolved it.
pub fn of(order: &Order, evidence: &Evidence) -> Option<String> {
    let said = |rejection: &Rejection| {
        let texts = [&rejection.code, &rejection.message].map(Text::as_str);
        texts.into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join(": ")
    };
    let denial = order.denial.as_ref().map(|denial| match denial {
        Denial::Withdrawn => "withdrawn before it was authorised".to_owned(),
        Denial::Expired => "the hold time expired".to_owned(),
        Denial::Refused(reasons) => joined(reasons),
    });
    let unknown = || evidence.unknown.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let not_sent = || match evidence.withheld.as_ref().filter(|cause| !cause.as_str().is_empty()) {
        Some(cause) => cause.to_string(),
        None => "not sent: its sender withheld it, and recorded no cause".to_owned(),
    };
    let resolved = order.resolution.as_ref().map(|it| format!("resolved by an operator: {}", it.reason));
    difference(order, evidence)
        .or(resolved)
        .or(denial)
        .or_else(|| evidence.refused.as_ref().or(evidence.ends.rejected.as_ref()).map(said))
        .or_else(|| evidence.ends.expired.as_ref().map(ToString::to_string))
        .or_else(|| evidence.not_sent.then(not_sent))
        .or_else(|| Some(unknown()))
        .filter(|reason| !reason.is_empty())
}

/// Returns the difference between the log and the exchange that an operator must look into.
fn difference(order: &Order, evidence: &Evidence) -> Option<String> {
    let Flags { forgotten, quarantined, .. } = status::flags(order, evidence);
    if forgotten {
        return Some("the exchange no longer finds this order".to_owned());
    }
    quarantined.then(|| {
        let contradictions: Vec<_> = order.contradictions().iter().map(|it| it.as_str()).collect();
        format!("quarantined: {}", contradictions.join("; "))
    })
}

/// Returns the reasons in one line, each with its code.
pub fn joined(reasons: &[Reason]) -> String {
    reasons.iter().map(|reason| format!("{}: {reason}", reason.code())).collect::<Vec<_>>().join("; ")
}
