//! Paths of the HTTP API with their permissions, and the middleware for all of them: body limit, deadline, request metrics and
//! security headers.
//!
//! `server.rs` creates it once, and each request passes through it. After 20 s without an answer the client gets 504. The outcome
//! of a request that changes something is then unknown.

use std::sync::Arc;

use access::Endpoint;
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{HeaderValue, Method as Verb, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use consensus::Replica;
use tokio::time::timeout;
use wire::Method;

use crate::config::switch;
use crate::limits::{BODY_BYTES_MAX, REQUEST_DEADLINE};
use crate::metrics::Metrics;
use crate::refusal::Refusal;
use crate::routes::{Routes, get, post, probe, put};
use crate::server::Options;
use crate::services::{MetricsText, Services, Shared};
use crate::{account, config, enforcement, health, leadership, lease, order, status, token, upgrade, user};

/// Content type of the Prometheus text format.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) fn router(replica: Replica, services: Services, options: Options) -> Router {
    let Options { metrics_text, metrics, gate } = options;
    Routes::new(&gate)
        .route("/livez", probe(Endpoint::Livez, health::live))
        .route("/livez/{check}", probe(Endpoint::Livez, health::live))
        .route("/readyz", probe(Endpoint::Readyz, health::ready))
        .route("/readyz/{check}", probe(Endpoint::Readyz, health::ready))
        .route("/leader", probe(Endpoint::Leader, leadership::leader))
        .route("/active", probe(Endpoint::Active, leadership::active))
        .route("/api/v1/status", get(Method::ClusterStatus, status::show))
        .route("/api/v1/upgrade", get(Method::ClusterUpgradeStatus, upgrade::show))
        .route("/api/v1/upgrade/finish", post(Method::ClusterFinishUpgrade, upgrade::finish))
        .route("/api/v1/leases", get(Method::LeaseList, lease::list))
        .route("/api/v1/leases/{name}", get(Method::LeaseGet, lease::show))
        .route("/api/v1/leases/{name}/acquire", post(Method::LeaseAcquire, lease::acquire))
        .route("/api/v1/leases/{name}/renew", post(Method::LeaseRenew, lease::renew))
        .route("/api/v1/leases/{name}/release", post(Method::LeaseRelease, lease::release))
        .route("/api/v1/orders", get(Method::OrderList, order::list))
        .route("/api/v1/orders", post(Method::OrderSubmit, order::submit))
        .route("/api/v1/orders/authorize", post(Method::OrderAuthorize, order::authorize))
        .route("/api/v1/orders/batch", post(Method::OrderSubmitBatch, order::submit_batch))
        .route("/api/v1/orders/report", post(Method::OrderReport, order::report))
        .route("/api/v1/orders/watch", get(Method::OrderWatch, order::watch))
        .route("/api/v1/orders/{id}", get(Method::OrderGet, order::show))
        .route("/api/v1/orders/{id}/cancel", post(Method::OrderCancel, order::cancel))
        .route("/api/v1/orders/{id}/replace", post(Method::OrderReplace, order::replace))
        .route("/api/v1/config", get(Method::ConfigShow, config::show))
        .route("/api/v1/config", put(Method::ConfigApply, config::apply))
        .route("/api/v1/kill-switches", get(Method::ConfigSwitches, switch::kill_switches))
        .route("/api/v1/kill-switches/{scope}/engage", post(Method::ConfigSetKillSwitch, switch::engage))
        .route("/api/v1/kill-switches/{scope}/release", post(Method::ConfigSetKillSwitch, switch::release))
        .route("/api/v1/modes", get(Method::ConfigSwitches, switch::modes))
        .route("/api/v1/modes/{scope}/set", post(Method::ConfigSetMode, switch::set_mode))
        .route("/api/v1/breakers", get(Method::ConfigSwitches, switch::breakers))
        .route("/api/v1/breakers/{venue}/trip", post(Method::ConfigSetBreaker, switch::trip))
        .route("/api/v1/breakers/{venue}/reset", post(Method::ConfigSetBreaker, switch::reset))
        .route("/api/v1/positions", get(Method::AccountPositions, account::positions))
        .route("/api/v1/positions/adjust", post(Method::AccountAdjustPosition, account::adjust))
        .route("/api/v1/balances", get(Method::AccountBalances, account::balances))
        .route("/api/v1/transfers", get(Method::AccountBalances, account::transfers))
        .route("/api/v1/findings", get(Method::AccountBalances, account::findings))
        .route("/api/v1/findings/{id}/accept", post(Method::AccountAcceptFinding, account::accept))
        .route("/api/v1/reconciliation", get(Method::AccountReport, account::report))
        .route("/api/v1/users", get(Method::AccessListUsers, user::list))
        .route("/api/v1/users", post(Method::AccessAddUser, user::add))
        .route("/api/v1/users/{name}/rights", post(Method::AccessChangeRights, user::change_rights))
        .route("/api/v1/users/{name}/password", post(Method::AccessSetPassword, user::set_password))
        .route("/api/v1/users/{name}/remove", post(Method::AccessRemoveUser, user::remove))
        .route("/api/v1/tokens", get(Method::AccessListTokens, token::list))
        .route("/api/v1/tokens", post(Method::AccessIssueToken, token::issue))
        .route("/api/v1/tokens/{id}/revoke", post(Method::AccessRevokeToken, token::revoke))
        .route("/api/v1/access", get(Method::AccessWhoAmI, enforcement::show))
        .route("/api/v1/access/enforce", post(Method::AccessEnforce, enforcement::enforce))
        .route("/api/v1/access/dry-run", get(Method::AccessDryRun, enforcement::dry_run))
        .route("/metrics", get(Endpoint::Metrics, metrics_page))
        .with_state(Shared { replica, services: Arc::new(services), metrics_text })
        .fallback(no_such_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn(within_deadline))
        .layer(from_fn_with_state(metrics, finish))
}

async fn metrics_page(State(text): State<MetricsText>) -> Response {
    ([(header::CONTENT_TYPE, METRICS_TYPE)], text()).into_response()
}

async fn no_such_path(uri: Uri) -> Refusal {
    let next = if uri.path().starts_with("/api/v1/leases/") {
        "write a / in the lease's name as %2F: GET /api/v1/leases/NAME, POST /api/v1/leases/NAME/acquire|renew|release"
    } else {
        "GET /api/v1/status, /api/v1/leases, /api/v1/orders, /api/v1/config, /api/v1/kill-switches, /api/v1/users, /readyz?verbose, /livez, /leader, /active or /metrics"
    };
    Refusal::not_found(format!("unknown path {}", uri.path()), next)
}

async fn wrong_method(method: Verb, uri: Uri) -> Refusal {
    let message = format!("method {method} is not supported on {}", uri.path());
    Refusal::invalid(StatusCode::METHOD_NOT_ALLOWED, message, "use a method that the header `allow` lists")
}

/// Enforces the deadline. After it the outcome is unknown if the request could have changed something.
async fn within_deadline(request: Request, next: Next) -> Response {
    let changes = matches!(*request.method(), Verb::POST | Verb::PUT);
    match timeout(REQUEST_DEADLINE, next.run(request)).await {
        Ok(response) => response,
        Err(_) if changes => {
            Refusal::outcome_unknown("timeout: it is unknown whether the request was executed")
                .into_response()
        }
        Err(_) => Refusal::timed_out("timeout: no answer").into_response(),
    }
}

/// Counts the response, and forbids caching and content sniffing.
async fn finish(State(metrics): State<Arc<Metrics>>, request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    metrics.count(response.status());
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
