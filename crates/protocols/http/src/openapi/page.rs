//! Generates `docs/http-api.md` from the OpenAPI document and from the examples, and tests that the page is
//! current.
//!
//! With `UPDATE_GOLDENFILES=1` the test writes the page. An end-to-end test sends each example to a cluster.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::router::table;

const HEAD: &str = "\
# HTTP routes

*This page is generated from the router of `crates/protocols/http`, and from its tested examples.*

[Clients](clients.md#http) has the rules for retries, streams and pages. `GET /api/v1/openapi.json` describes every field and parameter. The
role is the least one that may call a route.

Three more routes serve pages for a browser. `GET /` and `GET /console/{*file}` are the console, whose files need no login. `GET /status` is
the status page.
";

const EXAMPLES: &str = include_str!("../../examples.txt");

#[test]
fn routes_page_is_current() {
    let mut page = HEAD.to_owned();
    for (tag, rows) in rows_by_tag(&table().document()) {
        page += &format!("\n## {tag}\n\n| route | role | action |\n|---|---|---|\n{rows}");
    }

    page += "\n## Examples\n\nThese requests go to `tenure dev`, in this order. `…` marks an omission.\n";
    for (title, requests) in EXAMPLES.split("## ").filter_map(|section| section.split_once('\n')) {
        page += &format!("\n### {title}\n\n```console\n{}\n```\n", requests.trim());
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/http-api.md");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&file, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|written| written == page);
    assert!(is_current, "docs/http-api.md is outdated; run this test with UPDATE_GOLDENFILES=1");
}

fn rows_by_tag(document: &Value) -> BTreeMap<&str, String> {
    let mut rows: BTreeMap<&str, String> = BTreeMap::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let role = operation["x-role"].as_str().unwrap_or("none");
            let summary = operation["summary"].as_str().unwrap();
            let row = format!("| `{} {path}` | {role} | {summary}. |\n", method.to_uppercase());
            rows.entry(operation["tags"][0].as_str().unwrap()).or_default().push_str(&row);
        }
    }
    rows
}
