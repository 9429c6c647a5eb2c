//! Tests of amendments, and of the wait for their outcome.

use api::limits::AMEND_WAIT_MAX;
use domain::orders::amendment::AmendOutcome;
use domain::orders::command::OrderAction;
use domain::orders::report::{ReportSource, Terms, Text};
use domain::orders::{Fact, OrderId, OrderType, PositionSide, Report, Side, TimeInForce};
use domain::trading::balance::BalanceEntry;
use domain::trading::command::TradingAction;
use domain::{Action, Audit, Epoch, EpochShare, Serial};
use testing::desk::{audit, name};
use testing::node::WALL_MS;
use tonic::{Request, Response, Status};
use wire::v1::{self, AmendmentState, order_service_server::OrderService};

use crate::fixture::Fixture;

impl Fixture {
    /// Opens an order for 1 at 100, and returns a request that moves it to 101 and does not wait.
    async fn amendment(&self) -> v1::AmendRequest {
        let id =
            self.submit(self.entry("bid", v1::PositionSide::Long)).await.unwrap().order.unwrap().order_id;
        self.venue_reports(id, Fact::Acknowledged).await;
        v1::AmendRequest {
            which: Some(v1::amend_request::Which::OrderId(id)),
            quantity: None,
            price: Some("101".into()),
            lease: "desk".into(),
            token: self.token,
            request_id: vec![7; 16].into(),
            wait_ms: Some(0),
        }
    }

    async fn amend(&self, request: v1::AmendRequest) -> Result<v1::AmendResponse, Status> {
        self.orders.amend(Request::new(request)).await.map(Response::into_inner)
    }

    /// Waits until an order has a pending amendment, and logs the exchange's answer to it.
    async fn answer_amendment(&self, outcome: AmendOutcome) {
        let mut watch = self.replica.watch();
        let (row, amendment) = loop {
            let pending = {
                let state = self.replica.local();
                state
                    .orders()
                    .iter()
                    .find_map(|row| Some((row.id, row.pending_amendment()?.authorization.serial)))
            };
            match pending {
                Some((id, serial)) => break (self.row(id), serial),
                None => watch.changed().await,
            }
        };

        let terms = (outcome == AmendOutcome::Applied).then(moved_terms);
        let report = Report {
            terms,
            venue_ms: Some(WALL_MS),
            ..Report::of(&row, ReportSource::Venue, Fact::Amend { amendment, outcome })
        };
        self.run(Action::Order(Box::new(OrderAction::Report(report)))).await;
    }

    fn row(&self, id: OrderId) -> domain::orders::table::Row {
        self.replica.local().orders().get(id).cloned().unwrap()
    }
}

/// Returns the terms of the order after its amendment.
fn moved_terms() -> Terms {
    Terms {
        side: Side::Buy,
        order_type: Some(OrderType::Limit),
        time_in_force: Some(TimeInForce::Gtc),
        quantity: Some(name("1")),
        price: Some(name("101")),
        position_side: PositionSide::Long,
        conditions: Default::default(),
    }
}

fn wait_ms_max() -> u32 {
    AMEND_WAIT_MAX.as_millis().try_into().unwrap()
}

#[tokio::test]
async fn amendment_waits_for_the_exchange() {
    let refusal = AmendOutcome::NotApplied(Text::new("-2019: Margin is insufficient."));
    for (outcome, state, price) in [
        (AmendOutcome::Applied, AmendmentState::Applied, "101"),
        (refusal, AmendmentState::NotApplied, "100"),
    ] {
        let fixture = Fixture::hedged().await;
        let request = v1::AmendRequest { wait_ms: Some(wait_ms_max()), ..fixture.amendment().await };
        let (reply, ()) = tokio::join!(fixture.amend(request), fixture.answer_amendment(outcome));

        let v1::AmendResponse { order, amendment, .. } = reply.unwrap();
        let (order, amendment) = (order.unwrap(), amendment.unwrap());
        assert_eq!((amendment.state(), order.price(), &*order.quantity), (state, price, "1"));
        assert_eq!(amendment.reason().starts_with("-2019"), state == AmendmentState::NotApplied);
    }
}

#[tokio::test]
async fn lost_amendment_shows_after_restore() {
    let fixture = Fixture::hedged().await;
    let entry = BalanceEntry::Opening { opened_ms: 1_000, assets: Default::default(), is_provisional: false };
    fixture.trading(TradingAction::RecordBalance { account: name("desk"), entry }).await;
    let order = fixture.submit(fixture.entry("bid", v1::PositionSide::Long)).await.unwrap().order.unwrap();

    let row = fixture.row(OrderId(Serial(order.order_id)));
    let shown = Report::of(&row, ReportSource::Venue, Fact::Acknowledged);
    let report = Report { terms: Some(moved_terms()), venue_ms: Some(WALL_MS), ..shown };
    fixture.run(Action::Order(Box::new(OrderAction::Report(report)))).await;
    assert_eq!(
        fixture.get(order.order_id).await.unwrap().price(),
        "100",
        "the log has allowed no other price"
    );

    let audit = Box::new(Audit { wall_ms: WALL_MS + 60_000, ..*audit() });
    fixture.run(Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit }).await;
    assert_eq!(fixture.get(order.order_id).await.unwrap().price(), "101");
}

#[tokio::test]
async fn repeated_request_amends_once() {
    let fixture = Fixture::hedged().await;
    let request = fixture.amendment().await;
    let first = fixture.amend(request.clone()).await.unwrap().amendment.unwrap();
    assert_eq!(
        (first.state(), &*first.quantity, &*first.previous_price),
        (AmendmentState::Pending, "1", "100")
    );

    // An order has one pending amendment at a time, so a new request is refused.
    let another = v1::AmendRequest { request_id: vec![8; 16].into(), ..request.clone() };
    assert_eq!(api::reason_of(&fixture.amend(another).await.unwrap_err()), Some(api::Reason::OrderState));

    fixture.answer_amendment(AmendOutcome::Applied).await;
    let again = fixture.amend(request.clone()).await.unwrap().amendment.unwrap();
    assert_eq!((again.serial, again.state()), (first.serial, AmendmentState::Applied));

    // The next amendment must not be taken for this one.
    fixture
        .amend(v1::AmendRequest {
            price: Some("102".into()),
            request_id: vec![9; 16].into(),
            ..request.clone()
        })
        .await
        .unwrap();
    let late = fixture.amend(request).await.unwrap().amendment.unwrap();
    assert_eq!((late.serial, late.state()), (first.serial, AmendmentState::Unknown));
}

#[tokio::test]
async fn malformed_amendment_names_its_fields() {
    let fixture = Fixture::hedged().await;
    let request =
        v1::AmendRequest { price: None, wait_ms: Some(wait_ms_max() + 1), ..fixture.amendment().await };
    let refused = fixture.amend(request).await.unwrap_err();
    assert_eq!(
        refused.message(),
        "quantity: missing; set quantity, price or both; wait_ms: must be at most 10000"
    );
}
