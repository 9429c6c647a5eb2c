//! Decoding errors, and helpers that check decoded fields.
//!
//! All decoders of this crate return [`DecodeError`], and `consensus` reacts. A log entry or a snapshot that
//! cannot be decoded ends the process. A state store is discarded, and the state is rebuilt from snapshot and
//! log. Forwarded commands are not executed.
//!
//! The argument `what` of the helpers names the field for the error, such as `Intent.quantity`.

use bytes::Bytes;

use crate::FORMAT_VERSION;

/// Decoding error. The caller must neither apply nor skip the data: if one node cannot read an entry that
/// others apply, their states would differ.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The data was written by a newer version. The caller must stop the process before it applies the entry.
    #[error(
        "format {found} is newer than {FORMAT_VERSION}, the newest that this version reads: start {}",
        version_of(needs)
    )]
    NewerFormat {
        found: u32,
        /// The first version that can read the data. Empty if the data does not name it.
        needs: String,
    },

    /// The data is no valid protobuf: truncated or damaged.
    #[error("{what} is truncated or damaged")]
    Unreadable { what: &'static str, source: prost::DecodeError },

    /// A field is missing, has the wrong length, is out of range, or has an unknown kind.
    #[error("{what}: {why}")]
    Malformed { what: &'static str, why: String },
}

/// Returns the release that an operator must start, in the words of the error message.
fn version_of(needs: &str) -> String {
    if needs.is_empty() { "the version that wrote it".to_owned() } else { format!("tenure {needs} or later") }
}

impl DecodeError {
    pub(crate) fn new(what: &'static str, why: impl Into<String>) -> Self {
        Self::Malformed { what, why: why.into() }
    }
}

/// Decodes a message from all of `bytes`.
pub(crate) fn decode_message<M: prost::Message + Default>(
    what: &'static str,
    bytes: &[u8],
) -> Result<M, DecodeError> {
    // Each type of buffer needs its own build of all decoders, so this crate decodes the log from `Bytes`
    // alone. The fields then share this copy, while from a slice each would get its own.
    M::decode(Bytes::copy_from_slice(bytes)).map_err(|source| DecodeError::Unreadable { what, source })
}

/// Returns a required field. A kind that this version does not know also appears as missing.
pub(crate) fn required_field<T>(what: &'static str, field: Option<T>) -> Result<T, DecodeError> {
    field.ok_or_else(|| DecodeError::new(what, "missing, or of a kind that this version does not know"))
}

/// Converts a number to a value of the enumeration `E`.
pub(crate) fn enum_of<E: TryFrom<i32>>(what: &'static str, value: i32) -> Result<E, DecodeError> {
    E::try_from(value)
        .map_err(|_| DecodeError::new(what, format!("this version does not know the value {value}")))
}

/// Returns exactly 16 bytes: an id, a digest or a hash chain.
pub(crate) fn bytes_16_of(what: &'static str, bytes: &[u8]) -> Result<[u8; 16], DecodeError> {
    bytes.try_into().map_err(|_| DecodeError::new(what, format!("has {} bytes instead of 16", bytes.len())))
}

/// Decodes a digest or a hash chain. It is big-endian, so that its bytes match its printed form.
pub(crate) fn u128_of(what: &'static str, bytes: &[u8]) -> Result<u128, DecodeError> {
    bytes_16_of(what, bytes).map(u128::from_be_bytes)
}
