//! An operator who follows any `next` literally never takes the only stop from something that the account
//! holds. Nor does the operator close a position beside an order that its bot has not placed, or start a
//! second bot unwarned.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::cluster::LocalFacts;
use api::{Accounts, Cluster};
use domain::desk::protection;
use domain::limits::{BOT_MISSING_MS, UNCOVERED_MS_MAX};
use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::report::{Conditions, OrderName, ReportSource, Terms, VenueStatus};
use domain::orders::{ClientOrderId, Fact, OrderId, OrderType, PositionSide, Report, Side, Tag};
use domain::trading::Draft;
use domain::trading::breaker::{BreakerTransition, Phase};
use domain::trading::command::{Adjustment, TradingAction};
use domain::{Action, Answer, Decimal, Epoch, EpochShare, Key, Serial};
use testing::desk::{audit, draft, name};
use testing::node::WALL_MS;
use tonic::Request;
use wire::v1::account_service_server::AccountService;
use wire::v1::cluster_service_server::ClusterService;
use wire::v1::{self, PositionSide::Long};

use crate::fixture::Fixture;
use crate::futures::hedged;

/// The account has 1 BTC under one stop, which a bot has placed and not saved. That bot also has a bid for
/// ETH, and has ended.
#[derive(Clone, Copy, Debug)]
struct Case {
    is_futures: bool,
    protect_positions: bool,
    /// The change of a Spot position by an operator, who moves its coins to the holdings.
    adjusted_by: Option<&'static str>,
    /// The strategy's name in the next desk file; `None` if that removes it.
    next_name: Option<&'static str>,
}

impl Case {
    fn all() -> Vec<Self> {
        let positions = [(true, None), (false, None), (false, Some("-0.5")), (false, Some("-1"))];

        let mut cases = Vec::new();
        for (is_futures, adjusted_by) in positions {
            for next_name in [Some("mm"), Some("new"), None] {
                for protect_positions in [false, true] {
                    cases.push(Self { is_futures, protect_positions, adjusted_by, next_name });
                }
            }
        }
        cases
    }

    fn desk(self, strategy_name: Option<&str>) -> Draft {
        let mut desk = if self.is_futures { hedged() } else { draft("desk") };
        let mut ether = desk.venues[0].symbols.values().next().unwrap().clone();
        ether.base = name("ETH");
        desk.venues[0].symbols.insert(name("ETHUSDT"), ether);

        let mut strategy = desk.strategies.remove(0);
        strategy.protect_positions = self.protect_positions;
        strategy.standbys_min = 1;
        strategy.limits.long_only = (!self.is_futures).then_some(true);
        if let Some(id) = strategy_name {
            strategy.id = name(id);
            desk.strategies.push(strategy);
        }
        desk
    }

    /// Builds the case, and returns the id of the stop.
    async fn build(self, fixture: &Fixture) -> u64 {
        self.build_with(fixture, &["90"]).await[0]
    }

    /// Builds the case with a stop of the whole position at each of these prices, and returns their ids.
    async fn build_with(self, fixture: &Fixture, stop_prices: &[&str]) -> Vec<u64> {
        fixture.configure(self.desk(Some("mm"))).await;
        let order = |key| if self.is_futures { fixture.entry(key, Long) } else { fixture.gateway_order(key) };

        if self.is_futures {
            fixture.traded(order("entry")).await;
        } else {
            adjust(fixture, "1").await;
        }
        rest(fixture, v1::NewOrder { symbol: "ETHUSDT".into(), ..order("bid") }).await;

        let mut stops = Vec::new();
        for &stop_price in stop_prices {
            let stop = v1::NewOrder {
                key: format!("stop-{stop_price}"),
                side: v1::Side::Sell.into(),
                r#type: v1::OrderType::StopLoss.into(),
                price: None,
                stop_price: Some(stop_price.into()),
                state_files: v1::StateFiles::Saved.into(),
                ..order("stop")
            };
            stops.push(rest(fixture, stop).await);
        }

        let (key, holder) = (Key::new(0, *b"desk"), (*b"bot").into());
        fixture.run(Action::Release { key, holder, token: None, is_failure: false }).await;
        fixture.pass(Duration::from_millis(BOT_MISSING_MS + 1_000));
        fixture.tick().await;

        if let Some(quantity) = self.adjusted_by {
            adjust(fixture, quantity).await;
        }
        if self.next_name != Some("mm") {
            fixture.configure(self.desk(self.next_name)).await;
        }
        stops
    }

