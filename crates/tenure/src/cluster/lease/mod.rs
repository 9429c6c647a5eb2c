//! `tenure lease …`: acquires, renews, releases, lists and watches leases. `exec` is the crate `lease-exec`.
//!
//! The exit code is 6 if another holder has the lease, and 3 if the lease to read or renew is free. A watch
//! continues at another node when its node fails.

mod hand_over;
mod state;
mod watch;

use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use lease_exec::Exec;
use tenure_client::{Client, Error, request_id};
use tenure_json::lease::{BotPhase, HolderReport, Standby, View};
use wire::v1;

/// Pause of `acquire --wait` after an attempt that reached no leader.
const ACQUIRE_RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The columns that every table of leases has.
const COLUMNS_MIN: usize = 5;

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
        /// Reason, kept in the audit history if you are an operator or an admin.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Show one lease.
    Get {
        /// Name of the lease.
        name: String,
    },
    /// List all leases.
    List,
    /// Show the last holders of an election or of a strategy's lease, and why each has lost it.
    History {
        /// Name of the lease.
        name: String,
    },
    /// Show a lease now and after a change, or every change of the leases with a prefix. Continues when nodes
    /// fail.
    Watch(watch::Watch),
    /// Ask the holder to stop gracefully, and wait until the bot of its standby works.
    HandOver(hand_over::HandOver),
    /// Read and change the state that a lease keeps for its next holder.
    #[command(subcommand)]
    State(state::State),
    /// Run a program only while a lease is held. Exit code: the program's, 75 if never acquired, 76 if lost
    /// or given up.
    Exec(Box<Exec>),
}

/// Returns a lease as a write or a watch shows it: without standbys.
fn view(lease: v1::Lease) -> View {
    View::new(lease.name.clone(), Some(lease))
}

/// Returns a table with the columns `standbys` and `bot` only if a lease has something for them.
fn table(leases: &[View]) -> Table {
    let head = ["name", "holder", "token", "ttl_ms", "remaining_ms", "standbys", "bot"];
    let rows = Vec::from_iter(leases.iter().map(|lease| {
        [
            lease.name.clone(),
            lease.holder.clone().unwrap_or_else(|| "(free)".into()),
            or_dash(lease.token),
            or_dash(lease.ttl_ms),
            or_dash(lease.remaining_ms),
            Vec::from_iter(lease.standbys.iter().flatten().map(standby_cell)).join(", "),
            lease.report.as_ref().map(report_cell).unwrap_or_default(),
        ]
    }));

    let is_shown = |column: &usize| *column < COLUMNS_MIN || rows.iter().any(|row| !row[*column].is_empty());
    let columns = Vec::from_iter((0..head.len()).filter(is_shown));

    let mut table = Table::with_head(&Vec::from_iter(columns.iter().map(|column| head[*column])));
    for row in &rows {
        table.row(columns.iter().map(|column| row[*column].clone()));
    }
    table
}

fn standby_cell(Standby { holder, unfit, fingerprint }: &Standby) -> String {
    let facts = [
        (!unfit.is_empty()).then(|| format!("unfit: {unfit}")),
        (!fingerprint.is_empty()).then(|| fingerprint.clone()),
    ];
    let facts = Vec::from_iter(facts.into_iter().flatten()).join("; ");
    if facts.is_empty() { holder.clone() } else { format!("{holder} ({facts})") }
}

