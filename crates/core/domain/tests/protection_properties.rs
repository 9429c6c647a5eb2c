//! Properties of a protected position under any sequence of controls: whenever the cancel of its stop is
//! sent, its bot may place the next one; a stop that is gone is a problem; no entry passes a kill switch; and
//! no more orders pass than the message rate and the allowance for exits admit together.
//!
//! The *neighbour* is another strategy on the account.

use domain::desk::requests::{self, CancelRepetition};
use domain::desk::status::{self, RiskProblem};
use domain::limits::{EXIT_ALLOWANCE_ORDERS, EXIT_ALLOWANCE_WINDOW_MS};
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Submit};
use domain::orders::id::Tag;
use domain::orders::intent::{Intent, OrderType};
use domain::orders::order::{Sender, TermAndTime};
use domain::orders::reason::Mode;
use domain::orders::report::{ReportSource, VenueStatus};
use domain::orders::{Fact, OrderId, PositionSide, Report, Side};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::{BlockCause, BreakerTransition, MarketPrice, Phase, Subject, TradingBlock};
use domain::{Action, Answer, Decimal, FeatureLevel, Serial};
use proptest::prelude::*;
use proptest::sample::select;

use crate::desk::{decimal, intent, lease_name, name};
use crate::desk_properties::{Log, audit, draft, order, trading};

/// Message rate of the account. No time passes, so a few steps use it up.
const RATE: MessageRate = MessageRate { count: 4, per_ms: 60_000 };

const ALLOWANCE: MessageRate = MessageRate { count: EXIT_ALLOWANCE_ORDERS, per_ms: EXIT_ALLOWANCE_WINDOW_MS };

const NEIGHBOUR: &str = "mm2";

#[derive(Clone, Debug)]
enum Step {
    Control(Action),
    TurnBreaker(Phase),
    /// The bot cancels its stop if it has one, and places the next.
    MoveStop,
    /// The bot's cancel does not reach the exchange.
    LoseCancel,
    /// The cluster repeats such a cancel, and the bot places the next stop.
    RepeatCancel,
    /// The bot tries to buy more, which also uses up the message rate.
    Enter,
    ExpireStop,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// After each step, a lost stop is reported exactly if no stop rests at the exchange. The methods of
    /// `Desk` assert the other properties. Beside the smaller position each stop is judged as an entry.
    #[test]
    fn controls_never_take_a_stop(
        position in select(vec!["1", "0.8"]),
        is_neighbour_busy in any::<bool>(),
        steps in prop::collection::vec(step(), 1..30),
    ) {
        let mut desk = Desk::with_stop(decimal(position), is_neighbour_busy);
        for step in steps {
            desk.take(step);
            desk.log.rebuild();

            let problems = status::risk_problems(desk.log.state.desk(), 0);
            let is_reported = problems.iter().any(|problem| matches!(problem, RiskProblem::StopLost { .. }));
            prop_assert_eq!(is_reported, desk.stop.is_none());
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => control().prop_map(|action| Step::Control(trading(action))),
        1 => select(&Phase::ALL).prop_map(Step::TurnBreaker),
        5 => Just(Step::MoveStop),
        3 => Just(Step::LoseCancel),
        3 => Just(Step::RepeatCancel),
        2 => Just(Step::Enter),
        1 => Just(Step::ExpireStop),
    ]
}

/// Generates a command that sets or ends a control, for any scope that covers the strategy's orders.
fn control() -> impl Strategy<Value = TradingAction> {
    let Intent { account, strategy, trader, symbol, .. } = intent();
    let subjects = select(vec![
        Subject::All,
        Subject::Venue(name("sim")),
        Subject::Account(account),
        Subject::Strategy(strategy),
        Subject::Trader(trader),
        Subject::Symbol(symbol.clone()),
    ]);
    let blocks = prop::option::of(select(&BlockCause::ALL).prop_map(|cause| TradingBlock::new(cause, "")));

    prop_oneof![
        (subjects.clone(), any::<bool>()).prop_map(|(subject, engaged)| TradingAction::SetKillSwitch {
            subject,
            engaged,
            audit: audit()
        }),
        subjects.clone().prop_map(|subject| TradingAction::KillAndCancel {
            subject,
            keep_stops: true,
            all_stops: false,
            flatten: false,
            audit: audit()
        }),
        (subjects, select(&Mode::ALL)).prop_map(|(subject, mode)| TradingAction::SetMode {
            subject,
            mode,
            audit: audit()
        }),
        any::<bool>().prop_map(|forced_open| TradingAction::SetBreaker {
            venue: name("sim"),
            forced_open,
            audit: audit()
        }),
        (prop::option::of(Just(symbol)), blocks).prop_map(|(symbol, block)| TradingAction::SetBlock {
            account: name("main"),
            symbol,
            block,
            term: 1
        }),
    ]
}

/// A strategy that is long at a price of 100, and whose stops are for 1 BTC.
struct Desk {
    log: Log,
    /// The stop that rests at the exchange.
    stop: Option<OrderId>,
    /// Whether the neighbour uses up the message rate between each cancel and the next stop.
    is_neighbour_busy: bool,
    authorized_orders: u64,
}

impl Desk {
    /// Returns a protected position with a confirmed stop at 90.
    fn with_stop(position: Decimal, is_neighbour_busy: bool) -> Self {
        let mut draft = draft(Limits { message_rate: Some(RATE), ..Limits::default() });
        draft.strategies[0].protect_positions = true;
        draft.strategies[1].accounts.insert(name("main"));

        let Intent { account, strategy, symbol, .. } = intent();
        let price = MarketPrice { price: decimal("100"), venue_ms: 1 };
        let adjustment = Adjustment {
            account,
            symbol: symbol.clone(),
            position_side: PositionSide::Both,
            from: None,
            to: Some(strategy),
            quantity: position,
            price: None,
        };

        let mut log = Log::new(Limits::default());
        log.apply(Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() });
        log.apply(trading(TradingAction::Configure {
            draft,
            expected: None,
            tag: Tag::parse("desk").expect("four characters"),
            audit: audit(),
        }));
        log.apply(trading(TradingAction::RecordPrice { venue: name("sim"), symbol, price }));
        log.apply(trading(TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }));

