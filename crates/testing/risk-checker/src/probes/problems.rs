//! Probe of the problems in `status`: each appears with its cause, and ends with it or by the command that it
//! names.

use std::collections::BTreeSet;

use domain::desk::protection::LostStop;
use domain::desk::status::{self, RiskProblem};

use crate::model::problems::{Expected, Problem};
use crate::names::{account_of, place_of};
use crate::run::Run;
use crate::terms::Symbol;
use crate::violation::Kind;

impl Run {
    /// Checks that `status` shows each problem that the model demands, and none that the model does not
    /// allow.
    pub(super) fn probe_problems(&mut self) {
        let shown = status::risk_problems(self.cluster.state.desk(), self.model.wall_ms());
        let shown: BTreeSet<Problem> = shown.iter().filter_map(problem_of).collect();
        let expected = self.model.problems();

        for (problem, _) in expected.iter().filter(|(_, expected)| **expected == Expected::Yes) {
            let (missing, _) = kinds(*problem);
            self.tally.check(missing, shown.contains(problem), || format!("status lacks {problem:?}"));
        }

        // The probe applies to each problem that has just ended, and to any that is shown without a cause.
        for problem in self.problems.union(&shown).filter(|problem| !expected.contains_key(problem)) {
            let (_, lingers) = kinds(*problem);
            self.tally.check(lingers, !shown.contains(problem), || format!("status shows {problem:?}"));
        }
        self.problems = expected.into_keys().collect();
    }
}

/// Returns the two violations for a problem: `status` lacks it, and `status` shows it without its cause.
fn kinds(problem: Problem) -> (Kind, Kind) {
    match problem {
        Problem::ExitRefused(_) => (Kind::ExitRefusedMissing, Kind::ExitRefusedLingers),
        Problem::PriceIgnored(_) => (Kind::PriceIgnoredMissing, Kind::PriceIgnoredLingers),
        Problem::StopCanceled(_) => (Kind::StopCanceledMissing, Kind::StopCanceledLingers),
        Problem::Unassigned(_) => (Kind::UnassignedMissing, Kind::UnassignedLingers),
        Problem::CoinsMissing(_) => (Kind::CoinsMissingMissing, Kind::CoinsMissingLingers),
        Problem::Stranded(_) => (Kind::StrandedMissing, Kind::StrandedLingers),
        Problem::DayAhead => (Kind::DayAheadMissing, Kind::DayAheadLingers),
        Problem::FeesLeftOut(_) => (Kind::FeesLeftOutMissing, Kind::FeesLeftOutLingers),
    }
}

/// Translates a problem of `status` into the model's. Returns `None` for those of `docs/protection.md`, which
/// the simulation judges by the ledger of the exchange.
fn problem_of(shown: &RiskProblem) -> Option<Problem> {
    Some(match shown {
        RiskProblem::ExitRefused { position, .. } => Problem::ExitRefused(place_of(position)),
        RiskProblem::PriceIgnored { position, .. } => Problem::PriceIgnored(place_of(position)),
        RiskProblem::StopLost { position, cause: LostStop::Abandoned(_) } => {
            Problem::StopCanceled(place_of(position))
        }
        RiskProblem::StopLost { .. }
        | RiskProblem::StopTooLarge { .. }
        | RiskProblem::ExcessSales { .. }
        | RiskProblem::ExitsFailing { .. } => return None,
        RiskProblem::Unassigned { position, .. } => Problem::Unassigned(place_of(position)),
        RiskProblem::CoinsMissing { asset, .. } => {
            let symbol = Symbol::ALL.into_iter().find(|symbol| symbol.base() == asset.as_str());
            Problem::CoinsMissing(symbol.expect("a run has no other coins"))
        }
        RiskProblem::Stranded(stranded) => Problem::Stranded(place_of(&stranded.position)),
        RiskProblem::DayAhead { .. } => Problem::DayAhead,
        RiskProblem::FeesLeftOut { account, .. } => Problem::FeesLeftOut(account_of(account)),
        RiskProblem::EntryStopFailed { .. }
        | RiskProblem::NearLiquidation { .. }
        | RiskProblem::Restricted { .. } => {
            panic!("a desk without futures has the problem {shown:?}")
        }
    })
}