    /// Returns whether a command in the advice cancels the stop, and sells none of its coins.
    fn takes_stop(self, fixture: &Fixture, stop: u64, next: &str) -> bool {
        let state = fixture.replica.local();
        let is_kept =
            protection::is_protective_stop(state.desk(), state.orders().get(OrderId(Serial(stop))).unwrap());

        next.contains(&format!("order cancel {stop} "))
            || (next.contains("order cancel --all") && next.contains("--symbol BTCUSDT"))
            || (next.contains("--cancel") && (next.contains("--all-stops") || !is_kept))
            || (next.contains("--flatten") && self.adjusted_by == Some("-1"))
    }
}

pub(crate) async fn adjust(fixture: &Fixture, quantity: &str) {
    adjust_strategy(fixture, "mm", quantity).await;
}

async fn adjust_strategy(fixture: &Fixture, strategy: &str, quantity: &str) {
    let adjustment = Adjustment {
        account: name("desk"),
        symbol: name("BTCUSDT"),
        position_side: PositionSide::Both,
        from: None,
        to: Some(name(strategy)),
        quantity: name(quantity),
        price: Some(name("100")),
    };
    fixture.trading(TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }).await;
}

/// Places an order that the exchange confirms, and returns its id.
async fn rest(fixture: &Fixture, order: v1::NewOrder) -> u64 {
    let id = fixture.submit(order).await.unwrap().order.unwrap().order_id;
    fixture.venue_reports(id, Fact::Acknowledged).await;
    id
}

/// Begins a new epoch, as a restore does, in which the exchange shows a bid that the log has lost.
async fn restore(fixture: &Fixture, position_side: PositionSide) {
    fixture.run(Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() }).await;

    let lost = ClientOrderId { tag: Tag::of(1), epoch: Epoch::default(), order: OrderId(Serial(9_000)) };
    let terms = Terms {
        side: Side::Buy,
        order_type: Some(OrderType::Limit),
        time_in_force: None,
        quantity: Some(name("1")),
        price: Some(name("95")),
        position_side,
        conditions: Default::default(),
    };
    let report = Report {
        account: name("desk"),
        symbol: name("ETHUSDT"),
        order: OrderName::Client(lost),
        by: ReportSource::Venue,
        venue_ms: Some(WALL_MS),
        venue_order_id: Some(name("9000")),
        client_id: None,
        created_ms: None,
        terms: Some(terms),
        fact: Fact::Status { status: VenueStatus::Open, cumulative: Decimal::ZERO },
    };
    fixture.run(Action::Order(Box::new(OrderAction::Report(report)))).await;
}

/// Reports an open stop for 1 BTC that a bot has placed with a key of its own, and returns its id.
async fn stop_from_outside(fixture: &Fixture, position_side: PositionSide) -> u64 {
    let terms = Terms {
        side: Side::Sell,
        order_type: Some(OrderType::StopLoss),
        time_in_force: None,
        quantity: Some(name("1")),
        price: None,
        position_side,
        conditions: Conditions { stop_price: Some(name("91")), ..Conditions::default() },
    };
    let report = Report {
        account: name("desk"),
        symbol: name("BTCUSDT"),
        order: OrderName::Venue(name("900")),
        by: ReportSource::Venue,
        venue_ms: Some(WALL_MS),
        venue_order_id: None,
        client_id: None,
        created_ms: None,
        terms: Some(terms),
        fact: Fact::Status { status: VenueStatus::Open, cumulative: Decimal::ZERO },
    };

    let answer = fixture.run(Action::Order(Box::new(OrderAction::Report(report)))).await;
    let Answer::Order(answer) = answer else { panic!("no order") };
    let OrderAnswer::Reported { order } = *answer else { panic!("{answer:?}") };
    order.0.0
}

