//! Results of checks, one a line, as `tenure node check --peers` and `tenure venue check` print them.

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::hint::for_target;
use cli_common::output::{Format, Table};
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Ok,
    /// The cluster would work, but not as well as it should.
    Warning,
    Critical,
}

/// The result of one check.
#[derive(Debug, Serialize)]
pub struct CheckResult {
    /// The name of the node, or its address if it does not answer.
    pub node: String,
    pub check: String,
    /// The venue or the account that was checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    pub status: Level,
    pub message: String,
    /// The remedy. Empty: none is needed.
    pub next: String,
}

impl CheckResult {
    pub fn ok(node: &str, check: &str, message: impl Into<String>) -> Self {
        Self::new(node, check, Level::Ok, message, "")
    }

    pub fn new(
        node: &str,
        check: &str,
        status: Level,
        message: impl Into<String>,
        next: impl Into<String>,
    ) -> Self {
        let message = message.into();
        let next = for_target(&next.into());
        Self { node: node.into(), check: check.into(), subject: None, status, message, next }
    }
}

/// Prints all results. Fails if one of them is critical.
pub fn report(results: &[CheckResult], format: Format) -> Result<()> {
    format.many(results, table)?;
    let failed = results.iter().filter(|result| result.status == Level::Critical).count();
    if failed > 0 {
        let message = format!("{failed} of {} checks failed", results.len());
        return Err(
            Failure::new(Exit::Error, "CHECK_FAILED", message, "correct them, and run this again").into()
        );
    }
    Ok(())
}

fn table(results: &[CheckResult]) -> Table {
    let mut table = Table::with_head(&["node", "check", "status", "message"]);
    for CheckResult { node, check, subject, status, message, next } in results {
        // JSON keeps the released name `way`.
        let check = if check == "way" { "route" } else { check.as_str() };
        let check = subject.as_ref().map_or_else(|| check.to_owned(), |subject| format!("{check} {subject}"));
        let status = format!("{status:?}").to_lowercase();
        let text = if next.is_empty() {
            message.clone()
        } else {
            format!("{}; {next}", message.trim_end_matches('.'))
        };
        table.row([node.clone(), check, status, text]);
    }
    table
}
