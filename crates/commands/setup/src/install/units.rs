//! The state of a systemd unit, and the commands that bring it to run with its new files.

use anyhow::Result;

use super::machine::Systemd;
use super::{OnChange, Unit};

#[derive(Clone, Debug)]
pub(crate) struct UnitState {
    /// systemd's `LoadState`, such as `loaded`, `not-found` or `masked`.
    pub load: String,
    pub activity: Activity,
    pub is_enabled: bool,
    /// Changes at each start.
    pub invocation: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Stopped,
    /// It may have read its files, and cannot reload yet. A node recovers its log in this state.
    Starting,
    Running,
}

/// A command of `systemctl` for one unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Enable,
    Start,
    Reload,
    Restart,
}

impl UnitState {
    pub(crate) fn read(systemd: &dyn Systemd, unit: &str) -> Result<Self> {
        let shown = systemd.systemctl(&[
            "show",
            "--property=LoadState,ActiveState,UnitFileState,InvocationID",
            unit,
        ])?;
        let value = |name: &str| {
            let mut properties = shown.lines().filter_map(|line| line.split_once('='));
            properties.find(|(key, _)| *key == name).map_or("", |(_, value)| value)
        };
        let activity = match value("ActiveState") {
            "active" | "reloading" | "refreshing" => Activity::Running,
            "activating" => Activity::Starting,
            _ => Activity::Stopped,
        };
        Ok(Self {
            load: value("LoadState").to_owned(),
            activity,
            is_enabled: value("UnitFileState") == "enabled",
            invocation: value("InvocationID").to_owned(),
        })
    }

    /// Returns the commands that the unit needs.
    pub(crate) fn verbs(&self, unit: &Unit, has_new_files: bool) -> Vec<Verb> {
        let action = match (self.activity, unit.on_change) {
            (Activity::Stopped, _) => Some(Verb::Start),
            (Activity::Running, OnChange::Reload) if has_new_files => Some(Verb::Reload),
            (_, OnChange::RestartNow) if has_new_files => Some(Verb::Restart),
            _ => None,
        };
        let enable = (!self.is_enabled).then_some(Verb::Enable);
        enable.into_iter().chain(action).collect()
    }

    /// Whether only a restart by the operator brings new files into effect.
    pub(crate) fn misses_new_files(&self, unit: &Unit) -> bool {
        matches!(
            (self.activity, unit.on_change),
            (Activity::Running, OnChange::Restart)
                | (Activity::Starting, OnChange::Restart | OnChange::Reload)
        )
    }
}

impl Verb {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Enable => "enable",
            Self::Start => "start",
            Self::Reload => "reload",
            Self::Restart => "restart",
        }
    }

    /// Returns the command that undoes this one. A reload or a restart is repeated, with the old files.
    pub(crate) fn undo(self) -> &'static str {
        match self {
            Self::Enable => "disable",
            Self::Start => "stop",
            Self::Reload | Self::Restart => self.name(),
        }
    }
}
