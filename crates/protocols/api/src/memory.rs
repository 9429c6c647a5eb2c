//! Counts the memory of a gRPC call in the node's budget for clients: its request, and its replies until the
//! socket has taken them.
//!
//! A large request for which there is no room is refused as `LIMIT` before it is read. A large reply is
//! replaced by that refusal, which is safe because only reads have large replies that are not vital.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;

use client_memory::{Full, Held, Priority, Share, with_guard};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Body as _, Frame};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::codegen::{Bytes, Service};

use crate::connection::StreamingRoom;
use crate::limits::{CALL_BYTES, FRAME_BYTES, REQUEST_BYTES_MAX};
use crate::prefixes::Prefixes;
use crate::refusal::Reason;

/// Length of the prefix of a message: a flag for compression, and four bytes with its length.
const PREFIX_BYTES: usize = 5;

/// The greatest factor by which gzip expands data.
const EXPANSION_MAX: usize = 1032;

/// Calls a service, and counts the memory of that call.
pub(crate) fn metered<S>(
    services: &mut S,
    request: Request<Body>,
    priority: Priority,
) -> BoxFuture<'static, Result<Response<Body>, Infallible>>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    let connection = request.extensions().get::<StreamingRoom>().expect("each connection sets it");
    let share = connection.memory().clone();
    let call = Arc::new(share.hold(CALL_BYTES));
    if share.is_evicted() {
        let closing = Reason::Limit.status("this connection holds too much memory, and is being closed");
        return Box::pin(async move { Ok(closing.into_http()) });
    }

    let answer = services.call(request.map(|body| metered_request(body, call.clone(), priority)));
    Box::pin(async move {
        let Ok(answer) = priority.schedule(answer).await;
        call.resize(CALL_BYTES);
        Ok(answer.map(|body| metered_reply(timed_reply(body, priority), share, call, priority)))
    })
}

/// Makes room for each message when its length arrives, because tonic then allocates its buffer.
fn metered_request(body: Body, call: Arc<Held>, priority: Priority) -> Body {
    let mut messages = Prefixes::after(0);
    let frames = body.into_data_stream().map(move |chunk| {
        let chunk = chunk?;

        // A message exists twice: as it has arrived, and decoded.
        let bytes = CALL_BYTES + 2 * longest_message(&mut messages, &chunk);
        call.grow_to(bytes, priority).map_err(refusal)?;
        Ok::<_, Status>(Frame::data(chunk))
    });
    Body::new(StreamBody::new(frames))
}

/// Counts the encoding of a reply in the time slice. It must not wait for one, because the reply's memory
/// counts only once it is encoded.
fn timed_reply(mut body: Body, priority: Priority) -> Body {
    if priority == Priority::Vital || body.is_end_stream() {
        return body;
    }

    let next_frame = move |cx: &mut Context<'_>| priority.count_time(|| Pin::new(&mut body).poll_frame(cx));
    Body::new(StreamBody::new(stream::poll_fn(next_frame)))
}

fn metered_reply(body: Body, share: Share, call: Arc<Held>, priority: Priority) -> Body {
    Body::new(body.map_frame(move |frame| {
        let data = match frame.into_data() {
            Ok(data) => data,
            Err(trailers) => return trailers,
        };

        match share.try_hold(FRAME_BYTES + data.len(), priority) {
            Ok(held) => Frame::data(with_guard(data, (held, call.clone()))),
            Err(full) => refusal_as_trailers(full),
        }
    }))
}

fn refusal(full: Full) -> Status {
    Reason::Limit.status(full.to_string())
}

/// Returns the frame that ends a call whose headers are sent already.
fn refusal_as_trailers(full: Full) -> Frame<Bytes> {
    let mut trailers = HeaderMap::new();
    refusal(full).add_header(&mut trailers).expect("the message is plain text");
    Frame::trailers(trailers)
}

/// Follows the next piece of a request. Returns the greatest size of a message that begins in it.
fn longest_message(messages: &mut Prefixes<PREFIX_BYTES>, piece: &[u8]) -> usize {
    let mut longest = 0;
    messages.follow(piece, |[compression, length @ ..]| {
        let length = u32::from_be_bytes(length) as usize;
        longest = longest.max(match compression {
            // tonic refuses it without a buffer, and its error names the right limit.
            _ if length > REQUEST_BYTES_MAX => 0,
            0 => length,
            _ => REQUEST_BYTES_MAX.min(length * EXPANSION_MAX),
        });
        length
    });
    longest
}

#[cfg(test)]
mod tests {
    use client_memory::Budget;
    use client_memory::limits::SMALL_BYTES_MAX;
    use http_body_util::Full as Whole;

    use super::*;

    fn message(compression: u8, length: usize) -> Vec<u8> {
        [&[compression][..], &(length as u32).to_be_bytes(), &vec![0; length]].concat()
    }

    /// Returns a connection of a node in which only the reserve is free, and the memory of another.
    fn crowded() -> (Share, Held) {
        let budget = Budget::new(16 << 20);
        (budget.open(None), budget.open(None).hold(12 << 20))
    }

    fn body_of(bytes: Vec<u8>) -> Body {
        Body::new(Whole::new(Bytes::from(bytes)))
    }

    #[test]
    fn compressed_message_counts_expanded() {
        let size_of =
            |compression, length| longest_message(&mut Prefixes::after(0), &message(compression, length));
        assert_eq!([size_of(1, 10), size_of(1, 2000)], [10 * EXPANSION_MAX, REQUEST_BYTES_MAX]);
        assert_eq!(
            [size_of(0, REQUEST_BYTES_MAX), size_of(0, REQUEST_BYTES_MAX + 1)],
            [REQUEST_BYTES_MAX, 0]
        );
    }

    #[tokio::test]
    async fn large_request_needs_room_unless_vital() {
        let (share, _other) = crowded();
        let read = |priority| {
            metered_request(body_of(message(0, REQUEST_BYTES_MAX)), Arc::new(share.hold(0)), priority)
                .collect()
        };

        let refused = read(Priority::Ordinary).await.unwrap_err();
        assert_eq!(wire::reason_of(&refused), Some(Reason::Limit));
        assert!(read(Priority::Vital).await.is_ok());
    }

    #[tokio::test]
    async fn large_reply_becomes_a_refusal() {
        let (share, _other) = crowded();
        let first_frame = async |length| {
            let call = Arc::new(share.hold(CALL_BYTES));
            let mut body = metered_reply(body_of(vec![0; length]), share.clone(), call, Priority::Ordinary);
            body.frame().await.unwrap().unwrap()
        };

        let trailers = first_frame(SMALL_BYTES_MAX).await.into_trailers().unwrap();
        assert_eq!(wire::reason_of(&Status::from_header_map(&trailers).unwrap()), Some(Reason::Limit));

        let queued = first_frame(SMALL_BYTES_MAX - FRAME_BYTES).await;
        assert_eq!(share.held_bytes(), CALL_BYTES + SMALL_BYTES_MAX);
        drop(queued);
        assert_eq!(share.held_bytes(), 0);
    }
}
