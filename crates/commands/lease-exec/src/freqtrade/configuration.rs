//! Freqtrade's configuration on this machine, and what follows from it: its database, its watchdog, its
//! fingerprint, and whether it may start.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use cli_common::failure::Failure;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{imitation, loader};
use crate::limits::{ANALYSIS_MAX, FREQTRADE_ERROR_PAUSE, FREQTRADE_TURNS_MIN};

pub(super) const DEFAULT_DATABASE: &str = "sqlite:///tradesv3.sqlite";

/// Turns of its main loop that the watchdog allows beside an analysis and a pause.
const WATCHDOG_TURNS: f64 = 4.0;

/// Candle of the strategy that Freqtrade's `new-strategy` writes.
const USUAL_TIMEFRAME: Duration = Duration::from_mins(5);

/// Settings that can differ between two machines whose bots trade alike.
const OF_MACHINE: [&str; 14] = [
    "$schema",
    "add_config_files",
    "api_server",
    "bot_name",
    "config_files",
    "datadir",
    "db_url",
    "discord",
    "log_config",
    "logfile",
    "strategy_path",
    "telegram",
    "user_data_dir",
    "webhook",
];

/// Ends of the names of secrets and of routes, in lower case.
const PRIVATE: [&str; 5] = ["key", "password", "proxy", "secret", "token"];

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Configuration {
    /// Its files in order, then the `FREQTRADE__…` variables, then the flags.
    pub(crate) settings: Value,
    /// The reason why its files cannot be read. `settings` then has only the variables and the flags.
    pub(crate) unread: Option<String>,
    /// The reason why Freqtrade would not start with its strategy.
    pub(crate) fault: Option<String>,
    /// The source of its strategy. Only Freqtrade's own loader finds that.
    pub(super) code: Option<String>,
    /// The files and directories on which all this depends.
    pub(super) files: Vec<PathBuf>,
    /// The time at which the read began.
    #[serde(skip)]
    pub(super) read_at: Option<SystemTime>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Database {
    File(PathBuf),
    Server,
    Memory,
}

impl Configuration {
    /// Reads the configuration that a command would have in this process's directory and environment.
    pub(crate) async fn read(command: &[String]) -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let variables = Vec::from_iter(variables);

        let read_at = Some(SystemTime::now());
        let read = match loader::ask(command).await {
            Some(Self { unread: Some(why), .. }) => imitation::without_files(command, &variables, why),
            Some(loaded) => loaded,
            None => imitation::read(command, ".".as_ref(), &variables),
        };
        Self { read_at, ..read }
    }

    /// Refuses a bot that would not manage the strategy's real trades through the exchange port.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        let refusal = |why: &str, next: &str| {
            Err(Failure { next: next.into(), ..Failure::usage(format!("Freqtrade is not started: {why}")) })
        };

        let exchange = self.settings["exchange"]["name"].as_str();
        if let Some(name) = exchange.filter(|it| !["binance", "binanceusdm"].contains(&&*it.to_lowercase())) {
            return refusal(
                &format!("it would trade on {name} directly, because the exchange port serves only Binance"),
                r#"set "name": "binance" in the exchange of its configuration"#,
            );
        }
        if self.settings["dry_run"] == true {
            return refusal(
                "it is in a dry run, and would close the strategy's real trades on paper",
                r#"set "dry_run": false, or FREQTRADE__DRY_RUN=false; `tenure dev` has a simulated exchange"#,
            );
        }
        if self.database() == Database::Memory {
            return refusal(
                "its database is in memory, so each start would forget the open trades",
                "set db_url to a file or a server, or leave it out",
            );
        }
        Ok(())
    }

    /// Returns whether [`Self::database`] is more than a guess.
    pub(crate) fn knows_database(&self) -> bool {
        self.unread.is_none() || self.settings["db_url"].is_string()
    }

    pub(crate) fn database(&self) -> Database {
        let url = self.settings["db_url"].as_str().filter(|url| !url.is_empty()).unwrap_or(DEFAULT_DATABASE);

        // The scheme can name a driver, as in `sqlite+pysqlite`.
        if url.split(['+', ':']).next() != Some("sqlite") {
            return Database::Server;
        }

        let rest = url.split_once(":///").map_or("", |(_, rest)| rest);
        let (path, options) = rest.split_once('?').unwrap_or((rest, ""));
        let path = percent_decode_str(path).decode_utf8_lossy();
        let path = path.strip_prefix("file:").filter(|_| options.contains("uri=true")).unwrap_or(&path);

        let is_in_memory = ["", ":memory:"].contains(&path) || options.contains("mode=memory");
        if is_in_memory { Database::Memory } else { Database::File(path.into()) }
    }

    /// Returns the longest silence that Freqtrade regards as normal. It gives one sign of life in each turn.
    /// A turn can analyse for a quarter of a candle, and then pause after an error.
    pub(crate) fn watchdog(&self) -> Duration {
        let turn_s = self.settings["internals"]["process_throttle_secs"].as_f64().unwrap_or_default();
        let turns = Duration::from_secs(u64::from((turn_s * WATCHDOG_TURNS).ceil() as u32));

        let timeframe = self.settings["timeframe"].as_str().and_then(|it| humantime::parse_duration(it).ok());
        let analysis = Duration::from_secs(timeframe.unwrap_or(USUAL_TIMEFRAME).as_secs() / 4);
        turns.max(FREQTRADE_TURNS_MIN) + analysis.min(ANALYSIS_MAX) + FREQTRADE_ERROR_PAUSE
    }

    /// Returns whether its owner can pause it and start it again.
    pub(crate) fn has_controls(&self) -> bool {
        ["api_server", "telegram"].iter().any(|name| self.settings[name]["enabled"] == true)
    }

    /// Returns a text that is equal on two machines whose bots trade alike; empty if that is not known.
    pub(super) fn fingerprint(&self) -> String {
        let Some(settings) = self.settings.as_object().filter(|_| self.unread.is_none()) else {
            return String::new();
        };

        let mut shared = settings.clone();
        shared.retain(|name, _| !OF_MACHINE.contains(&name.as_str()));
        let mut shared = Value::Object(shared);
        remove_private(&mut shared);
        shared.sort_all_objects();

        let hash = |text: &str| hex::encode(&Sha256::digest(text)[..4]);
        let strategy = self.code.as_deref().map(|code| format!(" and strategy {}", hash(code)));
        format!("configuration {}{}", hash(&shared.to_string()), strategy.unwrap_or_default())
    }
}

