//! The allowance for exits of a strategy with many stops: if the cancel of a stop has passed, no message rate
//! refuses its successor, and yet the strategy gets no more than one order a second in the long run.
//!
//! Another strategy has used up the rate of the account, so every order of the bot needs the allowance.

use domain::limits::MESSAGE_RATE_MS_MAX;
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Replace, Submit};
use domain::orders::order::Sender;
use domain::orders::report::{Conditions, OrderName, Rejection, ReportSource, Terms, VenueStatus};
use domain::orders::{
    ClientOrderId, Fact, Intent, OrderId, OrderType, PositionSide, Reason, Report, Side, Tag,
};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::venue::Instrument;
use domain::{
    Action, Answer, Command, Decimal, Epoch, EpochShare, FeatureLevel, Position, Serial, Stamp, State,
    Symbol, Token,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::desk::{decimal, instrument, intent, lease_name, name, standard_draft, strategy};
use crate::desk_properties::{audit, order, trading};

/// The first four positions have three stops each, for a third of the position.
const POSITIONS: usize = 5;
const STOPS_PER_POSITION: usize = 3;
const STOPS: usize = (POSITIONS - 1) * STOPS_PER_POSITION;

/// The last position has no stop of its own, and the other strategy holds its symbol too.
const SHARED: usize = POSITIONS - 1;

/// Orders that the allowance admits at once.
const BURST: usize = 4;

/// Two orders use it up for the whole test.
const RATE: MessageRate = MessageRate { count: 2, per_ms: MESSAGE_RATE_MS_MAX };

/// The six stops are those of two positions.
#[test]
fn successors_leave_the_allowance_in_debt() {
    let mut desk = Desk::new();
    for stop in 0..6 {
        assert!(desk.cancel(stop));
    }
    for stop in 0..6 {
        assert!(desk.place(stop), "stop {stop}");
    }

    // Two of them were beyond the burst, and the next needs a second of its own.
    desk.wait(2_999);
    assert!(!desk.cancel(0));
    desk.wait(1);
    assert!(desk.cancel(0));
}

#[test]
fn cancel_reserves_one_sale_and_stop() {
    let mut desk = Desk::new();
    assert!(desk.cancel(0));
    desk.use_up_allowance();

    let take_profit =
        Intent { order_type: OrderType::TakeProfit, stop_price: Some(decimal("110")), ..stop_loss(0) };
    let purchase = Intent { side: Side::Buy, ..sale(0) };
    for other in [take_profit, purchase, stop_loss(1)] {
        assert_eq!(desk.submit(other.clone()), None, "{other:?}");
    }

    assert!(desk.submit(sale(0)).is_some());
    assert_eq!(desk.submit(sale(0)), None);

    assert!(desk.place(0));
    assert_eq!(desk.submit(stop_loss(0)), None);
}

#[test]
fn next_stop_ends_the_whole_reservation() {
    let mut desk = Desk::new();
    assert!(desk.cancel(0));
    desk.use_up_allowance();

    assert!(desk.place(0));
    assert_eq!(desk.submit(sale(0)), None);
}

#[test]
fn replaced_stop_leaves_reservation_alone() {
    let mut desk = Desk::new();
    assert!(desk.cancel(0));
    assert!(desk.replace(1, stop_loss(0)));

    desk.use_up_allowance();
    assert!(!desk.replace(2, stop_loss(0)));
    assert!(desk.place(0));
}

#[test]
fn replacement_by_sale_reserves_next_stop() {
    let mut desk = Desk::new();
    assert!(desk.replace(0, sale(0)));

    desk.use_up_allowance();
    assert!(desk.place(0));
}

#[test]
fn other_strategy_leaves_restored_reservation_alone() {
    let mut desk = Desk::new();
    assert!(desk.cancel_restored_stop());
    desk.use_up_allowance();

    assert!(desk.submit(stop_of_other_strategy()).is_some());
    assert!(desk.submit(stop_loss(SHARED)).is_some());
    assert_eq!(desk.submit(stop_loss(SHARED)), None);
}

/// Otherwise each repetition of the cancel would buy more orders.
#[test]
fn restored_stop_stays_without_allowance() {
    let mut desk = Desk::new();
    desk.use_up_allowance();
    assert!(!desk.cancel_restored_stop());
}

/// The bot's sale comes while the exchange still has the stop.
#[test]
fn repeated_cancel_renews_one_reservation() {
    let newest = STOPS_PER_POSITION - 1;
    let mut desk = Desk::new();
    assert!(desk.request_cancel(newest));
    assert!(desk.submit(sale(0)).is_some());

    assert!(desk.request_cancel(newest));
    assert!(desk.cancel(newest));
    desk.use_up_allowance();
    assert!(desk.submit(sale(0)).is_some());
    assert!(desk.place(newest));
    assert_eq!(desk.submit(stop_loss(0)), None);
}

/// The exchange leaves the first cancel unanswered while the bot moves the stop's successors.
#[test]
fn repeated_cancels_do_not_pile_up_reservations() {
    let newest = STOPS_PER_POSITION - 1;
    let mut desk = Desk::new();
    let pending = desk.stops[newest].unwrap();
    assert!(desk.request_cancel(newest));

    for _ in 0..3 {
        assert!(desk.place(newest));
        desk.wait(1_000);
        assert!(desk.cancel(newest));
        assert!(desk.cancel_order(pending));
        assert_eq!(desk.passes(), 1);
    }
}

#[test]
fn failed_sale_leaves_no_reservation_behind() {
    let mut desk = Desk::new();
    let replace = Replace { cancel: desk.stops[0].unwrap(), submit: desk.submission(sale(0)) };
    let OrderAnswer::Replacing { order, .. } = desk.request(OrderAction::Replace(replace)) else {
        panic!("the replacement was not authorised");
    };
    desk.report(order, VenueStatus::Rejected(Rejection::default()));
    assert_eq!(desk.passes(), 1);

    assert!(desk.replace(0, stop_loss(0)));
    assert_eq!(desk.passes(), 0);
}

#[derive(Clone, Debug)]
enum Step {
    /// The bot cancels the chosen stops, as far as they rest.
    Cancel([bool; STOPS]),
    /// The bot places the chosen stops, as far as it has canceled them.
    Place([bool; STOPS]),
    /// The bot cancels a stop in order to sell.
    Exit(usize),
    /// The bot offers a part of a position.
    Sell(usize),
    /// The bot moves a stop in one request.
    Replace(usize),
    /// The bot replaces a stop by a sale.
    ReplaceBySale(usize),
    StopOfOtherStrategy,
    WaitMs(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => any::<[bool; STOPS]>().prop_map(Step::Cancel),
        3 => any::<[bool; STOPS]>().prop_map(Step::Place),
        1 => (0..STOPS).prop_map(Step::Exit),
        2 => (0..POSITIONS).prop_map(Step::Sell),
        2 => (0..STOPS).prop_map(Step::Replace),
        1 => (0..STOPS).prop_map(Step::ReplaceBySale),
        1 => Just(Step::StopOfOtherStrategy),
        2 => (0..2_000_u64).prop_map(Step::WaitMs),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_rate_refuses_a_successor(steps in vec(step(), 1..60)) {
        let mut desk = Desk::new();
        prop_assert!(desk.cancel_restored_stop());

        for step in steps {
            desk.take(step);

            // The debt is at most a sale and a stop for each stop, the restored one included.
            let seconds = (desk.state.now().as_ns() / 1_000_000_000) as usize;
            prop_assert!(desk.orders_beyond_rate <= BURST + 2 * (STOPS + 1) + seconds);
        }
        prop_assert!(desk.submit(stop_loss(SHARED)).is_some(), "the restored stop has no successor");
    }
}

fn symbol(position: usize) -> Symbol {
    name(&format!("C{position}USDT"))
}

fn sale(position: usize) -> Intent {
    Intent { symbol: symbol(position), side: Side::Sell, ..intent() }
}

fn stop_loss(position: usize) -> Intent {
    Intent {
        order_type: OrderType::StopLoss,
        time_in_force: None,
        price: None,
        stop_price: Some(decimal("90")),
        ..sale(position)
    }
}

fn stop_of_other_strategy() -> Intent {
    Intent { strategy: name("grid"), ..stop_loss(SHARED) }
}

fn configure(message_rate: Option<MessageRate>) -> Action {
    let coin = |position: usize| Instrument { base: name(&format!("C{position}")), ..instrument() };

    let mut draft = standard_draft();
    draft.venues[0].symbols = (0..POSITIONS).map(|position| (symbol(position), coin(position))).collect();
    draft.accounts[0].limits = Limits { message_rate, ..Limits::default() };
    draft.strategies.push(strategy("grid", "main", "desk"));
    for strategy in &mut draft.strategies {
        strategy.protect_positions = true;
    }
    trading(TradingAction::Configure { draft, expected: None, tag: Tag::of(0), audit: audit() })
}

struct Desk {
    state: State,
    /// The stops that rest at the exchange, by their number.
    stops: [Option<OrderId>; STOPS],
    /// Orders of the bot, without those of the other strategy.
    orders_beyond_rate: usize,
}

impl Desk {
    /// Returns a desk whose stops all rest, with no room in the rate and a full allowance.
    fn new() -> Self {
        let mut desk = Self { state: State::default(), stops: [None; STOPS], orders_beyond_rate: 0 };
        let key = lease_name("desk").key();
        let holder = b"bot".as_slice().into();
        desk.apply(0, Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() });
        desk.apply(0, Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() });
        desk.apply(0, configure(None));
        desk.apply(0, Action::Acquire { key, holder, ttl_ms: RATE.per_ms, take_over: false });
        desk.apply(0, trading(TradingAction::RecordReconciled { account: name("main"), term: 1 }));

        let with_stops = (0..SHARED).map(|position| ("mm", position, STOPS_PER_POSITION as u64));
        for (strategy, position, coins) in with_stops.chain([("mm", SHARED, 100), ("grid", SHARED, 100)]) {
            let adjustment = Adjustment {
                account: name("main"),
                symbol: symbol(position),
                position_side: PositionSide::Both,
                from: None,
                to: Some(name(strategy)),
                quantity: Decimal::from(coins),
                price: Some(decimal("100")),
            };
            desk.apply(0, trading(TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }));
        }
        for stop in 0..STOPS {
            assert!(desk.place(stop));
        }

        desk.apply(0, configure(Some(RATE)));
        for _ in 0..RATE.count {
            let purchase = Intent { strategy: name("grid"), side: Side::Buy, ..sale(0) };
            assert!(desk.submit(purchase).is_some());
        }
        Self { orders_beyond_rate: 0, ..desk }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Cancel(chosen) => {
                for stop in (0..STOPS).filter(|stop| chosen[*stop]) {
                    self.cancel(stop);
                }
            }
            Step::Place(chosen) => {
                for stop in (0..STOPS).filter(|stop| chosen[*stop]) {
                    assert!(self.stops[stop].is_some() || self.place(stop), "stop {stop} has no successor");
                }
            }
            Step::Exit(stop) => {
                if self.cancel(stop) {
                    assert!(
                        self.submit(sale(stop / STOPS_PER_POSITION)).is_some(),
                        "stop {stop} has no exit"
                    );
                }
            }
            Step::Sell(position) => _ = self.submit(sale(position)),
            Step::Replace(stop) => _ = self.replace(stop, stop_loss(stop / STOPS_PER_POSITION)),
            Step::ReplaceBySale(stop) => _ = self.replace(stop, sale(stop / STOPS_PER_POSITION)),
            Step::StopOfOtherStrategy => _ = self.submit(stop_of_other_strategy()),
            Step::WaitMs(ms) => self.wait(ms),
        }
    }

    fn wait(&mut self, ms: u64) {
        self.apply(ms, Action::Tick);
    }

    fn use_up_allowance(&mut self) {
        for _ in 0..BURST {
            self.submit(sale(SHARED));
        }
        assert_eq!(self.submit(sale(SHARED)), None);
    }

    /// Returns whether the cancel of a stop passes. The exchange then carries it out.
    fn cancel(&mut self, stop: usize) -> bool {
        let has_passed = self.request_cancel(stop);
        if let Some(id) = self.stops[stop].take_if(|_| has_passed) {
            self.report(id, VenueStatus::Canceled);
        }
        has_passed
    }

    /// Returns whether a stop rests, and its cancel is authorised.
    fn request_cancel(&mut self, stop: usize) -> bool {
        let Some(id) = self.stops[stop] else { return false };
        self.cancel_order(id)
    }

    /// Finds a restored stop in the shared symbol, and returns whether its cancel passes. The exchange then
    /// carries it out.
    fn cancel_restored_stop(&mut self) -> bool {
        let lost = ClientOrderId { tag: Tag::of(0), epoch: Epoch::default(), order: OrderId(Serial(1)) };
        let terms = Terms {
            side: Side::Sell,
            order_type: Some(OrderType::StopLoss),
            time_in_force: None,
            quantity: Some(Decimal::ONE),
            price: None,
            position_side: PositionSide::Both,
            conditions: Conditions { stop_price: Some(decimal("90")), ..Conditions::default() },
        };
        let report = Report {
            account: name("main"),
            symbol: symbol(SHARED),
            order: OrderName::Client(lost),
            by: ReportSource::Venue,
            venue_ms: None,
            venue_order_id: Some(name("v1")),
            client_id: None,
            created_ms: None,
            terms: Some(terms),
            fact: Fact::Status { status: VenueStatus::Open, cumulative: Decimal::ZERO },
        };
        let OrderAnswer::Reported { order: id } = self.request(OrderAction::Report(report)) else {
            panic!("the restored stop was not recorded");
        };

        let has_passed = self.cancel_order(id);
        if has_passed {
            self.report(id, VenueStatus::Canceled);
        }
        has_passed
    }

    fn cancel_order(&mut self, id: OrderId) -> bool {
        let by = Authority::Lease { lease: lease_name("desk"), token: self.token() };
        let cancel = Cancel { order: id, sender: Sender::Cluster, by, wall_ms: None };
        matches!(self.request(OrderAction::Cancel(cancel)), OrderAnswer::Canceling { .. })
    }

    /// Returns whether a new stop with this number is authorised.
    fn place(&mut self, stop: usize) -> bool {
        self.stops[stop] = self.submit(stop_loss(stop / STOPS_PER_POSITION));
        self.stops[stop].is_some()
    }

    /// Returns the order if it is authorised. The exchange then confirms it.
    fn submit(&mut self, intent: Intent) -> Option<OrderId> {
        let is_of_bot = intent.strategy.as_str() == "mm";
        let submit = self.submission(intent);
        let OrderAnswer::Authorized { order, .. } = self.request(OrderAction::Submit(submit)) else {
            return None;
        };

        self.orders_beyond_rate += usize::from(is_of_bot);
        self.report(order, VenueStatus::Open);
        Some(order)
    }

    /// Returns whether a stop rests, and its replacement is authorised. The exchange then carries it out.
    fn replace(&mut self, stop: usize, intent: Intent) -> bool {
        let Some(old) = self.stops[stop] else { return false };
        let is_stop = intent.order_type.is_stop_loss();
        let replace = Replace { cancel: old, submit: self.submission(intent) };
        let OrderAnswer::Replacing { order, .. } = self.request(OrderAction::Replace(replace)) else {
            return false;
        };

        self.orders_beyond_rate += 1;
        self.report(old, VenueStatus::Canceled);
        self.report(order, VenueStatus::Open);
        self.stops[stop] = is_stop.then_some(order);
        true
    }

    /// Returns the request for an order, under a new key.
    fn submission(&self, intent: Intent) -> Submit {
        let key = name(&format!("k{}", self.state.serial()));
        let intent = Intent { key, token: self.token(), ..intent };
        Submit { intent, sender: Sender::Cluster, hold_ms: 0, wall_ms: None, state: Default::default() }
    }

    fn report(&mut self, id: OrderId, status: VenueStatus) {
        let order = self.state.orders().get(id).expect("the order was authorised");
        let fact = Fact::Status { status, cumulative: Decimal::ZERO };
        let report = Report::of(order, ReportSource::Venue, fact);
        self.request(OrderAction::Report(report));
    }

    /// Applies a request about an order, and asserts that nothing but the rate refuses it.
    fn request(&mut self, action: OrderAction) -> OrderAnswer {
        let Answer::Order(answer) = self.apply(0, order(action)) else { panic!("no answer about an order") };
        if let OrderAnswer::Refused { reasons } | OrderAnswer::Denied { reasons, .. } = &*answer {
            assert!(matches!(reasons[..], [Reason::MessageRate { .. }]), "{reasons:?}");
        }
        *answer
    }

    fn apply(&mut self, after_ms: u64, action: Action) -> Answer {
        let stamp = Some(Stamp { term: 1, time: self.state.now().plus_ms(after_ms) });
        self.state.apply(Position { index: 1, offset: 0, term: 1, stamp }, Command::harmless(action)).answer
    }

    fn passes(&self) -> usize {
        self.state.trading().to_records().protection.watches.values().map(|watch| watch.passes.len()).sum()
    }

    fn token(&self) -> Token {
        self.state.get(&lease_name("desk").key()).expect("the lease is held").token
    }
}
