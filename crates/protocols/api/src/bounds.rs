//! Middleware for all calls of all services: enforces the client's deadline, the limit of streaming calls on
//! a connection, and the size of trailers. It also paces compressed requests.
//!
//! It wraps the services. After the deadline the client gets `DEADLINE_EXCEEDED`, and a write may have been
//! executed. A streaming call beyond the limit is refused as `LIMIT`.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use http_body_util::BodyExt;
use hyper::body::Frame;
use tokio::time::sleep;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::codegen::{Bytes, Service};

use crate::connection::StreamingRoom;
use crate::{pacing, trailers};

/// Wraps the services in [`Bounds`].
#[derive(Clone)]
pub(crate) struct BoundsLayer {
    /// Paths of all streaming methods.
    streaming: Arc<BTreeSet<String>>,
}

#[derive(Clone)]
pub(crate) struct Bounds<S> {
    services: S,
    streaming: Arc<BTreeSet<String>>,
}

impl BoundsLayer {
    /// Creates the layer for the services in these encoded `FileDescriptorSet`s.
    pub(crate) fn new(descriptors: &[&[u8]]) -> Self {
        let streaming = descriptors.iter().flat_map(|set| wire::streaming_methods(set)).collect();
        Self { streaming: Arc::new(streaming) }
    }
}

impl<S> tower::Layer<S> for BoundsLayer {
    type Service = Bounds<S>;

    fn layer(&self, services: S) -> Bounds<S> {
        Bounds { services, streaming: self.streaming.clone() }
    }
}

impl<S> Service<Request<Body>> for Bounds<S>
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
        // tonic has its own timer, but answers CANCELLED when it fires. This one starts first and is polled
        // first.
        let deadline = timeout_of(request.headers()).map(sleep);

        // A listener at its limit closes only connections that have sent no request, so this one is marked.
        let connection = request.extensions().get::<StreamingRoom>();
        if let Some(connection) = connection {
            connection.remote().requested.set();
        }

        // Only a streaming call needs a permit of its connection.
        let room = connection.filter(|_| self.streaming.contains(request.uri().path()));
        let permit = match room.map(StreamingRoom::take).transpose() {
            Ok(permit) => permit,
            Err(refused) => return Box::pin(async move { Ok(refused.into_http()) }),
        };

        let answer = self.services.call(pacing::paced(request));
        Box::pin(async move {
            let Ok(mut answer) = match deadline {
                None => answer.await,
                Some(deadline) => match select(Box::pin(answer), Box::pin(deadline)).await {
                    Either::Left((answer, _)) => answer,
                    Either::Right(_) => return Ok(deadline_exceeded().into_http()),
                },
            };

            // A refusal has no body, so its trailers are the headers.
            trailers::fit(answer.headers_mut());
            let Some(permit) = permit else { return Ok(answer) };

            // The call counts as open until the body is dropped: after the whole answer was sent, or when the
            // client cancels.
            let fit_and_hold_permit = move |mut frame: Frame<Bytes>| {
                // This use moves the permit into the closure, which the body owns.
                let _ = &permit;
                if let Some(fields) = frame.trailers_mut() {
                    trailers::fit(fields);
                }
                frame
            };
            Ok(answer.map(|body| Body::new(body.map_frame(fit_and_hold_permit))))
        })
    }
}

fn deadline_exceeded() -> Status {
    Status::deadline_exceeded(
        "deadline exceeded (grpc-timeout): a write may have been executed; repeat it with the same request_id",
    )
}

/// Parses `grpc-timeout`: up to eight digits and a unit. Ignores a malformed value, as tonic does.
fn timeout_of(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = digits.parse().ok().filter(|_| digits.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_read_in_every_unit() {
        let read = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", text.parse().unwrap());
            timeout_of(&headers)
        };
        assert_eq!(read("2H"), Some(Duration::from_secs(7200)));
        assert_eq!(read("2M"), Some(Duration::from_secs(120)));
        assert_eq!(read("99999999S"), Some(Duration::from_secs(99_999_999)));
        assert_eq!(read("250m"), Some(Duration::from_millis(250)));
        assert_eq!(read("7u"), Some(Duration::from_micros(7)));
        assert_eq!(read("0n"), Some(Duration::ZERO));
        for wrong in ["", "S", "100000000S", "1s", "1.5S", "-1S"] {
            assert_eq!(read(wrong), None, "{wrong:?}");
        }
        assert_eq!(timeout_of(&HeaderMap::new()), None);
    }
}
