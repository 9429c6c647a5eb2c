//! [`Routes`]: a table of routes, from which both the router and the OpenAPI document are made. Each route
//! has a handler, a summary, and the gRPC method whose permission it needs or the [`Endpoint`] that it is.
//! There is no way to add one without.
//!
//! Before a handler runs, the request is logged in by its access token or its TLS certificate, and refused
//! with 401 or 403 if the role is too low. The services behind the handlers then check the leases and
//! accounts in it.
//!
//! If the deadline passes without an answer, the client gets 504. The outcome of a request that changes
//! something is then unknown.

use std::sync::Arc;
use std::time::Duration;

use access::{Caller, Endpoint, Gate, Refused};
use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::http::header;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter, on};
use base64::prelude::{BASE64_STANDARD, Engine};
use client_memory::Priority;
use consensus::environment::Remote;
use observe::{Outcome, Span};
use serde_json::{Value, json};
use tokio::time::timeout;
use wire::Method;

use crate::limits::{INSPECTION_DEADLINE, REQUEST_DEADLINE};
use crate::memory;
use crate::metrics::Metrics;
use crate::openapi::{Document, Operation, Signature};
use crate::refusal::Refusal;
use crate::services::Shared;

#[derive(Default)]
pub(crate) struct Routes {
    routes: Vec<Route>,
    section: &'static str,
}

/// A table whose last route has no summary yet.
pub(crate) struct Undescribed(Routes, &'static str, Checked);

struct Route {
    path: &'static str,
    section: &'static str,
    summary: &'static str,
    checked: Checked,
}

/// A handler for one verb.
pub(crate) struct Checked {
    verb: &'static str,
    row: Row,
    handler: MethodRouter<Shared>,
    describe: fn(&mut Operation<'_>),
}

/// The row in the table of permissions that holds for a route.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Row {
    Method(Method),
    /// Open to every client, unless the config file closes it.
    Endpoint(Endpoint),
    /// The OpenAPI document.
    Document,
    /// The files of the console.
    Console,
}

const STATUS_PAGE: Row = Row::Endpoint(Endpoint::Status);

impl From<Method> for Row {
    fn from(method: Method) -> Self {
        Self::Method(method)
    }
}

impl From<Endpoint> for Row {
    fn from(endpoint: Endpoint) -> Self {
        Self::Endpoint(endpoint)
    }
}

/// A route as the middleware needs it.
#[derive(Clone)]
struct Admission {
    gate: Gate,
    metrics: Arc<Metrics>,
    row: Row,
    verb: &'static str,
    /// Verb and path, for the audit history and the dry run.
    name: String,
}

/// Creates a handler for GET, which needs the permission of `row`.
pub(crate) fn get<T: 'static, A>(
    row: impl Into<Row>,
    handler: impl Handler<T, Shared> + Signature<A>,
) -> Checked {
    Checked::new("GET", MethodFilter::GET, row.into(), handler)
}

/// Creates a handler for POST, which needs the permission of `method`.
pub(crate) fn post<T: 'static, A>(
    method: Method,
    handler: impl Handler<T, Shared> + Signature<A>,
) -> Checked {
    Checked::new("POST", MethodFilter::POST, method.into(), handler)
}

/// Creates a handler for PUT, which needs the permission of `method`.
pub(crate) fn put<T: 'static, A>(method: Method, handler: impl Handler<T, Shared> + Signature<A>) -> Checked {
    Checked::new("PUT", MethodFilter::PUT, method.into(), handler)
}

/// Creates a check for load balancers and supervisors. Accepts GET and HEAD, and OPTIONS, which HAProxy's
/// `option httpchk` uses.
pub(crate) fn probe<T: 'static, A>(
    endpoint: Endpoint,
    handler: impl Handler<T, Shared> + Signature<A>,
) -> Checked {
    Checked::new("GET", MethodFilter::GET.or(MethodFilter::OPTIONS), endpoint.into(), handler)
}

impl Checked {
    fn new<H: Handler<T, Shared> + Signature<A>, T: 'static, A>(
        verb: &'static str,
        filter: MethodFilter,
        row: Row,
        handler: H,
    ) -> Self {
        Self { verb, row, handler: on(filter, handler), describe: H::describe }
    }
}

impl Routes {
    /// Sets the tag of the following routes in the document.
    pub(crate) fn section(self, section: &'static str) -> Self {
        Self { section, ..self }
    }

    /// Adds a handler. A path can have one for each verb.
    pub(crate) fn route(self, path: &'static str, checked: Checked) -> Undescribed {
        Undescribed(self, path, checked)
    }

    /// Returns a router in which each handler runs behind the check of its permission.
    pub(crate) fn into_router(self, gate: &Gate, metrics: &Arc<Metrics>) -> Router<Shared> {
        let mut router = Router::<Shared>::new();
        for Route { path, checked, .. } in self.routes {
            let Checked { verb, row, handler, .. } = checked;
            let admission = Admission {
                gate: gate.clone(),
                metrics: metrics.clone(),
                row,
                verb,
                name: format!("{verb} {path}"),
            };
            router = router.route(path, handler.route_layer(from_fn_with_state(admission, observe)));
        }
        router
    }

