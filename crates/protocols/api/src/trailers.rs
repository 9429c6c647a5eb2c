//! Shortens a refusal until it fits the trailers that gRPC clients accept by default.
//!
//! A refusal can quote a name of any length. A client that gets larger trailers drops them, and reports
//! another error without a reason: a definite refusal then looks like an unknown outcome. Only texts for
//! people are cut, never a reason or its metadata.

use tonic::Status;
use tonic::codegen::http::HeaderMap;
use tonic_types::StatusExt;

use crate::limits::{REFUSAL_BYTES_MAX, TRAILER_BYTES_MAX};

/// Size that HTTP/2 counts for each field, besides its name and its value.
const FIELD_OVERHEAD_BYTES: usize = 32;

/// Shortens the status in the headers or trailers of an answer, if they are too large.
pub(crate) fn fit(fields: &mut HeaderMap) {
    if size(fields) <= TRAILER_BYTES_MAX {
        return;
    }
    let Some(status) = Status::from_header_map(fields) else { return };

    // The encoding makes a text up to three times as long, and the details repeat it. So the limit is found
    // by trial.
    let mut text_bytes_max = REFUSAL_BYTES_MAX;
    while size(fields) > TRAILER_BYTES_MAX && text_bytes_max > 0 {
        shortened(&status, text_bytes_max).add_header(fields).expect("the encoded texts are valid values");
        text_bytes_max /= 2;
    }
}

fn size(fields: &HeaderMap) -> usize {
    fields.iter().map(|(name, value)| name.as_str().len() + value.len() + FIELD_OVERHEAD_BYTES).sum()
}

/// Returns the status with each of its texts cut.
fn shortened(status: &Status, text_bytes_max: usize) -> Status {
    let message = cut(status.message(), text_bytes_max);
    if status.details().is_empty() {
        return Status::new(status.code(), message);
    }

    let mut details = status.get_error_details();
    if let Some(mut violations) = details.precondition_failure().map(|failure| failure.violations.clone()) {
        for violation in &mut violations {
            violation.description = cut(&violation.description, text_bytes_max);
        }
        details.set_precondition_failure(violations);
    }
    Status::with_error_details(status.code(), message, details)
}

/// Replaces the middle of a long text by `…`. The beginning says what is wrong, and the end what to do.
fn cut(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }

    let beginning = &text[..text.floor_char_boundary(bytes_max / 2)];
    let end = &text[text.ceil_char_boundary(text.len() - bytes_max / 2)..];
    format!("{beginning}…{end}")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::refusal::{Reason, all_reasons, reason_of, retry_after, status_of_all, with_retry_time};

    fn fields_of(status: &Status) -> HeaderMap {
        let mut fields = HeaderMap::new();
        status.add_header(&mut fields).unwrap();
        fields
    }

    fn fitted(status: &Status) -> Status {
        let mut fields = fields_of(status);
        fit(&mut fields);
        assert!(size(&fields) <= TRAILER_BYTES_MAX, "{} bytes", size(&fields));
        Status::from_header_map(&fields).unwrap()
    }

    #[test]
    fn only_oversized_status_is_cut() {
        let status = |bytes| Status::not_found("a".repeat(bytes));
        // The longest message that fits: the limit less the size of the fields without their one letter.
        let largest = TRAILER_BYTES_MAX + 1 - size(&fields_of(&status(1)));
        assert_eq!(fitted(&status(largest)).message().len(), largest);
        assert!(fitted(&status(largest + 1)).message().contains('…'));
    }

    #[test]
    fn cut_refusal_keeps_facts_for_programs() {
        for letter in ["a", " ", "é", "𝄞"] {
            for (count, length) in [(1, 70_000), (3, 600), (500, 1)] {
                let messages = vec![format!("name {}; rename it", letter.repeat(length)); count];
                let refused =
                    with_retry_time(&status_of_all(Reason::Invalid, &messages), Duration::from_secs(2));
                let cut = fitted(&refused);

                assert_eq!((cut.code(), reason_of(&cut)), (refused.code(), Some(Reason::Invalid)));
                assert_eq!(retry_after(&cut), Some(Duration::from_secs(2)));
                assert_eq!(all_reasons(&cut).len(), all_reasons(&refused).len());
                assert!(
                    cut.message().starts_with("name ") && cut.message().ends_with("; retry in 2 s"),
                    "{cut}"
                );
            }
        }
    }
}
