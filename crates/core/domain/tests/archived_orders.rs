//! Trades that are first read after a restore, and after their orders have been archived: each counts exactly
//! once, whether or not the backup has its order.
//!
//! Every order buys one coin in one trade. The fills from before the backup have come as events, so the
//! cursor of trades has passed none of them.

use domain::limits::SETTLED_MS;
use domain::orders::archived::ArchivedOrders;
use domain::orders::command::{OrderAction, OrderAnswer, Submit};
use domain::orders::order::Sender;
use domain::orders::report::{Conditions, OrderName, ReportSource, Terms};
use domain::orders::{ClientOrderId, Fact, Fill, FillKey, Intent, OrderId, PositionSide, Report, Side, Tag};
use domain::trading::command::TradingAction;
use domain::trading::{Subject, Total};
use domain::{
    Action, Answer, Command, Decimal, Epoch, EpochShare, FeatureLevel, Position, Stamp, State, level,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::desk::{decimal, intent, lease_name, name, standard_draft};
use crate::desk_properties::{audit, order, trading};

const HOLD_MS: u64 = 1_000;
const LEASE_TTL_MS: u64 = 10_000;

/// Serials that a restore skips, and that the lost orders have.
const LOST_SERIALS: u64 = 3;

#[test]
fn archived_fill_counts_once_after_restore() {
    let mut desk = Desk::new(FeatureLevel::NEWEST);
    desk.take(Step::Fill);
    desk.take(Step::Restore { lost_orders: 0 });
    desk.take(Step::Archive);

    desk.read_trades();
    assert_eq!(desk.position(), Decimal::ONE.into());
}

#[test]
fn order_held_at_backup_keeps_fill() {
    let mut desk = Desk::new(FeatureLevel::NEWEST);
    desk.take(Step::Hold);
    desk.take(Step::Fill);
    desk.take(Step::Restore { lost_orders: 0 });
    desk.take(Step::Archive);

    desk.read_trades();
    assert_eq!(desk.position(), decimal("2").into());
}

/// A recovery has kept an order that was never committed, and has lost a filled one with a lower id.
#[test]
fn unsent_order_hides_no_lost_fill() {
    let mut desk = Desk::new(FeatureLevel::NEWEST);
    desk.apply(0, Action::Tick);
    desk.traded.push(desk.client_id(OrderId(desk.state.serial())));

    desk.take(Step::Hold);
    desk.held.clear();
    desk.take(Step::Restore { lost_orders: 0 });
    desk.take(Step::Archive);

    desk.read_trades();
    assert_eq!(desk.position(), Decimal::ONE.into());
}

#[test]
fn level_6_records_no_archived_ids() {
    let mut desk = Desk::new(level::RISK_RULES);
    desk.take(Step::Fill);
    desk.take(Step::Archive);
    assert_eq!(desk.state.trading().to_records().archived, ArchivedOrders::default());
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// An order is filled, and the log gets its event.
    Fill,
    /// An order is held. If a restore comes before its deadline, the lost part of the log has filled it.
    Hold,
    /// The cluster goes on from a backup of its present state.
    Restore { lost_orders: u64 },
    /// A day passes, and all orders go to the history.
    Archive,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => Just(Step::Fill),
        2 => Just(Step::Hold),
        2 => (0..=LOST_SERIALS).prop_map(|lost_orders| Step::Restore { lost_orders }),
        1 => Just(Step::Archive),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_unread_trade_counts_once(steps in vec(step(), 1..30)) {
        let mut desk = Desk::new(FeatureLevel::NEWEST);
        for step in steps {
            desk.take(step);
        }
        desk.take(Step::Archive);

        desk.read_trades();
        prop_assert_eq!(desk.position(), Total::from(Decimal::from(desk.traded.len() as u64)));
    }
}

struct Desk {
    state: State,
    /// Orders that the exchange has filled.
    traded: Vec<ClientOrderId>,
    held: Vec<ClientOrderId>,
}

impl Desk {
    fn new(level: FeatureLevel) -> Self {
        let mut desk = Self { state: State::default(), traded: Vec::new(), held: Vec::new() };
        let configure = TradingAction::Configure {
            draft: standard_draft(),
            expected: None,
            tag: Tag::of(0),
            audit: audit(),
        };
        desk.apply(0, Action::RaiseLevel { level, audit: audit() });
        desk.apply(0, trading(configure));
        desk.start_bot();
        desk
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Fill => {
                let OrderAnswer::Authorized { order, .. } = self.submit() else { panic!("not authorised") };
                let client = self.client_id(order);
                self.traded.push(client);
                self.report_trade(client);
            }
            Step::Hold => {
                self.set_kill_switch(true);
                let OrderAnswer::Held { order, .. } = self.submit() else { panic!("not held") };
                self.held.push(self.client_id(order));
                self.set_kill_switch(false);
            }
            Step::Restore { lost_orders } => self.restore(lost_orders),
            Step::Archive => {
                self.apply(HOLD_MS, Action::Tick);
                self.apply(SETTLED_MS, Action::Tick);
                assert!(self.state.orders().is_empty());

                self.held.clear();
                self.start_bot();
            }
        }
    }

    fn restore(&mut self, lost_orders: u64) {
        self.traded.append(&mut self.held);
        for number in 0..LOST_SERIALS {
            self.apply(0, Action::Tick);
            if number < lost_orders {
                self.traded.push(self.client_id(OrderId(self.state.serial())));
            }
        }

        let begin = Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() };
        self.apply(0, begin);

        // The lease stays blocked until it expires.
        self.apply(LEASE_TTL_MS, Action::Tick);
        self.start_bot();
    }

    /// Acquires the free lease, and opens the account.
    fn start_bot(&mut self) {
        let key = lease_name("desk").key();
        let holder = b"bot".as_slice().into();
        self.apply(0, Action::Acquire { key, holder, ttl_ms: LEASE_TTL_MS, take_over: false });
        self.apply(0, trading(TradingAction::RecordReconciled { account: name("main"), term: 1 }));
    }

    fn set_kill_switch(&mut self, engaged: bool) {
        self.apply(
            0,
            trading(TradingAction::SetKillSwitch { subject: Subject::All, engaged, audit: audit() }),
        );
    }

    fn submit(&mut self) -> OrderAnswer {
        let token = self.state.get(&lease_name("desk").key()).expect("the lease is held").token;
        let intent = Intent { key: name(&format!("k{}", self.state.serial())), token, ..intent() };
        let submit = Submit {
            intent,
            sender: Sender::Cluster,
            hold_ms: HOLD_MS,
            wall_ms: None,
            state: Default::default(),
        };

        let Answer::Order(answer) = self.apply(0, order(OrderAction::Submit(submit))) else {
            panic!("no answer about an order");
        };
        *answer
    }

    /// Reports every trade of the exchange, as the leader does once it can read them.
    fn read_trades(&mut self) {
        for client in self.traded.clone() {
            self.report_trade(client);
        }
    }

    fn report_trade(&mut self, client: ClientOrderId) {
        let report = filled_purchase(OrderName::Client(client), &client.order.to_string(), None);
        self.apply(0, order(OrderAction::Report(report)));
    }

    /// Returns the position of the account, over the strategy and the restored orders.
    fn position(&self) -> Total {
        self.state.trading().figures().positions().values().copied().sum()
    }

    fn client_id(&self, order: OrderId) -> ClientOrderId {
        ClientOrderId { tag: Tag::of(0), epoch: self.state.epoch(), order }
    }

    fn apply(&mut self, after_ms: u64, action: Action) -> Answer {
        let stamp = Some(Stamp { term: 1, time: self.state.now().plus_ms(after_ms) });
        self.state.apply(Position { index: 1, offset: 0, term: 1, stamp }, Command::harmless(action)).answer
    }
}

/// Returns the venue's report that an order has bought one coin in one trade. Both have `id` at the venue.
pub(crate) fn filled_purchase(order: OrderName, id: &str, venue_ms: Option<i64>) -> Report {
    let key = FillKey { trade: name(id), venue_order_id: name(id) };
    let fill = Fill {
        quantity: Decimal::ONE,
        price: decimal("100"),
        quote_quantity: None,
        realized_profit: None,
        is_bust: false,
        commission: None,
        maker: None,
        venue_ms,
    };
    let terms = Terms {
        side: Side::Buy,
        order_type: Some(intent().order_type),
        time_in_force: intent().time_in_force,
        quantity: Some(fill.quantity),
        price: Some(fill.price),
        position_side: PositionSide::Both,
        conditions: Conditions::default(),
    };
    Report {
        account: name("main"),
        symbol: name("BTCUSDT"),
        order,
        by: ReportSource::Venue,
        venue_ms,
        venue_order_id: Some(name(id)),
        client_id: None,
        created_ms: None,
        terms: Some(terms),
        fact: Fact::Trades(vec![(key, fill)]),
    }
}
