//! Records reports of an exchange in the log, and retries until the log has them.
//!
//! `sending.rs` and the reconciler pass it each answer and event. A proposal that fails is repeated every 100 ms. A report that
//! the log does not take from this node is logged as an error, and a later read of the exchange finds it again. Long lists are
//! compared and proposed in parts, so that Raft never waits long.

use consensus::ProposeError;
use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::reason::Reason;
use domain::orders::report::Report;
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::{Action, Answer, Outcome};
use tokio::time::sleep;

use crate::controller::Controller;
use crate::limits::{PROPOSE_PAUSE, REPORTS_PER_STEP_MAX};

impl Controller {
    /// Proposes the reports that are news until the log has them, whichever node leads. Returns false if it had to skip one.
    pub(crate) async fn record(&self, reports: Vec<Report>) -> bool {
        let action = |report: &Report| Action::Order(Box::new(OrderAction::Report(report.clone())));
        let mut parts: Vec<Vec<Report>> =
            self.news(reports).chunks(REPORTS_PER_STEP_MAX).rev().map(Vec::from).collect();
        let mut is_complete = true;
        while let Some(part) = parts.pop() {
            let results = self.0.replica.propose(part.iter().map(action).collect()).await;
            if results.iter().flatten().any(is_store_full) {
                tracing::error!(account = %part[0].account, "cannot record an external order: the order store is full");
                is_complete = false;
            }
            let failed = results.iter().filter(|result| result.is_err()).count();
            match unlogged(part, results) {
                UnrecordedReports::Halves(first, second) => parts.extend([second, first]),
                UnrecordedReports::Again(part) => {
                    is_complete &= part.len() >= failed;
                    if !part.is_empty() {
                        parts.push(part);
                        sleep(PROPOSE_PAUSE).await;
                    }
                }
            }
        }
        is_complete
    }

    /// Returns the reports that would change the state.
    pub(crate) fn news(&self, reports: Vec<Report>) -> Vec<Report> {
        let (mut reports, mut news) = (reports.into_iter(), Vec::new());
        while reports.len() > 0 {
            let state = self.0.replica.local();
            news.extend(reports.by_ref().take(REPORTS_PER_STEP_MAX).filter(|report| state.is_news(report)));
        }
        news
    }

    /// Proposes commands once, and returns whether the log has accepted all of them.
    pub(crate) async fn propose_trading(&self, actions: Vec<TradingAction>) -> bool {
        let is_accepted = |it: Outcome| matches!(it.answer, Answer::Trading(it) if matches!(*it, TradingAnswer::Switched(_)));
        for part in actions.chunks(REPORTS_PER_STEP_MAX) {
            let part = part.iter().map(|action| Action::Trading(Box::new(action.clone()))).collect();
            if !self.0.replica.propose(part).await.into_iter().all(|result| result.is_ok_and(is_accepted)) {
                return false;
            }
        }
        true
    }
}

fn is_store_full(outcome: &Outcome) -> bool {
    let Answer::Order(answer) = &outcome.answer else { return false };
    matches!(&**answer, OrderAnswer::Refused { reasons } if reasons.contains(&Reason::Full))
}

/// Reports that the log does not have yet.
#[derive(Debug, PartialEq)]
enum UnrecordedReports {
    /// They do not fit into one proposal and are split.
    Halves(Vec<Report>, Vec<Report>),
    /// They are proposed again after a pause.
    Again(Vec<Report>),
}

fn unlogged<T>(mut part: Vec<Report>, results: Vec<Result<T, ProposeError>>) -> UnrecordedReports {
    if part.len() > 1 && matches!(results.first(), Some(Err(ProposeError::TooLarge))) {
        let second = part.split_off(part.len() / 2);
        return UnrecordedReports::Halves(part, second);
    }
    let mut results = results.into_iter();
    part.retain(|report| match results.next() {
        Some(Ok(_)) => false,
        // The next comparison with the exchange finds what is missing, on a node that may record it.
        Some(Err(
            error @ (ProposeError::TooLarge | ProposeError::OutOfService | ProposeError::LevelTooLow { .. }),
        )) => {
            let (account, order) = (&report.account, &report.order);
            tracing::error!(%account, name = ?order, %error, "cannot record a report of the exchange");
            false
        }
        Some(Err(_)) | None => true,
    });
    UnrecordedReports::Again(part)
}

#[cfg(test)]
mod tests {
    use domain::orders::id::OrderId;
    use domain::orders::report::{Fact, OrderName, ReportSource};
    use domain::{FeatureLevel, Serial};

    use super::*;

    fn report(order: u64) -> Report {
        Report {
            account: "main".parse().expect("a name"),
            symbol: "BTCUSDT".parse().expect("a name"),
            order: OrderName::Id(OrderId(Serial(order))),
            by: ReportSource::Venue,
            venue_ms: None,
            venue_order_id: None,
            terms: None,
            fact: Fact::Absent,
        }
    }

    #[test]
    fn reports_that_do_not_fit_are_halved() {
        let part = vec![report(1), report(2), report(3)];
        let rest = unlogged::<()>(part, vec![Err(ProposeError::TooLarge); 3]);
        assert_eq!(rest, UnrecordedReports::Halves(vec![report(1)], vec![report(2), report(3)]));
    }

    #[test]
    fn only_reports_worth_a_retry_are_repeated() {
        let needed = FeatureLevel::default();
        for error in
            [ProposeError::TooLarge, ProposeError::OutOfService, ProposeError::LevelTooLow { needed }]
        {
            assert_eq!(
                unlogged::<()>(vec![report(1)], vec![Err(error)]),
                UnrecordedReports::Again(Vec::new())
            );
        }
        let results = vec![Ok(()), Err(ProposeError::NoQuorum), Err(ProposeError::Unknown)];
        let rest = unlogged(vec![report(1), report(2), report(3)], results);
        assert_eq!(rest, UnrecordedReports::Again(vec![report(2), report(3)]));
    }
}