async fn cancel_at_exchange(fixture: &Fixture, order: u64) {
    let ended = Fact::Status { status: VenueStatus::Canceled, cumulative: Decimal::ZERO };
    fixture.venue_reports(order, ended).await;
}

fn closes_position(next: &str) -> bool {
    next.contains("order submit") || next.contains("--flatten")
}

/// Returns the code and the `next` of each problem about trading, and of each line in the reconciliation
/// report.
async fn advice(fixture: &Fixture) -> Vec<(String, String)> {
    let cluster = Cluster::new(fixture.replica.clone(), Arc::new(|| WALL_MS), Arc::new(LocalFacts::default));
    let status = cluster.status(Request::new(v1::StatusRequest::default())).await.unwrap().into_inner();

    let accounts = Accounts::new(fixture.replica.clone(), Arc::new(|| WALL_MS));
    let report = accounts.report(Request::new(v1::ReconciliationRequest::default())).await.unwrap();
    let lines = report.into_inner().accounts.into_iter().flat_map(|account| account.discrepancies);

    let problems = status.risk_notes.into_iter().map(|note| (note.code, note.next));
    problems.chain(lines.map(|line| (line.code, line.next))).collect()
}

#[tokio::test]
async fn no_advice_takes_the_only_stop() {
    let mut codes = BTreeSet::new();
    for case in Case::all() {
        let fixture = Fixture::new().await;
        let stop = case.build(&fixture).await;

        let mut given = advice(&fixture).await;
        restore(&fixture, if case.is_futures { PositionSide::Long } else { PositionSide::Both }).await;
        given.extend(advice(&fixture).await);

        for (code, next) in given {
            assert!(!case.takes_stop(&fixture, stop, &next), "{case:?}, stop {stop}, {code}: {next}");
            codes.insert(code);
        }
    }

    for code in ["stop_too_large", "position_stranded", "bot_missing", "orders_unclaimed", "restored_orders"]
    {
        assert!(codes.contains(code), "no case has {code}: {codes:?}");
    }
}

/// The bot has left the cluster, and moves its stop with a key of its own.
#[tokio::test]
async fn no_advice_closes_beside_outside_order() {
    let mut warned = BTreeSet::new();
    for case in Case::all() {
        let fixture = Fixture::new().await;
        let stop = case.build(&fixture).await;
        cancel_at_exchange(&fixture, stop).await;
        let side = if case.is_futures { PositionSide::Long } else { PositionSide::Both };
        let moved = stop_from_outside(&fixture, side).await;

        // Without a position a flatten only cancels the bid.
        let has_position =
            case.adjusted_by != Some("-1") && (case.is_futures || case.next_name == Some("mm"));
        for (code, next) in advice(&fixture).await {
            assert!(!(has_position && closes_position(&next)), "{case:?}, {code}: {next}");
            if next.contains(&format!("check order {moved} before")) {
                warned.insert((case.is_futures, code));
            }
        }

        // The command returns with the end of that order.
        cancel_at_exchange(&fixture, moved).await;
        let given = advice(&fixture).await;
        let is_needed = has_position && case.next_name == Some("mm");
        assert!(!is_needed || given.iter().any(|(_, next)| closes_position(next)), "{case:?}: {given:?}");
    }

    for (is_futures, code) in [(false, "stop_lost"), (false, "bot_missing"), (true, "bot_missing")] {
        assert!(warned.contains(&(is_futures, code.to_owned())), "no case has {code}: {warned:?}");
    }
}

