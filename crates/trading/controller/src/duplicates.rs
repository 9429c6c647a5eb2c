//! Recognises the reports that the answer to an order and its events have in common.
//!
//! Both arrive at nearly the same time, before the log has either. A report is *covered* if another one that
//! this node is proposing appears to have all its facts. It is then *deferred* until that proposal has ended.
//!
//! A proposal can fail, so it must never be the reason to drop a report. Only the committed state is.
//! Events never cover each other: a fill must not overtake the status that has raised its order's quantity.

use std::sync::Arc;

use domain::orders::report::{Terms, VenueStatus};
use domain::orders::{Evidence, Fact, Fill, FillKey, Report};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The reports of answers and events that this node is proposing.
#[derive(Default)]
pub(crate) struct Proposals {
    in_flight: Mutex<Vec<Arc<[Report]>>>,
    ended: Notify,
}

/// Reports that cover others until this value is dropped.
pub(crate) struct Proposal<'a> {
    proposals: &'a Proposals,
    pub(crate) reports: Arc<[Report]>,
}

impl Proposals {
    /// Splits reports, each part in its order: a new proposal, and the reports that those in flight cover.
    pub(crate) fn begin(&self, reports: Vec<Report>) -> (Proposal<'_>, Vec<Report>) {
        let mut in_flight = self.in_flight.lock();
        let (deferred, proposed): (Vec<Report>, Vec<Report>) =
            reports.into_iter().partition(|report| is_covered(report, &in_flight));

        let reports: Arc<[Report]> = proposed.into();
        in_flight.push(reports.clone());
        (Proposal { proposals: self, reports }, deferred)
    }

    /// Waits until no proposal in flight covers any of these reports.
    pub(crate) async fn until_uncovered(&self, reports: &[Report]) {
        loop {
            // Created before the check, so that it misses no proposal that ends in between.
            let ended = self.ended.notified();
            if !self.cover_any(reports) {
                return;
            }
            ended.await;
        }
    }

    fn cover_any(&self, reports: &[Report]) -> bool {
        let in_flight = self.in_flight.lock();
        reports.iter().any(|report| is_covered(report, &in_flight))
    }
}

impl Drop for Proposal<'_> {
    fn drop(&mut self) {
        self.proposals.in_flight.lock().retain(|reports| !Arc::ptr_eq(reports, &self.reports));
        if !self.reports.is_empty() {
            self.proposals.ended.notify_waiters();
        }
    }
}

/// Returns whether a report shows an order as open that is `known` to be filled, and has no other news. It
/// would only record that the exchange had the order, which the fill proves.
pub(crate) fn is_outdated(report: &Report, known: &Evidence) -> bool {
    let Fact::Status { status: VenueStatus::Open, cumulative } = &report.fact else { return false };
    let are_reported = |(venue_ms, terms): &(Option<i64>, Terms)| {
        *venue_ms >= report.venue_ms && Some(terms) == report.terms.as_ref()
    };

    known.ends.filled
        && known.cumulative >= Some(*cumulative)
        && known.venue_ms >= report.venue_ms
        && known.terms.as_ref().is_some_and(are_reported)
        && report.venue_order_ids().all(|id| known.venue_order_ids.contains(id))
}

/// Returns whether the proposals appear to have all facts of a report. A wrong answer costs only time.
fn is_covered(report: &Report, proposals: &[Arc<[Report]>]) -> bool {
    let mut of_order = proposals.iter().flat_map(|proposal| proposal.iter()).filter(|other| {
        other.order == report.order
            && other.account == report.account
            && other.venue_order_id == report.venue_order_id
            && other.venue_ms >= report.venue_ms
    });

    match &report.fact {
        Fact::Status { .. } => of_order.any(|other| covers_status(other, report)),
        Fact::Trades(trades) => trades
            .iter()
            .all(|trade| of_order.clone().flat_map(Report::trades).any(|other| covers_fill(other, trade))),
        _ => false,
    }
}

/// Returns whether `other` has the status of `report`, or a later one on the way to a complete fill.
fn covers_status(other: &Report, report: &Report) -> bool {
    let Fact::Status { status, cumulative } = &report.fact else { return false };
    let Fact::Status { status: other_status, cumulative: other_cumulative } = &other.fact else {
        return false;
    };

    let is_filled_since = *status == VenueStatus::Open && *other_status == VenueStatus::Filled;
    (status == other_status || is_filled_since)
        && cumulative <= other_cumulative
        && report.terms == other.terms
}

