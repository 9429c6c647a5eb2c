//! Records reports of an exchange in the log, and retries until the log has them.
//!
//! A proposal that fails is repeated every 100 ms. A report that the log does not take from this node gets an
//! error line, and a later read of the exchange finds it again. Long lists are compared and proposed in
//! batches, so that Raft never waits long.

use consensus::ProposeError;
use domain::desk::books;
use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::reason::Reason;
use domain::orders::report::{Fact, Report, VenueStatus};
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::{Action, Answer, Outcome, State};
use tokio::time::{sleep, timeout};

use crate::controller::Controller;
use crate::duplicates::is_outdated;
use crate::limits::{
    DUPLICATE_WAIT_MAX, EVENT_WAIT_MAX, PROPOSE_PAUSE, REPORTS_PER_LOCK_MAX, REPORTS_PER_STEP_MAX,
};

impl Controller {
    /// Proposes the reports that would change the state until the log has them, whichever node leads. Returns
    /// false if it had to skip one.
    pub(crate) async fn record(&self, reports: Vec<Report>) -> bool {
        let reports = self.note_new_reports(reports);
        self.propose_reports(&reports).await
    }

    /// Records the answer to a new order, or events, which have [facts in common](crate::duplicates). A
    /// report whose facts are being proposed waits for that, and is proposed only if the log then lacks them.
    pub(crate) async fn record_without_duplicates(&self, reports: Vec<Report>) {
        let reports = self.note_new_reports(reports);
        let (proposal, deferred) = self.0.proposals.begin(reports);
        self.propose_reports(&proposal.reports).await;
        drop(proposal);

        if !deferred.is_empty() {
            let _ = timeout(DUPLICATE_WAIT_MAX, self.0.proposals.until_uncovered(&deferred)).await;
            self.propose_reports(&self.new_reports(deferred)).await;
        }
    }

    /// Records events, after the answers to the orders that they concern. An answer shows at once all that
    /// its order did on arrival. Events begin with `NEW`, and a bot would take a filled order for open.
    pub(crate) async fn record_events(&self, reports: Vec<Report>) {
        let orders = Vec::from_iter(reports.iter().filter_map(|report| {
            books::find_reported(self.0.replica.local().desk(), report).map(|order| order.id)
        }));
        let _ = timeout(EVENT_WAIT_MAX, self.0.placing.each_answered(&orders)).await;

        self.record_without_duplicates(reports).await;
    }

    /// Returns the reports that would change the state, and notes their fills for their accounts.
    fn note_new_reports(&self, reports: Vec<Report>) -> Vec<Report> {
        let reports = self.new_reports(reports);
        self.note_first_fills(&reports);
        self.await_events_of_fills(&reports);
        reports
    }

    /// Proposes reports until the log has them. Returns false if it had to skip one.
    async fn propose_reports(&self, reports: &[Report]) -> bool {
        // A stack with the first batch on top, so that a retry goes before the later batches.
        let mut batches: Vec<Vec<Report>> =
            reports.chunks(REPORTS_PER_STEP_MAX).rev().map(Vec::from).collect();

        let mut is_complete = true;
        while let Some(batch) = batches.pop() {
            // The commands that count rejections follow the reports. Their results are dropped, so `results`
            // matches `batch`.
            let rejection_counts = batch.iter().filter_map(|report| self.rejection_to_count(report));
            let actions = batch.iter().map(report_action).chain(rejection_counts).collect();
            let mut results = self.0.replica.propose_reports(actions).await;
            results.truncate(batch.len());

            if results.iter().flatten().any(is_store_full) {
                tracing::error!(account = %batch[0].account, "cannot record an external order: the order store is full");
                is_complete = false;
            }

            let failed = results.iter().filter(|result| result.is_err()).count();
            match unrecorded(batch, results) {
                // The batch was too large for one proposal. Its first half goes on top.
                UnrecordedReports::Halves(first, second) => batches.extend([second, first]),
                UnrecordedReports::Again(retries) => {
                    // A report that has failed and is not retried was skipped.
                    if retries.len() < failed {
                        is_complete = false;
                    }
                    if !retries.is_empty() {
                        batches.push(retries);
                        sleep(PROPOSE_PAUSE).await;
                    }
                }
            }
        }
        is_complete
    }

    /// Returns the reports that would add facts to the state. It locks the state for a few reports at a time.
    pub(crate) fn new_reports(&self, reports: Vec<Report>) -> Vec<Report> {
        let mut remaining = reports.into_iter();
        let mut new_reports = Vec::new();
        while remaining.len() > 0 {
            let state = self.0.replica.local();
            let some = remaining.by_ref().take(REPORTS_PER_LOCK_MAX);
            new_reports.extend(some.filter(|report| adds_facts(&state, report)));
        }
        new_reports
    }

    /// Returns the command that counts a reported rejection against the health of its account, unless the bot
    /// has caused it.
    fn rejection_to_count(&self, report: &Report) -> Option<Action> {
        let (Fact::Refused(rejection) | Fact::Status { status: VenueStatus::Rejected(rejection), .. }) =
            &report.fact
        else {
            return None;
        };
        if self.account(&report.account)?.adapter.is_fault_of_bot(rejection) {
            return None;
        }

        let state = self.0.replica.local();
        let order = books::find_reported(state.desk(), report)?;
        Some(Action::Trading(Box::new(TradingAction::CountRejection(order.id))))
    }

