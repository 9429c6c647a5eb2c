//! Exchange settings of the config file: addresses, and where the API keys of gateway accounts are stored.
//! Never the keys themselves.
//!
//! A real exchange needs `live = true`, so that nobody trades with real money by mistake.
//!
//! `config/mod.rs` checks these settings whenever it loads the file, and a node does not start with a wrong
//! one. `exchanges.rs` uses them when the node starts, and at each SIGHUP.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use domain::{AccountId, VenueId};
use serde::Deserialize;
use venue::{Adapter, Endpoint, Endpoints};

const EVENTS_URL: &str = "events_url";

/// Environment variable in which systemd names the directory of a service's credentials.
pub(crate) const CREDENTIALS_DIRECTORY: &str = "CREDENTIALS_DIRECTORY";

/// The tables `[venues.NAME]` of a config file.
pub type Venues = BTreeMap<String, Venue>;

/// The tables `[accounts.NAME]` of a config file.
pub type Accounts = BTreeMap<String, Account>;

/// An exchange, listed under the venue name of the desk file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Venue {
    /// `binance-spot` or `binance-usdm`, as in the desk file. Default: `binance-spot`.
    #[serde(default)]
    pub kind: Adapter,
    /// `https://HOST`, or `http://127.0.0.1:PORT` for the simulated exchange.
    pub url: String,
    /// Other URLs of the same exchange, for when `url` fails.
    #[serde(default)]
    pub fallback_urls: Vec<String>,
    /// `wss://HOST[:PORT]` of the event stream. Default: derived from the other URLs.
    pub events_url: Option<String>,
    /// `http://HOST:PORT` of a proxy for all connections to the exchange.
    pub proxy: Option<String>,
    /// `USER:PASSWORD` for the proxy.
    pub proxy_login: Option<Secret>,
    /// Must be true for a real exchange, and false for a test exchange, so that nobody trades real money by
    /// mistake.
    #[serde(default)]
    pub live: bool,
}

/// The API key of a gateway account.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Account {
    /// Venue of the account. It needs a section `[venues.NAME]`.
    pub venue: String,
    /// The API key.
    pub api_key: Secret,
    /// The secret of an HMAC key, or an Ed25519 private key in PEM.
    pub secret: Secret,
}

/// Location of a secret.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Secret {
    File(PathBuf),
    /// Name of a systemd credential.
    Credential(String),
    /// Name of an environment variable.
    Env(String),
    /// A secret that a command has fetched from the node's service. No config file can name it.
    #[serde(skip)]
    Fetched(Fetched),
}

/// The content of a secret. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Fetched(pub(crate) String);

impl fmt::Debug for Fetched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// Returns the text of an error in the config file. It never quotes a line that may have a secret in place of
/// its location.
pub(super) fn without_secret(file: &str, error: &toml::de::Error) -> String {
    // The parser's own message quotes the wrong line. `line` counts from 0.
    let Some(span) = error.span() else { return error.to_string() };
    let line = file.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
    let quoted = file.lines().nth(line).unwrap_or_default();

    // An inline table sets several keys in one line, so the name before each `=` counts. The text after the
    // last `=` is only a value.
    let names = || quoted.split('=').rev().skip(1).map(|name| name.trim_end().trim_end_matches(['"', '\'']));
    let is_set = |key: &str| names().any(|name| name.ends_with(key));
    match ["api_key", "secret", "proxy_login", "headers"].into_iter().find(|key| is_set(key)) {
        Some(key) => format!(
            "line {} is wrong, and is not shown because it sets {key}: name where the secret is, as in {key} = {{ file = \"PATH\" }}, \
             or with env or credential",
            line + 1
        ),
        None => super::notify::hidden_error(file, line).unwrap_or_else(|| error.to_string()),
    }
}

impl Secret {
    /// Reads the secret. The error names the location, never the content.
    pub fn read(&self) -> Result<String, String> {
        self.read_with(text::file::read)
    }

    /// Like [`Secret::read`], for a key or a URL: unlike a password, it has no invisible characters.
    pub fn read_value(&self) -> Result<String, String> {
        self.read_with(text::file::read_value)
    }

    fn read_with(&self, read_file: fn(PathBuf) -> std::io::Result<String>) -> Result<String, String> {
        let read =
            |path: PathBuf| read_file(path.clone()).map_err(|error| format!("{}: {error}", path.display()));
        match self {
            Self::File(path) => read(path.clone()),
            Self::Credential(name) => match std::env::var_os(CREDENTIALS_DIRECTORY) {
                Some(directory) => read(PathBuf::from(directory).join(name)),
                None => Err(format!(
                    "credential {name}: ${CREDENTIALS_DIRECTORY} is not set; start the node with systemd"
                )),
            },
            Self::Env(name) => std::env::var(name).map_err(|_| format!("${name} is not set")),
            Self::Fetched(Fetched(content)) => Ok(content.clone()),
        }
    }
}