fn report_cell(report: &HolderReport) -> String {
    let HolderReport { silence_ms, stopped, cut_off_ms, save_fault, phase, fingerprint, has_started: _ } =
        report;
    let sign = match phase {
        BotPhase::Starting => Some("starting".to_owned()),
        BotPhase::Working => silence_ms.map(|silence_ms| format!("alive {} s ago", silence_ms / 1000)),
        BotPhase::Stopping | BotPhase::CutOff => Some("stopping".to_owned()),
        BotPhase::Hung => Some("hung".to_owned()),
    };
    let facts = [
        sign,
        (!stopped.is_empty()).then(|| stopped.clone()),
        cut_off_ms.map(|cut_off_ms| format!("no exchange for {} s", cut_off_ms / 1000)),
        (!save_fault.is_empty()).then(|| format!("unsaved: {save_fault}")),
        (!fingerprint.is_empty()).then(|| fingerprint.clone()),
    ];
    Vec::from_iter(facts.into_iter().flatten()).join("; ")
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
            Ok(print(format, &view(response.lease.unwrap_or_default()))?)
        }
        Lease::Release { name, holder, token, reason } => {
            let request = v1::ReleaseRequest {
                name: name.clone(),
                holder,
                token,
                request_id: request_id(),
                failed: false,
                reason: Some(crate::command::reason(crate::args::Why { reason, yes: true })),
            };
            client.call_repeatable(|c| async { Client::leases(c).release(request.clone()).await }).await?;
            let free = v1::Lease { name, ..v1::Lease::default() };
            Ok(print(format, &view(free))?)
        }
        Lease::Get { name } => {
            let view = View::from(client.get_lease(&name).await?);
            print(format, &view)?;
            if view.holder.is_none() {
                let message = describe_free(client, &name).await;
                return Err(Failure { message, ..free(&view.name) }.into());
            }
            Ok(())
        }
        Lease::List => list(client, format).await,
        Lease::History { name } => super::election::history(client, name, format).await,
        Lease::Watch(arguments) => watch::run(client, arguments, format).await,
        Lease::HandOver(arguments) => hand_over::run(client, arguments, format).await,
        Lease::State(state) => state::run(client, state, format).await,
        Lease::Exec(_) => unreachable!("handled before"),
    }
}

/// Acquires a lease and prints it. With `wait` it retries until the lease is free or that time has passed.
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

    // An attempt with an unknown outcome may have got the lease. That grant expires, because nothing renews
    // it.
    let mut unknown = None;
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

        let can_retry = Instant::now() + ACQUIRE_RETRY_PAUSE < deadline;
        let response = match answer {
            Ok(response) => response,
            // A standby outlasts a loss of the quorum.
            Err(error @ (Error::NotExecuted { .. } | Error::Unknown { .. })) if can_retry => {
                if matches!(error, Error::Unknown { .. }) {
                    unknown = Some(error);
                }
                tokio::time::sleep(ACQUIRE_RETRY_PAUSE).await;
                continue;
            }
            Err(error) => return Err(unknown.unwrap_or(error).into()),
        };

        let lease = response.lease.unwrap_or_default();
        let left = deadline.saturating_duration_since(Instant::now());

        // Wait as a standby. Whether the lease became free or the time ran out, the next attempt decides.
        if !response.acquired && !left.is_zero() {
            let _ = tokio::time::timeout(left, client.stand_by(&lease, &holder)).await;
            continue;
        }

        // If this holder has the lease, that can be the grant of the attempt whose outcome is unknown.
        if let Some(unknown) = unknown.filter(|_| !response.acquired && lease.holder() == holder) {
            return Err(unknown.into());
        }

        let mut view = view(lease);
        view.acquired = Some(response.acquired);
        print(format, &view)?;
        if response.acquired {
            return Ok(());
        }
        let other = view.holder.unwrap_or_default();
        let message = format!("{} is held by {}", text::printable(&view.name), text::printable(&other));
        // A shell would split `1m 30s`.
        let ttl = humantime::format_duration(ttl).to_string().replace(' ', "");
        let next = format!("tenure lease acquire {name} --holder {holder} --ttl {ttl} --wait 30s");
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
        leases.extend(page.leases.into_iter().map(View::from));
        if page.next_after.is_empty() {
            return Ok(format.many(&leases, table)?);
        }
        after = page.next_after;
    }
}

/// Reports that no node accepts a watch.
pub fn report_outage(error: &Error) {
    eprintln!("tenure: {}; retrying", Failure::from(error.clone()).message);
}

/// Says that a lease is free, and whether a Redis client holds its name in the wrong database.
pub async fn describe_free(client: &Client, name: &str) -> String {
    let request = v1::GetRequest { name: name.into() };
    let found = client.call_any(async |node| Client::leases(node).get(request.clone()).await).await;
    match found.ok().and_then(|found| found.other_database) {
        Some(database) => format!(
            "{name} is free; database {database} has a key of this name, but leases are in database 0"
        ),
        None => format!("{name} is free"),
    }
}

fn free(name: &str) -> Failure {
    let next = format!("tenure lease acquire {name} --holder H --ttl 10s");
    Failure::new(Exit::NotFound, "EXPIRED", format!("{name} is free"), &next)
}

pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
