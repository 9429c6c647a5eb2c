//! A shortage of memory or disk space traps nobody, whatever the form of a request, and no bot can take the
//! whole reserve.

use consensus::ProposeError;
use consensus::limits::SURVEY_INTERVAL;
use domain::elections::{ElectionAction, ElectionChange};
use domain::orders::command::{Amend, Authority, Cancel, OrderAction, Replace, Submit, SubmitOco};
use domain::orders::oco::Target;
use domain::orders::order::Sender;
use domain::orders::{OrderId, OrderType, PositionSide, Side};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::strategy::Strategy;
use domain::{
    Action, Answer, BotAction, Expiry, LeaseName, Script, SetCondition, Shortage, StateChange, StateWrite,
    Token,
};
use testing::cluster::{Cluster, audit, key};
use testing::desk::name;
use tokio::time::sleep;

use crate::orders::{acquire, authorized, configure, draft, order, submission};
use crate::space;

/// Memory for a state of 4 MiB, of which the reserve for exits is as large as that of the disk.
const MEMORY: usize = 64 << 20;
const DISK_RESERVE: u64 = 4 << 20;

/// A cluster that is short of a resource. The strategy `maker` holds 2 BTC, of which one has a stop.
struct Desk {
    cluster: Cluster,
    token: Token,
    stop: OrderId,
    bid: OrderId,
    last_key: u32,
}

impl Desk {
    async fn short_of(shortage: Shortage) -> Self {
        let mut cluster = Cluster::new();
        cluster.reserve_bytes = DISK_RESERVE;
        if shortage == Shortage::Memory {
            cluster.memory_limits.insert(3, MEMORY);
        }
        cluster.found(3).await;

        let mut desk = draft(0);
        desk.accounts[0].limits.open_orders_max = None;
        let instrument = desk.venues[0].symbols.values_mut().next().expect("the desk has a symbol");
        instrument.order_types.insert(OrderType::StopLossLimit);
        desk.strategies.push(Strategy {
            id: name("other"),
            lease: lease("other"),
            ..desk.strategies[0].clone()
        });
        configure(&cluster, 1, desk).await;
        for strategy in ["maker", "other"] {
            give_position(&cluster, strategy).await;
        }

        let change = ElectionChange::Add { counter: Some(lease("tokens")) };
        let declare = ElectionAction { name: lease("leader"), change, audit: audit() };
        cluster.propose(1, Action::Election(Box::new(declare))).await;

        let token = acquire(&cluster, 1).await;
        let stop = authorized(&order(&cluster, 1, OrderAction::Submit(stop_loss(1, token))).await);
        let bid = authorized(&order(&cluster, 1, submission("direct", 2, token)).await);

        if shortage == Shortage::Memory {
            sleep(3 * SURVEY_INTERVAL).await;
            fill_memory(&cluster).await;
        } else {
            for node in 1..=3 {
                space::fill_disk(&cluster, node).await;
            }
        }
        sleep(2 * SURVEY_INTERVAL).await;

        // The bot starts anew, as after a crash.
        let holder = (*b"bot").into();
        let take_over = Action::Acquire { key: key("desk"), holder, ttl_ms: 3_600_000, take_over: true };
        let Answer::Lease { lease: Some(lease), .. } = cluster.propose(1, take_over).await.answer else {
            panic!("no lease")
        };
        let token = lease.token;
        Self { cluster, token, stop, bid, last_key: 2 }
    }

