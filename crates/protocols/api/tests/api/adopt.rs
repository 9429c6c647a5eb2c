//! Tests of `Adopt`: what a dry run selects, and how clients see an adopted order.

use api::{Reason, reason_of};
use domain::limits::ADOPTED_ORDERS_MAX;
use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::report::{OrderName, ReportSource, Terms, VenueStatus};
use domain::orders::{Fact, OrderType, PositionSide, Report, Side};
use domain::trading::account::AccountMode;
use domain::trading::command::{Adjustment, TradingAction};
use domain::{Action, Answer, Decimal};
use testing::desk::{audit, draft, name};
use testing::node::WALL_MS;
use tonic::{Request, Status};
use wire::v1::order_service_server::OrderService;
use wire::v1::{self, AdoptRequest};

use crate::fixture::Fixture;

fn dry_run() -> AdoptRequest {
    AdoptRequest { account: "desk".into(), strategy: "mm".into(), dry_run: true, ..Default::default() }
}

fn adoption_of(order_ids: Vec<u64>) -> AdoptRequest {
    let reason = Some(v1::Reason { actor: "ann".into(), text: "moving in".into() });
    AdoptRequest { order_ids, dry_run: false, reason, ..dry_run() }
}

fn ids(orders: &[v1::Order]) -> Vec<u64> {
    orders.iter().map(|order| order.order_id).collect()
}

/// Returns the report of an open sale that another program has placed.
fn sale_by_hand(venue_id: usize) -> Action {
    let terms = Terms {
        side: Side::Sell,
        order_type: Some(OrderType::Limit),
        time_in_force: None,
        quantity: Some(name("1")),
        price: Some(name("110")),
        position_side: PositionSide::Both,
        conditions: Default::default(),
    };
    Action::Order(Box::new(OrderAction::Report(Report {
        account: name("desk"),
        symbol: name("BTCUSDT"),
        order: OrderName::Venue(name(&venue_id.to_string())),
        by: ReportSource::Venue,
        venue_ms: Some(WALL_MS),
        venue_order_id: None,
        client_id: Some(name(&format!("bot-{venue_id}"))),
        created_ms: None,
        terms: Some(terms),
        fact: Fact::Status { status: VenueStatus::Open, cumulative: Decimal::ZERO },
    })))
}

impl Fixture {
    async fn adopt(&self, request: AdoptRequest) -> Result<v1::AdoptResponse, Status> {
        Ok(self.orders.adopt(Request::new(request)).await?.into_inner())
    }

