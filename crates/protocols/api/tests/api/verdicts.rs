//! The verdict of an account predicts the answer to its next order, whichever two switches are set.

use tonic::Request;
use wire::switch::Scope;
use wire::v1::config_service_server::ConfigService;
use wire::v1::{self, TradingMode, TradingState};

use crate::fixture::Fixture;

/// All but the last cover the test's order. It is the only one that the account `bots` can have.
const SCOPES: [&str; 6] =
    ["all", "venue:sim", "account:bots", "strategy:mm", "symbol:BTCUSDT", "account:desk"];

#[derive(Clone, Copy, Debug)]
enum Switch {
    Kill,
    Mode(TradingMode),
}

const SWITCHES: [Switch; 4] = [
    Switch::Kill,
    Switch::Mode(TradingMode::ReduceOnly),
    Switch::Mode(TradingMode::CancelOnly),
    Switch::Mode(TradingMode::Halted),
];

async fn set(fixture: &Fixture, (scope, switch): (&str, Switch), is_on: bool) {
    let subject = Some(scope.parse::<Scope>().unwrap().0);
    let reason = Some(v1::Reason { actor: "ann".into(), text: "a test".into() });
    match switch {
        Switch::Kill => {
            let request = v1::SetKillSwitchRequest { subject, engaged: is_on, reason, ..Default::default() };
            fixture.config().set_kill_switch(Request::new(request)).await.unwrap();
        }
        Switch::Mode(mode) => {
            let mode = if is_on { mode } else { TradingMode::Normal }.into();
            let request = v1::SetModeRequest { subject, mode, reason, ..Default::default() };
            fixture.config().set_mode(Request::new(request)).await.unwrap();
        }
    }
}

fn verdict(fixture: &Fixture) -> v1::Verdict {
    let term = fixture.replica.status().term;
    diagnosis::verdict::of_state(&fixture.replica.local(), term)
        .into_iter()
        .find(|verdict| verdict.account == "bots")
        .unwrap()
}

#[tokio::test]
async fn verdict_predicts_the_next_order() {
    let fixture = Fixture::new().await;

    // Every pair of switches in different scopes, and then each switch alone.
    let all: Vec<_> = SCOPES.into_iter().flat_map(|scope| SWITCHES.map(|switch| (scope, switch))).collect();
    let pairs =
        all.iter().flat_map(|one| all.iter().filter(|other| one.0 < other.0).map(|other| [*one, *other]));

    for (number, switches) in pairs.chain(all.iter().map(|one| [*one; 2])).enumerate() {
        for switch in switches {
            set(&fixture, switch, true).await;
        }

        let verdict = verdict(&fixture);
        let is_taken = fixture.authorize(fixture.order(&format!("k{number}"))).await.is_ok();
        assert_eq!(verdict.state() == TradingState::Trading, is_taken, "{switches:?}: {verdict:?}");

        let stops = |(scope, switch): &(&str, Switch)| {
            *scope != "account:desk" && !matches!(switch, Switch::Mode(TradingMode::ReduceOnly))
        };
        assert_eq!(
            verdict.state() == TradingState::Stopped,
            switches.iter().any(stops),
            "{switches:?}: {verdict:?}"
        );
        assert!(verdict.obstacles.iter().all(|obstacle| obstacle.planned), "{verdict:?}");

        for switch in switches {
            set(&fixture, switch, false).await;
        }
    }
}