#[tokio::test]
async fn no_advice_closes_during_outage() {
    for case in
        Case::all().into_iter().filter(|case| case.adjusted_by.is_none() && case.next_name == Some("mm"))
    {
        let fixture = Fixture::new().await;
        let stop = case.build(&fixture).await;
        cancel_at_exchange(&fixture, stop).await;
        assert!(advice(&fixture).await.iter().any(|(_, next)| closes_position(next)), "{case:?}");

        let outage = TradingAction::TurnBreaker {
            venue: name("sim"),
            expected: Serial::default(),
            turn: BreakerTransition { phase: Phase::Open, pause_ms: 30_000, openings: 1 },
            audit: audit(),
        };
        fixture.replica.propose(vec![Action::Trading(Box::new(outage))]).await;

        let given = advice(&fixture).await;
        assert!(given.iter().all(|(_, next)| !closes_position(next)), "{case:?}: {given:?}");
        assert!(given.iter().any(|(_, next)| next.starts_with("wait until sim")), "{case:?}: {given:?}");
    }
}

#[tokio::test]
async fn running_bot_may_replace_its_stop_first() {
    let case = Case { is_futures: false, protect_positions: true, adjusted_by: None, next_name: Some("mm") };
    let mut fixture = Fixture::new().await;
    let stop = case.build(&fixture).await;
    cancel_at_exchange(&fixture, stop).await;
    let next_of =
        |given: Vec<(String, String)>| given.into_iter().find(|(code, _)| code == "stop_lost").unwrap().1;

    let without_bot = next_of(advice(&fixture).await);
    assert!(without_bot.starts_with("place a new stop"), "{without_bot}");

    fixture.take_the_lease().await;
    let with_bot = next_of(advice(&fixture).await);
    assert!(with_bot.starts_with("its bot runs"), "{with_bot}");

    // A backup has the lease of a bot that may be long gone.
    fixture.run(Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() }).await;
    let restored = next_of(advice(&fixture).await);
    assert!(!restored.contains("its bot runs"), "{restored}");
}

#[tokio::test]
async fn short_spot_strategy_is_given_its_coins() {
    let case = Case { is_futures: false, protect_positions: true, adjusted_by: None, next_name: Some("mm") };
    let fixture = Fixture::new().await;
    fixture.configure(case.desk(Some("mm"))).await;
    let missing = || {
        let notes = api::risk::notes(&fixture.replica.local(), WALL_MS);
        notes.into_iter().find(|note| note.code == "coins_missing")
    };

    adjust(&fixture, "-0.4").await;
    let next = missing().unwrap().next;
    assert!(next.ends_with("--symbol BTCUSDT --strategy mm --by 0.4 --reason WHY"), "{next}");

    adjust(&fixture, "0.4").await;
    assert_eq!(missing(), None);
}

/// The loss grows while an operator waits for a bot that has had its time.
#[tokio::test]
async fn nobody_waits_for_a_stop_that_never_came() {
    let case = Case { is_futures: false, protect_positions: true, adjusted_by: None, next_name: Some("mm") };
    let fixture = Fixture::new().await;
    let mut desk = case.desk(Some("mm"));
    desk.strategies[0].stop_required = Some(true);
    fixture.configure(desk).await;
    adjust(&fixture, "1").await;

    fixture.pass(Duration::from_millis(UNCOVERED_MS_MAX + 1_000));
    fixture.tick().await;

    let (_, next) = advice(&fixture).await.into_iter().find(|(code, _)| code == "stop_lost").unwrap();
    assert!(next.starts_with("place a new stop"), "{next}");
}

/// A flatten of the new name would not cancel the stop of the old one.
#[tokio::test]
async fn no_advice_sells_beside_inherited_stop() {
    let case =
        Case { is_futures: false, protect_positions: true, adjusted_by: Some("-1"), next_name: Some("new") };
    let fixture = Fixture::new().await;
    let stop = case.build(&fixture).await;
    adjust_strategy(&fixture, "new", "1").await;
    fixture.pass(Duration::from_millis(BOT_MISSING_MS + 1_000));
    fixture.tick().await;

    let given = advice(&fixture).await;
    assert!(given.iter().all(|(_, next)| !closes_position(next)), "{given:?}");
    assert!(given.iter().any(|(_, next)| next.contains(&format!("check order {stop} before"))), "{given:?}");
}

