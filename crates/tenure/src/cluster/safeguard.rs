//! `tenure safeguard accept-absence`: ends the problems of a safeguard that the desk does without.

use anyhow::Result;
use clap::{Subcommand, ValueEnum};
use cli_common::audit::audit_reason;
use cli_common::output::Format;
use diagnosis::decisions::safeguard_name;
use tenure_client::Client;
use tenure_json::safeguard::{AbsenceAccepted, Safeguard};
use wire::v1;

#[derive(Subcommand, Debug)]
pub enum SafeguardCommand {
    /// Accept that a safeguard is missing. It is no problem until it has been there again.
    AcceptAbsence {
        /// The missing safeguard. Backups include the restore drill.
        #[arg(ignore_case = true)]
        safeguard: SafeguardName,
        /// Reason for the change, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
}

#[derive(ValueEnum, Clone, Copy, Debug)]
pub enum SafeguardName {
    Backups,
    RestoreDrill,
    FailoverDrill,
    Permissions,
    Alerts,
}

pub async fn run(client: &Client, command: SafeguardCommand, format: Format) -> Result<()> {
    let SafeguardCommand::AcceptAbsence { safeguard, reason } = command;
    let safeguard = match safeguard {
        SafeguardName::Backups => Safeguard::Backups,
        SafeguardName::RestoreDrill => Safeguard::RestoreDrill,
        SafeguardName::FailoverDrill => Safeguard::FailoverDrill,
        SafeguardName::Permissions => Safeguard::Permissions,
        SafeguardName::Alerts => Safeguard::Alerts,
    };

    let request = v1::AcceptAbsenceRequest {
        safeguard: v1::Safeguard::from(safeguard).into(),
        reason: Some(audit_reason(reason)),
    };
    let v1::AcceptAbsenceResponse { changed, .. } =
        client.call(|c| async { Client::cluster(c).accept_absence(request.clone()).await }).await?;

    let done = if changed { "accepted" } else { "accepted already" };
    let line = format!("{done}: the absence of {}\n", safeguard_name(request.safeguard()));
    Ok(format.one(&AbsenceAccepted { safeguard, changed }, |_| line)?)
}
