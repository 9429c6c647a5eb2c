//! The identity of a write of the API: its `request_id`, and the [`Fingerprint`] of its method and all its
//! other fields.
//!
//! The fields come from the descriptors, so a new one counts without a change here. An empty message counts
//! as an absent one: the HTTP API fills in such messages where a gRPC client leaves them out.
//!
//! Fingerprints are stored, and a retry can reach a node of the next version. So the fingerprint of a request
//! must never change. For the same reason a write must not have a `map`, whose entries are encoded in any
//! order.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use domain::Fingerprint;
use prost::Message;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FileDescriptorSet};

use crate::{FILE_DESCRIPTOR_SET, Method};

/// The fields of each request that has a `request_id`.
static WRITES: LazyLock<BTreeMap<Method, Fields>> = LazyLock::new(writes);

/// A write, as far as deduplication needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Empty if the client sent none. Its length is not checked.
    pub request_id: Vec<u8>,
    pub fingerprint: Fingerprint,
}

/// The fields of a message that are not hashed as they are encoded, by their numbers.
type Fields = BTreeMap<u32, Field>;

enum Field {
    RequestId,
    Message { fields: Fields, is_repeated: bool },
}

/// Returns the identity of a request. `encoded` must come from [`Message::encode_to_vec`], which has one
/// encoding for each value.
///
/// # Panics
///
/// If the method takes no `request_id`, or the bytes are no message.
pub fn identify(method: Method, encoded: &[u8]) -> Identity {
    let fields = WRITES.get(&method).expect("the method takes a request_id");
    let mut request_id = Vec::new();

    // No path has a line break, so the path ends at it.
    let mut hashed = Vec::with_capacity(method.path().len() + 1 + encoded.len());
    hashed.extend(method.path().as_bytes());
    hashed.push(b'\n');

    normalize(fields, encoded, &mut hashed, &mut request_id).expect("prost has encoded the request");
    Identity { request_id, fingerprint: Fingerprint::of(&hashed) }
}

/// Appends the fields of the encoded message `rest` to `hashed`, without empty messages and without the
/// `request_id`, whose content it appends to `request_id`.
fn normalize(
    fields: &Fields,
    mut rest: &[u8],
    hashed: &mut Vec<u8>,
    request_id: &mut Vec<u8>,
) -> Result<(), prost::DecodeError> {
    while !rest.is_empty() {
        // `start` begins at the tag of the field, `value` after the tag, and `rest` then after the field.
        let start = rest;
        let (number, wire_type) = decode_key(&mut rest)?;
        let mut value = rest;
        skip_field(wire_type, number, &mut rest, DecodeContext::default())?;

        // Any field but the request id and a message is hashed as it is encoded.
        let Some(field) = fields.get(&number) else {
            hashed.extend(&start[..start.len() - rest.len()]);
            continue;
        };

        // Both kinds of field begin with their length.
        decode_varint(&mut value)?;
        let content = &value[..value.len() - rest.len()];

        match field {
            Field::RequestId => request_id.extend(content),
            Field::Message { fields, is_repeated } => {
                let mut inner = Vec::with_capacity(content.len());
                normalize(fields, content, &mut inner, request_id)?;

                // An empty element still makes its list longer.
                if *is_repeated || !inner.is_empty() {
                    encode_key(number, WireType::LengthDelimited, hashed);
                    encode_varint(inner.len() as u64, hashed);
                    hashed.extend(inner);
                }
            }
        }
    }
    Ok(())
}

/// Returns the [`Fields`] of the request of every method that takes a `request_id`, from the descriptors.
fn writes() -> BTreeMap<Method, Fields> {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).expect("the descriptors are generated").file;

    // Descriptors refer to a message by its full name, with a leading dot.
    let mut messages = BTreeMap::new();
    for file in &files {
        for message in &file.message_type {
            messages.insert(format!(".{}.{}", file.package(), message.name()), message);
        }
    }

    let mut writes = BTreeMap::new();
    for file in &files {
        for service in &file.service {
            for method in &service.method {
                let request = messages[method.input_type()];
                let Some(id) = request.field.iter().find(|field| field.name() == "request_id") else {
                    continue;
                };

                let mut fields = message_fields(request, &messages);
                fields.insert(id.number().cast_unsigned(), Field::RequestId);

                let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                writes.insert(Method::from_path(&path).expect("the methods are generated, too"), fields);
            }
        }
    }
    writes
}

/// Returns the fields of a message that are messages themselves, each with its own such fields. `messages`
/// has all descriptors by full name.
fn message_fields(message: &DescriptorProto, messages: &BTreeMap<String, &DescriptorProto>) -> Fields {
    let mut fields = Fields::new();
    for field in message.field.iter().filter(|field| field.r#type() == Type::Message) {
        let inner = messages.get(field.type_name()).expect("a write has no map and no nested type");
        let is_repeated = field.label() == Label::Repeated;
        let inner = Field::Message { fields: message_fields(inner, messages), is_repeated };
        fields.insert(field.number().cast_unsigned(), inner);
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;

    fn fingerprint(method: Method, request: &impl Message) -> Fingerprint {
        identify(method, &request.encode_to_vec()).fingerprint
    }

    /// Fingerprints are stored, so the expected number must never be updated.
    #[test]
    fn fingerprint_never_changes() {
        let subject = Some(v1::Subject { scope: v1::Scope::Account.into(), name: "main".into() });
        let request = v1::SetKillSwitchRequest {
            subject,
            engaged: true,
            request_id: vec![7; 16].into(),
            ..Default::default()
        };

        let identity = identify(Method::ConfigSetKillSwitch, &request.encode_to_vec());
        assert_eq!(identity.request_id, [7; 16]);
        assert_eq!(identity.fingerprint.0.get(), 15_441_333_994_503_833_612);
    }

    #[test]
    fn empty_message_counts_as_absent() {
        let add = |scope, reason| {
            let user = Some(v1::User { name: "ann".into(), scope, ..Default::default() });
            fingerprint(Method::AccessAddUser, &v1::AddUserRequest { user, reason, ..Default::default() })
        };
        assert_eq!(add(Some(v1::AccessScope::default()), Some(v1::Reason::default())), add(None, None));
    }

    #[test]
    fn empty_list_element_changes_fingerprint() {
        let batch = |count| {
            let orders = vec![v1::NewOrder::default(); count];
            fingerprint(Method::OrderSubmitBatch, &v1::SubmitBatchRequest { orders, ..Default::default() })
        };
        assert_ne!(batch(0), batch(1));
    }

    #[test]
    fn other_method_changes_fingerprint() {
        let list = v1::OcoRequest::default();
        assert_ne!(fingerprint(Method::OrderSubmitOco, &list), fingerprint(Method::OrderAuthorizeOco, &list));
    }
}
