//! The OpenAPI document, which `GET /api/v1/openapi.json` returns. It is derived from the table of routes and
//! from the types in the signatures of their handlers, so a route cannot be missing from it.
//!
//! * `operation`: one route, and the trait with which extractors and replies describe themselves;
//! * `schemas`: the JSON types, whose schemas and descriptions utoipa derives;
//! * `console_types`: a test that writes the types of the console from the document.

#[cfg(test)]
mod console_types;
mod operation;
#[cfg(test)]
mod page;
mod schemas;

use serde_json::{Value, json};

pub(crate) use self::operation::{Describe, Operation, Signature};
use self::schemas::Schemas;

const ABOUT: &str = "Leases, orders and the administration of a Tenure cluster. Any node answers any request. Decimals are strings, \
                     times are RFC 3339 in UTC, and unknown values are null. `x-role` is the least role for a request while \
                     permissions are enforced. `x-grpc-method` is the method with the same permission.";

/// Collects the descriptions of routes.
#[derive(Default)]
pub(crate) struct Document {
    paths: Value,
    responses: serde_json::Map<String, Value>,
    schemas: Schemas,
}

impl Document {
    /// Adds a route. `fields` has its summary and the other fields that no type provides. `parts` add the
    /// rest: first the errors that every route has, then the parameters, body and responses of its handler.
    pub(crate) fn add(&mut self, verb: &str, path: &str, fields: Value, parts: [fn(&mut Operation<'_>); 2]) {
        let verb = verb.to_ascii_lowercase();
        let mut operation = Operation::new(fields, path, &mut self.schemas, &mut self.responses);
        for describe in parts {
            describe(&mut operation);
        }
        let mut operation = operation.into_json();
        operation["operationId"] = operation_id(&verb, path).into();
        self.paths[path][verb] = operation;
    }

    pub(crate) fn into_json(self) -> Value {
        let token = json!({"type": "http", "scheme": "bearer", "description": "An access token: `tenure token issue`."});
        let mut document = json!({
            "openapi": "3.1.0",
            "info": {"title": "Tenure", "version": env!("CARGO_PKG_VERSION"), "description": ABOUT},
            // The token is optional: rights may not be enforced, and a TLS certificate is a login, too.
            "security": [{}, {"token": []}],
            "paths": self.paths,
            "components": {
                "schemas": self.schemas.into_json(),
                "responses": self.responses,
                "securitySchemes": {"token": token},
            },
        });
        widen_unsigned(&mut document);
        document
    }
}

/// Gives unsigned numbers their range. utoipa gives them the formats of signed ones, which lack its upper
/// half.
fn widen_unsigned(value: &mut Value) {
    // Only the minimum shows that a number is unsigned.
    for (signed, unsigned, maximum) in [("int32", "uint32", u32::MAX.into()), ("int64", "uint64", u64::MAX)] {
        if value["format"] == signed && value["minimum"].is_u64() {
            value["format"] = unsigned.into();
            value["maximum"] = maximum.into();
        }
    }

    match value {
        Value::Object(fields) => fields.values_mut().for_each(widen_unsigned),
        Value::Array(values) => values.iter_mut().for_each(widen_unsigned),
        _ => {}
    }
}

/// Returns the name for generated clients, such as `post_leases_name_acquire`. It changes only if the route
/// does.
fn operation_id(verb: &str, path: &str) -> String {
    let words =
        path.trim_start_matches("/api/v1").split(|character: char| !character.is_ascii_alphanumeric());
    [verb].into_iter().chain(words.filter(|word| !word.is_empty())).collect::<Vec<_>>().join("_")
}
