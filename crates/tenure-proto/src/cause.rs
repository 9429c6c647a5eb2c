//! Causes: finer than reason codes, for programs that must tell two refusals with one code apart.
//!
//! A documented code stays, so `MODE` means a trading mode as well as state files that are not saved. A node
//! names such a cause beside its message, which is for people and may change. A new kind of refusal gets a
//! [`Reason`] of its own, and no cause.

use std::collections::HashMap;

use tonic::Status;
use tonic_types::StatusExt;

use crate::{Reason, v1};

/// Key in the metadata of a refusal: the cause of each of its reasons, separated by commas.
pub const CAUSES: &str = "causes";

/// Key in the metadata of a refusal: the id of the order that it is about.
pub const ORDER: &str = "order";

/// The particular cause of a refusal, an obstacle, or a position that stays open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// The bot's state files are not saved, so only exits pass.
    StateUnsaved,
    /// The request needs a higher feature level than the cluster has.
    LevelTooLow,
    /// The user has the role `backup`, which is only for backups and restore drills.
    BackupRole,
    /// The order will soon be in the state that the request needs.
    NotYet,
    /// The account or the position belongs to no strategy.
    NoStrategy,
    /// The position is below the exchange's minimum order.
    Dust,
}

impl Cause {
    const ALL: [Self; 6] =
        [Self::StateUnsaved, Self::LevelTooLow, Self::BackupRole, Self::NotYet, Self::NoStrategy, Self::Dust];

    /// Returns the name on the wire. It never changes.
    pub fn name(self) -> &'static str {
        match self {
            Self::StateUnsaved => "state_unsaved",
            Self::LevelTooLow => "level_too_low",
            Self::BackupRole => "backup_role",
            Self::NotYet => "not_yet",
            Self::NoStrategy => "no_strategy",
            Self::Dust => "dust",
        }
    }

    /// Returns a refusal with this cause.
    pub fn status(self, reason: Reason, message: impl Into<String>) -> Status {
        reason.status_with(message, HashMap::from([(CAUSES.to_owned(), self.name().to_owned())]))
    }

    /// Returns the cause of a refusal's first reason.
    pub fn of_status(status: &Status) -> Option<Self> {
        Self::named(metadata(status, CAUSES)?.split(',').next()?)
    }

    pub fn of_denial(denial: &v1::Denial) -> Option<Self> {
        Self::named(&denial.cause_code)
    }

    pub fn of_obstacle(obstacle: &v1::Obstacle) -> Option<Self> {
        Self::named(&obstacle.cause_code)
    }

    /// Returns the cause with this name on the wire.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|cause| cause.name() == name)
    }
}

/// Returns the id of the order that a refusal is about.
pub fn order_of(status: &Status) -> Option<u64> {
    metadata(status, ORDER)?.parse().ok()
}

fn metadata(status: &Status, key: &str) -> Option<String> {
    status.get_details_error_info()?.metadata.remove(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_cause_decides_whatever_the_message() {
        for cause in Cause::ALL {
            let cause_code = cause.name().to_owned();
            let message = "the bot's state files are not saved".to_owned();

            let status = cause.status(Reason::Refused, &message);
            assert_eq!(Cause::of_status(&status), Some(cause));

            let denial = v1::Denial { cause_code: cause_code.clone(), message, ..Default::default() };
            assert_eq!(Cause::of_denial(&denial), Some(cause));

            let obstacle = v1::Obstacle { cause_code, ..Default::default() };
            assert_eq!(Cause::of_obstacle(&obstacle), Some(cause));
        }
    }

    #[test]
    fn named_order_outranks_the_message() {
        let message = "stop 7 has triggered";

        let named = HashMap::from([(ORDER.to_owned(), "9".to_owned())]);
        assert_eq!(order_of(&Reason::OrderState.status_with(message, named)), Some(9));
    }
}
