//! The request and the results of `tenure stop` and `tenure resume`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::switch::{Mode, Scope, scope_of};
use wire::v1;

use crate::convert::optional;
use crate::switch::{MassCancel, Note, OpenEntries, Progress};

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct StopTrading {
    /// Engages the kill switch, and cancels all orders but protective stops.
    pub freeze: bool,
    /// Engages the kill switch, cancels the orders, and closes the positions. Not with `freeze`.
    pub flatten: bool,
    pub actor: String,
    pub reason: String,
    pub request_id: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Stopped {
    pub scope: String,
    /// False if the scope was stopped in this way already.
    pub changed: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
    /// Only without `freeze` and `flatten`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entries: Option<OpenEntries>,
    #[serde(flatten)]
    #[schema(value_type = Progress)]
    pub mass_cancel: Option<MassCancel>,
}

impl Stopped {
    pub fn new(scope: &Scope, response: v1::StopResponse) -> Self {
        let v1::StopResponse { header: _, changed, warning, entries, mass_cancel } = response;
        let (entries, mass_cancel) = (optional(entries), optional(mass_cancel));
        Self { scope: scope.to_string(), changed, warning, entries, mass_cancel }
    }
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Resumed {
    pub scope: String,
    /// False if `stop` had set nothing in this scope.
    pub changed: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
    /// The controls that are still set, and can apply to the scope.
    pub left: Vec<LeftControl>,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct LeftControl {
    pub scope: String,
    /// `kill_switch`, `breaker`, or a mode such as `halted`.
    pub control: String,
    #[serde(flatten)]
    pub note: Note,
    /// The command that lifts it.
    pub next: String,
}

impl Resumed {
    pub fn new(scope: &Scope, response: v1::ResumeResponse) -> Self {
        let v1::ResumeResponse { header: _, changed, warning, kill_switches, modes, breakers } = response;

        let kill_switches = kill_switches.into_iter().map(|switch| {
            let release = format!("kill-switch release --scope {}", scope_of(&switch));
            LeftControl::new(switch, "kill_switch".into(), &release)
        });
        let modes = modes.into_iter().map(|switch| {
            let (mode, reset) =
                (Mode(switch.mode()), format!("mode set normal --scope {}", scope_of(&switch)));
            LeftControl::new(switch, mode.to_string(), &reset)
        });
        let breakers = breakers.into_iter().map(|switch| {
            let reset = format!("breaker reset {}", switch.subject.clone().unwrap_or_default().name);
            LeftControl::new(switch, "breaker".into(), &reset)
        });

        let left = kill_switches.chain(modes).chain(breakers).collect();
        Self { scope: scope.to_string(), changed, warning, left }
    }
}

impl LeftControl {
    /// `command` lifts the control, unless it is that of `tenure stop` in another scope.
    fn new(switch: v1::Switch, control: String, command: &str) -> Self {
        let scope = scope_of(&switch);
        let command = if switch.resumable { &format!("resume --scope {scope}") } else { command };
        Self { next: format!("tenure {command} --reason WHY"), scope, control, note: switch.into() }
    }
}
