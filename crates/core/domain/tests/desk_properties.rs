//! Property tests of a desk: two states apply random orders and reports with few names, and must stay equal.
//!
//! One state is rebuilt from its snapshot now and then, and its *twin* never is. The tests at the end fill
//! the order store to its limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::Audit;
use domain::image::{Configured, Image, TradingRecords};
use domain::limits::{ORDERS_MAX, SETTLED_ORDERS_MAX};
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Replace, Submit};
use domain::orders::id::Tag;
use domain::orders::order::{Authorization, Denial, Sender};
use domain::orders::reason::{Mode, Reason};
use domain::orders::report::OrderName;
use domain::orders::report::Weight;
use domain::orders::table::Row;
use domain::orders::tombstone::{StrategyKey, Tombstone};
use domain::orders::{Fact, Filter, Intent, Order, OrderId, Report, Side, Status, TermAndTime};
use domain::trading::PositionKey;
use domain::trading::account::AccountMode;
use domain::trading::command::TradingAction;
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::{Counters, Day, Draft, Subject};
use domain::{
    Action, Answer, Changes, Command, Digest, FeatureLevel, Guard, LogTime, Position, Serial, Stamp, State,
    Token, VenueOrderId,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::desk::{account, decimal, intent, lease_name, name, standard_draft, strategy};
use crate::order_properties::{ANYONE, report};

/// Number of random logs. Each has many commands.
const CASES: u32 = 128;

/// Returns the standard desk with these limits on `main`, and a direct account `direct` whose bots are
/// trusted. The strategy `mm` trades on both, and `mm2` only on `direct`.
pub(crate) fn draft(limits: Limits) -> Draft {
    let mut draft = standard_draft();
    let mut direct = account("direct", "sim");
    (direct.mode, direct.reconciliation) = (AccountMode::Direct, false);
    direct.bot_reports = Weight::Evidence;
    draft.accounts.push(direct);
    draft.accounts[0].limits = limits;
    draft.strategies.push(strategy("mm2", "direct", "desk"));
    draft.strategies[0].accounts.insert(name("direct"));
    draft
}

pub(crate) fn audit() -> Box<Audit> {
    let [actor, action, subject, reason] = ["ann", "act", "it", "drill"].map(str::to_owned);
    Box::new(Audit { wall_ms: 0, actor, action, subject, reason })
}

pub(crate) fn trading(action: TradingAction) -> Action {
    Action::Trading(Box::new(action))
}

/// Wraps a command on an order, with the wall time that a leader would set.
pub(crate) fn order(action: OrderAction) -> Action {
    let mut action = Action::Order(Box::new(action));
    action.resolve_wall_clock(1_764_500_000_000);
    action
}

/// Copy of the trading records, built only from the published changes.
#[derive(Default)]
struct Copy {
    configured: Option<Configured>,
    trading: TradingRecords,
    orders: BTreeMap<OrderId, Row>,
    tombstones: BTreeMap<StrategyKey, Tombstone>,
}

/// Applies changed rows to a table of the copy. `None` removes the row.
fn put<K: Ord, V>(table: &mut BTreeMap<K, V>, rows: Vec<(K, Option<V>)>) {
    for (name, row) in rows {
        match row {
            Some(row) => drop(table.insert(name, row)),
            None => drop(table.remove(&name)),
        }
    }
}

impl Copy {
    /// Applies the state's latest changes to the copy, and asserts that the copy then equals the state.
    fn follow(&mut self, state: &mut State) {
        let Changes { configured, trading, orders, tombstones, .. } = state.take_changes().into();
        self.configured = configured.or(self.configured.take());
        self.trading = trading.unwrap_or_else(|| std::mem::take(&mut self.trading));
        put(&mut self.orders, orders);
        put(&mut self.tombstones, tombstones);

        let image = state.image();
        assert_eq!((&self.configured, &self.trading), (&image.configured, &image.trading));
        assert!(self.orders.values().eq(&image.orders));
        assert!(self.tombstones.iter().eq(image.tombstones.iter().map(|(key, row)| (key, row))));
    }
}

/// Log in which each command is an entry of its own, with two states that apply it.
pub(crate) struct Log {
    pub(crate) state: State,
    twin: State,
    at: Position,
    orders: Vec<OrderId>,
    copy: Copy,
}

impl Log {
    /// Creates a log whose lease is held for a minute, with `main` reconciled.
    pub(crate) fn new(limits: Limits) -> Self {
        let stamp = Some(Stamp { term: 1, time: LogTime::ZERO });
        let at = Position { index: 0, offset: 0, term: 1, stamp };
        let (orders, copy) = (Vec::new(), Copy::default());
        let mut log = Self { state: State::default(), twin: State::default(), at, orders, copy };
        log.twin.track_changes(false);
        let tag = Tag::parse("desk").expect("four characters");
        log.apply(trading(TradingAction::Configure {
            draft: draft(limits),
            expected: None,
            tag,
            audit: audit(),
        }));
        log.apply(acquire());
        log.apply(trading(TradingAction::RecordReconciled { account: name("main"), term: 1 }));
        log
    }

    /// Applies an action to both states as the next entry, and asserts that they agree.
    pub(crate) fn apply(&mut self, action: Action) -> Answer {
        self.at.index += 1;
        let outcome = self.state.apply(self.at, Command::harmless(action.clone()));
        assert_eq!(outcome, self.twin.apply(self.at, Command::harmless(action)));
        assert_eq!(self.state.digest(), self.twin.digest());
        self.note(&outcome.answer);
        outcome.answer
    }

    /// Collects the ids of the orders in an answer, so that later steps can refer to them.
    fn note(&mut self, answer: &Answer) {
        match answer {
            Answer::All(answers) => answers.iter().for_each(|answer| self.note(answer)),
            Answer::Order(answer) => match **answer {
                OrderAnswer::Authorized { order, .. }
                | OrderAnswer::Held { order, .. }
                | OrderAnswer::Replacing { order, .. }
                | OrderAnswer::Reported { order } => self.orders.push(order),
                _ => {}
            },
            _ => {}
        }
    }

    /// Rebuilds the state from its image. A restart must not change anything.
    pub(crate) fn rebuild(&mut self) {
        let image = self.state.image();
        self.state = State::from_image(image.clone(), self.twin.digest()).expect("it is its own digest");
        assert_eq!(self.state.image(), image);
        assert_eq!(self.state.desk().exposures, self.twin.desk().exposures);
        assert_eq!(self.state.next_end(), self.twin.next_end());
        self.copy.follow(&mut self.twin);
    }

    /// Returns the present token of the lease `desk`, or 0 if it is free.
    pub(crate) fn token(&self) -> Token {
        let lease = self.state.lease(&lease_name("desk").key(), self.state.now()).unwrap_or_default();
        lease.map_or(Token::from_u64(0).expect("small"), |lease| lease.token)
    }

    /// Turns a random step into an action. Some names and tokens are wrong on purpose, and repeated choices
    /// are the likelier ones.
    fn action(&self, step: &Step) -> Action {
        let Step { kind, words, report, parts, .. } = step;
        // Each of the random bytes in `words` makes one choice.
        let choose =
            |number: usize, choices: &[&'static str]| choices[words[number] as usize % choices.len()];

        // One of the known orders, or an id that does not exist.
        let id = || {
            let place = words[0] as usize % (self.orders.len() + 1);
            self.orders.get(place).copied().unwrap_or(OrderId(Serial(999)))
        };
        let sender = if words[1].is_multiple_of(4) { Sender::Bot } else { Sender::Cluster };

        let submit = || Submit {
            intent: Intent {
                key: name(choose(0, &["a", "b", "c", "d", "e", "f", "1764500000000-a", "1764000000000-b"])),
                account: name(choose(2, &["main", "main", "main", "direct", "nobody"])),
                strategy: name(choose(3, &["mm", "mm", "mm", "mm", "mm2", "no"])),
                symbol: name(choose(4, &["BTCUSDT", "BTCUSDT", "BTCUSDT", "ETHUSDT"])),
                side: if words[5].is_multiple_of(2) { Side::Buy } else { Side::Sell },
                quantity: decimal(choose(6, &["1", "1", "2", "1000", "0.0001", "79228162514264337593"])),
                token: if words[7].is_multiple_of(8) {
                    Token::from_u64(1).expect("small")
                } else {
                    self.token()
                },
                ..intent()
            },
            sender,
            hold_ms: [0, 0, 1000, 3_600_000, u64::MAX][words[1] as usize % 5],
            wall_ms: None,
            state: Default::default(),
        };

        let subject = match words[0] % 6 {
            0 => Subject::All,
            1 => Subject::Venue(name("sim")),
            2 => Subject::Account(name("main")),
            3 => Subject::Strategy(name("mm")),
            4 => Subject::Symbol(name("BTCUSDT")),
            _ => Subject::Strategy(name("no")),
        };

        // The width of a range is the weight of its kind of action.
        match kind {
            0..=9 => order(OrderAction::Submit(submit())),
            10..=12 => {
                let by = match words[2] % 4 {
                    0 => Authority::Operator(audit()),
                    _ => Authority::Lease { lease: lease_name("desk"), token: self.token() },
                };
                order(OrderAction::Cancel(Cancel { order: id(), sender, by, wall_ms: None }))
            }
            13..=14 => order(OrderAction::Replace(Replace { cancel: id(), submit: submit() })),
            15..=26 => {
                let venue_order_id: Option<VenueOrderId> = report.venue_order_id.clone();
                let named = match (words[3] % 4, venue_order_id) {
                    (0, Some(id)) => OrderName::Venue(id),
                    _ => OrderName::Id(id()),
                };
                let account = name(choose(4, &["main", "main", "main", "direct"]));
                order(OrderAction::Report(Report { order: named, account, ..report.clone() }))
            }
            27 => trading(TradingAction::SetKillSwitch {
                subject,
                engaged: words[1].is_multiple_of(3),
                audit: audit(),
            }),
            28 => {
                let mode = Mode::ALL[words[1] as usize % Mode::ALL.len()];
                trading(TradingAction::SetMode { subject, mode, audit: audit() })
            }
            29 => trading(TradingAction::SetBreaker {
                venue: name(choose(2, &["sim", "sim", "no"])),
                forced_open: words[1].is_multiple_of(3),
                audit: audit(),
            }),
            30..=32 => {
                let account = name(choose(2, &["main", "main", "main", "nobody"]));
                trading(TradingAction::RecordReconciled { account, term: self.at.term })
            }
            33 => trading(TradingAction::RollDay(Day(words[0].into()))),
            34 => {
                let tag = Tag::parse("else").expect("four characters");
                let mut draft = draft(limits());
                if words[0].is_multiple_of(3) {
                    draft.accounts.remove(1);
                }
                trading(TradingAction::Configure { draft, expected: None, tag, audit: audit() })
            }
            35..=37 => acquire(),
            38 => Action::Release {
                key: lease_name("desk").key(),
                holder: b"bot".as_slice().into(),
                token: None,
                is_failure: false,
            },
            39..=40 => Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() },
            41..=43 => order(OrderAction::Resolve { order: id(), audit: audit() }),
            44 => order(OrderAction::Report(Report {
                order: OrderName::Id(id()),
                fact: Fact::Forgotten,
                ..report.clone()
            })),
            _ => {
                let actions = parts.iter().map(|part| self.action(part)).collect();
                let guard = Guard::Key { key: lease_name("desk").key(), as_of: self.state.serial() };
                Action::Transaction { guards: vec![guard], actions }
            }
        }
    }
}

fn acquire() -> Action {
    let holder = b"bot".as_slice().into();
    Action::Acquire { key: lease_name("desk").key(), holder, ttl_ms: 60_000, take_over: true }
}

/// Returns limits that random orders often reach.
fn limits() -> Limits {
    Limits {
        position_max: Some(decimal("5")),
        open_orders_max: Some(4),
        daily_notional_max: Some(decimal("1000")),
        duplicate_window_ms: Some(1),
        message_rate: Some(MessageRate { count: 20, per_ms: 1000 }),
        ..Limits::default()
    }
}

/// Random input from which [`Log::action`] makes an action.
#[derive(Clone, Debug)]
struct Step {
    /// Selects the action; 45 is a transaction of `parts`.
    kind: u8,
    words: [u8; 8],
    report: Report,
    /// Log time that passes before the step.
    ms: u64,
    is_new_term: bool,
    parts: Vec<Step>,
}

/// Generates a step. One in ten is a transaction of up to four others.
fn step() -> impl Strategy<Value = Step> {
    let times = select(vec![0, 0, 0, 0, 0, 0, 1, 1, 1000, 3000, 60_000, 86_400_000]);
    let alone = (0..45_u8, any::<[u8; 8]>(), report(ANYONE), times, prop::bool::weighted(0.03));
    let alone = alone.prop_map(|(kind, words, report, ms, is_new_term)| Step {
        kind,
        words,
        report,
        ms,
        is_new_term,
        parts: Vec::new(),
    });
    let alone = alone.boxed();
    (alone.clone(), prop::bool::weighted(0.1), vec(alone, 0..5)).prop_map(|(alone, is_transaction, parts)| {
        if is_transaction { Step { kind: 45, parts, ..alone } } else { alone }
    })
}

/// Formats the positions, including those whose sum has overflowed.
fn positions_of(state: &State) -> Vec<String> {
    let Counters { positions, .. } = state.trading().to_records().counters;
    positions.iter().map(|(key, position)| format!("{key:?} {position}")).collect()
}

/// Returns all that reports add up to: the positions, the counters, and the digests of each order's evidence.
fn traded(state: &State) -> (Vec<String>, Counters, Vec<(Digest, Digest)>) {
    let evidence = state.orders().iter().map(|order| (order.venue.digest(), order.hints.digest())).collect();
    (positions_of(state), state.trading().to_records().counters, evidence)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(CASES))]

    #[test]
    fn states_with_the_same_log_are_equal(steps in vec(step(), 1..60)) {
        let mut log = Log::new(limits());
        for (number, step) in steps.iter().enumerate() {
            log.at.term += u64::from(step.is_new_term);
            let time = log.state.now().plus_ms(step.ms);
            log.at.stamp = Some(Stamp { term: log.at.term, time });
            let action = log.action(step);
            log.apply(action);

            // No held order is past its deadline, and no order is in two states at once.
            let deadlines = log.state.orders().iter().filter_map(|order| order.held_until);
            prop_assert!(deadlines.min().is_none_or(|until| until > log.state.now()), "it waits too long");
            for order in log.state.orders().iter() {
                let present = TermAndTime { term: log.at.term, now: log.state.now() };
                prop_assert!(order.settled_at.is_none() || order.status(present).is_terminal());
                prop_assert!(order.authorization.is_none() || order.denial.is_none());
                prop_assert!(order.settled_at.is_none() || !order.is_unresolved(present), "{order:?}");
            }

            // The index by stage finds the same orders as a full scan.
            for status in Status::ALL {
                let filter = Filter { statuses: [status].into(), ..Filter::default() };
                let meets = |row: &&Row| filter.meets(row, TermAndTime { term: log.at.term, now: log.state.now() });
                let all = log.state.orders().iter().rev().filter(meets);
                let newest = OrderId(Serial(u64::MAX));
                let found = log.state.orders().before(newest, |stage| filter.may_match(stage));
                prop_assert!(found.filter(meets).eq(all), "some that are {status} are not found");
            }

            if number % 4 == 3 {
                log.rebuild();
            }
        }
        log.rebuild();
    }

    /// Two logs have the same two orders. One gets the reports in order, and the other shuffled and partly
    /// repeated. Both must end with the same positions and sums.
    #[test]
    fn sums_do_not_depend_on_report_order(
        reports in vec((report(ANYONE), any::<bool>()), 1..8),
        places in vec(any::<Index>(), 8..12),
        level in select(vec![FeatureLevel::UNRECORDED, FeatureLevel::NEWEST]),
    ) {
        let limits = Limits { long_only: Some(false), ..Limits::default() };
        let mut logs = [Log::new(limits.clone()), Log::new(limits)];
        for log in &mut logs {
            log.apply(Action::RaiseLevel { level, audit: audit() });
            for (key, side) in [("a", Side::Buy), ("b", Side::Sell)] {
                let intent = Intent { key: name(key), side, token: log.token(), ..intent() };
                let submit = Submit { intent, sender: Sender::Cluster, hold_ms: 0, wall_ms: None, state: Default::default() };
                log.apply(order(OrderAction::Submit(submit)));
            }
        }

        // The flag of each report chooses its order.
        let [first, second] = &mut logs;
        let ids = first.orders.clone();
        let reports: Vec<Action> = reports
            .into_iter()
            .map(|(report, is_second)| {
                let named = OrderName::Id(ids[usize::from(is_second)]);
                order(OrderAction::Report(Report { order: named, ..report }))
            })
            .collect();

        // Insert every report at a random position, and then some random ones again.
        let mut repeated: Vec<Action> = Vec::new();
        for (number, place) in places.iter().enumerate() {
            let report = reports.get(number).unwrap_or_else(|| place.get(&reports));
            repeated.insert(place.index(repeated.len() + 1), report.clone());
        }

        reports.into_iter().for_each(|report| _ = first.apply(report));
        repeated.into_iter().for_each(|report| _ = second.apply(report));
        prop_assert_eq!(traded(&first.state), traded(&second.state));
        prop_assert_eq!(first.state.desk().exposures, second.state.desk().exposures);
    }
}

