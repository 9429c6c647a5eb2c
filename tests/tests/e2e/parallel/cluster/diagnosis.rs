//! The command line, gRPC and HTTP report the same problems.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::{Cluster, Options};
use tests::{grpc, http, suite, wait};
use wire::v1;

use crate::parallel::security::access::{add_roles, enforce, json_as};

const AGREE_WITHIN: Duration = Duration::from_secs(30);

#[test]
fn interfaces_report_the_same_problems() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with(Options { no_restart: true, ..Options::default() }).await?;
        agree(&cluster, &[1, 2, 3], &[]).await?;

        let (leader, followers) = (cluster.leader().await?, cluster.followers().await?);
        cluster.cli().json(&["kill-switch", "engage", "--scope", "all", "--reason", "test", "--yes"]).await?;
        cluster.signal(followers[0], Signal::KILL).await?;
        let one_down = ["node_unreachable", "no_failure_tolerance", "kill_switch_engaged"];
        agree(&cluster, &[leader, followers[1]], &one_down).await?;

        // A frozen node accepts connections, and answers nothing.
        cluster.signal(followers[1], Signal::STOP).await?;
        let no_quorum = ["no_quorum", "node_unreachable", "node_unreachable", "kill_switch_engaged"];
        agree(&cluster, &[leader], &no_quorum).await?;
        cluster.thaw(followers[1])
    });
}

/// The viewer has only the account `main`. It must not learn of the kill switch of the account `sim`.
#[test]
fn diagnosis_hides_accounts_of_others() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let tokens = add_roles(&cluster).await?;
        let viewer = &tokens[0];
        let admin = &tokens[3];
        // The strategy trades on the viewer's account.
        for scope in ["account:sim", "strategy:manual"] {
            json_as(&cluster, "", &["kill-switch", "engage", "--scope", scope, "--reason", "test", "--yes"])
                .await?;
        }
        enforce(&cluster, admin).await?;

        for (token, sees_account) in [(admin, true), (viewer, false)] {
            let authorization = format!("authorization: Bearer {token}\r\n");
            let sent = http::send_as(cluster.http(1), "GET /api/v1/cluster", &authorization, "").await?;
            let answer = sent.response().await?;
            let shown = ["account:sim", "strategy:manual"].map(|scope| answer.body.contains(scope));
            ensure!(shown == [sees_account, true], "{}", answer.body);
        }
        Ok(())
    });
}

/// Waits until the command line, and gRPC and HTTP at each of the nodes, report the same problems, which have
/// these codes.
async fn agree(cluster: &Cluster, nodes: &[u64], codes: &[&str]) -> Result<()> {
    let agreed = wait::until(AGREE_WITHIN, "the same problems on all interfaces", || async {
        let status = cluster.cli().run_json(&["status"]).await?.json()?;
        let problems = status["problems"].as_array().context("a list of problems")?;
        ensure!(problems.iter().map(|problem| &problem["code"]).eq(codes), "{problems:?}");

        for node in nodes {
            let over_http: Value =
                serde_json::from_str(&http::get(cluster.http(*node), "/api/v1/cluster").await?.body)?;
            ensure!(keys(&over_http) == keys(&status), "{over_http}");
            for key in ["problems", "leader", "quorum", "failure_tolerance", "kill_switches"] {
                ensure!(over_http[key] == status[key], "HTTP at node {node}: {over_http}");
            }

            let over_grpc = grpc::cluster(cluster.api(*node))?.diagnose(v1::DiagnoseRequest {}).await?;
            let over_grpc = over_grpc.into_inner().diagnosis.context("a diagnosis")?.problems;
            ensure!(over_grpc.iter().map(as_json).eq(problems.clone()), "gRPC at node {node}: {over_grpc:?}");
        }
        Ok(Some(()))
    });
    agreed.await
}

fn keys(object: &Value) -> Vec<&String> {
    object.as_object().into_iter().flat_map(|fields| fields.keys()).collect()
}

/// Returns a problem of gRPC in the form that the command line prints.
fn as_json(problem: &v1::Problem) -> Value {
    let v1::Problem { code, subject, what, since_unix_ms, next, caused_by, .. } = problem;
    let severity = if problem.severity() == v1::Severity::Critical { "critical" } else { "warning" };
    json!({
        "code": code, "subject": subject, "severity": severity, "what": what, "since": since_unix_ms,
        "next": next, "caused_by": caused_by,
    })
}