impl Database {
    pub(crate) fn file(self) -> Option<PathBuf> {
        if let Self::File(path) = self { Some(path) } else { None }
    }
}

fn remove_private(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|name, _| !PRIVATE.iter().any(|end| name.to_lowercase().ends_with(end)));
            members.values_mut().for_each(remove_private);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_private),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with(settings: Value) -> Configuration {
        Configuration { settings, ..Default::default() }
    }

    #[test]
    fn url_names_the_database() {
        let file = |path: &str| Database::File(path.into());
        for (url, database) in [
            ("", file("tradesv3.sqlite")),
            ("sqlite:////var/my%20trades.sqlite?timeout=9", file("/var/my trades.sqlite")),
            ("sqlite+pysqlite:///file:uri.sqlite?uri=true", file("uri.sqlite")),
            ("sqlite:///file%3Auri.sqlite?uri=true", file("uri.sqlite")),
            ("sqlite://", Database::Memory),
            ("sqlite:///:memory:", Database::Memory),
            ("sqlite:///file:x?mode=memory&uri=true", Database::Memory),
            ("postgresql:///trades", Database::Server),
        ] {
            assert_eq!(with(json!({"db_url": url})).database(), database, "{url}");
        }
    }

    #[test]
    fn bot_without_real_trades_is_refused() {
        let refusal = |settings| with(settings).check().unwrap_err().message;
        assert!(refusal(json!({"dry_run": true})).contains("dry run"));
        assert!(refusal(json!({"db_url": "sqlite://"})).contains("in memory"));
        assert!(refusal(json!({"exchange": {"name": "kraken"}})).contains("on kraken directly"));
        with(json!({"dry_run": false, "exchange": {"name": "Binance"}})).check().unwrap();
    }

    #[test]
    fn watchdog_spares_analysis_and_pause() {
        let seconds = |settings| with(settings).watchdog().as_secs();
        assert_eq!(seconds(json!({})), 20 + 75 + 30);
        assert_eq!(seconds(json!({"timeframe": "1m"})), 20 + 15 + 30);
        assert_eq!(seconds(json!({"timeframe": "1d"})), 20 + 900 + 30);
        for turn in [json!(30), json!(30.0)] {
            assert_eq!(seconds(json!({"internals": {"process_throttle_secs": turn}})), 120 + 75 + 30);
        }
    }

    #[test]
    fn fingerprint_ignores_secrets_and_machine() {
        let of = |stake: u32, own: &str| {
            let exchange = json!({"apiKey": own, "secret": own, "ccxt_config": {"httpsProxy": own}});
            with(
                json!({"stake_amount": stake, "db_url": own, "pairlists": [{"bearer_token": own}], "exchange": exchange}),
            )
        };
        assert_eq!(of(10, "a").fingerprint(), of(10, "b").fingerprint());
        assert_ne!(of(10, "a").fingerprint(), of(20, "a").fingerprint());

        let with_code = |code: &str| Configuration { code: Some(code.into()), ..of(10, "a") }.fingerprint();
        assert_ne!(with_code("stoploss = -0.1"), with_code("stoploss = -0.2"));
    }
}
