//! Golden tests of format version 3, which adds orders and trading controls.
//!
//! The examples are encoded, and compared with a text file that has one line for each. It is the format on
//! disks, and must never change.

use std::sync::Arc;

use domain::deduplication::StoredOutcome;
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Replace, Signing, Submit};
use domain::orders::external::External;
use domain::orders::id::ClientOrderId;
use domain::orders::order::{Denial, Origin, Sender};
use domain::orders::reason::{Fault, Field, Limit, LimitScope, Mode, Reason, Scope};
use domain::orders::report::{
    CancelOutcome, Fact, OrderName, Report, ReportSource, Text, UnknownCause, VenueStatus,
};
use domain::orders::{Evidence, Order, OrderId};
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::configuration::{Day, Draft, Problem, Revision};
use domain::trading::scope::Subject;
use domain::trading::switch::SwitchResult;
use domain::{
    Action, Answer, Decimal, Digest, Epoch, HistoryEvent, HistoryRecord, Image, LogTime, Made, RequestId,
    Serial, Token,
};
use prost::Message;
use wire::log;

use crate::desk;
use crate::format::{entry_line, hex, state_lines};

fn submit() -> Submit {
    Submit {
        intent: desk::intent(),
        sender: Sender::Bot,
        hold_ms: 5,
        wall_ms: Some(-6),
        state: Default::default(),
    }
}

fn report(fact: Fact) -> Report {
    Report {
        account: desk::name("acc"),
        symbol: desk::name("BTC"),
        order: OrderName::Id(OrderId(Serial(3))),
        by: ReportSource::Venue,
        venue_ms: None,
        venue_order_id: None,
        client_id: None,
        created_ms: None,
        terms: None,
        fact,
    }
}

fn signing() -> Signing {
    let client =
        ClientOrderId { tag: desk::tag(), epoch: Epoch::new(1).expect("small"), order: OrderId(Serial(3)) };
    Signing { client_order_id: Some(client), wall_ms: -5, window_ms: 2000, cut_quantity: None }
}

/// Returns one example of each order command and of each fact in a report, with its name in the golden file.
fn order_actions() -> Vec<(&'static str, OrderAction)> {
    let token = Token::from_u64(9).expect("small");
    let cancel = |by| Cancel { order: OrderId(Serial(3)), sender: Sender::Cluster, by, wall_ms: Some(-6) };
    let by_lease = cancel(Authority::Lease { lease: desk::lease(), token });
    let described = Report {
        order: OrderName::Client(signing().client_order_id.expect("it is ours")),
        by: ReportSource::Bot,
        venue_ms: Some(7),
        venue_order_id: Some(desk::name("v1")),
        terms: Some(desk::terms()),
        ..report(Fact::Acknowledged)
    };
    let by_venue_name = Report { order: OrderName::Venue(desk::name("v1")), ..report(Fact::NotSent) };
    let mut actions = vec![
        ("submit", OrderAction::Submit(submit())),
        ("cancel-by-lease", OrderAction::Cancel(by_lease)),
        ("cancel-by-operator", OrderAction::Cancel(cancel(Authority::Operator(desk::audit())))),
        ("replace", OrderAction::Replace(Replace { cancel: OrderId(Serial(2)), submit: submit() })),
        ("acknowledged", OrderAction::Report(described)),
        ("not-sent", OrderAction::Report(by_venue_name)),
    ];

    let status = |status| Fact::Status { status, cumulative: desk::number("0.50") };
    let cancel = |outcome| Fact::Cancel { cancel: Serial(5), outcome };
    let facts = [
        ("open", status(VenueStatus::Open)),
        ("filled", status(VenueStatus::Filled)),
        ("canceled", status(VenueStatus::Canceled)),
        ("expired", status(VenueStatus::Expired(Text::new("GTD")))),
        ("rejected", status(VenueStatus::Rejected(desk::rejection()))),
        ("trades", Fact::Trades(vec![desk::trade()])),
        ("refused", Fact::Refused(desk::rejection())),
        ("unknown", Fact::Unknown(UnknownCause::NotUnderstood)),
        ("absent", Fact::Absent),
        ("cancel-unknown", cancel(CancelOutcome::Unknown)),
        ("cancel-refused", cancel(CancelOutcome::Refused(desk::rejection()))),
        ("cancel-done", cancel(CancelOutcome::Done)),
    ];
    actions.extend(facts.map(|(name, fact)| (name, OrderAction::Report(report(fact)))));
    actions
}