impl Venue {
    /// Returns the addresses of the exchange. The error begins with the name of the setting.
    pub fn endpoints(&self) -> Result<Endpoints, String> {
        let primary = self.endpoint("url", &self.url)?;

        // All URLs must lead to the same exchange: the real one, or the same test network.
        let secondary = |setting: &str, url: &str| {
            let endpoint = self.endpoint(setting, url)?;
            if self.kind.test_network(&endpoint.host) != self.kind.test_network(&primary.host) {
                return Err(format!(
                    "{setting} = {url:?} is another exchange than url; correct or remove it"
                ));
            }
            Ok(endpoint)
        };

        let fallbacks = self.fallback_urls.iter().map(|url| secondary("fallback_urls", url));
        let fallbacks = fallbacks.collect::<Result<_, _>>()?;
        let events = self.events_url.as_ref().map(|url| secondary(EVENTS_URL, url)).transpose()?;
        Ok(Endpoints { primary, fallbacks, events })
    }

    /// Returns the address of the proxy. The error does not repeat the setting, which may contain a password.
    pub fn proxy(&self) -> Result<Option<Endpoint>, String> {
        parse_proxy(self.proxy.as_deref(), self.proxy_login.as_ref())
    }

    /// Parses one URL of the venue, and checks it against `kind` and `live`.
    fn endpoint(&self, setting: &str, url: &str) -> Result<Endpoint, String> {
        // `Endpoint` knows only HTTP, so the `ws://` or `wss://` of the event stream is parsed as that.
        let (endpoint, scheme) = match url.strip_prefix("ws").filter(|_| setting == EVENTS_URL) {
            Some(rest) => (
                format!("http{rest}")
                    .parse()
                    .map_err(|_| "must be wss://HOST[:PORT], without user, path or query".to_owned()),
                "wss",
            ),
            None => (url.parse::<Endpoint>().map_err(|error| error.to_string()), "https"),
        };
        let endpoint = endpoint.map_err(|error| format!("{setting} = {url:?} {error}"))?;

        if !endpoint.is_loopback() && !endpoint.is_encrypted {
            return Err(format!("{setting} = {url:?} is not encrypted; use {scheme}://"));
        }
        if let Some(kind) = Adapter::of_host(&endpoint.host).filter(|kind| *kind != self.kind) {
            return Err(format!(
                "{setting} = {url:?} is a host of {kind}, and the venue's kind is {}; set kind = \"{kind}\" or correct the {setting}",
                self.kind
            ));
        }

        // Any host that is not known as a test exchange counts as a real one.
        let is_real = !endpoint.is_loopback() && self.kind.test_network(&endpoint.host).is_none();
        match (is_real, self.live) {
            (true, false) => Err(format!(
                "{setting} = {url:?} may be a real exchange; to trade there with real money, set live = true"
            )),
            (false, true) => Err(format!(
                "live = true, but {url:?} is a test exchange; remove live or correct the {setting}"
            )),
            _ => Ok(endpoint),
        }
    }
}

/// Parses the setting `proxy` of a venue or a receiver.
pub(super) fn parse_proxy(proxy: Option<&str>, login: Option<&Secret>) -> Result<Option<Endpoint>, String> {
    match proxy.map(str::parse::<Endpoint>) {
        None if login.is_some() => Err("proxy_login is set without a proxy; set proxy or remove it".into()),
        None => Ok(None),
        Some(Ok(proxy)) if !proxy.is_encrypted => Ok(Some(proxy)),
        Some(_) => Err("proxy must be http://HOST:PORT; a user and password belong in proxy_login".into()),
    }
}

