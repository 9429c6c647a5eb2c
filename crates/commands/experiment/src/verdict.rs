//! The output of `tenure experiment run`: the verdict with its evidence, or the outline of a dry run.

use std::fmt;
use std::path::PathBuf;

use cli_common::output::{Table, or_dash};
use humantime::format_duration;
use serde::Serialize;

use crate::measure::Check;
use crate::plan::Plan;
use crate::twin::difference::Difference;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Outcome {
    Passed,
    /// A limit of `[expect]` was exceeded, or the steady state did not return.
    Failed,
    /// A limit of `[abort]` was exceeded.
    Aborted,
    /// The hypothesis was not tested: no steady state at the start, or a fault or a measurement did not take
    /// place.
    Inconclusive,
    Interrupted,
}

#[derive(Serialize)]
pub(crate) struct Verdict {
    pub passed: bool,
    pub outcome: Outcome,
    pub reason: String,
    pub hypothesis: String,
    /// Empty if the steady state never held.
    pub checks: Vec<Check>,
    /// The figures of the bot beside those of its twin. Empty without one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub twin: Vec<Difference>,
    pub timeline: Vec<Event>,
    /// The directory with the bot's output and the logs.
    pub logs: PathBuf,
}

#[derive(Serialize)]
pub(crate) struct Event {
    /// Time since the steady state first held, or since the start if it never did.
    pub at_ms: i64,
    pub event: String,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "hypothesis: {}\n", text::printable(&self.hypothesis))?;

        let mut timeline = Table::with_head(&["time", "event"]);
        for Event { at_ms, event } in &self.timeline {
            timeline.row([format!("{:.1}s", *at_ms as f64 / 1000.0), event.clone()]);
        }

        let mut checks = Table::with_head(&["check", "value", "limit", "result", "evidence"]);
        for Check { name, value, limit, unit, passed, evidence } in &self.checks {
            let [value, shown_limit] =
                [value, limit].map(|figure| figure.as_ref().map(|number| format!("{number}{unit}")));
            let failure = if value.is_some() { "FAILED" } else { "not measured" };
            let result = limit.as_ref().map(|_| if *passed { "ok" } else { failure });
            let value = value.unwrap_or("unknown".into());

            // Each further line of evidence gets a row of its own.
            let first = evidence.first().cloned().unwrap_or_default();
            checks.row([name.clone(), value, or_dash(shown_limit), or_dash(result), first]);
            evidence.iter().skip(1).for_each(|line| checks.row(["", "", "", "", line]));
        }

        let mut twin = Table::with_head(&["figure", "bot", "twin"]);
        for Difference { name, bot, twin: alone, unit } in &self.twin {
            twin.row([name.to_string(), format!("{bot}{unit}"), format!("{alone}{unit}")]);
        }

        let rows = [self.timeline.len(), self.twin.len(), self.checks.len()];
        for (table, rows) in [timeline, twin, checks].into_iter().zip(rows) {
            if rows > 0 {
                writeln!(f, "{table}")?;
            }
        }
        writeln!(f, "the bot's output and the logs are in {}", self.logs.display())?;
        write!(f, "{}: {}", format!("{:?}", self.outcome).to_uppercase(), text::printable(&self.reason))
    }
}

/// A file that is valid, as it was understood.
#[derive(Serialize)]
pub(crate) struct Outline {
    hypothesis: String,
    command: Vec<String>,
    copies: u16,
    lease: String,
    faults: Vec<String>,
}

impl Outline {
    pub(crate) fn of(plan: &Plan) -> Outline {
        let faults = plan.faults.iter().map(|fault| {
            let lasts =
                fault.lasts.map(|lasts| format!(" for {}", format_duration(lasts))).unwrap_or_default();
            format!("at {}{lasts}: {}", format_duration(fault.at), fault.action)
        });
        let (command, lease) = (plan.bot.command.clone(), plan.bot.lease.clone());
        Outline {
            hypothesis: plan.hypothesis.clone(),
            command,
            copies: plan.bot.copies,
            lease,
            faults: faults.collect(),
        }
    }
}

impl fmt::Display for Outline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = Table::default();
        table.row(["hypothesis", &self.hypothesis]);
        table.row(["bot", &format!("{:?}, copies {}, lease {}", self.command, self.copies, self.lease)]);
        self.faults.iter().for_each(|fault| table.row(["fault", fault]));
        write!(f, "{table}dry run: the file is valid, and nothing was started")
    }
}
