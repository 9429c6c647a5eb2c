//! `tenure lease …`: acquires, renews, releases, lists and watches leases. `exec` is the crate `lease-exec`.
//!
//! The exit code is 6 if another holder has the lease, and 3 if the lease to read or renew is free. A watch continues at another
//! node when its node fails.

use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use lease_exec::Exec;
use serde::Serialize;
use tenure_client::{Client, Error, request_id};
use wire::v1;

/// Pause of `acquire --wait` after an attempt that reached no leader.
const ACQUIRE_RETRY_PAUSE: Duration = Duration::from_millis(250);

#[derive(Subcommand, Debug)]
pub enum Lease {
    /// Acquire a free lease.
    Acquire {
        /// Name of the lease.
        name: String,
        /// Name of the holder.
        #[arg(long)]
        holder: String,
        /// Time to live, such as 10s. The lease expires when it is not renewed for this long.
        #[arg(long, value_parser = humantime::parse_duration)]
        ttl: Duration,
        /// Wait up to this long for the lease to become free.
        #[arg(long, value_parser = humantime::parse_duration)]
        wait: Option<Duration>,
        /// Acquire the lease although the same holder has it. The old token is fenced.
        #[arg(long)]
        take_over: bool,
    },
    /// Renew a lease.
    Renew {
        /// Name of the lease.
        name: String,
        /// Name of the holder.
        #[arg(long)]
        holder: String,
        /// Fencing token that `acquire` returned.
        #[arg(long)]
        token: u64,
        /// New time to live. Default: as before.
        #[arg(long, value_parser = humantime::parse_duration)]
        ttl: Option<Duration>,
    },
    /// Release a lease.
    Release {
        /// Name of the lease.
        name: String,
        /// Name of the holder.
        #[arg(long)]
        holder: String,
        /// Fencing token that `acquire` returned.
        #[arg(long)]
        token: u64,
    },
    /// Show one lease.
    Get {
        /// Name of the lease.
        name: String,
    },
    /// List all leases.
    List,
    /// Show a lease now and after each change. Continues when nodes fail.
    Watch {
        /// Name of the lease.
        name: String,
    },
    /// Run a program only while a lease is held. Exit code: the program's, 75 if never acquired, 76 if lost.
    Exec(Box<Exec>),
}

/// A lease as scripts read it. The holder is null if the lease is free.
#[derive(Serialize)]
struct View {
    name: String,
    holder: Option<String>,
    token: Option<u64>,
    ttl_ms: Option<u64>,
    remaining_ms: Option<u64>,
    /// Only where a lease is read or listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    standbys: Option<Vec<Standby>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acquired: Option<bool>,
}

#[derive(Serialize)]
struct Standby {
    holder: String,
}

impl View {
    fn with_standbys(lease: v1::Lease) -> Self {
        let standbys =
            lease.standbys.iter().map(|standby| Standby { holder: standby.holder.clone() }).collect();
        Self { standbys: Some(standbys), ..lease.into() }
    }
}

impl From<v1::Lease> for View {
    fn from(lease: v1::Lease) -> Self {
        let v1::Lease { name, holder, token, ttl_ms, remaining_ms, standbys: _ } = lease;
        Self { name, holder, token, ttl_ms, remaining_ms, standbys: None, acquired: None }
    }
}

fn table(leases: &[View]) -> Table {
    let standbys =
        |lease: &View| Vec::from_iter(lease.standbys.iter().flatten().map(|standby| standby.holder.clone()));
    let head = ["name", "holder", "token", "ttl_ms", "remaining_ms", "standbys"];
    let has_standbys = leases.iter().any(|lease| !standbys(lease).is_empty());
    let columns = if has_standbys { head.len() } else { head.len() - 1 };

    let mut table = Table::with_head(&head[..columns]);
    for lease in leases {
        let cells = [
            lease.name.clone(),
            lease.holder.clone().unwrap_or_else(|| "(free)".into()),
            or_dash(lease.token),
            or_dash(lease.ttl_ms),
            or_dash(lease.remaining_ms),
            standbys(lease).join(", "),
        ];
        table.row(cells.into_iter().take(columns));
    }
    table
}

fn print(format: Format, lease: &View) -> std::io::Result<()> {
    format.one(lease, |lease| table(std::slice::from_ref(lease)))
}