/// Returns whether `other` is the same trade in as much detail. An answer lists its fills without their time,
/// their quote amount and the maker, so it never covers an event.
fn covers_fill((other_key, other): &(FillKey, Fill), (key, fill): &(FillKey, Fill)) -> bool {
    key == other_key && (fill.venue_ms.is_none() || other.venue_ms.is_some())
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use domain::orders::report::{Conditions, OrderName, ReportSource};
    use domain::orders::{OrderId, PositionSide, Side};
    use domain::{Decimal, FeatureLevel, Serial};
    use futures_util::FutureExt;

    use super::*;

    fn report(fact: Fact) -> Report {
        Report {
            account: "main".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            order: OrderName::Id(OrderId(Serial(1))),
            client_id: None,
            created_ms: None,
            by: ReportSource::Venue,
            venue_ms: Some(7),
            venue_order_id: Some("28".parse().unwrap()),
            terms: None,
            fact,
        }
    }

    fn terms(quantity: u64) -> Option<Terms> {
        Some(Terms {
            side: Side::Buy,
            order_type: None,
            time_in_force: None,
            quantity: Some(Decimal::from(quantity)),
            price: None,
            position_side: PositionSide::Both,
            conditions: Conditions::default(),
        })
    }

    fn status(status: VenueStatus, cumulative: u64) -> Report {
        Report { terms: terms(1), ..report(Fact::Status { status, cumulative: Decimal::from(cumulative) }) }
    }

    /// Returns the report of a trade. Only that of an event has its time.
    fn trade(id: &str, venue_ms: Option<i64>) -> Report {
        let key = FillKey { trade: id.parse().unwrap(), venue_order_id: "28".parse().unwrap() };
        let fill = Fill {
            quantity: Decimal::ONE,
            price: Decimal::ONE,
            quote_quantity: None,
            realized_profit: None,
            is_bust: false,
            commission: None,
            maker: None,
            venue_ms,
        };
        report(Fact::Trades(vec![(key, fill)]))
    }

    /// Returns the reports of the answer to an order that is filled at once.
    fn answer() -> Vec<Report> {
        vec![status(VenueStatus::Filled, 1), trade("56", None)]
    }

    /// Returns the reports of the events `NEW` and `TRADE` of that order.
    fn events() -> Vec<Report> {
        vec![status(VenueStatus::Open, 0), status(VenueStatus::Filled, 1), trade("56", Some(7))]
    }

    /// Returns reports that differ in their fact, and in each field that can be news.
    fn variants() -> Vec<Report> {
        let mut reports = vec![trade("56", None), trade("56", Some(7)), trade("57", Some(7))];
        for venue_status in [VenueStatus::Open, VenueStatus::Filled, VenueStatus::Canceled] {
            reports.extend([0, 1, 2].map(|cumulative| status(venue_status.clone(), cumulative)));
        }

        let vary = |report: Report| {
            [
                Report { venue_ms: Some(8), ..report.clone() },
                Report { venue_order_id: Some("29".parse().unwrap()), ..report.clone() },
                Report { terms: report.terms.as_ref().and(terms(2)), ..report.clone() },
                report,
            ]
        };
        reports.into_iter().flat_map(vary).collect()
    }

    fn evidence(report: &Report) -> Evidence {
        Evidence::of(report, FeatureLevel::default())
    }

    #[test]
    fn outdated_report_adds_only_acknowledgement() {
        assert!(is_outdated(&status(VenueStatus::Open, 0), &evidence(&status(VenueStatus::Filled, 1))));

        for logged in variants() {
            let known = evidence(&logged);
            for report in variants().iter().filter(|report| is_outdated(report, &known)) {
                let mut acknowledged = Evidence { acknowledged: true, ..known.clone() };
                assert!(known.is_alive() && !acknowledged.join(&evidence(report)), "{report:?} {logged:?}");
            }
        }
    }

    #[test]
    fn covered_report_needs_no_second_proposal() {
        for logged in variants() {
            let known = evidence(&logged);
            let in_flight: [Arc<[Report]>; 1] = [vec![logged.clone()].into()];
            for report in variants().iter().filter(|report| is_covered(report, &in_flight)) {
                let is_news = known.clone().join(&evidence(report));
                assert!(!is_news || is_outdated(report, &known), "{report:?} {logged:?}");
            }
        }
    }

    #[test]
    fn events_cover_the_whole_answer() {
        let proposals = Proposals::default();
        let _of_events = proposals.begin(events());
        let (of_answer, deferred) = proposals.begin(answer());
        assert!(of_answer.reports.is_empty());
        assert_eq!(deferred, answer());
    }

    #[test]
    fn answer_never_defers_fill_of_event() {
        let proposals = Proposals::default();
        let _of_answer = proposals.begin(answer());
        let (of_events, _) = proposals.begin(events());
        assert_eq!(of_events.reports.to_vec(), [trade("56", Some(7))]);
    }

    #[test]
    fn events_never_cover_each_other() {
        let proposals = Proposals::default();
        let (of_events, _) = proposals.begin(events());
        assert_eq!(of_events.reports.to_vec(), events());
    }

    /// A leader that is deposed drops the proposal of its events, whatever has become of it.
    #[test]
    fn dropped_proposal_ends_the_wait() {
        let proposals = Proposals::default();
        let (of_events, _) = proposals.begin(events());
        let deferred = answer();
        let mut wait = pin!(proposals.until_uncovered(&deferred));
        assert!(wait.as_mut().now_or_never().is_none());

        drop(of_events);
        assert!(wait.now_or_never().is_some());
    }
}