/// Returns one example of each trading command of version 3, with its name in the golden file.
fn trading_actions() -> Vec<(&'static str, TradingAction)> {
    let audit = desk::audit;
    let subject = || Subject::Venue(desk::name("sim"));
    vec![
        (
            "configure",
            TradingAction::Configure {
                draft: desk::draft(),
                expected: None,
                tag: desk::tag(),
                audit: audit(),
            },
        ),
        (
            "configure-expecting",
            TradingAction::Configure {
                draft: Draft::default(),
                expected: Some(Revision(7)),
                tag: desk::tag(),
                audit: audit(),
            },
        ),
        ("kill", TradingAction::SetKillSwitch { subject: subject(), engaged: true, audit: audit() }),
        ("mode", TradingAction::SetMode { subject: Subject::All, mode: Mode::Halted, audit: audit() }),
        (
            "breaker",
            TradingAction::SetBreaker { venue: desk::name("sim"), forced_open: true, audit: audit() },
        ),
        ("reconciled", TradingAction::RecordReconciled { account: desk::name("acc"), term: 2 }),
        ("roll-day", TradingAction::RollDay(Day(-2))),
    ]
}

/// Returns every reason to refuse an order that version 3 has.
fn reasons() -> Vec<Reason> {
    let number = desk::number;
    let scope = LimitScope::StrategySymbol;
    let faults = [
        Fault::Missing,
        Fault::NotOfThisType,
        Fault::NotPositive,
        Fault::Negative,
        Fault::Precision { step: number("0.1") },
        Fault::BelowMinimum { minimum: number("0.2") },
        Fault::AboveMaximum { maximum: number("0.3") },
        Fault::InTheFuture,
        Fault::NotOfThisVenue,
        Fault::WouldNotReduce,
        Fault::NotAsReplaced,
    ];

    // The fields from `Commission` on, and the limit `DailyLoss`, belong to later versions.
    let fields = Field::ALL.into_iter().filter(|field| *field < Field::Commission);
    let mut reasons: Vec<Reason> = fields.map(Reason::Unknown).collect();
    reasons.extend(faults.map(|fault| Reason::Invalid(Field::Price, fault)));
    reasons.extend(Scope::ALL.map(Reason::Killed));
    reasons.extend(Mode::ALL.map(|mode| Reason::Mode(Scope::All, mode)));
    reasons.extend(Limit::ALL.into_iter().filter(|limit| *limit != Limit::DailyLoss).map(|limit| {
        // A computed value can have more digits than a request allows.
        let found = Decimal::exact("9999999999999999999999999.50").expect("96 bits hold it");
        Reason::Limit { limit, scope, allowed: number("1"), found }
    }));
    let rate = |scope| Reason::MessageRate { scope, count: 1, per_ms: 2, retry_ms: 3 };
    reasons.extend(LimitScope::ALL.map(rate));
    reasons.extend([
        Reason::NotPermitted(Field::Symbol),
        Reason::AccountMode,
        Reason::WrongLease { expected: desk::lease() },
        Reason::LeaseFree,
        Reason::Fenced { current: Token::from_u64(9).expect("small") },
        Reason::BreakerOpen,
        Reason::Unreconciled,
        Reason::Duplicate { scope, window_ms: 1, age_ms: 2 },
        Reason::NoReferencePrice,
        Reason::DuplicateKey(OrderId(Serial(3))),
        Reason::KeyExpired,
        Reason::NotInState,
        Reason::Full,
    ]);
    reasons
}

