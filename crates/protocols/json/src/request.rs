//! The parts that many requests share: actor, reason and request id.

use bytes::Bytes;
use serde::Deserialize;
use utoipa::ToSchema;
use wire::v1;

/// A value in a request that cannot be converted. The message begins with the name of its field.
#[derive(Debug)]
pub struct InvalidRequest(pub String);

/// The body of a request without fields.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Empty {}

/// Author and reason of a change, for the audit history, and its request id. The whole body of a request that
/// needs nothing else.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeReason {
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}

impl ChangeReason {
    /// Returns the fields `reason` and `request_id` of a gRPC request. Fails if the request id is malformed.
    pub fn into_wire(self) -> Result<(Option<v1::Reason>, Bytes), InvalidRequest> {
        let Self { actor, reason, request_id } = self;
        Ok((Some(v1::Reason { actor, text: reason }), parse_request_id(request_id.as_deref())?))
    }
}

/// Parses a request id: 32 hexadecimal digits, with or without the hyphens of a UUID. Returns an empty one
/// for none.
pub fn parse_request_id(text: Option<&str>) -> Result<Bytes, InvalidRequest> {
    let Some(text) = text else { return Ok(Bytes::new()) };

    // A UUID has groups of 8, 4, 4, 4 and 12 digits.
    let hyphens: Vec<usize> = text.match_indices('-').map(|(at, _)| at).collect();
    let has_valid_hyphens = hyphens.is_empty() || hyphens == [8, 13, 18, 23];

    // Check each digit: the parser below would also accept a sign.
    let digits = text.replace('-', "");
    let has_valid_digits = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());

    match u128::from_str_radix(&digits, 16) {
        Ok(id) if has_valid_hyphens && has_valid_digits => Ok(Bytes::copy_from_slice(&id.to_be_bytes())),
        _ => Err(InvalidRequest("request_id: must be a UUID, or 32 hexadecimal digits".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_id_is_uuid_or_hex_digits() {
        let id = |text| parse_request_id(Some(text)).ok();
        let bytes = Bytes::copy_from_slice(&0x0190_0000_0000_7000_8000_0000_0000_00ff_u128.to_be_bytes());
        assert_eq!(id("019000000000700080000000000000ff"), Some(bytes.clone()));
        assert_eq!(id("01900000-0000-7000-8000-0000000000FF"), Some(bytes));
        for wrong in [
            "",
            "ff",
            "01900000000070008000000000000 0ff",
            "+19000000000700080000000000000ff",
            "0190-00000000-7000-8000-0000000000ff",
            "019000000000700080000000000000fg",
            "01900000000070008000000000000000ff",
        ] {
            assert_eq!(id(wrong), None, "{wrong:?}");
        }
        assert_eq!(parse_request_id(None).ok(), Some(Bytes::new()));
    }
}
