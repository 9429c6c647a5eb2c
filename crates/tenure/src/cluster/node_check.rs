//! `tenure node check`: checks a node's configuration file, and what it refers to, without starting the node.
//! With `--peers` it also checks the disk and tries every listener of the nodes at the endpoints.
//!
//! The first cause for which the node would not start, or for which others would refuse its certificate, ends
//! it with exit code 1. Files that the node's user may not be able to read or write cause only warnings.
//!
//! `--file-only` and the older `config check` fail only on the text of the file, so they work on any machine.

mod disk;
mod peers;

use std::path::Path;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{self, Format};
use cli_common::target::Target;
use diagnosis::security::{days_left, severity};
use node::config::{ClientCertificates, Config, ConfigError};
use node::preflight;
use node::security::Security;
use text::unix_ms;
use tls::CertificateInfo;
use wire::v1::Severity;

use crate::command::check_result::{self, CheckResult, Level};
use crate::trading::desk_file::DeskFile;

pub fn run(file: &Path) -> Result<()> {
    let (config, warnings) = load(file)?;
    check_certificates(&config).map_err(|error| fault_of_machine(file, &error))?;
    print_ok(file, &config, warnings);
    Ok(())
}

pub fn run_file_only(file: &Path) -> Result<()> {
    let config = load_text(file)?;

    // The node may run on this machine after all, so a missing password or data directory is still worth a
    // warning.
    let mut warnings = Vec::from_iter(config.check_data().err());
    warnings.extend(config.access_warnings(file));
    warnings.extend(config.readable_secrets());
    print_ok(file, &config, warnings);
    Ok(())
}

fn print_ok(file: &Path, config: &Config, warnings: Vec<String>) {
    warnings.into_iter().for_each(output::warn);
    println!("{}: ok, node {} ({})", file.display(), config.node.id, config.name());
}

/// Returns the configuration and warnings, or the first cause for which the node would not start on this
/// machine.
fn load(file: &Path) -> Result<(Config, Vec<String>)> {
    // After the text has passed, any other fault is one of this machine.
    load_text(file)?;
    check_machine(file).map_err(|error| fault_of_machine(file, &error))
}

/// Parses the file without the files that it names. Points out a desk file that was passed by mistake.
fn load_text(file: &Path) -> Result<Config> {
    Config::load_unresolved(file).map_err(|error| match DeskFile::read(file) {
        Ok(_) => {
            let message = format!("{}: this file configures a desk, not a node", file.display());
            let next = format!("tenure desk apply {} --dry-run", file.display());
            anyhow::Error::from(Failure::new(Exit::Error, "ERROR", message, &next))
        }
        Err(_) => error.into(),
    })
}

fn check_machine(file: &Path) -> Result<(Config, Vec<String>)> {
    let config = Config::load(file)?;
    let wrong = |why| ConfigError::Wrong { file: file.to_owned(), why };
    let warnings = [preflight::check_start(&config).map_err(wrong)?, config.access_warnings(file)].concat();

    let readable = config.readable_secrets();
    if !readable.is_empty() {
        return Err(wrong(readable.join("; ")).into());
    }
    Ok((config, warnings))
}

fn check_certificates(config: &Config) -> Result<()> {
    // Certificates that systemd provides as credentials exist only once it starts the node.
    if !config.has_tls_credentials() {
        let faults = Security::open(config)?.faults();
        ensure!(faults.is_empty(), "{}", faults.join("\n"));
    }
    Ok(())
}

/// Returns the failure for a valid file with which a node would not start here.
fn fault_of_machine(file: &Path, error: &anyhow::Error) -> anyhow::Error {
    let next = format!(
        "correct it; for the config file of another machine: tenure node check {} --file-only",
        file.display()
    );
    Failure::new(Exit::Error, "ERROR", format!("{error:#}"), &next).into()
}

/// Checks this machine and the nodes at the endpoints, and prints all results. Fails if one of them is
/// critical.
pub async fn run_with_peers(file: &Path, target: &Target, format: Format) -> Result<()> {
    let Target { endpoints, tls, .. } = target;
    let (config, warnings) = load(file)?;
    peers::check_endpoints(&config, endpoints)?;

    let name = config.name();
    let mut results =
        vec![CheckResult::ok(&name, "file", format!("{}: node {}", file.display(), config.node.id))];
    if warnings.is_empty() {
        results.push(CheckResult::ok(&name, "rights", "the node can read its files and write its data"));
    }
    results
        .extend(warnings.into_iter().map(|text| CheckResult::new(&name, "rights", Level::Warning, text, "")));
    results.push(disk::check(&config));

    let mut security = Security::open(&config)?;
    // Where a certificate is required and the operator has none, that of the node can serve.
    if tls.tls_certificate.is_some() || config.tls.client_certificates == ClientCertificates::Optional {
        security.operator = tls.client()?;
    }
    results.extend(security.certificates().iter().map(|certificate| check_certificate(&name, certificate)));
    let refused =
        |fault| CheckResult::new(&name, "certificate", Level::Critical, fault, "see docs/security.md");
    results.extend(security.faults().into_iter().map(refused));

    results.extend(peers::check(&config, security, &target.login()?, endpoints).await);
    check_result::report(&results, format)
}

fn check_certificate(name: &str, certificate: &CertificateInfo) -> CheckResult {
    let days = days_left(unix_ms(certificate.ends_at), unix_ms(SystemTime::now()));
    let message = format!("{}: {} expires in {days} days", certificate.file.display(), certificate.subject);
    let renew = "renew it: tenure cert issue";
    let (level, next) = match severity(days) {
        None => (Level::Ok, ""),
        Some(Severity::Warning) => (Level::Warning, renew),
        Some(_) => (Level::Critical, renew),
    };
    CheckResult::new(name, "certificate", level, message, next)
}
