//! The [`Kind`] of a receiver, and its [`Target`]: the secret address in its file.
//!
//! No error and no `Debug` output has any part of that file.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use percent_encoding::percent_decode_str;
use venue::Endpoint;

use crate::limits::{MESSAGE_INTERVAL, SLOW_MESSAGE_INTERVAL, URL_BYTES_MAX};

/// Address of PagerDuty's Events API, for a file that has only a routing key.
const PAGERDUTY_URL: &str = "https://events.pagerduty.com/v2/enqueue";

/// Length of a routing key of PagerDuty.
const ROUTING_KEY_BYTES: usize = 32;

/// The service behind a receiver, which decides the format of its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Json,
    Slack,
    Discord,
    Telegram,
    Pagerduty,
    Heartbeat,
}

impl Kind {
    pub const ALL: [Self; 6] =
        [Self::Json, Self::Slack, Self::Discord, Self::Telegram, Self::Pagerduty, Self::Heartbeat];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Slack => "slack",
            Self::Discord => "discord",
            Self::Telegram => "telegram",
            Self::Pagerduty => "pagerduty",
            Self::Heartbeat => "heartbeat",
        }
    }

    /// Returns the pause between two messages that the service's rate limit needs.
    pub(crate) fn message_interval(self) -> Duration {
        match self {
            Self::Discord | Self::Telegram => SLOW_MESSAGE_INTERVAL,
            Self::Json | Self::Slack | Self::Pagerduty | Self::Heartbeat => MESSAGE_INTERVAL,
        }
    }

    /// Returns the form of a receiver's file, for an error.
    fn expected(self) -> &'static str {
        match self {
            Self::Telegram => "https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT",
            Self::Pagerduty => "the routing key of 32 characters, or URL?routing_key=KEY",
            Self::Json | Self::Slack | Self::Discord | Self::Heartbeat => "https://HOST/PATH",
        }
    }
}

impl FromStr for Kind {
    type Err = String;

    /// The error does not repeat the text, which may be a URL in the wrong place.
    fn from_str(text: &str) -> Result<Self, String> {
        let kind = Self::ALL.into_iter().find(|kind| kind.as_str().eq_ignore_ascii_case(text));
        kind.ok_or_else(|| format!("the kind must be one of {}", Self::ALL.map(Self::as_str).join(", ")))
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The address of a receiver, with its credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Target {
    pub(crate) kind: Kind,
    pub(crate) endpoint: Endpoint,
    /// Path and query of the request.
    pub(crate) path: String,
    /// Value of the header `Authorization`, if the URL has a user.
    pub(crate) authorization: Option<String>,
    /// Telegram's chat or PagerDuty's routing key, which go into the body. Empty for other kinds.
    pub(crate) recipient: String,
    /// Telegram's topic within the chat.
    pub(crate) thread: Option<i64>,
}

impl Target {
    /// Parses the text of a receiver's file.
    pub fn parse(kind: Kind, text: &str) -> Result<Self, String> {
        Self::parse_line(kind, text.trim())
            .map_err(|fault| format!("{fault}; it must have one line: {}", kind.expected()))
    }

    fn parse_line(kind: Kind, line: &str) -> Result<Self, String> {
        if line.is_empty() {
            return Err("the file is empty".into());
        }
        if line.len() > URL_BYTES_MAX {
            return Err(format!("the file exceeds the limit of {URL_BYTES_MAX} bytes"));
        }
        if line.contains(char::is_whitespace) {
            return Err("the file has several lines or words".into());
        }

        // For PagerDuty the key alone is enough: it is completed to the URL of the Events API.
        let is_routing_key =
            line.len() == ROUTING_KEY_BYTES && line.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if kind == Kind::Pagerduty && is_routing_key {
            return Self::parse_line(kind, &format!("{PAGERDUTY_URL}?routing_key={line}"));
        }

        let no_url = || "the file has no http or https URL".to_owned();
        let uri: Uri = line.parse().map_err(|_| no_url())?;
        let (scheme, authority) = uri.scheme_str().zip(uri.authority()).ok_or_else(no_url)?;
        let (login, address) = match authority.as_str().rsplit_once('@') {
            Some((login, address)) => (Some(login), address),
            None => (None, authority.as_str()),
        };
        let endpoint: Endpoint =
            format!("{scheme}://{address}").to_ascii_lowercase().parse().map_err(|_| no_url())?;

        // The URLs of these services are secrets. A receiver of the user's own can be on a trusted network.
        let is_own = matches!(kind, Kind::Json | Kind::Heartbeat);
        if !is_own && !endpoint.is_encrypted && !endpoint.is_loopback() {
            return Err("the URL would be sent without encryption".into());
        }

        // Telegram and PagerDuty get the recipient in the body, so it is taken out of the query.
        let mut query = Query::of(&uri);
        let mut path = uri.path().to_owned();
        let mut recipient = String::new();
        let mut thread = None;
        match kind {
            Kind::Telegram => {
                if !uri.path().ends_with("/sendMessage") {
                    return Err("the URL does not call sendMessage".into());
                }
                recipient = query.take("chat_id").ok_or("the URL has no chat_id")?;
                let number = query.take("message_thread_id").map(|number| number.parse());
                thread = number.transpose().map_err(|_| "message_thread_id is no number")?;
            }
            Kind::Pagerduty => recipient = query.take("routing_key").ok_or("the URL has no routing_key")?,
            Kind::Discord => {
                // A copied URL names no version, and gets one that gives `Retry-After` in milliseconds.
                path = path.replacen("/api/webhooks/", "/api/v10/webhooks/", 1);

                // Without this, Discord reports success before it has saved the message.
                query.take("wait");
                query.0.push("wait=true");
            }
            Kind::Json | Kind::Slack | Kind::Heartbeat => {}
        }

        let path = query.appended_to(&path);
        Ok(Self { kind, endpoint, path, authorization: login.map(basic_authorization), recipient, thread })
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Target({})", self.kind)
    }
}

/// The `NAME=VALUE` pairs of a URL, still encoded.
struct Query<'a>(Vec<&'a str>);

impl<'a> Query<'a> {
    fn of(uri: &'a Uri) -> Self {
        Self(uri.query().into_iter().flat_map(|query| query.split('&')).collect())
    }

