//! Wire and storage format: generated protobuf types and service traits, and their conversions from and to
//! `domain` types.
//!
//! All edges and `consensus` use it. This crate decides nothing and does no I/O. Decoding returns a domain
//! value or a [`DecodeError`] that names the field, never a panic and never a silent default. No other crate
//! encodes log entries or snapshots.
//!
//! In reading order: [`v1`] (the API for clients and operators), [`method`] (all of its methods),
//! [`fingerprint`] (the identity of its writes), [`switch`] (its words for switches), [`peer`] (the protocol
//! between nodes), [`log`] (the storage format); then the conversions: `stored` (how they are declared),
//! [`command`], [`outcome`] and their parts ([`key`], `value`, [`request_id`], [`record`], [`access`]); and
//! the encodings of a log entry ([`payload`]), of the feature level that it needs ([`level`]), of the state
//! in a snapshot ([`image`]) and row by row ([`rows`]), and of a [`history_file`].

pub mod access;
pub mod bot;
mod bot_gaps;
mod codec;
mod command;
mod decisions;
mod elections;
pub mod error;
pub mod fingerprint;
mod halts;
pub mod history_file;
pub mod image;
pub mod key;
mod lean_prost;
pub mod level;
mod long_rows;
pub mod method;
pub mod order;
pub mod outcome;
pub mod payload;
pub mod reason;
pub mod record;
mod reliability;
pub mod request_id;
pub mod rows;
mod sorted_rows;
mod stored;
mod streaming;
pub mod switch;
mod totals;
pub mod trading;
mod transaction;
mod value;

pub use error::DecodeError;
pub use generated::tenure::log::v1 as log;
pub use generated::tenure::peer::v1 as peer;
pub use history_file::{decode_history_file, decode_journal, encode_history_file};
pub use image::{StateDecoder, encode_state};
pub use level::{required_level, required_level_of_command};
pub use method::Method;
pub use payload::{FORMAT_VERSION, Payload, PayloadKind, decode_payload, encode_payload, payload_kind};
pub use prost::Message;
pub use reason::{Reason, reason_of};
pub use record::{decode_history_record, encode_history_record};
pub use rows::{StoredRow, TABLES, encode_changes};
pub use streaming::streaming_methods;
pub use tenure_proto::v1;

/// The messages and services of [`v1`] as a serialised `FileDescriptorSet`, for server reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Generated code, nested like its packages, because it refers to other packages by relative path.
#[allow(clippy::all, unreachable_pub, unused_qualifications)]
mod generated {
    pub mod tenure {
        pub mod log {
            pub mod v1 {
                tonic::include_proto!("tenure.log.v1");
            }
        }
        pub mod peer {
            pub mod v1 {
                tonic::include_proto!("tenure.peer.v1");
            }
        }
    }
}
