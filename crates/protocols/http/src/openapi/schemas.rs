//! [`Schemas`]: the schemas of the JSON types, as utoipa derives them, completed with the conventions of this
//! API.
//!
//! A type needs a name that no other has: `#[schema(as = Name)]`. Two types under one name are a panic, which
//! a test finds first.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

/// A UUID, with or without hyphens.
const REQUEST_ID: &str = "^([0-9a-fA-F]{32}|[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12})$";

/// Fields that most requests have, with their description.
const COMMON_FIELDS: [(&str, &str); 3] = [
    ("actor", "The author of the change, for the audit history. A login replaces it."),
    ("reason", "The reason for the change, for the audit history."),
    ("request_id", "A new UUIDv7. Repeated under the same id within 30 s, the request runs once."),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Request,
    Response,
}

#[derive(Default)]
pub(super) struct Schemas {
    by_name: BTreeMap<String, Value>,
    /// The names of those that are part of a request.
    requested: BTreeSet<String>,
}

impl Schemas {
    /// Adds `T` and the types of its fields. Returns a reference to it.
    pub(super) fn add<T: ToSchema>(&mut self, direction: Direction) -> Value {
        let mut schemas = vec![(T::name().into_owned(), T::schema())];
        T::schemas(&mut schemas);
        self.insert(schemas, direction);
        json!({"$ref": format!("#/components/schemas/{}", T::name())})
    }

    /// Adds schemas by name. Many routes add the same one, so only a different schema under a known name is
    /// an error.
    fn insert(&mut self, schemas: Vec<(String, RefOr<Schema>)>, direction: Direction) {
        for (name, schema) in schemas {
            let schema = json!(schema);
            let known = self.by_name.entry(name.clone()).or_insert_with(|| schema.clone());
            assert!(*known == schema, "two types have the schema name {name}");
            if direction == Direction::Request {
                self.requested.insert(name);
            }
        }
    }

    pub(super) fn into_json(mut self) -> Value {
        for (name, schema) in &mut self.by_name {
            if self.requested.contains(name) {
                complete_request(schema);
            } else {
                require_nullable_fields(schema);
            }
        }
        json!(self.by_name)
    }
}

/// Describes the common fields, and removes empty defaults: they only mean that the field is missing.
fn complete_request(schema: &mut Value) {
    let required = schema["required"].as_array().cloned().unwrap_or_default();
    let Some(fields) = schema.get_mut("properties").and_then(Value::as_object_mut) else { return };
    for (name, field) in fields {
        let Some(field) = field.as_object_mut() else { continue };

        let has_empty_default =
            field.get("default").is_some_and(|default| default.is_null() || default == "");
        let is_required = required.iter().any(|required_name| required_name == name);
        if has_empty_default || is_required {
            field.remove("default");
        }

        // A field's own description takes precedence.
        if let Some((_, about)) = COMMON_FIELDS.iter().find(|(common, _)| common == name) {
            field.entry("description").or_insert_with(|| json!(about));
        }
        if name == "request_id" {
            field.insert("pattern".into(), REQUEST_ID.into());
        }
    }
}

/// Marks the fields that can be null as required, because a response always has them. utoipa takes every
/// `Option` for a field that can be missing. A field that is left out instead of being null has
/// `#[schema(nullable = false)]`.
fn require_nullable_fields(schema: &mut Value) {
    // A type with a flattened field consists of several schemas.
    if let Some(parts) = schema.get_mut("allOf").and_then(Value::as_array_mut) {
        parts.iter_mut().for_each(require_nullable_fields);
    }

    let Some(fields) = schema["properties"].as_object() else { return };
    let listed = schema["required"].as_array().cloned().unwrap_or_default();
    let required = fields
        .iter()
        .filter(|(name, field)| is_nullable(field) || listed.iter().any(|listed_name| listed_name == *name));
    schema["required"] = required.map(|(name, _)| name.as_str()).collect();
}

/// Whether a field can be null. A plain type then lists `null` among its types, and a reference to another
/// schema has it as an alternative.
fn is_nullable(field: &Value) -> bool {
    if let Some(kinds) = field["type"].as_array()
        && kinds.iter().any(|kind| kind == "null")
    {
        return true;
    }
    field["oneOf"].as_array().is_some_and(|schemas| schemas.iter().any(|schema| schema["type"] == "null"))
}
