//! Orders and counters through changes of leader, restarts and snapshots, and the trading day.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consensus::limits::COMMIT_NEWS_DELAY;
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Submit};
use domain::orders::order::Sender;
use domain::orders::report::Weight;
use domain::orders::report::{Fact, OrderName, Report, ReportSource, VenueStatus};
use domain::orders::{Intent, OrderId, OrderType, Reason, Side, Status, Tag, TermAndTime, TimeInForce};
use domain::trading::Market;
use domain::trading::account::{Account, AccountMode};
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::limits::Limits;
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Venue};
use domain::trading::{Day, Draft};
use domain::{Action, Answer, Decimal, LeaseName, Token};
use testing::cluster::{Cluster, audit, key};
use tokio::time::{Instant, sleep, timeout};

use crate::{follower_of, other_follower_of};

const MINUTES_OF_A_DAY: i32 = 24 * 60;

fn name<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("a name or a number")
}

fn account(id: &str, mode: AccountMode) -> Account {
    Account {
        id: name(id),
        venue: name("sim"),
        mode,
        lease: None,
        window_ms: 2_000,
        bot_reports: Weight::Evidence,
        reconciliation: mode.reconciliation_default(),
        watch: false,
        on_difference: Default::default(),
        close_on_unknown: false,
        limits: Limits { open_orders_max: Some(3), ..Limits::default() },
        symbol_limits: BTreeMap::new(),
        futures: None,
    }
}

/// Returns a desk with a direct account and a gateway account, traded by one strategy under the lease `desk`.
pub fn draft(day_offset_minutes: i32) -> Draft {
    let instrument = Instrument {
        base: name("BTC"),
        quote: name("USDT"),
        tick: name("0.01"),
        step: name("0.001"),
        quantity_min: name("0.001"),
        quantity_max: name("100"),
        notional_min: Decimal::ZERO,
        order_types: BTreeSet::from([OrderType::Limit]),
        reference_price: None,
        contract_size: Decimal::ONE,
        market: Market::Spot,
    };
    let symbols = BTreeMap::from([(name("BTCUSDT"), instrument)]);
    Draft {
        venues: vec![Venue { id: name("sim"), kind: name("binance-spot"), symbols }],
        accounts: vec![account("direct", AccountMode::Direct), account("gateway", AccountMode::Gateway)],
        strategies: vec![Strategy {
            id: name("maker"),
            accounts: BTreeSet::from([name("direct"), name("gateway")]),
            lease: LeaseName::new("desk").expect("a name"),
            cancel_after_lease_loss_ms: None,
            symbols: BTreeSet::new(),
            limits: Limits::default(),
            symbol_limits: BTreeMap::new(),
            keep_stops: false,
            protect_positions: false,
            stop_required: None,
            safety_stop_bps: None,
            standbys_min: 0,
        }],
        day_offset_minutes,
    }
}

pub async fn configure(cluster: &Cluster, at: u64, draft: Draft) {
    let action =
        TradingAction::Configure { draft, expected: None, tag: Tag::of(7), audit: Box::new(audit()) };
    let outcome = cluster.propose(at, Action::Trading(Box::new(action))).await;
    let Answer::Trading(answer) = outcome.answer else { panic!("{outcome:?}") };
    assert!(matches!(*answer, TradingAnswer::Configured { .. }), "{answer:?}");
}

/// Takes the lease `desk`, also from a holder, and returns its new token.
pub async fn acquire(cluster: &Cluster, at: u64) -> Token {
    let holder = (*b"bot").into();
    let outcome = cluster
        .propose(at, Action::Acquire { key: key("desk"), holder, ttl_ms: 60_000, take_over: true })
        .await;
    match outcome.answer {
        Answer::Lease { granted: true, lease: Some(lease) } => lease.token,
        answer => panic!("{answer:?}"),
    }
}

async fn submit(cluster: &Cluster, at: u64, account: &str, number: u32, token: Token) -> OrderAnswer {
    order(cluster, at, submission(account, number, token)).await
}

