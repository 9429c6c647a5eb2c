//! Tests of `Assign` and its advice: each strategy gets its own part of the trades that have none.

use std::sync::Arc;

use api::Accounts;
use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::id::{ClientOrderId, Tag};
use domain::orders::report::{OrderName, ReportSource, Terms};
use domain::orders::{OrderId, OrderType, PositionSide, Report, Side};
use domain::trading::Subject;
use domain::trading::balance::BalanceEntry;
use domain::trading::command::TradingAction;
use domain::trading::strategy::Strategy;
use domain::{Action, Answer, Epoch, EpochShare, Key, LeaseName, Serial};
use testing::desk::{audit, draft, name};
use testing::node::WALL_MS;
use tonic::{Request, Status};
use wire::v1;
use wire::v1::account_service_server::AccountService;

use crate::fixture::Fixture;
use crate::futures::trade;

/// Returns the report of a filled purchase that has this cluster's tag, and that the log does not know.
fn restored_purchase() -> Action {
    let id = ClientOrderId { tag: Tag::of(1), epoch: Epoch::default(), order: OrderId(Serial(9_000)) };
    filled(OrderName::Client(id), Side::Buy)
}

/// Returns the report of a market order for 1.
fn filled(order: OrderName, side: Side) -> Action {
    let terms = Terms {
        side,
        order_type: Some(OrderType::Market),
        time_in_force: None,
        quantity: Some(name("1")),
        price: None,
        position_side: PositionSide::Both,
        conditions: Default::default(),
    };
    Action::Order(Box::new(OrderAction::Report(Report {
        account: name("desk"),
        symbol: name("BTCUSDT"),
        order,
        by: ReportSource::Venue,
        venue_ms: Some(WALL_MS),
        venue_order_id: Some(name("900")),
        client_id: None,
        created_ms: None,
        terms: Some(terms),
        fact: trade("900", "1"),
    })))
}

/// Returns a desk with a journal, and with a second strategy.
async fn shared_desk() -> Fixture {
    let fixture = Fixture::new().await;
    let mut desk = draft("desk");
    let lease = LeaseName::new("other").expect("a name");
    desk.strategies.push(Strategy { id: name("other"), lease, ..desk.strategies[0].clone() });
    fixture.configure(desk).await;
    let entry = BalanceEntry::Opening { opened_ms: 1_000, assets: Default::default(), is_provisional: false };
    fixture.trading(TradingAction::RecordBalance { account: name("desk"), entry }).await;
    fixture
}

/// Restores a desk with a second strategy, and returns it with the id of a restored purchase.
async fn restored(has_second_bot: bool) -> (Fixture, u64) {
    let fixture = shared_desk().await;
    if has_second_bot {
        let (key, holder) = (Key::new(0, *b"other"), (*b"bot").into());
        fixture.run(Action::Acquire { key, holder, ttl_ms: 10_000, take_over: false }).await;
    }
    fixture.run(Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() }).await;

    let Answer::Order(answer) = fixture.run(restored_purchase()).await else { panic!("no order") };
    let OrderAnswer::Reported { order } = *answer else { panic!("{answer:?}") };
    (fixture, order.0.0)
}

/// Returns the quantity that the first strategy would get.
async fn preview(fixture: &Fixture, order_ids: Vec<u64>) -> Result<String, Status> {
    let accounts = Accounts::new(fixture.replica.clone(), Arc::new(|| WALL_MS));
    let request = v1::AssignRequest {
        account: "desk".into(),
        strategy: "mm".into(),
        symbol: "BTCUSDT".into(),
        from: v1::PositionSource::Restored.into(),
        order_ids,
        dry_run: true,
        ..Default::default()
    };
    accounts.assign(Request::new(request)).await.map(|reply| reply.into_inner().quantity)
}

async fn assert_needs_orders(fixture: &Fixture, order: u64) {
    let refused = preview(fixture, Vec::new()).await.unwrap_err();
    assert!(refused.message().starts_with("strategy other may have traded BTCUSDT too"), "{refused:?}");
    assert_eq!(preview(fixture, vec![order]).await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_symbol_needs_named_orders() {
    let (fixture, order) = restored(false).await;
    assert_eq!(preview(&fixture, Vec::new()).await.unwrap(), "1", "the other strategy has never run");

    fixture.give_coins("other", "2").await;
    assert_needs_orders(&fixture, order).await;
}

/// The first trade of that bot can be newer than the backup.
#[tokio::test(flavor = "multi_thread")]
async fn second_bot_needs_named_orders() {
    let (fixture, order) = restored(true).await;
    assert_needs_orders(&fixture, order).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_sale_names_restored_purchase() {
    let (fixture, _) = restored(false).await;
    let mut desk = fixture.replica.local().trading().configuration.draft();
    desk.strategies.iter_mut().for_each(|strategy| strategy.limits.long_only = Some(true));
    fixture.configure(desk).await;
    fixture
        .trading(TradingAction::SetKillSwitch { subject: Subject::All, engaged: false, audit: audit() })
        .await;

    let (key, holder) = (Key::new(0, *b"other"), (*b"bot").into());
    let granted = fixture.run(Action::Acquire { key, holder, ttl_ms: 600_000, take_over: false }).await;
    let Answer::Lease { lease: Some(lease), .. } = granted else { panic!("{granted:?}") };

    let sale = v1::NewOrder {
        side: v1::Side::Sell.into(),
        strategy: "other".into(),
        lease: "other".into(),
        token: lease.token.as_u64(),
        ..fixture.gateway_order("exit")
    };
    let refused = fixture.submit(sale).await.unwrap_err();
    let cure =
        "tenure journal assign --account desk --symbol BTCUSDT --from restored --strategy other --reason WHY";
    assert!(refused.message().contains(cure), "{refused:?}");
}

/// The owner has closed both positions with one order, and sold some of the holdings with it. Coins that came
/// later cannot have been among those.
#[tokio::test(flavor = "multi_thread")]
async fn large_sale_is_advised_in_parts() {
    let fixture = shared_desk().await;
    fixture.give_coins("mm", "0.3").await;
    fixture.give_coins("other", "0.5").await;
    fixture.run(filled(OrderName::Venue(name("900")), Side::Sell)).await;
    fixture.give_coins("mm", "0.1").await;
    let accounts = Accounts::new(fixture.replica.clone(), Arc::new(|| WALL_MS));

    for (unassigned, by, strategy) in [("-1", "-0.5", "other"), ("-0.5", "-0.3", "mm"), ("-0.2", "-0.2", "")]
    {
        let report = accounts.report(Request::new(Default::default())).await.unwrap().into_inner();
        let line = report.accounts[0].discrepancies.iter().find(|line| line.code == "by_hand").unwrap();
        let offers_part = line.next.contains(&format!("--by {by} --strategy {strategy} --reason WHY"));
        assert_eq!(offers_part, !strategy.is_empty(), "{line:?}");
        assert!(line.next.ends_with(&format!("--by {unassigned} --reason WHY")), "{line:?}");

        let request = v1::AdjustPositionRequest {
            account: "desk".into(),
            strategy: strategy.into(),
            symbol: "BTCUSDT".into(),
            by: by.into(),
            from: v1::PositionSource::ByHand.into(),
            reason: Some(v1::Reason { actor: "ann".into(), text: "closed by hand".into() }),
            ..Default::default()
        };
        accounts.adjust_position(Request::new(request)).await.unwrap();
    }
}
