//! The doctor's report, as a table and as JSON.
//!
//! If a library does not work, or a warning is critical, the command exits with 1. What the doctor could not
//! examine is listed apart from the warnings, and does not change the exit code.

use std::fmt::Display;

use cli_common::output::Table;
use serde::Serialize;

use crate::examination::Finding;
use crate::fit::Fit;
use crate::server::Server;

#[derive(Serialize)]
pub(crate) struct Report {
    /// Whether all tested libraries work and there is no critical warning.
    pub works: bool,
    endpoints: Vec<Endpoint>,
    #[serde(flatten)]
    remarks: Remarks,
}

#[derive(Serialize)]
pub(crate) struct Endpoint {
    #[serde(flatten)]
    pub server: Server,
    #[serde(rename = "libraries")]
    pub findings: Vec<Finding>,
    /// `None` for a Sentinel, and for Tenure itself.
    pub fit: Option<Fit>,
}

/// Warnings about all servers of a run, and the questions that stayed open.
#[derive(Default, Serialize)]
pub(crate) struct Remarks {
    pub warnings: Vec<Warning>,
    pub unexamined: Vec<Warning>,
}

impl Remarks {
    pub(crate) fn warn(&mut self, endpoint: &str, what: &str, next: &str) {
        self.warnings.push(Warning::new("warning", endpoint, what, next));
    }

    /// Records that the doctor could not examine `subject`.
    pub(crate) fn unknown(&mut self, endpoint: &str, subject: &str, why: impl Display, next: &str) {
        self.unexamined.push(Warning::new(
            "unknown",
            endpoint,
            &format!("not examined: {subject} ({why})"),
            next,
        ));
    }
}

#[derive(Serialize)]
pub(crate) struct Warning {
    pub severity: &'static str,
    pub endpoint: String,
    pub what: String,
    pub next: String,
}

impl Warning {
    pub(crate) fn new(severity: &'static str, endpoint: &str, what: &str, next: &str) -> Self {
        Self { severity, endpoint: endpoint.into(), what: what.into(), next: next.into() }
    }
}

impl Report {
    pub(crate) fn new(endpoints: Vec<Endpoint>, remarks: Remarks) -> Self {
        let works = endpoints.iter().flat_map(|endpoint| &endpoint.findings).all(|finding| finding.works)
            && remarks.warnings.iter().all(|warning| warning.severity != "critical");
        Self { works, endpoints, remarks }
    }

    pub(crate) fn table(&self) -> Table {
        let mut text = String::new();
        for Endpoint { server, findings, fit } in &self.endpoints {
            let Server { address, server, version, mode, role, resp3 } = server;
            let protocol = if *resp3 { "RESP2 and RESP3" } else { "RESP2" };
            text += &format!("{address}: {server} {version}, {mode}, {role}, {protocol}\n");
            if let Some(fit) = fit {
                text += &format!("{fit}\n");
            }
            text += "\n";
            if !findings.is_empty() {
                text += &format!("{}\n", table_of(findings));
            }
        }

        let remarks: Vec<_> = self.remarks.warnings.iter().chain(&self.remarks.unexamined).collect();
        if !remarks.is_empty() {
            let mut warnings = Table::with_head(&["severity", "endpoint", "warning", "next"]);
            for Warning { severity, endpoint, what, next } in remarks {
                warnings.row([severity, endpoint.as_str(), what, next]);
            }
            text += &warnings.to_string();
        }

        let mut all = Table::default();
        for line in text.lines() {
            all.row([line]);
        }
        all
    }
}

/// Formats the results. An asterisk marks libraries for whose scripts Tenure's own stand in.
fn table_of(findings: &[Finding]) -> Table {
    let mut table = Table::with_head(&["library", "version", "it", "works"]);
    for finding in findings {
        let works = match &finding.failed {
            None => "yes".to_owned(),
            Some(failed) => format!("no: {}: {}", failed.step, failed.said),
        };
        let what = if finding.as_sent { finding.what.to_owned() } else { format!("{} *", finding.what) };
        table.row([finding.library, finding.version, &what, &works]);
    }
    table
}
