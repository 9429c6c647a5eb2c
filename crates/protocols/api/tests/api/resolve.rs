//! Tests of `Resolve`, and of the reasons that unresolved and unsent orders show.

use std::sync::Arc;
use std::time::Duration;

use api::Accounts;
use domain::orders::Fact;
use domain::orders::report::{Text, UnknownCause, VenueStatus};
use domain::trading::balance::{BalanceEntry, Difference};
use domain::trading::command::TradingAction;
use domain::{Asset, Decimal, FeatureLevel};
use testing::desk::name;
use testing::node::WALL_MS;
use tonic::{Request, Status};
use tonic_types::StatusExt;
use wire::v1::account_service_server::AccountService;
use wire::v1::{self, OrderStatus, order_service_server::OrderService};

use crate::fixture::Fixture;

impl Fixture {
    /// Submits a gateway order, of which the exchange reports these facts.
    async fn sent(&self, key: &str, facts: &[Fact]) -> u64 {
        let id = self.submit(self.gateway_order(key)).await.unwrap().order.unwrap().order_id;
        for fact in facts {
            self.venue_reports(id, fact.clone()).await;
        }
        id
    }

    async fn resolve(&self, order_id: u64) -> Result<v1::Order, Status> {
        let reason = Some(v1::Reason { actor: "ann".into(), text: "checked".into() });
        let request = v1::ResolveRequest { order_id, reason, ..Default::default() };
        self.orders.resolve(Request::new(request)).await.map(|reply| reply.into_inner().order.unwrap())
    }

    async fn unresolved(&self) -> Vec<v1::Order> {
        self.list(v1::ListOrdersRequest { unresolved: true, ..Default::default() }).await.orders
    }
}

fn filled() -> Fact {
    Fact::Status { status: VenueStatus::Filled, cumulative: name("1") }
}

/// The finding stands for the fills that the order lacks, less their fee.
#[tokio::test(flavor = "multi_thread")]
async fn resolution_outdates_its_finding() {
    let fixture = Fixture::new().await;
    let record = |entry| fixture.trading(TradingAction::RecordBalance { account: name("desk"), entry });
    let assets = ["BTC", "BNB"].map(|asset| (name(asset), name::<Decimal>("5").into())).into();
    record(BalanceEntry::Opening { opened_ms: 0, assets, is_provisional: false }).await;
    let order = fixture.sent("k1", &[Fact::Acknowledged, filled()]).await;

    let [expected, actual] = ["5", "5.999"].map(|amount| name::<Decimal>(amount).into());
    let difference = Difference { expected, actual, since_ms: 1 };
    for asset in ["BTC", "BNB"] {
        record(BalanceEntry::Difference(name(asset), Some(difference))).await;
    }
    fixture.resolve(order).await.unwrap();

    let accounts = Accounts::new(fixture.replica.clone(), Arc::new(|| WALL_MS));
    let accept = async |asset: &str| {
        let balances = fixture.replica.local().trading().books().balances_of(&name("desk")).cloned();
        let id = balances.unwrap().findings[&name::<Asset>(asset)].id.0;
        let reason = Some(v1::Reason { actor: "ann".into(), text: "checked".into() });
        let request = v1::AcceptFindingRequest { id, reason, ..Default::default() };
        accounts.accept_finding(Request::new(request)).await
    };
    assert!(accept("BTC").await.unwrap_err().message().contains("is outdated"));
    accept("BNB").await.unwrap();

    // The exchange's next answer shows that this finding had another cause, and still stands.
    record(BalanceEntry::Actual([(name("BTC"), name::<Decimal>("6.999").into())].into())).await;
    accept("BTC").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn withheld_order_shows_its_cause() {
    let fixture = Fixture::new().await;
    let id = fixture.sent("k1", &[Fact::Withheld(Text::new("the lease is free"))]).await;
    let order = fixture.get(id).await.unwrap();
    assert_eq!((order.status(), order.reason()), (OrderStatus::Denied, "the lease is free"));
}

#[tokio::test(flavor = "multi_thread")]
async fn unresolved_orders_are_listed_and_resolved() {
    let fixture = Fixture::new().await;
    for (flag, fact, reason, status) in [
        ("forgotten", Fact::Forgotten, "the exchange no longer finds this order", OrderStatus::Canceled),
        ("fills_pending", filled(), "", OrderStatus::Filled),
        ("quarantined", Fact::NotSent, "quarantined: alive and not sent", OrderStatus::Open),
    ] {
        let id = fixture.sent(flag, &[Fact::Acknowledged, fact]).await;
        let listed = fixture.unresolved().await.pop().unwrap();
        assert_eq!((listed.order_id, listed.reason()), (id, reason));
        assert_eq!(listed.flags, [flag]);

        let order = fixture.resolve(id).await.unwrap();
        assert_eq!((order.status(), order.reason()), (status, "resolved by an operator: checked"));
        assert_eq!(order.flags, ["resolved"]);
        assert_eq!(fixture.unresolved().await, []);
        assert!(fixture.resolve(id).await.unwrap_err().message().contains("is not unresolved"));
        assert_eq!(fixture.cancel(id).await.is_ok(), status == OrderStatus::Open);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn absence_must_wait_at_every_level() {
    for level in [FeatureLevel::OLDEST_SERVED, FeatureLevel::NEWEST] {
        let fixture = Fixture::at_level(level).await;
        let id = fixture.sent("k1", &[Fact::Unknown(UnknownCause::Timeout)]).await;
        let refused = fixture.resolve(id).await.unwrap_err();
        let wait = refused.get_details_retry_info().unwrap().retry_delay.unwrap();
        assert!(wait <= Duration::from_secs(24) && refused.message().contains("retry in"), "{refused}");
        fixture.pass(wait);
        fixture.tick().await;
        assert_eq!(fixture.resolve(id).await.unwrap().status(), OrderStatus::NeverPlaced);
    }
}