    /// Returns a command of each kind, and whether it must pass.
    fn commands(&mut self) -> Vec<(Action, bool)> {
        let Self { token, stop, bid, .. } = *self;
        let mut number = || {
            self.last_key += 1;
            self.last_key
        };
        let purchase = |number| limit_order(number, token, Side::Buy, "1");
        let sale = |number, quantity| limit_order(number, token, Side::Sell, quantity);
        let replace = |cancel, submit| OrderAction::Replace(Replace { cancel, submit });

        let orders = [
            (OrderAction::Submit(purchase(number())), false),
            (replace(bid, purchase(number())), false),
            (list(purchase(number()), number()), false),
            (submission("direct", 2, token), true),
            (OrderAction::Submit(sale(number(), "0.1")), true),
            (OrderAction::Submit(sale(number(), "2.4")), true),
            (OrderAction::Submit(stop_loss(number(), token)), true),
            (replace(stop, stop_loss(number(), token)), true),
            (replace(stop, sale(number(), "1")), true),
            (list(stop_loss(number(), token), number()), true),
            (amendment(stop, token), true),
            (cancel(stop, token), true),
            (cancel(bid, token), true),
        ];

        let holder = || (*b"bot").into();
        let others = [
            (set(&format!("new{}", number())), false),
            (Action::Increment { key: key(&format!("new{}", number())), by: 1 }, false),
            (set("leader"), true),
            (Action::Increment { key: key("tokens"), by: 1 }, true),
            (Action::Take { key: key("leader") }, true),
            (Action::Acquire { key: key("other"), holder: holder(), ttl_ms: 60_000, take_over: true }, true),
            (Action::Renew { key: key("desk"), holder: holder(), token: None, ttl_ms: None }, true),
            (Action::LoadScript(Script::new(*b"return 1")), true),
            (save(token, 8), true),
        ];
        orders
            .into_iter()
            .map(|(order, passes)| (Action::Order(Box::new(order)), passes))
            .chain(others)
            .collect()
    }

    /// Proposes a batch at a node. Returns for each command whether it has reached the log.
    async fn offer(&self, at: u64, actions: Vec<Action>) -> Vec<bool> {
        let has_passed = |result| match result {
            Ok(_) => true,
            Err(ProposeError::DiskLow | ProposeError::MemoryLow) => false,
            Err(error) => panic!("{error}"),
        };
        self.cluster.replica(at).propose(actions).await.into_iter().map(has_passed).collect()
    }

    async fn passes(&self, order: OrderAction) -> bool {
        // A follower would not have counted the last order yet.
        self.cluster.replica(1).read().await.expect("a quorum");
        self.offer(1, vec![Action::Order(Box::new(order))]).await[0]
    }
}

