//! The explanation of an order's status, for people: the `reason` of an order in the API and in log lines.
//!
//! Several explanations can apply, and only one is shown. A difference that needs an operator comes first.

use crate::orders::evidence::Evidence;
use crate::orders::order::{Denial, Order};
use crate::orders::reason::Reason;
use crate::orders::report::{Rejection, Text};
use crate::orders::resolution::Presence;
use crate::orders::status::{self, Flags};

/// Returns why the order was denied, refused or closed, why it is unresolved, or why an operator resolved it.
pub fn of(order: &Order, evidence: &Evidence) -> Option<String> {
    first_explanation(order, evidence).filter(|explanation| !explanation.is_empty())
}

/// Returns the first explanation that applies. It is empty if the venue gave no text.
fn first_explanation(order: &Order, evidence: &Evidence) -> Option<String> {
    if let Some(difference) = difference(order, evidence) {
        return Some(difference);
    }

    // Decisions of an operator or of the cluster.
    if let Some(resolution) = &order.resolution {
        return Some(format!("resolved by an operator: {}", resolution.reason));
    }
    if let Some(denial) = &order.denial {
        return Some(explain_denial(denial));
    }

    // Answers of the venue.
    if let Some(rejection) = evidence.refused.as_ref().or(evidence.ends.rejected.as_ref()) {
        return Some(explain_rejection(rejection));
    }
    if let Some(reason) = &evidence.ends.expired {
        return Some(reason.to_string());
    }

    if order.presence == Presence::Ended {
        return Some(
            "the order has left the book; the exchange no longer keeps whether it was canceled or expired"
                .to_owned(),
        );
    }
    if let Some(cause) = order.forced() {
        return Some(format!("placed by the exchange: {cause}"));
    }

    // Reports of the sender.
    if evidence.not_sent {
        return Some(explain_not_sent(evidence));
    }
    if evidence.unknown.is_empty() {
        return None;
    }
    let causes: Vec<_> = evidence.unknown.iter().map(ToString::to_string).collect();
    Some(causes.join(", "))
}

/// Returns the difference between the log and the exchange that an operator must look into.
fn difference(order: &Order, evidence: &Evidence) -> Option<String> {
    let Flags { forgotten, quarantined, .. } = status::flags(order, evidence);
    if forgotten {
        return Some("the exchange no longer finds this order".to_owned());
    }
    if !quarantined {
        return None;
    }

    let names: Vec<_> = order.contradictions().iter().map(|contradiction| contradiction.as_str()).collect();
    Some(format!("quarantined: {}", names.join("; ")))
}

/// Returns why the cluster never authorised the order.
fn explain_denial(denial: &Denial) -> String {
    match denial {
        Denial::Withdrawn => "withdrawn before it was authorised".to_owned(),
        Denial::Expired => "the hold time expired".to_owned(),
        Denial::Refused(reasons) => joined(reasons),
    }
}

/// Returns the venue's code and message as `code: message`, without a part that is empty.
fn explain_rejection(rejection: &Rejection) -> String {
    let texts = [&rejection.code, &rejection.message].map(Text::as_str);
    texts.into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join(": ")
}

/// Returns why the sender withheld an authorised order.
fn explain_not_sent(evidence: &Evidence) -> String {
    match &evidence.withheld {
        Some(cause) if !cause.as_str().is_empty() => cause.to_string(),
        _ => "not sent: its sender withheld it, and recorded no cause".to_owned(),
    }
}

/// Returns the reasons in one line, each with its code.
pub fn joined(reasons: &[Reason]) -> String {
    reasons.iter().map(|reason| format!("{}: {reason}", reason.code())).collect::<Vec<_>>().join("; ")
}
