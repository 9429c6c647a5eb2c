//! The runbook of each problem and note: its meaning, and the steps that end it.
//!
//! A problem's own `next` has the command for one case. Its runbook has what an operator must know around
//! that command. `tenure explain`, the console and `docs/problems.md` all show these texts, in which
//! backticks mark commands and keys.

mod cluster;
mod exchanges;
mod nodes;
#[cfg(test)]
mod page;
mod positions;
mod safeguards;
mod trading;

#[derive(Clone, Copy, Debug)]
pub struct Runbook {
    pub code: &'static str,
    /// `critical`, `warning` or `note`, with the condition if that varies.
    pub severity: &'static str,
    /// The condition, and its effect on trading.
    pub meaning: &'static str,
    /// The operator's steps, in their order.
    pub steps: &'static [&'static str],
    /// The section of the manual with the background, as a path below `docs`.
    pub manual: &'static str,
}

/// All runbooks, under the headings of their page.
const GROUPS: [(&str, &[Runbook]); 6] = [
    ("The cluster", cluster::RUNBOOKS),
    ("Nodes", nodes::RUNBOOKS),
    ("Security and safeguards", safeguards::RUNBOOKS),
    ("Exchanges", exchanges::RUNBOOKS),
    ("Orders and bots", trading::RUNBOOKS),
    ("Positions and books", positions::RUNBOOKS),
];

pub fn all() -> impl Iterator<Item = &'static Runbook> {
    GROUPS.into_iter().flat_map(|(_, runbooks)| runbooks)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Code;

    #[test]
    fn problems_and_runbooks_match() {
        let problems = all().filter(|runbook| runbook.severity != "note");
        let mut explained = Vec::from_iter(problems.map(|runbook| runbook.code));
        explained.sort_unstable();

        let mut codes = Vec::from_iter(Code::ALL.iter().map(|code| code.as_str()));
        codes.sort_unstable();
        assert_eq!(explained, codes);
    }

    #[test]
    fn no_step_serves_two_problems() {
        let mut seen = BTreeSet::new();
        for runbook in all() {
            assert!(!runbook.steps.is_empty(), "{} has no step", runbook.code);
            for step in runbook.steps {
                assert!(seen.insert(step), "{} repeats: {step}", runbook.code);
            }
        }
    }
}