/// Builds the state of an image without knowing its digest.
pub(crate) fn state_of(image: Image) -> State {
    match State::from_image(image.clone(), Digest(0)) {
        Ok(state) => state,
        Err(wrong) => State::from_image(image, wrong.computed).expect("this is its digest"),
    }
}

/// Returns an image with `count` settled or authorised orders, from order 1000 on.
fn image_with_orders(log: &Log, count: usize, is_settled: bool) -> Image {
    let mut image = log.state.image();
    let (at, sender) = (LogTime::ZERO, Sender::Cluster);
    image.orders = (1000..)
        .take(count)
        .map(|number| {
            let serial = Serial(number);
            let intent = Intent { key: name(&format!("many{number}")), ..intent() };
            let mut order = Order::recorded(OrderId(serial), intent, at);
            if is_settled {
                order.deny(Denial::Withdrawn, serial, at);
            } else {
                let authorization = Authorization { serial, term: 1, at, sender, wall_ms: 0, window_ms: 1 };
                order.authorize(authorization).expect("it was recorded");
            }
            Arc::new(order)
        })
        .collect();
    image.serial = Serial(1_000_000);
    image
}

fn submit(log: &Log, key: &str) -> Action {
    let intent = Intent { key: name(key), token: log.token(), ..intent() };
    order(OrderAction::Submit(Submit {
        intent,
        sender: Sender::Cluster,
        hold_ms: 0,
        wall_ms: None,
        state: Default::default(),
    }))
}

