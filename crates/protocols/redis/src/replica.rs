//! Implements [`Group`] for the Raft replica of `consensus`, and maps its errors to [`Failure`] in one place.
//!
//! Every write and every linearizable read of a Redis client goes through here. Nothing is retried here:
//! retries are the work of `consensus`. A [`Failure`] becomes the error reply.

use std::time::Duration;

use consensus::{EventBatch, Member, ProposeError, ReadError, Reading, Replica, SubscriberCounter};
use domain::{Action, Answer, Interest, Serial};
use futures_util::stream::{self, BoxStream, StreamExt};

use crate::error::Failure;
use crate::group::{Addresses, Group, GroupStatus, StateReader};
use crate::plan::View;
use crate::pubsub::Name;

impl Group for Replica {
    type Reading = Reading;

    async fn propose(&self, actions: Vec<Action>) -> Vec<Result<Answer, Failure>> {
        let results = Self::propose(self, actions).await.into_iter();
        results.map(|result| result.map(|outcome| outcome.answer).map_err(Failure::from)).collect()
    }

    async fn read(&self) -> Result<Reading, Failure> {
        Ok(Self::read(self).await?)
    }

    fn listen(&self, interest: Interest) -> u64 {
        Self::set_event_interest(self, interest)
    }

    async fn hear(&self) -> EventBatch {
        Self::next_events(self).await
    }

    fn scripts_flushed(&self) -> Serial {
        Self::scripts_flushed(self)
    }

    async fn count_elsewhere(&self, family: u32, names: &[Name]) -> Vec<u64> {
        Self::count_elsewhere(self, family, names).await
    }

    fn answer_counts(&self, counter: SubscriberCounter) {
        Self::answer_counts(self, counter);
    }

    fn group_status(&self) -> GroupStatus {
        let status = self.status();
        GroupStatus {
            node: status.node,
            cluster_id: status.cluster_id,
            serves: !status.draining && !status.out_of_service,
            role: status.role.name(),
            leader: status.leader,
            term: status.term,
            voters: status.members.iter().filter(|member| member.voter).count(),
            addresses: status
                .members
                .into_iter()
                .map(|Member { id, redis, sentinel, .. }| (id, Addresses { redis, sentinel }))
                .collect(),
        }
    }

    fn is_cut_off(&self) -> bool {
        Self::is_cut_off(self)
    }

    fn quorum_age(&self) -> Option<Duration> {
        Self::quorum_age(self)
    }

    fn applied(&self) -> BoxStream<'static, ()> {
        let applied = stream::unfold(self.watch(), |mut watch| async {
            watch.changed().await;
            Some(((), watch))
        });
        applied.boxed()
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        let changes = stream::unfold(self.watch_role(), |mut watch| async {
            watch.changed().await;
            Some(((), watch))
        });
        changes.boxed()
    }
}

impl StateReader for Reading {
    fn look<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> T {
        // This must come before `state()`, which holds the lock that `active()` takes.
        let active = self.active();
        let state = self.state();
        look(&View {
            state: &state,
            scripts: state.scripts(),
            clock: self.now(&state),
            wall_zero: self.wall_zero,
            leader: self.leader,
            term: self.term,
            active,
        })
    }
}

impl From<ProposeError> for Failure {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NoQuorum => Self::NoQuorum,
            ProposeError::Unknown => Self::Unknown,
            ProposeError::Overloaded(what) => Self::Overloaded(what),
            ProposeError::DiskLow => Self::DiskLow,
            ProposeError::MemoryLow => Self::MemoryLow,
            ProposeError::OutOfService => Self::OutOfService,
            ProposeError::TooLarge => Self::TooLarge,
            ProposeError::LevelTooLow { .. } => Self::LevelTooLow,
        }
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NoQuorum => Self::NoQuorum,
            ReadError::OutOfService => Self::OutOfService,
            ReadError::Overloaded => Self::Overloaded("too many reads are waiting"),
        }
    }
}
