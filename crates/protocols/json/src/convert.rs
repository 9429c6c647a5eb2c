//! Conversions of single values that many types share.

use std::collections::BTreeMap;

pub use text::rfc3339;

/// Returns a value of a protobuf enum as JSON has it: `CAUSE_CRASH` without the prefix `CAUSE_` is `crash`.
pub(crate) fn lower_case(name: &str, prefix: &str) -> String {
    name.trim_start_matches(prefix).to_ascii_lowercase()
}

/// Formats a time that can be missing.
pub(crate) fn optional_time(ms: Option<i64>) -> Option<String> {
    ms.and_then(rfc3339)
}

/// Returns `None` for an empty text, which stands for a missing one in a gRPC message.
pub(crate) fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Converts each message of a list.
pub(crate) fn list<T>(messages: Vec<impl Into<T>>) -> Vec<T> {
    messages.into_iter().map(Into::into).collect()
}

/// Converts a message that can be missing.
pub(crate) fn optional<T>(message: Option<impl Into<T>>) -> Option<T> {
    message.map(Into::into)
}

/// Sorts a map by its keys, so that the JSON is the same each time.
pub(crate) fn sorted(map: impl IntoIterator<Item = (String, String)>) -> BTreeMap<String, String> {
    map.into_iter().collect()
}