/// Returns whether an order was refused only because the store is full.
fn is_full(answer: &Answer) -> bool {
    let full = OrderAnswer::Refused { reasons: vec![Reason::Full] };
    *answer == Answer::Order(Box::new(full))
}

/// The store has room for one more order. A retry of that order needs no room.
#[test]
fn order_above_the_limit_is_refused() {
    let log = Log::new(Limits::default());
    let mut state = state_of(image_with_orders(&log, ORDERS_MAX - 1, false));
    let mut ask = |action| state.apply(log.at, Command::harmless(action)).answer;
    assert!(!is_full(&ask(submit(&log, "last"))));
    assert!(is_full(&ask(submit(&log, "more"))));
    assert!(!is_full(&ask(submit(&log, "last"))), "it is known");
    assert_eq!(state.orders().len(), ORDERS_MAX);
}

/// The store is full, and the strategy is long 1000. Purchases, which are entries, get half of its reserve.
/// Sales, which are exits, then get the other half.
#[test]
fn full_store_keeps_a_reserve_for_exits() {
    let log = Log::new(Limits::default());
    let mut image = Image { level: domain::level::RISK_RULES, ..image_with_orders(&log, ORDERS_MAX, false) };
    image.trading.counters.positions.insert(PositionKey::of(&intent()), decimal("1000").into());
    let mut state = state_of(image);
    let mut is_refused = |key: String, side| {
        let intent = Intent { key: name(&key), side, token: log.token(), ..intent() };
        let submit = OrderAction::Submit(Submit {
            intent,
            sender: Sender::Cluster,
            hold_ms: 0,
            wall_ms: Some(0),
            state: Default::default(),
        });
        is_full(&state.apply(log.at, Command::harmless(Action::Order(Box::new(submit)))).answer)
    };

    for side in [Side::Buy, Side::Sell] {
        let refused = (0..).position(|number| is_refused(format!("{side:?}{number}"), side));
        assert_eq!(refused, Some(domain::limits::RESERVED_ORDERS_MAX as usize / 2), "{side:?}");
    }
}

