//! The table of all routes, each with its permission, its handler and its summary, and the middleware for all
//! of them: body limit, request metrics and security headers.
//!
//! The OpenAPI document is made from the same table.

use std::sync::{Arc, LazyLock};

use access::Endpoint;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::{HeaderValue, Method as Verb, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::{Json, Router};
use consensus::Replica;
use consensus::environment::Remote;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use wire::Method;

use crate::browser::{BrowserGuard, refuse_foreign_host};
use crate::cluster::{self, decisions, diagnosis, node};
use crate::limits::BODY_BYTES_MAX;
use crate::metrics::Metrics;
use crate::refusal::Refusal;
use crate::routes::{Routes, Row, get, post, probe, put};
use crate::server::Options;
use crate::services::{Services, Shared};
use crate::{
    account, audit, backup, config, election, enforcement, health, journal, leadership, lease, lease_state,
    metrics, order, pages, status, switch, token, upgrade, user, venue,
};

pub(crate) fn router(replica: Replica, services: Services, options: Options) -> Router {
    let Options { metrics_text, metrics, gate, client_memory: _, browser_hosts } = options;
    table()
        .into_router(&gate, &metrics)
        .with_state(Shared { replica, services: Arc::new(services), metrics_text })
        .fallback(no_such_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn_with_state(BrowserGuard { gate, hosts: browser_hosts.into() }, refuse_foreign_host))
        .layer(from_fn_with_state(metrics, finish))
}

/// Returns all routes. The checks of `docs/http-api.md` and of the role matrix read this text, so verb and
/// path stay on one line.
pub(crate) fn table() -> Routes {
    let set_kill_switch = Method::ConfigSetKillSwitch;
    let plan_flatten = Method::ConfigPlanFlatten;
    let reload_certificates = Method::ClusterReloadCertificates;
    Routes::default()
        .section("Health")
        .route("/livez", probe(Endpoint::Livez, health::live))
        .describe("Checks that the process works, without asking other nodes")
        .route("/livez/{check}", probe(Endpoint::Livez, health::live))
        .describe("Runs one liveness check")
        .route("/readyz", probe(Endpoint::Readyz, health::ready))
        .describe("Checks that the node serves clients")
        .route("/readyz/{check}", probe(Endpoint::Readyz, health::ready))
        .describe("Runs one readiness check")
        .route("/leader", probe(Endpoint::Leader, leadership::leader))
        .describe("Answers 200 if this node leads")
        .route("/active", probe(Endpoint::Active, leadership::active))
        .describe("Answers 200 if this node leads and has completed the failover")
        .section("Status")
        .route("/api/v1/cluster", get(Method::ClusterDiagnose, diagnosis::show))
        .describe("Returns all nodes, the failure tolerance and the problems, also without a quorum")
        .route("/api/v1/status", get(Method::ClusterStatus, status::show))
        .describe("Returns the cluster as this node sees it, also without a quorum")
        .route("/api/v1/node", get(Method::ClusterStatus, node::show))
        .describe("Returns this node's whole view: also accounts, switches, exchanges and certificates")
        .route("/api/v1/events", get(Method::ClusterWatch, node::watch))
        .describe("Streams that view after each change of term, leader, role, members or drain")
        .route("/api/v1/upgrade", get(Method::ClusterUpgradeStatus, upgrade::show))
        .describe("Returns the version of each member, and the next step of an upgrade")
        .route("/api/v1/upgrade/finish", post(Method::ClusterFinishUpgrade, upgrade::finish))
        .describe("Finishes an upgrade; older versions cannot open their data after it")
        .section("Leases")
        .route("/api/v1/leases", get(Method::LeaseList, lease::list))
        .describe("Returns a page of held leases, sorted by name")
        .route("/api/v1/leases/{name}", get(Method::LeaseGet, lease::show))
        .describe("Returns a lease; a free one has no holder")
        .route("/api/v1/leases/{name}/acquire", post(Method::LeaseAcquire, lease::acquire))
        .describe("Acquires a free lease under a new fencing token")
        .route("/api/v1/leases/{name}/renew", post(Method::LeaseRenew, lease::renew))
        .describe("Extends a lease from now on")
        .route("/api/v1/leases/{name}/release", post(Method::LeaseRelease, lease::release))
        .describe("Releases a lease")
        .route("/api/v1/leases/{name}/stand-by", post(Method::LeaseStandBy, lease::stand_by))
        .describe("Lists the caller as a standby for 6 s, and returns the lease")
        .route("/api/v1/leases/{name}/report", post(Method::LeaseReportHolder, lease::report))
        .describe("Reports the condition of the holder's bot, and waits 2 s for a request to hand over")
        .route("/api/v1/leases/{name}/hand-over", post(Method::LeaseHandOver, lease::hand_over))
        .describe("Asks the holder to stop and to release the lease, so that its standby takes over")
        .route("/api/v1/leases/{name}/state", get(Method::LeaseReadState, lease_state::read))
        .describe("Returns a page of the values that a lease keeps for its next holder")
        .route("/api/v1/leases/{name}/state", post(Method::LeaseWriteState, lease_state::write))
        .describe("Changes these values, under the token of the present grant")
        .route("/api/v1/leases/{name}/watch", get(Method::LeaseWatch, lease::watch))
        .describe("Streams a lease: its present state, then each change of holder or token")
        .route("/api/v1/leases/{name}/history", get(Method::LeaseListGrants, election::history))
        .describe("Returns the last holders of an election or of a strategy's lease, the oldest first")
        .route("/api/v1/elections", get(Method::LeaseListElections, election::list))
        .describe("Returns the keys that are declared as elections")
        .route("/api/v1/elections/{name}/add", post(Method::LeaseSetElection, election::add))
        .describe("Declares a key as an election, or replaces its counter; needs a reason")
        .route("/api/v1/elections/{name}/remove", post(Method::LeaseSetElection, election::remove))
        .describe("Makes an election a plain key again; needs a reason")
        .section("Orders")
        .route("/api/v1/orders", get(Method::OrderList, order::list))
        .describe("Returns a page of orders, the newest first")
        .route("/api/v1/orders", post(Method::OrderSubmit, order::submit))
        .describe("Submits an order of a gateway account")
        .route("/api/v1/orders/authorize", post(Method::OrderAuthorize, order::authorize))
        .describe("Authorises an order of a direct account, which the bot then sends")
        .route("/api/v1/orders/batch", post(Method::OrderSubmitBatch, order::submit_batch))
        .describe("Submits several orders; each is accepted or refused by itself")
        .route("/api/v1/orders/oco", post(Method::OrderSubmitOco, order::submit_oco))
        .describe("Submits an OCO list of a gateway account: both legs or neither")
        .route("/api/v1/orders/oco/authorize", post(Method::OrderAuthorizeOco, order::authorize_oco))
        .describe("Authorises an OCO list of a direct account, which the bot then sends")
        .route("/api/v1/orders/check", post(Method::OrderCheck, order::check))
        .describe("Checks an order against all controls, and places nothing")
        .route("/api/v1/orders/report", post(Method::OrderReport, order::report))
        .describe("Reports the exchange's answers about orders of direct accounts")
        .route("/api/v1/orders/adopt", post(Method::OrderAdopt, order::adopt))
        .describe("Gives external or restored orders to a strategy; needs a reason, or dry_run")
        .route("/api/v1/orders/watch", get(Method::OrderWatch, order::watch))
        .describe("Streams the changes of orders")
        .route("/api/v1/orders/{id}", get(Method::OrderGet, order::show))
        .describe("Returns an order, however old")
        .route("/api/v1/orders/{id}/cancel", post(Method::OrderCancel, order::cancel))
        .describe("Cancels an order")
        .route("/api/v1/orders/{id}/force-cancel", post(Method::OrderForceCancel, order::force_cancel))
        .describe("Cancels an order without its lease, also a stop that its bot must keep; needs a reason")
        .route("/api/v1/orders/{id}/acknowledge", post(Method::OrderAcknowledge, order::acknowledge))
        .describe("Accepts that no bot knows an unclaimed order, so that its strategy can enter again; needs a reason")
        .route("/api/v1/orders/{id}/replace", post(Method::OrderReplace, order::replace))
        .describe("Cancels an order and submits another one: both or neither")
        .route("/api/v1/orders/{id}/amend", post(Method::OrderAmend, order::amend))
        .describe("Changes the quantity or the price of a limit order on futures, and waits for the outcome")
        .route("/api/v1/orders/{id}/resolve", post(Method::OrderResolve, order::resolve))
        .describe("Closes an order whose state at the exchange is unknown; needs a reason")
        .section("Configuration")
        .route("/api/v1/config", get(Method::ConfigShow, config::show))
        .describe("Returns venues, accounts, strategies and limits, with their revision")
        .route("/api/v1/config", put(Method::ConfigApply, config::apply))
        .describe("Replaces the whole configuration")
        .route("/api/v1/venues/{venue}/symbols", post(Method::VenueSymbols, venue::symbols))
        .describe("Asks an exchange for the trading rules of symbols")
        .route("/api/v1/venues/check", post(Method::VenueCheck, venue::check))
        .describe("Checks this node's routes to the exchanges, their clocks, API keys and event streams")
        .section("Switches")
        .route("/api/v1/trading/{scope}/stop", post(Method::ConfigStop, switch::stop))
        .describe("Refuses the entries of a scope and cancels the resting ones, or freezes or flattens it")
        .route("/api/v1/trading/{scope}/resume", post(Method::ConfigResume, switch::resume))
        .describe("Lifts what stop has set, and returns the controls that are left; needs a reason")
        .route("/api/v1/kill-switches", get(Method::ConfigSwitches, switch::kill_switches))
        .describe("Returns the engaged kill switches")
        .route("/api/v1/kill-switches/{scope}/engage", post(set_kill_switch, switch::engage))
        .describe("Refuses new orders of a scope, and can cancel the open ones and close its positions")
        .route("/api/v1/kill-switches/{scope}/flatten-plan", get(plan_flatten, switch::plan_flatten))
        .describe("Returns the market orders that would close the positions of a scope, and sends none")
        .route("/api/v1/kill-switches/{scope}/release", post(set_kill_switch, switch::release))
        .describe("Releases a kill switch; needs a reason")
        .route("/api/v1/modes", get(Method::ConfigSwitches, switch::modes))
        .describe("Returns the trading modes other than normal")
        .route("/api/v1/modes/{scope}/set", post(Method::ConfigSetMode, switch::set_mode))
        .describe("Sets a trading mode; needs a reason if it allows more trading")
        .route("/api/v1/breakers", get(Method::ConfigSwitches, switch::breakers))
        .describe("Returns the circuit breaker of each venue")
        .route("/api/v1/breakers/{venue}/trip", post(Method::ConfigSetBreaker, switch::trip))
        .describe("Opens a circuit breaker: no more orders go to the venue")
        .route("/api/v1/breakers/{venue}/reset", post(Method::ConfigSetBreaker, switch::reset))
        .describe("Closes a circuit breaker; needs a reason")
        .route("/api/v1/trading-day/set", post(Method::ConfigSetDay, switch::set_day))
        .describe("Sets the trading day back to the present one; needs a reason")
        .section("Accounts")
        .route("/api/v1/overview", get(Method::AccountOverview, account::overview))
        .describe("Returns today's profit, exposure and use of limits of each account and strategy")
        .route("/api/v1/series", get(Method::AccountSeries, account::series))
        .describe("Returns profit, exposure and order latency over up to 24 hours; needs no quorum")
        .route("/api/v1/positions", get(Method::AccountPositions, account::positions))
        .describe("Returns positions by account, strategy and symbol")
        .route("/api/v1/positions/adjust", post(Method::AccountAdjustPosition, account::adjust))
        .describe("Assigns a quantity, and returns the account's positions in the symbol")
        .route("/api/v1/positions/acknowledge", post(Method::AccountAcknowledgeLostStop, account::lost_stop))
        .describe("Accepts that a position has lost its stop, which ends that problem; needs a reason")
        .route("/api/v1/balances", get(Method::AccountBalances, account::balances))
        .describe("Returns expected and actual balances")
        .route("/api/v1/margins", get(Method::AccountBalances, account::margins))
        .describe("Returns the margin of each futures account")
        .route("/api/v1/transfers", get(Method::AccountBalances, account::transfers))
        .describe("Returns the last 100 deposits and withdrawals of each account")
        .route("/api/v1/findings", get(Method::AccountBalances, account::findings))
        .describe("Returns the unexplained differences of balances and positions, and liquidations")
        .route("/api/v1/findings/{id}/accept", post(Method::AccountAcceptFinding, account::accept))
        .describe("Ends a finding, and books its amount as an adjustment; needs a reason")
        .route("/api/v1/reconciliation", get(Method::AccountReport, account::report))
        .describe("Returns the discrepancies between each account and its exchange")
        .route("/api/v1/reconciliation/run", post(Method::AccountVerify, journal::verify))
        .describe("Has the leader verify an account up to now; the report shows the progress")
        .route("/api/v1/journal", get(Method::AccountJournal, journal::rows))
        .describe("Returns a page of the trades, fees, funding payments and transfers, by the exchange's time")
        .route("/api/v1/journal/assign", post(Method::AccountAssign, journal::assign))
        .describe("Gives unassigned trades to a strategy, with their cost, fees and profit; needs a reason")
        .route("/api/v1/statement", get(Method::AccountStatement, journal::statement))
        .describe("Returns the statement of an account for a trading day or a period")
        .section("Access")
        .route("/api/v1/users", get(Method::AccessListUsers, user::list))
        .describe("Returns all users, sorted by name")
        .route("/api/v1/users", post(Method::AccessAddUser, user::add))
        .describe("Adds a user")
        .route("/api/v1/users/{name}/rights", post(Method::AccessChangeRights, user::change_rights))
        .describe("Changes the role, the leases and the accounts of a user")
        .route("/api/v1/users/{name}/password", post(Method::AccessSetPassword, user::set_password))
        .describe("Sets or removes a user's password for the Redis port")
        .route("/api/v1/users/{name}/remove", post(Method::AccessRemoveUser, user::remove))
        .describe("Removes a user with its tokens, and ends its sessions")
        .route("/api/v1/tokens", get(Method::AccessListTokens, token::list))
        .describe("Returns all access tokens, without their secrets")
        .route("/api/v1/tokens", post(Method::AccessIssueToken, token::issue))
        .describe("Issues an access token, of which the caller sends the hash")
        .route("/api/v1/tokens/{id}/revoke", post(Method::AccessRevokeToken, token::revoke))
        .describe("Revokes an access token")
        .route("/api/v1/access", get(Method::AccessWhoAmI, enforcement::show))
        .describe("Returns the caller's login, and whether this node enforces permissions")
        .route("/api/v1/access/enforce", post(Method::AccessEnforce, enforcement::enforce))
        .describe("Enforces permissions, or stops enforcing them")
        .route("/api/v1/access/dry-run", get(Method::AccessDryRun, enforcement::dry_run))
        .describe("Returns the requests that this node would have refused since its start")
        .route("/api/v1/audits", get(Method::ConfigAudits, audit::list))
        .describe("Returns a page of the audit history, the newest first")
        .route("/api/v1/audits/verify", post(Method::AccessVerifyAudits, audit::verify))
        .describe("Compares this node's sealed history files with the hash chain")
        .section("Cluster")
        .route("/api/v1/cluster/init", post(Method::ClusterInit, cluster::init))
        .describe("Initialises the cluster, once; all initial members must be running")
        .route("/api/v1/members", get(Method::ClusterMembers, cluster::members))
        .describe("Returns the members, as a quorum round has confirmed them")
        .route("/api/v1/members", post(Method::ClusterAddMember, cluster::add))
        .describe("Adds a learner, and returns the id for its config file")
        .route("/api/v1/members/accept-fewer", post(Method::ClusterAcceptFewerVoters, cluster::accept_fewer))
        .describe("Accepts that the cluster has fewer than three voters; needs a reason")
        .route("/api/v1/members/{id}/promote", post(Method::ClusterPromoteMember, cluster::promote))
        .describe("Makes a learner a voter, once it has caught up with the log")
        .route("/api/v1/members/{id}/update", post(Method::ClusterUpdateMember, cluster::update))
        .describe("Changes the name or the addresses of a member")
        .route("/api/v1/members/{id}/remove", post(Method::ClusterRemoveMember, cluster::remove))
        .describe("Removes a member for good")
        .route("/api/v1/members/{id}/drain", post(Method::ClusterDrain, cluster::drain))
        .describe("Drains a node: it reports not ready, and gives up leadership")
        .route("/api/v1/members/{id}/undrain", post(Method::ClusterDrain, cluster::undrain))
        .describe("Ends the drain of a node")
        .route("/api/v1/leader/transfer", post(Method::ClusterTransferLeader, cluster::transfer))
        .describe("Hands leadership over to another voter")
        .route("/api/v1/history", get(Method::ClusterHistory, cluster::history))
        .describe("Returns the last 1000 changes of leader, the oldest first")
        .route("/api/v1/availability", get(Method::ClusterAvailability, cluster::availability::show))
        .describe("Returns the availability of leases and of trading in a period")
        .route("/api/v1/jobs", post(Method::ClusterRecordJob, cluster::availability::record_job))
        .describe("Records a finished backup or drill")
        .route("/api/v1/certificates/reload", post(reload_certificates, node::reload_certificates))
        .describe("Loads this node's TLS certificates from their files at once")
        .route("/api/v1/notifications/test", post(Method::ClusterTestNotifications, node::test_notifications))
        .describe("Sends a test message from this node to its receivers of notifications")
        .route("/api/v1/silences", get(Method::ClusterListSilences, decisions::silences))
        .describe("Returns the silences of notifications")
        .route("/api/v1/silences", post(Method::ClusterSetSilence, decisions::silence))
        .describe("Mutes the notifications about a code or a node for some time")
        .route("/api/v1/silences/undo", post(Method::ClusterSetSilence, decisions::unsilence))
        .describe("Ends a silence")
        .route("/api/v1/safeguards/accept", post(Method::ClusterAcceptAbsence, decisions::accept_absence))
        .describe("Accepts the absence of a safeguard, until it is there again")
        .route("/api/v1/backup", get(Method::BackupDescribeBackup, backup::show))
        .describe("Returns this node's position in the log, and the data that it has for a backup")
        .section("Status")
        .route("/metrics", get(Endpoint::Metrics, metrics::show))
        .describe("Returns the metrics for Prometheus")
        .route("/api/v1/openapi.json", get(Row::Document, document))
        .describe("Returns this document")
        .section("Pages")
        .route("/", get(Row::Console, pages::console::index))
        .describe("Returns the console")
        .route("/console/{*file}", get(Row::Console, pages::console::file))
        .describe("Returns a file of the console")
        .route("/status", get(Endpoint::Status, pages::status::show))
        .describe("Returns the status page")
}

/// An OpenAPI 3.1 document.
#[derive(Serialize, ToSchema)]
#[schema(value_type = Object)]
struct OpenApi(&'static Value);

async fn document() -> Json<OpenApi> {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| table().document());
    Json(OpenApi(&DOCUMENT))
}

async fn no_such_path(uri: Uri) -> Refusal {
    let next = if uri.path().starts_with("/api/v1/leases/") {
        "write a / in the lease's name as %2F: GET /api/v1/leases/NAME, POST /api/v1/leases/NAME/acquire|renew|release"
    } else {
        "GET /api/v1/openapi.json lists all routes, such as /api/v1/status, /api/v1/leases, /api/v1/orders, /readyz and /metrics"
    };
    Refusal::not_found(format!("unknown path {}", uri.path()), next)
}

async fn wrong_method(method: Verb, uri: Uri) -> Refusal {
    let message = format!("method {method} is not supported on {}", uri.path());
    Refusal::invalid(StatusCode::METHOD_NOT_ALLOWED, message, "use a method that the header `allow` lists")
}

/// Marks the connection as in use, counts the response, and forbids caching and content sniffing.
async fn finish(State(metrics): State<Arc<Metrics>>, request: Request, next: Next) -> Response {
    // A listener at its limit closes only connections that have sent no request.
    if let Some(remote) = request.extensions().get::<Remote>() {
        remote.requested.set();
    }

    let mut response = next.run(request).await;
    metrics.count(response.status());

    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The methods without a route. Only `tenure backup`, the exchange drill and the exchange port can use
    /// them.
    const ONLY_GRPC: [Method; 9] = [
        Method::BackupReadSnapshot,
        Method::BackupReadLog,
        Method::BackupReadHistory,
        Method::BackupRestore,
        Method::VenueRelay,
        Method::VenueWatchBalances,
        Method::VenueAddMargin,
        Method::VenueProbe,
        Method::VenueConfigure,
    ];

    #[test]
    fn every_grpc_method_has_a_route() {
        let mut routed = Vec::new();
        objects(&table().document(), &mut |object| routed.extend(object.get("x-grpc-method").cloned()));
        for method in Method::ALL {
            let has_route = routed.iter().any(|name| name == method.name());
            assert!(
                has_route != ONLY_GRPC.contains(&method),
                "{} needs either a route or a place in ONLY_GRPC",
                method.name()
            );
        }
    }

    /// Calls `visit` with each object in a JSON value.
    fn objects(value: &Value, visit: &mut impl FnMut(&serde_json::Map<String, Value>)) {
        match value {
            Value::Object(object) => {
                visit(object);
                object.values().for_each(|value| objects(value, visit));
            }
            Value::Array(values) => values.iter().for_each(|value| objects(value, visit)),
            _ => {}
        }
    }

    #[test]
    fn references_of_document_resolve() {
        let document = table().document();
        objects(&document, &mut |object| {
            if let Some(reference) = object.get("$ref").and_then(Value::as_str) {
                assert!(document.pointer(&reference[1..]).is_some(), "{reference}");
            }
        });
    }

    #[test]
    fn operation_ids_are_unique() {
        let mut ids = std::collections::BTreeSet::new();
        objects(&table().document(), &mut |object| {
            assert!(object.get("operationId").is_none_or(|id| ids.insert(id.to_string())), "{object:?}");
        });
    }
}
