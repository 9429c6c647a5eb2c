//! Refuses requests of browsers for a foreign host name. The owner of that name can let it resolve to this
//! node (DNS rebinding), and the browser then lets its pages read and change everything here.
//!
//! It has no effect with TLS, where the certificate lacks such a name, or with enforced rights, where the
//! page lacks a login. Other programs can use any name.

use std::net::IpAddr;
use std::sync::Arc;

use access::Gate;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use consensus::environment::Remote;
use wire::Reason;

use crate::refusal::Refusal;

#[derive(Clone)]
pub(crate) struct BrowserGuard {
    pub gate: Gate,
    /// Host names of this node.
    pub hosts: Arc<[String]>,
}

pub(crate) async fn refuse_foreign_host(
    State(guard): State<BrowserGuard>,
    request: Request,
    next: Next,
) -> Response {
    let is_encrypted = request.extensions().get::<Remote>().is_some_and(|remote| remote.is_encrypted);
    let headers = request.headers();
    if !is_encrypted && !guard.gate.is_enforced() && is_browser(headers) {
        let host = value(headers, header::HOST.as_str());
        if !is_own(&host, &guard.hosts) {
            let message =
                format!("a browser has requested the host {host:?}, which is not a name of this node");
            let next = "use the node's IP address, or add the name to access.browser_hosts in the node's config file";
            return Refusal::new(StatusCode::FORBIDDEN, Reason::AccessDenied.name(), message, next)
                .into_response();
        }
    }
    next.run(request).await
}

/// Whether the headers are those of a browser. A page can control some of them, so any one sign is enough.
fn is_browser(headers: &HeaderMap) -> bool {
    let has = |name| headers.contains_key(name);

    // PowerShell and WinHTTP also call themselves Mozilla.
    let agent = value(headers, "user-agent");
    let is_imitation = agent.contains("PowerShell/") || agent.contains("(compatible;");

    // In Firefox a page can replace the user agent, but cannot remove these two `accept-` headers. Node.js
    // sends them too, but with `sec-fetch-mode`, which a page cannot add.
    let has_defaults_of_browser = has("accept-language") && has("accept-encoding") && !has("sec-fetch-mode");

    has("origin")
        || has("sec-fetch-site")
        || (agent.starts_with("Mozilla/") && !is_imitation)
        || has_defaults_of_browser
}

/// Whether the host of `HOST:PORT` is safe from DNS rebinding: an IP address, `localhost`, or one of `hosts`.
fn is_own(authority: &str, hosts: &[String]) -> bool {
    let Ok(authority) = authority.parse::<Authority>() else { return false };

    // An IPv6 address has brackets, and a fully qualified name can end with a dot.
    let host = authority.host().trim_matches(['[', ']']).trim_end_matches('.');
    let mut names = hosts.iter().map(|name| name.trim_end_matches('.')).chain(["localhost"]);
    host.parse::<IpAddr>().is_ok() || names.any(|name| name.eq_ignore_ascii_case(host))
}

fn value(headers: &HeaderMap, name: &str) -> String {
    headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &'static str) -> HeaderMap {
        let fields = lines.split('|').filter_map(|line| line.split_once(": "));
        fields.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn programs_are_not_taken_for_browsers() {
        for browser in [
            "origin: http://other.example",
            "user-agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
            "user-agent: node|accept-language: *|accept-encoding: gzip, deflate",
        ] {
            assert!(is_browser(&headers(browser)), "{browser}");
        }
        for program in [
            "user-agent: curl/8.14.1|accept: */*",
            "user-agent: python-requests/2.32.4|accept-encoding: gzip, deflate",
            "user-agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.26100.1",
            "user-agent: Mozilla/5.0 (Linux; en-US) PowerShell/7.5.0|accept-encoding: gzip, deflate, br",
            "user-agent: Mozilla/4.0 (compatible; Win32; WinHttp.WinHttpRequest.5)",
            "user-agent: node|accept-language: *|accept-encoding: gzip, deflate|sec-fetch-mode: cors",
        ] {
            assert!(!is_browser(&headers(program)), "{program}");
        }
    }

    #[test]
    fn only_own_names_are_allowed() {
        let hosts = ["node1.desk.example".to_owned()];
        for own in ["10.0.0.1:7180", "[::1]:7180", "localhost", "Node1.desk.example.:80"] {
            assert!(is_own(own, &hosts), "{own}");
        }
        for foreign in ["", "other.example", "localhost.other.example:7180", "10.0.0.1.other.example"] {
            assert!(!is_own(foreign, &hosts), "{foreign}");
        }
    }
}
