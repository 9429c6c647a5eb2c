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
use wire::v1::access_service_server::AccessService;
use wire::v1::account_service_server::AccountService;
use wire::v1::config_service_server::ConfigService;
use wire::v1::lease_service_server::LeaseService;
use wire::v1::order_service_server::OrderService;

use crate::config::switch;
use crate::limits::{BODY_BYTES_MAX, REQUEST_DEADLINE};
use crate::metrics::Metrics;
use crate::refusal::Refusal;
use crate::routes::{Routes, get, post, probe, put};
use crate::server::{Options, Services};
use crate::{account, config, enforcement, health, leadership, lease, order, status, token, upgrade, user};

/// Content type of the Prometheus text format.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) fn router<L, O, C, P, A>(
    replica: Replica,
    services: Services<L, O, C, P, A>,
    options: Options,
) -> Router
where
    L: LeaseService,
    O: OrderService<WatchStream: Unpin>,
    C: ConfigService,
    P: AccountService,
    A: AccessService,
{
    let Services { leases, orders, config, accounts, access } = services;
    let Options { metrics_text, metrics, gate } = options;
    let metrics_page = move || async move { ([(header::CONTENT_TYPE, METRICS_TYPE)], metrics_text()) };
    let node = Routes::new(&gate)
        .route("/livez", probe(Endpoint::Livez, health::live))
        .route("/livez/{check}", probe(Endpoint::Livez, health::live))
        .route("/readyz", probe(Endpoint::Readyz, health::ready))
        .route("/readyz/{check}", probe(Endpoint::Readyz, health::ready))
        .route("/leader", probe(Endpoint::Leader, leadership::leader))
        .route("/active", probe(Endpoint::Active, leadership::active))
        .route("/api/v1/status", get(Method::ClusterStatus, status::show))
        .route("/api/v1/upgrade", get(Method::ClusterUpgradeStatus, upgrade::show))
        .route("/api/v1/upgrade/finish", post(Method::ClusterFinishUpgrade, upgrade::finish))
        .with_state(replica);
    let leases = Routes::new(&gate)
        .route("/api/v1/leases", get(Method::LeaseList, lease::list::<L>))
        .route("/api/v1/leases/{name}", get(Method::LeaseGet, lease::show::<L>))
        .route("/api/v1/leases/{name}/acquire", post(Method::LeaseAcquire, lease::acquire::<L>))
        .route("/api/v1/leases/{name}/renew", post(Method::LeaseRenew, lease::renew::<L>))
        .route("/api/v1/leases/{name}/release", post(Method::LeaseRelease, lease::release::<L>))
        .with_state(Arc::new(leases));
    let orders = Routes::new(&gate)
        .route("/api/v1/orders", get(Method::OrderList, order::list::<O>))
        .route("/api/v1/orders", post(Method::OrderSubmit, order::submit::<O>))
        .route("/api/v1/orders/authorize", post(Method::OrderAuthorize, order::authorize::<O>))
        .route("/api/v1/orders/batch", post(Method::OrderSubmitBatch, order::submit_batch::<O>))
        .route("/api/v1/orders/report", post(Method::OrderReport, order::report::<O>))
        .route("/api/v1/orders/watch", get(Method::OrderWatch, order::watch::<O>))
        .route("/api/v1/orders/{id}", get(Method::OrderGet, order::show::<O>))
        .route("/api/v1/orders/{id}/cancel", post(Method::OrderCancel, order::cancel::<O>))
        .route("/api/v1/orders/{id}/replace", post(Method::OrderReplace, order::replace::<O>))
        .with_state(Arc::new(orders));
    let set_kill_switch = Method::ConfigSetKillSwitch;
    let config = Routes::new(&gate)
        .route("/api/v1/config", get(Method::ConfigShow, config::show::<C>))
        .route("/api/v1/config", put(Method::ConfigApply, config::apply::<C>))
        .route("/api/v1/kill-switches", get(Method::ConfigSwitches, switch::kill_switches::<C>))
        .route("/api/v1/kill-switches/{scope}/engage", post(set_kill_switch, switch::engage::<C>))
        .route("/api/v1/kill-switches/{scope}/release", post(set_kill_switch, switch::release::<C>))
        .route("/api/v1/modes", get(Method::ConfigSwitches, switch::modes::<C>))
        .route("/api/v1/modes/{scope}/set", post(Method::ConfigSetMode, switch::set_mode::<C>))
        .route("/api/v1/breakers", get(Method::ConfigSwitches, switch::breakers::<C>))
        .route("/api/v1/breakers/{venue}/trip", post(Method::ConfigSetBreaker, switch::trip::<C>))
        .route("/api/v1/breakers/{venue}/reset", post(Method::ConfigSetBreaker, switch::reset::<C>))
        .with_state(Arc::new(config));
    let accounts = Routes::new(&gate)
        .route("/api/v1/positions", get(Method::AccountPositions, account::positions::<P>))
        .route("/api/v1/positions/adjust", post(Method::AccountAdjustPosition, account::adjust::<P>))
        .route("/api/v1/balances", get(Method::AccountBalances, account::balances::<P>))
        .route("/api/v1/transfers", get(Method::AccountBalances, account::transfers::<P>))
        .route("/api/v1/findings", get(Method::AccountBalances, account::findings::<P>))
        .route("/api/v1/findings/{id}/accept", post(Method::AccountAcceptFinding, account::accept::<P>))
        .route("/api/v1/reconciliation", get(Method::AccountReport, account::report::<P>))
        .with_state(Arc::new(accounts));
    let access = Routes::new(&gate)
        .route("/api/v1/users", get(Method::AccessListUsers, user::list::<A>))
        .route("/api/v1/users", post(Method::AccessAddUser, user::add::<A>))
        .route("/api/v1/users/{name}/rights", post(Method::AccessChangeRights, user::change_rights::<A>))
        .route("/api/v1/users/{name}/password", post(Method::AccessSetPassword, user::set_password::<A>))
        .route("/api/v1/users/{name}/remove", post(Method::AccessRemoveUser, user::remove::<A>))
        .route("/api/v1/tokens", get(Method::AccessListTokens, token::list::<A>))
        .route("/api/v1/tokens", post(Method::AccessIssueToken, token::issue::<A>))
        .route("/api/v1/tokens/{id}/revoke", post(Method::AccessRevokeToken, token::revoke::<A>))
        .route("/api/v1/access", get(Method::AccessWhoAmI, enforcement::show::<A>))
        .route("/api/v1/access/enforce", post(Method::AccessEnforce, enforcement::enforce::<A>))
        .route("/api/v1/access/dry-run", get(Method::AccessDryRun, enforcement::dry_run::<A>))
        .with_state(Arc::new(access));
    let metrics_route =
        Routes::new(&gate).route("/metrics", get(Endpoint::Metrics, metrics_page)).with_state(());
    node.merge(leases)
        .merge(orders)
        .merge(config)
        .merge(accounts)
        .merge(access)
        .merge(metrics_route)
        .fallback(no_such_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn(within_deadline))
        .layer(from_fn_with_state(metrics, finish))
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
