//! Property tests of an order's reports: the result must not depend on their order or on repetitions.

use domain::orders::PositionSide;
use domain::orders::fill::Commission;
use domain::orders::fills::JoinedFills;
use domain::orders::order::Sender;
use domain::orders::report::{
    CancelOutcome, OrderName, Rejection, ReportSource, Terms, Text, UnknownCause, VenueStatus, Weight,
};
use domain::orders::{
    Authorization, Evidence, Fact, Fill, FillKey, Intent, Order, OrderId, OrderType, Report, Side, Status,
    TermAndTime, status,
};
use domain::{Decimal, Epoch, FeatureLevel, LeaseName, LogTime, Serial, Token};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

/// Number of random cases. Each has few reports with few different values, so that they often conflict, in
/// every way.
const CASES: u32 = 10_000;
const REPORTS_MAX: usize = 7;

/// Serials of the order's authorised cancels, and one that was not authorised.
const CANCELS: [u64; 2] = [3, 4];
const OTHER_CANCEL: u64 = 9;

const LEVEL: FeatureLevel = FeatureLevel::NEWEST;
const NOW: LogTime = LogTime::from_ms(1000);
const PRESENT: TermAndTime = TermAndTime { term: 1, now: NOW };

fn parsed<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("written as it should be")
}

/// Returns an authorised order to buy 2, with two pending cancels.
fn order() -> Order {
    let intent = Intent {
        key: parsed("k1"),
        account: parsed("main"),
        strategy: parsed("maker"),
        algorithm: parsed("maker-3"),
        trader: parsed("ada"),
        symbol: parsed("BTCUSDT"),
        side: Side::Buy,
        order_type: OrderType::Market,
        time_in_force: None,
        quantity: parsed("2"),
        price: None,
        stop_price: None,
        reduce_only: false,
        options: Default::default(),
        lease: LeaseName::new("desk").expect("a name"),
        token: Token::new(Epoch::default(), Serial(0)),
    };
    let mut order = Order::recorded(OrderId(Serial(1)), intent, NOW);
    let authorization = Authorization {
        serial: Serial(2),
        term: 1,
        at: NOW,
        sender: Sender::Bot,
        wall_ms: 0,
        window_ms: 2000,
    };
    order.authorize(authorization).expect("it is held");
    for cancel in CANCELS {
        order.cancel(Serial(cancel), PRESENT).expect("it has not ended");
    }
    order
}

/// Random number that makes a series of choices. Small numbers choose the first items, so that cases can
/// shrink.
struct Choices(u64);

