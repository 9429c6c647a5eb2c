//! One node in the foreground (`tenure node`): opens the data directory, serves all listeners, and drains on
//! SIGTERM (graceful shutdown). The crate `tenure` runs it for systemd, for `tenure dev` or for an operator.
//!
//! A wrong configuration ends it with exit code 78, which systemd does not restart. Any other failure ends
//! the process, and the supervisor starts it again.
//!
//! `data.rs` opens the data directory, `listeners.rs` binds the ports, and `servers.rs` serves and drains
//! them. [`host`] has the clocks, random numbers and sockets that the other library crates receive.

mod admission;
pub mod bridges;
pub mod config;
mod core_files;
mod crashes;
mod data;
mod descriptors;
mod disk_space;
pub mod exchanges;
mod hazards;
pub mod host;
mod incoming;
pub mod inspector;
mod listeners;
mod local_socket;
pub mod logging;
mod memory_limit;
mod metrics;
mod notifications;
mod otlp;
mod outbound;
mod outbox;
mod passwords;
mod peer_reports;
pub mod preflight;
mod probes;
mod relay;
mod samples;
pub mod security;
mod self_checks;
mod servers;
pub mod service_secrets;
mod systemd;
mod this_node;
mod threads;
mod token_uses;
mod upgrade;
mod watchdog;

use std::path::Path;

use anyhow::Result;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::config::{Config, ConfigError};
use self::crashes::Run;
pub use self::data::log_options;
use self::descriptors::ConnectionLimits;
use self::disk_space::DiskSpace;
use self::listeners::Sockets;
pub use self::local_socket::NAME as LOCAL_SOCKET;
use self::passwords::NodePasswords;
use self::peer_reports::PeerReports;
use self::samples::Sampling;
use self::security::Security;
use self::self_checks::SelfChecks;
use self::servers::Servers;
use self::systemd::Recovering;
use self::this_node::Health;

/// An error that a restart cannot fix: the config file, the certificates or the data directory must change.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Misconfigured {
    pub message: String,
    /// The operator's next step.
    pub next: String,
}

/// Runs until SIGTERM or SIGINT, then drains.
pub fn run(file: &Path) -> Result<()> {
    // This may replace the process, so it comes before everything else.
    memory_limit::spare_addresses()?;

    let config = Config::load(file).map_err(misconfigured)?;
    logging::name_node(config.node.id);
    logging::set(config.node.log.as_deref());

    if let Some(stopwatch) = std::env::var_os(host::TEST_STOPWATCH) {
        anyhow::ensure!(
            config.is_on_loopback(),
            "{} is only for tests on one machine, but this node has a listener beyond loopback; unset it",
            host::TEST_STOPWATCH
        );
        host::follow_test_stopwatch(stopwatch.into())?;
    }

    logging::queue_lines()?;
    host::crash_on_panic();
    systemd::start()?;

    let runtime = Builder::new_current_thread().enable_all().build()?;
    let served = runtime.block_on(serve(config, file));

    // Do not wait for file operations of the runtime: nobody needs their results now.
    runtime.shutdown_background();
    systemd::flush();
    logging::flush();
    served
}

/// Recovers the node, serves it until a signal arrives, and drains it. The main thread runs Raft, the peers
/// and gRPC: to wake another thread costs more than a gRPC request.
async fn serve(config: Config, file: &Path) -> Result<()> {
    // Without a handler, a SIGHUP during the recovery would end the process.
    let hangup = signal(SignalKind::hangup())?;

    core_files::forbid();
    let limits = ConnectionLimits::allowed()?;
    // Bind first: a port that is in use must be reported before the log is opened.
    let sockets = Sockets::bind(&config)?;
    let passwords = NodePasswords::read(&config).map_err(misconfigured)?;
    let security = Security::open(&config).map_err(misconfigured_certificates)?;

    let recovering = Recovering::begin()?;
    let disk = data::open(&config)?;
    let this_run = Run::begin(disk.clone(), host::wall_ms());
    let replica = data::recover(&config, disk.clone(), security.dialer()).await?;
    upgrade::check_peers(&replica).await?;
    drop(recovering);
    tracing::info!(data = %config.node.data.display(), "this node has recovered");
    let pauses = watchdog::start()?;

    // Listen only now: clients connect once they can be answered.
    let listeners = sockets.listen(&config)?;
    let self_checks = SelfChecks::watch(file.to_owned(), &config, &security, &replica);
    let health = Health {
        self_checks: self_checks.clone(),
        raft: replica.metrics(),
        crashes_ms: this_run.crashes_ms.clone(),
        disk_space: DiskSpace::watch(disk, config.log.reserve.0)?,
        peer_reports: PeerReports::watch(&replica),
        pauses,
    };
    let servers = Servers::start(&config, replica.clone(), listeners, passwords, limits, &security, health)?;
    let sampling = Sampling::start(&replica, &config.node.data)?;
    systemd::ready(&replica);

    tokio::select! {
        stopped = host::wait_for_signal() => stopped?,
        () = reload_on(hangup, file, &self_checks, &servers) => unreachable!("reloads never end"),
        () = systemd::report_role(&replica) => unreachable!("the report never ends"),
    }
    tracing::info!("draining");
    systemd::stopping();
    servers.drain().await;
    sampling.stop().await;
    this_run.stop().await;
    Ok(())
}

/// Reloads the certificates and the config file at each SIGHUP. Never returns.
async fn reload_on(mut hangup: Signal, file: &Path, self_checks: &SelfChecks, servers: &Servers) {
    while hangup.recv().await.is_some() {
        // The self-checks also put a wrong file into `tenure status`.
        self_checks.check_now();
        if let Err(error) = reload(file, servers).await {
            tracing::error!(
                error = format!("{error:#}"),
                "the configuration was not reloaded; the old one stays"
            );
        }
    }
    std::future::pending().await
}

async fn reload(file: &Path, servers: &Servers) -> Result<()> {
    let config = Config::load(file)?;
    servers.reload(&config).await?;
    logging::set(config.node.log.as_deref());
    tracing::info!(
        filter = config.node.log,
        "reloaded node.log; new venues, accounts, API keys, passwords and certificates take effect if they are right"
    );
    Ok(())
}

/// Turns an error that only a change of the file can fix into one after which the supervisor does not
/// restart. An unknown host name is not such an error: it may resolve later.
fn misconfigured(error: ConfigError) -> anyhow::Error {
    if matches!(error, ConfigError::UnknownHost { .. }) {
        return error.into();
    }
    let message = format!("{:#}", anyhow::Error::from(error));
    Misconfigured { message, next: "tenure node check FILE".into() }.into()
}

/// Turns wrong certificates into an error after which the supervisor does not restart.
fn misconfigured_certificates(error: tls::Error) -> anyhow::Error {
    let message = format!("{:#}", anyhow::Error::from(error));
    Misconfigured { message, next: "tenure cert status FILE".into() }.into()
}
