//! Causes: finer than reason codes, for programs that must tell two refusals with one code apart.
//!
//! The list of reason codes is closed, so `MODE` means a trading mode as well as state files that are not
//! saved. A node names such a cause beside its message, and no program needs to read the message, which is
//! for people and may change.
//!
//! Nodes up to 0.5.0 name no cause. Their messages can no longer change, so this file knows them.

use std::collections::HashMap;

use tonic::Status;
use tonic_types::StatusExt;

use crate::{Reason, reason_of, v1};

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
        if let Some(names) = metadata(status, CAUSES) {
            return Self::named(names.split(',').next()?);
        }

        let message = status.message();
        match reason_of(status)? {
            Reason::Refused | Reason::Invalid | Reason::InvalidOrder
                if message.contains("needs feature level") =>
            {
                Some(Self::LevelTooLow)
            }
            Reason::AccessDenied if message.ends_with("the user has backup") => Some(Self::BackupRole),
            Reason::OrderState if message.ends_with(" yet; retry") => Some(Self::NotYet),
            _ => None,
        }
    }

    pub fn of_denial(denial: &v1::Denial) -> Option<Self> {
        let released = [("the bot's state files are not saved", Self::StateUnsaved)];
        Self::named_or_released(&denial.cause_code, &denial.message, &released)
    }

    pub fn of_obstacle(obstacle: &v1::Obstacle) -> Option<Self> {
        let released = [("no strategy has this account", Self::NoStrategy)];
        Self::named_or_released(&obstacle.cause_code, &obstacle.what, &released)
    }

    /// Returns the cause of a position that a flatten has left, from its `cause_code` and its `cause`. The
    /// released log formats keep only that text, so a node calls this with an empty code.
    pub fn of_left_position(code: &str, text: &str) -> Option<Self> {
        Self::named_or_released(code, text, &[("dust", Self::Dust), ("no strategy", Self::NoStrategy)])
    }

    fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|cause| cause.name() == name)
    }

    /// Returns the named cause. Without a name it returns the one whose `released` text begins the message.
    fn named_or_released(name: &str, message: &str, released: &[(&str, Self)]) -> Option<Self> {
        if !name.is_empty() {
            return Self::named(name);
        }
        released.iter().find(|(text, _)| message.starts_with(text)).map(|(_, cause)| *cause)
    }
}

/// Returns the id of the order that a refusal is about.
pub fn order_of(status: &Status) -> Option<u64> {
    if let Some(order) = metadata(status, ORDER) {
        return order.parse().ok();
    }

    // A node up to 0.5.0 has it only in its message.
    let words: Vec<&str> = status.message().split([' ', ',', ':', ';']).collect();
    words.windows(2).find_map(|pair| match pair {
        ["order" | "stop", id] => id.parse().ok(),
        _ => None,
    })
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
            let message = "the bot's state files are not saved; dust needs feature level 7".to_owned();

            let status = cause.status(Reason::Refused, &message);
            assert_eq!(Cause::of_status(&status), Some(cause));

            let denial = v1::Denial { cause_code: cause_code.clone(), message, ..Default::default() };
            assert_eq!(Cause::of_denial(&denial), Some(cause));

            let obstacle = v1::Obstacle { cause_code: cause_code.clone(), ..Default::default() };
            assert_eq!(Cause::of_obstacle(&obstacle), Some(cause));

            assert_eq!(Cause::of_left_position(&cause_code, "dust"), Some(cause));
        }
    }

    #[test]
    fn messages_of_released_nodes_are_understood() {
        for (reason, message, cause) in [
            (Reason::Refused, "the command needs feature level 7: run …", Some(Cause::LevelTooLow)),
            (
                Reason::AccessDenied,
                "this needs the role admin, and the user has backup",
                Some(Cause::BackupRole),
            ),
            (
                Reason::OrderState,
                "the exchange has not shown the terms of order 29 yet; retry",
                Some(Cause::NotYet),
            ),
            (Reason::NotHolder, "the lease is held by needs feature level", None),
        ] {
            assert_eq!(Cause::of_status(&reason.status(message)), cause, "{message}");
        }

        let message = "the bot's state files are not saved, so only exits pass".into();
        assert_eq!(
            Cause::of_denial(&v1::Denial { message, ..Default::default() }),
            Some(Cause::StateUnsaved)
        );
    }

    #[test]
    fn named_order_outranks_the_message() {
        let message = "stop 7 has triggered";
        assert_eq!(order_of(&Reason::OrderState.status(message)), Some(7));

        let named = HashMap::from([(ORDER.to_owned(), "9".to_owned())]);
        assert_eq!(order_of(&Reason::OrderState.status_with(message, named)), Some(9));
    }
}
