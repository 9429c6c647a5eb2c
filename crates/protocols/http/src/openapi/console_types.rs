//! Generates `console/types.js` from the OpenAPI document, and tests that the file is current.
//!
//! With `UPDATE_GOLDENFILES=1` the test writes the file. `tsc` then finds each use of a field that the API
//! does not have.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::router::table;

const HEAD: &str = "\
// The types of the HTTP API that the console reads. Only the type checker loads this file; the OpenAPI
// document describes each field. Generated: UPDATE_GOLDENFILES=1 cargo test -p tenure-http
// console_types_are_current
";

/// The schemas of the answers that the console reads. The schemas of their fields are added.
const ANSWERS: [&str; 19] = [
    "AccountMargin",
    "AuditRecord",
    "Availability",
    "Balance",
    "Desk",
    "Diagnosis",
    "Election",
    "Error",
    "Finding",
    "FlattenPlan",
    "Grant",
    "LeaderChange",
    "Lease",
    "Login",
    "Order",
    "Overview",
    "Position",
    "Series",
    "Statement",
];

/// Schemas that have another name in the console.
const RENAMED: [(&str, &str); 3] =
    [("Diagnosis", "Cluster"), ("DiagnosedNode", "Member"), ("Error", "ErrorBody")];

#[test]
fn console_types_are_current() {
    let document = table().document();
    let schemas = &document["components"]["schemas"];

    let mut names = BTreeSet::new();
    for name in ANSWERS {
        add_with_references(schemas, name, &mut names);
    }

    let mut script = HEAD.to_owned();
    for name in names {
        script +=
            &format!("\n/**\n * @typedef {{{}}} {}\n */\n", type_of(&schemas[name]), console_name(name));
    }
    script += "\nexport {};\n";

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("console/types.js");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&file, &script).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|written| written == script);
    assert!(
        is_current,
        "crates/protocols/http/console/types.js is outdated; run this test with UPDATE_GOLDENFILES=1"
    );
}

/// Adds the name of a schema, and those of all schemas that it refers to.
fn add_with_references<'a>(schemas: &'a Value, name: &'a str, names: &mut BTreeSet<&'a str>) {
    if !names.insert(name) {
        return;
    }

    let mut pending = vec![&schemas[name]];
    while let Some(value) = pending.pop() {
        if let Some(name) = reference(value) {
            add_with_references(schemas, name, names);
        }
        match value {
            Value::Object(fields) => pending.extend(fields.values()),
            Value::Array(values) => pending.extend(values),
            _ => {}
        }
    }
}

fn reference(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix("#/components/schemas/")
}

fn console_name(name: &str) -> &str {
    RENAMED.iter().find(|(schema, _)| *schema == name).map_or(name, |(_, renamed)| renamed)
}

/// Returns a schema as a type of TypeScript.
fn type_of(schema: &Value) -> String {
    if let Some(name) = reference(schema) {
        return console_name(name).to_owned();
    }

    for (keyword, operator) in [("oneOf", " | "), ("allOf", " & ")] {
        if let Some(parts) = schema[keyword].as_array() {
            return parts.iter().map(type_of).collect::<Vec<_>>().join(operator);
        }
    }

    if let Some(words) = schema["enum"].as_array() {
        return words.iter().map(Value::to_string).collect::<Vec<_>>().join(" | ");
    }

    // A value that can be null has a list of types.
    let kinds = schema["type"].as_array().map_or(std::slice::from_ref(&schema["type"]), Vec::as_slice);
    kinds.iter().map(|kind| type_of_kind(schema, kind)).collect::<Vec<_>>().join(" | ")
}

fn type_of_kind(schema: &Value, kind: &Value) -> String {
    match kind.as_str() {
        Some(same @ ("string" | "number" | "boolean" | "null")) => same.to_owned(),
        Some("integer") => "number".to_owned(),
        Some("array") => format!("Array<{}>", type_of(&schema["items"])),
        Some("object") => type_of_object(schema),
        _ => panic!("this schema has no type in the console: {schema}"),
    }
}

fn type_of_object(schema: &Value) -> String {
    let Some(fields) = schema["properties"].as_object() else {
        return format!("Record<string, {}>", type_of(&schema["additionalProperties"]));
    };

    let required = schema["required"].as_array().cloned().unwrap_or_default();
    let mut text = "{\n".to_owned();
    for (name, field) in fields {
        let optional = if required.contains(&name.as_str().into()) { "" } else { "?" };
        text += &format!(" *   {name}{optional}: {},\n", type_of(field));
    }
    text + " * }"
}
