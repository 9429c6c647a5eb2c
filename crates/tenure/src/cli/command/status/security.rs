//! The TLS part of `tenure status`: certificates that end soon, and listeners that still serve clients without TLS.
//!
//! `status.rs` creates it from the answers of the nodes, and `check cert` reads the certificates. Nothing can fail here. Nodes
//! without TLS report nothing.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use wire::v1;

use super::Problem;
use super::trading::{name, warning};
use crate::cli::command::cert::Remaining;
use crate::cli::command::history::rfc3339;

#[derive(Serialize)]
pub struct Certificate {
    pub node: String,
    pub file: String,
    pub subject: String,
    pub ends_at: String,
    /// Whole days that are left; 0 if it has ended.
    pub days_left: u64,
    /// `None`: it is valid for long enough.
    #[serde(skip)]
    pub severity: Option<&'static str>,
}

pub fn certificates(answer: &v1::StatusResponse) -> Vec<Certificate> {
    let (node, now) = (name(answer), SystemTime::now());
    let certificate = |it: &v1::Certificate| {
        let v1::Certificate { file, subject, ends_unix_ms } = it.clone();
        let ends_at = UNIX_EPOCH + Duration::from_millis(u64::try_from(ends_unix_ms).unwrap_or(0));
        let Remaining { days, severity, .. } = Remaining::of(ends_at, now);
        let ends_at = rfc3339(ends_unix_ms);
        Certificate { node: node.clone(), file, subject, ends_at, days_left: days, severity }
    };
    answer.certificates.iter().map(certificate).collect()
}

impl Certificate {
    pub fn problem(&self) -> Option<Problem> {
        let Self { node, file, subject, days_left, .. } = self;
        let what = match days_left {
            0 => format!("a certificate of {node} has ended or ends today: {subject}, {file}"),
            days => format!("a certificate of {node} ends in {days} days: {subject}, {file}"),
        };
        let next = "tenure cert issue; see docs/tls.md".into();
        self.severity.map(|severity| Problem { severity, what, since: None, next })
    }
}

/// Returns the problem of a node that serves clients with and without TLS, as while a cluster is switched over.
pub fn optional_tls(answer: &v1::StatusResponse) -> Option<Problem> {
    let listeners = answer.optional_tls.join(", ");
    let what = format!("{} also serves clients without TLS: {listeners}", name(answer));
    (!listeners.is_empty()).then(|| warning(what, "set tls.mode = \"required\" in its file".into()))
}
