//! The allowance for exits of a strategy with many stops: if the cancel of a stop has passed, no message rate
//! refuses its successor, and yet the strategy gets no more than one order a second in the long run.
//!
//! The *successor* of a stop is the bot's next stop or sale. Another strategy has used up the rate of the
//! account, so every order of the bot needs the allowance.

use domain::limits::MESSAGE_RATE_MS_MAX;
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Submit};
use domain::orders::order::Sender;
use domain::orders::report::{ReportSource, VenueStatus};
use domain::orders::{Fact, Intent, OrderId, OrderType, PositionSide, Reason, Report, Side, Tag};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::venue::Instrument;
use domain::{Action, Answer, Command, Decimal, FeatureLevel, Position, Stamp, State, Symbol, Token};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::desk::{decimal, instrument, intent, lease_name, name, standard_draft, strategy};
use crate::desk_properties::{audit, order, trading};

/// The first four positions have three stops each, for a third of the position. The last has none.
const POSITIONS: usize = 5;
const STOPS_PER_POSITION: usize = 3;
const STOPS: usize = (POSITIONS - 1) * STOPS_PER_POSITION;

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
fn cancel_reserves_one_stop_or_sale() {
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
    assert!(!desk.place(0));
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
    assert!(desk.place(newest));
    assert_eq!(desk.submit(stop_loss(0)), None);
}

#[derive(Clone, Debug)]
enum Step {
    /// The bot cancels the chosen stops, as far as they rest.
    Cancel([bool; STOPS]),
    /// The bot places the chosen stops, as far as it has canceled them.
    Place([bool; STOPS]),
    /// The bot sells a part of the position that has no stop.
    Sell,
    WaitMs(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => any::<[bool; STOPS]>().prop_map(Step::Cancel),
        3 => any::<[bool; STOPS]>().prop_map(Step::Place),
        1 => Just(Step::Sell),
        2 => (0..2_000_u64).prop_map(Step::WaitMs),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_rate_refuses_a_successor(steps in vec(step(), 1..60)) {
        let mut desk = Desk::new();
        for step in steps {
            desk.take(step);

            let seconds = (desk.state.now().as_ns() / 1_000_000_000) as usize;
            prop_assert!(desk.orders_beyond_rate <= BURST + STOPS + seconds);
        }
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

fn configure(message_rate: Option<MessageRate>) -> Action {
    let coin = |position: usize| Instrument { base: name(&format!("C{position}")), ..instrument() };

    let mut draft = standard_draft();
    draft.venues[0].symbols = (0..POSITIONS).map(|position| (symbol(position), coin(position))).collect();
    draft.accounts[0].limits = Limits { message_rate, ..Limits::default() };
    draft.strategies[0].protect_positions = true;
    draft.strategies.push(strategy("grid", "main", "desk"));
    trading(TradingAction::Configure { draft, expected: None, tag: Tag::of(0), audit: audit() })
}

struct Desk {
    state: State,
    /// The stops that rest at the exchange, by their number.
    stops: [Option<OrderId>; STOPS],
    orders_beyond_rate: usize,
}

impl Desk {
    /// Returns a desk whose stops all rest, with no room in the rate and a full allowance.
    fn new() -> Self {
        let mut desk = Self { state: State::default(), stops: [None; STOPS], orders_beyond_rate: 0 };
        let key = lease_name("desk").key();
        let holder = b"bot".as_slice().into();
        desk.apply(0, Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() });
        desk.apply(0, configure(None));
        desk.apply(0, Action::Acquire { key, holder, ttl_ms: RATE.per_ms, take_over: false });
        desk.apply(0, trading(TradingAction::RecordReconciled { account: name("main"), term: 1 }));

        for position in 0..POSITIONS {
            let coins = if position < POSITIONS - 1 { STOPS_PER_POSITION as u64 } else { 100 };
            let adjustment = Adjustment {
                account: name("main"),
                symbol: symbol(position),
                position_side: PositionSide::Both,
                from: None,
                to: Some(name("mm")),
                quantity: Decimal::from(coins),
                price: Some(decimal("100")),
            };
            desk.apply(0, trading(TradingAction::AdjustPosition { adjustment, audit: audit() }));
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
            Step::Sell => _ = self.submit(sale(POSITIONS - 1)),
            Step::WaitMs(ms) => self.wait(ms),
        }
    }

    fn wait(&mut self, ms: u64) {
        self.apply(ms, Action::Tick);
    }

    fn use_up_allowance(&mut self) {
        for _ in 0..BURST {
            self.submit(sale(POSITIONS - 1));
        }
        assert_eq!(self.submit(sale(POSITIONS - 1)), None);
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
        let intent =
            Intent { key: name(&format!("k{}", self.state.serial())), token: self.token(), ..intent };
        let submit =
            Submit { intent, sender: Sender::Cluster, hold_ms: 0, wall_ms: None, state: Default::default() };
        let OrderAnswer::Authorized { order, .. } = self.request(OrderAction::Submit(submit)) else {
            return None;
        };

        self.orders_beyond_rate += 1;
        self.report(order, VenueStatus::Open);
        Some(order)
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

    fn token(&self) -> Token {
        self.state.get(&lease_name("desk").key()).expect("the lease is held").token
    }
}