/// Until its first order, nothing shows that a bot runs outside the cluster.
#[tokio::test]
async fn second_bot_is_not_started_unwarned() {
    let case = Case { is_futures: true, protect_positions: true, adjusted_by: None, next_name: Some("mm") };
    let fixture = Fixture::new().await;
    case.build(&fixture).await;
    let about_bots = async || {
        let mut given = advice(&fixture).await;
        given.retain(|(code, _)| code == "bot_missing" || code == "standbys_missing");
        given
    };

    let given = about_bots().await;
    assert_eq!(given.len(), 2, "{given:?}");
    assert!(given.iter().all(|(_, next)| next.starts_with("if its bot has left the cluster")), "{given:?}");

    let mut desk = case.desk(Some("mm"));
    desk.strategies[0].standbys_min = 0;
    fixture.configure(desk).await;
    let given = about_bots().await;
    assert!(given.is_empty(), "{given:?}");
}

#[tokio::test]
async fn missing_bot_names_its_unfit_successor() {
    let case = Case { is_futures: false, protect_positions: true, adjusted_by: None, next_name: Some("mm") };
    let fixture = Fixture::new().await;
    case.build(&fixture).await;
    let unfit =
        v1::Standby { holder: "new".into(), unfit: "its state files differ".into(), ..Default::default() };
    fixture.replica.standbys().announce("desk", unfit);

    let (_, next) = advice(&fixture).await.into_iter().find(|(code, _)| code == "bot_missing").unwrap();
    assert!(next.starts_with("make that bot fit"), "{next}");
}

/// The bot's trade can be right, so nobody must be told to correct it.
#[tokio::test]
async fn refused_exits_name_the_sale_by_hand() {
    let case = Case { is_futures: false, protect_positions: true, adjusted_by: None, next_name: Some("mm") };
    let fixture = Fixture::new().await;
    fixture.configure(case.desk(Some("mm"))).await;
    adjust(&fixture, "1").await;
    let by_hand = stop_from_outside(&fixture, PositionSide::Both).await;
    fixture.venue_reports(by_hand, crate::futures::trade("900", "1")).await;

    for key in ["a", "b", "c"] {
        fixture.pass(Duration::from_secs(3));
        let sale = v1::NewOrder { side: v1::Side::Sell.into(), ..fixture.gateway_order(key) };
        fixture.submit(sale).await.unwrap_err();
    }

    let (_, next) = advice(&fixture).await.into_iter().find(|(code, _)| code == "exit_refused").unwrap();
    assert!(next.starts_with("trades by hand of 1 count against the position"), "{next}");
}

#[tokio::test]
async fn spare_stops_go_one_by_one() {
    for next_name in [Some("mm"), Some("new")] {
        let case = Case { is_futures: true, protect_positions: true, adjusted_by: None, next_name };
        let fixture = Fixture::new().await;
        let stops = case.build_with(&fixture, &["90", "91", "92"]).await;

        let mut canceled = Vec::new();
        for _ in &stops {
            let given = advice(&fixture).await;
            let is_named =
                |stop: &u64| given.iter().any(|(_, next)| next.contains(&format!("cancel {stop} ")));
            let named = Vec::from_iter(stops.iter().copied().filter(is_named));
            assert!(named.len() <= 1, "{case:?}: {given:?}");

            for stop in named {
                cancel_at_exchange(&fixture, stop).await;
                canceled.push(stop);
            }
        }
        assert_eq!(canceled, stops[..2], "{case:?}");
    }
}

#[tokio::test]
async fn stop_too_large_waits_for_its_replacement() {
    let case =
        Case { is_futures: false, protect_positions: true, adjusted_by: Some("-0.4"), next_name: Some("mm") };
    let fixture = Fixture::new().await;
    case.build(&fixture).await;
    let too_large = || {
        let notes = api::risk::notes(&fixture.replica.local(), WALL_MS);
        notes.into_iter().find(|note| note.code == "stop_too_large")
    };

    let next = too_large().unwrap().next;
    assert!(next.starts_with("wait: the cluster replaces the stop"), "{next}");

    adjust(&fixture, "0.4").await;
    assert_eq!(too_large(), None);
}
