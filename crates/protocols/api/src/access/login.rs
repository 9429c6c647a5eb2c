//! Middleware for all gRPC calls: finds the caller's login, and refuses methods for which its role is too
//! low.
//!
//! It wraps the services. The login is that of the access token in the metadata `authorization`, or else of
//! the TLS certificate. Reflection needs none, and the health service only if the node's config file requires
//! it. The caller also decides whether the call may use the reserve of the node's [memory].

use std::convert::Infallible;
use std::task::{Context, Poll};

use access::{Caller, Endpoint, Gate, Refused};
use client_memory::Priority;
use domain::{Denial, Role};
use futures_util::future::BoxFuture;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use wire::reason::Cause;
use wire::{Method, Reason};

use crate::connection::StreamingRoom;
use crate::memory;

/// Returns the refusal of a request without the necessary rights.
pub(super) fn status_of(refused: &Refused) -> Status {
    let (reason, message) = (refused.reason(), refused.to_string());
    match refused {
        Refused::Denied(Denial::Role { has: Role::Backup, .. }) => Cause::BackupRole.status(reason, message),
        _ => reason.status(message),
    }
}

/// Beginning of the paths of the standard health service.
const HEALTH: &str = "/grpc.health.v1.Health/";

#[derive(Clone)]
pub(crate) struct LoginLayer(pub(crate) Gate);

#[derive(Clone)]
pub(crate) struct LoggedIn<S> {
    services: S,
    gate: Gate,
}

impl<S> tower::Layer<S> for LoginLayer {
    type Service = LoggedIn<S>;

    fn layer(&self, services: S) -> LoggedIn<S> {
        LoggedIn { services, gate: self.0.clone() }
    }
}

impl<S> Service<Request<Body>> for LoggedIn<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.services.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        let method = Method::from_path(path);
        let is_health = path.starts_with(HEALTH);
        let name = if is_health { "grpc.health.v1.Health" } else { method.map_or("", Method::name) };
        let caller = caller(&self.gate, &request, name);

        // Any other path is that of reflection, which needs no login, or of no service.
        let admitted = match method {
            Some(method) => self.gate.admit(&caller, access::permission(method)),
            None if is_health => self.gate.admit_to(&caller, Endpoint::GrpcHealth),
            None => Ok(()),
        };
        if let Err(refused) = admitted {
            let refused = refusal(&self.gate, &request, method, &refused);
            return Box::pin(async move { Ok(refused.into_http()) });
        }

        let role = self.gate.role(&caller);
        let priority = method.map_or(Priority::Ordinary, |method| access::table::priority(method, role));

        // Within the scope the services find the caller as `Caller::current`.
        let caller = Caller { admitted: method.map(access::permission), ..caller };
        Box::pin(caller.scope(memory::metered(&mut self.services, request, priority)))
    }
}

/// Returns the answer to a request that was not admitted.
///
/// Clients give up when a login is refused. So a node that replaces another one, and does not know the users
/// yet, must send them on to the next node. Only its status reports the login as wrong: `init` and
/// `backup restore` ask for that first.
fn refusal(gate: &Gate, request: &Request<Body>, method: Option<Method>, refused: &Refused) -> Status {
    let remote = request.extensions().get::<StreamingRoom>().map(StreamingRoom::remote);
    let has_certificate = remote.is_some_and(|remote| remote.identity.is_some());
    let has_credential = has_certificate || request.headers().contains_key("authorization");
    // The gate is provisional while it knows only the first users of the node's config file. `NotJoined` is
    // answered as `NO_QUORUM` anyway.
    if !has_credential || !gate.is_provisional() || *refused == Refused::NotJoined {
        return status_of(refused);
    }

    let reason = if method == Some(Method::ClusterStatus) { Reason::LoginRequired } else { Reason::NoQuorum };
    reason.status(
        "this node has not joined a cluster yet, and the login is none of access.first_admins in its config file",
    )
}

/// Returns the caller of a request, by its certificate or access token. `name` is that of the called method.
fn caller(gate: &Gate, request: &Request<Body>, name: &'static str) -> Caller {
    let remote = request.extensions().get::<StreamingRoom>().map(StreamingRoom::remote);
    let authorization = request.headers().get("authorization").and_then(|value| value.to_str().ok());
    Caller {
        login: gate.login(remote.and_then(|remote| remote.identity.as_ref()), authorization),
        address: remote.and_then(|remote| remote.address).map(|address| address.ip()),
        request: name.into(),
        admitted: None,
    }
}