    /// Removes a parameter, and returns its value unless that is empty.
    fn take(&mut self, name: &str) -> Option<String> {
        let prefix = format!("{name}=");
        let place = self.0.iter().position(|pair| pair.starts_with(&prefix))?;
        let value = percent_decode_str(&self.0.remove(place)[prefix.len()..]).decode_utf8_lossy();
        (!value.is_empty()).then(|| value.into_owned())
    }

    fn appended_to(&self, path: &str) -> String {
        if self.0.is_empty() { path.to_owned() } else { format!("{path}?{}", self.0.join("&")) }
    }
}

/// Returns the header for the `USER:PASSWORD` of a URL.
fn basic_authorization(login: &str) -> String {
    let mut login: Vec<u8> = percent_decode_str(login).collect();
    if !login.contains(&b':') {
        login.push(b':');
    }
    format!("Basic {}", STANDARD.encode(login))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(kind: Kind, text: &str) -> (String, String, String) {
        let Target { endpoint, path, recipient, .. } = Target::parse(kind, text).unwrap();
        (endpoint.to_string(), path, recipient)
    }

    #[test]
    fn secret_of_a_service_needs_encryption() {
        let is_taken = |kind, host| {
            Target::parse(kind, &format!("http://{host}/sendMessage?chat_id=1&routing_key=k")).is_ok()
        };
        for kind in Kind::ALL {
            let is_own = matches!(kind, Kind::Json | Kind::Heartbeat);
            assert_eq!(
                [is_taken(kind, "hooks.example"), is_taken(kind, "127.0.0.1")],
                [is_own, true],
                "{kind}"
            );
        }
    }

    #[test]
    fn one_line_names_each_receiver() {
        let key = "k".repeat(ROUTING_KEY_BYTES);
        for (kind, text, address, path, recipient) in [
            (Kind::Slack, "https://Hooks.example/T/B/x\r\n", "hooks.example:443", "/T/B/x", ""),
            (Kind::Json, "http://[::1]:81?a=%20&b", "[::1]:81", "/?a=%20&b", ""),
            (
                Kind::Discord,
                "https://d/1/x?wait=false&thread_id=7",
                "d:443",
                "/1/x?thread_id=7&wait=true",
                "",
            ),
            (Kind::Discord, "https://d/api/webhooks/1/x", "d:443", "/api/v10/webhooks/1/x?wait=true", ""),
            (Kind::Discord, "https://d/api/v9/webhooks/1/x", "d:443", "/api/v9/webhooks/1/x?wait=true", ""),
            (
                Kind::Telegram,
                "https://t/bot1:x/sendMessage?chat_id=%40a",
                "t:443",
                "/bot1:x/sendMessage",
                "@a",
            ),
            (Kind::Pagerduty, &key, "events.pagerduty.com:443", "/v2/enqueue", &key),
            (Kind::Pagerduty, "https://eu/v2/enqueue?routing_key=k", "eu:443", "/v2/enqueue", "k"),
        ] {
            assert_eq!(parts(kind, text), (address.into(), path.into(), recipient.into()));
        }
    }

    #[test]
    fn user_becomes_basic_authentication() {
        let target = Target::parse(Kind::Json, "https://a:%62@host/").unwrap();
        assert_eq!(target.authorization.as_deref(), Some("Basic YTpi"));
        assert_eq!(format!("{target:?}"), "Target(json)");
    }

    #[test]
    fn errors_never_quote_the_file() {
        let longest = format!("https://hidden/{}", "x".repeat(URL_BYTES_MAX - "https://hidden/".len()));
        assert!(Target::parse(Kind::Json, &longest).is_ok());

        for (kind, text, cause) in [
            (Kind::Json, " \n", "empty"),
            (Kind::Json, &format!("{longest}x"), "limit of 4096"),
            (Kind::Slack, "https://hidden\nhidden", "several lines"),
            (Kind::Slack, "hidden", "no http"),
            (Kind::Slack, "ftp://hidden/", "no http"),
            (Kind::Slack, "https://hidden:65536/", "no http"),
            (Kind::Telegram, "https://t/bothidden?chat_id=1", "sendMessage"),
            (Kind::Telegram, "https://t/bothidden/sendMessage?chat_id=", "no chat_id"),
            (Kind::Telegram, "https://t/sendMessage?chat_id=1&message_thread_id=hidden", "no number"),
            (Kind::Pagerduty, "hidden", "32 characters"),
            (Kind::Pagerduty, "https://hidden/", "no routing_key"),
        ] {
            let error = Target::parse(kind, text).unwrap_err();
            assert!(error.contains(cause) && !error.contains("hidden"), "{error}");
        }
    }
}
