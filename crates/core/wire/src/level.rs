//! Feature level of the group: which one an action needs, and its encoding in entries and snapshots.
//!
//! `consensus` calls [`required_level`] before it proposes an action, and refuses the action while the level
//! of the group is lower.
//!
//! A level has the number of the newest entry format that every member can read. A group that has never
//! raised its level has [`FeatureLevel::UNRECORDED`], which allows the formats up to 3.

use domain::{Action, Command, FeatureLevel};

use crate::DecodeError;
use crate::payload::{format_of, format_of_command};

/// Returns the feature level that the group must have before `action` is proposed. Below it, some nodes might
/// be unable to read the entry.
pub fn required_level(action: &Action) -> FeatureLevel {
    match action {
        // This entry itself raises the level.
        Action::RaiseLevel { .. } => FeatureLevel::UNRECORDED,
        _ => FeatureLevel(format_of(action)).max(FeatureLevel::UNRECORDED),
    }
}

/// Does the same as [`required_level`] for a whole command, with its idempotency key.
pub fn required_level_of_command(command: &Command) -> FeatureLevel {
    match command.action {
        Action::RaiseLevel { .. } => FeatureLevel::UNRECORDED,
        _ => FeatureLevel(format_of_command(command)).max(FeatureLevel::UNRECORDED),
    }
}

/// Returns the first release of the program that can read the level, for the error message of an older one.
/// Empty if no level was recorded.
pub fn needs(level: FeatureLevel) -> String {
    let version = level.first_version().filter(|_| level.is_recorded());
    version.unwrap_or_default().to_owned()
}

/// Decodes a recorded level. An unknown level never gets here, because its format is newer too.
pub(crate) fn recorded(what: &'static str, level: u32) -> Result<FeatureLevel, DecodeError> {
    let level = FeatureLevel(level);
    if level.is_recorded() && level <= FeatureLevel::NEWEST {
        return Ok(level);
    }
    Err(DecodeError::new(what, format!("this version does not know the feature level {level}")))
}
