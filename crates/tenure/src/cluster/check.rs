//! `tenure check …`: checks for monitoring systems, with one line of output and an exit code.
//!
//! If no node answers, the result is critical (2), or unknown (3) for a lease. The check of a backup asks no
//! node.

use std::cmp::Reverse;
use std::time::Duration;

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::Failure;
use cli_common::output::{Format, Table};
use diagnosis::Code;
use diagnosis::disk::{Forecast, size};
use diagnosis::security::severity;
use serde::Serialize;
use tenure_client::Client;
use tenure_json::diagnosis::{Diagnosis, Node, Problem};
use tonic::Status;
use wire::v1::Severity;

use super::backup::{self, Directory};

/// Maximum number of problems in the line of `check health`. Monitoring systems cut long lines;
/// `tenure status` lists all.
const PROBLEMS_NAMED_MAX: usize = 20;

#[derive(Subcommand, Debug)]
pub enum Check {
    /// Check that every node answers, applies the log and agrees with the others.
    Health,
    /// Check that a majority answers, and show how many more nodes may fail.
    Quorum,
    /// Check the disk of each node: warning 14 days before it is full at its lasting rate, critical below
    /// log.reserve.
    Disk,
    /// Check that no TLS certificate is refused or expires soon: warning 30 days before, critical 7 days
    /// before.
    Cert,
    /// Check that a lease is held, and show its holder.
    Lease {
        /// Name of the lease.
        name: String,
        /// Critical unless this holder has it.
        #[arg(long)]
        holder: Option<String>,
    },
    /// Check that a recent backup exists, with all its files and without a gap.
    Backup {
        #[command(flatten)]
        directory: Directory,
        /// Critical if the last backup is older than this.
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "2h")]
        max_age: Duration,
    },
}

/// Result levels of monitoring systems. The numbers are the exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

#[derive(Serialize)]
pub(super) struct Answer {
    pub(super) check: &'static str,
    pub(super) status: Level,
    pub(super) message: String,
}

/// Runs the check, prints its answer and returns the exit code.
pub async fn run(client: &Client, check: Check, format: Format) -> Result<i32> {
    let answer = match check {
        Check::Health => health(client).await,
        Check::Quorum => quorum(client).await,
        Check::Disk => disk(client).await,
        Check::Cert => cert(client).await,
        Check::Lease { name, holder } => lease(client, name, holder).await,
        Check::Backup { directory, max_age } => backup::check(&directory.dir, max_age),
    };
    format.one(&answer, |answer| {
        let mut table = Table::default();
        let level = format!("{:?}", answer.status).to_uppercase();
        table.row([format!("{} {level}: {}", answer.check.to_uppercase(), answer.message)]);
        table
    })?;
    Ok(answer.status as i32)
}

async fn health(client: &Client) -> Answer {
    let check = "health";
    let cluster = match super::status::diagnose(client).await {
        Ok(cluster) => cluster,
        Err(error) => return Answer { check, status: Level::Critical, message: error.to_string() },
    };
    if !cluster.problems.is_empty() {
        return summary(cluster.problems);
    }
    Answer { check, status: Level::Ok, message: format!("no problems on {} nodes", cluster.nodes.len()) }
}

/// Returns the answer of `check health` for these problems: the critical ones first, and causes before their
/// consequences.
fn summary(mut problems: Vec<Problem>) -> Answer {
    let level =
        |problem: &Problem| if problem.severity == "critical" { Level::Critical } else { Level::Warning };
    problems.sort_by_key(|problem| (Reverse(level(problem)), problem.caused_by.is_some()));
    let status = problems.first().map_or(Level::Ok, level);

    let more = problems.len().saturating_sub(PROBLEMS_NAMED_MAX);
    let named = problems.into_iter().take(PROBLEMS_NAMED_MAX).map(|problem| problem.what);
    let rest = (more > 0).then(|| format!("{more} more, see tenure status"));
    Answer { check: "health", status, message: Vec::from_iter(named.chain(rest)).join("; ") }
}

async fn quorum(client: &Client) -> Answer {
    let check = "quorum";
    match super::status::diagnose(client).await {
        Ok(cluster) if !cluster.quorum => Answer {
            check,
            status: Level::Critical,
            message: "no quorum: no majority of the nodes answers".into(),
        },
        // Nodes with full disks still answer each other.
        Ok(cluster) if cluster.problems.iter().any(|problem| problem.code == Code::NoCommits.as_str()) => {
            Answer {
                check,
                status: Level::Critical,
                message: "the cluster commits nothing; see `tenure status`".into(),
            }
        }
        Ok(cluster) => {
            let status = if cluster.failure_tolerance == 0 { Level::Warning } else { Level::Ok };
            Answer { check, status, message: format!("failure tolerance {}", cluster.failure_tolerance) }
        }
        Err(error) => Answer { check, status: Level::Critical, message: error.to_string() },
    }
}

async fn disk(client: &Client) -> Answer {
    let check = "disk";
    match super::status::diagnose(client).await {
        Ok(cluster) => {
            worst_first(check, cluster.nodes.iter().filter(|node| node.member).map(disk_of).collect())
        }
        Err(error) => Answer { check, status: Level::Critical, message: error.to_string() },
    }
}

