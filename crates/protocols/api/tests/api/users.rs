//! Scopes, the issuers of access tokens, and the records of jobs that the role `backup` can write.

use std::sync::Arc;

use access::{Caller, Gate, Login, Proof};
use api::cluster::LocalFacts;
use api::{AccessControl, Cluster, Guarded, Reason, reason_of};
use domain::Access;
use testing::desk::name;
use testing::node::WALL_MS;
use tonic::{Request, Status};
use wire::v1::access_service_server::AccessService;
use wire::v1::cluster_service_server::ClusterService;
use wire::v1::order_service_server::OrderService;
use wire::v1::{self, JobKind, UserRole};

use crate::fixture::Fixture;

/// Returns the users of the cluster as they are now.
fn users(fixture: &Fixture) -> Access {
    let state = fixture.replica.local();
    Access::clone(state.access())
}

fn service(fixture: &Fixture) -> AccessControl {
    AccessControl::new(fixture.replica.clone(), users(fixture).into(), Arc::new(|| WALL_MS))
}

fn logged_in(user: &str) -> Caller {
    Caller { login: Some(Login { user: name(user), proof: Proof::Certificate }), ..Caller::default() }
}

async fn add(fixture: &Fixture, user: &str, role: UserRole) -> Result<(), Status> {
    let user = Some(v1::User { name: user.into(), role: role.into(), ..Default::default() });
    let request = v1::AddUserRequest { user, ..Default::default() };
    service(fixture).add_user(Request::new(request)).await.map(drop)
}

/// Issues a token whose hash repeats `byte`, and returns its id.
async fn issue(fixture: &Fixture, issuer: &str, user: &str, byte: u8) -> u64 {
    let request =
        v1::IssueTokenRequest { user: user.into(), hash: vec![byte; 32].into(), ..Default::default() };
    let service = service(fixture);
    let issued = logged_in(issuer).scope(service.issue_token(Request::new(request))).await;
    issued.unwrap().into_inner().id
}

/// Removes a user, and returns the ids of the tokens that it has issued.
async fn remove(fixture: &Fixture, user: &str, request_id: u8) -> Vec<u64> {
    let request_id = vec![request_id; 16].into();
    let request = v1::RemoveUserRequest { user: user.into(), reason: None, request_id };
    let removed = service(fixture).remove_user(Request::new(request)).await.unwrap().into_inner();
    removed.issued_tokens.iter().map(|token| token.id).collect()
}