impl Choices {
    /// Returns one of the items, and uses up a part of the number. An item that is listed twice is twice as
    /// likely.
    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        let count = choices.len() as u64;
        let choice = choices[(self.0 % count) as usize].clone();
        self.0 /= count;
        choice
    }

    /// Returns a quantity near the order's 2, or now and then an extreme one.
    fn quantity(&mut self) -> Decimal {
        let least = "0.000000000000000001";
        let greatest = "99999999999999999999";
        parsed(self.pick(&["1", "0.5", "0.5", "1", "1.0", "2", "2", least, greatest]))
    }

    fn rejection(&mut self) -> Rejection {
        Rejection { code: Text::new(self.pick(&["-2010", "-1013"])), message: Text::default() }
    }

    /// Returns a fill. There are only three trade ids, so the same trade often comes with other details.
    fn trade(&mut self) -> (FillKey, Fill) {
        let key = FillKey {
            trade: parsed(self.pick(&["t1", "t2", "t3"])),
            venue_order_id: parsed(self.pick(&["v1", "v1", "v1", "v2"])),
        };
        let fee = |amount| Some(Commission { amount: parsed(amount), asset: parsed("BNB") });
        let fill = Fill {
            quantity: self.quantity(),
            price: parsed(self.pick(&["100", "100", "100", "99"])),
            quote_quantity: self.pick(&[None, None, Some(parsed("100")), Some(parsed("99.5"))]),
            is_bust: self.pick(&[false, false, false, false, true]),
            commission: self.pick(&[None, fee("0.1"), fee("0.1"), fee("0.2")]),
            maker: self.pick(&[None, Some(true), Some(true), Some(false)]),
            venue_ms: self.pick(&[None, Some(0), Some(1)]),
            realized_profit: None,
        };
        (key, fill)
    }

    fn status(&mut self) -> Fact {
        let status = match self.pick(&[0, 1, 2, 3, 4]) {
            0 => VenueStatus::Open,
            1 => VenueStatus::Filled,
            2 => VenueStatus::Canceled,
            3 => VenueStatus::Expired(Text::new(self.pick(&["IOC", "STP"]))),
            _ => VenueStatus::Rejected(self.rejection()),
        };
        let cumulative = if self.pick(&[true, false]) { Decimal::ZERO } else { self.quantity() };
        Fact::Status { status, cumulative }
    }

    fn cancel(&mut self) -> Fact {
        let cancel = Serial(self.pick(&[CANCELS[0], CANCELS[1], OTHER_CANCEL]));
        let outcome = match self.pick(&[0, 1, 2]) {
            0 => CancelOutcome::Unknown,
            1 => CancelOutcome::Refused(self.rejection()),
            _ => CancelOutcome::Done,
        };
        Fact::Cancel { cancel, outcome }
    }

    fn fact(&mut self) -> Fact {
        match self.pick(&[0, 1, 1, 1, 1, 2, 2, 2, 2, 3, 4, 5, 6, 7, 7]) {
            0 => Fact::Acknowledged,
            1 => self.status(),
            2 => Fact::Trades((0..self.pick(&[1, 2])).map(|_| self.trade()).collect()),
            3 => Fact::Refused(self.rejection()),
            4 => Fact::Unknown(self.pick(&UnknownCause::ALL)),
            5 => Fact::Absent,
            6 => self
                .pick(&[None, Some("killed"), Some("late")])
                .map(Text::new)
                .map_or(Fact::NotSent, Fact::Withheld),
            _ => self.cancel(),
        }
    }

    /// Returns the order's terms as a report describes them: mostly none, and sometimes with the wrong side.
    fn terms(&mut self) -> Option<Terms> {
        let side =
            self.pick(&[None, None, None, None, None, Some(Side::Buy), Some(Side::Buy), Some(Side::Sell)])?;
        let quantity = self.pick(&[false, true]).then(|| self.quantity());
        Some(Terms {
            side,
            order_type: None,
            time_in_force: None,
            quantity,
            price: None,
            position_side: PositionSide::Both,
            conditions: Default::default(),
        })
    }

    fn report(mut self, by: &[ReportSource]) -> Report {
        Report {
            account: parsed("main"),
            symbol: parsed("BTCUSDT"),
            order: OrderName::Id(OrderId(Serial(1))),
            by: self.pick(by),
            fact: self.fact(),
            venue_ms: self.pick(&[None, Some(0), Some(1), Some(2)]),
            venue_order_id: self
                .pick(&[None, None, None, None, Some("v1"), Some("v1"), Some("v2")])
                .map(parsed),
            client_id: None,
            created_ms: None,
            terms: self.terms(),
        }
    }
}

/// Generates a report about the order from one of these sources.
pub(crate) fn report(by: &'static [ReportSource]) -> impl Strategy<Value = Report> {
    any::<u64>().prop_map(move |number| Choices(number).report(by))
}

pub(crate) const ANYONE: &[ReportSource] = &[ReportSource::Venue, ReportSource::Venue, ReportSource::Bot];

/// Generates reports, and the same ones shuffled and partly repeated.
fn reports_and_shuffled() -> impl Strategy<Value = (Vec<Report>, Vec<Report>)> {
    let places = vec(any::<Index>(), REPORTS_MAX..REPORTS_MAX + 4);
    (vec(report(ANYONE), 1..=REPORTS_MAX), places).prop_map(|(reports, places)| {
        // Insert every report at a random position, and then some random ones again.
        let mut repeated: Vec<Report> = Vec::new();
        for (number, place) in places.iter().enumerate() {
            let report = reports.get(number).unwrap_or_else(|| place.get(&reports));
            repeated.insert(place.index(repeated.len() + 1), report.clone());
        }
        (reports, repeated)
    })
}