/// There are 72 settled orders too many, and a command archives at most 64. From this feature level on, the
/// second command of the same entry (`offset` 1) archives the rest.
#[test]
fn surplus_is_archived_with_each_command() {
    let log = Log::new(Limits::default());
    let image = image_with_orders(&log, SETTLED_ORDERS_MAX + 72, true);
    let mut state = state_of(Image { level: domain::level::KEY_EVICTION, ..image });
    for (offset, surplus) in [(0, 8), (1, 0), (2, 0)] {
        state.apply(Position { offset, ..log.at }, Command::harmless(Action::Tick));
        assert_eq!(state.orders().settled_count(), SETTLED_ORDERS_MAX + surplus);
    }
}

/// There are 72 settled orders too many, below the feature level `KEY_EVICTION`. Only the first command of an
/// entry (`offset` 0) archives, and at most 64.
#[test]
fn surplus_settled_orders_are_archived_early() {
    let log = Log::new(Limits::default());
    let mut state = state_of(image_with_orders(&log, SETTLED_ORDERS_MAX + 72, true));
    // Each entry archives a limited number, however many commands it has.
    for (offset, surplus) in [(0, 8), (1, 8), (0, 0), (0, 0)] {
        state.apply(Position { offset, ..log.at }, Command::harmless(Action::Tick));
        assert_eq!(state.orders().settled_count(), SETTLED_ORDERS_MAX + surplus);
    }
    assert_eq!((state.orders().len(), state.orders().tombstone_count()), (SETTLED_ORDERS_MAX, 72));
    assert!(state.orders().get(OrderId(Serial(1071))).is_none(), "the oldest went");
    assert!(state.orders().get(OrderId(Serial(1072))).is_some());
}
