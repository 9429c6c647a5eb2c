//! Hands the body of a compressed request to its service in small pieces, and lets other tasks run between
//! them.
//!
//! tonic decompresses every message that has arrived without a pause, and limits only the size of each. One
//! megabyte of gzip can hold a thousand messages of the greatest size, which would stop Raft on the same
//! thread for seconds.

use futures_util::{StreamExt, TryStreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use tokio::task::yield_now;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::codegen::http::Request;

use crate::limits::COMPRESSED_PIECE_BYTES;

/// Returns the request with a paced body if it is compressed, and otherwise unchanged.
pub(crate) fn paced(request: Request<Body>) -> Request<Body> {
    if request.headers().get("grpc-encoding").is_none_or(|encoding| encoding == "identity") {
        return request;
    }

    request.map(|body| {
        let pieces = body.into_data_stream().map_ok(|chunk| stream::iter(split(chunk)).then(after_pause));
        Body::new(StreamBody::new(pieces.try_flatten()))
    })
}

/// Splits a chunk into pieces of at most [`COMPRESSED_PIECE_BYTES`], without copying it.
fn split(mut rest: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        (!rest.is_empty()).then(|| rest.split_to(rest.len().min(COMPRESSED_PIECE_BYTES)))
    })
}

async fn after_pause(piece: Bytes) -> Result<Frame<Bytes>, Status> {
    yield_now().await;
    Ok(Frame::data(piece))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use http_body_util::Full;

    use super::*;

    /// Returns the pieces of a body that arrives at once. Each has whether the service had to wait for it.
    async fn pieces(encoding: &str, bytes: usize) -> Vec<(usize, bool)> {
        let body = Body::new(Full::new(Bytes::from(vec![7; bytes])));
        let request = Request::post("/").header("grpc-encoding", encoding).body(body).unwrap();
        let mut body = paced(request).into_body().into_data_stream();

        let mut pieces = Vec::new();
        loop {
            let (piece, has_waited) = match body.next().now_or_never() {
                Some(piece) => (piece, false),
                None => (body.next().await, true),
            };
            let Some(piece) = piece else { return pieces };
            pieces.push((piece.unwrap().len(), has_waited));
        }
    }

    #[tokio::test]
    async fn only_compressed_bodies_are_paced() {
        let whole = COMPRESSED_PIECE_BYTES;
        assert_eq!(pieces("gzip", whole).await, [(whole, true)]);
        assert_eq!(pieces("gzip", whole + 1).await, [(whole, true), (1, true)]);
        assert_eq!(pieces("identity", whole + 1).await, [(whole + 1, false)]);
    }
}
