//! Conversions of single values that many types share.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

/// First timestamp with a five-digit year, which RFC 3339 cannot express, in milliseconds since 1970.
const END_OF_TIME_MS: i64 = 253_402_300_800_000;

/// Formats a time as RFC 3339, or returns `None` if it is out of range.
pub fn rfc3339(ms: i64) -> Option<String> {
    let ms = u64::try_from(ms).ok().filter(|_| ms < END_OF_TIME_MS)?;
    Some(humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms)).to_string())
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_formatted_as_rfc3339() {
        assert_eq!(rfc3339(1_790_000_000_123).as_deref(), Some("2026-09-21T14:13:20.123Z"));
        assert_eq!(rfc3339(END_OF_TIME_MS - 1).as_deref(), Some("9999-12-31T23:59:59.999Z"));
        for beyond in [-1, END_OF_TIME_MS, i64::MIN, i64::MAX] {
            assert_eq!(rfc3339(beyond), None);
        }
    }
}
