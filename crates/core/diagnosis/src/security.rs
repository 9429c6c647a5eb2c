//! The problems of logins and TLS: certificates that expire soon, listeners that still serve clients without
//! TLS, and passwords that differ between the nodes.

use std::collections::BTreeMap;

use wire::v1::{self, Problem, Severity};

use crate::limits::{CERTIFICATE_CRITICAL_DAYS, CERTIFICATE_WARNING_DAYS, DAY_MS};
use crate::problem::{Code, about};
use crate::survey::name;

/// Returns the whole days until a certificate expires; 0 if it has. Times are milliseconds since 1970.
pub fn days_left(ends_ms: i64, now_ms: i64) -> u64 {
    u64::try_from(ends_ms.saturating_sub(now_ms) / DAY_MS).unwrap_or(0)
}

/// Returns the severity of a certificate with so many days left, or `None` if it needs no renewal yet.
pub fn severity(days_left: u64) -> Option<Severity> {
    match days_left {
        ..CERTIFICATE_CRITICAL_DAYS => Some(Severity::Critical),
        CERTIFICATE_CRITICAL_DAYS..CERTIFICATE_WARNING_DAYS => Some(Severity::Warning),
        _ => None,
    }
}

/// Returns the problems of all certificates, then those of all listeners.
pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let mut problems = Vec::new();
    for node in &view.nodes {
        for certificate in &node.certificates {
            problems.extend(expiring_certificate(name(node), certificate, view.at_unix_ms));
        }
    }

    problems.extend(view.nodes.iter().filter_map(optional_tls));
    problems.extend(different_passwords(view));
    problems
}

/// Returns the problem of a certificate that has expired, or expires soon.
fn expiring_certificate(node: &str, certificate: &v1::Certificate, now_ms: i64) -> Option<Problem> {
    let v1::Certificate { file, subject, ends_unix_ms } = certificate;
    let days = days_left(*ends_unix_ms, now_ms);
    let what = match days {
        0 => format!("a certificate of {node} has expired or expires today: {subject}, {file}"),
        _ => format!("a certificate of {node} expires in {days} days: {subject}, {file}"),
    };
    let next = "tenure setup renew DIR, then the commands that it prints; \
                without a set-up folder: tenure cert issue; see docs/security.md";
    Some(about(node, Code::CertificateExpiring.problem(severity(days)?, what, next)))
}

/// Returns the problem of a node that serves clients with and without TLS, as while a cluster is switched
/// over.
fn optional_tls(node: &v1::DiagnosedNode) -> Option<Problem> {
    let listeners = node.optional_tls.join(", ");
    if listeners.is_empty() {
        return None;
    }

    let what = format!("{} also serves clients without TLS: {listeners}", name(node));
    Some(about(name(node), Code::TlsOptional.warning(what, "set tls.mode = \"required\" in its config file")))
}

/// Returns the problem of nodes with different passwords. Clients would only find out at a failover.
fn different_passwords(view: &v1::Diagnosis) -> Option<Problem> {
    let mut groups: BTreeMap<(u32, u32), Vec<&str>> = BTreeMap::new();
    for node in view.nodes.iter().filter(|node| !node.removed) {
        if let Some(v1::PasswordChecksums { redis, sentinel }) = node.passwords {
            groups.entry((redis, sentinel)).or_default().push(name(node));
        }
    }

    let mut names = Vec::from_iter(groups.values().map(|names| names.join(" and ")));
    names.sort();
    let what = format!("the Redis passwords of {} differ", names.join(" and those of "));
    let next = "give all nodes the same password files, and reload them; `tenure setup install` does both";
    (names.len() > 1).then(|| Code::PasswordsDiffer.warning(what, next))
}
