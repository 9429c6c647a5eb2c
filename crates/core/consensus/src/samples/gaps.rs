//! Fills the gaps in this node's samples from the other members: it may have been stopped, cut off or added
//! later.

use std::sync::Arc;

use tokio::time::{sleep, timeout};
use wire::peer;

use crate::admin::members;
use crate::limits::{SAMPLE_FETCH_INTERVAL, SAMPLE_FETCH_WAIT};
use crate::peer::ConnectionPurpose;
use crate::shared::Shared;
use crate::types::Member;

/// Runs for the life of the node. Asks only while this node takes samples itself.
pub(crate) async fn fill_gaps(shared: Arc<Shared>) {
    let mut recorded_ms = shared.samples.recorded_ms.subscribe();
    while recorded_ms.changed().await.is_ok() {
        let now_ms = *recorded_ms.borrow_and_update();

        for member in members(&shared).into_iter().filter(|member| member.id != shared.node) {
            if let Ok(Some(found)) = timeout(SAMPLE_FETCH_WAIT, fetch(&shared, member, now_ms)).await {
                shared.samples.fill(found, now_ms);
            }
        }
        // Steps that no member has stay missing, so without a pause every new sample would repeat the
        // requests.
        sleep(SAMPLE_FETCH_INTERVAL).await;
    }
}

/// Asks a member for the missing steps. Returns `None` if nothing is missing, or the member does not answer.
async fn fetch(shared: &Shared, member: Member, now_ms: i64) -> Option<peer::SampledSteps> {
    let missing = shared.samples.missing(now_ms);
    if missing.is_empty() {
        return None;
    }

    let wanted = |(step_ms, number)| peer::SampledStep { step_ms, number, ..Default::default() };
    let steps = missing.into_iter().map(wanted).collect();
    let route = Some(shared.route(member.id.0));

    // The answer can be large, and must not delay commands on their connection.
    let mut client = shared.channels.client(member.id, &member.peer, ConnectionPurpose::Snapshots).ok()?;
    let answer = client.fetch_samples(peer::FetchSamplesRequest { route, steps }).await.ok()?;
    Some(answer.into_inner())
}
