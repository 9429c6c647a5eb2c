//! Requests that each status of an order allows, and the status that each request leads to.
//!
//! The table governs requests only: submit, cancel and replace. It must never be used to refuse a report,
//! because reports come late and in any order. [`status`](crate::orders::status) derives the status from
//! them, and the tests below check that function against a table of their own.

use crate::orders::status::Status::{self, *};

/// Request about an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OrderRequest {
    /// Sends the order to its venue.
    Submit,
    /// Cancels the order.
    Cancel,
    /// Cancels the order and places another one, as one command. Allowed only for an order that its venue has
    /// shown, or that was never sent: the cancel of an order in flight may arrive before the order does, and
    /// then both would live.
    Replace,
}

impl OrderRequest {
    pub const ALL: [Self; 3] = [Self::Submit, Self::Cancel, Self::Replace];
}

/// Status that each request leads to, by the current status, in the order of [`OrderRequest::ALL`]. `None`:
/// the request is refused. The rows are in the order of [`Status::ALL`], because [`next`] indexes them by the
/// status.
const TABLE: [(Status, [Option<Status>; 3]); 12] = [
    (Intent, [Some(Submitting), Some(Denied), Some(Denied)]),
    (Denied, [None, None, None]),
    (Submitting, [None, Some(PendingCancel), None]),
    (SubmitUnknown, [None, Some(PendingCancel), None]),
    (Open, [None, Some(PendingCancel), Some(PendingCancel)]),
    (PartiallyFilled, [None, Some(PendingCancel), Some(PendingCancel)]),
    (PendingCancel, [None, Some(PendingCancel), None]),
    (Filled, [None, None, None]),
    (Canceled, [None, None, None]),
    (Expired, [None, None, None]),
    (Rejected, [None, None, None]),
    (NeverPlaced, [None, None, None]),
];

