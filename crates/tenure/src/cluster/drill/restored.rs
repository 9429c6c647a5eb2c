//! The checks of a restored throw-away cluster: it grants leases, fences the live one, and its nodes agree
//! and have the history.

use std::time::Instant;

use cli_common::failure::Failure;
use futures_util::future::try_join_all;
use tenure_client::{Channel, Client, request_id};
use tokio::time::sleep;
use wire::v1;
use wire::v1::backup_service_client::BackupServiceClient;

use super::limits::{ANSWER_WITHIN, HISTORY_WITHIN, LEASE, LEASE_TTL, POLL_INTERVAL, WATCH_INTERVAL};
use super::steps::{failed, failure_of, millis};
use crate::cluster::status::diagnose;

const VERIFY: &str = "tenure backup verify DIR";

/// Acquires a lease as soon as the cluster grants one, and returns its token.
pub async fn first_token(client: &Client) -> Result<u64, Failure> {
    retried(async || {
        // A new name each time: every lease of the backup is blocked, and so is one that was granted to a
        // lost answer.
        let name = format!("{LEASE}/{:016x}", rand::random::<u64>());
        let holder = LEASE.to_owned();
        let ttl_ms = millis(LEASE_TTL);
        let request = v1::AcquireRequest { name, holder, ttl_ms, take_over: false, request_id: request_id() };
        let granted = client.call(async |node| Client::leases(node).acquire(request.clone()).await).await?;
        let token = granted.lease.filter(|_| granted.acquired).and_then(|lease| lease.token);
        token.ok_or_else(|| failed("the restored cluster grants no lease", VERIFY))
    })
    .await
}

/// Checks that the holders of the live cluster would be fenced, and that nothing would trade before an
/// operator has looked.
pub async fn fencing(client: &Client, token: u64, live_token: u64) -> Result<String, Failure> {
    if token <= live_token {
        let message = format!("the first token {token} is not above token {live_token} of the live cluster");
        return Err(failed(message, "tenure backup run DIR; until then a restore needs --tokens-above"));
    }
    let restored = diagnose(client).await.map_err(failure_of)?;
    if restored.kill_switches.is_empty() {
        return Err(failed("the restored cluster has no kill switch engaged", VERIFY));
    }

    let of_desk = if restored.verdicts.is_empty() { "" } else { "; trading is stopped" };
    Ok(format!("the first token {token} is above token {live_token} of the live cluster{of_desk}"))
}

/// Checks that all nodes have the same state at one position of the log.
pub async fn digest(client: &Client) -> Result<String, Failure> {
    let describe = async |(_, channel): &(String, Channel)| {
        let described =
            BackupServiceClient::new(channel.clone()).describe_backup(v1::DescribeBackupRequest {}).await;
        let point = described.map_err(Failure::from_status)?.into_inner().point;
        point.ok_or_else(|| failed("a node has not received the state", VERIFY))
    };

    // Digests can be compared only at the same log index, so wait until all nodes are there.
    let points = retried(async || {
        let points = try_join_all(client.channels().map(describe)).await?;
        let have_same_index = points.iter().all(|point| point.index == points[0].index);
        have_same_index
            .then_some(points)
            .ok_or_else(|| failed("a node does not catch up with the log", VERIFY))
    })
    .await?;

    let count = points.len();
    let index = points[0].index;
    if points.iter().any(|point| point.digest != points[0].digest) {
        return Err(failed(format!("the nodes have different states at log index {index}"), VERIFY));
    }
    Ok(format!("{count} nodes have the same state at log index {index}"))
}

/// Checks that each node has all `files` of the backup's history, and that they match their hash chain.
/// `missing` is the number of them that the restore could not send.
pub async fn history(client: &Client, files: u64, missing: u64) -> Result<String, Failure> {
    if missing > 0 {
        let message = format!("{missing} of {files} history files are damaged or missing in the backup");
        return Err(failed(
            message,
            "move away each history file that tenure backup verify DIR names; tenure backup run DIR fetches them anew",
        ));
    }

    let started = Instant::now();
    let mut records = 0;
    for (_, channel) in client.channels() {
        let checked = loop {
            // It fails while a follower still fetches the files from its peers.
            match Client::access(channel.clone()).verify_audits(v1::VerifyAuditsRequest {}).await {
                Err(_) if started.elapsed() < HISTORY_WITHIN => sleep(WATCH_INTERVAL).await,
                checked => break checked.map_err(Failure::from_status)?.into_inner(),
            }
        };
        if checked.broken_file.is_some() || checked.files < files {
            return Err(failed(
                format!("history file {} differs from the hash chain", checked.files + 1),
                VERIFY,
            ));
        }
        records = checked.records;
    }
    Ok(format!("{files} sealed files with {records} records match their hash chain on every node"))
}

/// Repeats an attempt until it succeeds, for at most [`ANSWER_WITHIN`].
async fn retried<T>(attempt: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
    let started = Instant::now();
    loop {
        match attempt().await {
            Err(_) if started.elapsed() < ANSWER_WITHIN => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}
