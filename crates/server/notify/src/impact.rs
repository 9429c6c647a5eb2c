//! The [`Impact`] of a problem: the facts by which it can become worse while its incident lasts.
//!
//! A problem *stops trading* only if it is a cause of the stop. Otherwise one kill switch would make news of
//! every open warning.

use diagnosis::Code;
use diagnosis::verdict::{is_unused, reports, stops_account};
use serde::{Deserialize, Serialize};
use wire::switch::Mode;
use wire::v1::{self, TradingState};

use crate::report::{Start, Trading, is_critical};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Impact {
    /// The problem is critical in the status, or endangers a position.
    is_severe: bool,
    stops_trading: bool,
    /// The number of a trading mode, which grows with its strictness. 0 for other problems.
    mode: i32,
}

impl Impact {
    /// Returns the impact that a start has shown for a subject.
    pub(crate) fn shown_by(start: &Start, subject: &str) -> Self {
        Self {
            is_severe: start.problems.first.is_critical,
            stops_trading: matches!(start.trading, Trading::Stopped(_)),
            mode: mode_number(subject),
        }
    }

    pub(crate) fn is_critical(self) -> bool {
        self.is_severe || self.stops_trading
    }

    /// Whether this is worse in any respect, even if it is better in another.
    pub(crate) fn exceeds(self, other: Self) -> bool {
        self.join(other) != other
    }

    /// Returns the worse of the two in each respect.
    pub(crate) fn join(self, other: Self) -> Self {
        Self {
            is_severe: self.is_severe || other.is_severe,
            stops_trading: self.stops_trading || other.stops_trading,
            mode: self.mode.max(other.mode),
        }
    }
}

/// The obstacles of a diagnosis that stop whole accounts, each with the verdict of its account.
pub(crate) struct Halts<'a>(Vec<(&'a v1::Verdict, &'a v1::Obstacle)>);

impl<'a> Halts<'a> {
    pub(crate) fn of(view: &'a v1::Diagnosis) -> Self {
        let mut stops = Vec::new();
        for verdict in used_accounts(view).filter(|verdict| verdict.state() == TradingState::Stopped) {
            for obstacle in &verdict.obstacles {
                if explains_halt(verdict, obstacle) {
                    stops.push((verdict, obstacle));
                }
            }
        }
        Self(stops)
    }

    pub(crate) fn impact_of(&self, problem: &v1::Problem) -> Impact {
        Impact {
            is_severe: is_critical(problem),
            stops_trading: self.0.iter().any(|&(verdict, obstacle)| is_cause(problem, verdict, obstacle)),
            mode: problem.mode,
        }
    }
}

/// Returns the verdicts of the accounts that have a strategy. No problem can stop trading on the others.
pub(crate) fn used_accounts(view: &v1::Diagnosis) -> impl Iterator<Item = &v1::Verdict> {
    view.verdicts.iter().filter(|verdict| !is_unused(verdict))
}

/// Whether an obstacle is a reason why its whole account is stopped.
pub(crate) fn explains_halt(verdict: &v1::Verdict, obstacle: &v1::Obstacle) -> bool {
    // Switches of single strategies or symbols can stop an account together. The verdict then has one more
    // obstacle, which no problem of its own reports.
    let is_stopped_in_parts = verdict
        .obstacles
        .iter()
        .any(|other| other.code == Code::SymbolsClosed.as_str() && other.planned && stops_account(other));
    let is_part = obstacle.stops && obstacle.planned && obstacle.trader.is_none();
    stops_account(obstacle) || (is_stopped_in_parts && is_part)
}

/// Whether a problem is the cause of an obstacle of an account.
fn is_cause(problem: &v1::Problem, verdict: &v1::Verdict, obstacle: &v1::Obstacle) -> bool {
    // An exchange that is down is no obstacle itself: it opens the breaker, or blocks the account.
    if problem.code == Code::ExchangeDown.as_str() {
        return problem.subject == verdict.venue;
    }

    // The subject of a finding is its account and its asset.
    let owner = problem.subject.split(' ').next().unwrap_or_default();
    let is_of_account = owner == verdict.account || owner == verdict.venue;
    (is_of_account && obstacle.code == problem.code) || reports(problem, obstacle)
}

/// Returns the number of the mode that ends a subject, such as `the mode of all is halted`, or 0.
fn mode_number(subject: &str) -> i32 {
    let mode = subject.rsplit_once(' ').and_then(|(_, name)| name.parse::<Mode>().ok());
    mode.map_or(0, |Mode(mode)| mode.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the kill switch of a scope as a problem, and as an obstacle that stops a whole account.
    fn kill_switch(scope: &str) -> (v1::Problem, v1::Obstacle) {
        let code = Code::KillSwitchEngaged.as_str().to_owned();
        let what = format!("the kill switch of {scope} is engaged");
        let obstacle = v1::Obstacle {
            code: code.clone(),
            subject: Some(scope.into()),
            stops: true,
            planned: true,
            ..Default::default()
        };
        (v1::Problem { code, what, subject: scope.into(), ..Default::default() }, obstacle)
    }

    fn stops_trading(problem: &v1::Problem, obstacles: &[&v1::Obstacle]) -> bool {
        let mut verdict = v1::Verdict {
            account: "main".into(),
            venue: "sim".into(),
            obstacles: obstacles.iter().map(|&obstacle| obstacle.clone()).collect(),
            ..Default::default()
        };
        diagnosis::verdict::decide(&mut verdict);

        let view = v1::Diagnosis { verdicts: vec![verdict], ..Default::default() };
        Halts::of(&view).impact_of(problem).stops_trading
    }

    #[test]
    fn only_causes_stop_trading() {
        let (all, of_all) = kill_switch("all");
        let (grid, mut of_grid) = kill_switch("strategy:grid");
        of_grid.strategy = Some("grid".into());
        assert!(stops_trading(&all, &[&of_all, &of_grid]));
        assert!(!stops_trading(&grid, &[&of_all, &of_grid]));

        // The account has no other strategy.
        let of_every_strategy = v1::Obstacle { code: "symbols_closed".into(), ..of_all.clone() };
        assert!(stops_trading(&grid, &[&of_every_strategy, &of_grid]));

        let block = v1::Obstacle { code: "balance_differs".into(), ..of_all };
        for (code, subject, expected) in [
            ("balance_differs", "main BTC", true),
            ("balance_differs", "other BTC", false),
            ("orders_unresolved", "main", false),
            ("exchange_down", "sim", true),
            ("exchange_down", "other", false),
        ] {
            let problem = v1::Problem { code: code.into(), subject: subject.into(), ..grid.clone() };
            assert_eq!(stops_trading(&problem, &[&block]), expected, "{code} {subject}");
        }
    }
}