/// Offers random commands singly, as a batch, and as the transaction that a script makes.
#[tokio::test(start_paused = true)]
async fn shortage_traps_nobody_in_any_form() {
    for (shortage, seed) in [Shortage::Memory, Shortage::Disk].into_iter().flat_map(|it| [(it, 1), (it, 2)]) {
        let mut desk = Desk::short_of(shortage).await;
        let mut random: u64 = seed;
        let mut below = |end: usize| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (random >> 33) as usize % end
        };

        // Each kind comes once in each form, with up to two others.
        for (kind, is_script) in (0..desk.commands().len()).flat_map(|kind| [(kind, false), (kind, true)]) {
            let mut commands = desk.commands();
            let mut chosen = vec![commands.swap_remove(kind)];
            for _ in 0..below(3) {
                chosen.push(commands.swap_remove(below(commands.len())));
            }

            let (mut actions, mut expected): (Vec<_>, Vec<_>) = chosen.into_iter().unzip();
            if is_script && actions.iter().all(Action::is_allowed_in_transaction) {
                actions = vec![Action::Transaction { guards: Vec::new(), actions }];
                expected = vec![expected.iter().all(|passes| *passes)];
            }

            let passed = desk.offer(1 + below(3) as u64, actions.clone()).await;
            assert_eq!(passed, expected, "{shortage:?}, seed {seed}: {actions:#?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn runaway_bot_leaves_reserve_to_others() {
    // The memory has 1 MiB for exits, and half of that holds 150 orders. The disk has a quarter of its
    // reserve and of the 2 MiB of ballast that the log has given up.
    for (shortage, orders_max) in [(Shortage::Memory, 150), (Shortage::Disk, 226)] {
        let desk = Desk::short_of(shortage).await;
        let token = desk.token;
        let sale = |number| limit_order(number, token, Side::Sell, "0.001");
        let named = || Vec::from_iter(desk.cluster.replica(1).status().without_room);
        assert_eq!(named(), []);

        let mut placed = 0;
        while desk.passes(OrderAction::Submit(sale(1000 + placed))).await {
            placed += 1;
            assert!(placed <= orders_max, "{shortage:?}");
        }
        assert!(placed >= orders_max - 2, "{shortage:?}: {placed}");
        assert_eq!(named(), [name("maker")]);

        // It keeps its stop, and can still place another.
        assert!(!desk.passes(cancel(desk.stop, token)).await, "{shortage:?}");
        assert!(desk.passes(OrderAction::Submit(stop_loss(300, token))).await);

        let mut of_other = sale(301);
        of_other.intent.strategy = name("other");
        assert!(desk.passes(OrderAction::Submit(of_other)).await);
    }
}

async fn fill_memory(cluster: &Cluster) {
    for number in 0.. {
        let (value, condition) = (vec![b'v'; 48 << 10].into(), SetCondition::Always);
        let set = Action::Set {
            key: key(&format!("{number}")),
            value,
            condition,
            expiry: Expiry::Never,
            previous: false,
        };
        if let Err(error) = cluster.replica(1).propose(vec![set]).await.remove(0) {
            return assert_eq!(error, ProposeError::MemoryLow);
        }
    }
}

async fn give_position(cluster: &Cluster, strategy: &str) {
    let adjustment = Adjustment {
        account: name("direct"),
        symbol: name("BTCUSDT"),
        position_side: PositionSide::Both,
        from: None,
        to: Some(name(strategy)),
        quantity: name("2"),
        price: Some(name("100")),
    };
    let action = TradingAction::AdjustPosition { adjustment, key: None, audit: Box::new(audit()) };
    cluster.propose(1, Action::Trading(Box::new(action))).await;
}

fn lease(name: &str) -> LeaseName {
    LeaseName::new(name).expect("a name")
}

fn limit_order(number: u32, token: Token, side: Side, quantity: &str) -> Submit {
    let OrderAction::Submit(mut submit) = submission("direct", number, token) else { unreachable!() };
    (submit.intent.side, submit.intent.quantity) = (side, name(quantity));
    submit
}

fn stop_loss(number: u32, token: Token) -> Submit {
    let mut submit = limit_order(number, token, Side::Sell, "1");
    (submit.intent.order_type, submit.intent.stop_price) = (OrderType::StopLossLimit, Some(name("100")));
    submit
}

fn list(stop: Submit, number: u32) -> OrderAction {
    let target = Target {
        key: name(&format!("1700000000000-{number}")),
        order_type: OrderType::LimitMaker,
        time_in_force: None,
        price: Some(name("120")),
        stop_price: None,
        trailing_delta_bps: None,
        venue_strategy_id: None,
        venue_strategy_type: None,
    };
    OrderAction::SubmitOco(SubmitOco { stop, target, name: name("list") })
}

fn amendment(order: OrderId, token: Token) -> OrderAction {
    let (account, price) = (name("direct"), Some(name("99")));
    OrderAction::Amend(Amend {
        order,
        account,
        quantity: None,
        price,
        lease: lease("desk"),
        token,
        wall_ms: None,
    })
}

fn cancel(order: OrderId, token: Token) -> OrderAction {
    let by = Authority::Lease { lease: lease("desk"), token };
    OrderAction::Cancel(Cancel { order, sender: Sender::Bot, by, wall_ms: None })
}

fn set(name: &str) -> Action {
    let (value, condition) = ((*b"bot").into(), SetCondition::IfAbsent);
    Action::Set { key: key(name), value, condition, expiry: Expiry::InMs(60_000), previous: false }
}

fn save(token: Token, bytes: usize) -> Action {
    let change = StateChange([("stop".into(), Some(vec![b'v'; bytes].into()))].into());
    let write =
        StateWrite { lease: lease("desk"), token, guard: None, clear: None, change, claimed: Vec::new() };
    Action::Bot(Box::new(BotAction::WriteState(write)))
}