/// Returns the status that a request leads to; `None` if the current status does not allow the request.
pub fn next(status: Status, request: OrderRequest) -> Option<Status> {
    let (_, next_by_request) = TABLE[status as usize];
    next_by_request[request as usize]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::orders::fill::{Fill, FillKey};
    use crate::orders::id::OrderId;
    use crate::orders::intent::{Intent, OrderType, Side, TimeInForce};
    use crate::orders::order::{Authorization, Order, Sender, TermAndTime};
    use crate::orders::reason::Reason;
    use crate::orders::report::{
        CancelOutcome, Fact, Rejection, Report, ReportSource, Text, UnknownCause, VenueStatus, Weight,
    };
    use crate::{Decimal, Epoch, FeatureLevel, LeaseName, LogTime, Serial, Token};

    const NOW: LogTime = LogTime::from_ms(1000);
    const PRESENT: TermAndTime = TermAndTime { term: 1, now: NOW };
    const CANCEL: Serial = Serial(9);

    /// Status of an order for 2 units after one report (the row), by its status before (the column). `!`
    /// marks an order that is then quarantined, because its reports contradict each other.
    const REPORTS: &str = "
                      INT  DEN  SUB  UNK  OPN  PAR  PEN  FIL  CAN  EXP  REJ  NEV
        acknowledged  OPN! OPN! OPN  OPN  OPN  PAR  PEN  FIL  CAN  EXP  OPN! OPN!
        open_1        PAR! PAR! PAR  PAR  PAR  PAR  PEN  FIL  CAN  EXP  PAR! PAR!
        trade_half    PAR! PAR! PAR  PAR  PAR  PAR  PEN  FIL  CAN  EXP  PAR! PAR!
        trade_2       FIL! FIL! FIL  FIL  FIL  FIL  FIL  FIL  FIL  FIL  FIL! FIL!
        filled_2      FIL! FIL! FIL  FIL  FIL  FIL  FIL  FIL  FIL  FIL  FIL! FIL!
        filled_1      FIL! FIL! FIL  FIL  FIL  FIL  FIL  FIL  FIL! FIL! FIL! FIL!
        canceled      CAN! CAN! CAN  CAN  CAN  CAN  CAN  FIL  CAN  CAN! CAN! CAN!
        expired       EXP! EXP! EXP  EXP  EXP  EXP  EXP  FIL  CAN! EXP  EXP! EXP!
        rejected      REJ  REJ  REJ  REJ  OPN! PAR! PEN! FIL! CAN! EXP! REJ  REJ
        refused       REJ  REJ  REJ  REJ  OPN! PAR! PEN! FIL! CAN! EXP! REJ  REJ
        unknown       UNK  DEN  UNK  UNK  OPN  PAR  PEN  FIL  CAN  EXP  REJ  NEV
        absent        NEV  NEV  NEV  NEV  OPN! PAR! PEN! FIL! CAN! EXP! REJ  NEV
        not_sent      DEN  DEN  DEN  DEN! OPN! PAR! PEN! FIL! CAN! EXP! REJ! NEV
        cancel_lost   INT  DEN  SUB  UNK  OPN  PAR  PEN  FIL  CAN  EXP  REJ  NEV
        cancel_no     INT  DEN  SUB  UNK  OPN  PAR  OPN  FIL  CAN  EXP  REJ  NEV
        cancel_done   CAN! CAN! CAN  CAN  CAN  CAN  CAN  FIL  CAN  CAN! CAN! CAN!
        bust_1        OPN! OPN! OPN! OPN! OPN! OPN  PEN! PAR  CAN! EXP! OPN! OPN!
    ";

    fn number(text: &str) -> Decimal {
        text.parse().unwrap()
    }

    /// Returns the fact of one trade at the price 100, or of its bust.
    fn trade(name: &str, quantity: &str, is_bust: bool) -> Fact {
        let key = FillKey { trade: name.parse().unwrap(), venue_order_id: "v1".parse().unwrap() };
        let quantity = number(quantity);
        let price = number("100");
        let fill = Fill {
            quantity,
            price,
            quote_quantity: None,
            is_bust,
            commission: None,
            maker: None,
            venue_ms: None,
            realized_profit: None,
        };
        Fact::Trades(vec![(key, fill)])
    }

    fn venue_status(status: VenueStatus, cumulative: &str) -> Fact {
        Fact::Status { status, cumulative: number(cumulative) }
    }

    fn cancel(outcome: CancelOutcome) -> Fact {
        Fact::Cancel { cancel: CANCEL, outcome }
    }

    /// Returns the fact of a row of [`REPORTS`].
    fn fact(name: &str) -> Fact {
        let rejection = Rejection { code: Text::new("-2010"), message: Text::default() };
        match name {
            "acknowledged" => Fact::Acknowledged,
            "open_1" => venue_status(VenueStatus::Open, "1"),
            "trade_half" => trade("late", "0.5", false),
            "trade_2" => trade("whole", "2", false),
            "filled_2" => venue_status(VenueStatus::Filled, "2"),
            "filled_1" => venue_status(VenueStatus::Filled, "1"),
            "canceled" => venue_status(VenueStatus::Canceled, "0"),
            "expired" => venue_status(VenueStatus::Expired(Text::new("IOC")), "0"),
            "rejected" => venue_status(VenueStatus::Rejected(rejection), "0"),
            "refused" => Fact::Refused(rejection),
            "unknown" => Fact::Unknown(UnknownCause::Timeout),
            "absent" => Fact::Absent,
            "not_sent" => Fact::NotSent,
            "cancel_lost" => cancel(CancelOutcome::Unknown),
            "cancel_no" => cancel(CancelOutcome::Refused(rejection)),
            "cancel_done" => cancel(CancelOutcome::Done),
            "bust_1" => trade("bust", "1", true),
            _ => panic!("no report is called {name}"),
        }
    }

    /// Adds a report of the venue to the order.
    fn add_report(order: &mut Order, fact: Fact) {
        let report = Report::of(order, ReportSource::Venue, fact);
        // The weight is that of the reports of bots, and has no effect on one of the venue.
        order.report(&report, Weight::Hint, Serial(10), NOW, FeatureLevel::NEWEST);
    }

    fn intent() -> Intent {
        Intent {
            key: "k1".parse().unwrap(),
            account: "main".parse().unwrap(),
            strategy: "maker".parse().unwrap(),
            algorithm: "a".parse().unwrap(),
            trader: "t".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            side: Side::Buy,
            order_type: OrderType::Limit,
            time_in_force: Some(TimeInForce::Gtc),
            quantity: number("2"),
            price: Some(number("100")),
            stop_price: None,
            reduce_only: false,
            options: Default::default(),
            lease: LeaseName::new("desk").unwrap(),
            token: Token::new(Epoch::default(), Serial(1)),
        }
    }

    fn authorization() -> Authorization {
        let sender = Sender::Cluster;
        Authorization { serial: Serial(8), term: 1, at: NOW, sender, wall_ms: 0, window_ms: 2000 }
    }

    /// Returns an order that has reached this status by the usual requests and reports.
    fn order_in(status: Status) -> Order {
        let mut order = Order::recorded(OrderId(Serial(7)), intent(), NOW);
        match status {
            Intent => return order,
            Denied => {
                order.cancel(CANCEL, PRESENT).unwrap();
                return order;
            }
            _ => order.authorize(authorization()).unwrap(),
        }

        let report_name = match status {
            Intent | Denied | Submitting => None,
            SubmitUnknown => Some("unknown"),
            Open | PendingCancel => Some("acknowledged"),
            PartiallyFilled => Some("open_1"),
            Filled => Some("trade_2"),
            Canceled => Some("canceled"),
            Expired => Some("expired"),
            Rejected => Some("refused"),
            NeverPlaced => Some("absent"),
        };
        if let Some(name) = report_name {
            add_report(&mut order, fact(name));
        }

        // `open_1` only states the filled quantity. This is the trade behind it.
        if status == PartiallyFilled {
            add_report(&mut order, trade("first", "1", false));
        }
        if status == PendingCancel {
            order.cancel(CANCEL, PRESENT).unwrap();
        }

        assert_eq!(order.status(PRESENT), status);
        order
    }

    fn abbreviation(status: Status) -> &'static str {
        match status {
            Intent => "INT",
            Denied => "DEN",
            Submitting => "SUB",
            SubmitUnknown => "UNK",
            Open => "OPN",
            PartiallyFilled => "PAR",
            PendingCancel => "PEN",
            Filled => "FIL",
            Canceled => "CAN",
            Expired => "EXP",
            Rejected => "REJ",
            NeverPlaced => "NEV",
        }
    }

    #[test]
    fn reports_lead_to_statuses_in_table() {
        let mut rows = REPORTS.lines().map(str::trim).filter(|row| !row.is_empty());
        let column_heads: Vec<&str> = rows.next().unwrap().split_whitespace().collect();
        assert_eq!(column_heads, Status::ALL.map(abbreviation));

        for row in rows {
            let mut cells = row.split_whitespace();
            let name = cells.next().unwrap();
            let found = Status::ALL.map(|status| {
                let mut order = order_in(status);
                add_report(&mut order, fact(name));
                let mark = if order.flags().quarantined { "!" } else { "" };
                format!("{}{mark}", abbreviation(order.status(PRESENT)))
            });
            assert_eq!(cells.collect::<Vec<_>>(), found, "{name}");
        }
    }

    /// Makes each request of an order in each status. It must lead to the status in [`TABLE`], or be refused
    /// and leave the status as it is.
    #[test]
    fn requests_lead_to_statuses_in_table() {
        assert_eq!(TABLE.map(|(status, _)| status), Status::ALL);
        for (status, leads_to) in TABLE {
            for (request, leads_to) in OrderRequest::ALL.into_iter().zip(leads_to) {
                let mut order = order_in(status);
                let result = match request {
                    OrderRequest::Submit => order.authorize(authorization()),
                    OrderRequest::Cancel => order.cancel(Serial(11), PRESENT).map(|_| ()),
                    // For the old order a replacement is a cancel, once the status allows it.
                    OrderRequest::Replace => order.status_after(request, PRESENT).map(|leads_to| {
                        assert_eq!(order.cancel(Serial(11), PRESENT), Ok(leads_to));
                    }),
                };
                assert_eq!(result, leads_to.map(|_| ()).ok_or(Reason::NotInState), "{status} {request:?}");
                assert_eq!(order.status(PRESENT), leads_to.unwrap_or(status), "{status} {request:?}");
            }
        }
    }

    #[test]
    fn closed_orders_allow_no_request() {
        for (status, leads_to) in TABLE {
            assert_eq!(status.is_terminal(), leads_to == [None; 3], "{status}");
        }
    }
}
