//! Asks the other members for faults that a node cannot find by itself: that its log was longer once, that it
//! was removed, or that its cluster was recovered without it.
//!
//! A voter asks before it gives its first vote, and repeats the question every 5 s: the member that knows may
//! have been down. It skips a member that gives no answer within 1 s. Such a fault takes the node out of
//! service for good.

use futures_util::future::join_all;
use store::Wal;
use tokio::time::{sleep, timeout};
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use wire::peer;

use crate::admin::Admin;
use crate::health::withdrawal::Fault;
use crate::limits::{DESCRIBE_WAIT, PAST_INTERVAL};
use crate::peer::ConnectionPurpose;
use crate::shared::Shared;
use crate::types::Member;

/// Metadata key that marks a refusal because the cluster was replaced.
const REPLACED: &str = "tenure-replaced";

/// Returns the refusal for a member of the cluster that this one replaced.
pub(crate) fn replaced(shared: &Shared) -> Status {
    let why = format!("the cluster was recovered by node {} alone, and has another id now", shared.node);
    let mut status = Status::failed_precondition(why);
    status.metadata_mut().insert(REPLACED, MetadataValue::from_static("true"));
    status
}

/// Asks until a fault is found. It stops then, because such a fault is permanent.
pub(crate) async fn look_back(admin: Admin, wal: Wal) {
    let shared = admin.shared.clone();
    loop {
        let members = admin.members();
        let is_voter = members.iter().any(|member| member.id == shared.node && member.voter);
        let others = members.iter().filter(|member| member.id != shared.node);
        let faults = join_all(others.map(|member| ask(&shared, &wal, member))).await;

        // A learner has promised nothing, so its log may have become shorter.
        let fault = faults.into_iter().flatten().find(|fault| is_voter || *fault != Fault::WentBack);
        let write_result = fault.map(|fault| {
            // The node leaves service first, so that it does so even if the fault cannot be stored.
            shared.withdraw(fault);
            fault.write(&*admin.disk)
        });

        // After a start, every promise to a peer waits until the first check has ended here.
        shared.looked_back.send_replace(true);

        match write_result {
            Some(Ok(())) => return,
            Some(Err(error)) => tracing::error!(%error, "cannot store the reason for leaving the cluster"),
            None => {}
        }
        sleep(PAST_INTERVAL).await;
    }
}

/// Asks a member for a fault that it knows of this node.
async fn ask(shared: &Shared, wal: &Wal, member: &Member) -> Option<Fault> {
    let mut client = shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands).ok()?;
    let request =
        peer::DescribeReadinessRequest { route: Some(shared.route(member.id.0)), ..Default::default() };
    let answer = match timeout(DESCRIBE_WAIT, client.describe_readiness(request)).await.ok()? {
        Ok(answer) => answer.into_inner(),
        Err(status) => {
            let is_replaced =
                status.code() == Code::FailedPrecondition && status.metadata().contains_key(REPLACED);
            return is_replaced.then_some(Fault::Replaced);
        }
    };

    if answer.removed {
        return Some(Fault::Removed);
    }

    // The log is read after the answer, because it may have grown during the request.
    let log = wal.log_state();
    let last_index = log.last.map_or(0, |last| last.index);

    // Both numbers are indices that this node's log is known to have reached. `durable` is from the
    // replicated state, and always counts. `matching` is one leader's view: a leader of a later term may have
    // removed the entries of this node that were not committed.
    let is_latest_term = log.vote.is_none_or(|vote| vote.term <= answer.term);
    let went_back = answer.durable > last_index || (is_latest_term && answer.matching > last_index);
    went_back.then_some(Fault::WentBack)
}
