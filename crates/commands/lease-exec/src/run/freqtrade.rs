//! Reads Freqtrade's configuration as Freqtrade does: its files in order, then the `FREQTRADE__…` variables,
//! then the flags.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

/// Watchdog for Freqtrade, and the number of turns of its main loop that the watchdog allows at least.
pub(super) const WATCHDOG_MIN: Duration = Duration::from_secs(20);
const WATCHDOG_TURNS: u32 = 4;

/// Greatest depth of `add_config_files`, which is Freqtrade's own.
const NESTING_MAX: usize = 5;

const LIVE_DATABASE: &str = "sqlite:///tradesv3.sqlite";
const DRY_RUN_DATABASE: &str = "sqlite:///tradesv3.dryrun.sqlite";

pub(super) struct Configuration(pub Value);

impl Configuration {
    /// Reads the configuration of a command that runs in `directory`. The error names the file.
    pub(super) fn read(
        command: &[String],
        directory: &Path,
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let mut files = Vec::from_iter(values_of(command, &["-c", "--config"]).map(|it| directory.join(it)));
        if files.is_empty() {
            let user_data = values_of(command, &["--userdir", "--user-data-dir"]).last();
            let usual = directory.join(user_data.unwrap_or("user_data")).join("config.json");
            files.push(if usual.is_file() { usual } else { directory.join("config.json") });
        }

        let mut settings = json!({});
        for file in &files {
            merge(&mut settings, read_file(file, 0)?);
        }
        for (name, value) in variables {
            if let Some(setting) = setting_of(&name, &value) {
                merge(&mut settings, setting);
            }
        }

        if let Some(url) = values_of(command, &["--db-url"]).last().filter(|url| *url != LIVE_DATABASE) {
            settings["db_url"] = url.into();
        }
        if command.iter().any(|word| word == "--dry-run") {
            settings["dry_run"] = true.into();
        }
        Ok(Self(settings))
    }

    /// Returns the exchange that it names, unless the preset sends that one's requests to the exchange port.
    pub(super) fn foreign_exchange(&self) -> Option<&str> {
        let name = self.0["exchange"]["name"].as_str();
        name.filter(|name| !["binance", "binanceusdm"].contains(&&*name.to_lowercase()))
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.0["dry_run"] == true
    }

    pub(super) fn database_url(&self) -> &str {
        let url = self.0["db_url"].as_str().unwrap_or(LIVE_DATABASE);
        if self.is_dry_run() && url == LIVE_DATABASE { DRY_RUN_DATABASE } else { url }
    }

    /// Returns the file of its database; `None` for one in memory or on a server.
    pub(super) fn database(&self) -> Option<PathBuf> {
        let (scheme, rest) = self.database_url().split_once(":///")?;
        let (path, options) = rest.split_once('?').unwrap_or((rest, ""));
        let path = path.strip_prefix("file:").filter(|_| options.contains("uri=true")).unwrap_or(path);

        // The scheme can name a driver, as in `sqlite+pysqlite`.
        let is_file = scheme.split('+').next() == Some("sqlite") && !["", ":memory:"].contains(&path);
        is_file.then(|| path.into())
    }

    /// Freqtrade gives one sign of life in each turn.
    pub(super) fn watchdog(&self) -> Duration {
        let turn = self.0["internals"]["process_throttle_secs"].as_u64().map(Duration::from_secs);
        WATCHDOG_MIN.max(turn.unwrap_or_default().saturating_mul(WATCHDOG_TURNS))
    }
}

/// Returns the values of a flag, written as `--flag VALUE`, `--flag=VALUE`, `-f VALUE` or `-fVALUE`. A long
/// name can be cut short, as Python's parser allows.
fn values_of<'a>(command: &'a [String], names: &'a [&str]) -> impl Iterator<Item = &'a str> {
    command.iter().enumerate().filter_map(move |(index, word)| {
        let (flag, attached) = if word.starts_with("--") {
            word.split_once('=').unwrap_or((word, ""))
        } else {
            word.split_at_checked("-f".len()).map(|(flag, rest)| (flag, rest.trim_start_matches('=')))?
        };

        names.iter().find(|name| flag != "--" && name.starts_with(flag))?;
        if attached.is_empty() { command.get(index + 1).map(String::as_str) } else { Some(attached) }
    })
}

