//! `tenure reconcile run`: has the leader verify the accounts up to now, waits for that, and shows the
//! report.

use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use tenure_client::{Client, request_id};
use tokio::time::{Instant, sleep};
use wire::v1;

use super::order::args::instant;
use super::reconcile::{print_reports, reports};
use crate::args::Why;
use crate::command::reason;

const POLL_PAUSE: Duration = Duration::from_millis(500);

/// Time without any progress after which the command gives up. It outlasts a minute of the exchange's rate
/// limit, and the time in which a difference of a balance becomes a finding.
const STANDSTILL_MAX: Duration = Duration::from_secs(120);

#[derive(clap::Args, Debug)]
pub struct Run {
    /// Only this account.
    #[arg(long)]
    account: Option<String>,
    /// Verify the time from here on again: 2026-12-01T08:00:00Z, or an age such as 24h.
    #[arg(long, value_parser = instant)]
    from: Option<i64>,
    #[command(flatten)]
    why: Why,
}

pub(super) async fn run(client: &Client, Run { account, from, why }: Run, format: Format) -> Result<()> {
    let reason = Some(reason(why));
    for report in reports(client, account.clone()).await? {
        let request = v1::VerifyRequest {
            account: report.account,
            from_ms: from,
            reason: reason.clone(),
            request_id: request_id(),
        };
        client.call(async |channel| Client::accounts(channel).verify(request.clone()).await).await?;
    }

    let (reports, has_ended) = wait(client, account).await?;
    let agrees = reports.iter().all(|report| report.discrepancies.is_empty());
    print_reports(reports, format)?;

    if !has_ended {
        let message =
            format!("the verification has made no progress for {} s, and goes on", STANDSTILL_MAX.as_secs());
        return Err(Failure::new(Exit::Refused, "REFUSED", message, "tenure status").into());
    }
    if !agrees {
        let message = "not every account agrees with its exchange";
        return Err(Failure::new(Exit::Refused, "REFUSED", message, "tenure reconcile report").into());
    }
    Ok(())
}

/// Shows the progress until every account has its result. Returns the last reports, and whether it has come
/// to that.
async fn wait(client: &Client, account: Option<String>) -> Result<(Vec<v1::AccountReport>, bool)> {
    let mut shown = Vec::new();
    let mut last_progress = (Vec::new(), Instant::now());
    loop {
        let reports = reports(client, account.clone()).await?;
        let lines = Vec::from_iter(reports.iter().filter_map(progress_of));
        if lines.is_empty() {
            return Ok((reports, true));
        }

        // Standard output has only the report, which a program may read.
        lines.iter().filter(|line| !shown.contains(*line)).for_each(|line| eprintln!("{line}"));
        shown = lines;

        // A long list moves only the time up to which it is verified.
        let progress = Vec::from_iter(reports.iter().map(|report| (report.run, report.verified_ms)));
        if progress != last_progress.0 {
            last_progress = (progress, Instant::now());
        } else if last_progress.1.elapsed() >= STANDSTILL_MAX {
            return Ok((reports, false));
        }
        sleep(POLL_PAUSE).await;
    }
}

/// Returns what an account still waits for; `None` if it has its result.
fn progress_of(report: &v1::AccountReport) -> Option<String> {
    let account = &report.account;
    let is_pending = report.discrepancies.iter().any(|discrepancy| discrepancy.code == "balance_pending");
    match report.run {
        Some(v1::VerificationRun { lists, verified_lists }) if verified_lists < lists || lists == 0 => {
            Some(format!("account {account}: {verified_lists} of the exchange's {lists} lists are verified"))
        }
        None if !is_pending => None,
        _ => Some(format!("account {account}: comparing the balances")),
    }
}
