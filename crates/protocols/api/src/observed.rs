//! Middleware for all gRPC calls: counts and times them, and handles each in a span of the client's trace.
//!
//! It wraps all other layers, so that refusals count too. Health checks and reflection are left out. A
//! streaming call counts until its first answer.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use observe::{Outcome, Requests, Span};
use tonic::Code;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use wire::Method;

#[derive(Clone)]
pub(crate) struct ObserveLayer(pub(crate) Arc<Requests>);

#[derive(Clone)]
pub(crate) struct Observed<S> {
    services: S,
    requests: Arc<Requests>,
}

impl<S> tower::Layer<S> for ObserveLayer {
    type Service = Observed<S>;

    fn layer(&self, services: S) -> Observed<S> {
        Observed { services, requests: self.0.clone() }
    }
}

impl<S> Service<Request<Body>> for Observed<S>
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
        if Method::from_path(path).is_none() {
            return Box::pin(self.services.call(request));
        }

        let traceparent = request.headers().get("traceparent").and_then(|value| value.to_str().ok());
        let span = Span::request(traceparent, path.trim_start_matches('/'));
        let requests = self.requests.clone();
        let answer = self.services.call(request);
        Box::pin(async move { requests.serve(span, answer, outcome).await })
    }
}

/// Classifies an answer for the metrics. A refusal has no body, so its status is in the headers.
fn outcome(answer: &Result<Response<Body>, Infallible>) -> Outcome {
    let Ok(response) = answer.as_ref().map_err(|never| *never);
    match response.headers().get("grpc-status").map_or(Code::Ok, |code| Code::from_bytes(code.as_bytes())) {
        Code::Ok => Outcome::Ok,
        Code::ResourceExhausted => Outcome::Throttled,
        Code::Unavailable | Code::Unknown | Code::DeadlineExceeded | Code::Internal | Code::DataLoss => {
            Outcome::Failed
        }
        _ => Outcome::Refused,
    }
}