/// Reads a file with those that it adds. Its own settings override theirs.
fn read_file(path: &Path, depth: usize) -> Result<Value, String> {
    let located = |problem: &dyn std::fmt::Display| format!("{}: {problem}", path.display());
    if depth > NESTING_MAX {
        return Err(located(&format!("add_config_files is nested more than {NESTING_MAX} deep")));
    }

    // A pipe could be read only once, and that is for the bot.
    if !path.metadata().map_err(|error| located(&error))?.is_file() {
        return Err(located(&"not a regular file"));
    }

    // Freqtrade allows comments and trailing commas.
    let text = std::fs::read_to_string(path).map_err(|error| located(&error))?;
    let own: Value = json5::from_str(&text).map_err(|error| located(&error))?;
    if !own.is_object() {
        return Err(located(&"not a JSON object"));
    }

    let mut settings = json!({});
    for added in own["add_config_files"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        merge(&mut settings, read_file(&path.with_file_name(added), depth + 1)?);
    }
    merge(&mut settings, own);
    Ok(settings)
}

/// Returns the setting of a variable such as `FREQTRADE__EXCHANGE__NAME`.
fn setting_of(name: &str, value: &str) -> Option<Value> {
    let typed = match &*value.to_lowercase() {
        "true" | "t" => true.into(),
        "false" | "f" => false.into(),
        _ => serde_json::from_str(value).unwrap_or_else(|_| value.into()),
    };

    let keys = name.strip_prefix("FREQTRADE__")?.rsplit("__");
    Some(keys.fold(typed, |inner: Value, key| Value::from_iter([(key.to_lowercase(), inner)])))
}

/// Merges objects key by key, at every depth. Any other value of `more` replaces the old one.
fn merge(into: &mut Value, more: Value) {
    match (into, more) {
        (Value::Object(into), Value::Object(more)) => {
            for (key, value) in more {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, more) => *into = more,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(
        files: &[(&str, &str)],
        command: &str,
        variables: &[(&str, &str)],
    ) -> Result<Configuration, String> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("user_data")).unwrap();
        for (name, text) in files {
            std::fs::write(directory.path().join(name), text).unwrap();
        }

        let command = Vec::from_iter(command.split(' ').map(String::from));
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        Configuration::read(&command, directory.path(), variables)
    }

    #[test]
    fn later_sources_override_earlier_ones() {
        let files = [
            ("config.json", r#"{"db_url": "sqlite:///outer.sqlite"}"#),
            (
                "user_data/config.json",
                "{ // live\n \"add_config_files\": [\"more.json\"], \"x\": Infinity, }",
            ),
            ("user_data/more.json", r#"{"db_url": "sqlite:////var/more.sqlite?timeout=9"}"#),
            ("empty.json", "{}"),
        ];
        let variable = [("FREQTRADE__DB_URL", "sqlite:///variable.sqlite")];

        for (command, variables, database) in [
            ("freqtrade trade", &[][..], Some("/var/more.sqlite")),
            ("freqtrade trade -c user_data/config.json --config=config.json", &[], Some("outer.sqlite")),
            ("freqtrade trade -cempty.json", &[], Some("tradesv3.sqlite")),
            ("freqtrade trade -c empty.json --dry-run", &[], Some("tradesv3.dryrun.sqlite")),
            ("freqtrade trade", &variable, Some("variable.sqlite")),
            ("freqtrade trade --db-url sqlite:///flag.sqlite", &variable, Some("flag.sqlite")),
            ("freqtrade trade --db-url postgresql:///trades", &[], None),
            ("freqtrade trade --db-url sqlite://", &[], None),
            ("freqtrade trade --conf config.json", &[], Some("outer.sqlite")),
            ("freqtrade trade --db=sqlite:///file:uri.sqlite?uri=true", &[], Some("uri.sqlite")),
        ] {
            let configuration = read(&files, command, variables).unwrap();
            assert_eq!(configuration.database(), database.map(PathBuf::from), "{command}");
        }
    }

    #[test]
    fn slow_loop_gets_longer_watchdog() {
        let watchdog = |seconds| {
            let variable = [("FREQTRADE__INTERNALS__PROCESS_THROTTLE_SECS", seconds)];
            read(&[("config.json", "{}")], "freqtrade trade", &variable).unwrap().watchdog()
        };
        assert_eq!([watchdog("5"), watchdog("6")], [WATCHDOG_MIN, Duration::from_secs(24)]);
    }

    #[test]
    fn error_names_the_file() {
        let problem = |text| read(&[("config.json", text)], "freqtrade trade", &[]).map(drop).unwrap_err();
        assert!(problem("{").contains("config.json: "));
        assert!(problem("[]").contains("not a JSON object"));
        assert!(problem(r#"{"add_config_files": ["config.json"]}"#).contains("more than 5 deep"));
    }
}