pub async fn run(client: &Client, lease: Lease, format: Format) -> Result<()> {
    match lease {
        Lease::Acquire { name, holder, ttl, wait, take_over } => {
            acquire(client, name, holder, ttl, wait, take_over, format).await
        }
        Lease::Renew { name, holder, token, ttl } => {
            let request_id = request_id();
            let ttl_ms = ttl.map(millis);
            let request = v1::RenewRequest { name, holder, token, ttl_ms, request_id };
            let response =
                client.call_repeatable(|c| async { Client::leases(c).renew(request.clone()).await }).await?;
            Ok(print(format, &response.lease.unwrap_or_default().into())?)
        }
        Lease::Release { name, holder, token } => {
            let request = v1::ReleaseRequest {
                name: name.clone(),
                holder,
                token,
                request_id: request_id(),
                failed: false,
            };
            client.call_repeatable(|c| async { Client::leases(c).release(request.clone()).await }).await?;
            let free = v1::Lease { name, ..v1::Lease::default() };
            Ok(print(format, &free.into())?)
        }
        Lease::Get { name } => {
            let view = View::with_standbys(client.get_lease(&name).await?);
            print(format, &view)?;
            if view.holder.is_none() {
                return Err(free(&view.name).into());
            }
            Ok(())
        }
        Lease::List => list(client, format).await,
        Lease::Watch { name } => watch(client, name, format).await,
        Lease::Exec(_) => unreachable!("handled before"),
    }
}

async fn acquire(
    client: &Client,
    name: String,
    holder: String,
    ttl: Duration,
    wait: Option<Duration>,
    take_over: bool,
    format: Format,
) -> Result<()> {
    let deadline = Instant::now() + wait.unwrap_or_default();
    loop {
        // Each attempt has a new request id: with the old one the node would repeat its first answer.
        let request = v1::AcquireRequest {
            name: name.clone(),
            holder: holder.clone(),
            ttl_ms: millis(ttl),
            take_over,
            request_id: request_id(),
        };
        let answer =
            client.call_repeatable(|c| async { Client::leases(c).acquire(request.clone()).await }).await;
        let response = match answer {
            // A standby outlasts a loss of the quorum. After an unknown outcome it may hold the lease, and must report that.
            Err(Error::NotExecuted { .. }) if Instant::now() + ACQUIRE_RETRY_PAUSE < deadline => {
                tokio::time::sleep(ACQUIRE_RETRY_PAUSE).await;
                continue;
            }
            answer => answer?,
        };

        let lease = response.lease.unwrap_or_default();
        let left = deadline.saturating_duration_since(Instant::now());
        if !response.acquired && !left.is_zero() {
            let _ = tokio::time::timeout(left, client.stand_by(&lease, &holder)).await;
            continue;
        }
        let mut view: View = lease.into();
        view.acquired = Some(response.acquired);
        print(format, &view)?;
        if response.acquired {
            return Ok(());
        }
        let holder = view.holder.unwrap_or_default();
        let message = format!("{} is held by {}", text::printable(&view.name), text::printable(&holder));
        let next = format!("tenure lease acquire {} --holder H --ttl 10s --wait 30s", view.name);
        return Err(Failure::new(Exit::Conflict, "HELD", message, &next).into());
    }
}

async fn list(client: &Client, format: Format) -> Result<()> {
    let mut leases: Vec<View> = Vec::new();
    let mut after = String::new();
    loop {
        let request = v1::ListRequest { prefix: String::new(), after: after.clone(), limit: 0 };
        let page =
            client.call_repeatable(|c| async { Client::leases(c).list(request.clone()).await }).await?;
        leases.extend(page.leases.into_iter().map(View::with_standbys));
        if page.next_after.is_empty() {
            return Ok(format.many(&leases, table)?);
        }
        after = page.next_after;
    }
}

async fn watch(client: &Client, name: String, format: Format) -> Result<()> {
    let mut changes = client.watch_lease(&name).await?;
    changes.on_outage(report_outage);
    loop {
        let view: View = changes.message().await?.into();
        match format {
            // A stream is one document a line, with `json` too.
            Format::Json | Format::Jsonl => Format::Jsonl.many(&[view], table)?,
            Format::Table => format.one(&view, |lease| {
                let mut line = Table::default();
                let holder = lease.holder.clone().unwrap_or_else(|| "(free)".into());
                line.row([lease.name.clone(), holder, or_dash(lease.token), or_dash(lease.remaining_ms)]);
                line
            })?,
        }
    }
}

/// Reports that no node accepts a watch.
pub fn report_outage(error: &Error) {
    eprintln!("tenure: {}; retrying", Failure::from(error.clone()).message);
}

fn free(name: &str) -> Failure {
    let next = format!("tenure lease acquire {name} --holder H --ttl 10s");
    Failure::new(Exit::NotFound, "EXPIRED", format!("{name} is free"), &next)
}

pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
