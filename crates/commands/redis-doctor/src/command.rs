//! The command line of `tenure redis doctor`, and one run over all its servers. The doc comments are the
//! texts of `--help`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;

use crate::catalogue::{self, Library};
use crate::report::{Endpoint, Remarks, Report};
use crate::resp::{Login, ServerError};
use crate::{examination, fit, permissions, server};

/// Timeout of a connection attempt, and of one answer. Requests of the catalogue wait one second at most.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// Arguments of `tenure redis doctor`.
#[derive(Args, Debug)]
pub struct Doctor {
    /// Server to test. Pass several to check whether they are one and the same.
    #[arg(required = true, value_name = "HOST:PORT")]
    servers: Vec<String>,
    /// Test only libraries whose name contains one of these words (`redis-py,redlock`).
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// User name for AUTH.
    #[arg(long, env = "TENURE_REDIS_USER")]
    user: Option<String>,
    /// File with the password on its first line.
    #[arg(long, env = "TENURE_REDIS_PASSWORD_FILE")]
    password_file: Option<PathBuf>,
}

/// Tests the servers, with TLS if there is a client for it, and prints the report. Exit code 0: everything
/// works. 1: something does not, as the report shows. 4: the password is wrong or missing. 5: a server is
/// unreachable.
pub async fn run(doctor: Doctor, tls: Option<tls::Client>, format: Format) -> Result<()> {
    let libraries = chosen_libraries(&doctor.only)?;
    let login = Login { user: doctor.user.clone(), password: password(&doctor)?, tls };

    let mut endpoints = Vec::new();
    let mut remarks = Remarks::default();
    for address in &doctor.servers {
        let endpoint = examine_server(address, &login, &libraries, &mut remarks).await;
        endpoints.push(endpoint.map_err(|error| unreachable(address, error))?);
    }
    remarks.warnings.extend(server::same_server_warning(&doctor.servers, &login).await?);

    let report = Report::new(endpoints, remarks);
    format.one(&report, Report::table)?;
    if report.works {
        return Ok(());
    }
    let next = "run tenure redis doctor HOST:PORT -o json to see each request and answer";
    let message = "this server failed the test: a library does not work with it, or a warning is critical";
    Err(Failure::new(Exit::Error, "INCOMPATIBLE", message, next).into())
}

fn chosen_libraries(only: &[String]) -> Result<Vec<Library>, Failure> {
    let wanted = |name: &str| {
        let name = name.to_lowercase();
        only.is_empty() || only.iter().any(|word| name.contains(&word.to_lowercase()))
    };
    let libraries: Vec<_> = catalogue::all().into_iter().filter(|library| wanted(library.name)).collect();
    if libraries.is_empty() {
        return Err(Failure::usage(format!("no library in the catalogue matches {only:?}")));
    }
    Ok(libraries)
}

fn password(doctor: &Doctor) -> Result<Option<String>> {
    let Some(file) = &doctor.password_file else { return Ok(None) };
    let text = text::file::read(file).with_context(|| file.display().to_string())?;
    Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
}

async fn examine_server(
    address: &str,
    login: &Login,
    libraries: &[Library],
    remarks: &mut Remarks,
) -> Result<Endpoint, ServerError> {
    let server = server::look(address, login, remarks).await?;

    // A Sentinel has no keys to lock, and the report already warns about it.
    if server.mode == "sentinel" {
        return Ok(Endpoint { server, findings: Vec::new(), fit: None });
    }

    if libraries.iter().any(Library::locks) {
        permissions::check_locking(&server, login).await?;
    }
    permissions::examine_flush(&server, login, remarks).await?;

    // Before the libraries, whose keys and commands are not the server's own.
    let fit = if server.is_tenure() { None } else { Some(fit::examine(address, login, remarks).await?) };

    let mut findings = Vec::new();
    for library in libraries {
        findings.push(examination::examine(address, login, library).await?);
    }
    Ok(Endpoint { server, findings, fit })
}

/// Returns the failure for a server that cannot be tested, with its exit code and the next step.
pub(crate) fn unreachable(address: &str, server_error: ServerError) -> Failure {
    match server_error {
        ServerError::Io(error) => {
            let next = "check the address, that the server runs, and whether it speaks TLS: then set --tls-authority";
            Failure::new(Exit::NoQuorum, "UNREACHABLE", format!("{address}: {error}"), next)
        }
        ServerError::Tls(error) => {
            let next = "check the CA, and that the certificate covers the host; if the server speaks no TLS, leave out \
                        --tls-authority and unset TENURE_TLS_AUTHORITY";
            Failure::new(Exit::NoQuorum, "UNREACHABLE", format!("{address}: TLS: {error}"), next)
        }
        ServerError::NotPermitted(said) => {
            let next = "tenure redis doctor HOST:PORT [--user NAME] --password-file FILE";
            Failure::new(Exit::NotPermitted, "NOT_PERMITTED", format!("{address}: {said}"), next)
        }
        ServerError::TooFewRights { said, grant } => {
            Failure::new(Exit::NotPermitted, "NOT_PERMITTED", format!("{address}: {said}"), grant)
        }
    }
}
