//! Evaluates the test cases of resp-compatibility by command group.
//!
//! A case fails if it uses only commands that Tenure serves and does not pass. A case that uses any other
//! command is out of scope, and counted as `BEYOND` if it does not pass.
//!
//! resp-compatibility is a foreign test suite for Redis servers. A case of it is a list of commands with the
//! expected replies.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::compatibility;

/// Case with its result.
struct CaseResult<'a> {
    case: &'a Case,
    outcome: CaseOutcome,
}

enum CaseOutcome {
    Passed,
    /// Failed, with the reason that the program printed.
    Failed(String),
    /// Not passed, because the case uses this command, which is not served.
    Beyond(String),
}

/// Test case, with the name of the command in each of its steps, in lower case.
struct Case {
    name: String,
    commands: Vec<String>,
}

/// Outcomes of the cases that were run. It is displayed as a table by group of commands.
pub(crate) struct Results<'a>(Vec<CaseResult<'a>>);

#[derive(Default)]
pub(crate) struct Cases(Vec<Case>);

impl Cases {
    /// Reads the cases from `cts.json`.
    pub(crate) fn read(text: &str) -> Result<Self> {
        let cases: Value = serde_json::from_str(text)?;

        let mut parsed = Vec::new();
        for case in cases.as_array().context("cases are a list")? {
            parsed.push(Case::parse(case).context("a case has a name and commands")?);
        }
        Ok(Self(parsed))
    }

    /// Matches the output of the program with the cases. It prints one line for each case, and after them the
    /// reasons of the failures.
    pub(crate) fn results(&self, output: &str, served: &BTreeSet<String>) -> Result<Results<'_>> {
        let mut reasons: Vec<&str> = output.lines().filter(|line| line.starts_with("FailedTest(")).collect();
        let lines: Vec<&str> = output.lines().filter_map(|line| line.strip_prefix("test: ")).collect();
        ensure!(
            lines.len() == self.0.len(),
            "expected one result for each of {} cases, got {} results",
            self.0.len(),
            lines.len()
        );

        let mut results = Vec::new();
        for (case, line) in self.0.iter().zip(lines) {
            let missing = case.commands.iter().find(|command| !served.contains(*command));
            let outcome = match (line.strip_prefix(&case.name).map(str::trim), missing) {
                (Some("passed"), _) => CaseOutcome::Passed,
                (Some("failed"), Some(missing)) => CaseOutcome::Beyond(missing.clone()),
                (Some("failed"), None) => {
                    // Python prints the name in single quotes. Cases can share a name, so each reason is used
                    // only once.
                    let name = format!("name={:?}", case.name).replace('"', "'");
                    let index = reasons.iter().position(|reason| reason.contains(&name));
                    let reason = index.map(|index| reasons.remove(index));
                    CaseOutcome::Failed(reason.unwrap_or_default().to_owned())
                }
                (Some("skipped" | "tags skipped" | "version skipped"), _) => continue,
                _ => anyhow::bail!("unexpected result of the case {:?}: {line}", case.name),
            };
            results.push(CaseResult { case, outcome });
        }
        ensure!(!results.is_empty(), "no case was run");
        Ok(Results(results))
    }
}

impl Case {
    /// Returns `None` for an entry without a name or without a list of commands.
    fn parse(case: &Value) -> Option<Self> {
        let name = case["name"].as_str()?.to_owned();
        let lines = case["command"].as_array()?.iter().filter_map(Value::as_str);
        let commands = lines.filter_map(|line| line.split(' ').next()).map(str::to_ascii_lowercase);
        Some(Self { name, commands: commands.collect() })
    }

    /// Returns the group of the command in the case's name, or else of its last command.
    fn group(&self) -> &'static str {
        let named = self.name.split(' ').next().unwrap_or_default();
        let last = self.commands.last().map(String::as_str).unwrap_or_default();
        let group = compatibility::group(&named.to_ascii_lowercase());
        group.or_else(|| compatibility::group(last)).unwrap_or("other")
    }
}

impl Results<'_> {
    /// Whether every case that uses only served commands has passed.
    pub(crate) fn have_passed(&self) -> bool {
        !self.0.iter().any(|result| matches!(result.outcome, CaseOutcome::Failed(_)))
    }
}

impl fmt::Display for Results<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // For each group: passed, failed, beyond.
        let mut groups: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
        let mut missing: BTreeMap<&str, usize> = BTreeMap::new();
        for CaseResult { case, outcome } in &self.0 {
            let column = match outcome {
                CaseOutcome::Passed => 0,
                CaseOutcome::Failed(_) => 1,
                CaseOutcome::Beyond(_) => 2,
            };
            for group in [case.group(), "together"] {
                groups.entry(group).or_default()[column] += 1;
            }

            match outcome {
                CaseOutcome::Passed => {}
                CaseOutcome::Failed(reason) => writeln!(f, "failed: {reason}")?,
                CaseOutcome::Beyond(command) => *missing.entry(command).or_default() += 1,
            }
        }

        writeln!(f, "{:<14}{:>7}{:>7}{:>7}", "GROUP", "PASSED", "FAILED", "BEYOND")?;

        // The sum comes last, not at its place in the alphabet.
        let together = groups.remove("together").map(|together| ("together", together));
        for (group, [passed, failed, beyond]) in groups.into_iter().chain(together) {
            writeln!(f, "{group:<14}{passed:>7}{failed:>7}{beyond:>7}")?;
        }

        let missing = missing.iter().map(|(command, cases)| format!("{command} {cases}"));
        write!(f, "cases beyond use these unserved commands: {}", missing.collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CASES: &str = r#"[
        {"name": "get command", "command": ["set k v", "GET k"], "result": []},
        {"name": "get command", "command": ["get k"], "result": []},
        {"name": "hset command", "command": ["hset h f v"], "result": []},
        {"name": "xadd command", "command": ["xadd s"], "result": []},
        {"name": "old", "command": ["get k"], "result": []}
    ]"#;

    /// The second `get` case uses only served commands, so it decides the run. `xadd` is not served, and its
    /// failure does not count.
    #[test]
    fn case_of_served_commands_must_pass() -> Result<()> {
        let served = ["get", "set", "hset"].map(str::to_owned).into();
        let cases = Cases::read(CASES)?;
        let output = |second: &str| {
            format!(
                "connecting\ntest: get command passed\ntest: get command {second}\ntest: hset command passed\n\
                 test: xadd command failed\ntest: old version skipped\nThis is failed tests:\n\
                 FailedTest(name='get command', reason=1)\nFailedTest(name='xadd command', reason=2)\n"
            )
        };
        let results = cases.results(&output("failed"), &served)?;
        assert!(!results.have_passed());
        assert_eq!(
            results.to_string(),
            "failed: FailedTest(name='get command', reason=1)\n\
             GROUP          PASSED FAILED BEYOND\n\
             hash                1      0      0\n\
             stream              0      0      1\n\
             string              1      1      0\n\
             together            2      1      1\n\
             cases beyond use these unserved commands: xadd 1"
        );
        assert!(cases.results(&output("passed"), &served)?.have_passed());
        assert!(cases.results(&output("gone"), &served).is_err());
        assert!(cases.results("test: get command passed\n", &served).is_err());
        Ok(())
    }
}
