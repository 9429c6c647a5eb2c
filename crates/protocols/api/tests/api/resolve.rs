//! Tests of `Resolve`, and of the reasons that unresolved and unsent orders show.

use std::time::Duration;

use domain::FeatureLevel;
use domain::orders::Fact;
use domain::orders::report::{Text, UnknownCause, VenueStatus};
use testing::desk::name;
use tonic::{Request, Status};
use tonic_types::StatusExt;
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