    pub(crate) async fn give_coins(&self, strategy: &str, quantity: &str) {
        let adjustment = Adjustment {
            account: name("desk"),
            symbol: name("BTCUSDT"),
            position_side: PositionSide::Both,
            from: None,
            to: Some(name(strategy)),
            quantity: name(quantity),
            price: Some(name("100")),
        };
        self.trading(TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }).await;
    }

    async fn placed_by_hand(&self, venue_id: usize) -> u64 {
        let Answer::Order(answer) = self.run(sale_by_hand(venue_id)).await else { panic!("no order") };
        let OrderAnswer::Reported { order } = *answer else { panic!("{answer:?}") };
        order.0.0
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_confirmed_orders_are_adopted() {
    let fixture = Fixture::new().await;
    let seen = fixture.placed_by_hand(900).await;

    // The strategy lacks the coins of that sale, so it must be named.
    let selected = fixture.adopt(dry_run()).await.unwrap();
    assert!(
        selected.orders.is_empty() && selected.warnings[0].contains(&format!(": {seen};")),
        "{selected:?}"
    );
    let planned = fixture.adopt(AdoptRequest { order_ids: vec![seen], ..dry_run() }).await.unwrap();
    assert_eq!(ids(&planned.orders), [seen]);
    assert!(planned.warnings[0].contains("--symbol BTCUSDT --by 1 "), "{:?}", planned.warnings);
    fixture.give_coins("mm", "2").await;
    assert_eq!(fixture.get(seen).await.unwrap().strategy, "");

    let unseen = fixture.placed_by_hand(901).await;
    let adopted = fixture.adopt(adoption_of(vec![seen])).await.unwrap();
    assert_eq!(ids(&adopted.orders), [seen]);
    assert_eq!(ids(&fixture.adopt(dry_run()).await.unwrap().orders), [unseen]);
}

#[tokio::test(flavor = "multi_thread")]
async fn adopted_order_has_its_former_ids() {
    let fixture = Fixture::new().await;
    let id = fixture.placed_by_hand(900).await;
    fixture.placed_by_hand(901).await;
    let own = fixture.submit(fixture.gateway_order("own")).await.unwrap().order.unwrap().order_id;
    fixture.adopt(adoption_of(vec![id])).await.unwrap();

    let of_strategy = v1::ListOrdersRequest { strategy: "mm".into(), ..Default::default() };
    assert_eq!(ids(&fixture.list(of_strategy.clone()).await.orders), [own, id]);

    // The port finds it like this also after its end.
    fixture
        .venue_reports(id, Fact::Status { status: VenueStatus::Canceled, cumulative: Decimal::ZERO })
        .await;
    let listed = fixture.list(v1::ListOrdersRequest { adopted: true, ..of_strategy }).await.orders;
    assert_eq!(ids(&listed), [id]);

    let order = &listed[0];
    assert_eq!(order.strategy, "mm");
    assert_eq!(order.flags, ["external", "adopted"]);
    assert_eq!((order.former_order_id(), order.external_client_order_id()), ("900", "bot-900"));
}

#[tokio::test(flavor = "multi_thread")]
async fn adoption_is_limited() {
    let fixture = Fixture::new().await;
    fixture.give_coins("mm", "1000").await;
    for venue_ids in Vec::from_iter(0..=ADOPTED_ORDERS_MAX).chunks(10) {
        let actions = venue_ids.iter().copied().map(sale_by_hand).collect();
        fixture.run(Action::Transaction { guards: Vec::new(), actions }).await;
    }

    let planned = fixture.adopt(dry_run()).await.unwrap();
    assert_eq!(planned.orders.len(), ADOPTED_ORDERS_MAX);
    assert!(planned.warnings.last().unwrap().starts_with("1 more orders"), "{:?}", planned.warnings);

    let too_many = [ids(&planned.orders), vec![u64::MAX]].concat();
    let refused = fixture.adopt(adoption_of(too_many)).await.unwrap_err();
    assert_eq!(reason_of(&refused), Some(Reason::Invalid));

    fixture.adopt(adoption_of(ids(&planned.orders))).await.unwrap();
    assert_eq!(fixture.adopt(dry_run()).await.unwrap().orders.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_adoption_names_its_cause() {
    let fixture = Fixture::new().await;
    let id = fixture.placed_by_hand(900).await;
    let own = fixture.submit(fixture.gateway_order("own")).await.unwrap().order.unwrap().order_id;

    for (request, expected) in [
        (adoption_of(Vec::new()), Reason::Invalid),
        (AdoptRequest { reason: None, ..adoption_of(vec![id]) }, Reason::Invalid),
        (adoption_of(vec![id, own]), Reason::OrderState),
        (adoption_of(vec![id, u64::MAX]), Reason::UnknownOrder),
        (AdoptRequest { account: "bots".into(), ..dry_run() }, Reason::AccountMode),
        (AdoptRequest { strategy: "nobody".into(), ..dry_run() }, Reason::UnknownName),
        (AdoptRequest { symbol: "XRPUSDT".into(), ..dry_run() }, Reason::UnknownName),
    ] {
        let refused = fixture.adopt(request.clone()).await.unwrap_err();
        assert_eq!(reason_of(&refused), Some(expected), "{request:?}");
    }
    assert_eq!(fixture.get(id).await.unwrap().flags, ["external"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn selection_waits_for_reconciliation() {
    let fixture = Fixture::new().await;
    let mut draft = draft("desk");
    let mut account =
        draft.accounts.iter().find(|account| account.mode == AccountMode::Gateway).unwrap().clone();
    account.id = name("new");
    draft.accounts.push(account);
    draft.strategies[0].accounts.insert(name("new"));
    fixture.configure(draft).await;

    let refused = fixture.adopt(AdoptRequest { account: "new".into(), ..dry_run() }).await.unwrap_err();
    assert_eq!(reason_of(&refused), Some(Reason::Unreconciled));
}
