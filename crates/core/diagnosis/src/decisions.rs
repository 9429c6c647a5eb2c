//! The words for the operators' decisions, and the notes that keep them from being forgotten: accepted
//! absences of safeguards, and silences of notifications.
//!
//! A note is no problem, so it changes neither `check health` nor the notifications.

use wire::v1::{self, Safeguard};

use crate::survey::Survey;
use crate::trading::because;

/// Returns the name of a safeguard in the command line.
pub fn safeguard_name(safeguard: Safeguard) -> &'static str {
    match safeguard {
        Safeguard::Backups => "backups",
        Safeguard::FailoverDrill => "failover-drill",
        Safeguard::RestoreDrill => "restore-drill",
        Safeguard::Permissions => "permissions",
        Safeguard::Alerts => "alerts",
        Safeguard::Unspecified => "unspecified",
    }
}

/// Returns the problems that a silence mutes, such as `disk_low of node2`.
pub fn silence_scope(code: Option<&str>, node: Option<&str>) -> String {
    match (code, node) {
        (Some(code), Some(node)) => format!("{code} of {node}"),
        (code, node) => code.or(node).unwrap_or("nothing").to_owned(),
    }
}

/// Returns a note for each accepted absence and for each silence.
pub(crate) fn notes(survey: &Survey) -> Vec<v1::TradingNote> {
    let Some(records) = survey.safeguards() else { return Vec::new() };

    let mut notes = Vec::new();
    for safeguard in records.accepted_absences() {
        let what = format!("an operator has accepted the absence of {}", safeguard_name(safeguard));
        notes.push(note("absence_accepted", what, "tenure audit list --action safeguard"));
    }
    for v1::Silence { code, node, until_unix_ms, reason } in &records.silences {
        let scope = silence_scope(code.as_deref(), node.as_deref());
        let until = text::rfc3339_clamped(*until_unix_ms);
        let what = format!("notifications about {scope} are silenced until {until}{}", because(reason));
        notes.push(note("silenced", what, "tenure notify silences"));
    }
    notes
}

fn note(code: &str, what: String, next: &str) -> v1::TradingNote {
    v1::TradingNote { code: code.into(), what, next: next.into(), ..Default::default() }
}
