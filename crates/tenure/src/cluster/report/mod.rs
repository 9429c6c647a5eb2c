//! `tenure report`: reliability reports and drafts of post-mortems, from the history of the cluster alone.
//!
//! It only reads, and works without a quorum. If the audit history cannot be read, the report lacks what
//! comes from there, and says so. The exit code does not depend on the objectives.
//!
//! In reading order: `records` (read from the nodes), `trading` (recovery of accounts, breaker openings),
//! `doubts` (what the records lack), `objectives`, the reports `reliability` and `incident`, and their
//! output: `sections`, `document`, `plot`, `axis`.

mod axis;
mod document;
mod doubts;
mod incident;
mod objectives;
mod plot;
mod records;
mod reliability;
mod sections;
#[cfg(test)]
mod tests;
mod trading;

use anyhow::Result;
use clap::{Args, Subcommand, ValueEnum};
use cli_common::failure::Failure;
use cli_common::output::{Format, rfc3339, warn};
use serde::Serialize;
use tenure_client::Client;

use self::document::Markup;
use self::incident::Incident;
use self::records::Audits;
use self::reliability::Reliability;
use crate::trading::order::args::instant;

#[derive(Subcommand, Debug)]
pub enum ReportCommand {
    /// Show the objectives, the availability of leases and trading, and each outage, stop, breaker opening,
    /// finding and drill.
    Reliability {
        /// Start of the period: an age such as 7d, or a time such as 2026-12-01T08:00:00+02:00.
        #[arg(long, value_parser = instant, value_name = "TIME", default_value = "30d")]
        since: i64,
        #[command(flatten)]
        options: Options,
    },
    /// Draft a blameless post-mortem with impact and timeline. Exit code 3 if there is neither a period nor
    /// an outage.
    Incident {
        /// Start of the period: an age such as 2h, or a time. Default: 15 minutes around the latest outage or
        /// stop.
        #[arg(long, value_parser = instant, value_name = "TIME")]
        since: Option<i64>,
        #[command(flatten)]
        options: Options,
    },
}

#[derive(Args, Debug)]
pub struct Options {
    /// End of the period: an age or a time. Default: now.
    #[arg(long, value_parser = instant, value_name = "TIME")]
    until: Option<i64>,
    /// Format of the report. Default: markdown, or json with -o json.
    #[arg(long, ignore_case = true)]
    format: Option<ReportFormat>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ReportFormat {
    Markdown,
    Json,
    /// One page with plots, which loads no other file.
    Html,
}

pub async fn run(client: &Client, command: ReportCommand, format: Format) -> Result<()> {
    match command {
        ReportCommand::Reliability { since, options } => {
            check_period(since, options.until)?;
            let records = records::read(client, since, options.until, Audits::Reported).await?;
            let report = Reliability::new(&records);
            options.print(format, &report, |markup| report.document(&records, markup), &records.gaps)
        }
        ReportCommand::Incident { since, options } => {
            let (from_ms, to_ms) = match since {
                Some(since) => check_period(since, options.until).map(|()| (since, options.until))?,
                None => incident::latest_period(client, options.until).await?,
            };
            // The timeline needs the audit records of every action.
            let records = records::read(client, from_ms, to_ms, Audits::All).await?;
            let report = Incident::new(&records);
            options.print(format, &report, |markup| report.document(&records, markup), &records.gaps)
        }
    }
}

fn check_period(from_ms: i64, to_ms: Option<i64>) -> Result<(), Failure> {
    let to_ms = to_ms.unwrap_or(i64::MAX).min(node::host::wall_ms());
    if from_ms < to_ms {
        return Ok(());
    }
    let from = rfc3339(from_ms);
    let to = rfc3339(to_ms);
    Err(Failure::usage(format!(
        "the period from {from} to {to} is empty: --since must be in the past, and before --until"
    )))
}

impl Options {
    fn print(
        &self,
        output: Format,
        report: &impl Serialize,
        document: impl FnOnce(Markup) -> String,
        gaps: &[String],
    ) -> Result<()> {
        gaps.iter().for_each(warn);
        Ok(match self.format {
            None => output.one(report, |_| document(Markup::Markdown)),
            Some(ReportFormat::Json) => Format::Json.one(report, |_| ""),
            Some(ReportFormat::Markdown) => Format::Table.one(report, |_| document(Markup::Markdown)),
            Some(ReportFormat::Html) => Format::Table.one(report, |_| document(Markup::Html)),
        }?)
    }
}
