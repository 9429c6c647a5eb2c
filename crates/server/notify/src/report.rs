//! The facts in the messages of an incident: its [`Start`] and its [`End`], as one node has seen them.
//!
//! They are fixed when the incident begins, is revised or ends, so any node can deliver them later. All texts
//! are single lines of limited length.

use diagnosis::Code;
use diagnosis::verdict::reports;
use serde::{Deserialize, Serialize};
use wire::v1::{self, TradingState};

use crate::impact::{explains_halt, used_accounts};
use crate::limits::{PROBLEMS_LISTED_MAX, TEXT_BYTES_MAX};

/// If two nodes report the same incident, the lesser report wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Start {
    /// Sequence number among all messages: see `Ledger::next_order`.
    pub order: u64,
    /// Name of the node that has seen it.
    pub node: String,
    pub cluster_id: String,
    pub since_ms: i64,
    pub problems: Problems,
    pub trading: Trading,
    /// The subjects have had several incidents lately, so the end is sent late.
    pub is_flapping: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct End {
    pub order: u64,
    pub node: String,
    pub at_ms: i64,
    pub trading: Trading,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Problems {
    pub first: Problem,
    pub others: Vec<Problem>,
    /// Number of the problems beyond [`PROBLEMS_LISTED_MAX`].
    pub unlisted: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Problem {
    pub code: String,
    pub is_critical: bool,
    pub what: String,
    pub next: String,
}

/// The state of the account that is worst off, with its cause. Accounts without a strategy do not count.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Trading {
    NoAccount,
    Unhindered,
    Limited(String),
    /// The text is empty if the cluster has no desk, and has lost its quorum.
    Stopped(String),
}

impl Start {
    /// Whether its messages are critical. A warning of the status is, if trading is stopped.
    pub(crate) fn is_critical(&self) -> bool {
        self.problems.first.is_critical || matches!(self.trading, Trading::Stopped(_))
    }
}

impl Problems {
    /// Lists the problems by their [`rank`]. Returns `None` for no problems.
    pub(crate) fn of(mut problems: Vec<&v1::Problem>) -> Option<Self> {
        problems.sort_by_key(|problem| rank(problem));

        let mut listed = problems.iter().take(PROBLEMS_LISTED_MAX).map(|problem| Problem {
            code: one_line(&problem.code),
            is_critical: is_critical(problem),
            what: one_line(&problem.what),
            next: one_line(&problem.next),
        });
        let unlisted = problems.len().saturating_sub(PROBLEMS_LISTED_MAX);
        Some(Self { first: listed.next()?, others: listed.collect(), unlisted })
    }
}

/// Returns the place of a problem in a message: critical ones come first, and consequences last.
pub(crate) fn rank(problem: &v1::Problem) -> impl Ord + use<> {
    (!is_critical(problem), problem.caused_by.is_some())
}

/// Returns whether a problem must wake a person. Danger to a position does, although the cluster itself is
/// healthy.
pub(crate) fn is_critical(problem: &v1::Problem) -> bool {
    let endangers_position = matches!(
        Code::from_name(&problem.code),
        Some(
            Code::StopLost
                | Code::StopFailed
                | Code::StopCanceled
                | Code::StopMissing
                | Code::ViewDiffers
                | Code::LiquidationNear
                | Code::BotMissing
        )
    );
    endangers_position || problem.severity() == v1::Severity::Critical
}

impl Trading {
    /// Returns the state of the account that is worst off.
    pub(crate) fn of(view: &v1::Diagnosis) -> Self {
        Self::beside(view, None)
    }

    /// Returns the state of the account that is worst off. Among equals it names one that `problem` affects,
    /// because that account's obstacle has the operator's reason.
    pub(crate) fn beside(view: &v1::Diagnosis, problem: Option<&v1::Problem>) -> Self {
        // This holds for a cluster without accounts, too: its bots lose their leases.
        if view.leader.is_none() && view.verdicts.is_empty() {
            return Self::Stopped(String::new());
        }
        if view.leader.is_none() {
            return Self::Stopped(
                "on all accounts, unless the other nodes have a quorum without this one".into(),
            );
        }

        if used_accounts(view).next().is_none() {
            return Self::NoAccount;
        }

        if let Some(accounts) = describe_accounts(view, TradingState::Stopped, problem) {
            return Self::Stopped(accounts);
        }
        match describe_accounts(view, TradingState::Limited, problem) {
            Some(accounts) => Self::Limited(accounts),
            None => Self::Unhindered,
        }
    }

    /// Returns the word of the verdicts.
    pub(crate) fn as_str(&self) -> &'static str {
        match self {
            Self::NoAccount => "no_account",
            Self::Unhindered => "trading",
            Self::Limited(_) => "limited",
            Self::Stopped(_) => "stopped",
        }
    }
}

