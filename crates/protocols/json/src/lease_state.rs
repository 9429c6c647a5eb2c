//! The state of a lease, and the requests that change it.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::request::{InvalidRequest, parse_request_id};

/// A value of a lease's state. It has `value` if it is text, and else `value_base64`.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StateValue {
    pub key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub value_base64: Option<String>,
    /// The sequence number of the write that has set it.
    #[serde(default)]
    pub revision: u64,
    /// Time since that write.
    #[serde(default)]
    pub age_ms: u64,
}

/// Changes the state of a lease, whole or not at all.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WriteState {
    /// The token of the grant.
    pub token: u64,
    /// New values by key. Null deletes a value.
    #[serde(default)]
    pub values: BTreeMap<String, Option<String>>,
    /// If set, nothing changes unless it holds.
    pub guard: Option<StateGuard>,
    pub request_id: Option<String>,
}

/// Holds if the value of a key has this revision, or with 0 if there is no value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StateGuard {
    pub key: String,
    pub revision: u64,
}

#[derive(Serialize, ToSchema)]
pub struct StateWritten {
    /// The revision of the written values.
    pub revision: u64,
}

impl From<v1::StateValue> for StateValue {
    fn from(v1::StateValue { key, value, revision, age_ms }: v1::StateValue) -> Self {
        // A value counts as text if it is UTF-8 without a NUL. Any other is shown in Base64.
        let text = str::from_utf8(&value).ok().filter(|text| !text.contains('\0'));
        let value_base64 = text.is_none().then(|| BASE64_STANDARD.encode(&value));
        Self { key, value: text.map(str::to_owned), value_base64, revision, age_ms }
    }
}

impl StateValue {
    /// Returns the entry that sets this value.
    pub fn into_entry(self) -> Result<v1::StateEntry, InvalidRequest> {
        let Self { key, value, value_base64, .. } = self;
        let bytes = match (value, value_base64) {
            (Some(text), None) => text.into_bytes(),
            (None, Some(encoded)) => BASE64_STANDARD
                .decode(encoded)
                .map_err(|error| InvalidRequest(format!("value_base64: {error}")))?,
            _ => return Err(InvalidRequest("value: set either this or value_base64".into())),
        };
        Ok(v1::StateEntry { key, value: Some(bytes.into()) })
    }
}

impl WriteState {
    /// Returns the gRPC request for the lease with this name.
    pub fn into_wire(self, name: String) -> Result<v1::WriteStateRequest, InvalidRequest> {
        let Self { token, values, guard, request_id } = self;
        Ok(v1::WriteStateRequest {
            name,
            token,
            entries: entries(values),
            guard: guard.map(|StateGuard { key, revision }| v1::StateGuard { key, revision }),
            request_id: parse_request_id(request_id.as_deref())?,
            ..Default::default()
        })
    }
}

/// Converts new values by key into the entries of a write. An entry without a value deletes its key.
pub(crate) fn entries(values: BTreeMap<String, Option<String>>) -> Vec<v1::StateEntry> {
    values.into_iter().map(|(key, value)| v1::StateEntry { key, value: value.map(Into::into) }).collect()
}