/// Applies reports to the order. Checks that each counts as new exactly when it changes the order.
fn order_after(reports: &[Report]) -> Order {
    let mut order = order();
    for (serial, report) in (10..).zip(reports) {
        assert_eq!(report.faults(), []);
        let before = (order.venue.clone(), order.hints.clone());
        let is_news = order.is_news(report, LEVEL);
        let has_changed = order.report(report, Weight::Hint, Serial(serial), NOW, LEVEL);
        assert_eq!(has_changed, (&before.0, &before.1) != (&order.venue, &order.hints));
        assert!(report.by == ReportSource::Bot || is_news == has_changed);
        assert_eq!(order.revision == Serial(serial), has_changed);
    }
    order
}

/// Returns everything that is derived from an order.
fn derived_facts(order: &Order) -> impl PartialEq + std::fmt::Debug + use<> {
    let evidence = (order.venue.digest(), order.hints.digest(), order.evidence().digest());
    let summary = (order.status(PRESENT), order.flags(), order.contradictions(), order.is_settled());
    let numbers = (order.open_quantity(), order.net_filled(), order.average_price());
    (evidence, summary, numbers)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(CASES))]

    #[test]
    fn report_order_and_repetition_change_nothing((reports, repeated) in reports_and_shuffled()) {
        prop_assert_eq!(derived_facts(&order_after(&reports)), derived_facts(&order_after(&repeated)));
    }

    /// Such reports are logged without a request id, so a copy can follow any later report.
    #[test]
    fn copy_of_idempotent_fact_changes_nothing(
        reports in vec(report(&[ReportSource::Venue]), 1..=REPORTS_MAX),
        has_ended in any::<bool>(),
    ) {
        let mut order = order_after(&reports);
        let fact = if has_ended { Fact::Ended } else { Fact::Forgotten };
        order.report(&Report { fact, ..reports[0].clone() }, Weight::Hint, Serial(100), NOW, LEVEL);

        for copy in reports.iter().filter(|report| report.fact.is_idempotent()) {
            prop_assert!(!order.report(copy, Weight::Hint, Serial(101), NOW, LEVEL), "{:?}", copy);
        }
    }

    /// The join is commutative and idempotent, and gives the same as one series of all reports.
    #[test]
    fn joined_evidence_equals_applying_all_reports(
        mine in vec(report(ANYONE), 0..4),
        other in vec(report(ANYONE), 0..4),
    ) {
        let evidence_of = |reports: &[Report]| reports.iter().fold(Evidence::default(), |mut evidence, report| {
            evidence.join(&Evidence::of(report, LEVEL));
            evidence
        });
        let (mut forth, mut back) = (evidence_of(&mine), evidence_of(&other));
        forth.join(&evidence_of(&other));
        back.join(&evidence_of(&mine));
        prop_assert_eq!(&forth, &back);
        prop_assert_eq!(forth.digest(), evidence_of(&[mine, other].concat()).digest());
        prop_assert!(!forth.join(&back), "joining known evidence changes nothing");
    }

    /// Without hints, the venue's evidence alone decides.
    #[test]
    fn settled_means_closed_with_all_fills(reports in vec(report(&[ReportSource::Venue]), 0..=REPORTS_MAX)) {
        let order = order_after(&reports);
        let flags = order.flags();
        let is_complete = order.status(PRESENT).is_terminal() && !flags.fills_pending && !flags.quarantined;
        prop_assert_eq!(order.is_settled(), is_complete);
    }

    /// The status holds whatever its quantity is, and whatever other end is reported.
    #[test]
    fn reported_fill_status_outranks_all_reports(reports in vec(report(ANYONE), 0..=REPORTS_MAX)) {
        let mut order = order_after(&reports);
        let fact = Fact::Status { status: VenueStatus::Filled, cumulative: Decimal::ONE };
        let report = Report::of(&order, ReportSource::Venue, fact);
        order.report(&report, Weight::Hint, Serial(20), NOW, LEVEL);
        prop_assert_eq!(order.status(PRESENT), Status::Filled);
    }

    /// An order that was open at the venue never becomes rejected or never placed, and a settled order has no
    /// open quantity.
    #[test]
    fn later_reports_never_hide_earlier_ones(reports in vec(report(ANYONE), 1..=REPORTS_MAX)) {
        let mut was_shown = false;
        let mut fill_count = 0;
        let mut order = order();
        for report in &reports {
            order.report(report, Weight::Hint, Serial(10), NOW, LEVEL);
            let (evidence, flags, status) = (order.evidence(), order.flags(), order.status(PRESENT));
            was_shown |= evidence.is_alive();
            let never_at_venue = [Status::Rejected, Status::NeverPlaced, Status::Denied, Status::SubmitUnknown];
            prop_assert!(!was_shown || !never_at_venue.contains(&status), "{status} after it lived");
            prop_assert!(evidence.fills.len() >= fill_count, "no fill is ever lost");
            fill_count = evidence.fills.len();
            if order.is_settled() {
                prop_assert!(status.is_terminal() && !flags.quarantined && !flags.fills_pending);
                let Evidence { fills, .. } = &order.venue;
                let net = fills.traded().saturating_minus(fills.busted());
                prop_assert_eq!(order.filled_quantity(), net, "every part of it is a fill of the venue's");
            }
        }
    }

    /// After any reports, an operator's resolution leaves the order not unresolved, and with the same filled
    /// quantity. A resolved order is either settled or can still be canceled.
    #[test]
    fn resolution_ends_every_difference(
        reports in vec(report(ANYONE), 1..=REPORTS_MAX),
        is_forgotten: bool,
        is_gateway: bool,
    ) {
        let mut order = order_after(&reports);
        let sender = if is_gateway { Sender::Cluster } else { Sender::Bot };
        order.authorization = order.authorization.map(|authorization| Authorization { sender, ..authorization });
        if is_forgotten {
            let report = Report::of(&order, ReportSource::Venue, Fact::Forgotten);
            order.report(&report, Weight::Hint, Serial(20), NOW, LEVEL);
        }

        // Long after the order could still appear at the venue.
        let later = TermAndTime { now: NOW.plus_ms(60_000), ..PRESENT };
        let filled = order.filled_quantity();
        let is_resolved = order.resolve(Text::new("checked"), Serial(21), later).is_ok();
        prop_assert!(!order.is_unresolved(later));
        prop_assert!(!is_gateway || !status::is_unresolved(&order, &order.venue, later));
        prop_assert_eq!(order.filled_quantity(), filled);
        if is_resolved {
            prop_assert_eq!(order.settled_at.is_some(), order.cancel(Serial(22), later).is_err());
        }
    }

    /// A node that has restarted computes sums and the union of both sides at once, the others fill by fill.
    #[test]
    fn running_sums_equal_restored_ones(reports in vec(report(ANYONE), 1..=3 * REPORTS_MAX)) {
        let order = order_after(&reports);
        let restored = Order { joined_fills: JoinedFills::default(), ..order.clone() };
        prop_assert_eq!(derived_facts(&restored), derived_facts(&order));
        let fills = &order.evidence().fills;
        let trades = fills.iter().filter(|(_, fill)| !fill.is_bust);
        prop_assert_eq!(fills.traded(), trades.fold(Decimal::ZERO, |sum, (_, fill)| sum.saturating_plus(fill.quantity)));
    }

    /// Reports of an untrusted bot are only hints: they leave the venue's evidence empty, and the order can
    /// still be canceled.
    #[test]
    fn bot_reports_never_settle_an_order(reports in vec(report(&[ReportSource::Bot]), 1..=REPORTS_MAX)) {
        let order = order_after(&reports);
        prop_assert!(!order.is_settled());
        prop_assert_eq!(order.venue.digest(), Evidence::default().digest());
        prop_assert!(order.status_after(domain::orders::OrderRequest::Cancel, PRESENT).is_ok());
    }
}