/// Judges the disk of one node.
fn disk_of(node: &Node) -> (Level, String) {
    let name = &node.name;
    let Some(is_low) = node.disk_low else {
        return (Level::Warning, format!("the disk of {name} cannot be checked: the node does not answer"));
    };

    let free = node.disk_free_bytes.map_or_else(|| "its reserve".into(), size);
    let forecast = node.disk_loss_bytes_per_day.zip(node.disk_days_left);
    let forecast = forecast.map(|(loss_bytes_per_day, days_left)| Forecast { loss_bytes_per_day, days_left });
    match forecast {
        _ if is_low => (Level::Critical, format!("the disk of {name} has less free space than log.reserve")),
        Some(forecast) => {
            let level = if forecast.is_warning() { Level::Warning } else { Level::Ok };
            (level, format!("the disk of {name} has {free} free, and {forecast}"))
        }
        None => (Level::Ok, format!("the disk of {name} has {free} free")),
    }
}

/// Joins results into one answer. The worst leads the line and decides the exit code.
fn worst_first(check: &'static str, mut results: Vec<(Level, String)>) -> Answer {
    results.sort_by_key(|(level, _)| Reverse(*level));
    let status = results.first().map_or(Level::Ok, |(level, _)| *level);
    let messages: Vec<String> = results.into_iter().map(|(_, message)| message).collect();
    Answer { check, status, message: messages.join("; ") }
}

async fn cert(client: &Client) -> Answer {
    let check = "cert";
    let cluster = match super::status::diagnose(client).await {
        Ok(cluster) => cluster,
        Err(error) => return Answer { check, status: Level::Critical, message: error.to_string() },
    };
    let mut results = silent_nodes(client, &cluster).await;

    // Without certificates, a failed connection between nodes has another cause.
    if !cluster.certificates.is_empty() {
        for problem in &cluster.problems {
            if problem.code == "certificate_unusable" || problem.code == "peer_connection_failed" {
                results.push((Level::Warning, problem.what.clone()));
            }
        }
    }

    // Only the certificate that expires first is named.
    results.push(match cluster.certificates.iter().min_by_key(|certificate| certificate.days_left) {
        None => (Level::Ok, "the nodes that answer use no certificates".into()),
        Some(first) => {
            let level = match severity(first.days_left) {
                None => Level::Ok,
                Some(Severity::Warning) => Level::Warning,
                Some(_) => Level::Critical,
            };
            (level, format!("{} of {} expires in {} days", first.file, first.node, first.days_left))
        }
    });
    worst_first(check, results)
}

/// Asks each member that did not answer once more, for the reason. After its certificate has expired, the
/// handshake names that.
async fn silent_nodes(client: &Client, cluster: &Diagnosis) -> Vec<(Level, String)> {
    let silent = || cluster.nodes.iter().filter(|node| node.member && !node.reachable);
    let asked = match client.at(silent().map(|node| node.api.clone()).collect()) {
        Ok(client) => client.statuses(Duration::ZERO).await,
        Err(error) => return vec![(Level::Warning, error.to_string())],
    };
    let result = |(node, (_, answer)): (&Node, (String, Result<_, Status>))| {
        let (level, why) = match &answer {
            Ok(_) => (Level::Warning, "it answered too late"),
            Err(status) if tls::is_due_to_expiry(status) => (Level::Critical, status.message()),
            Err(status) => (Level::Warning, status.message()),
        };
        (level, format!("the certificate of {} cannot be checked: {why}", node.name))
    };
    silent().zip(asked).map(result).collect()
}

async fn lease(client: &Client, name: String, wanted: Option<String>) -> Answer {
    let check = "lease";
    let lookup = client.get_lease(&name).await.map_err(Failure::from);
    let answer = |status, message| Answer { check, status, message };
    match lookup {
        Err(Failure { message, .. }) => answer(Level::Unknown, message),
        Ok(lease) => match lease.holder {
            None => answer(Level::Critical, super::lease::describe_free(client, &name).await),
            Some(holder) if wanted.as_ref().is_some_and(|wanted| *wanted != holder) => {
                answer(Level::Critical, format!("{name} is held by {holder}"))
            }
            Some(holder) => answer(Level::Ok, format!("{name} is held by {holder}")),
        },
    }
}

#[cfg(test)]
mod tests {
    use wire::v1;

    use super::*;

    #[test]
    fn disk_level_follows_reserve_and_forecast() {
        let judge = |status| {
            let member = Some(v1::Member { name: "node1".into(), ..Default::default() });
            disk_of(&v1::DiagnosedNode { member, status, ..Default::default() }.into())
        };
        let with = |disk_low, days_left| {
            let disk = v1::DiskSpace { free_bytes: 15 << 30, loss_bytes_per_day: Some(1 << 30), days_left };
            judge(Some(v1::NodeStatus { disk_low, disk: Some(disk), ..Default::default() }))
        };

        let filling = "the disk of node1 has 15.0 GiB free, and fills in 14 days at 1.0 GiB a day";
        assert_eq!(with(false, Some(14)), (Level::Warning, filling.to_owned()));
        let levels = [with(false, None), with(false, Some(15)), with(true, None), judge(None)];
        assert_eq!(levels.map(|(level, _)| level), [Level::Ok, Level::Ok, Level::Critical, Level::Warning]);
    }

    #[test]
    fn long_line_keeps_critical_problems() {
        let problem = |severity: Severity, what: &str| {
            v1::Problem { severity: severity.into(), what: what.into(), ..Default::default() }.into()
        };
        for (warnings, end) in
            [(PROBLEMS_NAMED_MAX - 1, "; minor"), (PROBLEMS_NAMED_MAX, "; 1 more, see tenure status")]
        {
            let minor = (0..warnings).map(|_| problem(Severity::Warning, "minor"));
            let Answer { status, message, .. } =
                summary(minor.chain([problem(Severity::Critical, "major")]).collect());
            assert!(
                status == Level::Critical && message.starts_with("major; ") && message.ends_with(end),
                "{message}"
            );
        }
    }
}
