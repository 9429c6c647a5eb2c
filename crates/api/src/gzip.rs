//! Decompresses requests with `grpc-encoding: gzip`, for all services at once.
//!
//! A message must not exceed [`REQUEST_BYTES_MAX`], before or after decompression. Replies are never compressed: that would cost
//! time on the path of an order.

use std::io::Read;

use flate2::read::GzDecoder;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyDataStream, BodyExt, StreamBody};
use hyper::body::Frame;
use prost::bytes::{Buf, BufMut, Bytes, BytesMut};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request};

use crate::limits::REQUEST_BYTES_MAX;

const ENCODING: &str = "grpc-encoding";
const ACCEPTED_ENCODINGS: &str = "grpc-accept-encoding";

/// Each message begins with a flag, and with its length in four bytes.
const PREFIX_BYTES: usize = 5;
const PLAIN: u8 = 0;
const COMPRESSED: u8 = 1;

/// Returns the request as if its client had not compressed it. Nothing is decompressed before a service reads the body.
pub(crate) fn decompressed(mut request: Request<Body>) -> Request<Body> {
    if request.headers().get(ENCODING).is_none_or(|encoding| encoding != "gzip") {
        return request;
    }
    request.headers_mut().remove(ENCODING);

    request.map(|body| {
        let messages = Messages { chunks: body.into_data_stream(), received: BytesMut::new() };
        let frames = stream::try_unfold(messages, |mut messages| async move {
            let message = messages.next().await?;
            Ok::<_, Status>(message.map(|message| (Frame::data(message), messages)))
        });
        Body::new(StreamBody::new(frames))
    })
}

/// Names gzip in the refusal of another encoding.
pub(crate) fn offer(headers: &mut HeaderMap) {
    if let Some(accepted) = headers.get_mut(ACCEPTED_ENCODINGS) {
        *accepted = HeaderValue::from_static("gzip,identity");
    }
}

/// The messages of a request. Their borders are unrelated to those of the chunks.
struct Messages {
    chunks: BodyDataStream<Body>,
    received: BytesMut,
}

impl Messages {
    /// Returns the next message with its prefix, not compressed.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(message) = self.take_message()? {
                return Ok(Some(message));
            }

            match self.chunks.next().await {
                Some(chunk) => self.received.put(chunk?),
                None if self.received.is_empty() => return Ok(None),
                None => return Err(Status::internal("the request ends within a message")),
            }
        }
    }

    /// Takes the first message, if all of it was received.
    fn take_message(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(mut prefix) = self.received.get(..PREFIX_BYTES) else { return Ok(None) };
        let flag = prefix.get_u8();
        let length = prefix.get_u32() as usize;

        check_size(length)?;
        if self.received.len() < PREFIX_BYTES + length {
            return Ok(None);
        }

        // A client sends a message as it is if compression does not make it smaller.
        let message = self.received.split_to(PREFIX_BYTES + length).freeze();
        if flag == COMPRESSED { decompress(&message[PREFIX_BYTES..]).map(Some) } else { Ok(Some(message)) }
    }
}

/// Returns the decompressed message with a new prefix.
fn decompress(compressed: &[u8]) -> Result<Bytes, Status> {
    // One byte beyond the limit proves that the message is too large.
    let mut content = Vec::new();
    let read = GzDecoder::new(compressed).take(REQUEST_BYTES_MAX as u64 + 1).read_to_end(&mut content);
    read.map_err(|error| Status::internal(format!("the request is not valid gzip: {error}")))?;
    check_size(content.len())?;

    let mut message = BytesMut::with_capacity(PREFIX_BYTES + content.len());
    message.put_u8(PLAIN);
    message.put_u32(u32::try_from(content.len()).expect("the limit is far lower"));
    message.put_slice(&content);
    Ok(message.freeze())
}

/// Refuses a large message with the code that an uncompressed one gets.
fn check_size(bytes: usize) -> Result<(), Status> {
    if bytes > REQUEST_BYTES_MAX {
        return Err(Status::out_of_range(format!(
            "the request exceeds the limit of {REQUEST_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::GzEncoder;
    use futures_util::FutureExt;
    use tonic::Code;

    use super::*;

    fn message(flag: u8, content: &[u8]) -> Vec<u8> {
        [&[flag][..], &u32::try_from(content.len()).unwrap().to_be_bytes(), content].concat()
    }

    fn compressed(content: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        GzEncoder::new(content, Compression::fast()).read_to_end(&mut bytes).unwrap();
        message(COMPRESSED, &bytes)
    }

    /// Returns the body that a service reads, if `sent` arrives in chunks of this size.
    fn read(sent: &[u8], chunk_bytes: usize) -> Result<Vec<u8>, Code> {
        let frame = |chunk| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(chunk)));
        let frames: Vec<_> = sent.chunks(chunk_bytes).map(frame).collect();
        let request = Request::post("/")
            .header(ENCODING, "gzip")
            .body(Body::new(StreamBody::new(stream::iter(frames))));

        let body = decompressed(request.unwrap()).into_body().collect().now_or_never().unwrap();
        body.map(|body| body.to_bytes().to_vec()).map_err(|refused| refused.code())
    }

    #[test]
    fn messages_survive_any_chunks() {
        let sent = [compressed(b"first"), message(PLAIN, b"second"), compressed(b"")].concat();
        let plain = [message(PLAIN, b"first"), message(PLAIN, b"second"), message(PLAIN, b"")].concat();
        for chunk_bytes in 1..=sent.len() {
            assert_eq!(read(&sent, chunk_bytes).as_ref(), Ok(&plain));
        }
    }

    #[test]
    fn limit_holds_before_and_after_decompression() {
        for encode in [compressed, |content: &[u8]| message(PLAIN, content)] {
            let size = |bytes| read(&encode(&vec![0; bytes]), 16_384).map(|body| body.len() - PREFIX_BYTES);
            assert_eq!(size(REQUEST_BYTES_MAX), Ok(REQUEST_BYTES_MAX));
            assert_eq!(size(REQUEST_BYTES_MAX + 1), Err(Code::OutOfRange));
        }
    }

    #[test]
    fn damaged_message_is_refused() {
        let mut sent = compressed(b"first");
        assert_eq!(read(&sent[..sent.len() - 1], 100), Err(Code::Internal));

        // The checksum of gzip is in its last eight bytes.
        let checksum = sent.len() - 8;
        sent[checksum] ^= 1;
        assert_eq!(read(&sent, 100), Err(Code::Internal));
    }
}
