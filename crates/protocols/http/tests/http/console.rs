use access::{Endpoint, Gate};
use domain::Access;
use store::FaultyDisk;

use crate::health::gate;
use crate::nodes::{Network, Node, start_guarded};

async fn node(gate: Gate) -> Node {
    start_guarded(1, &Network::default(), &FaultyDisk::new(1), gate).await
}

#[tokio::test(flavor = "multi_thread")]
async fn console_needs_no_login_or_quorum() {
    let node = node(gate(true)).await;
    for (path, content_type) in [("/", "text/html"), ("/console/views/orders.js", "text/javascript")] {
        let answer = node.get(path).await;
        assert!(answer.header("content-type").unwrap().starts_with(content_type), "{answer:?}");
        let policy = answer.header("content-security-policy").unwrap();
        assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    }
    node.get("/console/../Cargo.toml").await.assert_refused(404, "NOT_FOUND", "unknown path");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_status_page_takes_basic_login() {
    let node = node(gate(true)).await;
    let refused = node.get("/status").await;
    refused.assert_refused(401, "LOGIN_REQUIRED", "this needs a login");
    assert_eq!(refused.header("www-authenticate"), Some("Basic realm=\"Tenure\""));
    // The user `x` with the password `secret`.
    let head = "HTTP/1.1\r\nhost: n\r\nconnection: close\r\nauthorization: Basic eDpzZWNyZXQ=\r\n\r\n";
    assert_eq!(node.send(&format!("GET /status {head}")).await.status, 200);
    assert_eq!(node.send(&format!("GET /api/v1/status {head}")).await.status, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn opened_status_page_works_without_quorum() {
    let enforced = Access { enforced: true, ..Access::default() };
    let page = node(Gate::fixed(enforced, [Endpoint::Status].into())).await.get("/status").await;
    assert_eq!(page.status, 200);
    assert!(page.body.contains("Leases</th><td><span class=\"badge bad\">down"), "{page:?}");
    assert!(page.body.contains("There are no records"), "{page:?}");
}
