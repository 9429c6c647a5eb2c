//! `/` and `/console/…`: the files of the console, embedded from `crates/protocols/http/console`.
//!
//! They are the same on every cluster, so they need no login. The console gets its data from the routes of
//! the API.

use axum::http::Uri;
use serde_json::json;
use tenure_json::explanation::Explanation;

use super::{HTML, Page};
use crate::refusal::Refusal;

macro_rules! embed {
    ($($name:literal)+) => { &[$(($name, include_str!(concat!("../../console/", $name))),)+] };
}

const FILES: &[(&str, &str)] = embed![
    "style.css" "icon.svg"
    "main.js" "api.js" "reader.js" "worker.js" "frame.js" "banners.js" "dialog.js" "actions.js"
    "chart.js" "axes.js" "parts.js" "amounts.js" "decimal.js" "dom.js" "format.js"
    "views/overview.js" "views/today.js" "views/charts.js" "views/orders.js" "views/order.js" "views/positions.js"
    "views/statement.js" "views/leases.js" "views/elections.js" "views/history.js" "views/runbook.js"
    "views/login.js"
];

pub(crate) async fn index() -> Page<&'static str> {
    Page(HTML, include_str!("../../console/index.html"))
}

pub(crate) async fn file(uri: Uri) -> Result<Page<String>, Refusal> {
    let wanted = uri.path().trim_start_matches("/console/");

    // A desk's machines may not reach the internet, so the runbooks come with the program.
    if let Some(runbook) = wanted.strip_prefix("runbooks/").and_then(Explanation::find) {
        return Ok(Page("application/json", json!(runbook).to_string()));
    }

    let Some((name, text)) = FILES.iter().find(|(name, _)| *name == wanted) else {
        return Err(Refusal::not_found(format!("unknown path {}", uri.path()), "the console is at /"));
    };
    let content_type = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    Ok(Page(content_type, (*text).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_MAX: usize = 200 * 1024;

    #[test]
    fn console_is_below_200_kib() {
        let bytes: usize = FILES.iter().map(|(_, text)| text.len()).sum();
        assert!(bytes + include_str!("../../console/index.html").len() < BYTES_MAX, "{bytes}");
    }
}