    /// Returns the OpenAPI document. It leaves out the HTML pages.
    pub(crate) fn document(&self) -> Value {
        let mut document = Document::default();
        for Route { path, section, summary, checked } in &self.routes {
            if [Row::Console, STATUS_PAGE].contains(&checked.row) {
                continue;
            }
            let mut fields = json!({"summary": summary, "tags": [section]});
            if let Row::Method(method) = checked.row {
                fields["x-grpc-method"] = method.name().into();
                fields["x-role"] = access::table::least_role(method).into();
            }
            document.add(checked.verb, path, fields, [Refusal::describe_admission, checked.describe]);
        }
        document.into_json()
    }
}

impl Undescribed {
    /// Sets the summary of the route in the document.
    pub(crate) fn describe(self, summary: &'static str) -> Routes {
        let Self(mut routes, path, checked) = self;
        routes.routes.push(Route { path, section: routes.section, summary, checked });
        routes
    }
}

/// Counts and times a request of the API, and handles it in a span of the client's trace. Probes and scrapes
/// are left out.
async fn observe(State(admission): State<Admission>, request: Request, next: Next) -> Response {
    let Row::Method(_) = admission.row else { return admit(admission, request, next).await };

    let traceparent = request.headers().get("traceparent").and_then(|value| value.to_str().ok());
    let span = Span::request(traceparent, &admission.name);
    let metrics = admission.metrics.clone();
    let outcome = |response: &Response| Outcome::of_http(response.status().as_u16());
    metrics.api.serve(span, admit(admission, request, next), outcome).await
}

/// Logs the request in, checks its permission, and runs its handler within the deadline.
async fn admit(admission: Admission, request: Request, next: Next) -> Response {
    let Admission { gate, row, verb, name, .. } = admission;

    let remote = request.extensions().get::<Remote>();
    let authorization = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    // Only the status page accepts a basic login; `password_as_token` has the reason.
    let basic_login = authorization.filter(|_| row == STATUS_PAGE).and_then(password_as_token);
    let authorization = basic_login.as_deref().or(authorization);
    let caller = Caller {
        login: gate.login(remote.and_then(|remote| remote.identity.as_ref()), authorization),
        address: remote.and_then(|remote| remote.address).map(|address| address.ip()),
        request: name.into(),
        // The permission decides whether a later denial of a lease or an account enters the audit history.
        admitted: match row {
            Row::Method(method) => Some(access::permission(method)),
            Row::Endpoint(_) | Row::Document | Row::Console => None,
        },
    };

    let admitted = match row {
        Row::Method(method) => gate.admit(&caller, access::permission(method)),
        Row::Endpoint(endpoint) => gate.admit_to(&caller, endpoint),
        Row::Document | Row::Console => gate.admit(&caller, access::table::STATIC_FILE),
    };
    if let Err(refused) = admitted {
        // This header makes a browser ask for a password, which is the access token.
        let challenge =
            (row == STATUS_PAGE).then_some([(header::WWW_AUTHENTICATE, "Basic realm=\"Tenure\"")]);
        return (challenge, refusal(&refused, row)).into_response();
    }

    // An operator needs the metrics and the console most while the memory for clients is short.
    let priority = match row {
        Row::Method(method) => access::table::priority(method, gate.role(&caller)),
        Row::Endpoint(_) | Row::Document | Row::Console => Priority::Vital,
    };

    // A timeout drops the handler, but a command that it has proposed can still be committed.
    let (deadline, can_change_state) = deadline(verb, row);
    match timeout(deadline, caller.scope(memory::metered(request, next, priority))).await {
        Ok(response) => response,
        Err(_) if can_change_state => {
            Refusal::outcome_unknown("timeout: it is unknown whether the request was executed")
                .into_response()
        }
        Err(_) => Refusal::timed_out("timeout: no answer").into_response(),
    }
}

/// Turns the password of a basic login into a bearer token: a page without scripts has no other way to send
/// one. Browsers repeat such a login for requests of other sites, so it must not be valid for any other
/// route.
fn password_as_token(authorization: &str) -> Option<String> {
    let login = BASE64_STANDARD.decode(authorization.strip_prefix("Basic ")?).ok()?;
    let (_, password) = str::from_utf8(&login).ok()?.split_once(':')?;
    Some(format!("Bearer {password}"))
}

/// Returns the deadline of a request, and whether the request can change something. The slow inspections use
/// POST, but change nothing.
fn deadline(verb: &str, row: Row) -> (Duration, bool) {
    match row {
        Row::Method(
            Method::AccessVerifyAudits
            | Method::VenueCheck
            | Method::VenueSymbols
            | Method::ClusterTestNotifications,
        ) => (INSPECTION_DEADLINE, false),
        _ => (REQUEST_DEADLINE, verb != "GET"),
    }
}

/// Converts a refusal of the gate. For an endpoint the advice also names the setting that opens it.
fn refusal(refused: &Refused, row: Row) -> Refusal {
    let refusal = Refusal::from(refused.reason().status(refused.to_string()));
    match row {
        Row::Method(_) | Row::Document | Row::Console => refusal,
        Row::Endpoint(_) => refusal.with_next(
            "send the header `authorization: Bearer TOKEN`, or add the endpoint to access.without_login in the node's config file",
        ),
    }
}