/// Returns a limit order whose idempotency key is made from `number`.
pub fn submission(account: &str, number: u32, token: Token) -> OrderAction {
    let intent = Intent {
        key: name(&format!("1700000000000-{number}")),
        account: name(account),
        strategy: name("maker"),
        algorithm: name("quoter"),
        trader: name("ann"),
        symbol: name("BTCUSDT"),
        side: Side::Buy,
        order_type: OrderType::Limit,
        time_in_force: Some(TimeInForce::Gtc),
        quantity: name("2"),
        price: Some(name("100")),
        stop_price: None,
        reduce_only: false,
        options: Default::default(),
        lease: LeaseName::new("desk").expect("a name"),
        token,
    };
    let sender = if account == "direct" { Sender::Bot } else { Sender::Cluster };
    OrderAction::Submit(Submit { intent, sender, hold_ms: 0, wall_ms: None, state: Default::default() })
}

pub async fn order(cluster: &Cluster, at: u64, action: OrderAction) -> OrderAnswer {
    match cluster.propose(at, Action::Order(Box::new(action))).await.answer {
        Answer::Order(answer) => *answer,
        answer => panic!("{answer:?}"),
    }
}

async fn report_fill(cluster: &Cluster, at: u64, id: OrderId) {
    let report = Report {
        account: name("direct"),
        symbol: name("BTCUSDT"),
        order: OrderName::Id(id),
        by: ReportSource::Bot,
        venue_ms: Some(1),
        venue_order_id: Some(name("v1")),
        client_id: None,
        created_ms: None,
        terms: None,
        fact: Fact::Status { status: VenueStatus::Filled, cumulative: name("2") },
    };
    let answer = order(cluster, at, OrderAction::Report(report)).await;
    assert_eq!(answer, OrderAnswer::Reported { order: id });
}

fn status(cluster: &Cluster, at: u64, id: OrderId) -> Status {
    let state = cluster.replica(at).local();
    let present = TermAndTime { term: 0, now: state.now() };
    state.orders().get(id).expect("it is in memory").status(present)
}

