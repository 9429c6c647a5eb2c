//! `[notify.NAME]` of the config file: the receivers of notifications. The file names only where a receiver's
//! URL is, because that URL is a secret.

use std::collections::BTreeMap;

use ::notify::limits::{HEARTBEAT_INTERVAL_MIN, NAME_BYTES_MAX, RECEIVERS_MAX};
use ::notify::{Kind, Target};
use serde::Deserialize;
use venue::Endpoint;

use super::Span;
use super::exchange::{Secret, parse_proxy};

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Receiver {
    /// `json`, `slack`, `discord`, `telegram`, `pagerduty` or `heartbeat`.
    pub kind: String,
    /// The receiver's URL, or PagerDuty's routing key.
    pub url: Secret,
    /// `http://HOST:PORT` of a proxy for the connections to the receiver.
    pub proxy: Option<String>,
    /// `USER:PASSWORD` for the proxy.
    pub proxy_login: Option<Secret>,
    /// Time between two calls of a `heartbeat` by this node. At least 1 s. Default: `60s`.
    pub interval: Option<Span>,
}

impl Receiver {
    /// Reads the URL. The error never quotes it.
    pub fn target(&self) -> Result<Target, String> {
        Target::parse(self.kind.parse()?, &self.url.read_value()?)
    }

    /// Returns the fault of the URL, unless only the running node can read it. A file that cannot be read has
    /// a warning of its own.
    pub(crate) fn warning(&self) -> Option<String> {
        self.url.read().ok().and(self.target().err())
    }

    pub(crate) fn proxy(&self) -> Result<Option<Endpoint>, String> {
        parse_proxy(self.proxy.as_deref(), self.proxy_login.as_ref())
    }

    /// The error begins with the name of the setting.
    fn check(&self) -> Result<(), String> {
        let kind: Kind = self.kind.parse().map_err(|why| format!("kind is unknown: {why}"))?;
        self.proxy()?;

        // A URL in place of its location would be shown by the error about a missing file.
        let location = match &self.url {
            Secret::File(path) => path.to_string_lossy(),
            Secret::Credential(name) | Secret::Env(name) => name.into(),
            Secret::Fetched(_) => "".into(),
        };
        if location.contains("://") {
            return Err("url has the URL itself; write that into a file, and name the file here".into());
        }

        match self.interval {
            Some(_) if kind != Kind::Heartbeat => {
                Err("interval has no effect unless kind is \"heartbeat\"; remove it".into())
            }
            Some(Span(interval)) if interval < HEARTBEAT_INTERVAL_MIN => {
                Err(format!("interval is {interval:?}; it must be at least {HEARTBEAT_INTERVAL_MIN:?}"))
            }
            _ => Ok(()),
        }
    }
}

/// Checks all receivers, without reading their URLs.
pub(super) fn check(receivers: &BTreeMap<String, Receiver>) -> Result<(), String> {
    if receivers.len() > RECEIVERS_MAX {
        return Err(format!("[notify] has {} receivers; the limit is {RECEIVERS_MAX}", receivers.len()));
    }

    for (name, receiver) in receivers {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(format!(
                "the NAME in [notify.NAME] must have 1 to {NAME_BYTES_MAX} letters, digits and \".-_\""
            ));
        }
        receiver.check().map_err(|why| format!("notify.{name}.{why}"))?;
    }
    Ok(())
}

/// Returns the error for a wrong line of a config file if the line belongs to `[notify]`. It is not quoted,
/// because any key there can have a URL by mistake. `line` counts from 0.
pub(super) fn hidden_error(file: &str, line: usize) -> Option<String> {
    let lines = Vec::from_iter(file.lines().take(line + 1).map(str::trim_start));
    let header = lines.iter().rfind(|line| line.starts_with('['));

    // The line belongs to `[notify]` by the header of its table, or by a dotted key of its own.
    let is_of_notify = |line: &&str| line.trim_start_matches(['[', ' ', '"', '\'']).starts_with("notify");
    header.into_iter().chain(lines.last()).any(is_of_notify).then(|| {
        format!(
            "line {} is wrong, and is not shown because it may have a secret: [notify.NAME] needs kind = \"KIND\" and \
             url = {{ file = \"PATH\" }}, and can have proxy, proxy_login and interval",
            line + 1
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn parse(more: &str) -> Result<Config, String> {
        Config::parse(&format!("[node]\nid = 1\ndata = '/tmp/x'\n{more}"))
    }

    fn receiver(name: &str, kind: &str) -> String {
        format!("[notify.'{name}']\nkind = '{kind}'\nurl = {{ file = 'x' }}\n")
    }

    #[test]
    fn limits_hold_at_their_values() {
        let receivers = |count| String::from_iter((0..count).map(|id| receiver(&format!("r{id}"), "json")));
        let named = |bytes| receiver(&"n".repeat(bytes), "Slack");
        let beating = |interval| format!("{}interval = '{interval}'", receiver("a", "heartbeat"));
        for (allowed, refused, cause) in [
            (receivers(RECEIVERS_MAX), receivers(RECEIVERS_MAX + 1), "limit is 16"),
            (named(NAME_BYTES_MAX), named(NAME_BYTES_MAX + 1), "1 to 64"),
            (beating("1s"), beating("999ms"), "notify.a.interval"),
        ] {
            parse(&allowed).unwrap();
            assert!(parse(&refused).unwrap_err().contains(cause), "{cause}");
        }
    }

    #[test]
    fn misplaced_url_is_never_shown() {
        for wrong in [
            "[notify.a]\nkind = 'slack'\nurl = 'https://host/hidden'",
            "[notify.a]\nkind = 'slack'\nurl = https://host/hidden",
            "[notify.a]\nkind = 'slack'\nurl = { file = 'https://host/hidden' }",
            "[notify.a]\nkind = 'slack'\nwebhook = 'https://host/hidden'",
            "[notify.a]\nkind = 'pagerduty'\nrouting_key = 'hidden'",
            "[notify.a]\nkind = 'https://host/hidden'\nurl = { file = 'x' }",
            "[notify]\nslack = 'https://host/hidden'",
            "notify.a = { kind = 'slack', url = 'hidden' }",
        ] {
            let error = parse(wrong).unwrap_err();
            assert!(error.contains("notify") && !error.contains("hidden"), "{error}");
        }
    }
}
