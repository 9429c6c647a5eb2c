//! Conversions of request ids and deduplication entries, by which a repeated command is executed once.
//!
//! Invalid data is a [`DecodeError`].

use std::num::NonZeroU64;

use bytes::Bytes;
use domain::{Fingerprint, LogTime};

use crate::error::{bytes_16_of, required_field};
use crate::{DecodeError, log};

impl From<domain::RequestId> for log::RequestId {
    fn from(id: domain::RequestId) -> Self {
        use log::request_id::Id;
        let id = match id {
            domain::RequestId::Client(id) => Id::Client(Bytes::copy_from_slice(&id)),
            domain::RequestId::Node { incarnation, sequence } => {
                Id::Node(log::NodeRequestId { incarnation, sequence })
            }
        };
        Self { id: Some(id) }
    }
}

impl TryFrom<log::RequestId> for domain::RequestId {
    type Error = DecodeError;

    fn try_from(id: log::RequestId) -> Result<Self, DecodeError> {
        use log::request_id::Id;
        Ok(match required_field("RequestId.id", id.id)? {
            Id::Client(id) => Self::Client(bytes_16_of("RequestId.client", &id)?),
            Id::Node(log::NodeRequestId { incarnation, sequence }) => Self::Node { incarnation, sequence },
        })
    }
}

impl From<domain::IdempotencyKey> for log::Once {
    fn from(once: domain::IdempotencyKey) -> Self {
        let domain::IdempotencyKey { id, valid_until, fingerprint } = once;
        Self {
            id: Some(id.into()),
            valid_until_ns: valid_until.as_ns(),
            fingerprint: fingerprint_to_wire(fingerprint),
        }
    }
}

impl TryFrom<log::Once> for domain::IdempotencyKey {
    type Error = DecodeError;

    fn try_from(once: log::Once) -> Result<Self, DecodeError> {
        Ok(Self {
            id: required_field("Once.id", once.id)?.try_into()?,
            valid_until: LogTime::from_ns(once.valid_until_ns),
            fingerprint: fingerprint_of(once.fingerprint),
        })
    }
}

/// Encodes the fingerprint of a request. No fingerprint is 0, so 0 stands for none.
pub(crate) fn fingerprint_to_wire(fingerprint: Option<Fingerprint>) -> u64 {
    fingerprint.map_or(0, |Fingerprint(hash)| hash.get())
}

/// Decodes the fingerprint of a request; 0 stands for none.
pub(crate) fn fingerprint_of(hash: u64) -> Option<Fingerprint> {
    NonZeroU64::new(hash).map(Fingerprint)
}