/// Returns the issuer of each token, and whether it was removed.
async fn issuers(fixture: &Fixture) -> Vec<(String, bool)> {
    let listed = service(fixture).list_tokens(Request::new(v1::ListTokensRequest {})).await.unwrap();
    listed.into_inner().tokens.into_iter().map(|token| (token.issued_by, token.issuer_removed)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn removal_lists_tokens_of_this_user() {
    let fixture = Fixture::new().await;
    for (user, role) in [("root", UserRole::Admin), ("ann", UserRole::Admin), ("bot", UserRole::Trader)] {
        add(&fixture, user, role).await.unwrap();
    }
    issue(&fixture, "root", "bot", 1).await;
    issue(&fixture, "ann", "ann", 2).await;
    let first = issue(&fixture, "ann", "bot", 3).await;

    assert_eq!(remove(&fixture, "ann", 1).await, [first]);
    assert_eq!(remove(&fixture, "ann", 1).await, [first], "the repeated request");

    // Another person gets the name.
    add(&fixture, "ann", UserRole::Admin).await.unwrap();
    let second = issue(&fixture, "ann", "bot", 4).await;
    let expected = [("root", false), ("ann", true), ("ann", false)];
    assert_eq!(issuers(&fixture).await, expected.map(|(user, is_removed)| (user.to_owned(), is_removed)));
    assert_eq!(remove(&fixture, "ann", 2).await, [second]);
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_role_records_no_failover_drill() {
    let fixture = Fixture::new().await;
    add(&fixture, "puller", UserRole::Backup).await.unwrap();
    add(&fixture, "ops", UserRole::Operator).await.unwrap();

    let gate = Gate::from(Access { enforced: true, ..users(&fixture) });
    let cluster = Cluster::new(fixture.replica.clone(), Arc::new(|| WALL_MS), Arc::new(LocalFacts::default));
    let cluster = Guarded::new(cluster, gate, fixture.replica.clone());

    for (user, kind, expected) in [
        ("puller", JobKind::Backup, Ok(())),
        ("puller", JobKind::RestoreDrill, Ok(())),
        ("puller", JobKind::FailoverDrill, Err(Some(Reason::AccessDenied))),
        ("ops", JobKind::FailoverDrill, Ok(())),
    ] {
        let job = Some(v1::Job { kind: kind.into(), passed: true, ..Default::default() });
        let request = Request::new(v1::RecordJobRequest { job, ..Default::default() });
        let recorded = logged_in(user).scope(cluster.record_job(request)).await;
        assert_eq!(recorded.map(drop).map_err(|refused| reason_of(&refused)), expected, "{user}: {kind:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silence_of_code_needs_all_accounts() {
    let fixture = Fixture::new().await;
    add(&fixture, "root", UserRole::Admin).await.unwrap();
    add(&fixture, "intern", UserRole::Operator).await.unwrap();

    let gate = Gate::from(Access { enforced: true, ..users(&fixture) });
    let cluster = Cluster::new(fixture.replica.clone(), Arc::new(|| WALL_MS), Arc::new(LocalFacts::default));
    let cluster = Guarded::new(cluster, gate, fixture.replica.clone());

    let reason = Some(v1::Reason { text: "noise".into(), ..Default::default() });
    let silence = v1::SetSilenceRequest { duration_ms: 1000, reason, ..Default::default() };
    let of_code = |code: &str| v1::SetSilenceRequest { code: Some(code.into()), ..silence.clone() };
    let denied = Err(Some(Reason::AccessDenied));

    for (user, request, expected) in [
        ("intern", of_code("kill_switch_engaged"), denied),
        ("intern", of_code("no_quorum"), denied),
        ("intern", v1::SetSilenceRequest { node: Some("1".into()), ..silence.clone() }, Ok(())),
        ("root", of_code("kill_switch_engaged"), Ok(())),
        ("intern", v1::SetSilenceRequest { undo: true, ..of_code("kill_switch_engaged") }, Ok(())),
    ] {
        let answer = logged_in(user).scope(cluster.set_silence(Request::new(request.clone()))).await;
        assert_eq!(answer.map(drop).map_err(|refused| reason_of(&refused)), expected, "{user}: {request:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn scope_that_would_be_dropped_is_refused() {
    let fixture = Fixture::new().await;
    let prefix = v1::AccessScope { lease_prefixes: vec!["billing/".into()], ..Default::default() };
    let account = v1::AccessScope { accounts: vec!["main".into()], ..Default::default() };

    for role in [UserRole::Client, UserRole::Backup, UserRole::Admin] {
        let user = role.as_str_name().to_lowercase();
        add(&fixture, &user, role).await.unwrap();

        for scope in [Some(prefix.clone()), Some(account.clone())] {
            let new = v1::User {
                name: "new".into(),
                role: role.into(),
                scope: scope.clone(),
                ..Default::default()
            };
            let add = v1::AddUserRequest { user: Some(new), ..Default::default() };
            let grant = v1::ChangeRightsRequest { user: user.clone(), granted: scope, ..Default::default() };

            let added = service(&fixture).add_user(Request::new(add)).await.map(drop);
            let granted = service(&fixture).change_rights(Request::new(grant)).await.map(drop);
            for refused in [added, granted] {
                assert!(refused.unwrap_err().message().contains("takes no lease prefix"), "{role:?}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn report_needs_the_lease_of_its_order() {
    let fixture = Fixture::new().await;
    let order = fixture.authorized("k1").await;
    for (user, prefix) in [("own", order.lease.as_str()), ("neighbor", "another")] {
        let scope =
            v1::AccessScope { lease_prefixes: vec![prefix.into()], all_accounts: true, ..Default::default() };
        let user = v1::User {
            name: user.into(),
            role: UserRole::Trader.into(),
            scope: Some(scope),
            ..Default::default()
        };
        let request = v1::AddUserRequest { user: Some(user), ..Default::default() };
        service(&fixture).add_user(Request::new(request)).await.unwrap();
    }

    let gate = Gate::from(Access { enforced: true, ..users(&fixture) });
    let orders = Guarded::new(fixture.orders.clone(), gate, fixture.replica.clone());
    for (user, expected) in [("neighbor", Err(Some(Reason::AccessDenied))), ("own", Ok(()))] {
        let which = Some(v1::order_report::Which::OrderId(order.order_id));
        let reports = vec![v1::OrderReport { which, acknowledged: true, ..Default::default() }];
        let request = Request::new(v1::ReportRequest { reports, ..Default::default() });
        let reported = logged_in(user).scope(orders.report(request)).await;
        assert_eq!(reported.map(drop).map_err(|refused| reason_of(&refused)), expected, "{user}");
    }
}
