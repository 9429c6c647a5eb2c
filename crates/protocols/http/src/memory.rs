//! Counts the memory of an HTTP request in the node's budget for clients: its body, and its response until
//! the socket has taken it.
//!
//! A large request or response for which there is no room is answered with 429.

use axum::body::{Body, HttpBody, to_bytes};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use client_memory::{Full, Priority, Share, with_guard};
use wire::Reason;

use crate::limits::BODY_BYTES_MAX;
use crate::refusal::Refusal;

/// A body exists in the pieces in which it has arrived, as a whole, and parsed.
const BODY_COPIES: usize = 3;

/// Runs the handler of a request, and counts its memory.
pub(crate) async fn metered(request: Request, next: Next, priority: Priority) -> Response {
    let share = request.extensions().get::<Share>().expect("each connection sets it").clone();

    let answer = async {
        let body = share.try_hold(BODY_COPIES * body_bytes_max(&request), priority)?;
        let response = priority.schedule(next.run(request)).await;
        drop(body);
        metered_response(response, &share, priority).await
    };
    answer.await.unwrap_or_else(|full| Refusal::from(Reason::Limit.status(full.to_string())).into_response())
}

fn body_bytes_max(request: &Request) -> usize {
    match request.body().size_hint().exact() {
        Some(length) => length.min(BODY_BYTES_MAX as u64) as usize,
        None => BODY_BYTES_MAX,
    }
}

async fn metered_response(response: Response, share: &Share, priority: Priority) -> Result<Response, Full> {
    // A stream of events has no length. It is read only as fast as its client reads.
    let Some(length) = response.body().size_hint().exact() else { return Ok(response) };
    let held = share.try_hold(length as usize, priority)?;

    let (head, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.expect("a body of known length is in memory");
    Ok(Response::from_parts(head, Body::from(with_guard(body, held))))
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use axum::routing::post;
    use axum::{Router, middleware};
    use client_memory::Budget;
    use client_memory::limits::SMALL_BYTES_MAX;
    use hyper::service::Service;
    use hyper_util::service::TowerToHyperService;

    use super::*;

    /// Sends a body of one length to a route that answers with another, while only the reserve is free.
    async fn send(sent: usize, answered: usize, priority: Priority) -> (Response, Share) {
        let budget = Budget::new(16 << 20);
        let (share, _other) = (budget.open(None), budget.open(None).hold(12 << 20));

        let router = Router::new()
            .route("/", post(move || async move { vec![0_u8; answered] }))
            .layer(middleware::from_fn(move |request, next| metered(request, next, priority)));
        let request = Request::post("/").extension(share.clone()).body(Body::from(vec![0; sent])).unwrap();
        (TowerToHyperService::new(router).call(request).await.unwrap(), share)
    }

    #[tokio::test]
    async fn large_messages_need_room_unless_vital() {
        for (sent, answered) in [(SMALL_BYTES_MAX / BODY_COPIES + 1, 0), (0, SMALL_BYTES_MAX + 1)] {
            let (refused, _) = send(sent, answered, Priority::Ordinary).await;
            assert_eq!(refused.status(), StatusCode::TOO_MANY_REQUESTS);
            assert_eq!(send(sent, answered, Priority::Vital).await.0.status(), StatusCode::OK);
        }
    }

    #[tokio::test]
    async fn response_counts_until_it_is_sent() {
        let (response, share) =
            send(SMALL_BYTES_MAX / BODY_COPIES, SMALL_BYTES_MAX, Priority::Ordinary).await;
        assert_eq!(share.held_bytes(), SMALL_BYTES_MAX);
        drop(response);
        assert_eq!(share.held_bytes(), 0);
    }
}
