//! `/api/v1/cluster`: the diagnosis of the cluster. `tenure status -o json` prints the same types.
//!
//! It works without a quorum, too: the status is then 200, and `quorum` is false.

use axum::extract::State;
use tenure_json::diagnosis::Diagnosis;
use tonic::Request;
use wire::v1;

use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::services::Cluster;

pub(crate) async fn show(State(cluster): State<Cluster>) -> Result<Reply<Diagnosis>, Refusal> {
    let answer = cluster.diagnose(Request::new(v1::DiagnoseRequest {})).await?.into_inner();
    Ok(Reply::new(answer.header, answer.diagnosis.unwrap_or_default().into()))
}
