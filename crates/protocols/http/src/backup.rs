//! `/api/v1/backup`: the position of this node in the log, and the data that it has for a backup. The data
//! itself is copied only over gRPC, by `tenure backup`.
//!
//! It works without a quorum.

use axum::extract::State;
use tenure_json::backup::BackupSource;
use tonic::Request;
use wire::v1;

use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::services::Backups;

pub(crate) async fn show(State(backups): State<Backups>) -> Result<Reply<BackupSource>, Refusal> {
    let mut reply = backups.describe_backup(Request::new(v1::DescribeBackupRequest {})).await?.into_inner();
    Ok(Reply::new(reply.header.take(), reply.into()))
}
