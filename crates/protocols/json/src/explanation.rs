//! The explanation of a problem's code or of a refusal's reason, for `tenure explain` and the console.

use diagnosis::runbook::{self, Runbook};
use serde::Serialize;
use wire::Reason;

#[derive(Debug, Serialize)]
pub struct Explanation {
    pub code: &'static str,
    /// `problem` or `reason`.
    pub kind: &'static str,
    /// Null for a reason.
    pub severity: Option<&'static str>,
    pub meaning: &'static str,
    pub steps: Vec<String>,
    /// The page of the manual with the background.
    pub manual: String,
}

impl Explanation {
    /// Returns the explanations of all problems and reasons.
    pub fn all() -> impl Iterator<Item = Self> {
        runbook::all().map(Self::of_problem).chain(Reason::ALL.map(Self::of_reason))
    }

    /// Finds a code. An exact match comes first, because `no_quorum` is a problem and `NO_QUORUM` a reason.
    pub fn find(code: &str) -> Option<Self> {
        let exact = Self::all().find(|explanation| explanation.code == code);
        exact.or_else(|| Self::all().find(|explanation| explanation.code.eq_ignore_ascii_case(code)))
    }

    fn of_problem(&Runbook { code, severity, meaning, steps, manual }: &Runbook) -> Self {
        Self {
            code,
            kind: "problem",
            severity: Some(severity),
            meaning,
            steps: steps.iter().map(ToString::to_string).collect(),
            manual: format!("docs/{manual}"),
        }
    }

    fn of_reason(reason: Reason) -> Self {
        Self {
            code: reason.name(),
            kind: "reason",
            severity: None,
            meaning: reason.meaning(),
            steps: vec![reason.advice()],
            manual: "docs/reasons.md".into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_tells_problem_from_reason() {
        let kind = |code| Explanation::find(code).map(|found| found.kind);
        assert_eq!(kind("no_quorum"), Some("problem"));
        assert_eq!(kind("NO_QUORUM"), Some("reason"));
        assert_eq!(kind("fenced"), Some("reason"));
        assert_eq!(kind("quorum"), None);
    }

    #[test]
    fn reason_has_its_next_step() {
        let found = Explanation::find("EXPIRED").unwrap();
        assert_eq!(found.steps, ["Stop trading. Acquire the lease and use its new token."]);
    }
}
