//! Protobuf codec of the protocol between nodes. It writes and accepts the same bytes as tonic's.
//!
//! prost's decoders are generic over their buffer, and a forwarded batch can hold any command. With tonic's
//! codec, the crate that uses the stubs would compile the decoders of the whole log again. This one decodes
//! in this crate, and from [`Bytes`] as the log does, so they are compiled once.

use std::marker::PhantomData;

use bytes::{Buf, Bytes};
use prost::Message;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

use crate::peer;

/// Codec that sends `T` and receives `U`.
pub(crate) struct PeerCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for PeerCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Message + 'static, U: FromBytes> Codec for PeerCodec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = PeerDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> PeerDecoder<U> {
        PeerDecoder(PhantomData)
    }
}

pub(crate) struct PeerDecoder<U>(PhantomData<U>);

impl<U: FromBytes> Decoder for PeerDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // Despite its name, `copy_to_bytes` shares the memory of the buffer.
        let length = buffer.remaining();
        let message = U::from_bytes(buffer.copy_to_bytes(length));

        // gRPC prescribes this code for a message that cannot be parsed.
        message.map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}

/// A request or response between nodes, with a decoder that is not generic.
pub(crate) trait FromBytes: Sized + Send + 'static {
    fn from_bytes(bytes: Bytes) -> Result<Self, prost::DecodeError>;
}

macro_rules! peer_messages {
    ($($message:ident,)+) => {
        $(impl FromBytes for peer::$message {
            fn from_bytes(bytes: Bytes) -> Result<Self, prost::DecodeError> {
                Message::decode(bytes)
            }
        })+
    };
}

include!(concat!(env!("OUT_DIR"), "/peer_messages.rs"));
