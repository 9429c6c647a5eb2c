//! Pages for browsers: the [`console`] and the [`status`] page. They are not in the OpenAPI document.
//!
//! Architecture invariant: a page loads nothing from another origin, has no inline script or style, and
//! cannot be framed.

mod condition;
pub(crate) mod console;
pub(crate) mod status;

use axum::http::header;
use axum::response::{IntoResponse, Response};

use crate::openapi::Describe;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";

/// A page, or a file that a page loads, with its content type.
pub(crate) struct Page<T>(&'static str, T);

impl<T: IntoResponse> IntoResponse for Page<T> {
    fn into_response(self) -> Response {
        let headers = [
            (header::CONTENT_TYPE, self.0),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::REFERRER_POLICY, "no-referrer"),
        ];
        (headers, self.1).into_response()
    }
}

impl<T> Describe for Page<T> {}
