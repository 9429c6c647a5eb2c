//! Tests of a kill switch that closes positions: its plan, its refusals and its progress.

use api::{Reason, reason_of};
use domain::orders::PositionSide;
use domain::orders::report::Text;
use domain::trading::Subject;
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::flatten::{Residual, ResidualKind};
use testing::desk::{audit, name};
use tonic::{Request, Response, Status};
use wire::switch::Scope;
use wire::v1::config_service_server::ConfigService;
use wire::v1::{self, PositionSide::Long, PositionSide::Short};

use crate::fixture::Fixture;

fn flatten(scope: &str) -> v1::SetKillSwitchRequest {
    let subject = Some(scope.parse::<Scope>().unwrap().0);
    v1::SetKillSwitchRequest { subject, engaged: true, flatten: true, ..Default::default() }
}

impl Fixture {
    async fn plan(&self, scope: &str) -> Result<v1::PlanFlattenResponse, Status> {
        let request = v1::PlanFlattenRequest { subject: flatten(scope).subject };
        self.config().plan_flatten(Request::new(request)).await.map(Response::into_inner)
    }

    async fn kill_switches(&self) -> Vec<v1::Switch> {
        self.config().switches(Request::new(v1::SwitchesRequest {})).await.unwrap().into_inner().kill_switches
    }

    /// Gives the strategy a position at 100.
    async fn assign(&self, account: &str, position_side: PositionSide, quantity: &str) {
        let adjustment = Adjustment {
            account: name(account),
            symbol: name("BTCUSDT"),
            position_side,
            from: None,
            to: Some(name("mm")),
            quantity: name(quantity),
            price: Some(name("100")),
        };
        self.trading(TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }).await;
    }
}

#[tokio::test]
async fn plan_closes_each_side() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("long", Long)).await;
    fixture.traded(fixture.entry("short", Short)).await;
    fixture.assign("bots", PositionSide::Long, "3").await;

    let plan = fixture.plan("all").await.unwrap();
    let orders: Vec<_> =
        plan.orders.iter().map(|order| (order.position_side(), order.side(), &*order.quantity)).collect();
    assert_eq!(orders, [(Long, v1::Side::Sell, "1"), (Short, v1::Side::Buy, "1")]);
    assert!(
        matches!(&plan.left[..], [direct] if direct.account == "bots" && direct.quantity == "3"),
        "{plan:?}"
    );

    assert_eq!(fixture.kill_switches().await, []);
    assert_eq!(reason_of(&fixture.plan("account:typo").await.unwrap_err()), Some(Reason::UnknownName));
}

#[tokio::test]
async fn spot_plan_leaves_dust() {
    // The step is 0.001, and the minimum order 1 USDT, which is 0.01 at the price of 100. A short position is
    // not bought back.
    for (held, sold, left) in [("1.0004", &["1"][..], "0.0004"), ("0.009", &[], "0.009"), ("-1", &[], "-1")] {
        let fixture = Fixture::new().await;
        fixture.assign("desk", PositionSide::Both, held).await;

        let plan = fixture.plan("account:desk").await.unwrap();
        assert_eq!(plan.orders.iter().map(|order| &order.quantity).collect::<Vec<_>>(), sold, "{held}");
        assert_eq!(plan.left[0].quantity, left, "{held}");
    }
}

#[tokio::test]
async fn refused_flatten_engages_nothing() {
    let fixture = Fixture::new().await;
    for (request, cause) in [
        (flatten("trader:ann"), "a trader has no positions"),
        (v1::SetKillSwitchRequest { cancel_except_stops: true, ..flatten("all") }, "cannot keep stops"),
        (v1::SetKillSwitchRequest { engaged: false, ..flatten("all") }, "must not be true"),
    ] {
        let refused = fixture.config().set_kill_switch(Request::new(request)).await.unwrap_err();
        assert!(refused.message().starts_with(&format!("flatten: {cause}")), "{refused}");
        assert_eq!(fixture.kill_switches().await, []);
    }
}

#[tokio::test]
async fn progress_shows_residual_and_direct_positions() {
    let fixture = Fixture::hedged().await;
    fixture.traded(fixture.entry("short", Short)).await;
    fixture.assign("bots", PositionSide::Long, "3").await;

    let engaged = fixture.config().set_kill_switch(Request::new(flatten("all"))).await.unwrap().into_inner();
    let begun = engaged.mass_cancel.unwrap().flatten.unwrap();
    assert_eq!((&begun.pending_accounts[..], &*begun.direct[0].account), (&["desk".to_owned()][..], "bots"));

    let rest = Residual {
        kind: ResidualKind::Final,
        symbol: name("BTCUSDT"),
        position_side: PositionSide::Short,
        quantity: name::<domain::Decimal>("-1").into(),
        cause: Text::new("halted"),
    };
    fixture
        .trading(TradingAction::EndFlatten {
            subject: Subject::All,
            account: name("desk"),
            residuals: vec![rest],
            audit: audit(),
        })
        .await;

    let ended = fixture.kill_switches().await.remove(0).mass_cancel.unwrap().flatten.unwrap();
    assert!(ended.pending_accounts.is_empty(), "{ended:?}");
    assert_eq!(
        (ended.rests[0].position_side(), &*ended.rests[0].quantity, &*ended.rests[0].cause),
        (Short, "-1", "halted")
    );
}

#[tokio::test]
async fn plan_names_a_tripped_breaker() {
    let fixture = Fixture::new().await;
    fixture.assign("desk", PositionSide::Both, "1").await;
    fixture
        .trading(TradingAction::SetBreaker { venue: name("sim"), forced_open: true, audit: audit() })
        .await;

    let warnings = fixture.plan("all").await.unwrap().warnings;
    assert!(warnings.iter().any(|warning| warning.contains("circuit breaker")), "{warnings:?}");
}
