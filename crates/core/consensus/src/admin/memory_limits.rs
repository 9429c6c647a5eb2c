//! The memory limits of other members: keeps them across restarts, and refuses a voter that is too small.
//!
//! The capacity of the state follows from the smallest voter's memory.

use domain::NodeId;
use store::Note;
use tokio::time::sleep;

use super::Admin;
use crate::AdminError;
use crate::health::memory::capacity_of;
use crate::limits::SURVEY_INTERVAL;
use crate::types::Member;

impl Admin {
    /// Keeps the limits of the other members on disk, for the life of the node. A voter that is down reports
    /// no limit, and the state must not outgrow it before it returns.
    pub(crate) async fn remember_memory_limits(self) {
        let environment = &self.shared.environment;
        let memory = &self.shared.memory;

        // A file that is missing or cannot be read counts as empty.
        let disk = self.disk.clone();
        let read = environment.blocking("read memory limits", move || Note::MemoryLimits.read(&*disk));
        let mut stored_text = read.await.and_then(Result::ok).flatten().unwrap_or_default();

        // A limit that a member has reported since the start is newer than the stored one.
        let reported = memory.limits();
        let stored_limits =
            stored_text.lines().filter_map(parse_line).filter(|(node, _)| !reported.contains_key(node));
        memory.update(&self.voters(), stored_limits);

        loop {
            sleep(SURVEY_INTERVAL).await;
            let text = self.limits_as_text();
            if text == stored_text {
                continue;
            }

            let disk = self.disk.clone();
            let copy = text.clone();
            let write = move || Note::MemoryLimits.write(&*disk, &copy);
            match environment.blocking("note memory limits", write).await {
                Some(Err(error)) => tracing::debug!(%error, "the memory limits are not noted yet"),
                // Written, or the process is ending.
                _ => stored_text = text,
            }
        }
    }

    /// Returns a line for each other member that has a limit. `usize::MAX` stands for no limit.
    fn limits_as_text(&self) -> String {
        let limits = self.shared.memory.limits();
        let others = self.members().into_iter().filter(|member| member.id != self.shared.node);
        let line = |member: Member| {
            let bytes = limits.get(&member.id).filter(|bytes| **bytes != usize::MAX)?;
            Some(format!("{} {bytes}\n", member.id))
        };
        others.filter_map(line).collect()
    }

    /// Refuses a learner whose promotion would lower the capacity to the size of the state, and so stop new
    /// data.
    pub(super) async fn check_memory_of(&self, learner: &Member) -> Result<(), AdminError> {
        // A learner that is silent or reports no limit passes this check.
        let Some(limit) = self.ask_readiness(learner).await.and_then(|answer| answer.memory_limit_bytes)
        else {
            return Ok(());
        };

        let present = self.shared.memory.status(&self.shared.state.read());
        let capacity = capacity_of(limit);
        // A learner that cannot hold the state is still accepted if a present voter is at least as small: its
        // promotion then changes nothing.
        let holds_state = capacity > present.state_bytes;
        let lowers_capacity = capacity < present.capacity_bytes;
        if holds_state || !lowers_capacity {
            return Ok(());
        }

        let [limit, capacity, state] = [limit, capacity, present.state_bytes].map(|bytes| bytes >> 20);
        Err(AdminError::Refused(format!(
            "node {} can hold {capacity} MiB in its {limit} MiB of memory, and the state takes {state} MiB; restart it with more memory",
            learner.id
        )))
    }
}

fn parse_line(line: &str) -> Option<(NodeId, usize)> {
    let (node, bytes) = line.split_once(' ')?;
    Some((NodeId(node.parse().ok()?), bytes.parse().ok()?))
}