        let mut desk = Self { log, stop: None, is_neighbour_busy, authorized_orders: 0 };
        desk.move_stop();
        desk
    }

    /// Performs a step as the operator, the bot or the exchange would.
    fn take(&mut self, step: Step) {
        match step {
            Step::Control(action) => _ = self.log.apply(action),
            Step::TurnBreaker(phase) => {
                let breaker = self.log.state.trading().controls().breakers().values().next();
                let expected = breaker.map_or(Serial(0), |breaker| breaker.note.serial);
                let turn = BreakerTransition { phase, pause_ms: 1_000, openings: 1 };
                self.log.apply(trading(TradingAction::TurnBreaker {
                    venue: name("sim"),
                    expected,
                    turn,
                    audit: audit(),
                }));
            }
            Step::MoveStop => self.move_stop(),
            Step::LoseCancel => _ = self.cancel(self.bot()),
            Step::RepeatCancel => self.repeat_cancel(),
            Step::Enter => {
                let entry = self.submit_stop("mm", Side::Buy, "110");
                assert!(entry.is_none() || self.log.state.trading().controls().switches().kills.is_empty());
            }
            Step::ExpireStop => {
                if let Some(stop) = self.stop.take() {
                    self.report(stop, VenueStatus::Expired(Default::default()));
                }
            }
        }
    }

    /// Cancels the stop as its bot and places the next. If the cancel is refused, the stop stays.
    fn move_stop(&mut self) {
        if self.stop.is_none() || self.cancel(self.bot()) {
            self.place_next_stop();
        }
    }

    /// Repeats a pending cancel of the stop as the leader would, unless the state defers it.
    fn repeat_cancel(&mut self) {
        let state = &self.log.state;
        let stop = self.stop.and_then(|stop| state.orders().get(stop));
        let Some(stop) = stop.filter(|stop| state.desk().has_firm_cancel(stop)) else { return };

        match requests::cancel_repetition(state.desk(), stop, TermAndTime { term: 1, now: state.now() }) {
            CancelRepetition::ForBot(lease) => assert!(self.cancel(lease)),
            CancelRepetition::Unconditional => panic!("the only stop is canceled whatever its bot may do"),
            CancelRepetition::Deferred => return,
        }
        self.place_next_stop();
    }

    /// Returns the authority of the present holder of the lease.
    fn bot(&self) -> Authority {
        Authority::Lease { lease: lease_name("desk"), token: self.log.token() }
    }

    /// Returns whether there is a stop, and its cancel is authorised.
    fn cancel(&mut self, by: Authority) -> bool {
        let Some(stop) = self.stop else { return false };
        let cancel = Cancel { order: stop, sender: Sender::Cluster, by, wall_ms: None };
        let OrderAnswer::Refused { reasons } = self.request(OrderAction::Cancel(cancel)) else { return true };

        // The refusal must be one that passes by itself, so that the bot can try again.
        assert!(reasons.iter().all(|reason| reason.is_temporary() || reason.retry_ms().is_some()));
        false
    }

    /// Lets the exchange cancel the stop if there is one, and places the next.
    fn place_next_stop(&mut self) {
        if let Some(stop) = self.stop {
            self.report(stop, VenueStatus::Canceled);
            if self.is_neighbour_busy {
                self.use_up_rate();
            }
        }

        let next = self.submit_stop("mm", Side::Sell, "90");
        assert!(next.is_some() || self.stop.is_none(), "the cancel has passed, and the next stop has not");
        self.stop = next;
    }

    fn use_up_rate(&mut self) {
        for _ in 0..RATE.burst() {
            self.submit_stop(NEIGHBOUR, Side::Buy, "110");
        }
    }

    /// Returns the stop if it is authorised. The exchange then confirms it.
    fn submit_stop(&mut self, strategy: &str, side: Side, stop_price: &str) -> Option<OrderId> {
        let intent = Intent {
            key: name(&format!("k{}", self.log.state.serial())),
            strategy: name(strategy),
            side,
            order_type: OrderType::StopLoss,
            time_in_force: None,
            quantity: Decimal::ONE,
            price: None,
            stop_price: Some(decimal(stop_price)),
            token: self.log.token(),
            ..intent()
        };
        let submit =
            Submit { intent, sender: Sender::Cluster, hold_ms: 0, wall_ms: None, state: Default::default() };
        let OrderAnswer::Authorized { order, .. } = self.request(OrderAction::Submit(submit)) else {
            return None;
        };

        self.authorized_orders += 1;
        assert!(self.authorized_orders <= RATE.burst() + ALLOWANCE.burst());

        self.report(order, VenueStatus::Open);
        Some(order)
    }

    /// Reports a status of an order without fills, as the venue.
    fn report(&mut self, id: OrderId, status: VenueStatus) {
        let order = self.log.state.orders().get(id).expect("the order was authorised");
        let report =
            Report::of(order, ReportSource::Venue, Fact::Status { status, cumulative: Decimal::ZERO });
        self.request(OrderAction::Report(report));
    }

    fn request(&mut self, action: OrderAction) -> OrderAnswer {
        match self.log.apply(order(action)) {
            Answer::Order(answer) => *answer,
            other => panic!("a request about an order is answered with {other:?}"),
        }
    }
}