/// Returns the id of an order, and panics unless it was authorised.
pub fn authorized(answer: &OrderAnswer) -> OrderId {
    match answer {
        OrderAnswer::Authorized { order, .. } => *order,
        answer => panic!("{answer:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn only_idempotent_reports_skip_deduplication() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    configure(&cluster, leader, draft(0)).await;
    let token = acquire(&cluster, leader).await;
    let id = authorized(&submit(&cluster, leader, "direct", 1, token).await);
    let own = || OrderName::Id(id);
    let external = OrderName::Venue(name("v2"));

    for (order, by, status, is_deduplicated) in [
        (own(), ReportSource::Venue, VenueStatus::Open, true),
        (own(), ReportSource::Venue, VenueStatus::Filled, false),
        (own(), ReportSource::Bot, VenueStatus::Filled, true),
        (external, ReportSource::Venue, VenueStatus::Filled, true),
    ] {
        let report = Report {
            account: name("direct"),
            symbol: name("BTCUSDT"),
            order,
            by,
            venue_ms: Some(1),
            venue_order_id: None,
            client_id: None,
            created_ms: None,
            terms: None,
            fact: Fact::Status { status, cumulative: name("2") },
        };
        let action = Action::Order(Box::new(OrderAction::Report(report.clone())));
        let mut results = cluster.replica(follower_of(leader)).propose_reports(vec![action]).await;
        let made = results.remove(0).expect("an outcome").made;

        let entries = cluster.replica(leader).local().image().outcomes;
        assert_eq!(entries.iter().any(|(_, entry)| entry.made == made), is_deduplicated, "{report:?}");
    }

    cluster.agree().await;
    assert_eq!(status(&cluster, leader, id), Status::Filled);
}

#[tokio::test(start_paused = true)]
async fn orders_and_limits_survive_restarts() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    configure(&cluster, leader, draft(0)).await;
    let token = acquire(&cluster, leader).await;
    let first = submit(&cluster, leader, "direct", 1, token).await;
    let id = authorized(&first);
    authorized(&submit(&cluster, leader, "direct", 2, token).await);
    report_fill(&cluster, leader, id).await;

    // The next leader knows the key, the fill, and how many orders are open. The limit is three.
    cluster.kill(leader).await;
    let next = cluster.leader().await;
    assert_eq!(status(&cluster, next, id), Status::Filled);
    assert_eq!(submit(&cluster, next, "direct", 1, token).await, OrderAnswer::Existing { order: id });
    authorized(&submit(&cluster, next, "direct", 3, token).await);
    authorized(&submit(&cluster, next, "direct", 4, token).await);
    let OrderAnswer::Denied { reasons, .. } = submit(&cluster, next, "direct", 5, token).await else {
        panic!("three are open, and no more may be")
    };
    assert!(matches!(reasons[..], [Reason::Limit { .. }]), "{reasons:?}");

    // All nodes restart at once, from what their disks have.
    cluster.start(leader).await;
    cluster.agree().await;
    for node in 1..=3 {
        cluster.kill(node).await;
    }
    for node in 1..=3 {
        cluster.start(node).await;
    }
    let last = cluster.leader().await;
    cluster.agree().await;
    assert_eq!(
        submit(&cluster, last, "direct", 4, token).await,
        OrderAnswer::Existing { order: OrderId(order_id_of(&cluster, last, 4)) }
    );

    // An old token is rejected.
    let newer = acquire(&cluster, last).await;
    let OrderAnswer::Refused { reasons } = submit(&cluster, last, "direct", 6, token).await else {
        panic!("the token is an old one")
    };
    assert!(reasons.contains(&Reason::Fenced { current: newer }), "{reasons:?}");
}

fn order_id_of(cluster: &Cluster, at: u64, number: u32) -> domain::Serial {
    let state = cluster.replica(at).local();
    let key = (name("maker"), name(&format!("1700000000000-{number}")));
    state.orders().by_key(&key).expect("it is known").id.0
}

/// The node that forwarded a cancel or a batch shows the result.
#[tokio::test(start_paused = true)]
async fn follower_shows_forwarded_order_at_once() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let follower = follower_of(leader);
    configure(&cluster, leader, draft(0)).await;
    let token = acquire(&cluster, leader).await;
    let order = authorized(&submit(&cluster, leader, "direct", 1, token).await);
    cluster.agree().await;

    let lease = LeaseName::new("desk").expect("a name");
    let cancel = Cancel { order, sender: Sender::Bot, by: Authority::Lease { lease, token }, wall_ms: None };
    let batch = Action::Order(Box::new(submission("direct", 2, token)));
    for action in [
        Action::Order(Box::new(OrderAction::Cancel(cancel))),
        Action::Transaction { guards: Vec::new(), actions: vec![batch] },
    ] {
        let outcome = cluster.propose(follower, action).await;
        let answered = Instant::now();
        let mut watch = cluster.replica(follower).watch();
        while cluster.replica(follower).local().serial() < outcome.made.serial {
            watch.changed().await;
        }
        assert!(answered.elapsed() < COMMIT_NEWS_DELAY, "{:?}: {:?}", answered.elapsed(), outcome.answer);
        cluster.agree().await;
    }
    assert_eq!(status(&cluster, follower, order), Status::PendingCancel);
}

#[tokio::test(start_paused = true)]
async fn new_leader_closes_gateway_accounts() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    configure(&cluster, leader, draft(0)).await;
    let token = acquire(&cluster, leader).await;
    let unreconciled = |answer: OrderAnswer| match answer {
        OrderAnswer::Denied { reasons, .. } => assert_eq!(reasons, [Reason::Unreconciled]),
        answer => panic!("{answer:?}"),
    };
    // The cluster sends the orders of a gateway account, so each leader must first reconcile it with the
    // exchange.
    unreconciled(submit(&cluster, leader, "gateway", 1, token).await);

    let term = cluster.replica(leader).status().term;
    let reconciled = TradingAction::RecordReconciled { account: name("gateway"), term };
    cluster.propose(leader, Action::Trading(Box::new(reconciled))).await;
    authorized(&submit(&cluster, leader, "gateway", 1, token).await);

    cluster.kill(leader).await;
    let next = cluster.leader().await;
    unreconciled(submit(&cluster, next, "gateway", 2, token).await);
}

