//! The steps of a drill with their results. For people each is printed at once, because a drill can take
//! minutes.

use std::time::Duration;

use cli_common::failure::{Exit, Failure};
use cli_common::hint::for_target;
use cli_common::output::{Format, say};
use serde::Serialize;

use crate::command::check_result::Level;

#[derive(Serialize)]
pub struct Step {
    pub name: String,
    /// False if the step is critical, which fails the drill.
    pub passed: bool,
    pub status: Level,
    pub message: String,
    /// The remedy. Empty: none is needed.
    pub next: String,
}

pub struct Steps {
    steps: Vec<Step>,
    format: Format,
}

impl Steps {
    pub fn new(format: Format) -> Self {
        Self { steps: Vec::new(), format }
    }

    pub fn all(&self) -> &[Step] {
        &self.steps
    }

    pub fn first_failed(&self) -> Option<&Step> {
        self.steps.iter().find(|step| step.status == Level::Critical)
    }

    pub fn status_of(&self, name: &str) -> Option<Level> {
        self.steps.iter().find(|step| step.name == name).map(|step| step.status)
    }

    /// Adds a step that has passed with a message, or failed.
    pub fn judge(&mut self, name: &str, result: Result<String, Failure>) {
        match result {
            Ok(message) => self.add(name, Level::Ok, message, ""),
            Err(Failure { message, next, .. }) => self.add(name, Level::Critical, message, next),
        }
    }

    /// Returns the value that the next step needs, or adds this one as failed.
    pub fn require<T>(&mut self, name: &str, result: Result<T, Failure>) -> Option<T> {
        result.map_err(|failure| self.judge(name, Err(failure))).ok()
    }

    pub fn add(&mut self, name: &str, status: Level, message: impl Into<String>, next: impl Into<String>) {
        let passed = status != Level::Critical;
        let step = Step {
            name: name.into(),
            passed,
            status,
            message: message.into(),
            next: for_target(&next.into()),
        };
        if !self.format.is_json() {
            let status = format!("{status:?}").to_lowercase();
            let next = if step.next.is_empty() { String::new() } else { format!("; {}", step.next) };
            say(&text::printable(&format!("{status:8}  {name:16}  {}{next}", step.message)));
        }
        self.steps.push(step);
    }
}

/// Returns the failure of a step.
pub fn failed(message: impl Into<String>, next: &str) -> Failure {
    Failure::new(Exit::Error, "DRILL_FAILED", message, next)
}

/// Returns any error as the failure of a step.
pub fn failure_of(error: anyhow::Error) -> Failure {
    let other = |error| failed(format!("{error:#}"), "correct the cause, and run the drill again");
    Failure::wrap(error).downcast().unwrap_or_else(other)
}

pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Returns a duration for people: to the millisecond below a minute, else to the second.
pub fn spoken(duration: Duration) -> String {
    let rounded = match duration.as_secs() {
        ..60 => Duration::from_millis(millis(duration)),
        seconds => Duration::from_secs(seconds),
    };
    humantime::format_duration(rounded).to_string()
}
