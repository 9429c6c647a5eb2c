//! `Stop` and `Resume` while an upgrade is unfinished. The golden scripts of `domain` have the rules of
//! feature level 8.

use domain::FeatureLevel;
use tonic::Request;
use wire::v1::{self, config_service_server::ConfigService};

use crate::fixture::Fixture;

fn all() -> Option<v1::Subject> {
    Some(v1::Subject { scope: v1::Scope::All.into(), name: String::new() })
}

fn reason() -> Option<v1::Reason> {
    Some(v1::Reason { actor: "ann".into(), text: "news".into() })
}

async fn stop(fixture: &Fixture, freeze: bool) -> v1::StopResponse {
    let request = v1::StopRequest { subject: all(), freeze, reason: reason(), ..Default::default() };
    fixture.config().stop(Request::new(request)).await.unwrap().into_inner()
}

async fn resume(fixture: &Fixture) -> v1::ResumeResponse {
    let request = v1::ResumeRequest { subject: all(), reason: reason(), ..Default::default() };
    fixture.config().resume(Request::new(request)).await.unwrap().into_inner()
}

#[tokio::test]
async fn halt_survives_at_every_level() {
    for level in [FeatureLevel::OLDEST_SERVED, FeatureLevel::NEWEST] {
        let fixture = Fixture::at_level(level).await;
        let halt =
            v1::SetModeRequest { subject: all(), mode: v1::TradingMode::Halted.into(), ..Default::default() };
        fixture.config().set_mode(Request::new(halt)).await.unwrap();

        stop(&fixture, false).await;
        let left = resume(&fixture).await.modes;
        assert_eq!((left[0].mode(), left[0].resumable), (v1::TradingMode::Halted, false), "{level}");
    }
}