    /// Notes each report of an order's first fill for its account: the exchange lowers the order count then.
    fn note_first_fills(&self, reports: &[Report]) {
        for report in reports {
            let Fact::Status { cumulative, .. } = &report.fact else { continue };
            if !cumulative.is_positive() {
                continue;
            }

            let had_fills = books::find_reported(self.0.replica.local().desk(), report)
                .is_some_and(|order| order.venue.filled().is_positive());
            if !had_fills && let Some(handle) = self.account(&report.account) {
                handle.note_first_fill();
            }
        }
    }

    /// Passes each reported fill to the watch of its account's event stream. If a query has found the fill,
    /// its event must still come.
    fn await_events_of_fills(&self, reports: &[Report]) {
        for report in reports {
            if let Some(filled_ms) = report.trades().iter().filter_map(|(_, fill)| fill.venue_ms).max()
                && let Some(handle) = self.account(&report.account)
                && let Some(age) = handle.age_of(filled_ms)
            {
                handle.event_watch.lock().note_fill(age);
            }
        }
    }

    /// Proposes commands once, and returns whether the log has accepted all of them. Stops after the first
    /// batch with a failure.
    pub(crate) async fn propose_trading(&self, actions: Vec<TradingAction>) -> bool {
        for batch in actions.chunks(REPORTS_PER_STEP_MAX) {
            let batch = batch.iter().map(|action| Action::Trading(Box::new(action.clone()))).collect();
            let results = self.0.replica.propose(batch).await;
            if !results.iter().all(|result| result.as_ref().is_ok_and(is_accepted)) {
                return false;
            }
        }
        true
    }
}

/// Returns whether a report has facts that the committed state lacks.
fn adds_facts(state: &State, report: &Report) -> bool {
    // A status can have news for an external order besides its evidence, such as its client order id.
    let own_order = books::find_reported(state.desk(), report).filter(|order| !order.is_external());
    own_order.is_none_or(|order| !is_outdated(report, &order.venue)) && books::is_news(state.desk(), report)
}

fn report_action(report: &Report) -> Action {
    Action::Order(Box::new(OrderAction::Report(report.clone())))
}

fn is_accepted(outcome: &Outcome) -> bool {
    let Answer::Trading(answer) = &outcome.answer else { return false };
    // `Switched` is the state's answer to each of these commands that it has taken.
    matches!(**answer, TradingAnswer::Switched(_))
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

/// Returns the reports of a proposed batch that are worth another proposal. `results` has one result for each
/// report.
fn unrecorded<T>(mut batch: Vec<Report>, results: Vec<Result<T, ProposeError>>) -> UnrecordedReports {
    if batch.len() > 1 && matches!(results.first(), Some(Err(ProposeError::TooLarge))) {
        let second = batch.split_off(batch.len() / 2);
        return UnrecordedReports::Halves(batch, second);
    }

    let mut results = results.into_iter();
    batch.retain(|report| match results.next() {
        Some(Ok(_)) => false,
        // The next comparison with the exchange finds what is missing, on a node that may record it.
        Some(Err(
            error @ (ProposeError::TooLarge | ProposeError::OutOfService | ProposeError::LevelTooLow { .. }),
        )) => {
            let Report { account, order, .. } = report;
            tracing::error!(%account, name = ?order, %error, "cannot record a report of the exchange");
            false
        }
        Some(Err(_)) | None => true,
    });
    UnrecordedReports::Again(batch)
}

#[cfg(test)]
mod tests {
    use domain::orders::id::OrderId;
    use domain::orders::report::{OrderName, ReportSource};
    use domain::{FeatureLevel, Serial};

    use super::*;

    fn report(order: u64) -> Report {
        Report {
            account: "main".parse().expect("a name"),
            symbol: "BTCUSDT".parse().expect("a name"),
            order: OrderName::Id(OrderId(Serial(order))),
            client_id: None,
            created_ms: None,
            by: ReportSource::Venue,
            venue_ms: None,
            venue_order_id: None,
            terms: None,
            fact: Fact::Absent,
        }
    }

    #[test]
    fn reports_that_do_not_fit_are_halved() {
        let batch = vec![report(1), report(2), report(3)];
        let rest = unrecorded::<()>(batch, vec![Err(ProposeError::TooLarge); 3]);
        assert_eq!(rest, UnrecordedReports::Halves(vec![report(1)], vec![report(2), report(3)]));
    }

    #[test]
    fn only_reports_worth_a_retry_are_repeated() {
        let needed = FeatureLevel::default();
        for error in
            [ProposeError::TooLarge, ProposeError::OutOfService, ProposeError::LevelTooLow { needed }]
        {
            assert_eq!(
                unrecorded::<()>(vec![report(1)], vec![Err(error)]),
                UnrecordedReports::Again(Vec::new())
            );
        }
        let results = vec![Ok(()), Err(ProposeError::NoQuorum), Err(ProposeError::Unknown)];
        let rest = unrecorded(vec![report(1), report(2), report(3)], results);
        assert_eq!(rest, UnrecordedReports::Again(vec![report(2), report(3)]));
    }
}
