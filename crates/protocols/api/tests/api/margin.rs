//! Tests of added margin: which requests reach the exchange, and what the audit history keeps of them.

use std::sync::{Arc, Mutex};

use access::Gate;
use api::cluster::{LocalFacts, LocalNode, WallClock};
use api::venue::{MarginOutcome, MarginSender};
use api::{Reason, Services, reason_of};
use consensus::Replica;
use domain::orders::report::{Rejection, Text};
use domain::trading::command::TradingAction;
use domain::trading::futures::settings::MarginType;
use domain::trading::{MarginAddition, Subject};
use testing::desk::audit;
use testing::node::WALL_MS;
use tonic::{Request, Response, Status};
use wire::v1::{self, venue_service_server::VenueService};

use crate::fixture::Fixture;
use crate::futures::hedged;

/// A leader whose exchange gives every request the same outcome.
struct Leader {
    replica: Replica,
    outcome: MarginOutcome,
    /// For each request that was sent, the last audit action at that time.
    sent: Mutex<Vec<String>>,
}

impl LocalNode for Leader {
    fn facts(&self) -> LocalFacts {
        LocalFacts::default()
    }

    fn margin_sender(&self) -> Option<&dyn MarginSender> {
        Some(self)
    }
}

#[tonic::async_trait]
impl MarginSender for Leader {
    fn admit(&self, _: &MarginAddition) -> Result<(), Status> {
        Ok(())
    }

    async fn send(&self, _: &MarginAddition, _: u64) -> MarginOutcome {
        self.sent.lock().unwrap().push(last_action(&self.replica));
        self.outcome.clone()
    }
}

fn last_action(replica: &Replica) -> String {
    replica.local().history().last_audit().unwrap().action.clone()
}

impl Fixture {
    async fn isolated() -> Self {
        let mut desk = hedged();
        for account in &mut desk.accounts {
            account.futures.as_mut().unwrap().margin.margin_type = MarginType::Isolated;
        }

        let fixture = Self::new().await;
        fixture.configure(desk).await;
        fixture
    }

    fn margin(&self) -> v1::AddMarginRequest {
        v1::AddMarginRequest {
            account: "desk".into(),
            strategy: "mm".into(),
            symbol: "BTCUSDT".into(),
            position_side: v1::PositionSide::Long.into(),
            amount: "25".into(),
            lease: "desk".into(),
            token: self.token,
        }
    }

    /// Returns the answer to a request, and [`Leader::sent`].
    async fn add_margin(
        &self,
        request: v1::AddMarginRequest,
        outcome: MarginOutcome,
    ) -> (Result<v1::AddMarginResponse, Status>, Vec<String>) {
        let leader = Arc::new(Leader { replica: self.replica.clone(), outcome, sent: Mutex::default() });
        let wall_ms: WallClock = Arc::new(|| WALL_MS);
        let services = Services::new(&Gate::default(), &self.replica, &wall_ms, leader.clone());

        let answer = services.venues.add_margin(Request::new(request)).await.map(Response::into_inner);
        let sent = leader.sent.lock().unwrap().clone();
        (answer, sent)
    }

    /// Returns the reason for which a request is refused before it is sent.
    async fn margin_refusal(&self, request: v1::AddMarginRequest) -> Option<Reason> {
        let (answer, sent) = self.add_margin(request, MarginOutcome::Added).await;
        assert!(sent.is_empty() && !last_action(&self.replica).starts_with("margin"), "{answer:?}");
        reason_of(&answer.unwrap_err())
    }
}

#[tokio::test]
async fn margin_is_audited_around_its_request() {
    let fixture = Fixture::isolated().await;
    let rejection = Rejection { code: Text::new("-4050"), message: Text::new("no funds") };

    for (outcome, expected, action) in [
        (MarginOutcome::Added, Ok((true, String::new())), "margin added"),
        (MarginOutcome::Refused(rejection), Ok((false, "-4050".to_owned())), "margin not added"),
        (MarginOutcome::Unknown(Text::new("timeout")), Err(Some(Reason::OutcomeUnknown)), "margin unknown"),
        (MarginOutcome::NotSent(Text::new("fenced")), Err(Some(Reason::Refused)), "margin not added"),
    ] {
        let (answer, sent) = fixture.add_margin(fixture.margin(), outcome).await;
        let answer = answer.map(|answer| (answer.added, answer.code)).map_err(|refused| reason_of(&refused));
        assert_eq!(answer, expected);
        assert_eq!(sent, ["margin add"]);
        assert_eq!(last_action(&fixture.replica), action);
    }
}

#[tokio::test]
async fn wrong_margin_request_is_not_sent() {
    let fixture = Fixture::isolated().await;
    let valid = || fixture.margin();

    for (request, reason) in [
        (v1::AddMarginRequest { token: fixture.token + 1, ..valid() }, Reason::Fenced),
        (v1::AddMarginRequest { lease: "other".into(), ..valid() }, Reason::WrongLease),
        (v1::AddMarginRequest { symbol: "ETHUSDT".into(), ..valid() }, Reason::NotPermitted),
        (v1::AddMarginRequest { account: "bots".into(), ..valid() }, Reason::AccountMode),
        (v1::AddMarginRequest { position_side: 0, ..valid() }, Reason::InvalidOrder),
        (v1::AddMarginRequest { amount: "-25".into(), ..valid() }, Reason::Invalid),
    ] {
        assert_eq!(fixture.margin_refusal(request).await, Some(reason));
    }
}

#[tokio::test]
async fn cross_margin_cannot_be_added() {
    let fixture = Fixture::hedged().await;
    assert_eq!(fixture.margin_refusal(fixture.margin()).await, Some(Reason::InvalidOrder));
}

#[tokio::test]
async fn kill_switch_refuses_margin() {
    let fixture = Fixture::isolated().await;
    fixture
        .trading(TradingAction::SetKillSwitch { subject: Subject::All, engaged: true, audit: audit() })
        .await;
    assert_eq!(fixture.margin_refusal(fixture.margin()).await, Some(Reason::Killed));
}