/// Checks all venues and accounts. The error begins with the name of the setting.
pub(super) fn check(
    venues: &BTreeMap<String, Venue>,
    accounts: &BTreeMap<String, Account>,
) -> Result<(), String> {
    for (id, venue) in venues {
        id.parse::<VenueId>().map_err(|error| format!("venues.{id}: {error}"))?;
        venue.endpoints().and(venue.proxy()).map_err(|error| format!("venues.{id}.{error}"))?;
    }
    for (id, account) in accounts {
        id.parse::<AccountId>().map_err(|error| format!("accounts.{id}: {error}"))?;
        if !venues.contains_key(&account.venue) {
            return Err(format!(
                "accounts.{id}.venue = {:?} is unknown; add a table [venues.{}] with its url",
                account.venue, account.venue
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    fn parse(more: &str) -> Result<Config, String> {
        Config::parse(&format!("[node]\nid = 1\ndata = \"x\"\n{more}"))
    }

    #[test]
    fn real_exchange_needs_live() {
        let venue = |rest: &str| parse(&format!("[venues.x]\n{rest}")).map(drop);
        assert_eq!(venue("url = \"http://127.0.0.1:7900\""), Ok(()));
        assert_eq!(venue("url = \"https://testnet.binance.vision\""), Ok(()));
        assert_eq!(venue("url = \"https://api.binance.com\"\nlive = true"), Ok(()));
        assert!(venue("url = \"https://api.binance.com\"").unwrap_err().contains("live = true"));
        assert!(venue("url = \"http://api.binance.com\"\nlive = true").unwrap_err().contains("https"));
        assert!(venue("url = \"http://127.0.0.1:7900\"\nlive = true").unwrap_err().contains("test exchange"));
        assert!(venue("url = \"api.binance.com\"").unwrap_err().contains("venues.x.url"));
    }

    #[test]
    fn secret_under_quoted_key_is_not_shown() {
        for setting in [
            "[accounts.a]\n\"secret\" = hidden",
            "[accounts.a]\n'api_key' = hidden",
            "[\"notify\".a]\nurl = hidden",
        ] {
            let error = parse(setting).unwrap_err();
            assert!(error.contains("is not shown") && !error.contains("hidden"), "{error}");
        }
    }

    #[test]
    fn kind_must_fit_the_host() {
        let venue = |kind: &str, rest: &str| parse(&format!("[venues.x]\nkind = '{kind}'\n{rest}")).map(drop);
        assert_eq!(venue("binance-usdm", "url = 'https://demo-fapi.binance.com'"), Ok(()));
        assert_eq!(venue("binance-usdm", "url = 'https://fapi.binance.com'\nlive = true"), Ok(()));
        for (kind, rest, advice) in [
            ("binance-usdm", "url = 'https://fapi.binance.com'", "live = true"),
            ("binance-usdm", "url = 'https://testnet.binance.vision'", "set kind = \"binance-spot\""),
            ("binance-spot", "url = 'https://fapi.binance.com'\nlive = true", "set kind = \"binance-usdm\""),
            ("bybit", "url = 'http://127.0.0.1:7900'", "use binance-spot or binance-usdm"),
        ] {
            let error = venue(kind, rest).unwrap_err();
            assert!(error.contains(advice), "{kind} {rest}: {error}");
        }
    }

    #[test]
    fn every_way_is_checked_like_url() {
        let venue = |rest: &str| {
            parse(&format!("[venues.x]\nurl = 'https://testnet.binance.vision'\n{rest}")).map(drop)
        };
        assert_eq!(
            venue("events_url = 'wss://ws-api.testnet.binance.vision:9443'\nproxy = 'http://proxy:3128'"),
            Ok(())
        );
        for (setting, advice) in [
            ("fallback_urls = ['https://api1.binance.com']", "live = true"),
            ("fallback_urls = ['https://demo-api.binance.com']", "another exchange"),
            ("fallback_urls = ['http://testnet.binance.vision']", "use https://"),
            ("events_url = 'ws://ws-api.testnet.binance.vision'", "use wss://"),
            ("events_url = 'wss://ws-api.testnet.binance.vision/ws-api/v3'", "wss://HOST"),
            ("proxy = 'https://proxy'", "http://HOST:PORT"),
            ("proxy = 'http://ann:hidden@proxy'", "proxy_login"),
            ("proxy_login = { env = 'LOGIN' }", "without a proxy"),
        ] {
            let error = venue(setting).unwrap_err();
            assert!(error.contains(advice) && !error.contains("hidden"), "{setting}: {error}");
        }
    }

    #[test]
    fn account_needs_venue_and_key_location() {
        let keys = "api_key = { file = \"k\" }\nsecret = { env = \"S\" }";
        let venue = "[venues.sim]\nurl = \"http://127.0.0.1:7900\"\n";
        assert!(parse(&format!("{venue}[accounts.main]\nvenue = \"sim\"\n{keys}")).is_ok());
        let lost = parse(&format!("[accounts.main]\nvenue = \"sim\"\n{keys}")).unwrap_err();
        assert!(lost.contains("[venues.sim]"), "{lost}");
        for inline in ["secret = 'hidden'", "api_key = hidden", "secret = { hidden = 1 }", "secret = 'hidden"]
        {
            let error = parse(&format!("{venue}[accounts.main]\n{inline}")).unwrap_err();
            assert!(error.contains("line 7") && !error.contains("hidden"), "{error}");
        }
    }
}
