//! `/api/v1/tokens`: lists, issues and revokes access tokens. Bodies have the format of
//! `tenure token … -o json`.
//!
//! A token never reaches a node before its first use: the client makes it and sends its hash. So a repeated
//! request cannot return another token, and no proxy sees one.

use axum::extract::State;
use tenure_json::request::ChangeReason;
use tenure_json::rfc3339;
use tenure_json::token::{Issued, NewToken, Revoked, Token};
use tonic::Request;
use wire::v1;

use crate::input::{Body, Name, OptionalBody, invalid_request};
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::Access;
use crate::user::refusal;

pub(crate) async fn list(State(access): State<Access>) -> Result<List<Token>, Refusal> {
    let listed = access.list_tokens(Request::new(v1::ListTokensRequest {})).await?.into_inner();
    Ok(List::new(listed.header, listed.tokens))
}

pub(crate) async fn issue(
    State(access): State<Access>,
    Body(body): Body<NewToken>,
) -> Result<Reply<Issued>, Refusal> {
    let NewToken { user, hash, expires_ms, actor, reason, request_id } = body;
    let hash = parse_hash(&hash)?.into();
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
    let request = v1::IssueTokenRequest { user: user.clone(), hash, expires_ms, reason, request_id };
    let v1::IssueTokenResponse { header, id } =
        access.issue_token(Request::new(request)).await.map_err(refusal)?.into_inner();
    let issued = Issued { id, user, expires_at: expires_ms.and_then(rfc3339) };
    Ok(Reply::new(header, issued))
}

/// Revokes a token. Needs no body, so that a leaked one is revoked quickly.
pub(crate) async fn revoke(
    State(access): State<Access>,
    Name(id): Name,
    OptionalBody(why): OptionalBody<ChangeReason>,
) -> Result<Reply<Revoked>, Refusal> {
    let id = id.parse().map_err(|_| {
        invalid_request(format!("{id:?} is not the id of a token; GET /api/v1/tokens lists them"))
    })?;
    let (reason, request_id) = why.into_wire()?;
    let request = v1::RevokeTokenRequest { id, reason, request_id };
    let revoked = access.revoke_token(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(Reply::new(revoked.header, Revoked { id, revoked: true }))
}

/// Parses the 64 hexadecimal digits that `sha256sum` prints.
fn parse_hash(text: &str) -> Result<Vec<u8>, Refusal> {
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    let pairs = text.as_bytes().chunks(2).map(|pair| match pair {
        [high, low] => Some(digit(*high)? << 4 | digit(*low)?),
        _ => None,
    });
    let bytes: Option<Vec<u8>> = pairs.collect();
    bytes.filter(|bytes| bytes.len() == 32).ok_or_else(|| {
        invalid_request(
            "hash: must be the SHA-256 of the token, 64 hexadecimal digits; never send the token itself",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_has_64_hex_digits() {
        assert_eq!(parse_hash(&"0aF9".repeat(16)).unwrap(), [0x0a, 0xf9].repeat(16));
        for wrong in ["", "0a", &"0a".repeat(33), &"0".repeat(63), &"0g".repeat(32), &"é".repeat(32)] {
            assert!(parse_hash(wrong).is_err(), "{wrong}");
        }
    }
}