#[tokio::test(start_paused = true)]
async fn snapshot_contains_orders() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 100;
    cluster.retain_bytes = 1;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let behind = follower_of(leader);
    cluster.kill(behind).await;
    configure(&cluster, leader, draft(0)).await;
    let token = acquire(&cluster, leader).await;
    let id = authorized(&submit(&cluster, leader, "direct", 1, token).await);
    report_fill(&cluster, leader, id).await;
    for _ in 0..400 {
        cluster.increment(leader, "n").await;
    }
    // The log is purged within seconds.
    let purged = async {
        while cluster.replica(leader).status().purged == 0 {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(30), purged).await.expect("the log is purged");

    cluster.start(behind).await;
    cluster.agree().await;
    assert_eq!(status(&cluster, behind, id), Status::Filled);
    assert!(
        cluster.replica(behind).metrics().snapshots_installed.get() >= 1,
        "the log alone would not show it"
    );
}

/// The wall clocks of this cluster stand at 2023-11-14 22:13:20 UTC when it begins.
#[tokio::test(start_paused = true)]
async fn trading_day_begins_once_at_midnight() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;

    // The offset puts the desk's midnight less than a minute ahead.
    let minutes_since_midnight = 22 * 60 + 13;
    configure(&cluster, leader, draft(MINUTES_OF_A_DAY - 1 - minutes_since_midnight)).await;
    let day = |at| cluster.replica(at).local().trading().figures().day();
    let until = async |expected: Day| {
        while day(leader) != expected {
            sleep(Duration::from_millis(100)).await;
        }
    };

    // 2023-11-14, in days since 1970.
    let first = Day(19_675);
    timeout(Duration::from_secs(2), until(first)).await.expect("a day begins at once");

    let serial = cluster.replica(leader).local().serial();
    timeout(Duration::from_secs(60), until(Day(first.0 + 1))).await.expect("and another at midnight");
    cluster.agree().await;
    assert!((1..=3).all(|at| day(at) == Day(first.0 + 1)));

    sleep(Duration::from_secs(30)).await;
    let commands = cluster.replica(leader).local().serial().0 - serial.0;
    // In up to 90 s the leader commits about one tick a second. A proposal at every check would add four a
    // second.
    assert!(commands < 150, "it is begun once, and not with every look: {commands}");
}

#[tokio::test(start_paused = true)]
async fn trading_day_follows_majority_of_clocks() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let second = follower_of(leader);
    let third = other_follower_of(leader);
    configure(&cluster, leader, draft(0)).await;
    let day_after_survey = async |cluster: &Cluster| {
        sleep(2 * consensus::limits::SURVEY_INTERVAL).await;
        cluster.replica(leader).local().trading().figures().day().0
    };
    let first = day_after_survey(&cluster).await;

    cluster.step_clock(leader, 365);
    assert_eq!(day_after_survey(&cluster).await, first, "the leader alone is a year ahead");

    cluster.step_clock(leader, -730);
    cluster.step_clock(second, 1);
    cluster.step_clock(third, 1);
    assert_eq!(day_after_survey(&cluster).await, first + 1, "the leader alone is a year behind");

    cluster.kill(third).await;
    cluster.step_clock(leader, 730);
    assert_eq!(day_after_survey(&cluster).await, first + 1, "a silent voter confirms nothing");

    cluster.step_clock(second, 1);
    assert_eq!(day_after_survey(&cluster).await, first + 2, "the earlier of two clocks counts");
}