/// Returns one example of each answer to an order command or a trading command, with its name in the golden
/// file.
fn answers() -> Vec<(&'static str, Answer)> {
    let order = OrderId(Serial(3));
    let orders = [
        ("authorized", OrderAnswer::Authorized { order, signing: signing() }),
        ("held", OrderAnswer::Held { order, reasons: vec![Reason::BreakerOpen] }),
        ("existing", OrderAnswer::Existing { order }),
        ("canceling", OrderAnswer::Canceling { order, attempt: Serial(5), signing: signing() }),
        (
            "canceling-external",
            OrderAnswer::Canceling {
                order,
                attempt: Serial(5),
                signing: Signing { client_order_id: None, ..signing() },
            },
        ),
        ("withdrawn", OrderAnswer::Withdrawn { order }),
        ("replacing", OrderAnswer::Replacing { canceled: OrderId(Serial(2)), order, signing: signing() }),
        ("denied", OrderAnswer::Denied { order, reasons: vec![Reason::LeaseFree] }),
        ("refused", OrderAnswer::Refused { reasons: reasons() }),
        ("reported", OrderAnswer::Reported { order }),
    ];
    let problem = Problem { at: "accounts".to_owned(), what: "w".to_owned() };
    let trading = [
        ("configured", TradingAnswer::Configured { changes: 4, revision: Revision(7) }),
        ("misconfigured", TradingAnswer::Misconfigured { problems: vec![problem] }),
        ("changed", TradingAnswer::Switched(SwitchResult::Changed)),
        ("unchanged", TradingAnswer::Switched(SwitchResult::Unchanged)),
        ("full", TradingAnswer::Switched(SwitchResult::Full)),
        ("unknown-subject", TradingAnswer::Unknown),
        ("stale", TradingAnswer::Stale),
        ("unexplained", TradingAnswer::Unexplained),
    ];
    let orders = orders.map(|(name, answer)| (name, Answer::Order(Box::new(answer))));
    let trading = trading.map(|(name, answer)| (name, Answer::Trading(Box::new(answer))));
    orders.into_iter().chain(trading).collect()
}

/// Returns an order that takes the other branches of the encoding than `desk::order()`: it is external and
/// denied, and has only hints.
fn denied_external_order(denial: Denial) -> Order {
    let origin = Origin::External(External::new(desk::name("acc"), desk::name("BTC")).into());
    Order {
        id: OrderId(Serial(8)),
        origin,
        authorization: None,
        denial: Some(denial),
        cancels: [].into(),
        venue: Evidence::default(),
        hints: desk::evidence().into(),
        settled_at: None,
        held_until: None,
        valuation: None,
        ..desk::order()
    }
}

/// Returns a state with a row of each kind that version 3 adds.
fn image() -> Image {
    let made = Made { serial: Serial(9), index: 5, term: 2 };
    let reported = OrderAnswer::Reported { order: OrderId(Serial(3)) };
    let stored_outcome = StoredOutcome {
        made,
        answer: Answer::Order(Box::new(reported)),
        until: LogTime::from_ms(41),
        fingerprint: None,
        is_lasting: false,
    };
    Image {
        outcomes: vec![(RequestId::Node { incarnation: 5, sequence: 1 }, stored_outcome)],
        configured: Some(desk::configured()),
        trading: desk::trading(),
        orders: vec![
            Arc::new(desk::order()),
            Arc::new(denied_external_order(Denial::Refused(vec![Reason::Full]))),
        ],
        tombstones: vec![desk::tombstone()],
        ..Image::default()
    }
}

#[test]
fn version_3_encoding_is_unchanged() {
    let orders = order_actions().into_iter().map(|(name, action)| (name, Action::Order(Box::new(action))));
    let trading =
        trading_actions().into_iter().map(|(name, action)| (name, Action::Trading(Box::new(action))));

    let mut encoded = String::new();
    for (name, action) in orders.chain(trading) {
        encoded.push_str(&entry_line(name, action));
    }
    for (name, answer) in answers() {
        encoded.push_str(&format!("{name} {}\n", hex(&log::Answer::from(&answer).encode_to_vec())));
    }
    encoded.push_str(&state_lines(&image(), Digest(0xab)));
    for denial in [Denial::Withdrawn, Denial::Expired] {
        let event = HistoryEvent::Order(Arc::new(denied_external_order(denial)));
        let record = HistoryRecord { serial: Serial(9), term: 2, time: LogTime::from_ms(1), event };
        encoded.push_str(&format!("order-record {}\n", hex(&wire::encode_history_record(&record))));
    }
    crate::format::assert_golden(&encoded, include_str!("format_3.txt"));
}