/// Names one account that is in `state`, with the cause, and counts the others. `None` if there is none.
fn describe_accounts(
    view: &v1::Diagnosis,
    state: TradingState,
    problem: Option<&v1::Problem>,
) -> Option<String> {
    let verdicts = Vec::from_iter(used_accounts(view).filter(|verdict| verdict.state() == state));

    let of_problem = verdicts.iter().find_map(|&verdict| {
        let problem = problem?;
        let obstacle = verdict.obstacles.iter().find(|obstacle| reports(problem, obstacle))?;
        let is_cause = state != TradingState::Stopped || explains_halt(verdict, obstacle);
        is_cause.then_some((verdict, obstacle))
    });
    let (named, obstacle) = match of_problem {
        Some((verdict, obstacle)) => (verdict, Some(obstacle)),
        None => {
            let first = *verdicts.first()?;
            (first, first.obstacles.first())
        }
    };

    let cause = obstacle.map_or("", |obstacle| &obstacle.what);
    Some(one_line(&match verdicts.len() - 1 {
        0 => format!("on account {}: {cause}", named.account),
        others => format!("on account {} and {others} more: {cause}", named.account),
    }))
}

/// Escapes line breaks, so that a user's text cannot pose as a line of the message, and cuts it at
/// [`TEXT_BYTES_MAX`].
pub(crate) fn one_line(text: &str) -> String {
    cut(&text::printable(text), TEXT_BYTES_MAX, char::len_utf8)
}

/// Returns the text, or its beginning and an ellipsis, so that the sizes of its characters add up to at most
/// `limit`.
pub(crate) fn cut(text: &str, limit: usize, size: fn(char) -> usize) -> String {
    if text.chars().map(size).sum::<usize>() <= limit {
        return text.to_owned();
    }

    let mut used = size('…');
    let kept = text.chars().take_while(|character| {
        used += size(*character);
        used <= limit
    });
    kept.chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use diagnosis::verdict::decide;

    use super::*;
    use crate::impact::Halts;

    const NO_STRATEGY: &str = "no strategy has this account";
    const ANN: &str = "the kill switch of trader:ann is engaged";

    /// Returns a diagnosis in which the trader `ann` is stopped on each account. The texts are those of the
    /// obstacles that stop the whole account.
    fn with_accounts(accounts: &[(&str, &[&str])]) -> v1::Diagnosis {
        let stop = |what: &str| v1::Obstacle {
            what: what.into(),
            stops: true,
            cause_code: if what == NO_STRATEGY { "no_strategy".into() } else { String::new() },
            ..Default::default()
        };

        let mut view = v1::Diagnosis { leader: Some(1), ..Default::default() };
        for &(account, texts) in accounts {
            let mut obstacles = Vec::from_iter(texts.iter().copied().map(stop));
            obstacles.push(v1::Obstacle { trader: Some("ann".into()), ..stop(ANN) });
            let mut verdict = v1::Verdict { account: account.into(), obstacles, ..Default::default() };
            decide(&mut verdict);
            view.verdicts.push(verdict);
        }
        view
    }

    fn beside_ann(view: &v1::Diagnosis) -> Trading {
        let problem = v1::Problem { what: ANN.into(), ..Default::default() };
        Trading::beside(view, Some(&problem))
    }

    #[test]
    fn account_without_strategy_does_not_count() {
        let both = with_accounts(&[("spare", &[NO_STRATEGY]), ("main", &[])]);
        assert_eq!(beside_ann(&both), Trading::Limited(format!("on account main: {ANN}")));

        let only_spare = with_accounts(&[("spare", &["halted", NO_STRATEGY])]);
        assert_eq!(beside_ann(&only_spare), Trading::NoAccount);
        let halted = v1::Problem { what: "halted".into(), ..Default::default() };
        assert!(!Halts::of(&only_spare).impact_of(&halted).is_critical());
    }

    #[test]
    fn lost_quorum_names_accounts_only_of_desk() {
        let without_leader = |accounts| v1::Diagnosis { leader: None, ..with_accounts(accounts) };
        assert_eq!(Trading::of(&without_leader(&[])), Trading::Stopped(String::new()));

        let of_desk = Trading::of(&without_leader(&[("main", &[])]));
        assert!(matches!(of_desk, Trading::Stopped(how) if how.starts_with("on all accounts")));
    }

    #[test]
    fn stop_is_named_with_its_cause() {
        let view = with_accounts(&[("main", &["halted"])]);
        assert_eq!(beside_ann(&view), Trading::Stopped("on account main: halted".into()));
    }

    #[test]
    fn danger_to_position_is_critical() {
        let warning = |code: &str| v1::Problem {
            code: code.into(),
            severity: v1::Severity::Warning.into(),
            ..Default::default()
        };
        for code in ["stop_lost", "stop_failed", "stop_canceled", "liquidation_near"] {
            let problems = Problems::of(vec![&warning("day_ahead"), &warning(code)]).unwrap();
            assert!(problems.first.code == code && problems.first.is_critical);
            assert!(!problems.others[0].is_critical);
        }
    }
}
